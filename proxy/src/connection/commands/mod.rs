//! Runs admitted commands, one module for each way to run them.
//!
//! | module | commands |
//! |---|---|
//! | [`group`] | writes and reads that run together |
//! | [`inline_reads`] | the reads that may join a log entry between writes |
//! | [`time_slice`] | a long run of reads, which yields to other tasks |
//! | [`transaction`] | `MULTI` to `EXEC` |
//! | [`watch`] | `WATCH` |
//! | [`blocking`] | commands that wait for an element |
//! | [`pubsub`] | Pub/Sub |
//! | [`relayed`] | commands for a storage whose data is not adopted yet |
//! | [`local`] | the commands that the proxy answers itself, and rejected commands |

mod blocking;
pub(super) mod group;
pub(super) mod inline_reads;
mod local;
pub(super) mod pubsub;
mod relayed;
pub(super) mod time_slice;
mod transaction;
mod watch;
