//! Builds a member's parts and spawns its tasks.

use adapter::delays::{self, Cause};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::time::Instant;

use conf::Live;
use tokio::sync::Notify;
use tokio_util::task::AbortOnDropHandle;

use super::apply_lag::ApplyLag;
use super::changes::Changes;
use super::cluster_map::ClusterMap;
use super::comparison::Comparison;
use super::leader_zone;
use super::log_check::Refusal;
use super::resignation::Resignation;
use super::responder::Responder;
use super::scrub::Scrubber;
use super::watchdog::Watchdog;
use super::{
    Member, announce, confirmation, coordinator, disk_watch, majority, pacing, report, spawn, timekeeper,
};
use crate::consensus::{ConsensusDeps, RaftConsensus};
use crate::election::leadership::Leadership;
use crate::election::leadership::Route;
use crate::election::state::Elections;
use crate::health::HealthMonitor;
use crate::integrity::content::Participant;
use crate::integrity::guarded::Guarded;
use crate::log_store::LogStore;
use crate::membership::dead::DeadVoterDetector;
use crate::membership::manager::ConfigChangeManager;
use crate::membership::transfer::Transfer;
use crate::network::message::InitialState;
use crate::network::peers::Peers;
use crate::network::proxies::Proxies;
use crate::node::backlog::Backlog;
use crate::node::campaign::Campaign;
use crate::node::measures::LeaderChanges;
use crate::node::reads::Reads;
use crate::node::{retention, upkeep};
use crate::proposer::Proposer;
use crate::proposer::limits::limits;
use crate::read::lease::Lease;
use crate::repair::{self, corruption};
use crate::replica::Replica;
use crate::replication::commits::Commits;
use crate::replication::matched::Matched;
use crate::report::logger::RaftLogger;
use crate::shard;
use crate::site::Sites;
use crate::state_machine::machine::Machine;
use crate::time::log_clock::LogClock;
use crate::types::{NodeId, Raft};

/// What exists once Raft has started.
pub(super) struct Components {
    pub(super) id: NodeId,
    pub(super) live: Live,
    pub(super) raft: Raft,
    pub(super) log: LogStore,
    pub(super) machine: Arc<Machine>,
    pub(super) peers: Peers,
    pub(super) elections: Arc<Elections>,
    pub(super) lease: Arc<Lease>,
    pub(super) clock: Arc<LogClock>,
    pub(super) health: Arc<HealthMonitor>,
    pub(super) proxies: Arc<Proxies>,
}

impl Components {
    pub(super) fn assemble(self) -> Arc<Replica> {
        let leadership =
            Leadership::new(self.id, self.raft.server_metrics(), self.peers.clone(), &self.elections);
        let guarded = Arc::new(Guarded {
            storage: Arc::clone(&self.machine.adapter),
            quarantine: Arc::clone(&self.machine.quarantine),
            watermark: Arc::clone(&self.machine.watermark),
            leadership: leadership.clone(),
            config: self.live.clone(),
            progress: self.machine.progress.subscribe(),
            preferred: 0.into(),
        });
        let proposer = self.proposer(&leadership);
        let manager = self.manager(&leadership, &proposer);
        let Self { id, live, raft, log, machine, peers, elections, lease, clock, health, proxies } = self;
        let (read_views, snapshots) = (Arc::clone(&machine.read_views), machine.snapshot_store());
        let participant = Participant::new(read_views, snapshots.clone(), &live.load().node.data_dir);
        Arc::new(Replica {
            id,
            cluster_id: raft.config().cluster_name.clone(),
            config: live,
            started: Instant::now(),
            adapter: Arc::clone(&guarded) as _,
            quarantine: Arc::clone(&machine.quarantine),
            progress: machine.progress.subscribe(),
            alarms: Arc::clone(&machine.alarms),
            participant: Arc::new(participant),
            transfer: Arc::clone(&manager.transfer),
            raft,
            log,
            machine,
            guarded,
            snapshots,
            proposer,
            lease,
            clock,
            peers,
            proxies,
            leadership,
            elections,
            manager,
            health,
        })
    }

    fn proposer(&self, leadership: &Leadership) -> Arc<Proposer<RaftConsensus>> {
        let means = ConsensusDeps {
            raft: self.raft.clone(),
            machine: Arc::clone(&self.machine),
            progress: self.machine.progress.subscribe(),
            log: self.log.clone(),
            lease: Arc::clone(&self.lease),
            clock: Arc::clone(&self.clock),
            config: self.live.clone(),
        };
        let consensus = RaftConsensus::new(leadership.clone(), means);
        Proposer::new(consensus, limits(&self.live, self.live.load().raft.max_inflight_entries))
    }

    fn manager(
        &self,
        leadership: &Leadership,
        proposer: &Arc<Proposer<RaftConsensus>>,
    ) -> Arc<ConfigChangeManager> {
        let votes = (self.log.clone(), Arc::clone(&self.elections));
        let (proposer, lease) = (Arc::clone(proposer), Arc::clone(&self.lease));
        let transfer = Transfer::new(self.id, self.raft.clone(), votes, leadership.clone(), proposer, lease);
        Arc::new(ConfigChangeManager {
            id: self.id,
            raft: self.raft.clone(),
            leadership: leadership.clone(),
            adapter: Arc::clone(&self.machine.adapter),
            progress: self.machine.progress.subscribe(),
            transfer: Arc::new(transfer),
            config: self.live.clone(),
            dead: DeadVoterDetector::new(self.live.clone()),
            turn: tokio::sync::Mutex::default(),
            nudged: Notify::new(),
        })
    }
}

fn campaign(replica: Arc<Replica>, resignation: &Resignation) -> Arc<Campaign> {
    Arc::new(Campaign {
        id: replica.id,
        elections: Arc::clone(&replica.elections),
        raft: replica.raft.clone(),
        log: replica.log.clone(),
        leadership: replica.leadership.clone(),
        yielding: Arc::clone(&resignation.yielding),
        lease: Arc::clone(&replica.lease),
        alarms: Arc::clone(&replica.alarms),
        has_lost: Box::new(move |id| replica.has_removed(id)),
    })
}

impl Member {
    /// `suspect_snapshot` is notified when the newest snapshot may be corrupt.
    pub(super) fn new(
        shared: Arc<Replica>,
        beginning: Option<InitialState>,
        commits: Arc<Commits>,
        suspect_snapshot: Arc<Notify>,
    ) -> Arc<Self> {
        confirmation::check(&shared);
        let replica = || Arc::clone(&shared);
        let (reads, cluster_map) = (Reads::new(replica()), Arc::new(ClusterMap::new(replica())));
        let resignation = Arc::new(Resignation::new(replica()));
        let lag = Arc::new(ApplyLag { replica: replica(), reports: Mutex::default() });
        Arc::new(Self {
            replica: replica(),
            campaign: campaign(replica(), &resignation),
            changes: Changes { replica: replica(), cluster_map: Arc::clone(&cluster_map) },
            refusal: Arc::new(Refusal { replica: replica(), resignation: Arc::clone(&resignation) }),
            responder: Responder { replica: replica(), reads: Arc::clone(&reads), lag, suspect_snapshot },
            reads,
            resignation,
            cluster_map,
            beginning,
            commits,
            leader_changes: Arc::default(),
            sites: Arc::new(Sites::new(replica())),
            backlog: Backlog::default(),
            tasks: Mutex::default(),
        })
    }

    /// Spawns the tasks that serve requests and maintain the log, the clock and the membership.
    pub(super) fn spawn_tasks(&self, serving: AbortOnDropHandle<()>, matched: Arc<Matched>) {
        let Replica { id, raft, adapter, proposer, clock, health, alarms, manager, .. } = &*self.replica;
        let replica = || Arc::clone(&self.replica);
        let leadership = self.replica.leadership.clone();
        let route = move || leadership.route();
        let expire = upkeep::expire_keys(Arc::clone(adapter), Arc::clone(proposer), Arc::clone(clock), route);
        let offset = upkeep::keep_offset(Arc::clone(adapter), Arc::clone(proposer), Arc::clone(clock));
        let (exiting, stopping) = (replica(), Arc::clone(&self.resignation.stopping));
        let before_exit = move || corruption::note_if_log_corrupt(&exiting.config.load(), &exiting.log);
        let tasks = [
            serving,
            spawn(Arc::clone(proposer).run()),
            spawn(Arc::clone(&self.reads).refresh()),
            spawn(Arc::clone(health).run(report::roster(raft))),
            spawn(retention::bound_log(replica(), matched)),
            spawn(RaftLogger::new(*id).watch(replica())),
            spawn(expire),
            spawn(timekeeper::run(replica())),
            spawn(offset),
            spawn(upkeep::watch_sources(Arc::clone(adapter), Arc::clone(alarms))),
            spawn(follow_leader(replica(), Arc::clone(&self.leader_changes))),
            spawn(pacing::run(replica())),
            spawn(Arc::clone(&self.campaign).run()),
            spawn(Arc::clone(manager).run()),
            spawn(upkeep::exit_on_core_failure(raft.clone(), stopping, before_exit)),
            spawn(announce::run(replica())),
            spawn(shard::task::run(replica())),
            spawn(Arc::clone(&self.sites).run()),
            spawn(leader_zone::run(replica())),
        ];
        self.tasks().extend(tasks);
    }

    /// Spawns the tasks that check this member's files, speed, connectivity and data.
    pub(super) fn spawn_checks(&self) {
        let replica = || Arc::clone(&self.replica);
        let scrubber = Scrubber { replica: replica(), resignation: Arc::clone(&self.resignation) };
        let watchdog = Watchdog { replica: replica(), resignation: Arc::clone(&self.resignation) };
        let comparison = Comparison { replica: replica(), refusal: Arc::clone(&self.refusal) };
        self.tasks().extend([
            spawn(scrubber.run(Arc::clone(&self.responder.suspect_snapshot))),
            spawn(watchdog.run()),
            spawn(majority::run(replica(), Arc::clone(&self.reads))),
            spawn(comparison.run()),
            spawn(confirmation::run(replica())),
            spawn(coordinator::run(replica())),
            spawn(repair::task::run(replica())),
        ]);
        // A simulated disk has no size, and a simulated storage reads no files.
        if crate::host::simulated().is_none() {
            self.tasks()
                .extend([spawn(disk_watch::run(replica())), spawn(Arc::clone(&self.responder.lag).run())]);
        }
    }
}

/// Passes each change of the leader on to the metrics, the proxy and the proposer.
async fn follow_leader(replica: Arc<Replica>, leader_changes: Arc<LeaderChanges>) {
    let mut leadership = replica.leadership.clone();
    replica.proxies.set_leader(leadership.leader_of_term());
    let mut lost_at = None;
    while leadership.changed().await {
        if leadership.route() == Route::Nowhere {
            // The old leader has been silent for a while, unless it has handed over.
            let silence = replica.elections.last_heard().map_or(Duration::ZERO, |heard| heard.elapsed());
            lost_at.get_or_insert_with(|| (Instant::now(), silence.min(leadership.silence())));
        } else if let Some((at, silence)) = lost_at.take() {
            delays::note(at.elapsed() + silence, || Cause::Election);
        }
        leader_changes.see(leadership.leader());
        replica.proxies.set_leader(leadership.leader_of_term());
        replica.proposer.route_changed();
    }
}
