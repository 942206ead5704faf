//! Reads what earlier releases wrote. Nothing here is needed for data that this release has written.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`log`] | converts a log to segments, once |
//! | [`database`] | the RocksDB that held the log |
//! | [`journal`] | its write-ahead journal |

mod database;
mod journal;
mod log;
#[cfg(test)]
mod tests;

pub(crate) use self::log::open_log;
