//! A complete storage on any [`ByteMap`](adapter_api::byte_map::ByteMap).
//!
//! | Module | Purpose |
//! |---|---|
//! | [`adapter`] | [`MapAdapter`]: applies runs, serves reads, takes and installs snapshots |
//! | [`schema`] | the keys and values in the map |
//! | [`overlay`] | uncommitted changes on top of a view |
//! | [`keyspace`] | the Redis data types on an overlay |
//! | [`writer`] | commits batches, and deletes the rows of removed keys in the background |

mod adapter;
mod keyspace;
mod overlay;
mod schema;
mod writer;

#[cfg(test)]
mod tests;

pub use adapter::MapAdapter;

type Result<T, E = adapter_api::StorageError> = std::result::Result<T, E>;
