//! The `raft-proxy` binary: an allocator, and the library's `cli`.

/// Replies, batches and keys cause many small allocations. This saves them the detour through `malloc`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    raft_proxy::cli::run_and_exit()
}
