//! The RocksDB in the log's directory.
//!
//! | Column family | Key | Value |
//! |---|---|---|
//! | `entries` | index, u64 big-endian | the entry's frame ([`crate::codec`]) |
//! | `meta` | `format`, `data`, `vote`, `committed`, `purged` | postcard |
//!
//! Format 1 has no `data`. Format 3 adds a [`journal`]. In format 4, the log is in segments, except for entries that were
//! written before the first segment.

use std::ops::Range;
use std::path::{Path, PathBuf};

use adapter::rocksdb_failure::{self, Cause};
use bytes::Bytes;
use rocksdb::{ColumnFamily, DB, DBRecoveryMode, Direction, IteratorMode, WriteBatch, WriteOptions};
use serde::de::DeserializeOwned;

use super::journal;
use crate::codec::decode_entry;
use crate::data_id::DataId;
use crate::log_store::OpenError;
use crate::log_store::segments::State;
use crate::types::Entry;

pub(super) const FAMILIES: [&str; 2] = [ENTRIES, META];
const ENTRIES: &str = "entries";
const META: &str = "meta";
pub(super) const WITH_JOURNAL: u32 = 3;
pub(super) const WITH_SEGMENTS: u32 = 4;

/// A key and its value.
type Row = (Box<[u8]>, Box<[u8]>);

pub(super) struct Database {
    db: DB,
    path: PathBuf,
}

impl Database {
    pub(super) fn exists(path: &Path) -> bool {
        path.join("CURRENT").exists()
    }

    pub(super) fn open(path: &Path) -> Result<Self, OpenError> {
        let mut options = rocksdb::Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        // A partial last record is a write that a crash has interrupted.
        options.set_wal_recovery_mode(DBRecoveryMode::TolerateCorruptedTailRecords);
        options.set_max_open_files(64);
        options.set_keep_log_file_num(2);
        let db = DB::open_cf(&options, path, FAMILIES).map_err(|error| failed(path, &error))?;
        Ok(Self { db, path: path.to_owned() })
    }

    /// Durably creates a database that says only that the log `data` is in segments.
    pub(super) fn create_empty(path: &Path, data: DataId) -> Result<(), OpenError> {
        let database = Self::open(path)?;
        let (mut batch, mut synced) = (WriteBatch::default(), WriteOptions::default());
        for (key, value) in [("format", postcard::to_vec(&WITH_SEGMENTS)), ("data", postcard::to_vec(&data))]
        {
            batch.put_cf(
                database.family(META)?,
                key,
                value.map_err(|error| OpenError::damaged(path, error))?,
            );
        }
        synced.set_sync(true);
        let written = database.db.write_opt(batch, &synced);
        written.and(database.db.flush_cf(database.family(META)?)).map_err(|error| failed(path, &error))
    }

    /// Reads a value of `meta`.
    pub(super) fn meta<T: DeserializeOwned>(&self, key: &str) -> Result<Option<T>, OpenError> {
        let value =
            self.db.get_pinned_cf(self.family(META)?, key).map_err(|error| failed(&self.path, &error))?;
        let malformed = |error| OpenError::damaged(&self.path, format!("`{key}` is malformed: {error}"));
        value.map(|value| postcard::from_bytes(&value).map_err(malformed)).transpose()
    }

    /// Applies the journal's records that the database may lack.
    pub(super) fn replay(&self, data: DataId) -> Result<(), OpenError> {
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        journal::replay(&self.path, data, |batch| {
            self.db
                .write_opt(WriteBatch::from_data(batch), &options)
                .map_err(|error| failed(&self.path, &error))
        })
    }

    /// The state of a log that has no segments.
    pub(super) fn state(&self) -> Result<State, OpenError> {
        let (vote, committed, purged) = (self.meta("vote")?, self.meta("committed")?, self.meta("purged")?);
        let state = State { vote, committed, purged, end: 0 };
        let last = self.db.iterator_cf(self.family(ENTRIES)?, IteratorMode::End).next();
        let last = last.map(|item| self.decode(item)).transpose()?;
        Ok(State { end: last.map_or(state.start(), |last| last.log_id.index + 1), ..state })
    }

    pub(super) fn has_entries(&self) -> Result<bool, OpenError> {
        Ok(self.entries(0..u64::MAX)?.next().is_some())
    }

    /// The stored entries of a range, in order.
    pub(super) fn entries(
        &self,
        indexes: Range<u64>,
    ) -> Result<impl Iterator<Item = Result<Entry, OpenError>>, OpenError> {
        let mut options = rocksdb::ReadOptions::default();
        options.set_iterate_upper_bound(indexes.end.to_be_bytes());
        let start = indexes.start.to_be_bytes();
        let mode = IteratorMode::From(&start, Direction::Forward);
        Ok(self.db.iterator_cf_opt(self.family(ENTRIES)?, options, mode).map(|item| self.decode(item)))
    }

    fn decode(&self, item: Result<Row, rocksdb::Error>) -> Result<Entry, OpenError> {
        let (key, frame) = item.map_err(|error| failed(&self.path, &error))?;
        let damaged = |reason: String| OpenError::damaged(&self.path, reason);
        let key =
            <[u8; 8]>::try_from(&*key).map_err(|_| damaged("an entry's key is malformed".to_owned()))?;
        let index = u64::from_be_bytes(key);
        match decode_entry(&mut Bytes::from(frame)) {
            Ok(entry) if entry.log_id.index == index => Ok(entry),
            Ok(entry) => Err(damaged(format!("entry {index} has index {}", entry.log_id.index))),
            Err(error) => Err(damaged(format!("entry {index}: {error}"))),
        }
    }

    fn family(&self, name: &str) -> Result<&ColumnFamily, OpenError> {
        let missing = || OpenError::damaged(&self.path, format!("the column family `{name}` is missing"));
        self.db.cf_handle(name).ok_or_else(missing)
    }
}

fn failed(path: &Path, error: &rocksdb::Error) -> OpenError {
    let (path, reason) = (path.to_owned(), error.to_string());
    match rocksdb_failure::cause(error) {
        Cause::Locked => OpenError::Locked { path },
        Cause::DiskFull => OpenError::DiskFull { path, reason },
        Cause::Damaged => OpenError::Damaged { path, reason },
        Cause::Other => OpenError::Other { path, reason },
    }
}
