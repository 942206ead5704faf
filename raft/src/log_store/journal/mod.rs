//! What was written to the log last, in two files that are written in turns.
//!
//! [`super::database`] writes a record to one of these [files](super::append_file), then gives it to the database, which keeps it in
//! memory. When a file is full, the database puts everything in files of its own while the other file is written.
//!
//! ```text
//! file   := header, filled up to 4096 bytes | record*
//! header := "KRJL" | version u32 | data id u128 | first u64 | follows u64 | kept u64 | CRC-32C of all before
//! record := "KRjr" | length u32 | number u64 | synced u64 | CRC-32C of the data id, of all before and of the content
//!           | content | zeros up to a multiple of 8
//! ```
//! Little-endian. `first` is the number of the file's first record and `follows` that of the last one before it; records up
//! to `kept` are in the database's files. Numbers grow by one, and each time that the log is opened they go on behind a
//! gap, so what a file had before, or what was given up at its end, is never taken for what comes next.
//!
//! **What was being written when the machine went down may go; anything else must not be passed over.** Each record says
//! up to which number all was on disk when it was written (`synced`). So if one is damaged, and another says that it was on
//! disk, the log is damaged; else it was the last one.

mod form;
mod replay;

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use adapter::durable_file;

use self::form::{Header, Record};
pub(super) use self::replay::{ReadError, replay};
use super::append_file::AppendFile;
use crate::data_dir::data_id::DataId;

/// Where the files are.
pub(super) fn path(directory: &Path, which: usize) -> PathBuf {
    directory.join(format!("journal-{which}"))
}

/// How far a journal was when it was read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct End {
    /// The number of the last record.
    last: u64,
    /// The file that it is in.
    which: usize,
}

/// A journal that is written to.
#[derive(Debug)]
pub(super) struct Journal {
    directory: PathBuf,
    data: DataId,
    /// Whether each record is on disk when it was written.
    syncs: bool,
    /// The bytes at which a file is full.
    size: usize,
    which: usize,
    file: AppendFile,
    last: u64,
    synced: u64,
}

impl Journal {
    /// Begins a new one, or goes on behind `end`, up to which everything is in the database's files. With `syncs`, a record
    /// is on disk when [`Self::append`] returns; without, it is behind the next [`Self::sync`].
    pub(super) fn begin(
        directory: &Path,
        data: DataId,
        end: Option<End>,
        size: usize,
        syncs: bool,
    ) -> io::Result<Self> {
        let End { last, which } = end.unwrap_or(End { last: 0, which: 1 });
        let which = 1 - which;
        let header = Header { data, first: behind_a_gap(last), follows: last, kept: last };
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

    /// Whether the file has room for a content of so many bytes. The first one always has.
    pub(super) fn has_room(&self, bytes: usize) -> bool {
        self.file.has_room(Record::room(bytes), self.size)
    }

    /// Goes on in the other file, where records up to `kept` are in the database's files, and so all that this one has.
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

    /// Adds a record.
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

    /// Puts on disk what is not there yet.
    pub(super) fn sync(&mut self) -> io::Result<()> {
        if self.synced < self.last {
            self.file.sync()?;
            self.synced = self.last;
        }
        Ok(())
    }
}

/// The number after those that an earlier process may have used behind `last`.
fn behind_a_gap(last: u64) -> u64 {
    ((last >> 32) + 1) << 32
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test fails by panicking")]
mod tests {
    use super::form::HEAD_BYTES;
    use super::*;
    use crate::log_store::blocks::BLOCK;

    const DATA: DataId = DataId(5);
    const SIZE: usize = 64 * 1024;

    fn content(number: u64) -> Vec<u8> {
        let length = if number.is_multiple_of(97) { 3 * SIZE } else { number as usize * 7919 % 6000 };
        (0..length).map(|at| (at as u64 * 31 + number) as u8).collect()
    }

    /// What is read again, by number.
    fn read(directory: &Path) -> Result<(End, Vec<Vec<u8>>), ReadError> {
        let mut found = Vec::new();
        let end = replay(directory, DATA, |content| {
            found.push(content.to_vec());
            Ok(())
        })?;
        Ok((end, found))
    }

    #[test]
    fn what_was_appended_and_may_not_be_kept_is_read_again_in_order_however_often_it_is_opened() {
        for syncs in [true, false] {
            let directory = tempfile::tempdir().unwrap();
            let (mut end, mut next) = (None, 0);
            for _ in 0..4 {
                let mut journal = Journal::begin(directory.path(), DATA, end, SIZE, syncs).unwrap();
                // Of what is behind these, the database has put in files what was there before the last turn.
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
                // Once nothing is appended in between.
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
    fn what_was_given_up_is_not_taken_for_what_comes_next_and_what_was_synced_is_not_given_up() {
        let directory = tempfile::tempdir().unwrap();
        let mut journal = Journal::begin(directory.path(), DATA, None, SIZE, false).unwrap();
        let records: Vec<Vec<u8>> = (0..6).map(|number| vec![b'a' + number; 100]).collect();
        records.iter().for_each(|content| journal.append(content).unwrap());
        let file = path(directory.path(), journal.which);
        let whole = std::fs::read(&file).unwrap();
        // The third one has not arrived, and those behind it have: nothing was synced.
        let third = BLOCK + 2 * Record::room(100) + HEAD_BYTES;
        let mut torn = whole.clone();
        torn[third] ^= 1;
        std::fs::write(&file, &torn).unwrap();
        let (end, found) = read(directory.path()).unwrap();
        assert_eq!(found, records[..2]);
        // Another one of the same length comes into its place, in either file.
        let mut journal = Journal::begin(directory.path(), DATA, Some(end), SIZE, false).unwrap();
        journal.append(&[b'x'; 100]).unwrap();
        journal.turn(journal.last()).unwrap();
        journal.append(&[b'y'; 100]).unwrap();
        assert_eq!(read(directory.path()).unwrap().1, [[b'y'; 100]]);
        // The same where each was on disk before the next one.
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
