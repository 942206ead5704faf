//! The Redis commands, and the storages that they run on.
//!
//! | module | contents |
//! |---|---|
//! | [`command`] | the command table, and each command implemented once over a [`keyspace`] |
//! | [`acl`] | ACL users and permissions |
//! | [`keyspace`] | the typed primitives a storage supplies ([`Keyspace`], [`KeyspaceMut`]), and the in-memory one |
//! | [`embedded`] | a keyspace and an [`Adapter`] on RocksDB |
//! | [`kiwi`] | an [`Adapter`] on an unmodified Kiwi, with a local index |
//! | [`mod@storage`] | the [`Adapter`] that a configuration asks for |
//! | [`durable_file`] | crash-safe file operations |
//! | [`rocksdb_failure`] | classification of RocksDB errors |
//! | [`snapshot`] | the engine-neutral snapshot stream and the content digest |
//! | [`rdb`], [`aof`] | the files of Redis and Valkey |
//! | [`batch`] | the encoding of commands in a log entry |
//! | [`events`] | events emitted while the log is applied |
//! | [`effects`], [`export`] | changes as commands, and a snapshot as an RDB file, for stock Redis and Valkey |
//! | [`effect_hash`] | a hash of what each batch has changed, to compare replicas by |
//! | [`activity`] | counters of changes, expirations and evictions |
//! | [`failpoint`] | points at which tests can pause a process |
//! | [`import_source`] | existing data that a new cluster can adopt |
//! | [`position`] | a storage's applied log position |
//! | [`reserved`] | keys reserved for internal use |
//! | [`running_digest`] | a hash of all script writes, to detect divergence |
//! | [`bytes_hash`] | the hasher for maps keyed by byte strings |
//! | [`clock`] | Unix time |
//!
//! Nothing here knows of Raft or of client sockets. Start reading at [`Adapter`], then [`Keyspace`], then
//! [`command::Spec`].

pub mod acl;
pub mod aof;
pub mod batch;
pub mod clock;
pub mod command;
pub mod durable_file;
pub mod effect_hash;
pub mod effects;
pub mod embedded;
pub mod error;
pub mod events;
pub mod failpoint;
pub mod keyspace;
pub mod kiwi;
pub mod memory;
pub mod rdb;
pub mod rocksdb_failure;
pub mod running_digest;
pub mod snapshot;

mod activity;
mod adapter;
mod bytes_hash;
mod import_source;
#[cfg(test)]
mod layering;
mod position;
mod reserved;
mod storage;

pub use activity::Activity;
pub use adapter::{
    Adapter, Detached, Fact, FactValue, Health, ReadCall, ReadOutcome, Run, Snapshot, Speculating,
};
pub use batch::{Batch, CommandBuffer};
pub use command::generic::export;
pub use command::{Call, Spec};
pub use error::{Stop, StorageError};
pub use import_source::{ImportError, ImportSource};
pub use keyspace::{DatabaseKey, Keyspace, KeyspaceMut, Lookups};
pub use position::{Applied, Position};
pub use reserved::RESERVED;
pub use script::Reply;
pub use storage::open;
