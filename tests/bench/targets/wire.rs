//! A pipelining client that checks replies without decoding them.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::ops::Range;
use std::time::Duration;

use super::template;

/// Elements per command when a collection is filled.
pub(super) const CHUNK: u64 = 500;
/// Bytes of commands that are sent at once when a collection is filled.
const PIPELINE_BYTES: usize = 64 * 1024;
const READ_TIMEOUT: Duration = Duration::from_secs(300);

/// Finds the ends of RESP2 replies in a byte stream.
#[derive(Default)]
pub(super) struct Replies {
    input: Vec<u8>,
    /// The values that the current reply still lacks.
    missing: usize,
}

impl Replies {
    /// Consumes bytes and returns how many replies they complete.
    ///
    /// A null or empty reply is an error too: the command found nothing to work on, so its cost means nothing.
    pub(super) fn feed(&mut self, bytes: &[u8]) -> Result<usize, String> {
        if bytes.is_empty() {
            return Err("the server closed the connection".to_owned());
        }
        self.input.extend_from_slice(bytes);
        let (mut rest, mut complete) = (&self.input[..], 0);
        while let Some(end) = rest.iter().position(|byte| *byte == b'\n') {
            let line = rest[..end].trim_ascii_end();
            let length = || line[1..].iter().fold(0, |sum, digit| sum * 10 + usize::from(digit - b'0'));
            let (payload, children) = match line {
                [b'-', ..] => return Err(String::from_utf8_lossy(line).into_owned()),
                b"$-1" | b"*-1" | b"*0" if self.missing == 0 => return Err("an empty reply".to_owned()),
                b"$-1" | b"*-1" => (0, 0),
                [b'$', ..] => (length() + 2, 0),
                [b'*', ..] => (0, length()),
                _ => (0, 0),
            };
            let Some(tail) = rest.get(end + 1 + payload..) else { break };
            rest = tail;
            self.missing = self.missing.saturating_sub(1) + children;
            complete += usize::from(self.missing == 0);
        }
        self.input.drain(..self.input.len() - rest.len());
        Ok(complete)
    }
}

/// A blocking connection.
pub(super) struct Connection {
    port: u16,
    stream: TcpStream,
    replies: Replies,
    buffer: Vec<u8>,
}

impl Connection {
    pub(super) fn open(port: u16) -> Self {
        let stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        stream.set_nodelay(true).unwrap();
        stream.set_read_timeout(Some(READ_TIMEOUT)).unwrap();
        Self { port, stream, replies: Replies::default(), buffer: vec![0; 64 * 1024] }
    }

    /// Sends commands as one pipeline and waits for their replies.
    pub(super) fn run(&mut self, commands: &str) -> Result<(), String> {
        let mut request = Vec::new();
        let count = template::encode(commands, &mut request);
        self.exchange(&request, count)
    }

    /// Sends encoded commands and waits for `count` replies. Reconnects after an error, to discard the other replies.
    pub(super) fn exchange(&mut self, request: &[u8], mut count: usize) -> Result<(), String> {
        let mut exchange = || {
            self.stream.write_all(request).map_err(|error| error.to_string())?;
            while count > 0 {
                let read = self.stream.read(&mut self.buffer).map_err(|error| error.to_string())?;
                count -= self.replies.feed(&self.buffer[..read])?;
            }
            Ok(())
        };
        exchange().inspect_err(|_| *self = Self::open(self.port))
    }

    /// Runs a template for each of the elements, [`CHUNK`] at a time.
    pub(super) fn fill(&mut self, template: &str, elements: Range<u64>) -> Result<(), String> {
        self.for_chunks(elements, CHUNK, |chunk, commands| template::for_elements(template, chunk, commands))
    }

    /// Runs the commands that `write` produces for each chunk of the elements.
    pub(super) fn for_chunks(
        &mut self,
        elements: Range<u64>,
        chunk: u64,
        write: impl Fn(Range<u64>, &mut String),
    ) -> Result<(), String> {
        let mut commands = String::new();
        for first in elements.clone().step_by(chunk as usize) {
            write(first..(first + chunk).min(elements.end), &mut commands);
            if commands.len() >= PIPELINE_BYTES {
                self.run(&std::mem::take(&mut commands))?;
            }
        }
        self.run(&commands)
    }
}
