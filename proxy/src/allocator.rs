//! The allocator of the binary. It also serves RocksDB.

use mimalloc::sys::{mi_option_arena_purge_min_size, mi_option_arena_purge_mult};

/// Replies, batches and keys cause many small allocations on all threads.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Returns freed memory to the kernel after one second, in units of 64 KiB, as the memory budget assumes.
///
/// By default mimalloc waits four seconds. Where the kernel offers huge pages it returns only aligned ranges of 2 MiB,
/// even if the process has disabled them.
pub(crate) fn configure() {
    mimalloc::option_set(mi_option_arena_purge_mult, 1);
    mimalloc::option_set(mi_option_arena_purge_min_size, 64);
}

#[cfg(all(test, target_os = "linux"))]
#[allow(clippy::unwrap_used, reason = "a test may panic")]
mod tests {
    use std::hint::black_box;

    use super::*;

    const KIB: usize = 1024;
    const MIB: usize = 1024 * KIB;

    fn buffer(bytes: usize) -> Vec<u8> {
        black_box(vec![1; bytes])
    }

    fn resident_after_purge() -> usize {
        mimalloc::collect(true);
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let field = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
        field.trim_end_matches("kB").trim().parse::<usize>().unwrap() * KIB
    }

    #[test]
    fn live_buffers_do_not_keep_freed_memory_resident() {
        configure();
        nix::sys::prctl::set_thp_disable(true).unwrap();
        let before = resident_after_purge();
        let assert_little_overhead = |live: Vec<Vec<u8>>| {
            let used = live.iter().map(Vec::len).sum::<usize>() / MIB;
            let resident = resident_after_purge().saturating_sub(before) / MIB;
            assert!(resident < used + 16, "{resident} MiB are resident for {used} MiB");
        };
        let values = || Vec::from_iter((0..128).map(|_| buffer(1_000_000)));

        // Each size class may claim a much larger page from the freed memory.
        drop(values());
        assert_little_overhead((96..=512).step_by(16).map(|kib| buffer(kib * KIB)).collect());
        // The gaps are smaller than a huge page.
        assert_little_overhead(values().into_iter().step_by(2).collect());
    }
}
