//! The `raft-proxy` binary: everything it does is in the library's `cli`.

/// Replies, batches and keys cause many small allocations on all threads.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    raft_proxy::cli::run_and_exit()
}
