//! Builds a member's parts and spawns its tasks.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use adapter::Adapter;
use conf::Live;
use tokio::sync::{Notify, watch};
use tokio_util::task::AbortOnDropHandle;

use super::acknowledgements::Acknowledgements;
use super::announce::Announcer;
use super::apply_lag::ApplyLag;
use super::changes::Changes;
use super::cluster_map::ClusterMap;
use super::comparison::Comparison;
use super::coordinator::Coordinator;
use super::disk_watch::DiskWatch;
use super::introduction::Introducer;
use super::log_check::Refusal;
use super::majority::MajorityWatch;
use super::metrics::Metrics;
use super::rejoining::Rejoins;
use super::report::{self, Reporter};
use super::resignation::Resignation;
use super::responder::Responder;
use super::scrub::Scrubber;
use super::timekeeper::Timekeeper;
use super::watchdog::Watchdog;
use super::{Member, pacing, spawn};
use crate::applied_metadata::AppliedMetadata;
use crate::apply::Progress;
use crate::apply::applying::Applying;
use crate::apply::awaited::Awaited;
use crate::apply::quarantine::Quarantine;
use crate::apply::read_view::ReadViews;
use crate::backup::Backups;
use crate::consensus::{ConsensusDeps, RaftConsensus};
use crate::data_id::DataId;
use crate::election::leadership::{Leadership, Route};
use crate::election::state::Elections;
use crate::health::HealthMonitor;
use crate::history::History;
use crate::integrity::content::Participant;
use crate::integrity::effects::EffectLog;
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
use crate::node::reads::Reads;
use crate::node::{retention, upkeep};
use crate::proposer::Proposer;
use crate::proposer::limits::limits;
use crate::read::lease::Lease;
use crate::read::watermark::Watermark;
use crate::repair::corruption;
use crate::repair::task::Repair;
use crate::replica::Replica;
use crate::replication::commits::Commits;
use crate::replication::matched::Matched;
use crate::report::alarms::Alarms;
use crate::report::logger::RaftLogger;
use crate::snapshot::store::SnapshotStore;
use crate::state_machine::machine::Machine;
use crate::time::log_clock::LogClock;
use crate::types::{NodeId, Raft};

/// The inputs from which a member is built.
pub(super) struct Components {
    pub(super) id: NodeId,
    pub(super) data: DataId,
    pub(super) beginning: Option<InitialState>,
    pub(super) live: Live,
    pub(super) adapter: Arc<dyn Adapter>,
    pub(super) clock: Arc<LogClock>,
    pub(super) busy: Arc<Applying>,
    pub(super) awaited: Arc<Awaited>,
    pub(super) raft: Raft,
    pub(super) log: LogStore,
    pub(super) peers: Peers,
    pub(super) lease: Arc<Lease>,
    pub(super) health: Arc<HealthMonitor>,
    pub(super) alarms: Arc<Alarms>,
    pub(super) elections: Arc<Elections>,
    pub(super) progress: watch::Receiver<Progress>,
    pub(super) watermark: Arc<Watermark>,
    pub(super) commits: Arc<Commits>,
    pub(super) read_views: Arc<ReadViews>,
    pub(super) machine: Arc<Machine>,
    pub(super) snapshots: SnapshotStore,
    pub(super) history: Arc<History>,
    pub(super) effects: Arc<EffectLog>,
    pub(super) quarantine: Arc<Quarantine>,
    /// Notified when the newest snapshot may be corrupt.
    pub(super) failed_snapshots: Arc<Notify>,
    pub(super) proxies: Arc<Proxies>,
    pub(super) backups: Backups,
}

impl Components {
    pub(super) fn assemble(mut self) -> Arc<Member> {
        let leadership = Leadership::new(self.id, &self.raft, self.peers.clone(), &self.elections);
        let storage = self.guard_storage(&leadership);
        let proposer = self.proposer(&leadership);
        let transfer = self.transfer(&leadership, &proposer);
        let manager = self.manager(&leadership, &transfer);
        let reads = self.reads(&leadership);
        let replica = self.replica(leadership);
        let resignation = Arc::new(Resignation::new(
            Arc::clone(&replica),
            Arc::clone(&transfer),
            Arc::clone(&self.proxies),
        ));
        let campaign = self.campaign(&replica.leadership, resignation.yielding_flag());

        let (responder, repair) = self.integrity(&replica, &reads, &proposer, storage);
        let Self { data, beginning, peers, elections, health, alarms, .. } = self;
        let reporter = Arc::new(Reporter {
            replica: Arc::clone(&replica),
            started: Instant::now(),
            peers: peers.clone(),
            elections: Arc::clone(&elections),
            health: Arc::clone(&health),
            alarms: Arc::clone(&alarms),
            busy: self.busy,
        });
        let cluster_map =
            Arc::new(ClusterMap::new(Arc::clone(&replica), Arc::clone(&reporter), Arc::clone(&elections)));
        let changes = Arc::new(Changes {
            replica: Arc::clone(&replica),
            peers: peers.clone(),
            elections: Arc::clone(&elections),
            manager: Arc::clone(&manager),
            transfer,
            cluster_map: Arc::clone(&cluster_map),
        });
        let rejoins = Rejoins {
            replica: Arc::clone(&replica),
            changes: Arc::clone(&changes),
            peers: peers.clone(),
            reads: Arc::clone(&reads),
        };
        let refusal = Refusal {
            replica: Arc::clone(&replica),
            alarms: Arc::clone(&alarms),
            resignation: Arc::clone(&resignation),
        };
        let metrics = Metrics {
            replica: Arc::clone(&replica),
            reporter: Arc::clone(&reporter),
            health: Arc::clone(&health),
            alarms: Arc::clone(&alarms),
            proposer: Arc::clone(&proposer),
            leader_changes: Arc::default(),
        };
        Arc::new(Member {
            acknowledgements: Acknowledgements { replica: Arc::clone(&replica), reads: Arc::clone(&reads) },
            announcer: Arc::new(Announcer {
                replica: Arc::clone(&replica),
                data,
                manager: Arc::clone(&manager),
            }),
            introducer: Introducer { replica: Arc::clone(&replica), data, beginning },
            backups: self.backups,
            replica,
            proposer,
            reads,
            clock: self.clock,
            commits: self.commits,
            backlog: Backlog::default(),
            peers,
            proxies: self.proxies,
            elections,
            campaign,
            resignation,
            manager,
            changes,
            rejoins,
            read_views: self.read_views,
            snapshots: self.snapshots,
            history: self.history,
            refusal: Arc::new(refusal),
            responder,
            repair,
            health,
            alarms,
            reporter,
            cluster_map,
            metrics,
            tasks: Mutex::default(),
        })
    }

    /// Puts the quarantine in front of the storage, for all parts that are built from now on.
    fn guard_storage(&mut self, leadership: &Leadership) -> Arc<Guarded> {
        let guarded = Arc::new(Guarded {
            storage: Arc::clone(&self.adapter),
            quarantine: Arc::clone(&self.quarantine),
            watermark: Arc::clone(&self.watermark),
            leadership: leadership.clone(),
            config: self.live.clone(),
            preferred: 0.into(),
        });
        self.adapter = Arc::clone(&guarded) as _;
        guarded
    }

    fn integrity(
        &self,
        replica: &Arc<Replica>,
        reads: &Arc<Reads>,
        proposer: &Arc<Proposer<RaftConsensus>>,
        storage: Arc<Guarded>,
    ) -> (Responder, Arc<Repair>) {
        let participant = Arc::new(Participant::new(
            Arc::clone(&self.read_views),
            self.snapshots.clone(),
            &self.live.load().node.data_dir,
        ));
        let repair = Repair {
            replica: Arc::clone(replica),
            machine: Arc::clone(&self.machine),
            snapshots: self.snapshots.clone(),
            participant: Arc::clone(&participant),
        };
        let lag = ApplyLag {
            replica: Arc::clone(replica),
            health: Arc::clone(&self.health),
            alarms: Arc::clone(&self.alarms),
            proposer: Arc::clone(proposer),
            reports: Mutex::default(),
        };
        let responder = Responder {
            lag: Arc::new(lag),
            replica: Arc::clone(replica),
            storage,
            reads: Arc::clone(reads),
            effects: Arc::clone(&self.effects),
            participant,
            snapshots: self.snapshots.clone(),
            alarms: Arc::clone(&self.alarms),
            suspect_snapshot: Arc::clone(&self.failed_snapshots),
        };
        (responder, Arc::new(repair))
    }

    fn replica(&self, leadership: Leadership) -> Arc<Replica> {
        Arc::new(Replica {
            id: self.id,
            cluster_id: self.raft.config().cluster_name.clone(),
            config: self.live.clone(),
            raft: self.raft.clone(),
            log: self.log.clone(),
            adapter: Arc::clone(&self.adapter),
            quarantine: Arc::clone(&self.quarantine),
            progress: self.progress.clone(),
            leadership,
        })
    }

    fn proposer(&self, leadership: &Leadership) -> Arc<Proposer<RaftConsensus>> {
        let means = ConsensusDeps {
            raft: self.raft.clone(),
            adapter: Arc::clone(&self.adapter),
            busy: Arc::clone(&self.busy),
            awaited: Arc::clone(&self.awaited),
            progress: self.progress.clone(),
            log: self.log.clone(),
            lease: Arc::clone(&self.lease),
            clock: Arc::clone(&self.clock),
            snapshots: self.snapshots.taken(),
            quarantine: Arc::clone(&self.quarantine),
            config: self.live.clone(),
        };
        let consensus = RaftConsensus::new(leadership.clone(), means);
        Proposer::new(consensus, limits(&self.live, self.live.load().raft.max_inflight_entries))
    }

    fn reads(&self, leadership: &Leadership) -> Arc<Reads> {
        let seen = (self.progress.clone(), Arc::clone(&self.watermark));
        let storage = (Arc::clone(&self.adapter), Arc::clone(&self.busy));
        let time = (Arc::clone(&self.lease), Arc::clone(&self.clock));
        Reads::new(self.id, leadership.clone(), self.log.clone(), seen, storage, time, self.live.clone())
    }

    fn transfer(
        &self,
        leadership: &Leadership,
        proposer: &Arc<Proposer<RaftConsensus>>,
    ) -> Arc<Transfer<RaftConsensus>> {
        let votes = (self.log.clone(), Arc::clone(&self.elections));
        let (proposer, lease) = (Arc::clone(proposer), Arc::clone(&self.lease));
        Arc::new(Transfer::new(self.id, self.raft.clone(), votes, leadership.clone(), proposer, lease))
    }

    fn manager(
        &self,
        leadership: &Leadership,
        transfer: &Arc<Transfer<RaftConsensus>>,
    ) -> Arc<ConfigChangeManager> {
        Arc::new(ConfigChangeManager {
            id: self.id,
            raft: self.raft.clone(),
            leadership: leadership.clone(),
            adapter: Arc::clone(&self.adapter),
            progress: self.progress.clone(),
            transfer: Arc::clone(transfer),
            config: self.live.clone(),
            dead: DeadVoterDetector::new(self.live.clone()),
            turn: tokio::sync::Mutex::default(),
            nudged: Notify::new(),
        })
    }

    fn campaign(&self, leadership: &Leadership, yielding: Arc<AtomicBool>) -> Arc<Campaign> {
        let storage = Arc::clone(&self.adapter);
        Arc::new(Campaign {
            id: self.id,
            elections: Arc::clone(&self.elections),
            raft: self.raft.clone(),
            log: self.log.clone(),
            leadership: leadership.clone(),
            yielding,
            lease: Arc::clone(&self.lease),
            alarms: Arc::clone(&self.alarms),
            has_lost: Box::new(move |id| {
                AppliedMetadata::of(&storage.applied().position).is_ok_and(|mark| mark.has_lost(id))
            }),
        })
    }
}

impl Member {
    /// Spawns the tasks that serve requests and maintain the log, the clock and the membership.
    pub(super) fn spawn_tasks(&self, serving: AbortOnDropHandle<()>, matched: Arc<Matched>) {
        let bound = retention::bound_log(
            self.replica.raft.clone(),
            self.replica.log.clone(),
            self.snapshots.clone(),
            retention::Members {
                followers: matched,
                health: Arc::clone(&self.health),
                alarms: Arc::clone(&self.alarms),
                throttle: Arc::clone(&self.proposer.throttle),
            },
            self.replica.progress.clone(),
            self.replica.config.clone(),
        );
        let adapter = Arc::clone(&self.replica.adapter);
        let log = RaftLogger::new(self.replica.id).watch(
            &self.replica.raft,
            self.replica.leadership.clone(),
            self.replica.config.clone(),
            move || adapter.health(),
        );
        let leadership = self.replica.leadership.clone();
        let (storage, writes) = (Arc::clone(&self.replica.adapter), Arc::clone(&self.proposer));
        let expire =
            upkeep::expire_keys(storage, writes, Arc::clone(&self.clock), move || leadership.route());
        let time = Timekeeper {
            replica: Arc::clone(&self.replica),
            clock: Arc::clone(&self.clock),
            health: Arc::clone(&self.health),
            alarms: Arc::clone(&self.alarms),
            proposer: Arc::clone(&self.proposer),
        };
        let leadership = self.replica.leadership.clone();
        let may_propose = move || leadership.route() == Route::Here;
        let (storage, writes) = (Arc::clone(&self.replica.adapter), Arc::clone(&self.proposer));
        let offset = upkeep::keep_offset(storage, writes, Arc::clone(&self.clock), may_propose);
        let (mut changes, proposer) = (self.replica.leadership.clone(), Arc::clone(&self.proposer));
        let (leaders, proxies) = (Arc::clone(&self.metrics.leader_changes), Arc::clone(&self.proxies));
        let follow = async move {
            proxies.set_leader(changes.leader_of_term());
            while changes.changed().await {
                leaders.see(changes.leader());
                proxies.set_leader(changes.leader_of_term());
                proposer.route_changed();
            }
        };
        let replica = Arc::clone(&self.replica);
        let before_exit = move || corruption::note_if_log_corrupt(&replica.config.load(), &replica.log);
        let tasks = [
            serving,
            spawn(Arc::clone(&self.proposer).run()),
            spawn(Arc::clone(&self.reads).refresh()),
            spawn(Arc::clone(&self.health).run(report::roster(&self.replica.raft))),
            spawn(bound),
            spawn(log),
            spawn(expire),
            spawn(time.run()),
            spawn(offset),
            spawn(upkeep::watch_sources(Arc::clone(&self.replica.adapter), Arc::clone(&self.alarms))),
            spawn(follow),
            spawn(pacing::run(
                Arc::clone(&self.replica),
                Arc::clone(&self.health),
                Arc::clone(&self.proposer),
            )),
            spawn(Arc::clone(&self.campaign).run()),
            spawn(Arc::clone(&self.manager).run()),
            spawn(upkeep::exit_on_core_failure(
                self.replica.raft.clone(),
                self.resignation.stopping_flag(),
                before_exit,
            )),
            spawn(Arc::clone(&self.announcer).run()),
        ];
        self.tasks().extend(tasks);
    }

    /// Spawns the tasks that check this member's files, speed, connectivity and data.
    pub(super) fn spawn_checks(&self) {
        let scrubber = Scrubber {
            replica: Arc::clone(&self.replica),
            snapshots: self.snapshots.clone(),
            alarms: Arc::clone(&self.alarms),
            resignation: Arc::clone(&self.resignation),
        };
        let watchdog = Watchdog {
            replica: Arc::clone(&self.replica),
            alarms: Arc::clone(&self.alarms),
            health: Arc::clone(&self.health),
            lease: Arc::clone(&self.campaign.lease),
            transfer: Arc::clone(&self.changes.transfer),
            resignation: Arc::clone(&self.resignation),
        };
        let majority = MajorityWatch {
            replica: Arc::clone(&self.replica),
            reads: Arc::clone(&self.reads),
            proxies: Arc::clone(&self.proxies),
            reporter: Arc::clone(&self.reporter),
        };
        let comparison = Comparison {
            replica: Arc::clone(&self.replica),
            history: Arc::clone(&self.history),
            alarms: Arc::clone(&self.alarms),
            refusal: Arc::clone(&self.refusal),
            storage: Arc::clone(&self.responder.storage.storage),
            effects: Arc::clone(&self.responder.effects),
            participant: Arc::clone(&self.responder.participant),
            repair: Arc::clone(&self.repair),
            proxies: Arc::clone(&self.proxies),
        };
        let coordinator = Coordinator {
            replica: Arc::clone(&self.replica),
            participant: Arc::clone(&self.responder.participant),
            proposer: Arc::clone(&self.proposer),
        };
        self.tasks().extend([
            spawn(scrubber.run(Arc::clone(&self.responder.suspect_snapshot))),
            spawn(watchdog.run()),
            spawn(majority.run()),
            spawn(comparison.run()),
            spawn(coordinator.run()),
            spawn(Arc::clone(&self.repair).run()),
        ]);
        // A simulated disk has no size, and a simulated storage reads no files.
        if crate::host::simulated().is_none() {
            let disk = DiskWatch {
                replica: Arc::clone(&self.replica),
                snapshots: self.snapshots.clone(),
                alarms: Arc::clone(&self.alarms),
                health: Arc::clone(&self.health),
            };
            self.tasks().extend([spawn(disk.run()), spawn(Arc::clone(&self.responder.lag).run())]);
        }
    }
}
