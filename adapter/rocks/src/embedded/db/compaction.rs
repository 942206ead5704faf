//! Size estimates and manual compaction. Deleted data occupies disk space until it is compacted, which RocksDB does
//! automatically only when enough files have accumulated.

use std::sync::atomic::Ordering;

use adapter_api::EngineStats;
use adapter_api::disk::free_and_total;
use adapter_api::error::StorageError;
use rocksdb::{BottommostLevelCompaction, CompactOptions, Range};

use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::schema::Family;
use crate::embedded::db::store::Store;

/// A range of a full compaction ends at this size, because a shutdown waits for it.
const MAX_RANGE_BYTES: u64 = 128 << 20;
const FILE_BYTES: &str = "rocksdb.live-sst-files-size";

impl Store {
    /// The approximate size of the SST files plus unflushed data, without the archive, in bytes.
    pub(crate) fn content_bytes(&self) -> u64 {
        self.property(FILE_BYTES).saturating_sub(self.archive_bytes()) + self.unflushed_bytes()
    }

    /// The size of the [archive](crate::embedded::offload::archive)'s files, in bytes.
    pub(crate) fn archive_bytes(&self) -> u64 {
        self.archive.state().and_then(|_| self.db.property_int_value(FILE_BYTES).ok()?).unwrap_or(0)
    }

    /// The free space on the store's disk.
    pub(crate) fn free_bytes(&self) -> u64 {
        free_and_total(self.db.path()).map_or(u64::MAX, |[free, _]| free)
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

    /// About how much free disk space the largest compaction needs. After one has failed for lack of space, RocksDB waits
    /// for room for its whole input.
    pub(crate) fn compaction_bytes(&self) -> u64 {
        let of = |family| {
            let cf = self.cf(family).ok()?;
            let base = self.db.property_int_value_cf(cf, "rocksdb.base-level").ok()??;
            // Below a heading, each line ends with the size of a level in MiB.
            let table = self.db.property_value_cf(cf, "rocksdb.levelstats").ok()??;
            let sizes = table.lines().filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok());
            let levels: Vec<u64> = sizes.map(|size| size << 20).collect();
            // The files of level 0 overlap everything, so they are compacted at once, whatever the limit.
            let top = levels.first()? + levels.get(base as usize)?;
            Some(top.max(self.geometry.compaction.min(levels.iter().sum())))
        };
        Family::ALL.into_iter().filter_map(of).max().unwrap_or(0)
    }

    pub(crate) fn engine_stats(&self) -> EngineStats {
        let is_set = |name| matches!(self.db.property_int_value(name), Ok(Some(1..)));
        let mut stats = EngineStats::default();
        stats.file_reads = super::disk::file_reads();
        stats.is_write_stalled =
            is_set("rocksdb.is-write-stopped") || is_set("rocksdb.actual-delayed-write-rate");
        stats.compaction_debt = self.property("rocksdb.estimate-pending-compaction-bytes");
        stats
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

    /// Compacts all files, a range at a time. Calls `is_over` before each range, and stops once it returns true.
    pub(crate) fn compact_all(&self, mut is_over: impl FnMut() -> bool) -> Result<(), StorageError> {
        self.lock_and_drain()?;
        let mut options = CompactOptions::default();
        // Automatic compactions continue concurrently, so that writes do not stall.
        options.set_exclusive_manual_compaction(false);
        let (mut result, range_bytes) = (Ok(()), (self.geometry.compaction / 2).min(MAX_RANGE_BYTES));
        // The archive is far larger than the rest, and gains nothing from the compaction after evictions.
        let with_archive = self.archive.needs_compaction.swap(false, Ordering::Relaxed);
        for family in Family::ALL.into_iter().filter(|family| *family != Family::State || with_archive) {
            for range in self.range_bounds(family, range_bytes)?.windows(2) {
                if is_over() {
                    return result;
                }
                // The C API drops the result of a manual compaction.
                let errors = self.property("rocksdb.background-errors");
                self.db.compact_range_cf_opt(
                    self.cf(family)?,
                    range[0].as_ref(),
                    range[1].as_ref(),
                    &options,
                );
                if self.property("rocksdb.background-errors") != errors {
                    self.archive.needs_compaction.fetch_or(with_archive, Ordering::Relaxed);
                    // Another family may still free space.
                    let reason = format!("RocksDB has failed in the column family {}", family.name());
                    result = Err(StorageError::Engine { what: "compact its files", reason });
                    break;
                }
            }
        }
        result
    }

    /// Divides a family into ranges of about `size` bytes. `None` is an open end.
    pub(super) fn range_bounds(
        &self,
        family: Family,
        size: u64,
    ) -> Result<Vec<Option<Vec<u8>>>, StorageError> {
        let mut files = self.db.live_files().map_err(self.faults.record("list its files"))?;
        files.retain(|file| file.column_family_name == family.name());
        files.sort_by(|left, right| left.end_key.cmp(&right.end_key));
        let (mut bounds, mut bytes) = (vec![None], 0);
        for file in files {
            bytes += file.size as u64;
            if bytes >= size {
                bounds.push(file.end_key);
                bytes = 0;
            }
        }
        bounds.push(None);
        Ok(bounds)
    }
}
