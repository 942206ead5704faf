//! Errors of commands and storages.

use std::borrow::Cow;
use std::io;

use crate::Reply;

/// A failed storage operation.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StorageError {
    /// The engine or the file system below it failed.
    #[error("storage failed to {what}: {reason}")]
    Engine {
        /// What was being done, as a verb phrase: `write a batch`.
        what: &'static str,
        /// The engine's error message.
        reason: String,
    },
    /// Stored data is corrupt.
    #[error("storage holds damaged data: {0}")]
    Corrupt(String),
    /// A log entry, a snapshot or a file from a peer has an invalid format.
    #[error("malformed {what}: {reason}")]
    Malformed {
        /// What was read: `batch`, `snapshot`.
        what: &'static str,
        /// What is wrong with it.
        reason: String,
    },
    /// An external storage is unreachable. A retry may succeed.
    #[error("the storage cannot be reached: {0}")]
    Away(String),
    /// An external storage has lost data and must be rebuilt.
    #[error("the storage has lost data: {0}")]
    Lost(String),
    /// The disk is full. A retry may succeed.
    #[error("the disk is full: {0}")]
    DiskFull(String),
}

impl StorageError {
    /// Returns a converter for `map_err` that names what was being done.
    pub fn engine<E: std::fmt::Display>(what: &'static str) -> impl FnOnce(E) -> Self {
        move |error| Self::Engine { what, reason: error.to_string() }
    }

    /// Like `engine`, for an I/O error. Unwraps a storage error that has passed through a stream.
    pub fn io(what: &'static str) -> impl FnOnce(io::Error) -> Self {
        move |error| match error.downcast::<Self>() {
            Ok(error) => error,
            Err(error) if is_disk_full(&error) => Self::DiskFull(error.to_string()),
            Err(error) => Self::engine(what)(error),
        }
    }
}

/// Whether a write has failed because the disk, or a quota on it, is full.
pub fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// The error numbers of a read that meets a bad block: a device error, a medium error, a failed checksum of the file
/// system, and corrupt metadata of the file system.
pub const BAD_BLOCK_ERRORS: &[i32] = &[
    nix::libc::EIO,
    nix::libc::ENODATA,
    nix::libc::EBADMSG,
    #[cfg(target_os = "linux")]
    nix::libc::EUCLEAN,
];

/// Whether a read has failed because the disk cannot return what was written. That is corruption, like a flipped bit.
pub fn is_bad_block(error: &io::Error) -> bool {
    error.raw_os_error().is_some_and(|number| BAD_BLOCK_ERRORS.contains(&number))
}

/// Why a command did not return a normal reply.
///
/// Commands propagate it with `?` from every keyspace operation, and the executor handles each case.
#[derive(Clone, Debug)]
pub enum Stop {
    /// An error reply, starting with its code (`ERR syntax error`). Nothing was changed.
    Error(Cow<'static, str>),
    /// A value must be fetched, and the miss has been recorded. The command is retried from the start once the value
    /// has arrived. Keyspaces that hold all values locally never return this.
    Pending,
    /// The storage failed.
    Storage(StorageError),
}

impl Stop {
    /// An error reply with a fixed text.
    pub const fn text(text: &'static str) -> Self {
        Self::Error(Cow::Borrowed(text))
    }

    /// An error reply with a dynamic text.
    pub fn say(text: impl Into<String>) -> Self {
        Self::Error(Cow::Owned(text.into()))
    }
}

/// Converts the failure into an error reply. `Pending` should not get here: the caller must retry the command instead.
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

impl From<Stop> for StorageError {
    fn from(stop: Stop) -> Self {
        storage_error(stop)
    }
}

/// The result of keyspace operations and commands.
pub type Outcome<T> = Result<T, Stop>;

/// Converts a `Stop` to a storage error, for callers that have no client to reply to.
pub fn storage_error(stop: Stop) -> StorageError {
    match stop {
        Stop::Storage(error) => error,
        Stop::Error(reason) => StorageError::Engine { what: "read its content", reason: reason.into_owned() },
        Stop::Pending => StorageError::Engine {
            what: "read its content",
            reason: "the content changed concurrently".to_owned(),
        },
    }
}
