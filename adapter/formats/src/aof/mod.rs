//! The append-only files of Redis and Valkey: commands as RESP arrays, and annotations, which are lines that start
//! with `#`. An RDB preamble is read by [`rdb::Commands`](crate::rdb::Commands).

mod manifest;

use std::io::{self, BufRead, ErrorKind, Read};

use bytes::Bytes;

pub use self::manifest::{Manifest, ManifestError};
use adapter_commands::command::arg::{MAX_STRING, parse_i64};

/// The maximum size of a length line: a type byte, 20 digits and CRLF.
const MAX_LINE_BYTES: u64 = 23;

/// Why the commands of an AOF cannot be read. A position is that of the start of the command.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Reading has failed.
    #[error("cannot read the AOF: {0}")]
    Io(#[from] io::Error),
    /// The file ends inside a command.
    #[error("the AOF is truncated: the command at byte {0} is incomplete")]
    Truncated(u64),
    /// The file contains something other than a command.
    #[error("the AOF is corrupt: there is no well-formed command at byte {0}")]
    Corrupt(u64),
}

/// The commands of an AOF, each with at least its name. An error ends the iteration.
#[derive(Debug)]
pub struct Commands<R> {
    reader: R,
    position: u64,
    /// Where the current command starts.
    start: u64,
    line: Vec<u8>,
    /// The arguments of the current command, which share one allocation when it is complete.
    data: Vec<u8>,
    ends: Vec<usize>,
    has_failed: bool,
}

impl<R: BufRead> Commands<R> {
    /// Reads from the start of a file.
    pub fn new(reader: R) -> Self {
        Self::at(reader, 0)
    }

    /// Reads what follows a preamble of `position` bytes.
    pub fn at(reader: R, position: u64) -> Self {
        let (line, data, ends) = Default::default();
        Self { reader, position, start: position, line, data, ends, has_failed: false }
    }

    /// The number of bytes read.
    pub fn position(&self) -> u64 {
        self.position
    }

    /// Where the last command starts.
    pub fn start(&self) -> u64 {
        self.start
    }

    fn peek(&mut self) -> io::Result<Option<u8>> {
        loop {
            match self.reader.fill_buf() {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                buffered => return Ok(buffered?.first().copied()),
            }
        }
    }

    fn command(&mut self) -> Result<Option<Vec<Bytes>>, Error> {
        while self.peek()? == Some(b'#') {
            self.position += self.reader.skip_until(b'\n')? as u64;
        }
        if self.peek()?.is_none() {
            return Ok(None);
        }
        self.start = self.position;
        self.data.clear();
        self.ends.clear();
        for _ in 0..self.length(b'*', 1, u32::MAX.into())? {
            let len = self.length(b'$', 0, MAX_STRING)?;
            self.argument(len)?;
        }
        let (data, mut start) = (Bytes::copy_from_slice(&self.data), 0);
        Ok(Some(self.ends.iter().map(|end| data.slice(std::mem::replace(&mut start, *end)..*end)).collect()))
    }

    /// Reads a line with the type byte `mark` and a number in `least..=most`.
    fn length(&mut self, mark: u8, least: u64, most: u64) -> Result<u64, Error> {
        self.line.clear();
        let read = self.reader.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut self.line)? as u64;
        self.position += read;
        let is_cut = read < MAX_LINE_BYTES && !self.line.ends_with(b"\n");
        if is_cut && self.line.first().is_none_or(|first| *first == mark) {
            return Err(Error::Truncated(self.start));
        }
        let digits = self.line.strip_prefix(&[mark]).and_then(|line| line.strip_suffix(b"\r\n"));
        let number = digits.and_then(parse_i64).and_then(|number| u64::try_from(number).ok());
        number.filter(|number| (least..=most).contains(number)).ok_or(Error::Corrupt(self.start))
    }

    /// Reads an argument and its line end. Only bytes that have arrived take memory.
    fn argument(&mut self, len: u64) -> Result<(), Error> {
        let mut left = len as usize + 2;
        while left > 0 {
            self.peek()?.ok_or(Error::Truncated(self.start))?;
            let buffered = self.reader.fill_buf()?;
            let step = left.min(buffered.len());
            self.data.extend_from_slice(&buffered[..step]);
            self.reader.consume(step);
            left -= step;
        }
        self.position += len + 2;
        let end = self.data.strip_suffix(b"\r\n").ok_or(Error::Corrupt(self.start))?.len();
        self.data.truncate(end);
        self.ends.push(end);
        Ok(())
    }
}

impl<R: BufRead> Iterator for Commands<R> {
    type Item = Result<Vec<Bytes>, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.has_failed {
            return None;
        }
        let command = self.command();
        self.has_failed = command.is_err();
        command.transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_command_is_truncated_within_each_limit_and_corrupt_above_it() {
        let check = |limit: u64, text: fn(u64) -> String| {
            for n in limit - 1..=limit + 1 {
                let error = Commands::new(text(n).as_bytes()).next().unwrap().unwrap_err();
                assert!(
                    matches!((&error, n > limit), (Error::Truncated(0), false) | (Error::Corrupt(0), true)),
                    "{n}: {error}"
                );
            }
        };
        check(MAX_LINE_BYTES - 1, |n| format!("*{}", "1".repeat(n as usize - 1)));
        check(u32::MAX.into(), |n| format!("*{n}\r\n"));
        check(MAX_STRING, |n| format!("*1\r\n${n}\r\n"));
    }
}
