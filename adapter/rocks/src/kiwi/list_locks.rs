//! Locks on lists. Elements are fetched by index, so a fetch must not overlap a request that shifts that list.

use std::collections::BTreeSet;

use tokio::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use xxhash_rust::xxh3::xxh3_64;

const STRIPES: usize = 1024;

/// One lock per list, striped by the hash of its key.
pub(super) struct ListLocks(Vec<RwLock<()>>);

impl Default for ListLocks {
    fn default() -> Self {
        Self((0..STRIPES).map(|_| RwLock::new(())).collect())
    }
}

impl ListLocks {
    /// Keeps these lists from shifting. Locks are taken in order, and a writer holds only one.
    pub(super) async fn read(&self, keys: &[&[u8]]) -> Vec<RwLockReadGuard<'_, ()>> {
        let stripes: BTreeSet<usize> = keys.iter().map(|key| stripe(key)).collect();
        let mut guards = Vec::with_capacity(stripes.len());
        for stripe in stripes {
            guards.push(self.0[stripe].read().await);
        }
        guards
    }

    /// Locks a list against fetches.
    pub(super) async fn write(&self, key: &[u8]) -> RwLockWriteGuard<'_, ()> {
        self.0[stripe(key)].write().await
    }
}

fn stripe(key: &[u8]) -> usize {
    xxh3_64(key) as usize % STRIPES
}
