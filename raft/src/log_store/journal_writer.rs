//! Writes each batch to the journal and then to RocksDB's memtables. When one journal file is full, the memtables are
//! flushed in the background while writes continue in the other file.

use std::sync::Arc;
use std::thread::{self, JoinHandle};

use adapter::failpoint;
use rocksdb::{DB, FlushOptions, WriteBatch, WriteOptions};

use super::database::FAMILIES;
use super::device::{DiskError, DiskResult};
use super::journal::Journal;

/// Writes batches through the journal, and tracks which records RocksDB has flushed.
pub(super) struct JournalWriter {
    db: Arc<DB>,
    journal: Journal,
    /// The last journal record that has been flushed to SST files.
    kept: u64,
    /// The background flush in progress, and the last record that it covers.
    keeping: Option<(u64, JoinHandle<Result<(), rocksdb::Error>>)>,
}

impl JournalWriter {
    /// `journal` must have no unflushed records.
    pub(super) fn new(db: Arc<DB>, journal: Journal) -> Self {
        Self { db, kept: journal.last(), journal, keeping: None }
    }

    /// Writes `batch` atomically. With `sync`, it and all earlier writes are durable on return.
    pub(super) fn write(&mut self, batch: WriteBatch, sync: bool) -> DiskResult<()> {
        if !self.journal.has_room(batch.size_in_bytes()) {
            self.turn()?;
        }
        self.journal.append(batch.data())?;
        if sync {
            self.journal.sync()?;
        }
        failpoint::reached("log-journaled");
        Ok(self.db.write_opt(batch, &in_memory())?)
    }

    /// Makes all earlier writes durable.
    pub(super) fn sync(&mut self) -> DiskResult<()> {
        Ok(self.journal.sync()?)
    }

    /// Flushes everything, so that the next start has nothing to replay.
    pub(super) fn close(&mut self) -> DiskResult<()> {
        self.settle()?;
        flush(&self.db)?;
        Ok(self.journal.turn(self.journal.last())?)
    }

    /// Rotates to the other journal file, and flushes the current file's records in the background.
    fn turn(&mut self) -> DiskResult<()> {
        // The flush of the other file's records started at the previous rotation, so this rarely blocks.
        self.settle()?;
        self.journal.turn(self.kept)?;
        failpoint::reached("log-turned");
        let db = Arc::clone(&self.db);
        let thread = thread::Builder::new().name("raft-log-files".to_owned());
        self.keeping = Some((self.journal.last(), thread.spawn(move || flush(&db))?));
        Ok(())
    }

    /// Waits for the background flush to finish.
    fn settle(&mut self) -> DiskResult<()> {
        if let Some((upto, keeping)) = self.keeping.take() {
            keeping
                .join()
                .map_err(|_| DiskError::Journal("its background thread has exited".to_owned()))??;
            self.kept = upto;
        }
        Ok(())
    }
}

/// Flushes all memtables to SST files.
pub(super) fn flush(db: &DB) -> Result<(), rocksdb::Error> {
    let families: Vec<_> = FAMILIES.iter().filter_map(|name| db.cf_handle(name)).collect();
    db.flush_cfs_opt(&families.iter().collect::<Vec<_>>(), &FlushOptions::default())?;
    failpoint::reached("log-kept");
    Ok(())
}

/// Write options that skip RocksDB's WAL, for batches that are already in the journal.
pub(super) fn in_memory() -> WriteOptions {
    let mut options = WriteOptions::default();
    options.disable_wal(true);
    options
}
