//! Finding records: in memory first, then in RocksDB.

use std::sync::{PoisonError, RwLockReadGuard, RwLockWriteGuard};

use adapter_api::error::{Outcome, StorageError};
use adapter_api::keyspace::MAX_DATABASES;

use crate::embedded::cold::OnMiss;
use crate::embedded::db::names::{name_of, split_name};
use crate::embedded::db::record_cache::{Hashes, RecordCache};
use crate::embedded::db::schema::{Family, meta_key, split_point};
use crate::embedded::db::store::Store;

/// Longer keys are not prefetched, because that hashes them twice. Their callers only guess, so one may be a script.
const MAX_PREFETCHED_KEY_BYTES: usize = 1024;

/// Whether a record belongs to one of the databases that clients cannot select.
fn is_internal(place: &[u8]) -> bool {
    let id = |(_, name)| split_name(name).0;
    split_point(place).map(id).is_some_and(|id| u8::try_from(id).is_ok_and(|id| id >= MAX_DATABASES))
}

impl Store {
    /// Looks up a record, in memory first. A miss is cached only for an internal key: commands such as `EVALSHA` read
    /// the same missing ones each time, whereas clients' misses would displace their data.
    pub(super) fn get_record<T>(
        &self,
        place: &[u8],
        on_miss: OnMiss<'_>,
        decode: impl FnOnce(&[u8]) -> T,
    ) -> Outcome<Option<T>> {
        let changes = {
            let records = self.records();
            if let Some(record) = records.get(place) {
                return Ok(record.map(decode));
            }
            records.changes()
        };
        let record = self.stored(Family::Meta, place, on_miss)?;
        if changes.is_some()
            && (record.is_some() || is_internal(place))
            && let Ok(mut records) = self.records.try_write()
            && records.changes() == changes
        {
            records.keep(place, record.as_deref());
        }
        Ok(record.as_deref().map(decode))
    }

    /// Whether a record, or its absence, is buffered or cached.
    pub(crate) fn holds_record(&self, place: &[u8]) -> bool {
        self.records().get(place).is_some()
    }

    /// Locks the record cache for reading.
    pub(super) fn records(&self) -> RwLockReadGuard<'_, RecordCache> {
        self.records.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks the record cache for writing.
    pub(super) fn records_mut(&self) -> RwLockWriteGuard<'_, RecordCache> {
        self.records.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Loads the records of keys, each with its database, into the CPU caches.
    pub(crate) fn prefetch_keys(&self, keys: &mut dyn Iterator<Item = (u8, &[u8])>) {
        // Finding a database's id may take a lock, so that of the record cache is not held meanwhile.
        let Some(hasher) = self.records().prefetch_hasher() else { return };
        let mut last = None;
        let hashes: Hashes = keys
            .filter(|key| key.1.len() <= MAX_PREFETCHED_KEY_BYTES && last.replace(*key) != Some(*key))
            .map(|(database, key)| hasher.hash(&meta_key(&name_of(self.database_id(database), key))))
            .collect();
        if hashes.len() > 1 {
            self.records().prefetch(&hashes);
        }
    }

    /// Empties the record cache after a write that bypassed it. No record may be buffered.
    pub(crate) fn forget_records(&self) {
        self.records_mut().clear();
    }

    /// Runs `write`, which changes records directly in RocksDB, and keeps the cache coherent. `all` means that it also
    /// deletes every other record. During the write, readers miss the cache and see the old or the new record in
    /// RocksDB.
    pub(crate) fn replace_records<'p>(
        &self,
        all: bool,
        changed: impl Iterator<Item = (&'p [u8], Option<&'p [u8]>)> + Clone,
        write: impl FnOnce() -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        self.records_mut().begin_change(all, changed.clone().map(|(place, _)| place));
        let written = write();
        let mut records = self.records_mut();
        records.end_change();
        if written.is_ok() {
            changed.for_each(|(place, record)| records.keep(place, record));
        }
        written
    }
}

#[cfg(test)]
mod tests {
    use adapter_api::keyspace::{Keyspace, KeyspaceMut, PREFETCH_KEYS, gather_keys};

    use super::*;
    use crate::embedded::db::names::name_of;
    use crate::embedded::keyspace::txn::Txn;
    use crate::embedded::tests::{around, commit, new_store};

    #[test]
    fn only_the_misses_of_internal_keys_are_cached_and_a_write_replaces_them() {
        let (_dir, store) = new_store();
        for database in around(MAX_DATABASES) {
            let place = meta_key(&name_of(database.into(), b"k"));
            let exists = || store.get_record(&place, None, |_| ()).unwrap().is_some();
            assert!(!exists());
            assert_eq!(store.records().get(&place).is_some(), database >= MAX_DATABASES);
            commit(&store, |txn| {
                txn.select(database);
                txn.string_put(b"k", b"v", None)
            });
            assert!(exists());
            store.lock_and_drain().unwrap();
            assert!(exists());
        }
    }

    #[test]
    fn many_keys_are_read_in_order_around_the_prefetch_sizes() {
        let (_dir, store) = new_store();
        let lengths = around(MAX_PREFETCHED_KEY_BYTES);
        let keys = Vec::from_iter((0..3000).map(|n| format!("{n:0$}", lengths[n % 3]).into_bytes()));
        commit(&store, |txn| keys[1..].iter().try_for_each(|key| txn.string_put(key, key, None)));
        assert!(store.records().prefetch_hasher().is_some());
        for count in [2, PREFETCH_KEYS, 2 * PREFETCH_KEYS].into_iter().flat_map(around) {
            let (txn, keys) =
                (Txn::begin(&store, None), Vec::from_iter(keys[..count].iter().map(Vec::as_slice)));
            let values = gather_keys(&txn, &keys, |key| txn.string(key)).unwrap();
            let expected = std::iter::once(None).chain(keys[1..].iter().copied().map(Some));
            assert!(values.iter().map(Option::as_deref).eq(expected), "{count}");
        }
    }
}
