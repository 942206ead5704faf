//! The `raft-proxy` binary: an allocator, and the library's `cli`.

mod allocator;

fn main() {
    allocator::configure();
    raft_proxy::cli::run_and_exit()
}
