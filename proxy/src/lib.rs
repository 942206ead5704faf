//! Everything that a client touches: connections, the commands that the proxy answers itself, and the path of all
//! other commands to the storage.
//!
//! | module | responsibility |
//! |---|---|
//! | [`server`] | listens, accepts and drains |
//! | [`connection`] | serves one client: its pipelines become groups of writes and reads |
//! | [`session`] | the state that a client's own commands change |
//! | [`shared`] | the subsystems that all connections use |
//! | [`resp`] | the Redis protocol: requests, command lookup, replies and errors |
//! | [`local_commands`] | the commands that the proxy answers itself: `HELLO`, `CLIENT`, `CONFIG`, `INFO` and others |
//! | [`clients`] | the registry of connections, their memory, and `CLIENT PAUSE` |
//! | [`users`] | ACL users and protected mode |
//! | [`pubsub`] | messages to subscribers on all nodes, and keyspace notifications |
//! | [`blocked`] | clients that wait for an element |
//! | [`tracking`] | client-side caching |
//! | [`eviction`] | the data limit, and removing keys to stay below it |
//! | [`cluster`] | the proxy as a member: requests from other proxies, replicated state, adoption |
//! | [`sharding`] | the cluster as a shard: its command, its status, and the check before enabling it |
//! | [`follow`] | `REPLICAOF`: following a Redis or Valkey server |
//! | [`replicas`] | stock Redis and Valkey servers that replicate this node |
//! | [`backup`] | scheduled backups, the log archive and encryption |
//! | [`config`] | the sources of the configuration, and changing it at run time |
//! | [`resources`] | the budgets for memory and file descriptors |
//! | [`allocator`] | mimalloc, for every binary that runs the command line |
//! | [`http`] | HTTP for operators, probes and Prometheus |
//! | [`cli`] | the command line |
//! | [`stats`] | counters, `SLOWLOG` and `MONITOR` |
//! | [`metrics`] | metrics and their history |
//! | [`audit`] | the audit log |
//! | [`telemetry`] | the process's log |
//!
//! Nothing here knows how a write is committed: that is behind [`raft::Handle`]. Start reading at [`server::Server`],
//! then [`connection::Connection`].

mod allocator;
mod audit;
mod backup;
mod blocked;
pub mod cli;
mod clients;
mod cluster;
mod conditions;
mod config;
mod connection;
mod eviction;
mod follow;
mod http;
mod local_commands;
pub mod metrics;
pub mod pubsub;
mod replicas;
mod resources;
pub mod resp;
mod server;
mod session;
mod sharding;
mod shared;
mod stats;
mod telemetry;
mod tracking;
mod users;

pub use config::reload;
pub use server::Server;
