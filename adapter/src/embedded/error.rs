//! Errors of the embedded storage.

use std::io;
use std::path::{Path, PathBuf};

use crate::error::{Outcome, Stop, StorageError, is_disk_full};
use crate::rocksdb_failure::{self, Cause};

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
    pub(crate) fn io(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| match is_disk_full(&source) {
            true => Self::DiskFull { dir: path.to_owned() },
            false => Self::Io { path: path.to_owned(), source },
        }
    }

    /// Attributes corruption to the whole data directory, which is unusable without its current generation. The reason
    /// still names the file.
    pub(crate) fn for_data_dir(self, root: &Path) -> Self {
        match self {
            Self::Damaged { reason, .. } => Self::Damaged { dir: root.to_owned(), reason },
            other => other,
        }
    }

    /// Returns a converter to a storage error of the same kind.
    pub(crate) fn during(what: &'static str) -> impl Fn(Self) -> StorageError {
        move |error| match error {
            Self::Storage(error) => error,
            Self::Damaged { reason, .. } => StorageError::Corrupt(reason),
            Self::DiskFull { .. } => StorageError::DiskFull(error.to_string()),
            other => StorageError::engine(what)(other),
        }
    }

    /// An error of RocksDB.
    pub(crate) fn rocksdb(dir: &Path, error: &rocksdb::Error) -> Self {
        let (dir, reason) = (dir.to_owned(), error.to_string());
        match rocksdb_failure::cause(error) {
            Cause::Locked => Self::Locked { dir },
            Cause::DiskFull => Self::DiskFull { dir },
            Cause::Damaged => Self::Damaged { dir, reason },
            Cause::Other => Self::Engine { dir, reason },
        }
    }
}

/// The error for stored bytes that do not decode.
pub(crate) fn damaged(what: &str) -> crate::Stop {
    StorageError::Corrupt(format!("{what} has an unknown format")).into()
}

/// Converts a `Stop` to a storage error, for callers that have no client to reply to.
pub(crate) fn storage_error(stop: Stop) -> StorageError {
    match stop {
        Stop::Storage(error) => error,
        Stop::Error(reason) => StorageError::Engine { what: "read its content", reason: reason.into_owned() },
        Stop::Pending => StorageError::Engine {
            what: "read its content",
            reason: "the content changed concurrently".to_owned(),
        },
    }
}

/// Ignores a full disk, for work that can be left out or is repeated later.
pub(crate) fn unless_disk_full<T: Default>(result: Result<T, StorageError>) -> Result<T, StorageError> {
    match result {
        Err(StorageError::DiskFull(_)) => Ok(T::default()),
        other => other,
    }
}

/// [`storage_error`] for results.
pub(crate) fn storage<T>(outcome: Outcome<T>) -> Result<T, StorageError> {
    outcome.map_err(storage_error)
}
