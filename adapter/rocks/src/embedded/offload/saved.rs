//! Old values that a scan still needs, after the remote storage has been allowed to change them.
//!
//! They can outgrow memory, so each scan has a temporary database beside the generations.

use std::fs;
use std::sync::atomic::{AtomicU64, Ordering};

use adapter_api::error::StorageError;
use bytes::Bytes;
use rocksdb::{DB, WriteBatch};

use super::archive::slot_key;
use super::remote::{RemoteValue, ValueId};
use super::value_ref::ValuePointer;
use crate::embedded::db::options;
use crate::embedded::db::removal::Removal;
use crate::embedded::db::schema::{KeyBuf, join, meta_key};
use crate::embedded::db::store::Store;
use crate::rocksdb_failure::during;

/// Holds the database of each scan.
pub(in crate::embedded) const SAVED_DIRECTORY: &str = "saved";
/// The prefix of the marks of complete keys. It differs from that of the values.
const COMPLETE: &[u8] = b"k";

static NEXT_NUMBER: AtomicU64 = AtomicU64::new(0);

/// The saved values of one scan. Dropping this deletes them.
pub(crate) struct SavedValues {
    db: DB,
    _removal: Removal,
}

impl SavedValues {
    pub(crate) fn create(beside: &Store) -> Result<Self, StorageError> {
        let number = NEXT_NUMBER.fetch_add(1, Ordering::Relaxed);
        let parent = beside.db().path().with_file_name(SAVED_DIRECTORY);
        let path = parent.join(number.to_string());
        // The values that an earlier process has left must not be read.
        let _ = fs::remove_dir_all(&path);
        fs::create_dir_all(&parent)
            .and_then(|()| fs::create_dir(&path))
            .map_err(StorageError::io("save old values"))?;
        let removal = Removal::of(&path);
        removal.arm();
        let db = DB::open(&options::temporary(), &path).map_err(during("save old values"))?;
        Ok(Self { db, _removal: removal })
    }

    /// Adds values, and records that the keys in `complete` have no others.
    pub(crate) fn add(
        &self,
        values: &[(RemoteValue, Bytes)],
        complete: &[&[u8]],
    ) -> Result<(), StorageError> {
        let mut batch = WriteBatch::default();
        values.iter().for_each(|((id, _), value)| batch.put(slot_key(id), value));
        complete.iter().for_each(|key| batch.put(mark(key), []));
        self.db.write_without_wal(batch).map_err(during("save old values"))
    }

    pub(crate) fn is_complete(&self, key: &[u8]) -> Result<bool, StorageError> {
        Ok(self.db.get_pinned(mark(key)).map_err(during("read old values"))?.is_some())
    }

    pub(crate) fn get(&self, id: &ValueId, pointer: ValuePointer) -> Result<Option<Bytes>, StorageError> {
        let found = self.db.get(slot_key(id)).map_err(during("read old values"))?;
        Ok(found.filter(|value| ValuePointer::of(value) == pointer).map(Bytes::from))
    }
}

fn mark(key: &[u8]) -> KeyBuf {
    join(&[COMPLETE, &meta_key(key)])
}
