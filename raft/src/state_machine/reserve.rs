//! Disk space that a snapshot leaves free. A snapshot can be retried, but the log must have room.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// The reserve, unless that is more than one part in [`PARTS`] of the file system.
const RESERVE_BYTES: u64 = 64 << 20;
const PARTS: u64 = 20;
/// Free space is measured again after this many bytes.
const CHECK_BYTES: usize = 1 << 20;

/// Guards the free space while one file is written.
pub(crate) struct Reserve {
    path: PathBuf,
    unchecked: usize,
}

impl Reserve {
    pub(crate) fn beside(path: &Path) -> Self {
        Self { path: path.to_owned(), unchecked: 0 }
    }

    /// Fails if this many more bytes would use the reserve.
    pub(crate) fn admit(&mut self, bytes: usize) -> io::Result<()> {
        self.unchecked += bytes;
        if self.unchecked < CHECK_BYTES {
            return Ok(());
        }
        self.unchecked = 0;
        let Some([free, total]) = crate::disk_space::free_and_total(&self.path) else { return Ok(()) };
        if free.saturating_sub(bytes as u64) >= RESERVE_BYTES.min(total / PARTS) {
            return Ok(());
        }
        let reason = format!("the disk is almost full: its last {free} bytes are reserved for the log");
        Err(io::Error::new(io::ErrorKind::StorageFull, reason))
    }
}

/// A writer that respects a [`Reserve`].
pub(crate) struct ReserveCheckingWriter<W>(pub(crate) W, pub(crate) Reserve);

impl<W: Write> Write for ReserveCheckingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.1.admit(bytes.len())?;
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}
