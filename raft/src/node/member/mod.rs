//! A running cluster member.
//!
//! [`Member`] owns the parts and the background tasks, and dispatches requests. Each part is a type that holds its own
//! state and the handles that it needs. No part refers back to `Member`. The parts that act on lost or wrong data
//! are in [`crate::repair`].
//!
//! | Module | Purpose |
//! |---|---|
//! | [`start`] | opens the data and starts Raft |
//! | [`wiring`] | builds the parts and spawns the tasks |
//! | [`service`] | dispatches the requests of clients |
//! | [`inbound`] | dispatches the requests of peers |
//! | [`acknowledgements`] | counts the durable copies of an entry |
//! | [`announce`] | keeps addresses in the membership up to date |
//! | [`changes`] | membership changes, joins and leadership transfers |
//! | [`introduction`] | answers starting nodes |
//! | [`report`] | the status of this member and of the others |
//! | [`cluster_map`] | the leader and the reachable members, for clients |
//! | [`cluster_access`] | the storage's view of the cluster |
//! | [`pacing`] | gives the proposer the network's round-trip times |
//! | [`prefetch`] | fetches a write's values on all members before it is proposed |
//! | [`metrics`] | publishes metrics |
//! | [`saving`] | takes a snapshot on request |
//! | [`resignation`] | steps down as leader |
//! | [`responder`] | answers peers that compare or rebuild their replica |
//! | [`apply_lag`] | task: measures how far the storage is behind the log |
//! | [`comparison`] | task: detects diverged data |
//! | [`coordinator`] | task: runs comparisons of all content |
//! | [`disk_watch`] | task: decides which writes there is disk space for |
//! | [`majority`] | task: detects loss of contact with the majority |
//! | [`scrub`] | task: detects corrupt files |
//! | [`timekeeper`] | task: keeps the log time |
//! | [`watchdog`] | task: detects a slow disk or storage |
//! | [`log_check`] | stops a member whose log contradicts its cluster |
//! | [`rejoining`] | admits a node that replaces a member |

mod acknowledgements;
mod announce;
mod apply_lag;
mod changes;
mod cluster_access;
mod cluster_map;
pub(crate) mod comparison;
mod coordinator;
mod disk_watch;
mod inbound;
mod introduction;
pub(crate) mod log_check;
mod majority;
mod metrics;
mod pacing;
mod prefetch;
pub(crate) mod rejoining;
mod report;
mod resignation;
mod responder;
mod saving;
pub(crate) mod scrub;
mod service;
mod start;
mod timekeeper;
mod watchdog;
mod wiring;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use adapter::CommandBuffer;
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

use self::acknowledgements::Acknowledgements;
use self::announce::Announcer;
use self::changes::Changes;
use self::cluster_map::ClusterMap;
use self::introduction::Introducer;
use self::metrics::Metrics;
use self::report::Reporter;
use self::resignation::Resignation;
use self::responder::Responder;
use super::backlog::Backlog;
use super::campaign::Campaign;
use super::member::log_check::Refusal;
use super::member::rejoining::Rejoins;
use super::reads::Reads;
use crate::apply::read_view::ReadViews;
use crate::backup::Backups;
use crate::committed::{Committed, LateReplies};
use crate::consensus::RaftConsensus;
use crate::election::state::Elections;
use crate::error::{ProposeError, ReadError};
use crate::health::HealthMonitor;
use crate::history::History;
use crate::membership::manager::ConfigChangeManager;
use crate::network::peers::Peers;
use crate::network::proxies::Proxies;
use crate::proposer::Proposer;
use crate::repair::task::Repair;
use crate::replica::Replica;
use crate::replication::commits::Commits;
use crate::report::alarms::Alarms;
use crate::snapshot::store::SnapshotStore;
use crate::task::boxed::Boxed;
use crate::time::log_clock::LogClock;

/// How long a shutdown waits for the writes in flight.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a shutdown waits for openraft to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// A running member.
pub(super) struct Member {
    replica: Arc<Replica>,

    // Writes and reads.
    proposer: Arc<Proposer<RaftConsensus>>,
    reads: Arc<Reads>,
    clock: Arc<LogClock>,
    commits: Arc<Commits>,
    backlog: Backlog,
    acknowledgements: Acknowledgements,

    // Peers, elections and membership.
    peers: Peers,
    proxies: Arc<Proxies>,
    elections: Arc<Elections>,
    campaign: Arc<Campaign>,
    resignation: Arc<Resignation>,
    manager: Arc<ConfigChangeManager>,
    changes: Arc<Changes>,
    rejoins: Rejoins,
    announcer: Arc<Announcer>,
    introducer: Introducer,

    // Snapshots and integrity.
    read_views: Arc<ReadViews>,
    snapshots: SnapshotStore,
    backups: Backups,
    history: Arc<History>,
    refusal: Arc<Refusal>,
    responder: Responder,
    repair: Arc<Repair>,

    // Monitoring.
    health: Arc<HealthMonitor>,
    alarms: Arc<Alarms>,
    reporter: Arc<Reporter>,
    cluster_map: Arc<ClusterMap>,
    metrics: Metrics,

    /// Aborted on shutdown, or when the member is dropped.
    tasks: Mutex<Vec<AbortOnDropHandle<()>>>,
}

impl Member {
    fn propose_as_member(
        &self,
        commands: CommandBuffer,
        late: Option<LateReplies>,
    ) -> Boxed<'_, Result<Committed, ProposeError>> {
        if self.elections.is_removed() {
            return Box::pin(std::future::ready(Err(ProposeError::NoCluster)));
        }
        if self.replica.progress.borrow().is_loading() {
            return Box::pin(async move {
                match self.reads.loaded().await {
                    Ok(()) => self.propose_as_member(commands, late).await,
                    Err(ReadError::Loading) => Err(ProposeError::Loading),
                    Err(_) => Err(ProposeError::NoLeader),
                }
            });
        }
        if self.replica.adapter.reads_wait() {
            return Box::pin(async move {
                prefetch::prefetch(&self.replica, &self.health, &commands, self.clock.now_ms()).await;
                self.proposer.propose_tracked(commands, late).await
            });
        }
        Box::pin(self.proposer.propose_tracked(commands, late))
    }

    /// Drains in-flight writes, transfers leadership, stops Raft and closes the storage.
    async fn leave(&self) {
        self.proposer.close();
        self.proposer.drain(Instant::now() + DRAIN_TIMEOUT).await;
        if !self.resignation.begin_stopping() {
            return;
        }
        self.resignation.resign().await;
        // Stop campaigning and applying entries.
        self.replica.raft.runtime_config().elect(false);
        match timeout(STOP_TIMEOUT, self.replica.raft.shutdown()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!(%error, "Raft did not shut down cleanly"),
            Err(_) => tracing::warn!("Raft did not shut down in time"),
        }
        self.tasks().clear();
        match self.replica.adapter.flush().await {
            Ok(position) => tracing::info!(index = position.index, "the storage is flushed"),
            Err(error) => {
                tracing::error!(%error, "the storage could not be flushed; the log will bring it up to date")
            }
        }
        self.replica.adapter.close().await;
    }

    fn tasks(&self) -> std::sync::MutexGuard<'_, Vec<AbortOnDropHandle<()>>> {
        self.tasks.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn spawn(task: impl Future<Output = ()> + Send + 'static) -> AbortOnDropHandle<()> {
    AbortOnDropHandle::new(crate::spawn(task))
}
