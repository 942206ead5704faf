//! Committed entries onto an [`Adapter`]; snapshots of it.
//!
//! | module | what it says |
//! |---|---|
//! | [`mark`] | log id and membership, kept with the data |
//! | [`machine`] | what the state machine, its snapshot builders and what rebuilds the storage share |
//! | [`prepared`] | committed entries, made ready to be applied |
//! | [`run`] | applies one run, or skips it while the storage is suspended |
//! | [`admission`] | which groups of a batch are duplicates |
//! | [`digests`] | the running digest behind the last entries |
//! | [`history`] | the running hash of all entries |
//! | [`pieces`] | commands that came in pieces, put together |
//! | [`files`] | the snapshots directory |
//! | [`builder`] | a snapshot, written while writes go on |
//! | [`attempts`] | retries of snapshot work that has failed |
//! | [`reserve`] | disk space that a snapshot leaves to the log |
//! | [`checkpoints`] | a snapshot that shares the files of the engine, and its stream |
//! | [`keeper`] | a snapshot that was received, kept before anything else is done with it |
//! | [`rebuild`] | a storage that has lost data is given all of it again |
//! | [`repair`] | a storage in quarantine is rebuilt from a peer's snapshot |
//! | [`replay`] | archived entries, applied outside any cluster |
//! | [`verify`] | whether the snapshot and the storage are intact on disk |
//! | [`stream`] | a snapshot of this cluster, to be installed |
//!
//! The position is the adapter's: it is stored with the effects, so there is no second place that could disagree
//! with it after a crash. A run waits while the disk is full, and corruption starts a
//! [quarantine](crate::integrity::quarantine). Any other failure to apply is fatal to the node.

mod admission;
pub(crate) mod attempts;
mod builder;
pub(crate) mod checkpoints;
mod digests;
pub(crate) mod files;
pub(crate) mod history;
mod keeper;
mod machine;
mod mark;
mod pieces;
mod prepared;
mod rebuild;
mod repair;
pub(crate) mod replay;
pub(crate) mod reserve;
mod run;
mod stream;
mod verify;

#[cfg(test)]
mod tests;

use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Weak};
use std::time::UNIX_EPOCH;

use adapter::{Adapter, Applied, Batch};
use bytes::Bytes;
use openraft::storage::RaftStateMachine;
use openraft::{AnyError, EntryPayload, OptionalSend, Snapshot, SnapshotMeta, StorageIOError};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::integrity::effects::EffectLog;

use self::digests::LANDMARK;
use self::files::Files;
use self::history::History;
use self::machine::Machine;
pub use self::machine::Progress;
pub(crate) use self::mark::Mark;
pub use self::mark::MarkError;
use self::pieces::Pieces;
use crate::integrity::quarantine::Quarantine;

use crate::TypeConfig;
use crate::apply::applying::Applying;
use crate::apply::awaited::Awaited;
use crate::apply::checkpoint::Checkpointer;
use crate::backup::Source;
use crate::health::alarms::{Alarms, Kind};
use crate::host::{Bug, has_bug};
use crate::log_store::LogReader;
use crate::read::watermark::Watermark;
use crate::report::logger::RaftLogger;
use crate::types::{Entry, LogId, NodeId, Peer, Replies, SnapshotFile, StorageError, StoredMembership};
use crate::version;

pub use self::builder::SnapshotBuilder;
pub(crate) use self::builder::note_saved;
pub(crate) use self::digests::Digests;
pub(crate) use self::keeper::{Footprint, KeepError, Keeper, verified_mark};
pub use self::rebuild::Rebuilder;
pub(crate) use self::rebuild::is_corruption;

/// A run is closed at this many bytes of batches: a reader waits for at most that much to be applied at once.
const MAX_RUN_BYTES: usize = 8 * 1024 * 1024;

/// The state machine cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The snapshots directory cannot be used.
    #[error("the snapshots in {} cannot be used: {source}", path.display())]
    Snapshots {
        /// The snapshots directory.
        path: PathBuf,
        /// What the system said.
        source: std::io::Error,
    },
    /// The storage's position is not one that this program stored.
    #[error("the storage does not belong to a Raft log: {0}")]
    Position(#[from] MarkError),
    /// The data is of a cluster whose forms this program does not know.
    #[error(transparent)]
    Version(#[from] version::TooNew),
    /// The log does not give what the position needs of it.
    #[error("the Raft log cannot be read: {0}")]
    Log(Box<StorageError>),
    /// The storage is behind the newest snapshot and could not be brought up to it.
    #[error("the newest snapshot cannot be restored: {0}")]
    Restore(adapter::StorageError),
}

/// Applies committed entries to an adapter.
pub struct KiwiStateMachine {
    shared: Arc<Machine>,
    mark: Mark,
    pieces: Pieces,
    backup_source: Arc<Source>,
}

impl KiwiStateMachine {
    /// Puts an adapter under a Raft log, with snapshots in `<data_dir>/snapshots`. A storage that is behind the
    /// newest snapshot, as one in memory is after a restart, is restored from it.
    pub async fn open(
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
        let found = Mark::of(&applied.position)?;
        let snapshot = newest.as_ref().and_then(|(meta, _)| meta.last_log_id);
        let made = newest.as_ref().and_then(|(_, file)| std::fs::metadata(&file.path).ok()?.modified().ok());
        if let Some(Ok(made)) = made.map(|made| made.duration_since(UNIX_EPOCH)) {
            builder::told_time(made);
        }
        if let Some((meta, file)) = newest.filter(|(meta, _)| meta.last_log_id > found.applied) {
            tracing::info!(snapshot = %meta, "the storage is behind the newest snapshot and is restored from it");
            let stream = stream::open(&file.path, cluster_id.as_bytes()).map_err(OpenError::Restore)?;
            applied = adapter.install(stream).await.map_err(OpenError::Restore)?;
        }
        let mark = Mark::of(&applied.position)?;
        version::check(mark.version)?;
        let pieces = Pieces::of(&mark, &log).await.map_err(|error| OpenError::Log(Box::new(error)))?;
        log.reached_version(mark.version);
        log.applied(mark.applied.map_or(0, |applied| applied.index), &mark.membership);
        let watermark = Arc::<Watermark>::default();
        watermark.raise(applied.position.index);
        let (progress, _) = watch::channel(Progress { applied: mark.applied, snapshot });
        let (turn, cluster_id) = (Arc::default(), Bytes::copy_from_slice(cluster_id.as_bytes()));
        let alarms = Arc::<Alarms>::default();
        let quarantine = Arc::new(Quarantine::new(Arc::clone(&alarms)));
        let checkpointer = Checkpointer::new(Arc::clone(&adapter), Arc::clone(&turn));
        let checkpointer = Arc::new(checkpointer.guarded_by(Arc::clone(&quarantine)));
        let history = Arc::<History>::default();
        history.note(applied.position.index, mark.history.as_slice());
        let awaited = Arc::<Awaited>::default();
        awaited.outstanding.reached(applied.position.index, mark.version);
        let backup_source = Source {
            cluster_id: cluster_id.clone(),
            checkpointer: Arc::clone(&checkpointer),
            log: log.clone(),
            history: Arc::clone(&history),
            progress: progress.subscribe(),
        };
        Ok(Self {
            shared: Arc::new(Machine {
                adapter,
                turn,
                checkpointer,
                files,
                can_checkpoint,
                logger: RaftLogger::new(log.node_id()),
                log,
                restored: AtomicU64::new(0),
                taken: Arc::default(),
                cluster_id,
                progress,
                digests: Arc::default(),
                history,
                watermark,
                applying: metrics::histogram!("raft_proxy_apply_log_duration_seconds"),
                busy: Arc::default(),
                awaited,
                alarms,
                quarantine,
                effects: Arc::default(),
                attempts: attempts::Attempts::default(),
            }),
            mark,
            pieces,
            backup_source: Arc::new(backup_source),
        })
    }

    /// Tells how far the storage is, and every change of it. A reader that waits for an index wakes up when it is
    /// applied.
    pub fn progress(&self) -> watch::Receiver<Progress> {
        self.shared.progress.subscribe()
    }

    /// What backups read, for as long as the state machine exists.
    pub(crate) fn backup_source(&self) -> Weak<Source> {
        Arc::downgrade(&self.backup_source)
    }

    /// What reads may have seen.
    pub(crate) fn watermark(&self) -> Arc<Watermark> {
        Arc::clone(&self.shared.watermark)
    }

    /// Whether a run takes long.
    pub(crate) fn busy(&self) -> Arc<Applying> {
        Arc::clone(&self.shared.busy)
    }

    /// This node's alarms.
    pub(crate) fn alarms(&self) -> Arc<Alarms> {
        Arc::clone(&self.shared.alarms)
    }

    /// The batches that are answered here.
    pub(crate) fn awaited(&self) -> Arc<Awaited> {
        Arc::clone(&self.shared.awaited)
    }

    /// What is applied, and who the members are there.
    pub(crate) fn mark(&self) -> &Mark {
        &self.mark
    }

    /// What rebuilds the storage when it has lost data.
    pub fn rebuilder(&self) -> Rebuilder {
        Rebuilder { shared: Arc::clone(&self.shared) }
    }

    /// What takes received snapshots in.
    pub(crate) fn keeper(&self) -> Keeper {
        Keeper { shared: Arc::clone(&self.shared) }
    }

    /// The running digests of what is applied.
    pub(crate) fn digests(&self) -> Arc<Digests> {
        Arc::clone(&self.shared.digests)
    }

    /// The running hashes of what is applied.
    pub(crate) fn history(&self) -> Arc<History> {
        Arc::clone(&self.shared.history)
    }

    /// The hashes of the effects of what is applied.
    pub(crate) fn effects(&self) -> Arc<EffectLog> {
        Arc::clone(&self.shared.effects)
    }

    /// Whether the storage is trusted.
    pub(crate) fn quarantine(&self) -> Arc<Quarantine> {
        Arc::clone(&self.shared.quarantine)
    }

    /// Fixes the content between two runs.
    pub(crate) fn checkpointer(&self) -> Arc<Checkpointer> {
        Arc::clone(&self.shared.checkpointer)
    }

    /// Installs the stream of the snapshot at `path`. A failure leaves the old content, so a full disk is waited out.
    async fn install(
        &self,
        mut stream: Box<dyn Read + Send>,
        path: &Path,
    ) -> Result<Applied, adapter::StorageError> {
        let mut failures = 0;
        loop {
            if self.shared.quarantine.is_suspended() {
                // The repair installs the newest snapshot.
                let applied = adapter::snapshot::read_header(&mut stream)?.applied;
                self.shared.adapter.listeners().skipped_to(applied.position.index);
                return Ok(applied);
            }
            let began = Instant::now();
            match self.shared.adapter.install(stream).await {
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
            stream = stream::open(path, &self.shared.cluster_id)?;
        }
    }
}

/// The bytes of an entry's batch.
fn bytes(entry: &Entry) -> usize {
    match &entry.payload {
        EntryPayload::Normal(batch) => Batch::raw(batch).len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}

impl RaftStateMachine<TypeConfig> for KiwiStateMachine {
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), StorageError> {
        let mark = Mark::of(&self.shared.adapter.applied().position);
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
            let more = bytes(&entry);
            if run_bytes > 0 && run_bytes + more > MAX_RUN_BYTES {
                self.apply_run(std::mem::take(&mut run), &mut replies).await?;
                run_bytes = 0;
            }
            run_bytes += more;
            let index = entry.log_id.index;
            let ends_run = index.is_multiple_of(LANDMARK) || self.shared.checkpointer.is_awaited(index);
            run.push(entry);
            if ends_run {
                self.apply_run(std::mem::take(&mut run), &mut replies).await?;
                run_bytes = 0;
            }
        }
        self.apply_run(run, &mut replies).await?;
        Ok(replies)
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder { shared: Arc::clone(&self.shared) }
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<SnapshotFile>, StorageError> {
        let incoming = self.shared.files.incoming();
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
        let stream = stream::open(&snapshot.path, &self.shared.cluster_id);
        let stream = stream.map_err(|error| failed(AnyError::new(&error)))?;
        let synced = std::fs::File::open(&snapshot.path).and_then(|file| file.sync_all());
        synced.map_err(|error| failed(AnyError::new(&error)))?;
        self.shared.watermark.raise(meta.last_log_id.map_or(0, |last| last.index));
        self.shared.digests.forget();
        self.shared.effects.forget_upto(u64::MAX);
        let installed =
            self.install(stream, &snapshot.path).await.map_err(|error| failed(AnyError::new(&error)))?;
        let mark = Mark::of(&installed.position).map_err(|error| failed(AnyError::error(error)))?;
        if mark.applied != meta.last_log_id {
            let error = format!(
                "the snapshot was announced for {:?} but is for {:?}",
                meta.last_log_id, mark.applied
            );
            return Err(failed(AnyError::error(error)));
        }
        // Only what the stream itself says: two nodes' descriptions of the same snapshot are the same.
        let published = self.shared.files.publish(&files::meta(&mark), *snapshot);
        published.map_err(|error| failed(AnyError::new(&error)))?;
        metrics::histogram!("raft_proxy_snapshot_install_duration_seconds").record(began.elapsed());
        let activity = self.shared.adapter.listeners().activity();
        builder::note_saved(activity, activity.changes());
        let applied = mark.applied;
        // No snapshot is made while an upload is under way.
        (self.mark, self.pieces) = (mark, Pieces::default());
        if has_bug(Bug::DedupLostInSnapshot) {
            self.mark.tickets = Default::default();
        }
        self.shared.logger.snapshot_installed(applied);
        let index = applied.map_or(0, |applied| applied.index);
        self.shared.history.note(index, self.mark.history.as_slice());
        self.shared.awaited.outstanding.reached(index, self.mark.version);
        self.shared.checkpointer.reached(index);
        self.shared.log.reached_version(self.mark.version);
        self.shared.log.applied(index, &self.mark.membership);
        self.shared.progress.send_modify(|progress| {
            *progress = Progress { applied, snapshot: progress.snapshot.max(applied) };
        });
        self.shared.watermark.reached(index);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<TypeConfig>>, StorageError> {
        let newest = self.shared.files.newest();
        Ok(newest.map(|(meta, snapshot)| Snapshot { meta, snapshot: Box::new(snapshot) }))
    }
}
