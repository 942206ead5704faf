//! The storage interface. It depends on neither RocksDB nor Lua, and knows nothing of Raft or of client sockets.
//!
//! A new storage implements [`Backend`] and [`byte_map::ByteMap`]. An engine with a data layout of its own implements
//! [`Adapter`], [`Keyspace`] and [`KeyspaceMut`] instead of the map.
//!
//! | Module | Contents |
//! |---|---|
//! | [`byte_map`] | an ordered byte map with atomic batches |
//! | [`keyspace`] | the typed primitives that commands call |
//! | [`name_index`] | finds the keys with a prefix |
//! | [`batch`] | the encoding of commands in a log entry |
//! | [`events`] | events emitted while the log is applied |
//! | [`effects`] | changes as commands, for stock Redis and Valkey replicas |
//! | [`effect_hash`] | a hash of each batch's changes, to compare replicas |
//! | [`snapshot`] | the engine-neutral snapshot stream and the content digest |
//! | [`shard`] | the slots that a shard owns |
//! | [`usage`] | the resources that a command uses |
//! | [`version`] | the cluster version that each feature needs |
//! | [`slow_reads`] | the limit on concurrent slow reads |
//! | [`read_memory`] | reserves the memory of a client's read |
//! | [`command_trace`] | reports which command of a batch is executing |
//! | [`delays`] | what has recently held up commands |
//! | [`durable_file`], [`disk`] | crash-safe file operations, and free space |
//! | [`failpoint`] | points at which tests can pause a process |

pub mod batch;
pub mod byte_map;
pub mod bytes_hash;
pub mod clock;
pub mod command_trace;
pub mod delays;
pub mod disk;
pub mod durable_file;
pub mod effect_hash;
pub mod effects;
pub mod error;
pub mod events;
pub mod failpoint;
pub mod keyspace;
pub mod name_index;
pub mod read_memory;
pub mod reserved;
pub mod shard;
pub mod slow_reads;
pub mod snapshot;
pub mod usage;
pub mod version;

mod activity;
mod adapter;
mod backend;
mod backoff;
mod cluster;
mod engine_stats;
mod import_source;
mod legacy;
mod live_source;
mod open_error;
mod position;
mod reply;
mod runtime;

pub use activity::Activity;
pub use adapter::{
    Adapter, DetachOptions, Detached, Fact, FactValue, Health, ReadCall, ReadOutcome, Run, Snapshot,
    Speculating,
};
pub use backend::{Backend, Location, NoSettings, OpenContext, ServerProgram};
pub use backoff::Backoff;
pub use batch::{Batch, CommandBuffer};
pub use cluster::{ClusterAccess, MemberIdentity};
pub use engine_stats::EngineStats;
pub use error::{Stop, StorageError};
pub use import_source::{ImportError, ImportSource, ImportSurvey, Op};
pub use keyspace::{DatabaseKey, Keyspace, KeyspaceMut, Lookups};
pub use live_source::{Claim, DETACHED, ImportProgress, LiveSource, Loader, Relayed};
pub use open_error::OpenError;
pub use position::{Applied, Position};
pub use reply::Reply;
pub use reserved::RESERVED;
pub use runtime::blocking;
