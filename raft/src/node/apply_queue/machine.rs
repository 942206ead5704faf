//! The end of the apply queue that the state machine drains.

use std::collections::VecDeque;
use std::sync::Arc;

use openraft::storage::RaftStateMachine;
use openraft::{OptionalSend, RaftLogReader, Snapshot, SnapshotMeta};

use super::{Queued, batch_bytes, is_placeholder, missing};
use crate::TypeConfig;
use crate::log_store::LogReader;
use crate::types::{Entry, LogId, NodeId, Peer, Replies, SnapshotFile, StorageError, StoredMembership};

/// Fewer waiting entries are not applied ahead. That is usual on a leader, whose replies should not wait for later writes.
pub(super) const MIN_AHEAD: u64 = 4;
/// The most entries that are applied ahead.
pub(super) const MAX_AHEAD: u64 = 1024;

/// A state machine that loads the entries behind placeholders, and applies waiting entries ahead.
pub(in crate::node) struct LoadingMachine<M> {
    machine: M,
    log: LogReader,
    queued: Arc<Queued>,
    /// The index of an entry that was purged while its placeholder waited. openraft purges unapplied entries only after
    /// it has queued a snapshot that contains them, so everything up to that snapshot is skipped.
    gap: Option<u64>,
    /// The replies to the next entries of the queue, which have been applied ahead.
    ahead: VecDeque<Replies>,
}

impl<M> LoadingMachine<M> {
    pub(super) fn new(machine: M, log: LogReader, queued: Arc<Queued>) -> Self {
        Self { machine, log, queued, gap: None, ahead: VecDeque::new() }
    }
}

impl<M: RaftStateMachine<TypeConfig>> LoadingMachine<M> {
    /// Applies entries in one call with some of those that wait directly behind them.
    async fn apply_ahead(&mut self, mut entries: Vec<Entry>) -> Result<Vec<Replies>, StorageError> {
        let (count, last) = (entries.len(), entries.last().map_or(u64::MAX, |last| last.log_id.index));
        let waiting = self.queued.count_after(last).min(MAX_AHEAD);
        if waiting >= MIN_AHEAD {
            entries.extend(self.log.limited_get_log_entries(last + 1, last + 1 + waiting).await?);
        }
        let mut replies = self.machine.apply(entries).await?;
        self.ahead.extend(replies.drain(count..));
        Ok(replies)
    }
}

impl<M: RaftStateMachine<TypeConfig>> RaftStateMachine<TypeConfig> for LoadingMachine<M> {
    type SnapshotBuilder = M::SnapshotBuilder;

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<Replies>, StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut entries = Vec::from_iter(entries);
        let (count, end) = (entries.len(), entries.last().map_or(0, |last| last.log_id.index + 1));
        let present = entries.iter().position(is_placeholder).unwrap_or(count);
        let (bytes, applied) = (batch_bytes(&entries[..present]), self.ahead.len().min(count));
        let mut next = end - (count - present.max(applied)) as u64;
        if present < count {
            entries.truncate(present);
            entries.shrink_to_fit();
        }
        entries.drain(..applied.min(present));
        let mut replies = Vec::from_iter(self.ahead.drain(..applied));
        if self.gap.is_none() && !entries.is_empty() {
            let more = if next == end {
                self.apply_ahead(entries).await?
            } else {
                self.machine.apply(entries).await?
            };
            replies.extend(more);
        }
        self.queued.remove(bytes);
        while next < end && self.gap.is_none() {
            let loaded = self.log.limited_get_log_entries(next, end).await?;
            match loaded.last() {
                Some(last) => next = last.log_id.index + 1,
                None => self.gap = Some(next),
            }
            replies.extend(self.machine.apply(loaded).await?);
        }
        if let Some(gap) = self.gap {
            if end > self.log.first_index() {
                return Err(missing(gap));
            }
            // A proposer that gets no replies treats the outcome as unknown.
            replies.resize_with(count, Replies::default);
        }
        Ok(replies)
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta<NodeId, Peer>,
        snapshot: Box<SnapshotFile>,
    ) -> Result<(), StorageError> {
        self.gap = None;
        self.machine.install_snapshot(meta, snapshot).await
    }

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), StorageError> {
        self.machine.applied_state().await
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        self.machine.get_snapshot_builder().await
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<SnapshotFile>, StorageError> {
        self.machine.begin_receiving_snapshot().await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<TypeConfig>>, StorageError> {
        self.machine.get_current_snapshot().await
    }
}
