//! Applies one run of committed entries, or skips it while the storage is suspended.

use std::sync::atomic::Ordering;

use adapter::effect_hash::BatchHash;
use adapter::{Run, running_digest};
use openraft::{AnyError, StorageIOError};
use tokio::time::Instant;

use super::KiwiStateMachine;
use super::prepared::Prepared;
use crate::apply::parts::AppliedRun;
use crate::repair::rebuild::{self, RebuildError};
use crate::types::{Entry, LogId, Replies, StorageError};

/// The outcome of executing a run.
enum Executed {
    Applied(AppliedRun),
    /// The storage is suspended.
    Skipped,
    /// A rebuild has already installed a snapshot that contains the run.
    Superseded,
}

impl KiwiStateMachine {
    /// Applies one run and appends its replies, one list per entry.
    pub(super) async fn apply_run(
        &mut self,
        entries: Vec<Entry>,
        replies: &mut Vec<Replies>,
    ) -> Result<(), StorageError> {
        let prepared = Prepared::new(entries, &mut self.mark, &mut self.pieces);
        let unprepared =
            |error| StorageError::from(StorageIOError::write_state_machine(AnyError::error(error)));
        let Some(Prepared { mut run, last, has_batch, admissions, hashes }) = prepared.map_err(unprepared)?
        else {
            return Ok(());
        };
        let awaited = &self.shared.awaited;
        let batches = run.batches.into_iter().zip(&admissions);
        run.batches = batches.map(|(batch, admission)| awaited.mark(batch, admission.tickets())).collect();
        let failed = |error: AnyError| StorageError::from(StorageIOError::apply(last, error));
        let (expected, began) = (run.batches.len(), Instant::now());
        let _running = self.shared.busy.begin();
        self.shared.watermark.raise(last.index);
        let applied = match self.execute(&run).await.map_err(|error| failed(AnyError::new(&error)))? {
            Executed::Applied(applied) if applied.replies.len() != expected => {
                let error = format!(
                    "the storage returned {} lists of replies for {expected} batches",
                    applied.replies.len()
                );
                return Err(failed(AnyError::error(error)));
            }
            Executed::Applied(applied) => {
                self.note_effects(&run, &has_batch, applied.hashes).await;
                applied.replies
            }
            Executed::Skipped => {
                self.shared.quarantine.note_skipped(last.index);
                self.shared.adapter.listeners().skipped_to(last.index);
                Vec::new()
            }
            Executed::Superseded => {
                // Only followers receive snapshots, so no proposer waits for these replies.
                replies.extend(has_batch.iter().map(|_| Replies::default()));
                return Ok(());
            }
        };
        self.shared.history.note(last.index, &hashes);
        let mut applied =
            applied.into_iter().zip(admissions).zip(&run.batches).map(|((replies, admission), batch)| {
                if batch.is_silent() { replies } else { admission.distribute(replies, &awaited.outstanding) }
            });
        replies.extend(has_batch.into_iter().map(|has_batch| {
            let list = if has_batch { applied.next() } else { None };
            Replies(list.unwrap_or_default())
        }));
        awaited.outstanding.reached(last.index, self.mark.version);
        self.stage().await.map_err(|error| failed(AnyError::new(&error)))?;
        self.shared.applying.record(began.elapsed());
        self.publish_progress(last);
        Ok(())
    }

    async fn execute(&self, run: &Run) -> Result<Executed, RebuildError> {
        let shared = &self.shared;
        loop {
            if shared.quarantine.is_suspended() {
                return Ok(Executed::Skipped);
            }
            if run.position.index < shared.restored.load(Ordering::Acquire) {
                return Ok(Executed::Superseded);
            }
            let recovered = match shared.log.space().apply(&*shared.adapter, run).await {
                Ok(applied) => return Ok(Executed::Applied(applied)),
                Err(adapter::StorageError::Lost(reason)) => rebuild::rebuild(shared, &reason).await,
                Err(error) => Err(error.into()),
            };
            recovered.or_else(|error| shared.suspend_if_corrupt(error, &self.mark))?;
        }
    }

    /// Records an applied run's effect hashes and digest, which replicas compare.
    async fn note_effects(&self, run: &Run, has_batch: &[bool], hashes: Option<Vec<BatchHash>>) {
        let (shared, last) = (&self.shared, run.position.index);
        if let Some(hashes) = hashes {
            shared.effects.note(last, has_batch, hashes);
        }
        if running_digest::may_change(run) {
            shared.digests.learn(&*shared.adapter).await;
        } else {
            shared.digests.unchanged(last);
        }
    }

    /// Stages the received chunks of a large write in the storage.
    async fn stage(&mut self) -> Result<(), RebuildError> {
        if self.shared.quarantine.is_suspended() {
            return Ok(());
        }
        match self.pieces.stage(&*self.shared.adapter, self.mark.version).await {
            Ok(Some(speculating)) => self.shared.busy.speculate(speculating),
            Ok(None) => {}
            Err(error) => self.shared.suspend_if_corrupt(error.into(), &self.mark)?,
        }
        Ok(())
    }

    fn publish_progress(&self, last: LogId) {
        self.shared.checkpointer.reached(last.index);
        self.shared.log.reached_version(self.mark.version);
        self.shared.log.applied(last.index, &self.mark.membership);
        self.shared.progress.send_modify(|progress| progress.applied = Some(last));
        self.shared.watermark.reached(last.index);
    }
}
