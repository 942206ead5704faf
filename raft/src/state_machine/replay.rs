//! Archived entries, applied to a storage outside any cluster.

use std::sync::Arc;

use adapter::snapshot::Origin;
use adapter::{Adapter, Batch, StorageError};
use bytes::Bytes;
use openraft::EntryPayload;

use super::chunk_assembler::ChunkAssembler;
use super::prepared::Prepared;
use crate::applied_metadata::{AppliedMetadata, MarkError};
use crate::apply::parts;
use crate::backup::Point;
use crate::types::Entry;
use crate::voided::decision::Void;

/// Why entries cannot be replayed.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    /// The storage has failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// An entry does not fit the state before it.
    #[error(transparent)]
    Entry(#[from] MarkError),
}

/// Applies archived entries to a storage that was restored from a backup.
pub struct Replay {
    adapter: Arc<dyn Adapter>,
    mark: AppliedMetadata,
    pieces: ChunkAssembler,
    voids: Vec<Void>,
}

impl Replay {
    /// Continues from the storage's position.
    pub fn new(adapter: Arc<dyn Adapter>) -> Result<Self, ReplayError> {
        let mark = AppliedMetadata::of(&adapter.applied().position)?;
        crate::version::check(mark.version).map_err(MarkError::from)?;
        Ok(Self { adapter, mark, pieces: ChunkAssembler::default(), voids: Vec::new() })
    }

    /// Skips the commands that the cluster has voided.
    #[must_use]
    pub fn without(self, voids: Vec<Void>) -> Self {
        Self { voids, ..self }
    }

    /// The index and running hash of the last applied entry.
    pub fn point(&self) -> Point {
        Point { index: self.mark.applied.map_or(0, |id| id.index), hash: self.mark.history.unwrap_or(0) }
    }

    /// Applies the next entries.
    pub async fn apply(&mut self, entries: Vec<Entry>) -> Result<(), ReplayError> {
        if let Some(Prepared { mut run, .. }) = self.prepare(entries)? {
            run.batches = run.batches.into_iter().map(Batch::silent).collect();
            parts::apply_all(&*self.adapter, &run, |start| self.adapter.apply(parts::rest(&run, start)))
                .await?;
        }
        Ok(())
    }

    /// Applies only the first `commands` of the next entry, counted as [`EntryCommands`] does, but no part of a transaction.
    /// Nothing may follow.
    pub async fn apply_part(&mut self, entry: Entry, commands: u32) -> Result<(), ReplayError> {
        let prepared = self.prepare(vec![entry])?;
        let Some(Prepared { mut run, admissions, .. }) = prepared else { return Ok(()) };
        for (batch, admission) in run.batches.iter_mut().zip(&admissions) {
            let (count, mut reader) = (admission.applied_among_first(commands), batch.commands());
            // This stops at the first command that is left out.
            let is_cut = (0..=count).try_fold(true, |_, _| reader.next_into(&mut Vec::new()))?;
            let begun = reader.earlier_in_transaction().filter(|_| is_cut).unwrap_or(0);
            let kept = batch.retain(std::iter::repeat_n(true, count - begun as usize))?;
            *batch = kept.at_revision(batch.revision()).at_version(batch.version()).silent();
        }
        self.adapter.apply(run).await?;
        Ok(())
    }

    fn prepare(&mut self, entries: Vec<Entry>) -> Result<Option<Prepared>, ReplayError> {
        let Some(mut prepared) = Prepared::new(entries, &mut self.mark, &mut self.pieces)? else {
            return Ok(None);
        };
        prepared.void(&self.voids)?;
        Ok(Some(prepared))
    }

    /// The origin for a snapshot of the storage.
    pub fn origin(&self, cluster_id: Bytes) -> Origin {
        self.mark.origin(cluster_id)
    }
}

/// Finds the commands of consecutive entries without applying them.
#[derive(Default)]
pub struct EntryCommands {
    mark: AppliedMetadata,
    pieces: ChunkAssembler,
}

impl EntryCommands {
    /// The commands of the next entry, including retries that were skipped. A large write belongs to the entry
    /// after its last chunk.
    pub fn of(&mut self, entry: Entry) -> Result<Option<Batch>, MarkError> {
        self.pieces.meet(&mut self.mark, entry.log_id);
        let EntryPayload::Normal(batch) = entry.payload else { return Ok(None) };
        let inner = batch.unwrapped().map_or(batch, |(_, inner)| inner);
        self.pieces.take(&mut self.mark, entry.log_id, inner)
    }
}

/// How many commands an entry has.
pub fn commands_in(entry: &Entry) -> u32 {
    let EntryPayload::Normal(batch) = &entry.payload else { return 0 };
    batch.unwrapped().map_or_else(|| batch.count(), |(_, inner)| inner.count())
}

/// The log time of an entry; 0 for one without commands.
pub fn time_of(entry: &Entry) -> u64 {
    match &entry.payload {
        EntryPayload::Normal(batch) => batch.now_ms(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}
