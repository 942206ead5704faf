//! The write-ahead journal of the RocksDB log layout: two files that are used alternately.
//!
//! [`super::database`] writes each record to one of these [files](super::append_file) and then to the memtables. When a
//! file is full, the memtables are flushed while writes continue in the other file.
//!
//! ```text
//! file   := header, padded to 4096 bytes | record*
//! header := "KRJL" | version u32 | data id u128 | first u64 | follows u64 | kept u64 | CRC-32C of the preceding fields
//! record := "KRjr" | length u32 | number u64 | synced u64 | CRC-32C of the data id, preceding fields and content
//!           | content | zeros up to a multiple of 8
//! ```
//! Little-endian. `first` is the number of the file's first record, and `follows` that of the record before it. Records
//! up to `kept` have been flushed. Numbers are consecutive, but skip ahead each time the log is opened, so stale file
//! content or a discarded tail is never mistaken for the next record.
//!
//! **Only writes interrupted by a crash may be discarded.** Each record stores the number of the last record that was
//! durable when it was written (`synced`). If an invalid record is covered by another record's `synced`, the log is
//! corrupt. Otherwise it is a torn tail.

mod format;
mod replay;

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use adapter::durable_file;

use self::format::{Header, Record};
pub(super) use self::replay::{ReadError, replay};
use super::append_file::AppendFile;
use crate::data_id::DataId;

/// The path of journal file 0 or 1.
pub(super) fn path(directory: &Path, which: usize) -> PathBuf {
    directory.join(format!("journal-{which}"))
}

/// The end of a journal, as found by replay.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct End {
    /// The number of the last record.
    last: u64,
    /// The file that was being written.
    which: usize,
}

/// A journal that is open for writing.
#[derive(Debug)]
pub(super) struct Journal {
    directory: PathBuf,
    data: DataId,
    /// Whether each append is durable on return.
    syncs: bool,
    /// The bytes at which a file is full.
    size: usize,
    which: usize,
    file: AppendFile,
    last: u64,
    synced: u64,
}

impl Journal {
    /// Creates a journal, or resumes one after `end`, up to which all records must have been flushed. With `syncs`, a
    /// record is durable when [`Self::append`] returns; otherwise after the next [`Self::sync`].
    pub(super) fn begin(
        directory: &Path,
        data: DataId,
        end: Option<End>,
        size: usize,
        syncs: bool,
    ) -> io::Result<Self> {
        let End { last, which } = end.unwrap_or(End { last: 0, which: 1 });
        let which = 1 - which;
        let header = Header { data, first: after_gap(last), follows: last, kept: last };
        let file = AppendFile::start(&path(directory, which), header.encode(), size, syncs)?;
        durable_file::sync_directory(directory)?;
        Ok(Self {
            directory: directory.to_owned(),
            data,
            syncs,
            size,
            which,
            file,
            last: header.first - 1,
            synced: header.first - 1,
        })
    }

    /// The number of the last record.
    pub(super) fn last(&self) -> u64 {
        self.last
    }

    /// Whether a record with `bytes` of content fits in the current file. A file's first record always fits.
    pub(super) fn has_room(&self, bytes: usize) -> bool {
        self.file.has_room(Record::room(bytes), self.size)
    }

    /// Rotates to the other file. `kept` is the last flushed record, and must cover all records in the file being
    /// reused.
    pub(super) fn turn(&mut self, kept: u64) -> io::Result<()> {
        self.sync()?;
        let which = 1 - self.which;
        let header = Header { data: self.data, first: self.last + 1, follows: self.last, kept };
        self.file = AppendFile::start(&path(&self.directory, which), header.encode(), self.size, self.syncs)?;
        if self.file.is_bare() {
            durable_file::sync_directory(&self.directory)?;
        }
        self.which = which;
        Ok(())
    }

    pub(super) fn append(&mut self, content: &[u8]) -> io::Result<()> {
        if u32::try_from(content.len()).is_err() {
            return Err(io::Error::new(ErrorKind::InvalidInput, "a record cannot exceed 4 GiB"));
        }
        let record = Record { number: self.last + 1, synced: self.synced, content };
        self.file.append(&[&record.head(self.data), content])?;
        self.last += 1;
        if self.syncs {
            self.synced = self.last;
        }
        Ok(())
    }

    /// Makes all appended records durable.
    pub(super) fn sync(&mut self) -> io::Result<()> {
        if self.synced < self.last {
            self.file.sync()?;
            self.synced = self.last;
        }
        Ok(())
    }
}

/// A record number above any that an earlier process may have used after `last`.
fn after_gap(last: u64) -> u64 {
    ((last >> 32) + 1) << 32
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test fails by panicking")]
mod tests {
    use super::format::HEAD_BYTES;
    use super::*;
    use crate::log_store::blocks::BLOCK;

    const DATA: DataId = DataId(5);
    const SIZE: usize = 64 * 1024;

    fn content(number: u64) -> Vec<u8> {
        let length = if number.is_multiple_of(97) { 3 * SIZE } else { number as usize * 7919 % 6000 };
        (0..length).map(|at| (at as u64 * 31 + number) as u8).collect()
    }

    /// Replays the journal and returns its end and its records' contents.
    fn read(directory: &Path) -> Result<(End, Vec<Vec<u8>>), ReadError> {
        let mut found = Vec::new();
        let end = replay(directory, DATA, |content| {
            found.push(content.to_vec());
            Ok(())
        })?;
        Ok((end, found))
    }

    #[test]
    fn unflushed_records_are_replayed_in_order_across_reopens() {
        for syncs in [true, false] {
            let directory = tempfile::tempdir().unwrap();
            let (mut end, mut next) = (None, 0);
            for _ in 0..4 {
                let mut journal = Journal::begin(directory.path(), DATA, end, SIZE, syncs).unwrap();
                // Model a database that has flushed the records written before the previous rotation.
                let (mut since, mut before) = (next, next);
                let mut kept = journal.last();
                for _ in 0..150 {
                    let content = content(next);
                    if !journal.has_room(content.len()) {
                        let last = journal.last();
                        journal.turn(kept).unwrap();
                        (kept, since, before) = (last, before, next);
                    }
                    journal.append(&content).unwrap();
                    next += 1;
                }
                let (found, contents) = read(directory.path()).unwrap();
                assert_eq!(found.last, journal.last());
                assert!(contents == (since..next).map(content).collect::<Vec<_>>(), "{since} to {next}");
                // Reopen without appending anything.
                end = Some(found);
                let mut journal = Journal::begin(directory.path(), DATA, end, SIZE, syncs).unwrap();
                journal.turn(journal.last()).unwrap();
                let (found, contents) = read(directory.path()).unwrap();
                assert!(contents.is_empty());
                end = Some(found);
            }
        }
    }

    #[test]
    fn a_discarded_tail_is_never_replayed_and_synced_records_are_never_discarded() {
        let directory = tempfile::tempdir().unwrap();
        let mut journal = Journal::begin(directory.path(), DATA, None, SIZE, false).unwrap();
        let records: Vec<Vec<u8>> = (0..6).map(|number| vec![b'a' + number; 100]).collect();
        records.iter().for_each(|content| journal.append(content).unwrap());
        let file = path(directory.path(), journal.which);
        let whole = std::fs::read(&file).unwrap();
        // The third record is torn and later ones are intact, which is possible because nothing was synced.
        let third = BLOCK + 2 * Record::room(100) + HEAD_BYTES;
        let mut torn = whole.clone();
        torn[third] ^= 1;
        std::fs::write(&file, &torn).unwrap();
        let (end, found) = read(directory.path()).unwrap();
        assert_eq!(found, records[..2]);
        // Write new records of the same length to both files.
        let mut journal = Journal::begin(directory.path(), DATA, Some(end), SIZE, false).unwrap();
        journal.append(&[b'x'; 100]).unwrap();
        journal.turn(journal.last()).unwrap();
        journal.append(&[b'y'; 100]).unwrap();
        assert_eq!(read(directory.path()).unwrap().1, [[b'y'; 100]]);
        // The same corruption is an error if each record was synced before the next.
        let directory = tempfile::tempdir().unwrap();
        let mut journal = Journal::begin(directory.path(), DATA, None, SIZE, true).unwrap();
        records.iter().for_each(|content| journal.append(content).unwrap());
        let file = path(directory.path(), journal.which);
        let mut damaged = std::fs::read(&file).unwrap();
        damaged[third] ^= 1;
        std::fs::write(&file, &damaged).unwrap();
        let third = journal.last() - 3;
        assert!(matches!(read(directory.path()), Err(ReadError::Damaged(number)) if number == third));
        std::fs::write(&file, &whole[..100]).unwrap();
        assert_eq!(read(directory.path()).unwrap().1.len(), 0);
        std::fs::write(&file, &whole[1..]).unwrap();
        assert!(matches!(read(directory.path()), Err(ReadError::Header(_))));
    }
}
