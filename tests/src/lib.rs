//! What the tests share: real processes, started on free ports and ended by pid.
//!
//! | module | what it says |
//! |---|---|
//! | [`ask`] | a command in one line, and waiting |
//! | [`cluster`] | a cluster of `raft-proxy` processes that can be killed, paused and restarted |
//! | [`certificates`] | certificates in files, and who connects with them |
//! | [`clock_shim`] | wall clocks that a test moves, each of one process |
//! | [`contents`] | everything that a server holds, for comparison with another |
//! | [`differential`] | what the differential test needs: a real Redis, random calls, comparison |
//! | [`engine`] | the table of what a node's data may be kept in: a test that names none runs on every row |
//! | [`harness`] | histories of clients under faults, and the checkers that judge them |
//! | [`history`] | writers that remember what they were told, and the check against what is there |
//! | [`http`] | an HTTP client that does nothing by itself |
//! | [`kiwi`] | a Kiwi process: the stand-in, or a real one |
//! | [`link`] | a TCP link to a node that can be slow |
//! | [`long_form`] | the duration of tests under `make prove` |
//! | [`netns`] | a network in which packets are lost in one direction |
//! | [`ports`] | free ports |
//! | [`power`] | power cuts: nodes that lose what they had not put on disk |
//! | [`process`] | the end of processes |
//! | [`promises`] | readers that check what each level of consistency promises |
//! | [`raw`] | a RESP client that does nothing by itself |
//! | [`seed`] | the seed of random tests |
//! | [`solo`] | one node by itself, started with limits |
//! | [`stock`] | unmodified Redis and Valkey servers |
//! | [`stops_all`] | the end of a test's clients |
//! | [`talk`] | several connections, and what each is sent |

pub mod ask;
pub mod broken;
pub mod certificates;
pub mod clock_shim;
pub mod cluster;
pub mod contents;
pub mod differential;
pub mod disk_fault;
pub mod engine;
pub mod filler;
pub mod harness;
pub mod history;
pub mod http;
pub mod kiwi;
pub mod ledger;
pub mod link;
pub mod long_form;
pub mod netns;
pub mod node;
pub mod ports;
pub mod power;
pub mod process;
pub mod promises;
pub mod raw;
pub mod seed;
mod shim;
pub mod solo;
pub mod stock;
pub mod stops_all;
pub mod talk;
