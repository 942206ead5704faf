//! What a command is, and the storages it can run on.
//!
//! | module | what it says |
//! |---|---|
//! | [`command`] | the one command table, and what every command does, written once over a [`keyspace`] |
//! | [`acl`] | users, and what they may do |
//! | [`keyspace`] | the typed primitives a storage supplies ([`Keyspace`], [`KeyspaceMut`]), and the in-memory one |
//! | [`embedded`] | a keyspace and an [`Adapter`] on RocksDB |
//! | [`kiwi`] | an [`Adapter`] on an unchanged Kiwi, with an index beside it |
//! | [`mod@storage`] | the [`Adapter`] that a configuration asks for |
//! | [`durable_file`] | small files that are either the old or the new one after a crash |
//! | [`rocksdb_failure`] | what an error of RocksDB means to an operator |
//! | [`snapshot`] | the engine-neutral snapshot stream and the content digest |
//! | [`rdb`], [`aof`] | the files of Redis and Valkey |
//! | [`batch`] | how commands travel: the body of a log entry |
//! | [`events`] | what a storage tells while it applies the log |
//! | [`effects`], [`export`] | changes as commands, and a snapshot as an RDB file, for stock Redis and Valkey |
//! | [`effect_hash`] | a hash of what each batch has changed, to compare replicas by |
//! | [`activity`] | how much it has done |
//! | [`failpoint`] | where tests have a process stop |
//! | [`import_source`] | data that a storage has which belongs to no cluster yet |
//! | [`position`] | how far a storage is |
//! | [`reserved`] | keys that a storage keeps for itself |
//! | [`running_digest`] | one number for all that scripts have written, to compare nodes by |
//! | [`bytes_hash`] | how maps by strings of bytes hash |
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
