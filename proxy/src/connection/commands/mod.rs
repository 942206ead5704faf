//! Runs admitted commands, one module for each way to run them.
//!
//! | module | commands |
//! |---|---|
//! | [`group`], [`answers`] | the commands that share one commit: collecting them, and running them |
//! | [`profile`] | the state of the connection at each place in a group |
//! | [`reads`] | reads outside the log |
//! | [`time_slice`] | a long run of reads, which yields to other tasks |
//! | [`transaction`], [`exec`] | the commands after `MULTI`, and `EXEC` |
//! | [`watch`] | `WATCH` |
//! | [`blocking`] | commands that wait for an element |
//! | [`pubsub`] | Pub/Sub |
//! | [`relayed`] | commands for a storage whose data is not adopted yet |
//! | [`local`] | the commands that the proxy answers itself, and rejected commands |

mod answers;
mod blocking;
mod exec;
pub(super) mod group;
mod local;
mod profile;
pub(super) mod pubsub;
pub(super) mod reads;
mod relayed;
pub(super) mod time_slice;
mod transaction;
mod watch;
