//! Reading a journal again.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::form::{Header, RECORD_MAGIC, Record};
use super::{End, path};
use crate::data_dir::data_id::DataId;
use crate::log_store::append_file::ALIGNMENT;
use crate::log_store::blocks::BLOCK;

/// Why a journal cannot be read.
#[derive(Debug, thiserror::Error)]
pub(in crate::log_store) enum ReadError {
    /// The system says so.
    #[error("its journal cannot be read: {0}")]
    Io(#[from] io::Error),
    /// None of the two files is one.
    #[error("its journal is missing")]
    Missing,
    /// It belongs to another log.
    #[error("its journal belongs to log {0}")]
    Foreign(DataId),
    /// A newer program has written it.
    #[error("its journal has version {0}, which this binary does not support")]
    Version(u32),
    /// A record that was on disk is not there any more.
    #[error("record {0:#x} of its journal is damaged")]
    Damaged(u64),
    /// What is known of a file itself is not there any more.
    #[error("the header of {} is damaged", .0.display())]
    Header(PathBuf),
    /// The database does not take what is there.
    #[error(transparent)]
    Database(#[from] rocksdb::Error),
}

/// Gives `each` the contents that may not be in the database's files yet, in order; some may be there already.
pub(in crate::log_store) fn replay(
    directory: &Path,
    data: DataId,
    mut each: impl FnMut(&[u8]) -> Result<(), rocksdb::Error>,
) -> Result<End, ReadError> {
    let mut files = Vec::new();
    for which in 0..2 {
        let path = path(directory, which);
        match std::fs::read(&path) {
            Ok(bytes) => files.extend(Header::decode(&path, &bytes)?.map(|header| (which, header, bytes))),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error.into()),
        }
    }
    // Where nothing was written to a file, the next one begins with the same number.
    files.sort_by_key(|(_, header, _)| (header.first, header.follows));
    if let Some((_, header, _)) = files.iter().find(|(_, header, _)| header.data != data) {
        return Err(ReadError::Foreign(header.data));
    }
    let Some((which, newest, _)) = files.last() else { return Err(ReadError::Missing) };
    let mut end = End { last: newest.kept, which: *which };
    for (_, header, bytes) in &files {
        if end.last < header.follows {
            return Err(ReadError::Damaged(end.last + 1));
        }
        let (mut next, mut at) = (header.first, BLOCK);
        while let Some(record) = bytes.get(at..).and_then(|bytes| Record::decode(data, bytes))
            && record.number == next
        {
            if next > newest.kept {
                each(record.content)?;
            }
            next += 1;
            at += Record::room(record.content.len());
        }
        end.last = end.last.max(next - 1);
    }
    if files.iter().any(|(_, _, bytes)| says_that_more_was_synced(data, bytes, end.last)) {
        return Err(ReadError::Damaged(end.last + 1));
    }
    Ok(end)
}

/// Whether there is a record that says that something behind `last` was on disk.
fn says_that_more_was_synced(data: DataId, bytes: &[u8], last: u64) -> bool {
    let places = (BLOCK..bytes.len()).step_by(ALIGNMENT);
    let mut begin = places.filter(|at| bytes[*at..].starts_with(RECORD_MAGIC));
    begin.any(|at| Record::decode(data, &bytes[at..]).is_some_and(|record| record.synced > last))
}
