//! Consensus on committed batches.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`handle`] | the interface that the proxy uses |
//! | [`node`] | a cluster member, assembled from the modules below |
//! | [`standalone`] | the same interface without a cluster |
//! | [`proposer`] | merges many commands into one log entry |
//! | [`consensus`] | submits an entry to the local openraft, or forwards it to the leader |
//! | [`dedup`] | lets a write be retried without being applied twice |
//! | [`read`] | read index, leader lease and staleness bounds |
//! | [`election`] | the current leader, vote promises and contact with a majority |
//! | [`membership`] | membership changes and leadership transfer |
//! | [`health`] | a shared view of every link between members |
//! | [`log_store`] | the Raft log: group fsync and a cache of recent entries |
//! | [`state_machine`] | applies committed entries to an [`adapter::Adapter`]; snapshots |
//! | [`apply`] | state shared with the task that applies batches |
//! | [`integrity`] | compares replicas, and quarantines a corrupt or diverged storage |
//! | [`repair`] | the remedy for each kind of lost, outdated, corrupt or diverged data |
//! | [`voiding`] | parks a node before a command that kills it, and voids that command |
//! | [`disk_space`] | the reserve for a full disk |
//! | [`data_dir`] | a data directory's identity, restore and recovery |
//! | [`backup`] | snapshots as backups |
//! | [`network`] | requests to peers |
//! | [`server`] | requests from peers |
//! | [`discovery`] | resolves members' addresses |
//! | [`listener`] | accepts connections and enforces their limits, on every port |
//! | [`host`] | sockets, clocks, randomness and blocking work, real or simulated |
//! | [`time`] | clocks and timers |
//! | [`task`] | helpers for futures and tasks |
//! | [`report`] | status, event log and audit callbacks |
//! | [`types`] | the types that openraft is instantiated with |
//! | [`codec`] | the format of a log entry, on disk and on the wire |
//! | [`version`] | the cluster version, which selects formats and features |
//! | [`error`] | errors of writes and reads |
//! | [`failure`] | fatal errors, which stop the node |
//!
//! Nothing here knows a Redis command by name, except internal ones and the read that pads the log for a comparison.

mod apply;
pub mod backup;
pub mod codec;
mod consensus;
mod data_dir;
mod dedup;
mod discovery;
mod disk_space;
mod election;
mod error;
pub mod failure;
pub mod handle;
pub mod health;
pub mod host;
mod integrity;
pub mod listener;
pub mod log_store;
mod membership;
pub mod network;
pub mod node;
mod proposer;
mod read;
mod repair;
mod report;
mod server;
#[cfg(test)]
mod silent_peers;
pub mod standalone;
pub mod state_machine;
mod task;
mod time;
pub mod types;
pub mod version;
mod voiding;

pub use apply::committed::{Committed, LateReplies};
pub use apply::{active_expiry, checkpoint};
pub use conf::Consistency;
pub use data_dir::{data_id, identity, recover, restore};
pub use disk_space::Room;
pub use handle::{Handle, ProposeError, ReadError};
pub use integrity::guarded::STORAGE_UNAVAILABLE;
pub use network::proxies;
pub use node::{Node, StartError};
pub use report::{logger, observer, status};
pub use standalone::Standalone;
pub use task::boxed;
pub use task::spawn::spawn;
pub use types::TypeConfig;

// Paths of earlier releases.
#[doc(hidden)]
pub use self::checkpoint as freezer;
