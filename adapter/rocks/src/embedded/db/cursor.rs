//! An iterator over stored keys.

use adapter_api::error::StorageError;
use adapter_api::keyspace::Direction;
use rocksdb::{DBRawIterator, ErrorKind};

use super::faults::Faults;

/// An iterator over stored keys.
pub(crate) struct Cursor<'a> {
    pub(super) inner: DBRawIterator<'a>,
    pub(super) direction: Direction,
    pub(super) faults: &'a Faults,
}

impl Cursor<'_> {
    /// The current key and value; none at the end.
    pub(crate) fn item(&self) -> Option<(&[u8], &[u8])> {
        self.inner.item()
    }

    /// Moves to the next key.
    pub(crate) fn advance(&mut self) -> Result<(), StorageError> {
        match self.direction {
            Direction::Forward => self.inner.next(),
            Direction::Backward => self.inner.prev(),
        }
        self.check()
    }

    /// Whether the iterator stopped because its options allow no more tombstones, or no read of a file.
    pub(super) fn is_incomplete(&self) -> bool {
        !self.inner.valid() && self.inner.status().is_err_and(|error| error.kind() == ErrorKind::Incomplete)
    }

    /// Whether it stopped before a read of a file. Only the message tells the two causes apart.
    pub(super) fn has_missed(&self) -> bool {
        self.is_incomplete()
            && self.inner.status().is_err_and(|error| !error.as_ref().contains("keys skipped"))
    }

    /// Distinguishes an error from the end of the range. RocksDB's iterator is invalid in both cases.
    pub(super) fn check(&self) -> Result<(), StorageError> {
        if self.inner.valid() || self.is_incomplete() {
            return Ok(());
        }
        self.inner.status().map_err(self.faults.record("iterate"))
    }
}
