//! Applies one run of committed entries, or skips it while the storage is suspended.

use std::sync::atomic::Ordering;

use adapter::{Batch, Run};
use openraft::{AnyError, RaftLogReader, StorageIOError};
use tokio::time::Instant;

use super::KiwiStateMachine;
use super::chunk_assembler::ChunkAssembler;
use super::prepared::Prepared;
use super::rebuild::{self, RebuildError};
use crate::apply::parts::AppliedRun;
use crate::types::{Entry, LogId, Replies, StorageError, index_after};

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
        let Some(mut prepared) = prepared.map_err(unprepared)? else { return Ok(()) };
        let (first, last) = (prepared.first(), prepared.last);
        let failed = |error: AnyError| StorageError::from(StorageIOError::apply(last, error));
        let voids = self.void(&mut prepared).await.map_err(|error| failed(AnyError::new(&error)))?;
        let Prepared { mut run, has_batch, admissions, hashes, .. } = prepared;
        let awaited = &self.shared.awaited;
        let batches = run.batches.into_iter().zip(&admissions);
        run.batches = batches.map(|(batch, admission)| awaited.mark(batch, admission.tickets())).collect();
        let (expected, began) = (run.batches.len(), Instant::now());
        let _running = self.shared.busy.begin();
        self.shared.watermark.raise(last.index);
        let executed = self.execute(&run, (first, last), voids).await;
        let applied = match executed.map_err(|error| failed(AnyError::new(&error)))? {
            Executed::Applied(applied) if applied.replies.len() != expected => {
                let error = format!(
                    "the storage returned {} lists of replies for {expected} batches",
                    applied.replies.len()
                );
                return Err(failed(AnyError::error(error)));
            }
            Executed::Applied(applied) => {
                if let Some(hashes) = applied.hashes {
                    self.shared.effects.note(run.position.index, &has_batch, hashes);
                }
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
        awaited.outstanding.reached(last.index);
        self.stage().await.map_err(|error| failed(AnyError::new(&error)))?;
        self.shared.applying.record(began.elapsed());
        self.publish_progress(last);
        Ok(())
    }

    /// Substitutes the voided commands of a run that will be executed. Returns the number of known decisions.
    async fn void(&mut self, prepared: &mut Prepared) -> Result<usize, adapter::StorageError> {
        if self.shared.quarantine.is_suspended() {
            return Ok(0);
        }
        let voids = self.shared.begin_run(prepared.last.index).await;
        if prepared.void(&voids)? {
            self.pieces.discard_staged();
        }
        Ok(voids.len())
    }

    /// The commands that the next entry would apply, and their numbers in it.
    pub(crate) async fn next_commands(&self) -> Result<Option<(Batch, Vec<u32>)>, RebuildError> {
        let (mut mark, mut log) = (self.mark.clone(), self.shared.log.clone());
        let mut chunks = ChunkAssembler::of(&mark, &log).await.map_err(Box::new)?;
        let next = index_after(mark.applied);
        let entries = log.try_get_log_entries(next..=next).await.map_err(Box::new)?;
        Ok(Prepared::new(entries, &mut mark, &mut chunks)?.and_then(|mut prepared| {
            let batch = prepared.run.batches.pop()?;
            let numbers = prepared.admissions.pop()?.numbers(&batch);
            Some((batch, numbers))
        }))
    }

    async fn execute(
        &self,
        run: &Run,
        entries: (u64, LogId),
        voids: usize,
    ) -> Result<Executed, RebuildError> {
        let shared = &self.shared;
        loop {
            if shared.quarantine.is_suspended() {
                return Ok(Executed::Skipped);
            }
            if run.position.index < shared.restored.load(Ordering::Acquire) {
                return Ok(Executed::Superseded);
            }
            let applying = shared.log.space().apply(&*shared.adapter, run);
            let applied = match shared.guard.get() {
                Some(guard) => guard.monitor.watch(&*shared.adapter, entries, voids, applying).await,
                None => applying.await,
            };
            let recovered = match applied {
                Ok(applied) => return Ok(Executed::Applied(applied)),
                Err(adapter::StorageError::Lost(reason)) => rebuild::rebuild(shared, &reason).await,
                Err(error) => Err(error.into()),
            };
            recovered.or_else(|error| shared.suspend_if_corrupt(error, &self.mark))?;
        }
    }

    /// Stages the received chunks of a large write in the storage.
    async fn stage(&mut self) -> Result<(), RebuildError> {
        if self.shared.quarantine.is_suspended() {
            return Ok(());
        }
        // Speculation may have killed the last process, and a death there cannot be traced.
        let upload = self.mark.upload.zip(self.shared.guard.get());
        let is_replayed = upload.is_some_and(|(upload, guard)| guard.monitor.is_replayed(upload.first.index));
        match self.pieces.stage(&*self.shared.adapter, self.mark.version, !is_replayed).await {
            Ok(Some(speculating)) => self.shared.busy.speculate(speculating),
            Ok(None) => {}
            Err(error) => self.shared.suspend_if_corrupt(error.into(), &self.mark)?,
        }
        Ok(())
    }

    fn publish_progress(&self, last: LogId) {
        self.shared.read_views.reached(last.index);
        self.shared.log.applied(last.index, &self.mark.membership);
        self.shared
            .progress
            .send_modify(|progress| (progress.applied, progress.version) = (Some(last), self.mark.version));
        self.shared.watermark.reached(last.index);
    }
}
