//! The archive: a copy of every evicted value, which makes a checkpoint of the index a complete snapshot.
//!
//! Kiwi does not fsync, so a snapshot needs its own copy of the values. A value is archived when it is evicted, so a
//! snapshot reads nothing from Kiwi and delays no flush. The copy is written before its pointer, through the same WAL.
//!
//! Commands never use the archive. It lies in the order of a walk, in the default column family, because a new family
//! cannot be added to an open store at finalization.

use std::sync::atomic::AtomicBool;

use adapter_api::error::StorageError;
use bytes::Bytes;
use parking_lot::Mutex;
use rocksdb::{Snapshot, WriteBatch};
use serde::{Deserialize, Serialize};

use super::prune::Pass;
use super::remote::{RemoteValue, ValueId};
use super::value_ref::ValuePointer;
use crate::embedded::db::schema::{Family, KeyBuf, join, meta_key, split_point};
use crate::embedded::db::store::Store;

const STATE_KEY: &[u8] = b"archive";
/// The prefix of archived values. It sorts after all other keys of the family.
pub(super) const PREFIX: &[u8] = b"v";

/// The durable state. Only the write-behind worker changes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ArchiveState {
    /// The values that were evicted before the archive began have been added.
    pub(crate) is_complete: bool,
    /// About the size of the values. Those that were overwritten since the last pruning count twice.
    pub(super) bytes: u64,
    pub(super) pruning: Option<Pass>,
}

/// What a store knows about its archive.
#[derive(Default)]
pub(crate) struct Archive {
    state: Mutex<Option<ArchiveState>>,
    /// The next full compaction includes the archive: it has been pruned, or an operator has asked.
    pub(crate) needs_compaction: AtomicBool,
}

impl Archive {
    /// `None` if the store has no archive.
    pub(crate) fn state(&self) -> Option<ArchiveState> {
        self.state.lock().clone()
    }

    /// Whether every pointer has its value here. That then stays so.
    pub(crate) fn is_complete(&self) -> bool {
        self.state().is_some_and(|state| state.is_complete)
    }

    fn set(&self, state: Option<ArchiveState>) {
        *self.state.lock() = state;
    }
}

/// Where a value or its pointer is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Slot<'a> {
    pub(super) name: &'a [u8],
    pub(super) family: Family,
    /// Ignored for a short string, which is in its record.
    pub(super) row: &'a [u8],
}

/// The key of a value in the archive.
pub(super) fn slot_key(id: &ValueId) -> KeyBuf {
    let (family, row) = id.place();
    Slot { name: &id.key, family, row: &row }.encode()
}

impl<'a> Slot<'a> {
    /// The key in the archive.
    pub(super) fn encode(self) -> KeyBuf {
        let row = if self.family == Family::Meta { &[] } else { self.row };
        let length = (self.name.len() as u32).to_be_bytes();
        join(&[PREFIX, &meta_key(self.name), &[self.family as u8], row, &length])
    }

    pub(super) fn decode(key: &'a [u8]) -> Option<Self> {
        let (rest, length) = split_point(key.strip_prefix(PREFIX)?)?.1.split_last_chunk()?;
        let (name, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        let (family, row) = rest.split_first()?;
        Some(Self { name, family: *Family::ALL.get(usize::from(*family))?, row })
    }
}

/// Values on their way into the archive.
#[derive(Default)]
pub(super) struct Additions {
    batch: WriteBatch,
    bytes: u64,
}

impl Additions {
    pub(super) fn add(&mut self, slot: Slot<'_>, value: &[u8]) {
        self.batch.put(slot.encode(), value);
        self.bytes += value.len() as u64;
    }

    /// For the write-behind worker.
    pub(super) fn write(self, store: &Store) -> Result<(), StorageError> {
        let Some(state) = store.archive.state().filter(|_| !self.batch.is_empty()) else { return Ok(()) };
        store.write_archive(self.batch, ArchiveState { bytes: state.bytes + self.bytes, ..state })
    }

    /// For other threads, which must not change the state.
    pub(super) fn write_uncounted(self, store: &Store) -> Result<(), StorageError> {
        if self.batch.is_empty() { Ok(()) } else { store.write(self.batch) }
    }
}

impl Store {
    pub(crate) fn load_archive(&self) -> Result<(), StorageError> {
        let found = self.get(None, Family::State, STATE_KEY, |bytes| postcard::from_bytes(bytes))?;
        let damaged = |error| StorageError::Corrupt(format!("the state of the archive: {error}"));
        self.archive.set(found.transpose().map_err(damaged)?);
        Ok(())
    }

    /// Archives every value that is evicted from now on. The caller must exclude runs.
    pub(crate) fn begin_archive(&self) -> Result<(), StorageError> {
        let _commits = self.lock_commits();
        self.write_archive(WriteBatch::default(), ArchiveState::default())
    }

    /// Adds values that were evicted before the archive began.
    pub(crate) fn add_to_archive(&self, values: &[(RemoteValue, Bytes)]) -> Result<(), StorageError> {
        let mut additions = Additions::default();
        for ((id, _), value) in values {
            let (family, row) = id.place();
            additions.add(Slot { name: &id.key, family, row: &row }, value);
        }
        additions.write(self)
    }

    pub(crate) fn complete_archive(&self) -> Result<(), StorageError> {
        let state = self.archive.state().unwrap_or_default();
        self.write_archive(WriteBatch::default(), ArchiveState { is_complete: true, ..state })
    }

    /// The archived value of a pointer.
    pub(crate) fn archived(
        &self,
        snapshot: Option<&Snapshot<'_>>,
        (id, pointer): &RemoteValue,
    ) -> Result<Option<Bytes>, StorageError> {
        let found = self.get(snapshot, Family::State, &slot_key(id), Bytes::copy_from_slice)?;
        Ok(found.filter(|value| ValuePointer::of(value) == *pointer))
    }

    pub(super) fn write_archive(
        &self,
        mut batch: WriteBatch,
        state: ArchiveState,
    ) -> Result<(), StorageError> {
        let encoded = postcard::to_vec(&state).map_err(StorageError::engine("archive values"))?;
        self.put(&mut batch, Family::State, STATE_KEY, &encoded)?;
        self.write(batch)?;
        self.archive.set(Some(state));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_is_recovered_from_its_key() {
        for (name, family, row) in
            [("", Family::Meta, ""), ("a\x02", Family::Fields, "b"), ("a", Family::Fields, "\x02b")]
        {
            let slot = Slot { name: name.as_bytes(), family, row: row.as_bytes() };
            assert_eq!(Slot::decode(&slot.encode()), Some(slot));
        }
        assert_eq!(Slot::decode(b"v123456\0\0\0\x09"), None);
    }
}
