//! Writing: first to the journal, then into the database's memory. When a file of the journal is full, the database puts
//! all that it has in memory into files, while the other one is written.

use std::sync::Arc;
use std::thread::{self, JoinHandle};

use adapter::failpoint;
use rocksdb::{DB, FlushOptions, WriteBatch, WriteOptions};

use super::database::FAMILIES;
use super::device::{DiskError, DiskResult};
use super::journal::Journal;

/// What is ahead of the database's files.
pub(super) struct Ahead {
    db: Arc<DB>,
    journal: Journal,
    /// Records up to this one are in the database's files.
    kept: u64,
    /// What puts those up to this one there.
    keeping: Option<(u64, JoinHandle<Result<(), rocksdb::Error>>)>,
}

impl Ahead {
    /// Behind a journal that has just begun.
    pub(super) fn new(db: Arc<DB>, journal: Journal) -> Self {
        Self { db, kept: journal.last(), journal, keeping: None }
    }

    /// Writes `batch` as a whole; if `sync`, it is on disk when this returns, with everything written before it.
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

    /// Puts everything that was written without a sync on disk.
    pub(super) fn sync(&mut self) -> DiskResult<()> {
        Ok(self.journal.sync()?)
    }

    /// Leaves nothing that must be read again at the next start.
    pub(super) fn close(&mut self) -> DiskResult<()> {
        self.settle()?;
        flush(&self.db)?;
        Ok(self.journal.turn(self.journal.last())?)
    }

    /// Goes on in the journal's other file. What is in this one is put into the database's files meanwhile.
    fn turn(&mut self) -> DiskResult<()> {
        // What the other file has was begun to be put there when this one was, so mostly nobody waits here.
        self.settle()?;
        self.journal.turn(self.kept)?;
        failpoint::reached("log-turned");
        let db = Arc::clone(&self.db);
        let thread = thread::Builder::new().name("raft-log-files".to_owned());
        self.keeping = Some((self.journal.last(), thread.spawn(move || flush(&db))?));
        Ok(())
    }

    /// Waits until the records are where they are put.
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

/// Puts everything that is in memory into files.
pub(super) fn flush(db: &DB) -> Result<(), rocksdb::Error> {
    let families: Vec<_> = FAMILIES.iter().filter_map(|name| db.cf_handle(name)).collect();
    db.flush_cfs_opt(&families.iter().collect::<Vec<_>>(), &FlushOptions::default())?;
    failpoint::reached("log-kept");
    Ok(())
}

/// For what is in the journal already.
pub(super) fn in_memory() -> WriteOptions {
    let mut options = WriteOptions::default();
    options.disable_wal(true);
    options
}
