//! The log's own RocksDB database, with two column families and a [`journal`] for unflushed writes.
//!
//! | Column family | Key | Value |
//! |---|---|---|
//! | `entries` | index, u64 big-endian | the entry's frame ([`crate::codec`]) |
//! | `meta` | `format`, `data`, `vote`, `committed`, `purged` | postcard |
//!
//! Format 1 has no `data` key, and format 2 has no journal. Both are upgraded on open. From format 4 on, only `format`,
//! `data` and the entries written before the [switch](super::disk) are used.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::{Bytes, BytesMut};
use conf::Durability;
use rocksdb::{
    ColumnFamily, ColumnFamilyDescriptor, DB, DBRecoveryMode, Direction, IteratorMode, Options as DbOptions,
    ReadOptions, WriteBatch, WriteOptions,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::device::{Change, DiskError, DiskResult, Recovered};
use super::error::OpenError;
use super::journal::{self, End, Journal, ReadError};
use super::journal_writer::{JournalWriter, flush, in_memory};
use super::options::Options;
use super::{key, window};
use crate::codec::{decode_entry, encode_entry};
use crate::data_id::DataId;
use crate::types::{Entry, LogId};

const ENTRIES: &str = "entries";
const META: &str = "meta";
pub(super) const FAMILIES: [&str; 2] = [ENTRIES, META];
/// The format with a journal, which a log has until the switch.
const WITH_JOURNAL: u32 = 3;
/// The format with segments, and the newest.
pub(super) const WITH_SEGMENTS: u32 = 4;
/// An upper bound on a write batch's overhead per entry.
const RECORD_BYTES: usize = 16;
/// An upper bound on the bytes in a write batch that are not entries.
const OTHER_BYTES: usize = 1024;
/// RocksDB's open file limit. The log consists of a few large files.
const OPEN_FILES: i32 = 64;

pub(super) struct Database {
    db: Arc<DB>,
    path: PathBuf,
    /// The bytes of entries buffered in memory before a flush.
    buffer_bytes: usize,
    /// Whether every write is synced.
    syncs: bool,
    /// The end of the journal as replayed at open.
    found: Option<End>,
    /// None until the log is claimed, and once a write has failed.
    ahead: Mutex<Option<JournalWriter>>,
}

impl Database {
    /// Opens or creates the database without modifying an existing one. Also returns its format.
    pub(super) fn open(path: &Path, options: &Options) -> Result<(Self, Option<u32>), OpenError> {
        let buffer_bytes = options.write_buffer_bytes;
        let column_families = [
            ColumnFamilyDescriptor::new(ENTRIES, entries_options(buffer_bytes)),
            ColumnFamilyDescriptor::new(META, DbOptions::default()),
        ];
        let db = DB::open_cf_descriptors(&database_options(), path, column_families)
            .map_err(|error| OpenError::from_rocksdb(path, &error))?;
        let syncs = options.durability == Durability::Fsync;
        let (db, path) = (Arc::new(db), path.to_owned());
        let mut disk = Self { db, path, buffer_bytes, syncs, found: None, ahead: Mutex::default() };
        let damaged = |reason: DiskError| OpenError::damaged(&disk.path, reason);
        let format = disk.meta::<u32>(key::FORMAT).map_err(damaged)?;
        if let Some(found) = format.filter(|found| *found > WITH_SEGMENTS) {
            return Err(OpenError::Format { path: disk.path.clone(), found, known: WITH_SEGMENTS });
        }
        if format.is_some_and(|format| format >= WITH_JOURNAL) {
            let data = disk.meta::<DataId>(key::DATA).map_err(damaged)?;
            let data = data.ok_or_else(|| OpenError::damaged(&disk.path, "it has no log id"))?;
            if format == Some(WITH_JOURNAL) {
                disk.found = match disk.replay(data) {
                    Err(OpenError::Damaged { .. }) if options.accepts_losses => {
                        disk.abandon_journal().map(|()| None)?
                    }
                    found => Some(found?),
                };
            }
        }
        Ok((disk, format))
    }

    /// Keeps what was replayed of a corrupt journal, and sets its files aside.
    fn abandon_journal(&self) -> Result<(), OpenError> {
        flush(&self.db).map_err(|error| OpenError::from_rocksdb(&self.path, &error))?;
        for which in (0..2).filter(|which| journal::path(&self.path, *which).exists()) {
            let renamed =
                std::fs::rename(journal::path(&self.path, which), self.path.join(format!("corrupt-{which}")));
            renamed.map_err(|error| OpenError::from_io(&self.path, &error))?;
        }
        Ok(())
    }

    /// Replays unflushed journal records into the memtables.
    fn replay(&self, data: DataId) -> Result<End, OpenError> {
        let each = |batch: &[u8]| self.db.write_opt(WriteBatch::from_data(batch), &in_memory());
        journal::replay(&self.path, data, each).map_err(|error| match error {
            ReadError::Database(error) => OpenError::from_rocksdb(&self.path, &error),
            ReadError::Foreign(found) => {
                OpenError::Foreign { path: self.path.clone(), found: Some(found), expected: data }
            }
            ReadError::Io(_) | ReadError::Version(_) => {
                OpenError::Other { path: self.path.clone(), reason: error.to_string() }
            }
            ReadError::Missing | ReadError::Header(_) | ReadError::Damaged(_) => {
                OpenError::damaged(&self.path, error)
            }
        })
    }

    /// Records the log's data ID, and checks with synced writes that the log is writable. Adds a journal to a log in an
    /// earlier format.
    pub(super) fn claim(&self, data: DataId) -> Result<(), OpenError> {
        let damaged = |reason: DiskError| OpenError::damaged(&self.path, reason);
        let refused = |error: rocksdb::Error| OpenError::from_rocksdb(&self.path, &error);
        flush(&self.db).map_err(refused)?;
        // Create the journal before the stored format requires one.
        let journal = Journal::begin(&self.path, data, self.found, self.buffer_bytes, self.syncs);
        let journal = journal.map_err(|error| OpenError::from_io(&self.path, &error))?;
        let mut batch = WriteBatch::default();
        self.put_meta(&mut batch, key::FORMAT, &WITH_JOURNAL).map_err(damaged)?;
        self.put_meta(&mut batch, key::DATA, &data).map_err(damaged)?;
        self.db.write_opt(batch, &synced()).map_err(refused)?;
        *self.ahead() = Some(JournalWriter::new(Arc::clone(&self.db), journal));
        Ok(())
    }

    /// Flushes the database. Nothing can be written through the journal afterwards.
    pub(super) fn close_journal(&self) -> DiskResult<()> {
        self.ahead().take().ok_or(DiskError::Unusable)?.close()
    }

    /// Durably sets the format.
    pub(super) fn set_format(&self, format: u32) -> DiskResult<()> {
        let mut batch = WriteBatch::default();
        self.put_meta(&mut batch, key::FORMAT, &format)?;
        Ok(self.db.write_opt(batch, &synced())?)
    }

    /// Removes the journal's files, if they are there.
    pub(super) fn remove_journal(&self) -> io::Result<()> {
        (0..2).try_for_each(|which| match std::fs::remove_file(journal::path(&self.path, which)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed,
        })
    }

    /// Removes all entries and frees their space, once the segments hold the whole log.
    pub(super) fn clear(&self) -> DiskResult<()> {
        let entries = self.family(ENTRIES)?;
        if self.db.property_int_value_cf(entries, "rocksdb.live-sst-files-size")? == Some(0) {
            return Ok(());
        }
        self.drop_files_before(u64::MAX)?;
        let mut batch = WriteBatch::default();
        self.delete_entries(&mut batch, 0..u64::MAX)?;
        self.db.write_opt(batch, &in_memory())?;
        self.db.compact_range_cf(entries, None::<&[u8]>, None::<&[u8]>);
        Ok(())
    }

    /// Reads the state of the log.
    pub(super) fn recover(&self) -> DiskResult<Recovered> {
        let purged = self.meta::<LogId>(key::PURGED)?;
        let last = match self.db.iterator_cf(self.family(ENTRIES)?, IteratorMode::End).next() {
            Some(item) => {
                let (key, value) = item?;
                Some(decode(&key, Bytes::from(value))?.log_id)
            }
            None => purged,
        };
        let bytes = ["rocksdb.total-sst-files-size", "rocksdb.cur-size-all-mem-tables"]
            .into_iter()
            .map(|name| Ok(self.db.property_int_value_cf(self.family(ENTRIES)?, name)?))
            .sum::<DiskResult<Option<u64>>>()?;
        let (data, vote, committed) =
            (self.meta(key::DATA)?, self.meta(key::VOTE)?, self.meta(key::COMMITTED)?);
        Ok(Recovered { data, vote, committed, purged, last, bytes: bytes.unwrap_or(0) })
    }

    /// The log's directory.
    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Reads a value of `meta`.
    pub(super) fn meta<T: DeserializeOwned>(&self, key: &str) -> DiskResult<Option<T>> {
        let value = self.db.get_pinned_cf(self.family(META)?, key)?;
        let malformed = |reason| DiskError::Meta { key: key.to_owned(), reason };
        value.map(|value| postcard::from_bytes(&value).map_err(malformed)).transpose()
    }

    /// Adds a write of a `meta` value to `batch`.
    pub(super) fn put_meta(
        &self,
        batch: &mut WriteBatch,
        key: &str,
        value: &impl Serialize,
    ) -> DiskResult<()> {
        let malformed = |reason| DiskError::Meta { key: key.to_owned(), reason };
        let value = postcard::to_stdvec(value).map_err(malformed)?;
        batch.put_cf(self.family(META)?, key, value);
        Ok(())
    }

    /// Adds a deletion of a `meta` value to `batch`.
    #[cfg(test)]
    pub(super) fn remove_meta(&self, batch: &mut WriteBatch, key: &str) -> DiskResult<()> {
        batch.delete_cf(self.family(META)?, key);
        Ok(())
    }

    /// Builds the write batch for `changes`.
    pub(super) fn batch(&self, changes: &[Change<'_>]) -> DiskResult<WriteBatch> {
        let bytes = |change: &Change<'_>| match change {
            Change::Append(entries) => entries.iter().map(|entry| window::size(entry) + RECORD_BYTES).sum(),
            _ => 0,
        };
        // Preallocate, because growing a batch copies its content.
        let mut batch =
            WriteBatch::with_capacity_bytes(changes.iter().map(bytes).sum::<usize>() + OTHER_BYTES);
        let mut frame = BytesMut::new();
        for change in changes {
            match change {
                Change::Append(entries) => {
                    for entry in *entries {
                        frame.clear();
                        encode_entry(entry, &mut frame);
                        self.put_entry(&mut batch, entry.log_id.index, &frame)?;
                    }
                }
                Change::Vote(vote) => self.put_meta(&mut batch, key::VOTE, vote)?,
                Change::Committed(committed) => self.put_meta(&mut batch, key::COMMITTED, committed)?,
                Change::Truncate(indexes) => self.delete_entries(&mut batch, indexes.clone())?,
                Change::Purge { first, upto } => {
                    self.delete_entries(&mut batch, *first..upto.index + 1)?;
                    self.put_meta(&mut batch, key::PURGED, upto)?;
                }
            }
        }
        Ok(batch)
    }

    /// Adds an encoded entry to `batch`.
    pub(super) fn put_entry(&self, batch: &mut WriteBatch, index: u64, frame: &[u8]) -> DiskResult<()> {
        batch.put_cf(self.family(ENTRIES)?, index.to_be_bytes(), frame);
        Ok(())
    }

    /// Adds a range deletion of entries to `batch`.
    fn delete_entries(&self, batch: &mut WriteBatch, indexes: Range<u64>) -> DiskResult<()> {
        batch.delete_range_cf(self.family(ENTRIES)?, indexes.start.to_be_bytes(), indexes.end.to_be_bytes());
        Ok(())
    }

    /// Writes `batch` atomically. With `sync`, it and all earlier writes are durable on return.
    pub(super) fn write(&self, batch: WriteBatch, sync: bool) -> DiskResult<()> {
        let mut ahead = self.ahead();
        let result = ahead.as_mut().ok_or(DiskError::Unusable).and_then(|ahead| ahead.write(batch, sync));
        if result.is_err() {
            // The state on disk is unknown, so refuse further writes. Recovery resolves it at the next start.
            *ahead = None;
        }
        result
    }

    /// Makes all earlier writes durable.
    pub(super) fn sync(&self) -> DiskResult<()> {
        self.ahead().as_mut().ok_or(DiskError::Unusable)?.sync()
    }

    fn ahead(&self) -> MutexGuard<'_, Option<JournalWriter>> {
        self.ahead.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Deletes the SST files that hold only entries before `end`, which must already be purged.
    pub(super) fn drop_files_before(&self, end: u64) -> DiskResult<()> {
        let entries = self.family(ENTRIES)?;
        // The end is inclusive.
        let last = end.saturating_sub(1).to_be_bytes();
        Ok(self.db.delete_file_in_range_cf(entries, 0u64.to_be_bytes(), last)?)
    }

    /// Reads entries in order until `keep_on` returns false for an entry's size in bytes. Missing indexes are skipped.
    pub(super) fn read(
        &self,
        indexes: Range<u64>,
        mut keep_on: impl FnMut(usize) -> bool,
    ) -> DiskResult<Vec<Entry>> {
        let mut options = ReadOptions::default();
        options.set_iterate_upper_bound(indexes.end.to_be_bytes());
        options.fill_cache(false);
        let start = indexes.start.to_be_bytes();
        let mode = IteratorMode::From(&start, Direction::Forward);
        let mut entries = Vec::new();
        for item in self.db.iterator_cf_opt(self.family(ENTRIES)?, options, mode) {
            let (key, value) = item?;
            if !keep_on(value.len()) {
                break;
            }
            entries.push(decode(&key, Bytes::from(value))?);
        }
        Ok(entries)
    }

    fn family(&self, name: &str) -> DiskResult<&ColumnFamily> {
        self.db.cf_handle(name).ok_or_else(|| DiskError::NoFamily(name.to_owned()))
    }
}

fn decode(key: &[u8], mut frame: Bytes) -> DiskResult<Entry> {
    let index = <[u8; 8]>::try_from(key).map(u64::from_be_bytes).map_err(|_| DiskError::Key)?;
    let wrong = |reason: String| DiskError::Entry { index, reason };
    let entry = decode_entry(&mut frame).map_err(|error| wrong(error.to_string()))?;
    if entry.log_id.index != index {
        return Err(wrong(format!("the entry stored there has index {}", entry.log_id.index)));
    }
    Ok(entry)
}

fn synced() -> WriteOptions {
    let mut options = WriteOptions::default();
    options.set_sync(true);
    options
}

impl From<io::Error> for DiskError {
    fn from(error: io::Error) -> Self {
        Self::Journal(error.to_string())
    }
}

impl Drop for Database {
    /// Flushes the database. If that fails, the next start replays the journal.
    fn drop(&mut self) {
        let Some(mut ahead) = self.ahead().take() else { return };
        if let Err(error) = ahead.close() {
            tracing::warn!(%error, "the Raft log was not closed cleanly");
        }
    }
}

fn database_options() -> DbOptions {
    let mut options = DbOptions::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    // RocksDB's own WAL holds only the format and data ID. A partial last record is a write interrupted by a crash.
    options.set_wal_recovery_mode(DBRecoveryMode::TolerateCorruptedTailRecords);
    options.set_max_background_jobs(2);
    // Writing back a whole file at once would stall concurrent syncs, including those of other nodes on the same disk.
    options.set_bytes_per_sync(256 * 1024);
    options.set_max_open_files(OPEN_FILES);
    options.set_keep_log_file_num(2);
    options.set_max_log_file_size(1024 * 1024);
    options.set_max_manifest_file_size(4 * 1024 * 1024);
    options
}

fn entries_options(write_buffer_bytes: usize) -> DbOptions {
    let mut options = DbOptions::default();
    // The memtable is flushed when a journal file fills up. The extra room is for writes that arrive meanwhile.
    options.set_write_buffer_size(2 * write_buffer_bytes);
    options.set_max_write_buffer_number(4);
    options.set_compression_type(rocksdb::DBCompressionType::None);
    // Indexes only grow, so files do not overlap and move from level 0 to level 1 without being rewritten. Files in
    // level 0 cannot be deleted by range, so they should move to level 1 soon, and stay there.
    options.set_level_zero_file_num_compaction_trigger(2);
    options.set_level_compaction_dynamic_level_bytes(false);
    options.set_target_file_size_base(write_buffer_bytes as u64);
    options.set_max_bytes_for_level_base(1 << 40);
    options
}
