//! Rows and tree pages that were recently read from RocksDB or written to it.
//!
//! An entry equals RocksDB's row, unless a [generation](super::rows) has that row. So readers use the cache only for rows
//! that their generations lack. Every write of a committed row to RocksDB is announced, and replaces or removes its entry.
//!
//! Readers name the state that they see by RocksDB's sequence number. A snapshot ignores the entries that are newer than
//! itself, and adds none after the next write is announced.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use adapter_api::bytes_hash::BytesHash;
use adapter_api::keyspace::STREAM_ENTRY;
use parking_lot::RwLock;
use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{Equivalent, Weighter};
use rocksdb::DB;

use crate::embedded::db::row::RowKey;
use crate::embedded::db::rows::RangeDeletion;
use crate::embedded::db::schema::{Family, split_record_key};

/// Approximate memory overhead of an entry, bytes.
const OVERHEAD: usize = 152;
/// Longer rows are not cached, bytes.
const LONGEST: usize = 16 * 1024;

/// The longest row that is cached on a write, in bytes. This admits tree pages and excludes string chunks.
const LONGEST_WRITTEN: usize = 2 * 1024;

/// The sequence number of a reader without a snapshot. No run may be committed while it reads.
pub(crate) const NEWEST: u64 = u64::MAX;

/// A cache of rows, bounded by size.
pub(crate) struct RowCache {
    rows: Cache<Key, Entry, Weight, BytesHash>,
    /// The lowest sequence number that the last announced write can have. It is locked while an entry is added.
    last_write: RwLock<u64>,
    /// A part of the keys of cached elements, so that raising it invalidates them all.
    epoch: AtomicU32,
}

type Key = (Family, u32, RowKey);

/// Finds a [`Key`] without building one.
#[derive(Hash)]
struct KeyRef<'k>(Family, u32, &'k [u8]);

impl Equivalent<Key> for KeyRef<'_> {
    fn equivalent(&self, (family, epoch, row): &Key) -> bool {
        (self.0, self.1, self.2) == (*family, *epoch, row.bytes())
    }
}

#[derive(Clone)]
struct Entry {
    /// A sequence number from which the row has had this value.
    since: u64,
    value: Arc<[u8]>,
}

#[derive(Clone)]
struct Weight;

impl Weighter<Key, Entry> for Weight {
    fn weight(&self, (.., key): &Key, entry: &Entry) -> u64 {
        (OVERHEAD + key.bytes().len() + entry.value.len()) as u64
    }
}

impl RowCache {
    pub(crate) fn new(bytes: usize) -> Self {
        let rows = bytes / (4 * OVERHEAD);
        let rows = Cache::with(rows, bytes as u64, Weight, BytesHash::default(), DefaultLifecycle::default());
        Self { rows, last_write: RwLock::new(0), epoch: AtomicU32::new(0) }
    }

    /// Whether a row is cached. Most elements are read in order or only once, so only those are cached whose names have
    /// the form of a Bloom filter's pages.
    pub(crate) fn covers(family: Family, key: &[u8]) -> bool {
        match family {
            Family::Chunks | Family::Fields | Family::Members => true,
            Family::Elements => matches!(split_record_key(key), Ok([STREAM_ENTRY, _, _, _, _])),
            _ => false,
        }
    }

    /// Must precede a write of committed rows to RocksDB, and the changes to their entries.
    pub(crate) fn announce_write(&self, db: &DB) {
        let mut last_write = self.last_write.write();
        *last_write = db.latest_sequence_number() + 1;
    }

    /// Invalidates the elements if a range deletion may cover a cached one of a live key. In the other families, it covers
    /// only dropped versions, which are never read again.
    pub(crate) fn deleted(&self, (family, from, to): &RangeDeletion) {
        if let (Family::Elements, Ok([] | [0..=STREAM_ENTRY, ..]), Ok([STREAM_ENTRY..=u8::MAX, ..])) =
            (family, split_record_key(from), split_record_key(to))
        {
            self.epoch.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn epoch(&self, family: Family) -> u32 {
        if family == Family::Elements { self.epoch.load(Ordering::Relaxed) } else { 0 }
    }

    /// The value of a row at a sequence number.
    pub(crate) fn get(&self, family: Family, key: &[u8], sequence: u64) -> Option<Arc<[u8]>> {
        let entry = self.rows.get(&KeyRef(family, self.epoch(family), key))?;
        (entry.since <= sequence).then_some(entry.value)
    }

    /// Adds the value that a row had at a sequence number, unless it may have changed since.
    pub(crate) fn insert(&self, family: Family, key: &[u8], value: &[u8], sequence: u64) {
        let last_write = self.last_write.read();
        if value.len() <= LONGEST && *last_write <= sequence {
            self.rows.insert(
                (family, self.epoch(family), RowKey::of(key)),
                Entry { since: *last_write, value: value.into() },
            );
        }
    }

    /// Updates or invalidates an entry after its row was written to or deleted from RocksDB.
    pub(crate) fn written(&self, family: Family, key: &[u8], value: Option<&[u8]>) {
        match value {
            _ if !Self::covers(family, key) => {}
            Some(value) if value.len() <= LONGEST_WRITTEN => self.insert(family, key, value, NEWEST),
            _ => drop(self.rows.remove(&KeyRef(family, self.epoch(family), key))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::around;

    #[test]
    fn a_row_beyond_a_length_limit_is_neither_cached_nor_stale() {
        let key = b"k";
        for len in [LONGEST_WRITTEN, LONGEST].into_iter().flat_map(around) {
            let cache = RowCache::new(64 << 20);
            let cached = || cache.get(Family::Fields, key, NEWEST).map(|value| value[0]);
            cache.insert(Family::Fields, key, &vec![1; len], NEWEST);
            assert_eq!(cached(), (len <= LONGEST).then_some(1));
            cache.written(Family::Fields, key, Some(&vec![2; len]));
            assert_eq!(cached(), (len <= LONGEST_WRITTEN).then_some(2));
        }
    }
}
