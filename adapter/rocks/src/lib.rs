//! The storages that use RocksDB: the [`embedded`] engine, and the [`kiwi`] adapter, whose index is that engine.

mod backends;
pub mod embedded;
pub mod kiwi;
mod legacy;
mod planner;
pub mod rocksdb_failure;
