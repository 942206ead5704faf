//! Changes to the log of a stopped node. They do not update the in-memory state, so the log must be closed afterwards.

use super::LogStore;
use super::device::{Change, DiskError, DiskResult};
use super::extent::HighWaterMark;
use crate::types::{Entry, LogId, Vote};

impl LogStore {
    /// Adds an entry and sets the vote, durably.
    pub(crate) fn append_offline(&self, entry: &Entry, vote: &Vote) -> DiskResult<()> {
        // Write the vote first: an entry must never be stored without the vote of its term.
        self.shared.disk.write(&[Change::Vote(*vote), Change::Append(std::slice::from_ref(entry))], true)?;
        self.extend_offline(HighWaterMark { end: entry.log_id.index + 1, vote: Some(*vote) })
    }

    /// Durably lowers the committed log ID to the end of a truncated log.
    pub(crate) fn commit_offline(&self, last: LogId) -> DiskResult<()> {
        self.shared.disk.write(&[Change::Committed(last)], true)
    }

    /// Durably discards all entries, so that the log ends at `by`, a snapshot's last entry.
    pub(crate) fn replace_offline(&self, by: LogId) -> DiskResult<()> {
        let reach = HighWaterMark { end: by.index + 1, vote: self.current_vote() };
        let known = self.shared.extent().reach();
        if reach.end < known.end {
            self.extend_offline(HighWaterMark { vote: known.vote, ..reach })?;
        }
        self.shared.disk.write(&[Change::Truncate(reach.end), Change::Purge(by)], true)?;
        self.extend_offline(HighWaterMark { vote: known.vote, ..reach })
    }

    fn extend_offline(&self, reach: HighWaterMark) -> DiskResult<()> {
        let mut extent = self.shared.extent();
        extent.set(reach).and_then(|()| extent.sync()).map_err(|error| DiskError::Extent(error.to_string()))
    }
}
