//! Journal replay at startup.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::format::{Header, RECORD_MAGIC, Record};
use super::{End, path};
use crate::data_id::DataId;
use crate::log_store::append_file::ALIGNMENT;
use crate::log_store::blocks::BLOCK;

/// Why a journal cannot be read.
#[derive(Debug, thiserror::Error)]
pub(in crate::log_store) enum ReadError {
    #[error("its journal cannot be read: {0}")]
    Io(#[from] io::Error),
    /// Neither file has a journal header.
    #[error("its journal is missing")]
    Missing,
    /// The journal belongs to another log.
    #[error("its journal belongs to log {0}")]
    Foreign(DataId),
    /// The journal was written by a newer binary.
    #[error("its journal has version {0}, which this binary does not support")]
    Version(u32),
    /// A record that was durable is missing or corrupt.
    #[error("record {0:#x} of its journal is damaged")]
    Damaged(u64),
    /// A file header is corrupt.
    #[error("the header of {} is damaged", .0.display())]
    Header(PathBuf),
    /// The database rejected a replayed record.
    #[error(transparent)]
    Database(#[from] rocksdb::Error),
}

/// Calls `each`, in order, for every record that is not known to be flushed. Some may already be in the database.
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
    // A file without records has the same `first` as its successor, so `follows` breaks the tie.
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

/// Whether any intact record shows that a record after `last` was durable.
fn says_that_more_was_synced(data: DataId, bytes: &[u8], last: u64) -> bool {
    let places = (BLOCK..bytes.len()).step_by(ALIGNMENT);
    let mut begin = places.filter(|at| bytes[*at..].starts_with(RECORD_MAGIC));
    begin.any(|at| Record::decode(data, &bytes[at..]).is_some_and(|record| record.synced > last))
}
