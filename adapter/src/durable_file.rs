//! Small files that are either the old or the new one after a crash, and survive it.

use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};

/// The ending of a file that is not finished yet; whoever owns the directory removes leftovers at start.
pub const UNFINISHED: &str = "tmp";

/// Replaces the file at `path` by one with these bytes. When this returns, a crash does not undo it; before, a crash
/// leaves what was there.
pub fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let unfinished = unfinished(path);
    let mut file = File::create(&unfinished)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    rename(&unfinished, path)
}

/// The name that a file has until it is finished.
pub fn unfinished(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".");
    name.push(UNFINISHED);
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

/// Has the system begin to put a large file on disk while it is written, and waits for nothing. All at once, at its end, it
/// would hold up every other write to that disk for seconds.
#[derive(Debug)]
pub struct WriteBack {
    begun: u64,
}

impl WriteBack {
    /// Bytes that are worth a call.
    const EVERY: u64 = 4 * 1024 * 1024;

    /// For what is written from here on.
    pub fn behind(begun: u64) -> Self {
        Self { begun }
    }

    /// The file is written up to here.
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

/// A large file that is put on disk while it is written.
#[derive(Debug)]
pub struct LargeFile {
    file: File,
    written: u64,
    write_back: WriteBack,
}

impl LargeFile {
    /// Makes a file, or one that is there empty.
    pub fn create(path: &Path) -> io::Result<Self> {
        Ok(Self { file: File::create(path)?, written: 0, write_back: WriteBack::behind(0) })
    }

    /// Puts the rest on disk; the file's length.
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
