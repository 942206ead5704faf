//! A standalone node: the same storage and interface as a cluster member, without a log or peers.
//!
//! The proposer builds batches as in a cluster, with one in flight at a time, and they are applied directly. The
//! storage is responsible for durability.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use adapter::snapshot::{Digest, Origin};
use adapter::{Adapter, Batch, CommandBuffer, Location, Position, Run};
use bytes::Bytes;
use conf::{Consistency, Live};
use tokio_util::task::AbortOnDropHandle;

use crate::apply::applying::Applying;
use crate::apply::monitor::Monitor;
use crate::apply::read_view::{DigestError, ReadViews};
use crate::backup::{Backups, StartedBackup, TakeError};
use crate::committed::Committed;
use crate::dedup::Ticket;
use crate::disk_space::{DiskSpace, Room};
use crate::election::leadership::Route;
use crate::enrollment::standalone_id;
use crate::error::{ProposeError, ReadError};
use crate::handle::{AdminService, BackupService, DataService, Handle};
use crate::health::{HealthView, MemberHealth, MemberState};
use crate::network::proxies::{Proxies, Unanswered};
use crate::node::upkeep;
use crate::proposer::limits::limits;
use crate::proposer::{Consensus, Outcome, Proposer};
use crate::report::alarms::{Alarms, Kind};
use crate::report::status::{MemberStatus, NodeStatus};
use crate::snapshot::builder::note_saved;
use crate::task::boxed::Boxed;
use crate::time::log_clock::LogClock;
use crate::types::{LogId, NodeId};
use crate::{failure, version};

/// The interval for polling the applied index.
const APPLY_PAUSE: Duration = Duration::from_millis(2);
/// How often the wall clock is checked for jumps.
const CLOCK_PAUSE: Duration = Duration::from_secs(1);
/// How long a shutdown waits for in-flight writes.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// A node without a cluster.
pub struct Standalone;

impl Standalone {
    /// Starts on `adapter`. Must be called inside a tokio runtime.
    pub fn start(config: impl Into<Live>, adapter: Arc<dyn Adapter>) -> Handle {
        let config: Live = config.into();
        let clock = LogClock::new(adapter.applied().now_ms);
        let read_views = Arc::new(ReadViews::new(Arc::clone(&adapter), Arc::default()));
        let busy = Arc::<Applying>::default();
        let (space, alarms) = (Arc::<DiskSpace>::default(), Arc::<Alarms>::default());
        let disk = watch_disk(config.clone(), Arc::clone(&space), Arc::clone(&alarms), Arc::clone(&adapter));
        let direct = Direct {
            space: Arc::clone(&space),
            adapter: Arc::clone(&adapter),
            read_views: Arc::clone(&read_views),
            clock: Arc::clone(&clock),
            busy: Arc::clone(&busy),
            monitor: Monitor::without_log(config.clone()),
        };
        let proposer = Proposer::new(direct, limits(&config, 1));
        let (storage, writes, time) = (Arc::clone(&adapter), Arc::clone(&proposer), Arc::clone(&clock));
        let expire = upkeep::expire_keys(storage, writes, time, || Route::Here);
        let offset = upkeep::keep_offset(Arc::clone(&adapter), Arc::clone(&proposer), Arc::clone(&clock));
        let id = standalone_id(&config.load());
        let tasks = vec![
            AbortOnDropHandle::new(crate::spawn(disk)),
            AbortOnDropHandle::new(crate::spawn(offset)),
            AbortOnDropHandle::new(crate::spawn(Arc::clone(&proposer).run())),
            AbortOnDropHandle::new(crate::spawn(expire)),
            AbortOnDropHandle::new(crate::spawn(watch_clock(id, Arc::clone(&clock)))),
        ];
        let started = Instant::now();
        let (backups, tasks) = (Backups::new(&config.load().node.data_dir), Mutex::new(tasks));
        Handle::new(Arc::new(StandaloneService {
            id,
            config,
            started,
            adapter,
            clock,
            proposer,
            busy,
            read_views,
            backups,
            proxies: Proxies::alone(),
            space,
            alarms,
            tasks,
        }))
    }
}

/// Logs a warning when the wall clock jumps. Never returns.
async fn watch_clock(id: NodeId, clock: Arc<LogClock>) {
    loop {
        clock.heard(id, None, Duration::ZERO, &BTreeMap::new());
        tokio::time::sleep(CLOCK_PAUSE).await;
    }
}

/// Keeps the disk reserve, and reclaims the space of deleted data while the disk is full.
async fn watch_disk(config: Live, space: Arc<DiskSpace>, alarms: Arc<Alarms>, adapter: Arc<dyn Adapter>) {
    while adapter::location(&config.load()) != Location::Volatile {
        space.measure(&config, &*adapter).await;
        alarms.set(Kind::DiskFull, space.alarm());
        space.schedule.wait().await;
    }
}

/// Applies proposed batches directly to the storage.
struct Direct {
    space: Arc<DiskSpace>,
    adapter: Arc<dyn Adapter>,
    read_views: Arc<ReadViews>,
    clock: Arc<LogClock>,
    busy: Arc<Applying>,
    monitor: Arc<Monitor>,
}

impl Consensus for Direct {
    fn route(&self) -> Route {
        Route::Here
    }

    fn holds_writes(&self, leads: bool) -> bool {
        self.clock.holds_writes(leads)
    }

    fn busy(&self) -> Arc<Applying> {
        Arc::clone(&self.busy)
    }

    async fn submit(&self, groups: &[CommandBuffer], _: &[Option<Ticket>]) -> Outcome {
        let batch = Batch::new(self.clock.next_ms(), rand::random(), groups);
        let _turn = self.read_views.turn().await;
        let index = self.adapter.applied().position.index + 1;
        let batch = batch.at_revision(index).at_version(crate::version::newest());
        let position = Position { index, ..Position::default() };
        let _running = self.busy.begin();
        let (run, last) = (Run { batches: vec![batch], position }, LogId { index, ..LogId::default() });
        match self
            .monitor
            .watch(&*self.adapter, (index, last), 0, self.space.apply(&*self.adapter, &run))
            .await
        {
            Ok(mut applied) => {
                self.read_views.reached(index);
                let committed = |replies| Outcome::Done(Committed { index, replies });
                applied.replies.pop().map_or(Outcome::Unknown, committed)
            }
            Err(error) => {
                // The storage's state is unknown, so further replies could be wrong.
                tracing::error!(%error, "the storage has failed; the process exits");
                failure::fail(format!("the storage has failed: {error}"));
                std::future::pending().await
            }
        }
    }

    async fn forward(
        &self,
        _: NodeId,
        groups: &[CommandBuffer],
        _: &[Option<Ticket>],
        _: &[tokio::time::Instant],
    ) -> Vec<Outcome> {
        // Not reached: the route is always `Route::Here`.
        vec![Outcome::NotDone; groups.len()]
    }
}

struct StandaloneService {
    id: NodeId,
    config: Live,
    started: Instant,
    adapter: Arc<dyn Adapter>,
    clock: Arc<LogClock>,
    proposer: Arc<Proposer<Direct>>,
    busy: Arc<Applying>,
    read_views: Arc<ReadViews>,
    backups: Backups,
    proxies: Proxies,
    space: Arc<DiskSpace>,
    alarms: Arc<Alarms>,
    tasks: Mutex<Vec<AbortOnDropHandle<()>>>,
}

impl DataService for StandaloneService {
    fn propose(&self, commands: CommandBuffer) -> Boxed<'_, Result<Committed, ProposeError>> {
        Box::pin(self.proposer.propose(commands))
    }

    fn read_barrier(&self, _: Consistency, _: u64) -> Boxed<'_, Result<(), ReadError>> {
        // Writes are acknowledged after they are applied, so no wait is needed. A failed storage may hold a partial
        // batch.
        Box::pin(async {
            if failure::has_failed() {
                std::future::pending::<()>().await;
            }
            Ok(())
        })
    }

    fn room(&self) -> Room {
        self.space.room()
    }

    fn disk_headroom(&self) -> u64 {
        self.space.headroom.get()
    }

    fn seen_upto(&self) -> u64 {
        self.adapter.applied().position.index
    }

    fn wait_applied(&self, index: u64, timeout: Duration) -> Boxed<'_, bool> {
        Box::pin(async move {
            let deadline = Instant::now() + timeout;
            while self.seen_upto() < index && Instant::now() < deadline {
                tokio::time::sleep(APPLY_PAUSE.min(timeout)).await;
            }
            self.seen_upto() >= index
        })
    }

    fn wait_replicated(&self, _: u64, wanted: usize, timeout: Duration) -> Boxed<'_, usize> {
        Box::pin(async move {
            if wanted > 0 {
                // There are no replicas, so the wait always times out.
                tokio::time::sleep(timeout).await;
            }
            0
        })
    }

    fn wait_synced(&self, index: u64, timeout: Duration) -> Boxed<'_, bool> {
        // In standalone mode, a persistent storage syncs each batch to its own log before the reply.
        let kept = adapter::location(&self.config.load()) != Location::Volatile;
        Box::pin(async move { kept && self.wait_applied(index, timeout).await })
    }

    fn now_ms(&self) -> u64 {
        self.clock.now_ms()
    }

    fn adapter(&self) -> &dyn Adapter {
        &*self.adapter
    }

    fn cluster_version(&self) -> u16 {
        version::newest()
    }

    fn proxies(&self) -> &Proxies {
        &self.proxies
    }

    fn ask(&self, _: NodeId, _: Bytes, _: Duration) -> Boxed<'_, Result<Bytes, Unanswered>> {
        Box::pin(std::future::ready(Err(Unanswered::NotSent)))
    }
}

impl AdminService for StandaloneService {
    fn status(&self) -> NodeStatus {
        let applied = self.adapter.applied().position.index;
        let config = self.config.load();
        let of_process = NodeStatus::of_process(&config, self.adapter.health(), self.started);
        let busy = self.busy.busy(&of_process.storage);
        NodeStatus {
            id: self.id,
            raft: String::new(),
            last_log: applied,
            applied,
            busy,
            alarms: self.alarms.active(),
            ..of_process
        }
    }

    fn members(&self) -> Boxed<'_, Vec<MemberStatus>> {
        Box::pin(std::future::ready(vec![MemberStatus::of(self.status(), true)]))
    }

    fn health_view(&self) -> HealthView {
        let (id, state) = (self.id, MemberState::Up);
        let skews = self.clock.skews(id);
        let alone = MemberHealth {
            id,
            voter: true,
            state,
            heard_ms: Some(0),
            clock_skew_ms: skews.members.get(&id).copied(),
            connections: None,
            alarms: Vec::new(),
        };
        HealthView {
            node: id,
            quorum: true,
            members: vec![alone],
            links: Vec::new(),
            log_time_skew_ms: skews.log,
        }
    }

    fn shutdown(&self) -> Boxed<'_, ()> {
        Box::pin(async {
            self.proposer.close();
            self.proposer.drain(tokio::time::Instant::now() + DRAIN_TIMEOUT).await;
            self.tasks.lock().unwrap_or_else(PoisonError::into_inner).clear();
            if let Err(error) = self.adapter.flush().await {
                tracing::error!(%error, "the storage could not be flushed");
            }
            self.adapter.close().await;
        })
    }
}

impl BackupService for StandaloneService {
    fn make_snapshot(&self) -> Boxed<'_, ()> {
        // There is no log to compact.
        Box::pin(std::future::ready(()))
    }

    fn save(&self) -> Boxed<'_, bool> {
        Box::pin(async {
            let activity = self.adapter.listeners().activity();
            let changes = activity.changes();
            let flushed = self.adapter.flush().await;
            if let Err(error) = &flushed {
                tracing::error!(%error, "the storage could not be flushed");
                return false;
            }
            note_saved(activity, changes);
            true
        })
    }

    fn digest_at(&self, index: u64) -> Boxed<'_, Result<Digest, DigestError>> {
        Box::pin(self.read_views.digest_at(index, self.config.load().raft.request_timeout))
    }

    fn begin_backup(&self) -> Boxed<'_, Result<StartedBackup, TakeError>> {
        // Writes are acknowledged after they are applied, so the snapshot includes all of them.
        Box::pin(async { self.backups.begin(self.read_views.snapshot().await?, Origin::anywhere()) })
    }

    fn backups(&self) -> &Backups {
        &self.backups
    }
}
