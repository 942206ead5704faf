//! Reads what earlier releases wrote, and talks to their nodes. A cluster that this release has formed needs neither.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`log`] | converts a log to segments, once |
//! | [`database`] | the RocksDB that held the log |
//! | [`journal`] | its write-ahead journal |
//! | [`peers`] | plaintext connections, until finalization |

mod database;
mod journal;
mod log;
mod peers;
#[cfg(test)]
mod tests;

pub(crate) use self::log::open_log;
pub(crate) use self::peers::{PlaintextPeers, is_plaintext};
