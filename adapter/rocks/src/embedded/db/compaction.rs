//! Size estimates and manual compaction. Deleted data occupies disk space until it is compacted, which RocksDB does
//! automatically only when enough files have accumulated.

use std::sync::atomic::Ordering;

use adapter_api::error::StorageError;
use rocksdb::{BottommostLevelCompaction, CompactOptions, Range};

use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::schema::Family;
use crate::embedded::db::store::Store;

/// A family is compacted in this many key ranges, so that the work can be cancelled between them.
const PARTS: u64 = 32;

impl Store {
    /// The approximate size of the SST files plus unflushed data, in bytes.
    pub(crate) fn content_bytes(&self) -> u64 {
        self.property("rocksdb.live-sst-files-size") + self.unflushed_bytes()
    }

    /// About how many bytes are in memory and in no SST file yet.
    pub(crate) fn unflushed_bytes(&self) -> u64 {
        self.buffered_bytes() as u64 + self.property("rocksdb.cur-size-all-mem-tables")
    }

    /// About how many bytes the live data takes. Overwritten and removed data does not count once the store is extended.
    pub(crate) fn live_bytes(&self) -> u64 {
        let (state, stored) = (self.state(), self.content_bytes());
        // Files are compressed, and values may be on another storage.
        if state.is_extended { state.live_bytes.min(stored) } else { stored }
    }

    /// The approximate size of a key range in the SST files, in bytes.
    pub(crate) fn file_bytes(&self, family: Family, first: &[u8], last: &[u8]) -> u64 {
        let sizes = |cf| self.db.get_approximate_sizes_cf(cf, &[Range::new(first, last)]);
        self.cf(family).map(sizes).into_iter().flatten().sum()
    }

    /// The names of a family's files, once RocksDB has no compaction left to do.
    #[cfg(test)]
    pub(crate) fn settled_files(
        &self,
        family: Family,
    ) -> Result<std::collections::BTreeSet<String>, rocksdb::Error> {
        self.db.wait_for_compact(&rocksdb::WaitForCompactOptions::default())?;
        let files = self.db.live_files()?.into_iter().filter(|file| file.column_family_name == family.name());
        Ok(files.map(|file| file.name).collect())
    }

    /// Removes the tombstones in a range, and the rows under them.
    pub(crate) fn compact(&self, family: Family, range: &KeyRange) -> Result<(), StorageError> {
        self.lock_and_drain()?;
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(false);
        // Otherwise a file that overlaps no other is moved to the last level with its tombstones.
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        let cf = self.cf(family)?;
        self.is_compacting.store(true, Ordering::Release);
        self.db.compact_range_cf_opt(cf, Some(&range.lower), range.upper.as_ref(), &options);
        self.is_compacting.store(false, Ordering::Release);
        Ok(())
    }

    /// Cancels a running [`Self::compact`], which permanently stops all background work. Call it only when closing the
    /// store.
    pub(crate) fn cancel_compaction(&self) {
        if self.is_compacting.load(Ordering::Acquire) {
            self.db.cancel_all_background_work(false);
        }
    }

    /// Compacts all files. Stops early once `is_over` returns true.
    pub(crate) fn compact_all(&self, is_over: impl Fn() -> bool) -> Result<(), StorageError> {
        self.lock_and_drain()?;
        let next_version = self.state().next_version;
        let mut options = CompactOptions::default();
        // Automatic compactions continue concurrently, so that writes do not stall.
        options.set_exclusive_manual_compaction(false);
        for family in Family::ALL {
            let cf = self.cf(family)?;
            // Every key starts with a big-endian number: a version, a key hash or a time.
            let behind = if Family::VERSIONED.contains(&family) { next_version } else { u64::MAX };
            let start = |part: u64| (behind / PARTS * part).to_be_bytes();
            for part in 0..PARTS {
                if is_over() {
                    return Ok(());
                }
                let end = (part + 1 < PARTS).then(|| start(part + 1));
                if end != Some(start(part)) {
                    self.db.compact_range_cf_opt(cf, Some(start(part)), end, &options);
                }
            }
        }
        Ok(())
    }
}
