//! The end of the apply queue that openraft fills.

use std::fmt::Debug;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::{Arc, Weak};

use adapter::Adapter;
use adapter::batch::BatchKind;
use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{EntryPayload, LogState, OptionalSend, RaftLogReader};

use super::announced::Announced;
use super::{Queued, batch_bytes, missing, placeholder};
use crate::TypeConfig;
use crate::log_store::{LogReader, LogStore};
use crate::types::{Entry, LogId, StorageError, Vote};

/// A log that returns placeholders for the committed entries that do not fit into the queue.
pub(in crate::node) struct DeferringLog {
    log: LogStore,
    queued: Arc<Queued>,
    /// The commit that openraft has just saved. Its next read is the one for the queue.
    committing: Option<LogId>,
    /// The uncommitted membership entries that this process has appended. They get no placeholders, because openraft
    /// copies the membership from the queue into its reply to the change.
    memberships: Vec<Entry>,
    storage: Option<Weak<dyn Adapter>>,
    announced: Announced,
}

impl DeferringLog {
    pub(super) fn new(log: LogStore, queued: Arc<Queued>) -> Self {
        Self {
            log,
            queued,
            committing: None,
            memberships: Vec::new(),
            storage: None,
            announced: Announced::default(),
        }
    }

    /// Lets a storage see the entries that wait for it.
    pub(super) fn announcing_to(self, storage: &Arc<dyn Adapter>) -> Self {
        Self { storage: Some(Arc::downgrade(storage)), ..self }
    }

    fn announce(&self, entries: &[Entry]) {
        let storage = self.storage.as_ref().and_then(Weak::upgrade);
        let Some(storage) = storage.filter(|storage| storage.has_slow_disk()) else { return };
        for entry in entries {
            let EntryPayload::Normal(batch) = &entry.payload else { continue };
            let batch = batch.unwrapped().map_or_else(|| batch.clone(), |(_, inner)| inner);
            if batch.form() == BatchKind::Commands {
                storage.announce(entry.log_id.index, &batch);
            }
        }
    }

    async fn enqueue(&mut self, Range { mut start, end }: Range<u64>) -> Result<Vec<Entry>, StorageError> {
        let (mut entries, first) = (Vec::new(), start);
        while start < end && !self.queued.is_full() {
            let read = self.log.limited_get_log_entries(start, end).await?;
            start = read.last().ok_or_else(|| missing(start))?.log_id.index + 1;
            self.queued.add(batch_bytes(&read));
            let new = self.announced.commit(&read);
            self.announce(new);
            entries.extend(read);
        }
        entries.reserve_exact(end.saturating_sub(start) as usize);
        while start < end {
            let last = self.last_of_term(start..end).await?;
            entries.extend((start..=last.index).map(|index| self.defer(LogId { index, ..last })));
            start = last.index + 1;
        }
        self.memberships.retain(|entry| entry.log_id.index >= end);
        self.queued.extend(first..end);
        Ok(entries)
    }

    fn defer(&self, log_id: LogId) -> Entry {
        let membership = self.memberships.iter().find(|entry| entry.log_id == log_id);
        membership.cloned().unwrap_or_else(|| placeholder(log_id))
    }

    /// The last entry of a range that has the same leader as the first. It bisects, because openraft sends no
    /// heartbeats meanwhile.
    async fn last_of_term(&self, Range { start, mut end }: Range<u64>) -> Result<LogId, StorageError> {
        let reader = self.log.reader();
        let mut last = reader.log_id(start).await?.ok_or_else(|| missing(start))?;
        let mut probe = end - 1;
        while probe > last.index {
            let found = reader.log_id(probe).await?.ok_or_else(|| missing(probe))?;
            if found.leader_id == last.leader_id {
                last = found;
            } else {
                end = probe;
            }
            probe = last.index.midpoint(end);
        }
        Ok(last)
    }
}

impl RaftLogReader<TypeConfig> for DeferringLog {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> Result<Vec<Entry>, StorageError>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let bounds = (range.start_bound().cloned(), range.end_bound().cloned());
        match (self.committing.take(), bounds) {
            (Some(last), (Bound::Included(start), Bound::Excluded(end))) if end == last.index + 1 => {
                self.enqueue(start..end).await
            }
            _ => self.log.try_get_log_entries(bounds).await,
        }
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, StorageError> {
        self.log.limited_get_log_entries(start, end).await
    }
}

impl RaftLogStorage<TypeConfig> for DeferringLog {
    type LogReader = LogReader;

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), StorageError> {
        self.committing = committed;
        self.log.save_committed(committed).await
    }

    async fn append<I>(&mut self, entries: I, callback: LogFlushed<TypeConfig>) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries = Vec::from_iter(entries);
        let is_membership = |entry: &&Entry| matches!(entry.payload, EntryPayload::Membership(_));
        self.memberships.extend(entries.iter().filter(is_membership).cloned());
        let near = self.announced.append(&entries);
        self.announce(near);
        self.log.append(entries, callback).await
    }

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, StorageError> {
        self.log.get_log_state().await
    }

    async fn get_log_reader(&mut self) -> LogReader {
        self.log.get_log_reader().await
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        self.log.save_vote(vote).await
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        self.log.read_vote().await
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, StorageError> {
        self.log.read_committed().await
    }

    async fn truncate(&mut self, log_id: LogId) -> Result<(), StorageError> {
        self.announced.truncate(log_id.index);
        self.log.truncate(log_id).await
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), StorageError> {
        self.log.purge(log_id).await
    }
}
