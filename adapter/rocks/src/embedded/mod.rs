//! The embedded storage: a keyspace and an [`Adapter`](adapter_api::Adapter) on RocksDB.
//!
//! | module | contents |
//! |---|---|
//! | [`adapter`] | the adapter: applying, reading, snapshots |
//! | [`reads`] | executing read commands |
//! | [`cold`] | loading data from a slow disk concurrently |
//! | [`data_dir`] | the data directory: generations, the lock, leftovers |
//! | [`snapshot`] | a snapshot of the content, streamed while writes go on |
//! | [`checkpoint`] | the files at one position, hard-linked into another directory |
//! | [`speculation`] | executing long commands concurrently with other runs |
//! | [`sweep`] | deleting the keys of flushed databases |
//! | [`reclaim`] | reclaiming the disk space of deleted data |
//! | [`background`] | the thread handle for background tasks |
//! | [`upkeep`] | compacting ranges of tombstones, packing small collections, converting older sorted sets |
//! | [`error`] | why opening fails, and errors of stored data |
//! | [`db`] | one RocksDB instance: schema, store, record cache |
//! | [`keyspace`] | the typed keyspace on top: views for reads, transactions for runs |
//! | [`offload`] | key-value separation: values that another storage keeps |
//!
//! # Why it is safe without a write-ahead log
//! The Raft log is the write-ahead log. Every run, or several together, is one RocksDB write batch with all its
//! effects and the state record that holds the log position. All column families are flushed together
//! (`atomic_flush`). So the files contain all runs up to some position and nothing after it, and record that
//! position. Stand-alone mode has no Raft log: there RocksDB's own is on, and synced once per run.
//!
//! # Why deletion of a big key is cheap
//! Content is stored under a version that is never reused. Dropping a big key deletes its record and writes one
//! range tombstone over its version. The entries of a small one are deleted one by one: see [`db::tombstones`].

pub(crate) mod adapter;
pub(crate) mod background;
mod checkpoint;
pub(crate) mod cold;
mod data_dir;
pub(crate) mod db;
pub(crate) mod error;
pub(crate) mod keyspace;
pub(crate) mod offload;
pub(crate) mod reads;
mod reclaim;
pub(crate) mod snapshot;
mod speculation;
pub(crate) mod staging;
mod sweep;
pub(crate) mod upkeep;
mod writer;

#[cfg(test)]
pub(crate) mod tests;

pub use adapter::EmbeddedAdapter;
pub use checkpoint::open_checkpoint;
