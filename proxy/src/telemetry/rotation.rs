//! A log file with size-based rotation and a limited number of archives.
//!
//! The files are `log`, `log.1`, `log.2` …, from newest to oldest. After an external tool such as logrotate moves the
//! file, it must be [reopened](LogFile::reopen).
//!
//! `tracing-rolling-file` rotates the files. Lines are written here, because the audit log must sync them and must not
//! keep a partial line on a full disk.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use tracing_rolling_file::{RollingConditionBase, RollingFileAppender};

/// The rotation limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Bounds {
    /// The size in bytes at which the file is rotated; zero disables rotation.
    pub(crate) max_bytes: u64,
    /// The maximum number of files, including the active one.
    pub(crate) max_files: u32,
}

/// The active log file.
pub(crate) struct LogFile {
    path: PathBuf,
    file: File,
    bytes: u64,
}

impl LogFile {
    /// Opens a file to append to it.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let file = OpenOptions::new().create(true).append(true).open(path)?;
        let bytes = file.metadata()?.len();
        Ok(Self { path: path.to_owned(), file, bytes })
    }

    /// Reopens the file by its path.
    pub(crate) fn reopen(&mut self) -> io::Result<()> {
        *self = Self::open(&self.path)?;
        Ok(())
    }

    /// Appends a line, rotating first if it does not fit. The line is written even if the rotation fails.
    pub(crate) fn append(&mut self, line: &[u8], bounds: Bounds) -> io::Result<()> {
        let made_room = self.rotate_if_full(line.len() as u64, bounds);
        self.write(line)?;
        made_room
    }

    /// Appends a line, and undoes a partial write on failure.
    pub(crate) fn write(&mut self, line: &[u8]) -> io::Result<()> {
        let mut rest = line;
        while !rest.is_empty() {
            match self.file.write(rest) {
                Ok(written) if written > 0 => rest = rest.get(written..).unwrap_or_default(),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                failed => {
                    self.truncate_partial_line((line.len() - rest.len()) as u64);
                    return Err(failed.err().unwrap_or_else(|| ErrorKind::WriteZero.into()));
                }
            }
        }
        self.bytes += line.len() as u64;
        Ok(())
    }

    /// Truncates a partially written line, which would otherwise merge with the next one.
    fn truncate_partial_line(&self, written: u64) {
        if written > 0 {
            let length = self.file.metadata().map(|metadata| metadata.len());
            // Best effort: a pipe, for example, cannot be truncated.
            let _ = length.and_then(|length| self.file.set_len(length.saturating_sub(written)));
        }
    }

    /// Whether the path still refers to the open file.
    pub(crate) fn is_in_place(&self) -> bool {
        let place = |metadata: &fs::Metadata| (metadata.dev(), metadata.ino());
        match (self.file.metadata(), fs::metadata(&self.path)) {
            (Ok(own), Ok(named)) => place(&own) == place(&named),
            _ => false,
        }
    }

    pub(crate) fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    /// Rotates the file if `more` bytes would exceed the limit.
    pub(crate) fn rotate_if_full(&mut self, more: u64, bounds: Bounds) -> io::Result<()> {
        if bounds.max_bytes == 0 || self.bytes == 0 || self.bytes + more <= bounds.max_bytes {
            return Ok(());
        }
        // The file may have been truncated externally, as by logrotate's `copytruncate`.
        self.bytes = self.file.metadata()?.len();
        if self.bytes == 0 || self.bytes + more <= bounds.max_bytes {
            return Ok(());
        }
        self.rotate_and_reopen(bounds.max_files)
    }

    fn rotate_and_reopen(&mut self, max_files: u32) -> io::Result<()> {
        let rights = self.file.metadata()?.permissions();
        // A file that another program has moved is rotated already.
        if self.is_in_place() {
            self.rotate(max_files.saturating_sub(1))?;
        }
        self.reopen()?;
        // The new file inherits the old one's permissions.
        self.file.set_permissions(rights)
    }

    /// Moves the file out of the way, and leaves at most `kept` archives.
    fn rotate(&self, kept: u32) -> io::Result<()> {
        // Remove the archives left over from a higher limit.
        for number in kept + 1.. {
            if !remove(&self.numbered(number))? {
                break;
            }
        }
        if kept == 0 {
            return remove(&self.path).map(drop);
        }
        // The shift ends at the first gap, so that retries after a failed rename delete no further archives.
        let shifted = (1..kept).find(|number| !self.numbered(*number).exists()).unwrap_or(kept);
        // The crate panics on any other path.
        let path = self.path.to_str().ok_or_else(|| io::Error::other("the path is not UTF-8"))?;
        RollingFileAppender::new(path, RollingConditionBase::new(), shifted as usize)?.rollover()
    }

    fn numbered(&self, number: u32) -> PathBuf {
        let mut name = self.path.as_os_str().to_owned();
        name.push(format!(".{number}"));
        PathBuf::from(name)
    }
}

/// Removes a file, and returns whether it existed.
fn remove(path: &Path) -> io::Result<bool> {
    match fs::remove_file(path) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(directory: &Path) -> Vec<String> {
        let entries = fs::read_dir(directory).unwrap();
        let mut names: Vec<String> =
            entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    #[test]
    fn a_full_file_is_rotated_and_the_oldest_archive_is_removed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log");
        let mut log = LogFile::open(&path).unwrap();
        for number in 0..9 {
            log.append(format!("line {number}\n").as_bytes(), Bounds { max_bytes: 14, max_files: 3 })
                .unwrap();
        }
        assert_eq!(names(directory.path()), ["log", "log.1", "log.2"]);
        assert_eq!(fs::read_to_string(&path).unwrap(), "line 8\n");
        assert_eq!(fs::read_to_string(directory.path().join("log.1")).unwrap(), "line 6\nline 7\n");
        assert_eq!(fs::read_to_string(directory.path().join("log.2")).unwrap(), "line 4\nline 5\n");
        // After the limit is lowered, the next rotation removes the excess archives.
        for number in 0..3 {
            log.append(format!("more {number}\n").as_bytes(), Bounds { max_bytes: 14, max_files: 2 })
                .unwrap();
        }
        assert_eq!(names(directory.path()), ["log", "log.1"]);
    }

    #[test]
    fn a_single_file_is_replaced_and_an_unlimited_file_grows() {
        let directory = tempfile::tempdir().unwrap();
        let mut log = LogFile::open(&directory.path().join("log")).unwrap();
        for bounds in [Bounds { max_bytes: 10, max_files: 1 }, Bounds { max_bytes: 0, max_files: 1 }] {
            log.append(b"123456\n", bounds).unwrap();
            log.append(b"abcdef\n", bounds).unwrap();
        }
        assert_eq!(names(directory.path()), ["log"]);
        assert_eq!(fs::read_to_string(&log.path).unwrap(), "abcdef\n123456\nabcdef\n");
    }

    #[test]
    fn the_size_accounts_for_existing_content_and_external_truncation() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log");
        fs::write(&path, "12345678\n").unwrap();
        let bounds = Bounds { max_bytes: 12, max_files: 5 };
        let mut log = LogFile::open(&path).unwrap();
        log.append(b"abcdef\n", bounds).unwrap();
        assert_eq!(fs::read_to_string(log.numbered(1)).unwrap(), "12345678\n");
        File::options().write(true).open(&path).unwrap().set_len(0).unwrap();
        log.append(b"ghijkl\n", bounds).unwrap();
        assert_eq!(names(directory.path()), ["log", "log.1"]);
    }

    #[test]
    fn reopening_after_a_move_writes_to_the_original_path() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log");
        let bounds = Bounds { max_bytes: 0, max_files: 5 };
        let mut log = LogFile::open(&path).unwrap();
        log.append(b"before\n", bounds).unwrap();
        fs::rename(&path, directory.path().join("moved")).unwrap();
        log.append(b"between\n", bounds).unwrap();
        log.reopen().unwrap();
        log.append(b"after\n", bounds).unwrap();
        assert_eq!(fs::read_to_string(directory.path().join("moved")).unwrap(), "before\nbetween\n");
        assert_eq!(fs::read_to_string(&path).unwrap(), "after\n");
    }

    #[test]
    fn a_retry_after_a_failed_rotation_deletes_no_archive() {
        let directory = tempfile::tempdir().unwrap();
        let mut log = LogFile::open(&directory.path().join("log")).unwrap();
        // The archives were shifted, and the file itself could not be renamed.
        fs::write(log.numbered(2), "older\n").unwrap();
        fs::write(log.numbered(3), "oldest\n").unwrap();
        for line in [b"123456\n", b"abcdef\n"] {
            log.append(line, Bounds { max_bytes: 10, max_files: 4 }).unwrap();
        }
        let archives = [1, 2, 3].map(|number| fs::read_to_string(log.numbered(number)).unwrap());
        assert_eq!(archives, ["123456\n", "older\n", "oldest\n"]);
    }

    #[test]
    fn a_full_file_that_was_moved_is_not_rotated_again() {
        let directory = tempfile::tempdir().unwrap();
        let bounds = Bounds { max_bytes: 10, max_files: 2 };
        let mut log = LogFile::open(&directory.path().join("log")).unwrap();
        log.append(b"123456\n", bounds).unwrap();
        fs::rename(&log.path, log.numbered(1)).unwrap();
        log.append(b"abcdef\n", bounds).unwrap();
        assert_eq!(fs::read_to_string(log.numbered(1)).unwrap(), "123456\n");
        assert_eq!(fs::read_to_string(&log.path).unwrap(), "abcdef\n");
    }
}
