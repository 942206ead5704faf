//! Everything a client touches: connections, the commands that the proxy answers itself, and the way of all others
//! to the storage.
//!
//! | module | what it says |
//! |---|---|
//! | [`server`] | listens, accepts, drains |
//! | [`connection`] | one client: its pipelines become groups of writes and reads |
//! | [`session`] | what has been agreed on with it |
//! | [`lookup`] | which command it calls |
//! | [`client_socket`] | how its socket is set up |
//! | [`resp`] | the Redis protocol: requests in, replies out |
//! | [`resp_error`] | what clients are told when consensus has no answer |
//! | [`front`] | the commands that are answered here: HELLO, CLIENT, COMMAND, CONFIG, INFO … |
//! | [`pubsub`] | messages to subscribers, on all nodes |
//! | [`storage_events`] | what the storage tells while it applies the log, on its way to clients |
//! | [`respondent`] | what the proxies of other members ask |
//! | [`adoption`] | making the data that a storage already has the cluster's |
//! | [`follow`] | `REPLICAOF`: following a Redis or Valkey server |
//! | [`clients`] | the connections there are, what they hold, and the bound over all of them |
//! | [`blocked`] | clients that wait for an element of a list or a sorted set |
//! | [`tracking`] | client-side caching: who is told that a key has changed |
//! | [`data_limit`] | whether there is room for more data |
//! | [`eviction`] | making room by removing keys |
//! | [`pause`] | `CLIENT PAUSE` |
//! | [`monitors`], [`slow_log`] | `MONITOR` and `SLOWLOG`; [`redacted`]: what they do not show |
//! | [`script_calls`] | what scripts call |
//! | [`descriptors`] | what a node does with the file descriptors that it may have |
//! | [`caches`] | what it does with the memory for caches; [`available_memory`]: how much the process may have |
//! | [`http`] | HTTP for operators, probes and Prometheus |
//! | [`metrics`] | what is measured |
//! | [`cli`] | the command line: serve, check, status, demo |
//! | [`sources`] | where the configuration comes from |
//! | [`reload`] | changing it while the node runs |
//! | [`cluster_settings`] | the options that `CONFIG SET` changes on all nodes |
//! | [`shared_state`] | reads the proxies' own replicated state |
//! | [`shedding`] | disconnects waiting clients of a node without a majority |
//! | [`audit`] | the audit log: who has come in, who was refused, who has changed what |
//! | [`backup`] | scheduled backups and the log archive |
//! | [`replicas`] | stock Redis and Valkey servers that replicate this node |
//! | [`age`] | files that are encrypted with a passphrase |
//! | [`protection`] | protected mode: who is served while no password is set |
//! | [`stalls`] | detects that the process was paused |
//! | [`stats`] | what is counted |
//! | [`telemetry`] | the log |
//! | [`utc`] | times as texts |
//!
//! Nothing here knows how a write is committed: that is behind [`raft::Handle`]. Start reading at [`server::Server`],
//! then [`connection::Connection`].

pub mod adoption;
mod age;
pub mod audit;
mod available_memory;
mod backup;
mod blocked;
mod caches;
pub mod cli;
mod client_socket;
pub mod clients;
mod cluster_settings;
pub mod connection;
mod data_limit;
pub mod descriptors;
mod eviction;
mod follow;
pub mod front;
pub mod http;
mod lookup;
pub mod metrics;
mod monitors;
mod pause;
mod protection;
pub mod pubsub;
mod redacted;
pub mod reload;
mod replicas;
pub mod resp;
mod resp_error;
mod respondent;
mod script_calls;
pub mod server;
pub mod session;
pub mod shared;
mod shared_state;
mod shedding;
mod slow_log;
pub mod sources;
mod stalls;
pub mod stats;
pub mod storage_events;
pub mod telemetry;
mod tracking;
mod transaction;
mod users;
mod utc;

pub use server::Server;
