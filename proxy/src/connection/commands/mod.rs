//! Runs admitted commands, one module for each way to run them.
//!
//! | module | commands |
//! |---|---|
//! | [`group`] | writes and reads that run together |
//! | [`riding`] | the reads that may join a log entry between writes |
//! | [`time_slice`] | a long run of reads, which yields to other tasks |
//! | [`transaction`] | `WATCH`, and `MULTI` to `EXEC` |
//! | [`blocking`] | commands that wait for an element |
//! | [`pubsub`] | Pub/Sub |
//! | [`front`] | the commands that the proxy answers itself, and rejected commands |

mod blocking;
mod front;
pub(super) mod group;
pub(super) mod pubsub;
pub(super) mod riding;
pub(super) mod time_slice;
mod transaction;
