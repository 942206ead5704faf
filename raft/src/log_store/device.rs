//! Where the log is stored: in [files](super::disk), or on a simulated disk.

use std::ops::Range;
use std::path::Path;

use super::error::OpenError;
use super::extent::HighWaterMark;
use crate::data_id::DataId;
use crate::task::boxed::Boxed;
use crate::types::{Entry, LogId, Vote};

/// An open log. One writer and any number of readers use it at the same time. Calls may block.
pub trait Device: Send + Sync {
    /// The log's directory.
    fn path(&self) -> &Path;

    /// Records the log's data ID, makes its content durable, and checks that it is writable.
    fn claim(&self, data: DataId) -> Result<(), OpenError>;

    /// Writes changes; a crash keeps a prefix of them. With `sync`, they are durable on completion, as is everything
    /// written before.
    fn write(&self, changes: &[Change<'_>], sync: bool) -> DiskResult<()>;

    /// Makes everything written durable on completion.
    fn sync(&self) -> DiskResult<()>;

    /// The completion of the last write or sync. `None` if it was complete when the call returned, which is always
    /// so outside a simulation.
    fn completion(&self) -> Option<Boxed<'static, ()>> {
        None
    }

    /// Reads entries from `indexes` in order: the first, and more while their bytes are at most `max_bytes`. Missing
    /// indexes are skipped.
    fn read(&self, indexes: Range<u64>, max_bytes: usize) -> DiskResult<Vec<Entry>>;

    /// Frees the space of the entries whose purge is durable.
    fn drop_purged_files(&self) -> DiskResult<()> {
        Ok(())
    }

    /// Sets whether [`Self::drop_purged_files`] keeps files for reuse.
    fn keep_spare_files(&self, _keeps: bool) {}

    /// The free space, if it is known.
    fn free_bytes(&self) -> Option<u64> {
        None
    }
}

/// The state of a log when it is opened.
#[derive(Debug, Default)]
pub struct Recovered {
    /// The log's data ID. `None` for a new log.
    pub data: Option<DataId>,
    /// The last vote.
    pub vote: Option<Vote>,
    /// The last entry that is known to be committed.
    pub committed: Option<LogId>,
    /// The last purged entry.
    pub purged: Option<LogId>,
    /// The last entry, or else the last purged one.
    pub last: Option<LogId>,
    /// The approximate size of the entries.
    pub bytes: u64,
}

impl Recovered {
    /// The log's end index and vote.
    pub(super) fn reach(&self) -> HighWaterMark {
        HighWaterMark { end: self.last.map_or(0, |last| last.index + 1), vote: self.vote }
    }
}

/// One change of the log.
pub enum Change<'a> {
    /// Adds entries.
    Append(&'a [Entry]),
    /// Sets the vote.
    Vote(Vote),
    /// Sets the last committed entry.
    Committed(LogId),
    /// Removes the entries from this index on.
    Truncate(u64),
    /// Removes the entries up to and including this one.
    Purge(LogId),
}

/// Why an operation has failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum DiskError {
    /// A stored entry cannot be decoded, or has the wrong index.
    #[error("entry {index}: {reason}")]
    Entry {
        /// The index at which the entry is stored.
        index: u64,
        /// A description of the corruption.
        reason: String,
    },
    /// The segments cannot be written.
    #[error("its segments cannot be written: {0}")]
    Segments(String),
    /// The log is not claimed yet, or an earlier write failed.
    #[error("an earlier write has failed, or the log is not claimed yet")]
    Unusable,
    /// The extent file cannot be written.
    #[error("its extent file cannot be written: {0}")]
    Extent(String),
    /// An I/O error prevented a read. The file is not necessarily corrupt.
    #[error("{0}")]
    Unreadable(String),
}

impl DiskError {
    /// Whether the log holds something other than what was written.
    pub(crate) fn is_corruption(&self) -> bool {
        matches!(self, Self::Entry { .. })
    }
}

/// The result of an operation.
pub type DiskResult<T> = Result<T, DiskError>;
