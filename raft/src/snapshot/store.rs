//! Stores a snapshot from the leader before openraft learns of it.
//!
//! openraft purges the log up to a snapshot immediately, before the snapshot is installed. A crash in between would
//! leave the node with neither. A received snapshot is therefore first verified and published as this node's newest. At
//! startup, a storage that is older than the newest snapshot is restored from it.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use adapter::snapshot::survey;
use tokio::sync::watch;

use super::incoming_files::IncomingFiles;
use super::provenance::Receipt;
use super::shared::Snapshots;
use super::{files, stream};
use crate::applied_metadata::{AppliedMetadata, MarkError};
use crate::host;
use crate::types::SnapshotFile;

/// Why a received snapshot cannot be stored.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StoreSnapshotError {
    #[error(transparent)]
    Unusable(#[from] adapter::StorageError),
    #[error(transparent)]
    Position(#[from] MarkError),
    #[error(transparent)]
    Version(#[from] crate::version::TooNew),
    #[error("it cannot be moved into place: {0}")]
    File(#[from] std::io::Error),
    #[error("its verification was interrupted: {0}")]
    Ended(#[from] tokio::task::JoinError),
}

/// Reads a whole snapshot of this cluster, and returns its position. Blocking.
pub(crate) fn verified_mark(path: &Path, cluster_id: &[u8]) -> Result<AppliedMetadata, StoreSnapshotError> {
    let mark = AppliedMetadata::of(&survey(stream::open(path, cluster_id)?)?.header.applied.position)?;
    crate::version::check(mark.version)?;
    Ok(mark)
}

/// Like [`verified_mark`], for the files of a peer's checkpoint, which it also syncs.
fn verified_files(path: &Path, cluster_id: &[u8]) -> Result<AppliedMetadata, StoreSnapshotError> {
    stream::check(path, cluster_id)?;
    let content = adapter::open_checkpoint(path)?;
    let mark = AppliedMetadata::of(&content.applied().position)?;
    crate::version::check(mark.version)?;
    content.verify(None)?;
    files::list(path)?.iter().try_for_each(|file| std::fs::File::open(file)?.sync_all())?;
    Ok(mark)
}

/// The disk usage of the newest snapshot, and the kind of the next one.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Footprint {
    /// All zero if there is no snapshot, or if it is still being installed.
    pub(crate) newest: files::Usage,
    pub(crate) next_is_checkpoint: bool,
}

/// A handle for storing, reading and verifying this node's snapshots.
#[derive(Clone)]
pub(crate) struct SnapshotStore {
    pub(crate) shared: Arc<Snapshots>,
}

impl SnapshotStore {
    /// Creates a file to receive a snapshot into. Unlike a failure inside openraft, an error does not stop the node.
    pub(crate) fn incoming(&self) -> std::io::Result<Box<SnapshotFile>> {
        self.shared.files.incoming().map(Box::new)
    }

    /// Where the files of a peer's checkpoint are received, if the storage can use any.
    pub(crate) fn incoming_files(&self) -> Option<IncomingFiles> {
        Some(IncomingFiles::new(&self.shared.files.directory, self.shared.checkpoint_format()?))
    }

    /// See [`adapter::Adapter::prepare_checkpoints`]. Blocking.
    pub(crate) fn prepare_checkpoints(&self, min_bytes: u64) {
        if !self.shared.can_checkpoint && !self.shared.is_loading() {
            self.shared.adapter.prepare_checkpoints(&self.shared.files.directory, min_bytes);
        }
    }

    /// Retries a failed snapshot build immediately. The receiver changes at the next failure.
    pub(crate) fn retry_now(&self) -> watch::Receiver<()> {
        self.shared.attempts.retry_now()
    }

    /// Changes whenever this node has made a snapshot.
    pub(crate) fn made(&self) -> watch::Receiver<()> {
        self.shared.attempts.made.subscribe()
    }

    /// The snapshot of a peer that the content comes from, until it is confirmed.
    pub(crate) fn unconfirmed_copy(&self) -> Option<Receipt> {
        self.shared.files.provenance.unconfirmed()
    }

    /// Records that the content at `index` was right.
    pub(crate) async fn confirm_copy(&self, copy: Receipt, index: u64) {
        let shared = Arc::clone(&self.shared);
        // An interruption leaves the copy unconfirmed.
        let _ = host::spawn_blocking(move || shared.files.provenance.confirm(copy, index)).await;
    }

    /// Measures the newest snapshot. Blocking.
    pub(crate) fn footprint(&self) -> Footprint {
        let applied = self.shared.progress.borrow().applied;
        let newest = self.shared.files.newest().filter(|(meta, _)| meta.last_log_id <= applied);
        Footprint {
            newest: newest.map(|(_, snapshot)| files::usage(&snapshot.path)).unwrap_or_default(),
            next_is_checkpoint: self.shared.uses_checkpoints(),
        }
    }

    /// Verifies a synced stream or a checkpoint, and publishes it as the newest snapshot, unless one at least as new
    /// exists. Returns the file at its final path.
    pub(crate) async fn keep(
        &self,
        file: Box<SnapshotFile>,
    ) -> Result<Box<SnapshotFile>, StoreSnapshotError> {
        let shared = Arc::clone(&self.shared);
        shared.taken.fetch_add(1, Ordering::AcqRel);
        host::spawn_blocking(move || {
            let verify = if file.path.is_dir() { verified_files } else { verified_mark };
            let mark = verify(&file.path, &shared.cluster_id)?;
            let newest = shared.files.newest().and_then(|(meta, _)| meta.last_log_id);
            if newest >= mark.applied {
                return Ok(file);
            }
            shared.files.publish_copy(&mark, *file)?;
            let kept = shared.files.newest().map(|(_, kept)| Box::new(kept));
            kept.ok_or_else(|| std::io::Error::other("it is missing").into())
        })
        .await?
    }
}
