//! Builds a snapshot while writes continue: a checkpoint where possible, otherwise a full dump.

use std::io::{BufWriter, Write};
use std::sync::Arc;
use std::time::Duration;

use adapter::Activity;
use adapter::clock::unix_time;
use adapter::durable_file::LargeFile;
use openraft::{RaftSnapshotBuilder, Snapshot};
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;

use super::files::{self, Meta};
use super::reserve::{Reserve, ReserveCheckingWriter};
use super::shared::Snapshots;
use super::store::SnapshotStore;
use super::{attempts, checkpoints};
use crate::applied_metadata::{AppliedMetadata, MarkError};
use crate::report::alarms::Kind;
use crate::types::{SnapshotFile, StorageError};
use crate::{TypeConfig, host};

const BUFFER: usize = 1024 * 1024;
/// The pause before a snapshot is tried again.
const RETRY: Duration = Duration::from_secs(1);

/// Builds one snapshot, in a task of its own.
pub(crate) struct SnapshotBuilder {
    pub(crate) shared: Arc<Snapshots>,
}

/// Why a snapshot could not be built.
#[derive(Debug, thiserror::Error)]
enum BuildError {
    #[error(transparent)]
    Storage(#[from] adapter::StorageError),
    #[error(transparent)]
    File(#[from] std::io::Error),
    #[error(transparent)]
    Position(#[from] MarkError),
    #[error(transparent)]
    Ended(#[from] tokio::task::JoinError),
    #[error("after a flush the storage is durable up to {durable} and applied up to {applied}")]
    NotDurable { durable: u64, applied: u64 },
    #[error("the snapshot is missing")]
    Gone,
    #[error("the storage is being rebuilt")]
    Suspended,
}

impl BuildError {
    /// Whether the error is transient: the storage is unreachable or being rebuilt, which its own health check reports.
    fn is_transient(&self) -> bool {
        use adapter::StorageError::{Away, Lost};
        matches!(self, Self::Storage(Away(_) | Lost(_)) | Self::Suspended)
    }
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    async fn build_snapshot(&mut self) -> Result<Snapshot<TypeConfig>, StorageError> {
        let mut failures = 0;
        let (meta, snapshot) = loop {
            if self.shared.quarantine.is_suspended() {
                self.shared.quarantine.until_active(false).await;
            }
            let began = Instant::now();
            let error = match self.build().await {
                Ok(built) => {
                    metrics::histogram!("raft_proxy_snapshot_make_duration_seconds").record(began.elapsed());
                    metrics::gauge!("raft_proxy_snapshot_last_duration_seconds")
                        .set(began.elapsed().as_secs_f64());
                    break built;
                }
                Err(error) => error,
            };
            // openraft would stop the node on an error.
            metrics::counter!("raft_proxy_snapshot_make_failures_total").increment(1);
            tracing::warn!(%error, "cannot create a snapshot; retrying");
            if error.is_transient() {
                tokio::time::sleep(RETRY).await;
                continue;
            }
            failures += 1;
            self.shared.alarms.raise(Kind::SnapshotFailed, &error);
            self.shared.attempts.failed(attempts::pause(failures, began.elapsed())).await;
        };
        self.shared.alarms.clear(Kind::SnapshotFailed);
        self.shared.attempts.made.send_replace(());
        self.shared.progress.send_if_modified(|progress| {
            let newer = progress.snapshot < meta.last_log_id;
            progress.snapshot = progress.snapshot.max(meta.last_log_id);
            newer
        });
        Ok(Snapshot { meta, snapshot: Box::new(snapshot) })
    }
}

impl SnapshotBuilder {
    /// Makes one attempt, outside openraft.
    pub(crate) async fn build_once(&self) -> Result<(), String> {
        self.build().await.map(drop).map_err(|error| error.to_string())
    }

    async fn build(&self) -> Result<(Meta, SnapshotFile), BuildError> {
        let (epoch, is_checkpoint) = (self.shared.quarantine.epoch(), self.shared.uses_checkpoints());
        tracing::debug!(is_checkpoint, live_bytes = self.shared.adapter.live_bytes(), "a snapshot is due");
        if is_checkpoint { self.checkpoint(epoch).await } else { self.dump(epoch).await }
    }

    async fn checkpoint(&self, epoch: u64) -> Result<(Meta, SnapshotFile), BuildError> {
        let began = Instant::now();
        let changes = self.shared.adapter.listeners().activity().changes();
        let wanted = self.shared.progress.borrow().applied;
        self.shared.logger.snapshot_begun(wanted);
        let _making = Making::begin(wanted.map_or(0, |wanted| wanted.index));
        // A checkpoint holds only what is durable in the storage, so the log up to it may be purged.
        self.shared.adapter.flush_ahead().await?;
        let (mut mark, mut directory) = self.link_files().await?;
        if mark.upload.is_some() || mark.applied < wanted {
            // The flushed position is too old or inside a chunked write. Only then are writes paused to flush a usable
            // one.
            let _turn = self.turn_between_uploads().await?;
            let applied = self.shared.adapter.flush().await?.index;
            (mark, directory) = self.link_files().await?;
            let durable = mark.applied.map_or(0, |durable| durable.index);
            if durable < applied {
                return Err(BuildError::NotDurable { durable, applied });
            }
        }
        let shared = Arc::clone(&self.shared);
        host::spawn_blocking(move || publish(&shared, &mark, directory, changes, began, epoch)).await?
    }

    async fn link_files(&self) -> Result<(AppliedMetadata, SnapshotFile), BuildError> {
        let shared = Arc::clone(&self.shared);
        Ok(host::spawn_blocking(move || shared.link_files()).await??)
    }

    async fn dump(&self, epoch: u64) -> Result<(Meta, SnapshotFile), BuildError> {
        // Flush most data before taking the apply lock, which blocks writes.
        self.shared.adapter.flush_ahead().await?;
        // The log may be purged up to the snapshot once it exists. Its content must therefore be durable in the storage
        // too, or a crash would roll the storage back to before the start of the log.
        let turn = self.turn_between_uploads().await?;
        let durable = self.shared.adapter.flush().await?;
        let shared = Arc::clone(&self.shared);
        host::spawn_blocking(move || write(&shared, turn, durable.index, epoch)).await?
    }

    /// Takes the apply lock when no chunked write is in progress. A node restored from a snapshot taken during one
    /// would lack its first chunks.
    async fn turn_between_uploads(&self) -> Result<OwnedMutexGuard<()>, BuildError> {
        let mut progress = self.shared.progress.subscribe();
        loop {
            let turn = Arc::clone(&self.shared.turn).lock_owned().await;
            let mark = AppliedMetadata::of(&self.shared.adapter.applied().position)?;
            if mark.upload.is_none() {
                return Ok(turn);
            }
            drop(turn);
            // Cannot fail: `self.shared` owns the sender.
            let _ = progress.changed().await;
        }
    }
}

impl SnapshotStore {
    /// Replaces the newest snapshot by a checkpoint of what the storage has flushed, which frees the files that have been
    /// compacted since. A regular snapshot begins with a flush, which may need that very space. openraft is not told, so
    /// the log stays.
    pub(crate) async fn relink(&self) {
        let (shared, epoch) = (Arc::clone(&self.shared), self.shared.quarantine.epoch());
        let relink = move || shared.link_files().and_then(|(mark, copy)| shared.renew(&mark, copy, epoch));
        if let Ok(Err(error)) = host::spawn_blocking(relink).await {
            tracing::debug!(%error, "cannot renew the checkpoint");
        }
    }
}

impl Snapshots {
    /// Creates an unpublished checkpoint of what the storage has flushed. Blocking.
    pub(super) fn link_files(&self) -> Result<(AppliedMetadata, SnapshotFile), adapter::StorageError> {
        let directory = self.files.unfinished_checkpoint();
        let mark = AppliedMetadata::of(&self.adapter.checkpoint(&directory.path)?.position);
        checkpoints::label(&directory.path, self)
            .map_err(adapter::StorageError::io("create a checkpoint"))?;
        Ok((mark.map_err(adapter::StorageError::engine("create a checkpoint"))?, directory))
    }

    /// Publishes a checkpoint from the quarantine's `epoch`, if it can be a snapshot. Blocking.
    pub(super) fn renew(
        &self,
        mark: &AppliedMetadata,
        checkpoint: SnapshotFile,
        epoch: u64,
    ) -> Result<(), adapter::StorageError> {
        if self.quarantine.is_active() || self.quarantine.epoch() != epoch || mark.upload.is_some() {
            return Ok(());
        }
        self.files
            .publish(&files::meta(mark), checkpoint)
            .map_err(adapter::StorageError::io("keep a checkpoint"))
    }
}

/// Sets the snapshot-in-progress gauge until dropped.
struct Making;

impl Making {
    fn begin(index: u64) -> Self {
        metrics::gauge!("raft_proxy_snapshot_making_index").set(index as f64);
        Self
    }
}

impl Drop for Making {
    fn drop(&mut self) {
        metrics::gauge!("raft_proxy_snapshot_making_index").set(0);
    }
}

/// Sets the gauge for the time at which the newest snapshot was built or received.
pub(crate) fn record_snapshot_time(at: Duration) {
    metrics::gauge!("raft_proxy_snapshot_time_seconds").set(at.as_secs_f64());
}

/// Records that the first `changes` changes are saved: in a snapshot, or on disk for a standalone node.
pub(crate) fn note_saved(activity: &Activity, changes: u64) {
    activity.saved(changes);
    record_snapshot_time(unix_time());
}

/// Takes a point-in-time view of the storage, releases the apply lock, and writes the snapshot.
fn write(
    shared: &Snapshots,
    turn: OwnedMutexGuard<()>,
    durable: u64,
    epoch: u64,
) -> Result<(Meta, SnapshotFile), BuildError> {
    let content = shared.adapter.retryable_snapshot()?;
    let changes = shared.adapter.listeners().activity().changes();
    drop(turn);
    let mark = AppliedMetadata::of(&content.applied().position)?;
    let taken_at = content.applied().position.index;
    if taken_at > durable {
        return Err(BuildError::NotDurable { durable, applied: taken_at });
    }
    let began = Instant::now();
    shared.logger.snapshot_begun(mark.applied);
    let _making = Making::begin(taken_at);
    let file = shared.files.unfinished(&files::meta(&mark));
    let out = ReserveCheckingWriter(LargeFile::create(&file.path)?, Reserve::beside(&file.path));
    let mut out = BufWriter::with_capacity(BUFFER, shared.log.space().next_dump.count(out));
    content.write(mark.origin(shared.cluster_id.clone()), &mut out)?;
    out.flush()?;
    out.get_ref().get_ref().0.finish()?;
    publish(shared, &mark, file, changes, began, epoch)
}

/// Publishes a durable snapshot that covers `changes` changes. Returns its position, and the newest snapshot's file.
///
/// That file may be a later snapshot which was received and is not installed yet. openraft uses only the position, and
/// would skip the installation if it were given the later one.
fn publish(
    shared: &Snapshots,
    mark: &AppliedMetadata,
    file: SnapshotFile,
    changes: u64,
    began: Instant,
    epoch: u64,
) -> Result<(Meta, SnapshotFile), BuildError> {
    if shared.quarantine.is_suspended() || shared.quarantine.epoch() != epoch {
        return Err(BuildError::Suspended);
    }
    let bytes = files::usage(&file.path).bytes;
    metrics::gauge!("raft_proxy_snapshot_bytes").set(bytes as f64);
    adapter::failpoint::reached("snapshot-written");
    let meta = files::meta(mark);
    shared.files.publish(&meta, file)?;
    note_saved(shared.adapter.listeners().activity(), changes);
    shared.logger.snapshot_made(mark.applied, bytes, began.elapsed());
    shared.files.newest().map(|(_, newest)| (meta, newest)).ok_or(BuildError::Gone)
}
