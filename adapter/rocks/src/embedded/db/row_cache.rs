//! Rows and tree pages that were recently read from RocksDB or written to it.
//!
//! An entry always equals RocksDB's row. Readers fill the cache only while no run can be committed, and only for rows that
//! no [generation](super::rows) has. Every write of such a row to RocksDB replaces or removes its entry.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use adapter_api::bytes_hash::BytesHash;
use adapter_api::keyspace::STREAM_ENTRY;
use quick_cache::Weighter;
use quick_cache::sync::{Cache, DefaultLifecycle};

use crate::embedded::db::row::RowKey;
use crate::embedded::db::rows::RangeDeletion;
use crate::embedded::db::schema::{Family, split_record_key};

/// Approximate memory overhead of an entry, bytes.
const OVERHEAD: usize = 144;
/// Longer rows are not cached, bytes.
const LONGEST: usize = 16 * 1024;

/// The longest row that is cached on a write, in bytes. This admits tree pages and excludes string chunks.
const LONGEST_WRITTEN: usize = 2 * 1024;

/// A cache of rows, bounded by size.
pub(crate) struct RowCache {
    rows: Cache<Key, Arc<[u8]>, Weight, BytesHash>,
    /// A part of the keys of cached elements, so that raising it invalidates them all.
    epoch: AtomicU32,
}

type Key = (Family, u32, RowKey);

#[derive(Clone)]
struct Weight;

impl Weighter<Key, Arc<[u8]>> for Weight {
    fn weight(&self, (.., key): &Key, value: &Arc<[u8]>) -> u64 {
        (OVERHEAD + key.bytes().len() + value.len()) as u64
    }
}

impl RowCache {
    pub(crate) fn new(bytes: usize) -> Self {
        let rows = bytes / (4 * OVERHEAD);
        let rows = Cache::with(rows, bytes as u64, Weight, BytesHash::default(), DefaultLifecycle::default());
        Self { rows, epoch: AtomicU32::new(0) }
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

    /// Invalidates the elements if a range deletion may cover a cached one of a live key. In the other families, it covers
    /// only dropped versions, which are never read again.
    pub(crate) fn deleted(&self, (family, from, to): &RangeDeletion) {
        if let (Family::Elements, Ok([] | [0..=STREAM_ENTRY, ..]), Ok([STREAM_ENTRY..=u8::MAX, ..])) =
            (family, split_record_key(from), split_record_key(to))
        {
            self.epoch.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn key(&self, family: Family, key: RowKey) -> Key {
        (family, if family == Family::Elements { self.epoch.load(Ordering::Relaxed) } else { 0 }, key)
    }

    pub(crate) fn get(&self, family: Family, key: &RowKey) -> Option<Arc<[u8]>> {
        self.rows.get(&self.key(family, key.clone()))
    }

    pub(crate) fn insert(&self, family: Family, key: RowKey, value: &[u8]) {
        if value.len() <= LONGEST {
            self.rows.insert(self.key(family, key), value.into());
        }
    }

    /// Updates or invalidates an entry after its row was written to or deleted from RocksDB.
    pub(crate) fn written(&self, family: Family, key: RowKey, value: Option<&[u8]>) {
        match value {
            _ if !Self::covers(family, key.bytes()) => {}
            Some(value) if value.len() <= LONGEST_WRITTEN => self.insert(family, key, value),
            _ => drop(self.rows.remove(&self.key(family, key))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::around;

    #[test]
    fn a_row_beyond_a_length_limit_is_neither_cached_nor_stale() {
        let key = RowKey::of(b"k");
        for len in [LONGEST_WRITTEN, LONGEST].into_iter().flat_map(around) {
            let cache = RowCache::new(64 << 20);
            let cached = || cache.get(Family::Fields, &key).map(|value| value[0]);
            cache.insert(Family::Fields, key.clone(), &vec![1; len]);
            assert_eq!(cached(), (len <= LONGEST).then_some(1));
            cache.written(Family::Fields, key.clone(), Some(&vec![2; len]));
            assert_eq!(cached(), (len <= LONGEST_WRITTEN).then_some(2));
        }
    }
}
