//! Rows and tree pages that were recently read from RocksDB or written to it.
//!
//! An entry always equals RocksDB's row. Readers fill the cache only while no run can be committed, and only for rows that
//! no [generation](super::rows) has. Every write of such a row to RocksDB replaces or removes its entry.

use std::sync::Arc;

use adapter_api::bytes_hash::BytesHash;
use quick_cache::Weighter;
use quick_cache::sync::{Cache, DefaultLifecycle};

use crate::embedded::db::row::RowKey;
use crate::embedded::db::schema::Family;

/// Approximate memory overhead of an entry, bytes.
const OVERHEAD: usize = 144;
/// Longer rows are not cached, bytes.
const LONGEST: usize = 16 * 1024;

/// The longest row that is cached on a write, in bytes. This admits tree pages and excludes string chunks.
const LONGEST_WRITTEN: usize = 2 * 1024;

/// A cache of rows, bounded by size.
pub(crate) struct RowCache(Cache<(Family, RowKey), Arc<[u8]>, Weight, BytesHash>);

#[derive(Clone)]
struct Weight;

impl Weighter<(Family, RowKey), Arc<[u8]>> for Weight {
    fn weight(&self, (_, key): &(Family, RowKey), value: &Arc<[u8]>) -> u64 {
        (OVERHEAD + key.bytes().len() + value.len()) as u64
    }
}

impl RowCache {
    pub(crate) fn new(bytes: usize) -> Self {
        let rows = bytes / (4 * OVERHEAD);
        Self(Cache::with(rows, bytes as u64, Weight, BytesHash::default(), DefaultLifecycle::default()))
    }

    /// Whether rows of a family are cached. Range deletions in these families cover dropped versions only, which are never
    /// read again.
    pub(crate) const fn covers(family: Family) -> bool {
        matches!(family, Family::Chunks | Family::Fields | Family::Members)
    }

    pub(crate) fn get(&self, family: Family, key: &RowKey) -> Option<Arc<[u8]>> {
        self.0.get(&(family, key.clone()))
    }

    pub(crate) fn insert(&self, family: Family, key: RowKey, value: &[u8]) {
        if value.len() <= LONGEST {
            self.0.insert((family, key), value.into());
        }
    }

    /// Updates or invalidates an entry after its row was written to or deleted from RocksDB.
    pub(crate) fn written(&self, family: Family, key: RowKey, value: Option<&[u8]>) {
        match value {
            _ if !Self::covers(family) => {}
            Some(value) if value.len() <= LONGEST_WRITTEN => self.insert(family, key, value),
            _ => drop(self.0.remove(&(family, key))),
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
