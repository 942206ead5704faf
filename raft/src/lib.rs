//! Consensus on committed batches.
//!
//! A module imports only those that come before it in this table. The test module `source_rules` checks that.
//!
//! | Layer | Module | Purpose |
//! |---|---|---|
//! | Types | [`task`] | helpers for futures and tasks |
//! | | [`listener`] | accepts connections and enforces their limits, on every port |
//! | | [`host`] | sockets, clocks, randomness and blocking work, real or simulated |
//! | | [`failure`] | fatal errors, which stop the node |
//! | | [`version`] | the cluster version, which selects formats and features |
//! | | [`error`] | errors of writes and reads |
//! | | [`data_id`] | the random ID by which other members recognize a data directory |
//! | | [`types`] | the types that openraft is instantiated with |
//! | | [`committed`] | the results of committed writes |
//! | | [`time`] | clocks and timers |
//! | | [`codec`] | the format of a log entry, on disk and on the wire |
//! | | [`history`] | the running hash of all entries |
//! | | [`identity`] | the node, cluster and log that a data directory belongs to |
//! | | [`report`] | status, alarms, event log and audit callbacks |
//! | | [`read`] | read index, leader lease and staleness bounds |
//! | | [`dedup`] | lets a write be retried without being applied twice |
//! | | [`applied_metadata`] | the applied log ID and membership, stored with the data |
//! | | [`generation`] | the histories that takeovers begin |
//! | | [`voided`] | the commands that every replay skips |
//! | | [`apply`] | state shared with the task that applies batches |
//! | Log | [`disk_space`] | the reserve for a full disk |
//! | | [`log_store`] | the Raft log: group fsync and a cache of recent entries |
//! | | [`legacy`] | the logs and the peer protocol of earlier releases |
//! | Transport | [`discovery`] | resolves members' addresses |
//! | | [`network`] | authenticated connections and requests to peers |
//! | | [`health`] | a shared view of every link between members |
//! | | [`election`] | the current leader, vote promises and contact with a majority |
//! | Snapshot | [`snapshot`] | builds, stores, verifies and transfers snapshots |
//! | | [`replication`] | openraft's client, which sends entries and snapshots to followers |
//! | | [`backup`] | snapshots as backups |
//! | | [`integrity`] | compares replicas |
//! | State machine | [`state_machine`] | applies committed entries to an [`adapter::Adapter`] |
//! | | [`proposer`] | merges many commands into one log entry |
//! | | [`consensus`] | submits an entry to the local openraft, or forwards it to the leader |
//! | | [`membership`] | membership changes and leadership transfer |
//! | | [`replica`] | the handles that the parts of a running member share |
//! | | [`shard`] | moves slots to other clusters, and serves their requests |
//! | Repair | [`start_error`] | why a node cannot start |
//! | | [`enrollment`] | how a node entered its cluster |
//! | | [`repair`] | the remedy for each kind of lost, outdated, corrupt or diverged data |
//! | | [`voiding`] | parks a node before a command that kills it, and voids that command |
//! | | [`restore`] | creates a data directory from a backup |
//! | | [`recover`] | makes a single-node cluster after a permanent loss of quorum |
//! | | [`site`] | a standby site: its lag, its takeover, and the return of the old site |
//! | Node | [`server`] | requests from peers |
//! | | [`handle`] | the interface that the proxy uses |
//! | | [`node`] | a cluster member, assembled from the other modules |
//! | | [`standalone`] | the same interface without a cluster |
//!
//! Nothing here knows a Redis command by name, except internal ones and the read that pads the log for a comparison.

mod applied_metadata;
mod apply;
pub mod backup;
pub mod codec;
mod committed;
mod consensus;
pub mod data_id;
mod dedup;
mod discovery;
mod disk_space;
mod election;
mod enrollment;
mod error;
pub mod failure;
pub mod generation;
pub mod handle;
pub mod health;
mod history;
pub mod host;
mod identity;
mod integrity;
mod legacy;
pub mod listener;
pub mod log_store;
mod membership;
pub mod network;
pub mod node;
mod proposer;
mod read;
pub mod recover;
mod repair;
mod replica;
mod replication;
mod report;
pub mod restore;
mod server;
pub mod shard;
pub mod site;
mod snapshot;
mod standalone;
mod start_error;
mod state_machine;
mod task;
mod time;
pub mod types;
pub mod version;
mod voided;
mod voiding;

pub use apply::{active_expiry, read_view};
pub use committed::{Committed, LateReplies};
pub use conf::Consistency;
pub use disk_space::Room;
pub use error::{ProposeError, ReadError};
pub use handle::Handle;
pub use integrity::guarded::STORAGE_UNAVAILABLE;
pub use network::proxies;
pub use node::Node;
pub use report::{observer, status};
pub use standalone::Standalone;
pub use start_error::StartError;
pub use state_machine::replay;
pub use task::boxed;
pub use task::spawn::spawn;
use types::TypeConfig;
