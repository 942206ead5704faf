//! Why a command or a storage stopped.

use std::borrow::Cow;
use std::io;

use script::Reply;

use crate::rocksdb_failure::{self, Cause};

/// A storage could not do what it was asked to.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StorageError {
    /// The engine or the file system below it failed.
    #[error("storage failed to {what}: {reason}")]
    Engine {
        /// What was being done, as a verb phrase: `write a batch`.
        what: &'static str,
        /// What the engine said.
        reason: String,
    },
    /// What is stored does not have the form it was written in.
    #[error("storage holds damaged data: {0}")]
    Corrupt(String),
    /// A log entry, a snapshot or a file from a peer does not have the form it must have.
    #[error("malformed {what}: {reason}")]
    Malformed {
        /// What was read: `batch`, `snapshot`.
        what: &'static str,
        /// What is wrong with it.
        reason: String,
    },
    /// A storage that is a process of its own cannot be reached now. What was asked for may work later.
    #[error("the storage cannot be reached: {0}")]
    Away(String),
    /// A storage that is a process of its own has lost data that it had. It has to be given all of it again.
    #[error("the storage has lost data: {0}")]
    Lost(String),
    /// The disk is full. What was asked for may work later.
    #[error("the disk is full: {0}")]
    DiskFull(String),
}

impl StorageError {
    /// Returns a converter for `map_err` that names what was being done.
    pub fn engine<E: std::fmt::Display>(what: &'static str) -> impl FnOnce(E) -> Self {
        move |error| Self::Engine { what, reason: error.to_string() }
    }

    /// The same for an I/O error. It keeps the kind of a storage error that has passed through a stream.
    pub fn io(what: &'static str) -> impl FnOnce(io::Error) -> Self {
        move |error| match error.downcast::<Self>() {
            Ok(error) => error,
            Err(error) if is_disk_full(&error) => Self::DiskFull(error.to_string()),
            Err(error) => Self::engine(what)(error),
        }
    }

    /// The same for an error of RocksDB.
    pub(crate) fn rocksdb(what: &'static str) -> impl FnOnce(rocksdb::Error) -> Self {
        move |error| match rocksdb_failure::cause(&error) {
            Cause::Damaged => Self::Corrupt(error.into_string()),
            Cause::DiskFull => Self::DiskFull(error.into_string()),
            Cause::Locked | Cause::Other => Self::engine(what)(error),
        }
    }
}

/// Whether a write has failed because the disk, or a quota on it, is full.
pub fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Why a command gave no ordinary reply.
///
/// Commands use `?` on every primitive; whoever runs the command tells these three apart.
#[derive(Clone, Debug)]
pub enum Stop {
    /// The command answers an error: the whole text, code first (`ERR syntax error`). Nothing was changed.
    Error(Cow<'static, str>),
    /// A value is missing and has been recorded as such. The command runs again from its beginning once the value
    /// has been fetched. Keyspaces that hold all values never return this.
    Pending,
    /// The storage failed.
    Storage(StorageError),
}

impl Stop {
    /// An error reply with a fixed text.
    pub const fn text(text: &'static str) -> Self {
        Self::Error(Cow::Borrowed(text))
    }

    /// An error reply with a text made for this case.
    pub fn say(text: impl Into<String>) -> Self {
        Self::Error(Cow::Owned(text.into()))
    }
}

/// The reply for a command that stopped, or the storage error that no client can be told as a reply of the command.
/// `Pending` has no reply: the caller must have run the command again.
impl From<Stop> for Reply {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Error(text) => Self::Error(text),
            Stop::Pending => Self::error("ERR storage did not supply what the command needs"),
            Stop::Storage(error) => Self::Error(Cow::Owned(format!("ERR {error}"))),
        }
    }
}

impl From<StorageError> for Stop {
    fn from(error: StorageError) -> Self {
        Self::Storage(error)
    }
}

/// What primitives and commands answer.
pub type Outcome<T> = Result<T, Stop>;
