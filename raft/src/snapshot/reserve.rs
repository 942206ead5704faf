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
        self.admit_with(bytes, crate::disk_space::free_and_total)
    }

    fn admit_with(
        &mut self,
        bytes: usize,
        measure: impl FnOnce(&Path) -> Option<[u64; 2]>,
    ) -> io::Result<()> {
        self.unchecked += bytes;
        if self.unchecked < CHECK_BYTES {
            return Ok(());
        }
        self.unchecked = 0;
        let Some([free, total]) = measure(&self.path) else { return Ok(()) };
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_stop_at_the_reserve() {
        let admits = |bytes, free, total| {
            Reserve::beside(Path::new("")).admit_with(bytes, |_| Some([free, total])).is_ok()
        };
        assert_eq!(
            [CHECK_BYTES - 1, CHECK_BYTES, CHECK_BYTES + 1].map(|bytes| admits(bytes, 0, u64::MAX)),
            [true, false, false]
        );
        for (reserve, total) in [(RESERVE_BYTES, u64::MAX), (1000, 1000 * PARTS)] {
            let leaves = |rest| admits(CHECK_BYTES, CHECK_BYTES as u64 + rest, total);
            assert_eq!([reserve - 1, reserve, reserve + 1].map(leaves), [false, true, true]);
        }
    }
}
