//! Rebuilds a storage that has lost data from the newest snapshot and the log after it.
//!
//! The log is only purged up to a snapshot, so together they hold all data. During the rebuild the storage is older
//! than what reads have observed, so it refuses reads. After a crash midway it merely lags, and openraft reapplies the
//! log from its position.

use std::io::Cursor;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use adapter::snapshot::{Header, SnapshotWriter};
use adapter::{Applied, Batch};
use openraft::RaftLogReader;

use super::chunk_assembler::ChunkAssembler;
use super::machine::Machine;
use super::prepared::Prepared;
use crate::applied_metadata::{AppliedMetadata, MarkError};
use crate::apply::quarantine::Fault;
use crate::failure;
use crate::snapshot::stream;
use crate::types::{LogId, StorageError};

/// The pause after a failure.
const RETRY: Duration = Duration::from_secs(5);

/// Why a storage could not be rebuilt.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RebuildError {
    #[error(transparent)]
    Storage(#[from] adapter::StorageError),
    #[error(transparent)]
    Position(#[from] MarkError),
    #[error("the log cannot be read: {0}")]
    Log(#[from] Box<StorageError>),
    #[error("neither the newest snapshot nor the log has the entry at index {0}")]
    Gap(u64),
    #[error("{0}")]
    Fetch(String),
}

/// Whether the storage, or the snapshot that it is restored from, is corrupt.
pub(crate) fn is_corruption(error: &adapter::StorageError) -> bool {
    matches!(
        error,
        adapter::StorageError::Corrupt(_) | adapter::StorageError::Malformed { what: "snapshot", .. }
    )
}

impl Machine {
    /// Suspends the storage if the error reports corruption and there is a peer to rebuild it from. Otherwise returns the
    /// error.
    pub(crate) fn suspend_if_corrupt(
        &self,
        error: RebuildError,
        mark: &AppliedMetadata,
    ) -> Result<(), RebuildError> {
        let has_peers = mark.membership.membership().nodes().count() > 1;
        if !matches!(&error, RebuildError::Storage(error) if has_peers && is_corruption(error)) {
            return Err(error);
        }
        self.quarantine.enter(Fault::corrupt(error));
        self.quarantine.suspend();
        Ok(())
    }
}

/// Rebuilds the storage whenever it is found to have lost data.
pub(crate) struct Rebuilder {
    pub(crate) shared: Arc<Machine>,
}

impl Rebuilder {
    /// Waits for the storage to report data loss, and rebuilds it. Never returns.
    pub(crate) async fn run(self) {
        loop {
            let reason = self.shared.adapter.lost().await;
            if self.shared.quarantine.is_suspended() {
                self.shared.quarantine.until_active(false).await;
            } else if let Err(error) = self.rebuild(&reason).await {
                tracing::error!(%error, "the storage cannot be rebuilt");
                tokio::time::sleep(RETRY).await;
            }
        }
    }

    async fn rebuild(&self, reason: &str) -> Result<(), RebuildError> {
        let _turn = self.shared.turn.lock().await;
        if self.shared.quarantine.is_suspended() {
            return Ok(());
        }
        let before = self.shared.adapter.applied().position;
        let Err(error) = rebuild(&self.shared, reason).await else { return Ok(()) };
        self.shared.suspend_if_corrupt(error, &AppliedMetadata::of(&before)?).inspect_err(|error| {
            // The next run must not be applied to a storage that has stopped halfway.
            if self.shared.adapter.applied().position != before {
                self.shared.quarantine.suspend();
                failure::fail(format!("the storage cannot be rebuilt: {error}"));
            }
        })
    }
}

/// Installs the newest snapshot and replays the log up to the applied index. The caller must hold the apply lock.
pub(crate) async fn rebuild(shared: &Machine, reason: &str) -> Result<(), RebuildError> {
    let goal = shared.progress.borrow().applied;
    tracing::warn!(reason, ?goal, "the storage is rebuilt from the newest snapshot and the log");
    shared.adapter.set_rebuilding(true);
    let mut replay = Replay::begin(shared).await?;
    replay.advance_to(goal).await?;
    if replay.applied() > goal {
        let restored = replay.applied().map_or(0, |applied| applied.index + 1);
        shared.restored.store(restored, Ordering::Release);
    }
    replay.finish();
    Ok(())
}

/// A rebuild in progress, which replays the log on top of the newest snapshot.
pub(crate) struct Replay<'m> {
    shared: &'m Machine,
    mark: AppliedMetadata,
    pieces: ChunkAssembler,
}

impl<'m> Replay<'m> {
    pub(crate) async fn begin(shared: &'m Machine) -> Result<Self, RebuildError> {
        let mark = loop {
            match install(shared).await {
                Err(RebuildError::Storage(error @ adapter::StorageError::DiskFull(_))) => {
                    tracing::warn!(%error, "the rebuild of the storage waits for space");
                    tokio::time::sleep(RETRY).await;
                }
                installed => break installed?,
            }
        };
        shared.adapter.listeners().set_replaying(true);
        Ok(Self { shared, mark, pieces: ChunkAssembler::default() })
    }

    pub(crate) fn applied(&self) -> Option<LogId> {
        self.mark.applied
    }

    /// Applies the log up to `goal`. A snapshot that arrives meanwhile may take the storage further.
    pub(crate) async fn advance_to(&mut self, goal: Option<LogId>) -> Result<(), RebuildError> {
        let (shared, mut log) = (self.shared, self.shared.log.clone());
        while self.applied() < goal {
            let next = self.applied().map_or(0, |applied| applied.index + 1);
            let end = goal.map_or(next, |goal| goal.index + 1);
            let entries = log.limited_get_log_entries(next, end).await.map_err(Box::new)?;
            let Some(mut prepared) = Prepared::new(entries, &mut self.mark, &mut self.pieces)? else {
                // A snapshot has arrived meanwhile, and the log below it is gone.
                let before = self.applied();
                *self = Self::begin(shared).await?;
                if self.applied() <= before {
                    return Err(RebuildError::Gap(next));
                }
                continue;
            };
            prepared.void(&shared.begin_run(prepared.run.position.index).await)?;
            let mut run = prepared.run;
            run.batches = run.batches.into_iter().map(Batch::silent).collect();
            match log.space().apply(&*shared.adapter, &run).await {
                Ok(_) => adapter::failpoint::reached("rebuild-applied"),
                Err(adapter::StorageError::Lost(reason)) => {
                    tracing::warn!(reason, "the storage has lost data again");
                    *self = Self::begin(shared).await?;
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Puts the storage back into service. The caller must hold the apply lock.
    pub(crate) fn finish(self) {
        let (adapter, index) = (&self.shared.adapter, self.applied().map_or(0, |applied| applied.index));
        self.shared.effects.forget_upto(u64::MAX);
        adapter.set_rebuilding(false);
        adapter.listeners().set_replaying(false);
        adapter.listeners().skipped_to(index);
        tracing::info!(index, "the storage has been rebuilt");
    }
}

/// Resets the storage to the newest snapshot, or empties it if there is none.
async fn install(shared: &Machine) -> Result<AppliedMetadata, RebuildError> {
    let installed: Applied = match shared.snapshots.files.newest() {
        Some((meta, file)) => {
            shared.watermark.raise(meta.last_log_id.map_or(0, |last| last.index));
            shared.adapter.install(stream::open(&file.path, &shared.snapshots.cluster_id)?).await?
        }
        None => {
            let (nothing, _) = SnapshotWriter::new(Vec::new(), &Header::default())?.finish()?;
            shared.adapter.install(Box::new(Cursor::new(nothing))).await?
        }
    };
    Ok(AppliedMetadata::of(&installed.position)?)
}
