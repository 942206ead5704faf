//! Eviction: replacing flushed values by pointers.

use adapter_api::error::StorageError;
use bytes::Bytes;

use crate::embedded::db::schema::Family;
use crate::embedded::db::store::Store;
use crate::embedded::offload::archive::{Additions, Slot};
use crate::embedded::offload::edits::ValueEdits;
use crate::embedded::offload::value_ref::{Value, ValuePointer};

/// Values evicted in one batch, while readers and the writer wait.
pub(crate) const EVICTIONS_PER_BATCH: usize = 256;

/// A flushed value: where it is stored here, and its pointer.
#[derive(Clone, Debug)]
pub(crate) struct FlushedValue {
    /// The key under which it was flushed.
    pub(crate) key: Bytes,
    pub(crate) family: Family,
    pub(crate) place: Vec<u8>,
    pub(crate) pointer: ValuePointer,
}

impl Store {
    /// Replaces flushed values with pointers, unless they have changed since. Must not run concurrently with apply: a
    /// value that a run has found inline must stay inline until the run finishes.
    pub(crate) fn evict(&self, flushed: &[FlushedValue]) -> Result<(), StorageError> {
        let commits = self.lock_commits();
        // The remote storage is about to be emptied, so the local values are still needed.
        if self.dirty_log().is_none_or(|dirty_log| dirty_log.queue().is_cleared()) {
            return Ok(());
        }
        let mut edits = ValueEdits::new(self);
        let (has_archive, mut additions) = (self.archive.state().is_some(), Additions::default());
        for FlushedValue { key, family, place, pointer } in flushed {
            // The content may belong to another key by now, under which it was not flushed.
            if family.version_of(place).is_some()
                && self.dirty_log().is_some_and(|log| log.queue().has_moved(key))
            {
                continue;
            }
            let is_it = |value: Value<'_>| match value {
                Value::Inline(bytes) if ValuePointer::of(bytes) == *pointer => {
                    if has_archive {
                        additions.add(Slot { name: key, family: *family, row: place }, bytes);
                    }
                    true
                }
                _ => false,
            };
            edits.replace(key, *family, place, is_it, Value::Remote(*pointer))?;
        }
        additions.write(self)?;
        edits.write(&commits)
    }
}
