//! The sizes of RocksDB's files, levels and compactions, scaled to the disk and the write buffer.
//!
//! A compaction frees its input only when its whole output is written. With RocksDB's default sizes, one compaction
//! covers all data of a small disk, so deleted data could not be freed once that disk is half full.

use std::path::Path;

use adapter_api::disk::free_and_total;
use conf::Storage;

const MIB: u64 = 1 << 20;
/// The input of a compaction on a large disk.
const MAX_COMPACTION: u64 = 1600 * MIB;
const MAX_COMPACTION_THREADS: u8 = 8;
/// RocksDB compacts level 0 at this many files. Each time it rewrites the base level, which should be no larger.
const LEVEL_0_FILES: u64 = 4;

/// Sizes in bytes. On a large disk, they follow the configured write buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Geometry {
    /// All memtables together, and so about one file of level 0.
    pub(super) write_buffer: usize,
    /// A file of the other levels.
    pub(super) file: u64,
    /// The level into which level 0 is compacted.
    pub(super) base_level: u64,
    /// The input of a compaction below level 0.
    pub(super) compaction: u64,
}

impl Geometry {
    /// The sizes for a database in `dir`, which need not exist yet.
    pub(super) fn of(dir: &Path, config: &Storage) -> Self {
        let total = dir.ancestors().find_map(free_and_total).map(|[_, total]| total);
        // Some file systems report no size.
        Self::for_disk(total.filter(|total| *total > 0).unwrap_or(u64::MAX), config)
    }

    fn for_disk(total: u64, config: &Storage) -> Self {
        let part = |parts: u64, max: u64| (total / parts).max(MIB).min(max);
        let buffer = config.write_buffer_bytes as u64;
        Self {
            write_buffer: part(32, buffer) as usize,
            // Smaller files would not fit in `storage.max_open_files`.
            file: part(256, buffer.clamp(64 * MIB, 256 * MIB)),
            base_level: part(32, LEVEL_0_FILES * buffer.clamp(MIB, 256 * MIB)),
            compaction: part(16, MAX_COMPACTION),
        }
    }

    /// Half of the cores. A small disk has room for only one compaction at a time.
    pub(super) fn compaction_threads(&self, cores: usize) -> u8 {
        let most = if self.compaction < MAX_COMPACTION { 1 } else { MAX_COMPACTION_THREADS };
        (cores / 2).clamp(1, most.into()) as u8
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_and_levels_follow_the_write_buffer_and_threads_the_cores() {
        let geometry = |total: u64, buffer: usize| {
            Geometry::for_disk(
                total * MIB,
                &Storage { write_buffer_bytes: buffer << 20, ..Storage::default() },
            )
        };
        assert_eq!([63, 65, 256, 257].map(|buffer| geometry(1 << 20, buffer).file / MIB), [64, 65, 256, 256]);
        assert_eq!(
            [0, 1, 2, 256, 257].map(|buffer| geometry(1 << 20, buffer).base_level / MIB),
            [4, 4, 8, 1024, 1024]
        );
        assert_eq!(
            [1, 3, 4, 16, 18].map(|cores| geometry(25_600, 64).compaction_threads(cores)),
            [1, 1, 2, 8, 8]
        );
        assert_eq!(geometry(25_599, 64).compaction_threads(16), 1);
    }

    #[test]
    fn sizes_follow_the_disk_between_their_limits() {
        let sizes = |total| {
            let sizes = Geometry::for_disk(total * MIB, &Storage::default());
            [sizes.write_buffer as u64, sizes.file, sizes.base_level, sizes.compaction].map(|size| size / MIB)
        };
        assert_eq!(sizes(8), [1, 1, 1, 1]);
        assert_eq!(sizes(512), [16, 2, 16, 32]);
        assert_eq!(sizes(25_599), [64, 64, 256, 1599]);
        assert_eq!([25_600, 1 << 30].map(sizes), [[64, 64, 256, 1600]; 2]);
    }
}
