//! The backup tasks of a node, and what they share.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use adapter::Backoff;
use adapter::command::wall_clock;
use conf::backup::Backup;
use conf::{ClusterConfig, Consistency};
use raft::Handle;
use raft::backup::LogHold;
use raft::handle::Lead;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::archive::Archive;
use super::catalog::{BackupFile, Catalog};
use super::status::{Report, Status, archives_log};
use super::timeline::Timelines;
use super::{Error, Result, full, log};
use crate::cluster::respondent::{self, Topic};
use crate::shared::Shared;

/// How often leadership is checked.
const TICK: Duration = Duration::from_millis(250);
/// How often a follower asks the leader for the status, and how long it waits for it.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);
/// The bounds of the pause after a failure.
const FIRST_RETRY: Duration = Duration::from_secs(1);
const LAST_RETRY: Duration = Duration::from_secs(300);

/// Backups that are ready to be scheduled.
pub(crate) struct Prepared {
    archive: Archive,
    hold: Option<Arc<LogHold>>,
}

impl Prepared {
    /// None if backups are off.
    pub(crate) fn new(config: &ClusterConfig) -> Result<Option<Self>> {
        let prepare = |_| {
            let hold = || LogHold::new(config.backup.max_log_bytes);
            Ok(Self { archive: Archive::open(&config.backup)?, hold: archives_log(config).then(hold) })
        };
        config.backup.destination().map(prepare).transpose()
    }

    /// The hold that prevents purging of unarchived log entries, if the log is archived.
    pub(crate) fn hold(&self) -> Option<Arc<LogHold>> {
        self.hold.clone()
    }

    /// Starts the tasks. Dropping the set aborts them.
    pub(crate) fn start(self, shared: &Shared) -> JoinSet<()> {
        let config = shared.config.load();
        let scheduler = Arc::new(Scheduler {
            handle: shared.handle.clone(),
            config: config.backup.clone(),
            is_standalone: !config.cluster.enabled,
            archive: Arc::new(self.archive),
            hold: self.hold,
            status: Arc::clone(&shared.backups),
            timelines: Timelines::new(shared.handle.clone(), &config),
            missing: AtomicU64::new(0),
            in_progress: watch::Sender::new(None),
            backup_wanted: Notify::new(),
            backups_changed: Notify::new(),
        });
        let mut tasks = JoinSet::new();
        tasks.spawn(full::run(Arc::clone(&scheduler)));
        if !config.backup.verify_interval.is_zero() {
            tasks.spawn(super::verify::run(Arc::clone(&scheduler), config.node.data_dir.clone()));
        }
        if scheduler.hold.is_some() {
            tasks.spawn(log::run(Arc::clone(&scheduler)));
        }
        if !scheduler.is_standalone {
            tasks.spawn(scheduler.follow());
        }
        tasks
    }
}

/// State shared by the backup tasks.
pub(super) struct Scheduler {
    pub(super) handle: Handle,
    pub(super) config: Backup,
    pub(super) is_standalone: bool,
    archive: Arc<Archive>,
    hold: Option<Arc<LogHold>>,
    pub(super) status: Arc<Status>,
    pub(super) timelines: Timelines,
    /// The last entry that this node's log was found to lack.
    missing: AtomicU64,
    /// The backup that is being stored, and its timeline.
    pub(super) in_progress: watch::Sender<Option<(String, BackupFile)>>,
    /// Notified when the archived log cannot be continued without a new backup.
    pub(super) backup_wanted: Notify,
    /// Notified when a backup has begun or ended.
    pub(super) backups_changed: Notify,
}

/// The cluster's time.
pub(super) struct Clock {
    pub(super) unix_ms: u64,
    /// How far the log's time is ahead of it.
    pub(super) offset_ms: i64,
}

impl Scheduler {
    pub(super) fn leads(&self) -> bool {
        self.is_standalone || self.handle.backups().source().is_some() && self.handle.lead() == Lead::Here
    }

    pub(super) async fn until_leader(&self) {
        while !self.leads() {
            sleep(TICK).await;
        }
    }

    /// Waits for `duration`, or until this node loses leadership. Returns whether `wake` interrupted the wait.
    pub(super) async fn pause(&self, duration: Duration, wake: &Notify) -> bool {
        let end = Instant::now() + duration;
        while self.leads() && Instant::now() < end {
            if timeout(TICK.min(end - Instant::now()), wake.notified()).await.is_ok() {
                return true;
            }
        }
        false
    }

    /// Uses the archive on a thread that may block.
    pub(super) async fn with_archive<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Archive) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let archive = Arc::clone(&self.archive);
        tokio::task::spawn_blocking(move || work(&archive)).await.map_err(Error::of)?
    }

    /// Returns when this node has applied everything that was committed before the call.
    pub(super) async fn catch_up(&self) -> Result<()> {
        self.handle.read_barrier(Consistency::Linearizable, 0).await.map_err(Error::of)
    }

    /// Lists a timeline, after adding the voided commands to it.
    pub(super) async fn catalog(&self, timeline: &str) -> Result<Catalog> {
        let timeline = timeline.to_owned();
        let voids = self.handle.backups().source().map_or_else(Vec::new, |source| source.voids());
        self.with_archive(move |archive| archive.catalog_with(&timeline, voids)).await
    }

    /// Returns the cluster's time, which is no earlier than that of any applied entry.
    pub(super) async fn clock(&self) -> Result<Clock> {
        let offset_ms = wall_clock::read_offset(self.handle.adapter()).await;
        let offset_ms = offset_ms.ok_or_else(|| Error::of("the storage cannot be read"))?;
        let now_ms = self.handle.now_ms().max(self.handle.adapter().applied().now_ms);
        Ok(Clock { unix_ms: now_ms.saturating_add_signed(offset_ms.saturating_neg()), offset_ms })
    }

    pub(super) fn note_missing(&self, index: u64) {
        self.missing.fetch_max(index, Ordering::Relaxed);
    }

    /// Whether this node's log is known to lack an entry after this index.
    pub(super) fn lacks_entry_after(&self, index: u64) -> bool {
        index < self.missing.load(Ordering::Relaxed)
    }

    pub(super) fn note_archived(&self, index: u64) {
        self.status.lock().archived_index = index;
        self.release_log(index);
    }

    pub(super) fn release_log(&self, index: u64) {
        self.hold.iter().for_each(|hold| hold.release(index));
    }

    /// Returns when a purge waits for the archive.
    pub(super) async fn until_purge_waits(&self) {
        sleep(TICK).await;
        while !self.hold.as_ref().is_some_and(|hold| hold.delays_purge()) {
            sleep(TICK).await;
        }
    }

    /// Reports a failure and backs off exponentially, up to about the task's `interval`.
    pub(super) async fn fail(
        &self,
        error: Error,
        slot: fn(&mut Report) -> &mut String,
        failures: &mut u32,
        interval: Duration,
    ) {
        if self.leads() {
            tracing::warn!(%error, "a backup task has failed, and will be retried");
            *slot(&mut self.status.lock()) = error.0;
        }
        *failures = failures.saturating_add(1);
        let backoff = Backoff::new(FIRST_RETRY, interval.clamp(FIRST_RETRY, LAST_RETRY));
        self.pause(backoff.after(*failures), &Notify::new()).await;
    }

    /// Copies the leader's status, and keeps the log that it has not archived: this node may lead next.
    async fn follow(self: Arc<Self>) {
        loop {
            sleep(FOLLOW_INTERVAL).await;
            let Some(leader) = self.handle.status().leader.filter(|_| !self.leads()) else { continue };
            let answer =
                self.handle.ask(leader, respondent::question(Topic::Backup, &[]), FOLLOW_INTERVAL).await;
            if let Some(answer) = answer.ok().filter(|_| !self.leads()) {
                self.status.adopt(&answer);
                self.note_archived(self.status.report().archived_index);
            }
        }
    }
}
