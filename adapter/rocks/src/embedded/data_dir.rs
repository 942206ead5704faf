//! The data directory: generations, and the pointer to the current one.
//!
//! ```text
//! LOCK       locked by the process that uses the directory
//! CURRENT    the number of the generation in use; 0 before the first one is complete
//! <number>/  a generation: one RocksDB instance
//! ```
//! Content is replaced by building the next generation and then atomically replacing `CURRENT`. So whenever a crash
//! happens, `CURRENT` names one complete generation; all others are leftovers, removed at the next start.

use std::fs::{self, File, TryLockError};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use adapter_api::durable_file;
use adapter_api::error::is_bad_block;

use super::checkpoint::{self, SCRUB_DIRECTORY};
use crate::embedded::db::store::{Setup, Store};
use crate::embedded::error::OpenError;
use crate::embedded::offload::saved::SAVED_DIRECTORY;

/// The directory, locked while this value lives.
pub(crate) struct DataDir {
    root: PathBuf,
    setup: Setup,
    _lock: File,
}

impl DataDir {
    /// Locks the directory, removes leftovers and opens the current generation, creating the first if there is
    /// none.
    pub(crate) fn open(dir: &Path, setup: Setup) -> Result<(Self, Generation), OpenError> {
        let root = dir.to_owned();
        durable_file::create_directory(&root).map_err(OpenError::io(&root))?;
        let data_dir = Self { _lock: lock(&root)?, root, setup };
        let current = data_dir.current()?;
        // After a crash, `CURRENT` may not be durable yet, and the generation that it replaced is about to be removed.
        data_dir.sync_root()?;
        // If `CURRENT` names no RocksDB database, opening fails below, and another generation may be the only copy.
        if current == 0 || data_dir.path(current).join("CURRENT").exists() {
            data_dir.remove_leftovers(current)?;
        }
        if current > 0 {
            let store = Store::open(&data_dir.path(current), &data_dir.setup);
            let store = store.map_err(|error| error.for_data_dir(&data_dir.root))?;
            return Ok((data_dir, Generation { number: current, store }));
        }
        let generation = data_dir.create_next(current)?;
        data_dir.switch_to(generation.number)?;
        Ok((data_dir, generation))
    }

    /// Creates an empty generation next to the current one.
    pub(crate) fn create_next(&self, current: u64) -> Result<Generation, OpenError> {
        let number = current + 1;
        Ok(Generation { number, store: Store::create(&self.vacate(number)?, &self.setup)? })
    }

    /// Creates a generation next to the current one, with the content of a checkpoint.
    pub(crate) fn restore_next(&self, current: u64, checkpoint: &Path) -> Result<Generation, OpenError> {
        let number = current + 1;
        let dir = self.vacate(number)?;
        checkpoint::restore(checkpoint, &dir).map_err(OpenError::io(&dir))?;
        Ok(Generation { number, store: Store::open(&dir, &self.setup)? })
    }

    /// The path of a new generation, without what a failed attempt has left there.
    fn vacate(&self, number: u64) -> Result<PathBuf, OpenError> {
        let dir = self.path(number);
        if dir.exists() {
            fs::remove_dir_all(&dir).map_err(OpenError::io(&dir))?;
        }
        Ok(dir)
    }

    /// Durably switches to a complete, flushed generation.
    pub(crate) fn switch_to(&self, number: u64) -> Result<(), OpenError> {
        let path = self.root.join("CURRENT");
        // The generation's directory entry must be durable before anything refers to it.
        self.sync_root()?;
        durable_file::write(&path, format!("{number}\n").as_bytes()).map_err(OpenError::io(&path))
    }

    fn sync_root(&self) -> Result<(), OpenError> {
        durable_file::sync_directory(&self.root).map_err(OpenError::io(&self.root))
    }

    fn path(&self, number: u64) -> PathBuf {
        self.root.join(number.to_string())
    }

    fn current(&self) -> Result<u64, OpenError> {
        let path = self.root.join("CURRENT");
        let damaged = |reason: &str| OpenError::Damaged { dir: self.root.clone(), reason: reason.to_owned() };
        match fs::read_to_string(&path) {
            Ok(text) => text.trim_end().parse().map_err(|_| damaged("CURRENT does not name a generation")),
            Err(error) if error.kind() == ErrorKind::NotFound => {
                if !self.generations()?.is_empty() {
                    return Err(damaged(
                        "it holds data, but CURRENT, which names the active generation, is missing",
                    ));
                }
                self.switch_to(0)?;
                Ok(0)
            }
            Err(error) if is_bad_block(&error) || error.kind() == ErrorKind::InvalidData => {
                Err(damaged(&format!("CURRENT cannot be read: {error}")))
            }
            Err(error) => Err(OpenError::io(&path)(error)),
        }
    }

    fn generations(&self) -> Result<Vec<u64>, OpenError> {
        let entries = fs::read_dir(&self.root).map_err(OpenError::io(&self.root))?;
        let mut found = Vec::new();
        for entry in entries {
            let name = entry.map_err(OpenError::io(&self.root))?.file_name();
            found.extend(name.to_str().and_then(|name| name.parse::<u64>().ok()));
        }
        Ok(found)
    }

    fn remove_leftovers(&self, current: u64) -> Result<(), OpenError> {
        // A crash leaves these. Their next users try again, or fail.
        for temporary in [SCRUB_DIRECTORY, SAVED_DIRECTORY] {
            let _ = fs::remove_dir_all(self.root.join(temporary));
        }
        for number in self.generations()?.into_iter().filter(|number| *number != current) {
            let dir = self.path(number);
            tracing::info!(directory = %dir.display(), "removing an unfinished or replaced generation of the data");
            fs::remove_dir_all(&dir).map_err(OpenError::io(&dir))?;
        }
        Ok(())
    }
}

fn lock(root: &Path) -> Result<File, OpenError> {
    let path = root.join("LOCK");
    let file =
        File::options().create(true).truncate(false).write(true).open(&path).map_err(OpenError::io(&path))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(OpenError::Locked { dir: root.to_owned() }),
        Err(TryLockError::Error(error)) => Err(OpenError::io(&path)(error)),
    }
}

/// A generation: a numbered database.
pub(crate) struct Generation {
    pub(crate) number: u64,
    pub(crate) store: Store,
}
