//! The log on disk: a locked directory of [`segments`].

use std::fs::{File, TryLockError};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};

use adapter::durable_file;
use conf::Durability;

use super::device::{Change, Device, DiskError, DiskResult, Recovered};
use super::error::OpenError;
use super::options::Options;
use super::segments::{self, Index, Loaded, Segments, State};
use crate::data_id::DataId;
use crate::types::Entry;

pub(crate) const LOCK_FILE: &str = "segments.lock";

/// The log's directory in a data directory.
pub(crate) fn directory(data_dir: &Path) -> PathBuf {
    data_dir.join("log")
}

/// Locks the log's directory until the returned file is closed.
pub(crate) fn lock(path: &Path) -> Result<File, OpenError> {
    let file = File::options().append(true).create(true).open(path.join(LOCK_FILE));
    let file = file.map_err(|error| OpenError::from_io(path, &error))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(OpenError::Locked { path: path.to_owned() }),
        Err(TryLockError::Error(error)) => Err(OpenError::from_io(path, &error)),
    }
}

/// Where changes go.
enum Target {
    /// The log is not claimed for writing yet. A new one has no segments.
    Unclaimed(Option<Box<Loaded>>),
    Segments(Box<Segments>),
    /// A write has failed. The state on disk is unknown until recovery at the next start.
    Failed,
}

/// The open log.
pub(super) struct Disk {
    path: PathBuf,
    options: Options,
    target: Mutex<Target>,
    index: Arc<Index>,
    keeps_spare: AtomicBool,
    /// The thread that removes purged files, so that removal does not block writes.
    cleaner: Mutex<Option<JoinHandle<()>>>,
    _lock: File,
}

impl Disk {
    /// Opens the log without modifying it, or prepares a new one.
    pub(super) fn open(path: &Path, options: &Options) -> Result<(Self, Recovered), OpenError> {
        let failed = |error: io::Error| OpenError::from_io(path, &error);
        if options.data.is_some() && (!path.exists() || path.read_dir().map_err(failed)?.next().is_none()) {
            return Err(OpenError::Lost { path: path.to_owned() });
        }
        durable_file::create_directory(path).map_err(failed)?;
        let lock = lock(path)?;
        let loaded = segments::load(path, options.data, options.accepts_losses)?;
        let index = loaded.as_ref().map(|loaded| Arc::clone(&loaded.index)).unwrap_or_default();
        let found = loaded.as_ref().map(|loaded| (loaded.data(), loaded.state));
        let disk = Self {
            path: path.to_owned(),
            options: options.clone(),
            target: Mutex::new(Target::Unclaimed(loaded.map(Box::new))),
            index,
            keeps_spare: AtomicBool::new(true),
            cleaner: Mutex::default(),
            _lock: lock,
        };
        let Some((data, State { vote, committed, purged, end })) = found else {
            return Ok((disk, Recovered::default()));
        };
        if !disk.index.is_whole() {
            return Err(OpenError::damaged(path, "its first entries are missing"));
        }
        let last = disk.read(end.saturating_sub(1)..end, usize::MAX);
        let last = last.map_err(|error| OpenError::from_disk(path, &error))?;
        let (last, bytes) = (last.first().map(|entry| entry.log_id).or(purged), disk.index.bytes());
        Ok((disk, Recovered { data: Some(data), vote, committed, purged, last, bytes }))
    }

    fn change(&self, change: impl FnOnce(&mut Segments) -> io::Result<()>) -> DiskResult<()> {
        let mut target = self.target();
        let Target::Segments(segments) = &mut *target else { return Err(DiskError::Unusable) };
        change(segments).map_err(unwritable).inspect_err(|_| *target = Target::Failed)
    }

    fn target(&self) -> MutexGuard<'_, Target> {
        self.target.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Device for Disk {
    fn path(&self) -> &Path {
        &self.path
    }

    fn claim(&self, data: DataId) -> Result<(), OpenError> {
        let mut target = self.target();
        let Target::Unclaimed(loaded) = &mut *target else { return Ok(()) };
        let segments = match loaded.take() {
            Some(loaded) => Segments::resume(&self.path, *loaded, &self.options),
            None => {
                Segments::create(&self.path, Arc::clone(&self.index), data, State::default(), &self.options)
            }
        };
        *target = Target::Failed;
        *target =
            Target::Segments(Box::new(segments.map_err(|error| OpenError::from_io(&self.path, &error))?));
        Ok(())
    }

    fn write(&self, changes: &[Change<'_>], sync: bool) -> DiskResult<()> {
        self.change(|segments| segments.write(changes, sync))
    }

    fn sync(&self) -> DiskResult<()> {
        self.change(Segments::sync)
    }

    fn read(&self, indexes: Range<u64>, max_bytes: usize) -> DiskResult<Vec<Entry>> {
        let direct = self.options.durability == Durability::Fsync;
        loop {
            let start = indexes.start.max(self.index.start());
            let read = self.index.read(start..indexes.end, max_bytes, direct);
            // Otherwise a purge has overtaken the read, and its files may have been reused or removed.
            if self.index.start() <= start {
                return read;
            }
        }
    }

    fn drop_purged_files(&self) -> DiskResult<()> {
        let files = match &mut *self.target() {
            Target::Segments(segments) => segments.release(self.keeps_spare.load(Ordering::Relaxed)),
            _ => return Err(DiskError::Unusable),
        };
        let mut cleaner = self.cleaner.lock().unwrap_or_else(PoisonError::into_inner);
        let before = cleaner.take();
        let thread = thread::Builder::new().name("raft-log-files".to_owned()).spawn(move || {
            drop(before.map(JoinHandle::join));
            if let Err(error) = files.iter().try_for_each(std::fs::remove_file) {
                tracing::warn!(%error, "the files of purged log entries could not be removed");
            }
        });
        *cleaner = Some(thread.map_err(unwritable)?);
        Ok(())
    }

    fn keep_spare_files(&self, keeps: bool) {
        self.keeps_spare.store(keeps, Ordering::Relaxed);
    }

    fn free_bytes(&self) -> Option<u64> {
        crate::disk_space::free_and_total(&self.path).map(|[free, _]| free)
    }
}

impl Drop for Disk {
    /// Joins the cleaner thread, so that it removes no file once the directory is unlocked.
    fn drop(&mut self) {
        let cleaner = self.cleaner.get_mut().unwrap_or_else(PoisonError::into_inner).take();
        drop(cleaner.map(JoinHandle::join));
    }
}

fn unwritable(error: io::Error) -> DiskError {
    DiskError::Segments(error.to_string())
}
