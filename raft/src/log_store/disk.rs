//! The log on disk, in either of its layouts, and the switch from one to the other.
//!
//! | format | entries, vote, committed and purged log id |
//! |---|---|
//! | 1 to 3 | in the [`database`](super::database), and from 3 on first in its journal |
//! | 4 | in [`segments`]; entries from before the switch stay in the database until they are purged |
//!
//! The database always holds the format, the data id and the lock, so an earlier release refuses format 4 by name.
//!
//! The switch happens before the first write after [`Disk::allow_segments`], and copies no entry:
//! 1. The journal is flushed into the database.
//! 2. The first segment is created, with the state of the log. Format 3 ignores it, and another attempt replaces it.
//! 3. The format is durably set to 4. This is the commit point.
//! 4. The journal is removed. Format 4 ignores it, and the next start removes it.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread::{self, JoinHandle};

use adapter::failpoint;
use conf::Durability;

use super::database::{Database, WITH_SEGMENTS};
use super::device::{Change, Device, DiskError, DiskResult, Recovered};
use super::error::OpenError;
use super::options::Options;
use super::reader::budget;
use super::segments::{self, Index, Loaded, Segments, State};
use crate::data_id::DataId;
use crate::types::Entry;

/// Where changes go.
enum Target {
    Database,
    /// The segments are loaded, but the log is not claimed for writing yet.
    Loaded(Box<Loaded>),
    Segments(Box<Segments>),
    /// A write has failed. The state on disk is unknown until recovery at the next start.
    Failed,
}

/// The open log.
pub(super) struct Disk {
    pub(super) database: Arc<Database>,
    options: Options,
    target: Mutex<Target>,
    /// Set from format 4 on.
    index: OnceLock<Arc<Index>>,
    may_switch: AtomicBool,
    keeps_spare: AtomicBool,
    /// The thread that removes purged files, so that removal does not block writes.
    cleaner: Mutex<Option<JoinHandle<()>>>,
}

impl Disk {
    /// Opens or creates the log without modifying an existing one.
    pub(super) fn open(path: &Path, options: &Options) -> Result<(Self, Recovered), OpenError> {
        let (database, format) = Database::open(path, options)?;
        let disk = Self {
            database: Arc::new(database),
            options: options.clone(),
            target: Mutex::new(Target::Database),
            index: OnceLock::new(),
            may_switch: AtomicBool::new(false),
            keeps_spare: AtomicBool::new(true),
            cleaner: Mutex::default(),
        };
        let damaged = |error: DiskError| match error.is_corruption() {
            true => OpenError::damaged(path, error),
            false => OpenError::Other { path: path.to_owned(), reason: error.to_string() },
        };
        let found = disk.database.recover().map_err(damaged)?;
        let Some(data) = found.data.filter(|_| format >= Some(WITH_SEGMENTS)) else {
            return Ok((disk, found));
        };
        let loaded = segments::load(path, data, options.accepts_losses)?;
        let State { vote, committed, purged, end } = loaded.state;
        let index = disk.index.get_or_init(|| Arc::clone(&loaded.index));
        let bytes = index.bytes() + if index.is_whole() { 0 } else { found.bytes };
        let last = disk.read(end.saturating_sub(1)..end, usize::MAX).map_err(damaged)?;
        let last = last.first().map(|entry| entry.log_id).or(purged);
        *disk.target() = Target::Loaded(Box::new(loaded));
        Ok((disk, Recovered { data: Some(data), vote, committed, purged, last, bytes }))
    }

    /// Whether there is a log in this directory.
    pub(super) fn is_there(path: &Path) -> bool {
        path.join("CURRENT").exists()
    }

    fn change(&self, change: impl FnOnce(&mut Target) -> DiskResult<()>) -> DiskResult<()> {
        let mut target = self.target();
        change(&mut target).inspect_err(|_| *target = Target::Failed)
    }

    /// Switches from the database to segment files. Setting the format is the commit point.
    fn switch(&self) -> DiskResult<Segments> {
        self.database.close_journal()?;
        failpoint::reached("log-switch-flushed");
        let found = self.database.recover()?;
        let Recovered { data, vote, committed, purged, .. } = found;
        let state = State { vote, committed, purged, end: found.reach().end };
        let segments = Segments::create(self.path(), data.ok_or(DiskError::Unusable)?, state, &self.options);
        let segments = segments.map_err(unwritable)?;
        self.database.set_format(WITH_SEGMENTS)?;
        failpoint::reached("log-switch-committed");
        self.index.get_or_init(|| Arc::clone(segments.index()));
        self.database.remove_journal()?;
        tracing::info!(index = state.end, "the Raft log continues in segment files");
        Ok(segments)
    }

    fn read_segments(&self, index: &Index, indexes: Range<u64>, max_bytes: usize) -> DiskResult<Vec<Entry>> {
        let (plan, mut keep_on) = (index.plan(indexes), budget(max_bytes));
        let mut entries = Vec::new();
        if !plan.before.is_empty() {
            entries = self.database.read(plan.before, &mut keep_on)?;
        }
        for span in plan.spans {
            // Once the budget has refused an entry, it refuses all.
            if !span.read(self.options.durability == Durability::Fsync, &mut entries, &mut keep_on)? {
                break;
            }
        }
        Ok(entries)
    }

    fn target(&self) -> MutexGuard<'_, Target> {
        self.target.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Device for Disk {
    fn path(&self) -> &Path {
        self.database.path()
    }

    fn claim(&self, data: DataId) -> Result<(), OpenError> {
        let mut target = self.target();
        *target = match std::mem::replace(&mut *target, Target::Failed) {
            Target::Loaded(loaded) => {
                let resumed = Segments::resume(self.path(), *loaded, &self.options);
                let resumed = resumed.and_then(|segments| self.database.remove_journal().map(|()| segments));
                Target::Segments(Box::new(resumed.map_err(|error| OpenError::from_io(self.path(), &error))?))
            }
            other => self.database.claim(data).map(|()| other)?,
        };
        Ok(())
    }

    fn write(&self, changes: &[Change<'_>], sync: bool) -> DiskResult<()> {
        self.change(|target| {
            if matches!(target, Target::Database) && self.may_switch.load(Ordering::Relaxed) {
                *target = Target::Segments(Box::new(self.switch()?));
            }
            match target {
                Target::Database => self.database.write(self.database.batch(changes)?, sync),
                Target::Segments(segments) => segments.write(changes, sync).map_err(unwritable),
                Target::Loaded(_) | Target::Failed => Err(DiskError::Unusable),
            }
        })
    }

    fn sync(&self) -> DiskResult<()> {
        self.change(|target| match target {
            Target::Database => self.database.sync(),
            Target::Segments(segments) => segments.sync().map_err(unwritable),
            Target::Loaded(_) | Target::Failed => Err(DiskError::Unusable),
        })
    }

    fn read(&self, indexes: Range<u64>, max_bytes: usize) -> DiskResult<Vec<Entry>> {
        let Some(index) = self.index.get() else { return self.database.read(indexes, budget(max_bytes)) };
        loop {
            let start = indexes.start.max(index.start());
            let read = self.read_segments(index, start..indexes.end, max_bytes);
            // Otherwise a purge has overtaken the read, and its files may have been reused or removed.
            if index.start() <= start {
                return read;
            }
        }
    }

    fn drop_files_before(&self, end: u64) -> DiskResult<()> {
        let (files, is_whole) = match &mut *self.target() {
            Target::Segments(segments) => {
                (segments.release(self.keeps_spare.load(Ordering::Relaxed)), segments.index().is_whole())
            }
            _ => return self.database.drop_files_before(end),
        };
        let database = Arc::clone(&self.database);
        let clean = move || {
            let dropped = if is_whole { database.clear() } else { database.drop_files_before(end) };
            let removed = files.iter().try_for_each(std::fs::remove_file).map_err(unwritable);
            if let Err(error) = dropped.and(removed) {
                tracing::warn!(%error, "the files of purged log entries could not be removed");
            }
        };
        let mut cleaner = self.cleaner.lock().unwrap_or_else(PoisonError::into_inner);
        let before = cleaner.take();
        let thread = thread::Builder::new().name("raft-log-files".to_owned()).spawn(move || {
            drop(before.map(JoinHandle::join));
            clean();
        });
        *cleaner = Some(thread.map_err(unwritable)?);
        Ok(())
    }

    fn keep_spare_files(&self, keeps: bool) {
        self.keeps_spare.store(keeps, Ordering::Relaxed);
    }

    fn allow_segments(&self) {
        self.may_switch.store(true, Ordering::Relaxed);
    }

    fn free_bytes(&self) -> Option<u64> {
        crate::disk_space::free_and_total(self.path()).map(|[free, _]| free)
    }
}

impl Drop for Disk {
    /// Joins the cleaner thread, which keeps the database open and locked.
    fn drop(&mut self) {
        let cleaner = self.cleaner.get_mut().unwrap_or_else(PoisonError::into_inner).take();
        drop(cleaner.map(JoinHandle::join));
    }
}

fn unwritable(error: io::Error) -> DiskError {
    DiskError::Segments(error.to_string())
}
