//! The errors of opening a storage.

use std::io;
use std::path::{Path, PathBuf};

use crate::error::{StorageError, is_disk_full};

/// Why the storage cannot be opened. Nothing has been overwritten.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Another process has locked the directory.
    #[error("{} is in use by another process", dir.display())]
    Locked {
        /// The directory.
        dir: PathBuf,
    },
    /// The data was written by a newer release.
    #[error("{} has format {found}; this binary supports formats up to {known}", dir.display())]
    Format {
        /// The directory.
        dir: PathBuf,
        /// The format that was found.
        found: u32,
        /// The newest format that is known.
        known: u32,
    },
    /// The data is corrupt.
    #[error("{} is damaged: {reason}; restore it from a backup, or remove it and let the node catch up from the cluster", dir.display())]
    Damaged {
        /// The directory.
        dir: PathBuf,
        /// What is wrong.
        reason: String,
    },
    /// The disk is full.
    #[error("no space left on the device of {}", dir.display())]
    DiskFull {
        /// The directory.
        dir: PathBuf,
    },
    /// An I/O error.
    #[error("cannot use {}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// Another RocksDB error.
    #[error("RocksDB cannot open {}: {reason}", dir.display())]
    Engine {
        /// The directory.
        dir: PathBuf,
        /// RocksDB's message.
        reason: String,
    },
    /// An operation failed after the database was opened.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

impl OpenError {
    /// Attributes an error to the storage's directory. A member moves a corrupt directory aside and rebuilds it.
    pub fn storage(dir: &Path, error: StorageError) -> Self {
        match error {
            StorageError::Corrupt(reason) => Self::Damaged { dir: dir.to_owned(), reason },
            other => Self::Storage(other),
        }
    }

    /// Returns a converter for `map_err` that names the file or directory of an I/O error.
    pub fn io(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| match is_disk_full(&source) {
            true => Self::DiskFull { dir: path.to_owned() },
            false => Self::Io { path: path.to_owned(), source },
        }
    }

    /// Attributes corruption to the whole data directory, which is unusable without its current generation. The reason
    /// still names the file.
    pub fn for_data_dir(self, root: &Path) -> Self {
        match self {
            Self::Damaged { reason, .. } => Self::Damaged { dir: root.to_owned(), reason },
            other => other,
        }
    }

    /// Returns a converter to a storage error of the same kind.
    pub fn during(what: &'static str) -> impl Fn(Self) -> StorageError {
        move |error| match error {
            Self::Storage(error) => error,
            Self::Damaged { reason, .. } => StorageError::Corrupt(reason),
            Self::DiskFull { .. } => StorageError::DiskFull(error.to_string()),
            other => StorageError::engine(what)(other),
        }
    }
}
