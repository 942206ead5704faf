//! The bytes of a file, counted and checksummed.

use std::borrow::Cow;
use std::io::{self, ErrorKind, Read};

use adapter_api::error::Outcome;
use adapter_commands::command::arg::MAX_STRING;
use adapter_commands::command::generic::rdb::reader::Source;
use adapter_commands::command::generic::rdb::{BAD_FORMAT, Element, crc64};

/// Small reads are checksummed together, this many bytes at a time.
pub(super) const CHECKSUM_STEP: usize = 4096;
/// The initial limit of a string's buffer. It doubles as data arrives, so a corrupt length cannot force a large
/// allocation.
pub(super) const FIRST_ALLOCATION: usize = 64 << 10;

/// A checksumming reader that never reads ahead.
#[derive(Debug)]
pub(super) struct Input<R> {
    pub(super) reader: R,
    pub(super) position: u64,
    /// The cause of the last error, unless the data is malformed.
    pub(super) failure: Option<io::Error>,
    crc: u64,
    unsummed: Vec<u8>,
}

impl<R: Read> Input<R> {
    pub(super) fn new(reader: R) -> Self {
        Self { reader, position: 0, failure: None, crc: 0, unsummed: Vec::new() }
    }

    /// The checksum of everything that was read.
    pub(super) fn checksum(&mut self) -> u64 {
        self.crc = crc64::update(self.crc, &self.unsummed);
        self.unsummed.clear();
        self.crc
    }

    /// Whether the last error was the end of the data.
    pub(super) fn has_ended(&self) -> bool {
        self.failure.as_ref().is_some_and(|error| error.kind() == ErrorKind::UnexpectedEof)
    }

    fn fill(&mut self, bytes: &mut [u8]) -> Outcome<()> {
        if let Err(error) = self.reader.read_exact(bytes) {
            self.failure = Some(error);
            return Err(BAD_FORMAT);
        }
        self.position += bytes.len() as u64;
        if self.unsummed.len() + bytes.len() < CHECKSUM_STEP {
            self.unsummed.extend_from_slice(bytes);
        } else {
            self.crc = crc64::update(self.checksum(), bytes);
        }
        Ok(())
    }
}

impl<R: Read> Source<'static> for Input<R> {
    fn array<const N: usize>(&mut self) -> Outcome<[u8; N]> {
        let mut array = [0; N];
        self.fill(&mut array)?;
        Ok(array)
    }

    fn take(&mut self, len: u64) -> Outcome<Element<'static>> {
        let len = usize::try_from(len).ok().filter(|_| len <= MAX_STRING).ok_or(BAD_FORMAT)?;
        let mut bytes = Vec::new();
        while bytes.len() < len {
            let start = bytes.len();
            let end = len.min(FIRST_ALLOCATION.max(2 * start));
            bytes.reserve_exact(end - start);
            bytes.resize(end, 0);
            self.fill(&mut bytes[start..])?;
        }
        Ok(Cow::Owned(bytes))
    }
}
