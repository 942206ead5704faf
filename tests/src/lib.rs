//! Shared support for the integration tests, which start real processes on free ports and kill them by pid.
//!
//! | module | purpose |
//! |---|---|
//! | [`ask`] | one-line commands and polling |
//! | [`cluster`] | a cluster of `raft-proxy` processes that can be killed, paused and restarted |
//! | [`certificates`] | certificate files and TLS clients |
//! | [`cli`] | the commands of `raft-proxy` and their output |
//! | [`clock_shim`] | per-process wall clocks that a test can shift |
//! | [`contents`] | everything that a server holds, for comparison with another |
//! | [`differential`] | differential testing: a real Redis, random calls, comparison |
//! | [`engine`] | the storage engines that tests run on |
//! | [`env`](mod@env) | the environment variables that configure tests |
//! | [`harness`] | histories of clients under faults, and their checkers |
//! | [`history`] | writers that record outcomes, and a check against the final data |
//! | [`http`] | a minimal HTTP client |
//! | [`kiwi`] | a Kiwi process: the stand-in, or a real one |
//! | [`link`] | a TCP relay that delays or cuts peer traffic |
//! | [`long_form`] | the duration of tests under `make prove` |
//! | [`netns`] | a network in which packets are lost in one direction |
//! | [`ports`] | free ports |
//! | [`power`] | power cuts: nodes lose their unsynced writes |
//! | [`process`] | child processes and their resource usage |
//! | [`consistency_workload`] | readers that check the guarantees of each consistency level |
//! | [`raw`] | a minimal RESP client |
//! | [`seed`] | the seed of random tests |
//! | [`solo`] | a single node, optionally with resource limits |
//! | [`stock`] | unmodified Redis and Valkey servers |
//! | [`stop_guard`] | a guard that stops a test's clients |
//! | [`talk`] | scripted exchanges over several connections |

pub mod ask;
pub mod broken;
pub mod certificates;
pub mod cli;
pub mod clock_shim;
pub mod cluster;
pub mod consistency_workload;
pub mod contents;
pub mod differential;
pub mod disk_fault;
pub mod disk_use;
pub mod engine;
pub mod env;
pub mod filler;
pub mod harness;
pub mod history;
pub mod http;
pub mod kiwi;
pub mod ledger;
pub mod link;
pub mod long_form;
pub mod netns;
pub mod ports;
pub mod power;
pub mod process;
pub mod raw;
pub mod seed;
mod serve;
mod shim;
pub mod solo;
pub mod stock;
pub mod stop_guard;
pub mod talk;
