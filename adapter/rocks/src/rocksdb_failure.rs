//! Classifies RocksDB's errors. The kind `Corruption` means damage, and so does a bad block. RocksDB's C API has no
//! `errno`, so the cause of an I/O error comes from its text.

use std::io;
use std::path::Path;

use adapter_api::error::BAD_BLOCK_ERRORS;
use adapter_api::{OpenError, StorageError};

/// How RocksDB names the operations that read a file. A failed write says nothing about what is stored.
const READS: [&str; 5] = [
    "While pread ",
    "While prefetching ",
    "While reading file sequentially: ",
    "While open a file for random read: ",
    "While opening a file for sequentially reading: ",
];

/// What is behind an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// Another process has the database open.
    Locked,
    /// The disk, or a quota on it, is full.
    DiskFull,
    /// What is there is not what was written, or a part of it is missing or unreadable.
    Damaged,
    /// Anything else, such as missing permissions.
    Other,
}

/// Classifies an error.
pub fn cause(error: &rocksdb::Error) -> Cause {
    classify(error.kind(), error.as_ref())
}

fn classify(kind: rocksdb::ErrorKind, text: &str) -> Cause {
    let says = |what: &str| text.contains(what);
    // RocksDB wraps an I/O error in `Corruption` if it cannot open an intact file, for example for lack of descriptors.
    let wraps_io_error = says("IO error: ") && !says("No such file");
    if kind == rocksdb::ErrorKind::Corruption && !wraps_io_error || names_bad_block(text) {
        Cause::Damaged
    } else if says("No space left on device") || says("Disk quota exceeded") {
        Cause::DiskFull
    } else if says("While lock file: ") || says("lock hold by current process") {
        Cause::Locked
    } else {
        Cause::Other
    }
}

fn names_bad_block(text: &str) -> bool {
    // The description of an error number depends on the C library.
    let is_named = |number: &i32| {
        let error = io::Error::from_raw_os_error(*number).to_string();
        error
            .split_once(" (os error")
            .is_some_and(|(description, _)| text.contains(&format!(": {description}")))
    };
    READS.iter().any(|read| text.contains(read)) && BAD_BLOCK_ERRORS.iter().any(is_named)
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
    fn a_bad_block_is_damage_only_when_it_is_read() {
        let read = "IO error: While pread offset 8192 len 4101: /d/000009.sst";
        for reason in ["Input/output error", "Bad message", "Structure needs cleaning"] {
            assert_eq!(classify(ErrorKind::IOError, &format!("{read}: {reason}")), Cause::Damaged);
            let opened = format!("Corruption: {read}: {reason} in file /d/MANIFEST-000005");
            assert_eq!(classify(ErrorKind::Corruption, &opened), Cause::Damaged);
            let written = format!("IO error: While appending to file: /d/000009.sst: {reason}");
            assert_eq!(classify(ErrorKind::IOError, &written), Cause::Other);
        }
        assert_eq!(classify(ErrorKind::IOError, &format!("{read}: Cannot allocate memory")), Cause::Other);
    }

    #[test]
    fn otherwise_only_the_error_kind_indicates_damage() {
        let appending = "IO error: No space left on device: While appending to file: /d/000004.log: No space left on device";
        assert_eq!(classify(ErrorKind::IOError, appending), Cause::DiskFull);
        let quota = "IO error: While open a file for appending: /d/000004.log: Disk quota exceeded";
        assert_eq!(classify(ErrorKind::IOError, quota), Cause::DiskFull);
        let lock = "IO error: While lock file: /d/LOCK: Resource temporarily unavailable";
        assert_eq!(classify(ErrorKind::IOError, lock), Cause::Locked);
        assert_eq!(classify(ErrorKind::Corruption, "Corruption: block checksum mismatch"), Cause::Damaged);
        let unopened = "Corruption: IO error: While open a file: /d/000009.sst: Too many open files";
        assert_eq!(classify(ErrorKind::Corruption, unopened), Cause::Other);
        assert_eq!(classify(ErrorKind::IOError, "IO error: /Corruption: is damaged/1.sst"), Cause::Other);
        let invalid = "Invalid argument: /d: does not exist";
        assert_eq!(classify(ErrorKind::InvalidArgument, invalid), Cause::Other);
        for path in ["/block files", "/IO error", "/Disk quota exceeded"] {
            let text = format!("Corruption: block checksum mismatch in {path}/1.sst");
            assert_eq!(classify(ErrorKind::Corruption, &text), Cause::Damaged, "{path}");
        }
        assert_eq!(classify(ErrorKind::IOError, "IO error: /d: Permission denied"), Cause::Other);
    }
}
