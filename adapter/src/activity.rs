//! How much a storage's runs have done since the process began.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// What one run has done. What an undone script did is not in it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sum {
    /// Changes of clients' keys, each write of a value or an element, and each removal.
    pub(crate) changes: u64,
    /// Keys that were found to have expired, and removed or replaced.
    pub(crate) expired: u64,
    /// Keys that were evicted.
    pub(crate) evicted: u64,
    /// Scripts that were evicted from the cache of `EVAL`.
    pub(crate) evicted_scripts: u64,
    /// Keys whose content is removed from the disk later.
    pub(crate) freed_later: u64,
}

/// See the module. A run adds to it once, when its effects can be read.
#[derive(Debug, Default)]
pub struct Activity {
    changes: AtomicU64,
    expired: AtomicU64,
    evicted: AtomicU64,
    evicted_scripts: AtomicU64,
    freed_later: AtomicU64,
    saved: AtomicU64,
}

impl Activity {
    /// Changes of keys.
    pub fn changes(&self) -> u64 {
        self.changes.load(Relaxed)
    }

    /// Keys that have expired.
    pub fn expired(&self) -> u64 {
        self.expired.load(Relaxed)
    }

    /// Keys that were evicted.
    pub fn evicted(&self) -> u64 {
        self.evicted.load(Relaxed)
    }

    /// Scripts that were evicted from the cache of `EVAL`.
    pub fn evicted_scripts(&self) -> u64 {
        self.evicted_scripts.load(Relaxed)
    }

    /// Keys that are gone, and whose content was removed from the disk later, or still is.
    pub fn freed_later(&self) -> u64 {
        self.freed_later.load(Relaxed)
    }

    /// Changes that are in no snapshot yet.
    pub fn unsaved(&self) -> u64 {
        self.changes().saturating_sub(self.saved.load(Relaxed))
    }

    /// There is a snapshot now that holds the first so many changes.
    pub fn saved(&self, changes: u64) {
        self.saved.fetch_max(changes, Relaxed);
    }

    pub(crate) fn add(&self, done: Sum) {
        if done.changes > 0 {
            self.changes.fetch_add(done.changes, Relaxed);
        }
        if done.expired > 0 {
            self.expired.fetch_add(done.expired, Relaxed);
        }
        if done.evicted > 0 {
            self.evicted.fetch_add(done.evicted, Relaxed);
        }
        if done.evicted_scripts > 0 {
            self.evicted_scripts.fetch_add(done.evicted_scripts, Relaxed);
        }
        if done.freed_later > 0 {
            self.freed_later.fetch_add(done.freed_later, Relaxed);
        }
    }
}
