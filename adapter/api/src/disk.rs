//! The space on a file system, open files, and waits for the disk.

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

/// The files that an open checkpoint may keep open, given the process's limit. A walk looks up values in many files, and
/// opening one again reads its index.
pub fn checkpoint_files(limit: u64) -> u64 {
    (limit / 32).clamp(32, 1024)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_files_follow_the_limit_between_their_bounds() {
        assert_eq!([1055, 1056, 32_767, 32_768, u64::MAX].map(checkpoint_files), [32, 33, 1023, 1024, 1024]);
    }
}
