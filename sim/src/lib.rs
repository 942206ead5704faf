//! Real cluster members on simulated machines, driven by one seed on one thread. See `docs/simulation.md`.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`scenario`] | the course of one run, and its verdict |
//! | [`world`] | the machines, their processes and the network, advanced one tick at a time |
//! | [`nemesis`] | the faults |
//! | [`workload`] | the clients and their histories |
//! | [`node`] | a node's configuration and `main` |
//! | [`machine`] | state that survives a crash: clocks, disk and storage |
//! | [`network`] | TCP between the machines, by turmoil |
//! | [`scheduler`] | a tokio runtime that runs only when it is told to |
//! | [`trace`] | simulated time, the journal, and the hash of everything that happens |

mod machine;
mod nemesis;
mod network;
mod node;
mod scenario;
mod scheduler;
mod trace;
mod workload;
mod world;

pub use nemesis::KINDS;
pub use nemesis::script::Script;
pub use scenario::{Options, Report, run, run_script};

use std::sync::{Mutex, MutexGuard, PoisonError};

/// The simulation has one thread. Its locks exist because the node's interfaces require `Sync`.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
