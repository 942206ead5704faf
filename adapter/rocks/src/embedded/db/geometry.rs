//! The sizes of RocksDB's files, levels and compactions, scaled to the disk.
//!
//! A compaction frees its input only when its whole output is written. With RocksDB's default sizes, one compaction
//! covers all data of a small disk, so deleted data could not be freed once that disk is half full.

use std::path::Path;

use adapter_api::disk::free_and_total;
use conf::Storage;

const MIB: u64 = 1 << 20;

/// Sizes in bytes. On a large disk, they are RocksDB's defaults and the configured write buffer.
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
        Self {
            write_buffer: part(32, config.write_buffer_bytes as u64) as usize,
            file: part(256, 64 * MIB),
            base_level: part(32, 256 * MIB),
            compaction: part(16, 1600 * MIB),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
