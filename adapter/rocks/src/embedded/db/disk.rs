//! Tells whether reads of table files wait for a disk, and keeps such reads off threads that must not wait.
//!
//! A block in the operating system's page cache is cheaper to read than to hand to another thread. So a sample of the
//! reads is observed, and the disk counts as *slow* while they put their thread to sleep.

use std::cell::Cell;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU32, AtomicU64};

use adapter_api::blocking;
use adapter_api::disk::thread_sleeps;
use adapter_api::error::Outcome;
use rocksdb::perf::{PerfContext, PerfMetric};
use rocksdb::{DBPinnableSlice, ErrorKind, ReadOptions, ReadTier};

use super::schema::{Family, KeyBuf};
use super::store::Store;
use crate::embedded::cold::{Load, OnMiss};

/// While the disk is fast, one in this many file reads is observed.
const SAMPLING: u64 = 8;
/// A thread observes up to this many reads to meet the next one that goes to a file.
const OBSERVED_READS: u32 = 64;
/// A read that has waited outweighs this many that have not.
const WAIT_WEIGHT: u32 = 32;
/// The disk is fast again after at most this many file reads without a wait.
const MAX_EVIDENCE: u32 = 256;

/// Counted for the process, because a store is replaced by every snapshot that is installed.
static FILE_READS: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static CONTEXT: PerfContext = PerfContext::default();
    /// How many more reads this thread observes.
    static OBSERVES: Cell<u32> = const { Cell::new(OBSERVED_READS) };
}

/// One of RocksDB's counters for this thread.
pub(crate) fn thread_count(metric: PerfMetric) -> u64 {
    CONTEXT.with(|context| context.metric(metric))
}

/// The blocks that this thread has read from table files.
pub(crate) fn blocks_read() -> u64 {
    thread_count(PerfMetric::BlockReadCount)
}

/// The look-ups and scans that have read a table file.
pub(crate) fn file_reads() -> u64 {
    FILE_READS.load(Relaxed)
}

/// Options for a read that fails as incomplete instead of reading a file.
pub(super) fn cached_only() -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_read_tier(ReadTier::BlockCache);
    options
}

/// The evidence that a store's disk is slow.
#[derive(Default)]
pub(crate) struct Disk {
    evidence: AtomicU32,
}

impl Disk {
    pub(crate) fn is_slow(&self) -> bool {
        self.evidence.load(Relaxed) > 0
    }

    #[cfg(test)]
    pub(crate) fn assume_slow(&self) {
        self.evidence.store(u32::MAX, Relaxed);
    }

    /// Runs a read of RocksDB.
    pub(super) fn observe<T>(&self, read: impl FnOnce() -> T) -> T {
        let (blocks, observes) = (blocks_read(), OBSERVES.get());
        let sleeps = (observes > 0).then(thread_sleeps);
        let result = read();
        if blocks_read() == blocks {
            OBSERVES.set(observes.saturating_sub(1));
            return result;
        }
        if let Some(before) = sleeps {
            self.record(before.is_none() || before != thread_sleeps());
        }
        let is_sampled = FILE_READS.fetch_add(1, Relaxed).is_multiple_of(SAMPLING) || self.is_slow();
        OBSERVES.set(if is_sampled { OBSERVED_READS } else { 0 });
        result
    }

    /// A concurrent update may be lost.
    fn record(&self, has_waited: bool) {
        let before = self.evidence.load(Relaxed);
        let raised = before + WAIT_WEIGHT.min(MAX_EVIDENCE.saturating_sub(before));
        self.evidence.store(if has_waited { raised } else { before.saturating_sub(1) }, Relaxed);
    }
}

impl Store {
    /// Looks up the newest value in RocksDB.
    pub(super) fn stored(
        &self,
        family: Family,
        key: &[u8],
        on_miss: OnMiss<'_>,
    ) -> Outcome<Option<DBPinnableSlice<'_>>> {
        let cf = self.cf(family)?;
        let read = || self.disk.observe(|| self.db.get_pinned_cf_opt(cf, key, &self.reads));
        let found = match on_miss.filter(|_| self.disk.is_slow()) {
            None => read(),
            Some(handler) => match self.db.get_pinned_cf_opt(cf, key, &self.cached_reads) {
                Err(miss) if miss.kind() == ErrorKind::Incomplete => {
                    handler.missed(vec![Load::Row(family, KeyBuf::from(key))])?;
                    blocking(read)
                }
                found => found,
            },
        };
        Ok(found.map_err(self.faults.record("read"))?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_slow_until_enough_reads_have_not_waited() {
        for (waits, needed) in [(1, WAIT_WEIGHT), (1000, MAX_EVIDENCE)] {
            let disk = Disk::default();
            (0..waits).for_each(|_| disk.record(true));
            (1..needed).for_each(|_| disk.record(false));
            assert!(disk.is_slow());
            disk.record(false);
            assert!(!disk.is_slow());
        }
    }
}
