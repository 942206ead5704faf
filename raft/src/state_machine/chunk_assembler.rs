//! Reassembles large writes from their chunks.
//!
//! A write that is too large for one entry is proposed as an *upload*: one entry per chunk, and a final entry. Other
//! entries can be interleaved, so heartbeats, votes and small writes never wait for all of its bytes. Every node
//! collects the chunks here. Long arguments are passed to the storage as they arrive, so that it can write them in
//! advance ([`Adapter::stage`]), but stay invisible until the final entry. The storage's position records where the
//! upload started ([`AppliedMetadata::upload`]), so a restarted node reloads the chunks from the log. No snapshot is taken during
//! an upload, because a node restored from it would lack the first chunks.
//!
//! Only one upload is in progress at a time. It completes with its final entry. It is abandoned at the first chunk of
//! another upload, or at the first entry of another term, after which no entry of its leader can follow. All of this is
//! determined by the log alone.

use adapter::batch::{Assembly, BatchKind};
use adapter::{Adapter, Batch, Speculating};

use crate::applied_metadata::{AppliedMetadata, MarkError, Upload};
use crate::log_store::LogReader;
use crate::types::{Entry, LogId, StorageError};
use openraft::{EntryPayload, RaftLogReader as _};

/// The chunks received so far of the upload in progress.
#[derive(Debug, Default)]
pub(crate) struct ChunkAssembler {
    assembly: Option<Assembly>,
    /// Whether the storage may hold staged data from an abandoned upload.
    is_stale: bool,
}

impl ChunkAssembler {
    /// Reloads the chunks of the mark's upload from the log. The log may lack them, for example after a restore from a
    /// backup. The upload is then abandoned at the new leader's first entry.
    pub(super) async fn of(mark: &AppliedMetadata, log: &LogReader) -> Result<Self, StorageError> {
        let (mut pieces, mut log) = (Self::default(), log.clone());
        let (Some(upload), Some(applied)) = (mark.upload, mark.applied) else { return Ok(pieces) };
        let mut next = upload.first.index;
        while next <= applied.index {
            let entries = log.limited_get_log_entries(next, applied.index + 1).await?;
            let Some(last) = entries.last() else { break };
            next = last.log_id.index + 1;
            entries.iter().for_each(|entry| pieces.read_back(upload, entry));
        }
        Ok(pieces)
    }

    fn read_back(&mut self, wanted: Upload, entry: &Entry) {
        if let EntryPayload::Normal(batch) = &entry.payload
            && let BatchKind::Piece { upload, total, offset, bytes } = batch.form()
            && upload == wanted.id
        {
            self.assembly.get_or_insert_with(|| Assembly::new(upload, total)).add(offset, bytes);
        }
    }

    /// Abandons the upload if `entry`, which is about to be applied, comes from a different leader.
    pub(super) fn meet(&mut self, mark: &mut AppliedMetadata, entry: LogId) {
        if mark.upload.is_some_and(|upload| upload.first.leader_id != entry.leader_id) {
            self.give_up(mark);
        }
    }

    fn give_up(&mut self, mark: &mut AppliedMetadata) {
        mark.upload = None;
        self.is_stale |= self.assembly.take().is_some();
    }

    /// Processes a batch and returns the commands to execute, if any. Fails if this node lacks chunks that other nodes
    /// have, or cannot interpret the batch.
    pub(super) fn take(
        &mut self,
        mark: &mut AppliedMetadata,
        log_id: LogId,
        batch: Batch,
    ) -> Result<Option<Batch>, MarkError> {
        match batch.form() {
            BatchKind::Commands => Ok(Some(batch)),
            BatchKind::Wrapped => Err(MarkError::Tickets),
            BatchKind::Raise { version } => Ok(mark.raise_version(version).map(|()| None)?),
            BatchKind::Piece { upload, total, offset: 0, bytes } => {
                let mut assembly = Assembly::new(upload, total);
                if assembly.add(0, bytes) {
                    mark.upload = Some(Upload { first: log_id, id: upload });
                    self.is_stale |= self.assembly.replace(assembly).is_some();
                } else {
                    self.give_up(mark);
                }
                Ok(None)
            }
            BatchKind::Piece { upload, offset, bytes, .. } => {
                if self.is_present(mark, upload)?
                    && !self.assembly.as_mut().is_some_and(|there| there.add(offset, bytes))
                {
                    self.give_up(mark);
                }
                Ok(None)
            }
            BatchKind::Last { upload, .. } => {
                if !self.is_present(mark, upload)? {
                    return Ok(None);
                }
                let assembly = self.assembly.take();
                mark.upload = None;
                let whole = assembly.and_then(|there| there.finish(&batch));
                self.is_stale |= whole.is_none();
                Ok(whole)
            }
        }
    }

    /// The finished upload is not applied as it arrived, so its staged arguments are not needed.
    pub(super) fn discard_staged(&mut self) {
        self.is_stale = true;
    }

    /// Stages the newly arrived parts of long arguments, and starts speculative execution once the commands are
    /// complete. Must be called after each run, before the next.
    pub(super) async fn stage(
        &mut self,
        adapter: &dyn Adapter,
        version: u16,
        may_speculate: bool,
    ) -> Result<Option<Speculating>, adapter::StorageError> {
        if std::mem::take(&mut self.is_stale) {
            adapter.unstage().await?;
        }
        let Some(assembly) = &mut self.assembly else { return Ok(None) };
        for arrived in assembly.take_arrived() {
            adapter.stage(arrived).await?;
        }
        let Some(whole) = assembly.take_whole(version).filter(|_| may_speculate) else { return Ok(None) };
        adapter.speculate(whole).await
    }

    /// Whether `id` is the upload in progress.
    fn is_present(&self, mark: &AppliedMetadata, id: u64) -> Result<bool, MarkError> {
        if mark.upload.is_none_or(|upload| upload.id != id) {
            return Ok(false);
        }
        if self.assembly.as_ref().is_none_or(|there| there.upload() != id) {
            return Err(MarkError::PiecesLost);
        }
        Ok(true)
    }
}
