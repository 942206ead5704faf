//! Applies committed entries to an [`Adapter`], and installs snapshots.
//!
//! A *run* is a group of consecutive entries that the adapter applies in one call.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`machine`] | state shared with the other parts of a member |
//! | [`prepared`] | converts committed entries to a run |
//! | [`run`] | applies one run, or skips it while the storage is suspended |
//! | [`admission`] | drops duplicate groups from a batch |
//! | [`chunk_assembler`] | reassembles chunked writes |
//! | [`replay`] | applies archived entries outside any cluster |
//! | [`rebuild`] | rebuilds the storage from the newest snapshot and the log |
//!
//! The adapter stores the applied position atomically with the effects, so the two cannot disagree after a crash. A run
//! waits while the disk is full, and corruption starts a [quarantine](crate::apply::quarantine). Any other failure
//! to apply is fatal to the node. [`crate::repair`] rebuilds a storage that is quarantined.

mod admission;
mod chunk_assembler;
pub(crate) mod machine;
mod prepared;
pub(crate) mod rebuild;
pub mod replay;
mod run;

#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Weak};
use std::time::UNIX_EPOCH;

use adapter::{Adapter, Applied};
use bytes::Bytes;
use openraft::storage::RaftStateMachine;
use openraft::{AnyError, OptionalSend, Snapshot, SnapshotMeta, StorageIOError};
use tokio::sync::watch;
use tokio::time::Instant;

use self::chunk_assembler::ChunkAssembler;
use self::machine::Machine;
use self::rebuild::Rebuilder;
use crate::applied_metadata::{AppliedMetadata, MarkError};
use crate::apply::Progress;
use crate::apply::awaited::Awaited;
use crate::apply::dispute::Dispute;
use crate::apply::quarantine::Quarantine;
use crate::apply::read_view::ReadViews;
use crate::backup::Source;
use crate::history::History;
use crate::host::{Bug, has_bug};
use crate::log_store::LogReader;
use crate::read::watermark::Watermark;
use crate::report::alarms::{Alarms, Kind};
use crate::report::logger::RaftLogger;
use crate::snapshot::builder::{self, SnapshotBuilder};
use crate::snapshot::files::{self, Files};
use crate::snapshot::shared::Snapshots;
use crate::snapshot::{attempts, checkpoints, stream};
use crate::types::{
    Entry, LogId, NodeId, Peer, Replies, SnapshotFile, StorageError, StoredMembership, batch_bytes,
};
use crate::{TypeConfig, version};

/// The maximum size of a run's batches, unless one alone is larger. It bounds how long a read waits for a run.
const MAX_RUN_BYTES: usize = 8 * 1024 * 1024;
/// A run also ends at each multiple of this index.
const MAX_RUN_ENTRIES: u64 = 256;

/// The state machine cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The snapshots directory cannot be used.
    #[error("the snapshots in {} cannot be used: {source}", path.display())]
    Snapshots {
        /// The snapshots directory.
        path: PathBuf,
        /// The underlying error.
        source: std::io::Error,
    },
    /// The storage's position is not a valid Raft position.
    #[error("the storage does not belong to a Raft log: {0}")]
    Position(#[from] MarkError),
    /// The data's cluster version is newer than this binary supports.
    #[error(transparent)]
    Version(#[from] version::TooNew),
    /// The chunks of an unfinished large write cannot be read from the log.
    #[error("the Raft log cannot be read: {0}")]
    Log(Box<StorageError>),
    /// The storage is older than the newest snapshot and could not be restored from it.
    #[error("the newest snapshot cannot be restored: {0}")]
    Restore(adapter::StorageError),
}

/// Applies committed entries to an adapter.
pub(crate) struct KiwiStateMachine {
    shared: Arc<Machine>,
    mark: AppliedMetadata,
    pieces: ChunkAssembler,
    backup_source: Arc<Source>,
}

impl KiwiStateMachine {
    /// Opens the state machine for an adapter, with snapshots in `<data_dir>/snapshots`. A storage that is older than
    /// the newest snapshot, such as an in-memory one after a restart, is restored from it.
    pub(crate) async fn open(
        adapter: Arc<dyn Adapter>,
        data_dir: &Path,
        cluster_id: &str,
        log: LogReader,
    ) -> Result<Self, OpenError> {
        let path = data_dir.join("snapshots");
        let snapshots = |source| OpenError::Snapshots { path: path.clone(), source };
        let files = Files::open(path.clone()).map_err(snapshots)?;
        let can_checkpoint = adapter.can_checkpoint(&path);
        let newest = files.newest();
        let mut applied = adapter.applied();
        let found = AppliedMetadata::of(&applied.position)?;
        let snapshot = newest.as_ref().and_then(|(meta, _)| meta.last_log_id);
        let made = newest.as_ref().and_then(|(_, file)| std::fs::metadata(&file.path).ok()?.modified().ok());
        if let Some(Ok(made)) = made.map(|made| made.duration_since(UNIX_EPOCH)) {
            builder::record_snapshot_time(made);
        }
        if let Some((meta, file)) = newest.filter(|(meta, _)| meta.last_log_id > found.applied) {
            tracing::info!(snapshot = %meta, "the storage is behind the newest snapshot and is restored from it");
            let stream = stream::open(&file.path, cluster_id.as_bytes()).map_err(OpenError::Restore)?;
            applied = adapter.install(stream).await.map_err(OpenError::Restore)?;
        }
        let mark = AppliedMetadata::of(&applied.position)?;
        version::check(mark.version)?;
        let pieces =
            ChunkAssembler::of(&mark, &log).await.map_err(|error| OpenError::Log(Box::new(error)))?;
        log.applied(mark.applied.map_or(0, |applied| applied.index), &mark.membership);
        let watermark = Arc::<Watermark>::default();
        watermark.raise(applied.position.index);
        let (progress, _) =
            watch::channel(Progress { applied: mark.applied, snapshot, version: mark.version });
        let (turn, cluster_id) = (Arc::default(), Bytes::copy_from_slice(cluster_id.as_bytes()));
        let alarms = Arc::<Alarms>::default();
        let quarantine = Arc::new(Quarantine::new(Arc::clone(&alarms), Dispute::load(data_dir)));
        let read_views = ReadViews::new(Arc::clone(&adapter), Arc::clone(&turn));
        let read_views = Arc::new(read_views.guarded_by(Arc::clone(&quarantine)));
        let history = Arc::<History>::default();
        history.note(applied.position.index, mark.history.as_slice());
        let awaited = Arc::<Awaited>::default();
        awaited.outstanding.reached(applied.position.index);
        let backup_source = Source {
            cluster_id: cluster_id.clone(),
            read_views: Arc::clone(&read_views),
            log: log.following(),
            history: Arc::clone(&history),
            progress: progress.subscribe(),
            guard: Arc::default(),
        };
        let logger = RaftLogger::new(log.node_id());
        let snapshots = Arc::new(Snapshots {
            adapter: Arc::clone(&adapter),
            turn: Arc::clone(&turn),
            files,
            can_checkpoint,
            log: log.clone(),
            logger,
            taken: AtomicU64::new(0),
            cluster_id,
            progress: progress.clone(),
            quarantine: Arc::clone(&quarantine),
            alarms: Arc::clone(&alarms),
            attempts: attempts::Attempts::default(),
        });
        Ok(Self {
            shared: Arc::new(Machine {
                adapter,
                turn,
                read_views,
                snapshots,
                logger,
                log,
                restored: AtomicU64::new(0),
                progress,
                history,
                watermark,
                applying: metrics::histogram!("raft_proxy_apply_log_duration_seconds"),
                busy: Arc::default(),
                awaited,
                alarms,
                quarantine,
                effects: Arc::default(),
                guard: Arc::clone(&backup_source.guard),
            }),
            mark,
            pieces,
            backup_source: Arc::new(backup_source),
        })
    }

    /// Subscribes to the applied and snapshot positions. Reads use this to wait for an index.
    pub(crate) fn progress(&self) -> watch::Receiver<Progress> {
        self.shared.progress.subscribe()
    }

    /// The source for backups, which lives as long as the state machine.
    pub(crate) fn backup_source(&self) -> Weak<Source> {
        Arc::downgrade(&self.backup_source)
    }

    /// The last applied log ID and membership.
    pub(crate) fn mark(&self) -> &AppliedMetadata {
        &self.mark
    }

    /// Creates the task that rebuilds the storage when it has lost data.
    pub(crate) fn rebuilder(&self) -> Rebuilder {
        Rebuilder { shared: Arc::clone(&self.shared) }
    }

    /// The state that is shared with the other parts of a member.
    pub(crate) fn machine(&self) -> Arc<Machine> {
        Arc::clone(&self.shared)
    }

    /// Installs the snapshot at `path`. A failure leaves the old content, so a full disk is waited out.
    async fn install(&self, path: &Path) -> Result<Applied, adapter::StorageError> {
        let Snapshots { adapter, cluster_id, .. } = &*self.shared.snapshots;
        let is_own_format = self
            .shared
            .snapshots
            .checkpoint_format()
            .is_some_and(|own| checkpoints::format(path).as_deref() == Some(own));
        let mut failures = 0;
        loop {
            if self.shared.quarantine.is_suspended() {
                // The repair installs the newest snapshot.
                let applied = adapter::snapshot::read_header(&mut stream::open(path, cluster_id)?)?.applied;
                adapter.listeners().skipped_to(applied.position.index);
                return Ok(applied);
            }
            let began = Instant::now();
            let installed = if is_own_format {
                adapter.install_checkpoint(path).await
            } else {
                adapter.install(stream::open(path, cluster_id)?).await
            };
            match installed {
                Err(error @ adapter::StorageError::DiskFull(_)) => {
                    self.shared.alarms.raise(Kind::CatchUpFailed, error)
                }
                installed => {
                    self.shared.alarms.clear(Kind::CatchUpFailed);
                    return installed;
                }
            }
            failures += 1;
            tokio::time::sleep(attempts::pause(failures, began.elapsed())).await;
        }
    }
}

impl RaftStateMachine<TypeConfig> for KiwiStateMachine {
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), StorageError> {
        if self.shared.quarantine.is_suspended() {
            // The replay before Raft starts may have skipped entries.
            return Ok((self.mark.applied, self.mark.membership.clone()));
        }
        let mark = AppliedMetadata::of(&self.shared.adapter.applied().position);
        let mark = mark.map_err(|error| StorageIOError::read_state_machine(AnyError::error(error)))?;
        Ok((mark.applied, mark.membership))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<Replies>, StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let turn = Arc::clone(&self.shared.turn);
        let _turn = turn.lock().await;
        let mut replies = Vec::new();
        let (mut run, mut run_bytes) = (Vec::new(), 0);
        for entry in entries {
            let more = batch_bytes(&entry);
            if run_bytes > 0 && run_bytes + more > MAX_RUN_BYTES {
                self.apply_run(std::mem::take(&mut run), &mut replies).await?;
                run_bytes = 0;
            }
            run_bytes += more;
            let index = entry.log_id.index;
            run.push(entry);
            let ends_run = index.is_multiple_of(MAX_RUN_ENTRIES) || self.shared.read_views.is_awaited(index);
            if ends_run {
                self.apply_run(std::mem::take(&mut run), &mut replies).await?;
                run_bytes = 0;
            }
        }
        self.apply_run(run, &mut replies).await?;
        Ok(replies)
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder { shared: Arc::clone(&self.shared.snapshots) }
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<SnapshotFile>, StorageError> {
        let incoming = self.shared.snapshots.files.incoming();
        let incoming =
            incoming.map_err(|error| StorageIOError::write_snapshot(None, AnyError::new(&error)))?;
        Ok(Box::new(incoming))
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta<NodeId, Peer>,
        snapshot: Box<SnapshotFile>,
    ) -> Result<(), StorageError> {
        let failed = |error: AnyError| {
            StorageError::from(StorageIOError::write_snapshot(Some(meta.signature()), error))
        };
        let turn = Arc::clone(&self.shared.turn);
        let _turn = turn.lock().await;
        let began = Instant::now();
        let checked = stream::check(&snapshot.path, &self.shared.snapshots.cluster_id);
        checked.map_err(|error| failed(AnyError::new(&error)))?;
        let synced = std::fs::File::open(&snapshot.path).and_then(|file| file.sync_all());
        synced.map_err(|error| failed(AnyError::new(&error)))?;
        self.shared.watermark.raise(meta.last_log_id.map_or(0, |last| last.index));
        self.shared.effects.forget_upto(u64::MAX);
        let installed = self.install(&snapshot.path).await.map_err(|error| failed(AnyError::new(&error)))?;
        let mark =
            AppliedMetadata::of(&installed.position).map_err(|error| failed(AnyError::error(error)))?;
        if mark.applied != meta.last_log_id {
            let error = format!(
                "the snapshot was announced for {:?} but is for {:?}",
                meta.last_log_id, mark.applied
            );
            return Err(failed(AnyError::error(error)));
        }
        // Derive the metadata from the stream, not from the sender, so that it is identical on all nodes.
        let published = self.shared.snapshots.files.publish(&files::meta(&mark), *snapshot);
        published.map_err(|error| failed(AnyError::new(&error)))?;
        metrics::histogram!("raft_proxy_snapshot_install_duration_seconds").record(began.elapsed());
        let activity = self.shared.adapter.listeners().activity();
        builder::note_saved(activity, activity.changes());
        let applied = mark.applied;
        // Snapshots are never taken during a chunked write, so no chunks are pending.
        (self.mark, self.pieces) = (mark, ChunkAssembler::default());
        if has_bug(Bug::DedupLostInSnapshot) {
            self.mark.tickets = Default::default();
        }
        self.shared.logger.snapshot_installed(applied);
        let index = applied.map_or(0, |applied| applied.index);
        self.shared.history.note(index, self.mark.history.as_slice());
        self.shared.awaited.outstanding.reached(index);
        self.shared.read_views.reached(index);
        self.shared.log.applied(index, &self.mark.membership);
        self.shared.progress.send_modify(|progress| {
            *progress =
                Progress { applied, snapshot: progress.snapshot.max(applied), version: self.mark.version };
        });
        self.shared.watermark.reached(index);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<TypeConfig>>, StorageError> {
        let newest = self.shared.snapshots.files.newest();
        Ok(newest.map(|(meta, snapshot)| Snapshot { meta, snapshot: Box::new(snapshot) }))
    }
}
