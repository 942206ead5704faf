//! The end of the apply queue that the state machine drains.

use std::sync::Arc;

use openraft::storage::RaftStateMachine;
use openraft::{OptionalSend, RaftLogReader, Snapshot, SnapshotMeta};

use super::{QueuedBytes, batch_bytes, is_placeholder, missing};
use crate::TypeConfig;
use crate::log_store::LogReader;
use crate::types::{Entry, LogId, NodeId, Peer, Replies, SnapshotFile, StorageError, StoredMembership};

/// A state machine that loads the entries behind placeholders.
pub(in crate::node) struct LoadingMachine<M> {
    machine: M,
    log: LogReader,
    queued: Arc<QueuedBytes>,
    /// The index of an entry that was purged while its placeholder waited. openraft purges unapplied entries only after
    /// it has queued a snapshot that contains them, so everything up to that snapshot is skipped.
    gap: Option<u64>,
}

impl<M> LoadingMachine<M> {
    pub(super) fn new(machine: M, log: LogReader, queued: Arc<QueuedBytes>) -> Self {
        Self { machine, log, queued, gap: None }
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
        let mut next = end;
        if let Some(first) = entries.iter().position(is_placeholder) {
            next = entries[first].log_id.index;
            entries.truncate(first);
            entries.shrink_to_fit();
        }
        let bytes = batch_bytes(&entries);
        let mut replies = if self.gap.is_none() { self.machine.apply(entries).await? } else { Vec::new() };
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
