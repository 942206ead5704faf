//! Compact copies of the collections that are scanned repeatedly.
//!
//! RocksDB's iterator costs several times as much as most commands' work on a row, and a seek as much as several rows. So
//! each scan earns *credit* for its [`Part`] of a collection, and each write takes some away. Once the credit pays for
//! reading the whole part, the upkeep thread copies it. Every commit then writes its rows to the copy too. A reader whose
//! view is older than the last such commit scans RocksDB.
//!
//! Runs read the copies too. So every write to a committed version must be reported here, under the commit lock.
//!
//! The copies take their memory from the block cache, at most half of it.

mod accounts;
mod fill;
mod part;
mod rows;

use std::time::Instant;

use adapter_api::error::Outcome;
use adapter_api::keyspace::Flow;
pub(crate) use adapter_api::name_index::CommitCount;
use parking_lot::{Mutex, MutexGuard};
use rocksdb::Cache;

use self::accounts::Accounts;
use self::part::Part;
use crate::embedded::db::effects::Effects;
use crate::embedded::db::merge::Merge;
use crate::embedded::db::rows::{AllEffects, RangeDeletion};
use crate::embedded::db::scan::{Scan, Visitor};
use crate::embedded::db::schema::Family;
use crate::embedded::db::store::Store;

/// The copies of one store.
pub(crate) struct ScanCache(Mutex<Accounts>);

impl ScanCache {
    /// A cache that shares `capacity` bytes with `block_cache`.
    pub(super) fn new(block_cache: Cache, capacity: usize) -> Self {
        Self(Mutex::new(Accounts::new(block_cache, capacity)))
    }

    /// The commits so far. The caller must have pinned them.
    pub(crate) fn commits(&self) -> CommitCount {
        self.lock().commits
    }

    /// Adds a commit that can no longer fail. The caller must hold the commit lock.
    pub(super) fn add(&self, is_cleared: bool, ranges: &[RangeDeletion], effects: &AllEffects) {
        let mut accounts = self.lock();
        if is_cleared {
            accounts.clear();
        }
        for (family, from, to) in ranges {
            accounts.delete(*family, from, to);
        }
        accounts.commit(Part::FAMILIES.into_iter().flat_map(|family| {
            let rows = effects[family as usize].unordered();
            rows.map(move |(key, effect)| (family, key.bytes(), effect.value.as_deref()))
        }));
    }

    /// Like `add`, for rows that were replaced outside a run.
    pub(super) fn rewritten(&self, rows: &[(Family, Vec<u8>, Vec<u8>)]) {
        self.lock().commit(rows.iter().map(|(family, key, value)| (*family, &key[..], Some(&value[..]))));
    }

    /// Drops the copies that are used too little. Call it every few seconds.
    pub(crate) fn expire(&self, now: Instant) {
        self.lock().expire(now);
    }

    fn lock(&self) -> MutexGuard<'_, Accounts> {
        self.0.lock()
    }
}

impl Store {
    /// Takes the memory that the name index now has from the block cache.
    pub(crate) fn charge_name_index(&self) {
        let bytes = self.name_index.bytes();
        self.scan_cache.lock().set_name_index_bytes(bytes);
    }

    /// Scans the rows as of `commits`, under the `pending` effects of a run. `uncached` does the same without a copy.
    pub(crate) fn scan_cached(
        &self,
        scan: &Scan<'_>,
        commits: CommitCount,
        pending: Option<&Effects>,
        uncached: impl FnOnce(&mut Visitor<'_>) -> Outcome<Flow>,
        visit: &mut Visitor<'_>,
    ) -> Outcome<Flow> {
        let Some(part) = Part::containing(scan.family, scan.range) else { return uncached(visit) };
        let (copy, mut visited) = (self.scan_cache.lock().find(part, commits), 0);
        let flow = match copy {
            Some(rows) => {
                let layers = pending.into_iter();
                let mut merge = Merge::new(scan, layers, Some(rows.cursor(scan.range, scan.direction)));
                let stopped_at = merge.run(visit);
                visited = merge.visited;
                stopped_at.map(|key| if key.is_some() { Flow::Break(()) } else { Flow::Continue(()) })
            }
            None => uncached(&mut |key, value| {
                let flow = visit(key, value);
                visited += u64::from(matches!(flow, Ok(Flow::Continue(()))));
                flow
            }),
        };
        if self.scan_cache.lock().earn(part, visited) {
            self.chores.wake();
        }
        flow
    }
}

#[cfg(test)]
mod tests;
