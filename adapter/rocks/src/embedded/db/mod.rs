//! One RocksDB instance and its in-memory buffers and caches.
//!
//! | module | contents |
//! |---|---|
//! | [`schema`] | the column families, and the encoding of keys and records |
//! | [`record`], [`entries`] | the record of a key; the encoding of packed collections and pages |
//! | [`store`] | one RocksDB instance: opening, reading, writing, flushing |
//! | [`commit`] | committing: batches, buffered records, and when both become visible |
//! | [`databases`], [`names`] | database ids, and the stored names of keys |
//! | [`state`] | the state record: position, clock, counts |
//! | [`shared_snapshot`] | a snapshot that owns its store |
//! | [`locks`] | waiting for a lock without holding up the runtime |
//! | [`key_range`], [`cursor`] | ranges of keys, and iterating over them |
//! | [`options`], [`geometry`] | RocksDB's options, and those that depend on the machine |
//! | [`info_log`] | RocksDB's messages |
//! | [`disk`] | whether reads of files wait for the disk |
//! | [`record_cache`] | the write buffer and cache for records |
//! | [`records`] | record look-ups through the cache and RocksDB |
//! | [`row`], [`effects`], [`rows`], [`row_cache`] | the rows in memory: those not yet written to RocksDB, and those read last |
//! | [`scan`], [`merge`] | finding and scanning rows through memory and RocksDB |
//! | [`multi_get`] | look-ups of many rows in key order |
//! | [`scan_cache`] | copies of the ranges that are scanned repeatedly |
//! | [`ownership`] | the ownership record, for reads that take no lock |
//! | [`chores`] | compactions and conversions that commands request |
//! | [`compaction`] | size estimates and manual compaction |
//! | [`verify`] | reading all files, to detect corruption |
//! | [`tombstones`] | bounding the cost of tombstones |
//! | [`write_set`] | the content that was written since a snapshot |

pub(crate) mod chores;
pub(crate) mod commit;
mod compaction;
pub(crate) mod cursor;
pub(crate) mod databases;
pub(crate) mod disk;
pub(crate) mod effects;
pub(crate) mod entries;
mod faults;
mod geometry;
mod info_log;
pub(crate) mod key_range;
pub(crate) mod locks;
mod merge;
pub(crate) mod multi_get;
pub(crate) mod names;
pub(crate) mod options;
mod ownership;
pub(crate) mod record;
mod record_cache;
mod records;
pub(crate) mod removal;
pub(crate) mod row;
mod row_cache;
pub(crate) mod rows;
pub(crate) mod scan;
pub(crate) mod scan_cache;
pub(crate) mod schema;
pub(crate) mod shared_snapshot;
pub(crate) mod state;
pub(crate) mod store;
pub(crate) mod tombstones;
mod verify;
pub(crate) mod write_set;
