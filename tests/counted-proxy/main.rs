//! `raft-proxy` with a counting allocator. Every [`INTERVAL`], it writes the number of allocations and their total
//! bytes to the file named by `ALLOCATIONS`.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::thread;
use std::time::Duration;

use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<std::alloc::System> = &INSTRUMENTED_SYSTEM;

const INTERVAL: Duration = Duration::from_millis(20);

fn main() {
    let path = std::env::var_os("ALLOCATIONS").expect("ALLOCATIONS names a file");
    let file = File::create(path).unwrap();
    thread::spawn(move || {
        loop {
            let counted = ALLOCATOR.stats();
            let allocations = counted.allocations + counted.reallocations;
            let line = format!("{allocations:020} {:020}\n", counted.bytes_allocated);
            // Overwrite in a single call, so that a reader sees either the old line or the new one.
            file.write_all_at(line.as_bytes(), 0).unwrap();
            thread::sleep(INTERVAL);
        }
    });
    raft_proxy::cli::run_and_exit()
}
