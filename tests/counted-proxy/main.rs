//! `raft-proxy` with an allocator that counts. The file that `ALLOCATIONS` names says, anew every [`INTERVAL`], how many
//! allocations there were and how many bytes they had.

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
            // Written over at once: a reader sees one line or the other.
            file.write_all_at(line.as_bytes(), 0).unwrap();
            thread::sleep(INTERVAL);
        }
    });
    raft_proxy::cli::run_and_exit()
}
