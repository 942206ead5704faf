//! The space on a file system.

use std::path::Path;

/// The free and the total bytes of the file system that holds `path`.
pub fn free_and_total(path: &Path) -> Option<[u64; 2]> {
    let disk = nix::sys::statvfs::statvfs(path).ok()?;
    Some([disk.blocks_available(), disk.blocks()].map(|blocks| blocks.saturating_mul(disk.fragment_size())))
}

/// Whether a few compactions of this size would fill the disk, unless the files that they replace are freed promptly.
pub const fn is_short(free: u64, compaction_bytes: u64) -> bool {
    free / 4 < compaction_bytes
}
