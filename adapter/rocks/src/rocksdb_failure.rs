//! What an error of RocksDB means to an operator. It tells the system's errors by their text only.

use std::path::Path;

use adapter_api::{OpenError, StorageError};

/// What is behind an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// Another process has the database open.
    Locked,
    /// The disk, or a quota on it, is full.
    DiskFull,
    /// What is there is not what was written, or a part of it is missing.
    Damaged,
    /// Anything else, such as missing permissions.
    Other,
}

/// Sorts an error.
pub fn cause(error: &rocksdb::Error) -> Cause {
    sort(error.kind(), error.as_ref())
}

fn sort(kind: rocksdb::ErrorKind, text: &str) -> Cause {
    let says = |what: &str| text.contains(what);
    if says("No space left on device") || says("Disk quota exceeded") {
        Cause::DiskFull
    } else if says("lock file") || says("lock hold") {
        Cause::Locked
    } else if says("IO error") && !says("No such file") {
        // RocksDB also reports corruption if it cannot open a file, for example for lack of descriptors.
        Cause::Other
    } else if kind == rocksdb::ErrorKind::Corruption
        || kind == rocksdb::ErrorKind::InvalidArgument && says("does not exist")
    {
        Cause::Damaged
    } else {
        Cause::Other
    }
}

/// Classifies an error from opening the database in `dir`.
pub(crate) fn open_error(dir: &Path, error: &rocksdb::Error) -> OpenError {
    let (dir, reason) = (dir.to_owned(), error.to_string());
    match cause(error) {
        Cause::Locked => OpenError::Locked { dir },
        Cause::DiskFull => OpenError::DiskFull { dir },
        Cause::Damaged => OpenError::Damaged { dir, reason },
        Cause::Other => OpenError::Engine { dir, reason },
    }
}

/// Returns a converter for `map_err` that classifies an error and names the operation.
pub(crate) fn during(what: &'static str) -> impl FnOnce(rocksdb::Error) -> StorageError {
    move |error| match cause(&error) {
        Cause::Damaged => StorageError::Corrupt(error.into_string()),
        Cause::DiskFull => StorageError::DiskFull(error.into_string()),
        Cause::Locked | Cause::Other => StorageError::engine(what)(error),
    }
}

#[cfg(test)]
mod tests {
    use rocksdb::ErrorKind;

    use super::*;

    #[test]
    fn errors_are_told_by_what_rocksdb_says() {
        let appending = "IO error: No space left on device: While appending to file: /d/000004.log: No space left on device";
        assert_eq!(sort(ErrorKind::IOError, appending), Cause::DiskFull);
        let quota = "IO error: While open a file for appending: /d/000004.log: Disk quota exceeded";
        assert_eq!(sort(ErrorKind::IOError, quota), Cause::DiskFull);
        let lock = "IO error: While lock file: /d/LOCK: Resource temporarily unavailable";
        assert_eq!(sort(ErrorKind::IOError, lock), Cause::Locked);
        assert_eq!(sort(ErrorKind::Corruption, "Corruption: block checksum mismatch"), Cause::Damaged);
        let unopened = "Corruption: IO error: While open a file: /d/000009.sst: Too many open files";
        assert_eq!(sort(ErrorKind::Corruption, unopened), Cause::Other);
        assert_eq!(sort(ErrorKind::IOError, "IO error: /Corruption: is damaged/1.sst"), Cause::Other);
        let missing = "Invalid argument: /d: does not exist (create_if_missing is false)";
        assert_eq!(sort(ErrorKind::InvalidArgument, missing), Cause::Damaged);
        assert_eq!(sort(ErrorKind::IOError, "IO error: /d: Permission denied"), Cause::Other);
    }
}
