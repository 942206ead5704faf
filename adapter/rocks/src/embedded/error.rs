//! Errors of the embedded storage.

pub(crate) use adapter_api::OpenError;
use adapter_api::error::StorageError;

/// The error for stored bytes that do not decode.
pub(crate) fn damaged(what: &str) -> adapter_api::Stop {
    StorageError::Corrupt(format!("{what} has an unknown format")).into()
}

/// Ignores a full disk, for work that can be left out or is repeated later.
pub(crate) fn unless_disk_full<T: Default>(result: Result<T, StorageError>) -> Result<T, StorageError> {
    match result {
        Err(StorageError::DiskFull(_)) => Ok(T::default()),
        other => other,
    }
}
