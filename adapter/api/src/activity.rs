//! Counters of a storage's write activity since the process started.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The counts for one run of log entries, excluding scripts that were rolled back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ActivityCounts {
    /// Changes to client keys. Each write or removal of a value or element counts as one.
    pub(crate) changes: u64,
    /// Keys that were found to have expired, and removed or replaced.
    pub(crate) expired: u64,
    /// Keys that were evicted.
    pub(crate) evicted: u64,
    /// Scripts that were evicted from the cache of `EVAL`.
    pub(crate) evicted_scripts: u64,
    /// Deleted keys whose data is freed lazily.
    pub(crate) freed_later: u64,
}

/// Write activity since the process started. Updated once per run of log entries, when its effects become visible.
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
    /// The number of changes to keys.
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

    /// Deleted keys whose data was, or still is being, freed lazily.
    pub fn freed_later(&self) -> u64 {
        self.freed_later.load(Relaxed)
    }

    /// Changes since the last snapshot.
    pub fn unsaved(&self) -> u64 {
        self.changes().saturating_sub(self.saved.load(Relaxed))
    }

    /// Records that a snapshot now contains the first `changes` changes.
    pub fn saved(&self, changes: u64) {
        self.saved.fetch_max(changes, Relaxed);
    }

    pub(crate) fn add(&self, done: ActivityCounts) {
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
