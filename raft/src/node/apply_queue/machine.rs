//! The end of the apply queue that the state machine drains.

use std::collections::VecDeque;
use std::sync::Arc;

use openraft::storage::RaftStateMachine;
use openraft::{OptionalSend, RaftLogReader, Snapshot, SnapshotMeta};
use tokio::time::Instant;

use super::{Queued, batch_bytes, is_placeholder, missing, run_limit};
use crate::TypeConfig;
use crate::log_store::LogReader;
use crate::types::{Entry, LogId, NodeId, Peer, Replies, SnapshotFile, StorageError, StoredMembership};

/// Fewer waiting entries are not applied ahead. That is usual on a leader, whose replies should not wait for later writes.
pub(super) const MIN_AHEAD: u64 = 4;

/// A state machine that loads the entries behind placeholders, and regroups the entries into runs.
pub(in crate::node) struct LoadingMachine<M> {
    machine: M,
    log: LogReader,
    queued: Arc<Queued>,
    /// The index of an entry that was purged while its placeholder waited. openraft purges unapplied entries only after
    /// it has queued a snapshot that contains them, so everything up to that snapshot is skipped.
    gap: Option<u64>,
    /// The replies to the entries at the head of the queue that have been applied.
    replies: VecDeque<Replies>,
    /// The most entries of the next run.
    pub(super) run_limit: usize,
    /// Whether entries were waiting when the last run ended, so that this task does not pause before the next.
    is_behind: bool,
}

impl<M> LoadingMachine<M> {
    pub(super) fn new(machine: M, log: LogReader, queued: Arc<Queued>) -> Self {
        Self {
            machine,
            log,
            queued,
            gap: None,
            replies: VecDeque::new(),
            run_limit: run_limit::GROWTH,
            is_behind: false,
        }
    }
}

impl<M: RaftStateMachine<TypeConfig>> LoadingMachine<M> {
    /// Applies entries in runs of the current limit. The last run is filled with entries that wait directly behind it,
    /// if it ends at the index before `end`.
    async fn apply_runs(&mut self, entries: Vec<Entry>, end: u64) -> Result<(), StorageError> {
        let mut entries = entries.into_iter();
        while entries.len() > 0 {
            let mut run = Vec::from_iter(entries.by_ref().take(self.run_limit));
            let room = (self.run_limit - run.len()) as u64;
            if room > 0 && run.last().is_some_and(|last| last.log_id.index + 1 == end) {
                let waiting = self.queued.count_after(end - 1);
                if waiting >= MIN_AHEAD {
                    run.extend(self.log.limited_get_log_entries(end, end + waiting.min(room)).await?);
                }
            }
            if self.is_behind {
                // The last run has woken openraft's core, which tokio reserves for this worker. The next run may block that.
                tokio::task::yield_now().await;
            }
            let (count, began) = (run.len(), Instant::now());
            let last = run.last().map_or(0, |last| last.log_id.index);
            self.replies.extend(self.machine.apply(run).await?);
            self.run_limit = run_limit::after(count, began.elapsed());
            self.is_behind = self.queued.count_after(last) > 0;
        }
        Ok(())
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
        let (bytes, applied) = (batch_bytes(&entries[..present]), self.replies.len().min(count));
        let mut next = end - (count - present.max(applied)) as u64;
        if present < count {
            entries.truncate(present);
            entries.shrink_to_fit();
        }
        entries.drain(..applied.min(present));
        if self.gap.is_none() {
            self.apply_runs(entries, end).await?;
        }
        self.queued.remove(bytes);
        while next < end && self.gap.is_none() {
            let loaded = self.log.limited_get_log_entries(next, end).await?;
            match loaded.last() {
                Some(last) => next = last.log_id.index + 1,
                None => self.gap = Some(next),
            }
            self.apply_runs(loaded, end).await?;
        }
        if let Some(gap) = self.gap {
            if end > self.log.first_index() {
                return Err(missing(gap));
            }
            // A proposer that gets no replies treats the outcome as unknown.
            self.replies.resize_with(count, Replies::default);
        }
        Ok(self.replies.drain(..count).collect())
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
