//! A machine's disk. Small files and snapshots are real files in its data directory. The log and the storage are images
//! in memory, each of which lasts as long as its subdirectory, so the node can move or remove them as usual.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fs, io};

use adapter::memory::MemoryAdapter;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::watch;
use tokio::time::sleep;

use super::log::Image;
use crate::lock;

/// The faults of a disk.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Condition {
    /// Added to each sync of the log.
    pub(crate) delay: Duration,
    /// Nothing completes.
    pub(crate) is_stalled: bool,
    /// The storage applies nothing, while the log works.
    pub(crate) is_storage_stalled: bool,
    /// Writes of the log fail.
    pub(crate) is_full: bool,
}

pub(crate) struct Disk {
    pub(crate) directory: PathBuf,
    pub(crate) condition: watch::Sender<Condition>,
    /// The maximum latency of a healthy access.
    latency: Duration,
    pub(super) random: Mutex<StdRng>,
    pub(super) log: Mutex<Arc<Mutex<Image>>>,
    /// The highest index that was ever durable in a log on this disk.
    pub(super) synced_upto: AtomicU64,
    /// What the storage has flushed.
    pub(super) storage: Mutex<MemoryAdapter>,
    /// The storage fails to apply entries until a snapshot is installed.
    pub(crate) is_corrupt: AtomicBool,
}

/// A copy of everything on a disk.
pub(crate) struct Backup {
    directory: tempfile::TempDir,
    log: Image,
    storage: MemoryAdapter,
}

impl Disk {
    pub(crate) fn new(directory: PathBuf, latency: Duration, seed: u64) -> Self {
        let (condition, log, synced_upto, storage, is_corrupt) = Default::default();
        Self {
            directory,
            condition,
            latency,
            random: Mutex::new(StdRng::seed_from_u64(seed)),
            log,
            synced_upto,
            storage,
            is_corrupt,
        }
    }

    /// Waits for the latency of one access, and for any stall to end.
    pub(super) fn access(&self) -> impl Future<Output = ()> + use<> {
        let latency = lock(&self.random).random_range(Duration::ZERO..=self.latency);
        let mut condition = self.condition.subscribe();
        async move {
            sleep(latency).await;
            let _ = condition.wait_for(|condition| !condition.is_stalled).await;
        }
    }

    pub(crate) fn with_log<T>(&self, work: impl FnOnce(&mut Image) -> T) -> T {
        work(&mut lock(&lock(&self.log)))
    }

    /// Loses all unsynced changes of the log, or all but the first few.
    pub(crate) fn lose_power(&self) {
        let mut random = lock(&self.random);
        self.with_log(|log| {
            let kept = if random.random() { 0 } else { random.random_range(0..=log.unsynced()) };
            log.crash(kept);
        });
    }

    pub(crate) fn wipe(&self) -> io::Result<()> {
        if self.directory.exists() { fs::remove_dir_all(&self.directory) } else { Ok(()) }
    }

    pub(crate) fn remove_log(&self) -> io::Result<()> {
        fs::remove_dir_all(self.directory.join("log"))
    }

    pub(crate) fn back_up(&self) -> io::Result<Backup> {
        let directory = tempfile::tempdir_in(self.directory.parent().unwrap_or(&self.directory))?;
        copy(&self.directory, directory.path())?;
        Ok(Backup { directory, log: self.with_log(|log| log.clone()), storage: lock(&self.storage).fork() })
    }

    pub(crate) fn restore(&self, backup: Backup) -> io::Result<()> {
        self.wipe()?;
        self.with_log(|log| *log = backup.log);
        *lock(&self.storage) = backup.storage;
        copy(backup.directory.path(), &self.directory)
    }
}

/// Creates the subdirectory of an image. Returns whether the image is new.
pub(super) fn create_directory(path: &Path) -> io::Result<bool> {
    let is_new = !path.exists();
    fs::create_dir_all(path).map(|()| is_new)
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    if !from.is_dir() {
        return fs::copy(from, to).map(drop);
    }
    fs::create_dir_all(to)?;
    fs::read_dir(from)?.try_for_each(|entry| {
        let name = entry?.file_name();
        copy(&from.join(&name), &to.join(&name))
    })
}
