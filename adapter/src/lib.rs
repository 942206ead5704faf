//! The storage registry, and one path to all storage crates.
//!
//! | Crate | Contents | Here |
//! |---|---|---|
//! | `adapter-api` | the storage interface | [`Backend`], [`byte_map`], [`Adapter`], [`keyspace`], [`snapshot`] |
//! | `adapter-commands` | the Redis commands | [`command`], [`acl`] |
//! | `adapter-formats` | the files of Redis and Valkey | [`rdb`], [`aof`], [`export`] |
//! | `adapter-map` | a storage on any byte map | [`MapAdapter`] |
//! | `adapter-rocks` | the storages on RocksDB | [`embedded`], [`kiwi`] |
//! | `adapter-memory` | the reference storage | [`memory`] |
//!
//! A program adds a storage with [`register`], and a node opens the configured one with [`open`].

mod registry;

pub use adapter_api::*;
pub use adapter_commands::command::{Call, Spec};
pub use adapter_commands::{acl, command};
pub use adapter_formats::{aof, export, rdb};
pub use adapter_map::MapAdapter;
pub use adapter_memory as memory;
pub use adapter_rocks::{embedded, kiwi, rocksdb_failure};
pub use conf::plugin::NameError;
pub use registry::{location, names, open, open_checkpoint, register, servers};
