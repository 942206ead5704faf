//! mimalloc replaces `malloc` in every binary that links this module, so it serves Rust's default allocator and RocksDB,
//! also in a plug-in. A `#[global_allocator]` here would break the plug-ins that declare their own.

use std::ffi::c_long;
use std::sync::LazyLock;

use mimalloc::sys::{mi_option_arena_purge_min_size, mi_option_arena_purge_mult, mi_option_purge_delay};

/// Returns freed memory to the kernel after one second, in units of 64 KiB, as a small memory budget assumes.
///
/// By default mimalloc waits four seconds. Where the kernel offers huge pages it returns only aligned ranges of 2 MiB,
/// even if the process has disabled them.
pub(crate) fn configure() {
    keep_freed_memory(1000);
    mimalloc::option_set(mi_option_arena_purge_mult, 1);
    mimalloc::option_set(mi_option_arena_purge_min_size, 64);
}

/// Sets how long freed memory stays with the process. Until then, it is reused without the kernel clearing it.
///
/// `MIMALLOC_PURGE_DELAY`, by default 1000, scales that time. It keeps its meaning if it is 0 (at once) or -1 (never).
pub(crate) fn keep_freed_memory(milliseconds: u16) {
    static SECOND: LazyLock<c_long> = LazyLock::new(|| mimalloc::option_get(mi_option_purge_delay));
    if *SECOND > 0 {
        mimalloc::option_set(mi_option_purge_delay, SECOND.saturating_mul(milliseconds.into()) / 1000);
    }
}

/// Returns the freed memory whose time is up to the kernel, or with `all` the rest too. mimalloc has no timer, so an idle
/// process would keep it for ever. This can take as long as it takes the kernel to unmap the pages.
pub(crate) async fn purge(all: bool) {
    // Fails only while the runtime shuts down.
    let _ = tokio::task::spawn_blocking(move || mimalloc::collect(all)).await;
}
