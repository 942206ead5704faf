//! The `raft-proxy` binary: everything it does is in the library's `cli`.

/// Replies, batches and keys cause many small allocations on all threads.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    // Test builds unwind, so that they share compiled crates with the test binaries. A panic must still end the node.
    if cfg!(panic = "unwind") {
        let report = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            report(panic);
            std::process::abort();
        }));
    }
    raft_proxy::cli::run_and_exit()
}
