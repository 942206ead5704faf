//! Crash-safe file operations: atomic replacement, directory syncs and incremental writeback.

use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};

/// The extension of temporary files. The directory's owner removes leftovers at startup.
pub const TEMP_EXTENSION: &str = "tmp";

/// Replaces the file at `path` atomically and durably. A crash leaves either the old or the new content.
pub fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let unfinished = unfinished(path);
    let mut file = File::create(&unfinished)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    rename(&unfinished, path)
}

/// The temporary path under which `path` is written.
pub fn unfinished(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".");
    name.push(TEMP_EXTENSION);
    PathBuf::from(name)
}

/// Renames a file that is synced already, durably.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    std::fs::rename(from, to)?;
    to.parent().map_or(Ok(()), sync_directory)
}

/// Durably creates a directory and its missing ancestors.
pub fn create_directory(path: &Path) -> io::Result<()> {
    let Some(parent) = path.parent() else { return Ok(()) };
    if !path.exists() {
        create_directory(parent)?;
    }
    std::fs::create_dir_all(path)?;
    // An existing directory is synced too: the process that created it may have crashed at this point.
    sync_directory(parent).or_else(|error| match error.kind() {
        // The parent of a data directory may be unreadable, or on a read-only image.
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem | ErrorKind::InvalidInput => Ok(()),
        _ => Err(error),
    })
}

/// Makes the names in a directory durable.
pub fn sync_directory(directory: &Path) -> io::Result<()> {
    // The parent of a bare file name is the empty path.
    let directory = if directory.as_os_str().is_empty() { Path::new(".") } else { directory };
    File::open(directory)?.sync_all()
}

/// Starts asynchronous writeback of a large file while it is being written. A single sync at the end would stall all
/// other writes to the disk for seconds.
#[derive(Debug)]
pub struct WriteBack {
    begun: u64,
}

impl WriteBack {
    /// The minimum number of bytes per writeback hint.
    const EVERY: u64 = 4 * 1024 * 1024;

    /// Starts tracking at the file offset `begun`.
    pub fn behind(begun: u64) -> Self {
        Self { begun }
    }

    /// Reports that the file has been written up to the offset `upto`.
    pub fn reached(&mut self, file: impl AsFd, upto: u64) {
        let length = upto.saturating_sub(self.begun);
        if length >= Self::EVERY {
            // It is a hint: nothing depends on it.
            let advice = PosixFadviseAdvice::POSIX_FADV_DONTNEED;
            let _ = posix_fadvise(file, self.begun as i64, length as i64, advice);
            self.begun = upto;
        }
    }
}

/// A large file with incremental writeback.
#[derive(Debug)]
pub struct LargeFile {
    file: File,
    written: u64,
    write_back: WriteBack,
}

impl LargeFile {
    /// Creates or truncates a file.
    pub fn create(path: &Path) -> io::Result<Self> {
        Ok(Self { file: File::create(path)?, written: 0, write_back: WriteBack::behind(0) })
    }

    /// Syncs the file and returns its length.
    pub fn finish(&self) -> io::Result<u64> {
        self.file.sync_all()?;
        Ok(self.written)
    }
}

impl Write for LargeFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.file.write(bytes)?;
        self.written += written as u64;
        self.write_back.reached(&self.file, self.written);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writeback_starts_at_its_threshold() {
        let (file, every) = (tempfile::tempfile().unwrap(), WriteBack::EVERY);
        for (written, started) in [(every - 1, 0), (every, every), (every + 1, every + 1)] {
            let mut write_back = WriteBack::behind(7);
            write_back.reached(&file, 7 + written);
            assert_eq!(write_back.begun, 7 + started);
        }
    }
}
