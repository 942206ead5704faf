//! A file of a header block and records, written in whole blocks over what it held before.
//!
//! Syncing a file that grows also makes the file system record its new length. These files are reused or preallocated
//! and bypass the page cache, so a durable append is one system call and takes about half the time.
//!
//! A block that is written again keeps its bytes and gains more after them. A write cut short by a power failure leaves
//! either the old or the new bytes in each sector, so earlier records are safe.

use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::LazyLock;

use adapter::error::is_disk_full;
use bytes::Bytes;
use nix::fcntl::OFlag;

use super::blocks::{BLOCK, Blocks};
use crate::disk_space;

/// Records begin at multiples of this.
pub(super) const ALIGNMENT: usize = 8;
/// A new file is preallocated by writing this many zeros at a time.
const STEP: usize = 1024 * 1024;
static ZEROS: LazyLock<Bytes> = LazyLock::new(|| Blocks::zeros(STEP).into_bytes());
/// For records that average this size, writing zeros first costs more than growing the file with each.
const LARGE_RECORD: usize = 64 * 1024;
/// The buffer capacity retained between records.
const KEEP_BYTES: usize = 1024 * 1024;

#[derive(Debug)]
pub(super) struct AppendFile {
    file: File,
    /// Whether each record is durable when it has been appended.
    syncs: bool,
    /// The length of the file.
    allocated: u64,
    /// The bytes from [`Self::at`] on.
    tail: Blocks,
    /// Where the last block that is not full begins.
    at: u64,
    /// The moving average of the records' sizes.
    average: usize,
}

impl AppendFile {
    /// Durably writes the header block of a new or reused file that is full at `size` bytes. The old content after it
    /// stays until it is overwritten. The caller syncs the directory.
    pub(super) fn start(path: &Path, mut header: Blocks, size: usize, syncs: bool) -> io::Result<Self> {
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(false).mode(0o600);
        let flags = if syncs { OFlag::O_DSYNC } else { OFlag::empty() };
        let (file, length) = disk_space::retry(|| {
            with_open(path, &options, flags, syncs, |file| {
                let length = file.metadata()?.len();
                file.write_all_at(header.whole(), 0)?;
                Ok((file, length))
            })
        })?;
        // A huge record can leave the file oversized. Truncate it only now that the new header has invalidated the old
        // content.
        let is_too_long = length > 2 * size as u64;
        if is_too_long {
            file.set_len(BLOCK as u64)?;
        }
        if !syncs {
            file.sync_data()?;
        }
        let blocks = if is_too_long { 1 } else { (length / BLOCK as u64).max(1) };
        let (allocated, tail) = (blocks * BLOCK as u64, Blocks::with_capacity(KEEP_BYTES));
        Ok(Self { file, syncs, allocated, tail, at: BLOCK as u64, average: 0 })
    }

    /// Carries over the average record size from the previous file.
    pub(super) fn after(self, previous: &Self) -> Self {
        Self { average: previous.average, ..self }
    }

    /// Whether the file holds only the header, which means that it may be newly created.
    pub(super) fn is_bare(&self) -> bool {
        self.allocated <= BLOCK as u64
    }

    /// Where the next record begins.
    pub(super) fn end(&self) -> u64 {
        self.at + self.tail.len() as u64
    }

    /// Whether a record fits into a file of `size` bytes. The first one always does.
    pub(super) fn has_room(&self, bytes: usize, size: usize) -> bool {
        self.end() == BLOCK as u64 || self.end() + bytes as u64 <= size as u64
    }

    /// Appends the parts of one record, padded to [`ALIGNMENT`].
    pub(super) fn append(&mut self, parts: &[&[u8]]) -> io::Result<()> {
        let before = self.tail.len();
        parts.iter().for_each(|part| self.tail.extend(part));
        let end = self.tail.len().next_multiple_of(ALIGNMENT);
        self.tail.extend(&[0; ALIGNMENT][..end - self.tail.len()]);
        self.average = (7 * self.average + (end - before)) / 8;
        self.allocate(self.at + end.next_multiple_of(BLOCK) as u64)?;
        disk_space::retry(|| self.file.write_all_at(self.tail.whole(), self.at))?;
        let full = end / BLOCK * BLOCK;
        self.tail.keep(full, end, KEEP_BYTES);
        self.at += full as u64;
        Ok(())
    }

    /// Makes everything appended durable.
    pub(super) fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    /// Preallocates a file that ends before `end`, unless records are large.
    fn allocate(&mut self, end: u64) -> io::Result<()> {
        if !self.syncs || end <= self.allocated {
            return Ok(());
        }
        let start = std::mem::replace(&mut self.allocated, end);
        if self.average < LARGE_RECORD && end - start < STEP as u64 {
            match self.file.write_all_at(&ZEROS, start) {
                Ok(()) => self.allocated = start + STEP as u64,
                // Take exactly one step of the disk reserve. Another program would take any part that is left.
                Err(error) if is_disk_full(&error) => {
                    let mut zeros = Blocks::zeros(disk_space::STEP_BYTES as usize);
                    disk_space::retry(|| self.file.write_all_at(zeros.whole(), start))?;
                    self.allocated = end.max(start + disk_space::STEP_BYTES);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

/// Opens a file and uses it. If `direct`, it bypasses the page cache where the file system allows that.
pub(super) fn with_open<T>(
    path: &Path,
    options: &OpenOptions,
    flags: OFlag,
    direct: bool,
    mut work: impl FnMut(File) -> io::Result<T>,
) -> io::Result<T> {
    let mut attempt =
        |flags: OFlag| options.clone().custom_flags(flags.bits()).open(path).and_then(&mut work);
    if direct {
        match attempt(flags | OFlag::O_DIRECT) {
            Err(error) if error.kind() == ErrorKind::InvalidInput => {}
            done => return done,
        }
    }
    attempt(flags)
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn records_around_each_buffer_and_preallocation_limit_are_stored_intact() {
        // The first record contributes an eighth of its size to the moving average.
        for limit in [BLOCK, 8 * LARGE_RECORD, STEP, KEEP_BYTES + BLOCK] {
            for size in [limit - ALIGNMENT, limit - 1, limit, limit + 1] {
                let directory = tempfile::tempdir().unwrap();
                let path = directory.path().join("file");
                let mut file = AppendFile::start(&path, Blocks::zeros(BLOCK), STEP, true).unwrap();
                let mut expected = vec![0; BLOCK];
                for record in [vec![1; size], vec![2; 5], vec![3; size]] {
                    file.append(&[&record]).unwrap();
                    expected.extend(record);
                    expected.resize(expected.len().next_multiple_of(ALIGNMENT), 0);
                }
                assert_eq!(file.end(), expected.len() as u64);
                assert!(std::fs::read(&path).unwrap().starts_with(&expected), "{size} bytes");
            }
        }
    }

    #[test]
    fn a_reused_file_is_truncated_only_above_the_limit_of_twice_its_size() {
        let (directory, size) = (tempfile::tempdir().unwrap(), 4 * BLOCK);
        let path = directory.path().join("file");
        for length in 2 * size - 1..=2 * size + 1 {
            std::fs::write(&path, vec![1; length]).unwrap();
            AppendFile::start(&path, Blocks::zeros(BLOCK), size, false).unwrap();
            assert_eq!(std::fs::read(&path).unwrap().len(), if length > 2 * size { BLOCK } else { length });
        }
    }
}
