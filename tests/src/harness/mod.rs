//! Jepsen-style tests: real processes run under faults, clients record their histories, and checkers verify them.
//!
//! A run is a sequence of [rounds](runner). In each round, clients work on fresh keys while one or two faults are
//! injected and healed. The cluster must then recover within a time limit, the clients stop, and every history is
//! checked. The seed determines the faults and the clients' calls, but not process scheduling.
//!
//! A round fails if a guarantee is violated, a checker exhausts its budget without a verdict, or a fault leaves no
//! evidence that it happened.
//!
//! | module | purpose |
//! |---|---|
//! | [`history`] | client calls with their times and outcomes |
//! | [`checker`] | checks of histories against the guarantees |
//! | [`plan`] | the faults and targets derived from a seed |
//! | [`workload`] | the clients |
//! | [`nemesis`] | the faults, one file per family |
//! | [`ground`] | detection of support for namespaces, small disks and shifted clocks |
//! | [`deployment`] | the nodes, each in its own network namespace |
//! | `moves` | a second shard, and the moves between the two |
//! | [`runner`] | the rounds, from startup to the verdict |

mod ballast;
pub mod client;
pub mod deployment;
pub mod ground;
mod moves;
pub mod nemesis;
mod progress;
pub mod record;
pub mod runner;
mod symptom;
pub mod workload;

pub use checker::{self, failure, history, plan};
