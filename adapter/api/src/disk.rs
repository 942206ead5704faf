//! The space on a file system, and waits for it.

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

/// How often this thread has gone to sleep, as it does for a disk; `None` if the system does not tell.
pub fn thread_sleeps() -> Option<std::ffi::c_long> {
    #[cfg(target_os = "linux")]
    {
        use nix::sys::resource::{UsageWho, getrusage};
        getrusage(UsageWho::RUSAGE_THREAD).ok().map(|usage| usage.voluntary_context_switches())
    }
    #[cfg(not(target_os = "linux"))]
    None
}
