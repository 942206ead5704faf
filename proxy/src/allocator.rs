//! mimalloc replaces `malloc` in every binary that links this module, so it serves Rust's default allocator and RocksDB,
//! also in a plug-in. A `#[global_allocator]` here would break the plug-ins that declare their own.

use mimalloc::sys::{mi_option_arena_purge_min_size, mi_option_arena_purge_mult};

/// Returns freed memory to the kernel after one second, in units of 64 KiB, as a small memory budget assumes.
///
/// By default mimalloc waits four seconds. Where the kernel offers huge pages it returns only aligned ranges of 2 MiB,
/// even if the process has disabled them.
pub(crate) fn configure() {
    keep_freed_memory(1);
    mimalloc::option_set(mi_option_arena_purge_min_size, 64);
}

/// Sets how long freed memory stays with the process. Until then, it is reused without the kernel clearing it.
pub(crate) fn keep_freed_memory(seconds: u8) {
    mimalloc::option_set(mi_option_arena_purge_mult, seconds.into());
}
