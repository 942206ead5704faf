//! The allocator, reached through `malloc` as in a plug-in. The test measures the process, so it has its own binary.

#![cfg(test)]
#![cfg(target_os = "linux")]

#[path = "../src/allocator.rs"]
mod allocator;

use std::hint::black_box;

use allocator::{configure, purge};

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;

fn buffer(bytes: usize) -> Vec<u8> {
    black_box(vec![1; bytes])
}

fn resident_after_purge() -> usize {
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(purge(true));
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
