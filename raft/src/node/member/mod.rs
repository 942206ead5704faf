//! A running cluster member.
//!
//! [`Member`] owns the parts and the background tasks. The parts share the handles of [`Replica`], and those with state
//! of their own are types. No part refers back to `Member`. The parts that act on lost or wrong data are in
//! [`crate::repair`].
//!
//! | Module | Purpose |
//! |---|---|
//! | [`start`] | opens the data and starts Raft |
//! | [`wiring`] | builds the parts and spawns the tasks |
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
//! | [`confirmation`] | task: holds back a copied data directory, and stamps the original |
//! | [`coordinator`] | task: runs comparisons of all content |
//! | [`disk_watch`] | task: decides which writes there is disk space for |
//! | [`majority`] | task: detects loss of contact with the majority |
//! | [`scrub`] | task: detects corrupt files |
//! | [`timekeeper`] | task: keeps the log time |
//! | [`watchdog`] | task: detects a slow disk or storage |
//! | [`leader_zone`] | task: returns leadership to its zone |
//! | [`log_check`] | stops a member whose log contradicts its cluster |
//! | [`rejoining`] | admits a node that replaces a member |

pub(super) mod acknowledgements;
mod announce;
mod apply_lag;
mod changes;
mod cluster_access;
mod cluster_map;
pub(crate) mod comparison;
mod confirmation;
mod coordinator;
mod disk_watch;
mod inbound;
mod introduction;
mod leader_zone;
pub(crate) mod log_check;
mod majority;
pub(super) mod metrics;
mod pacing;
mod prefetch;
pub(crate) mod rejoining;
pub(super) mod report;
mod resignation;
mod responder;
pub(super) mod saving;
pub(crate) mod scrub;
mod start;
mod timekeeper;
mod watchdog;
mod wiring;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use adapter::CommandBuffer;
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

use self::changes::Changes;
use self::cluster_map::ClusterMap;
use self::resignation::Resignation;
use self::responder::Responder;
use super::backlog::Backlog;
use super::campaign::Campaign;
use super::measures::LeaderChanges;
use super::member::log_check::Refusal;
use super::reads::Reads;
use crate::committed::{Committed, LateReplies};
use crate::error::{ProposeError, ReadError};
use crate::network::message::InitialState;
use crate::replica::Replica;
use crate::replication::commits::Commits;
use crate::site::Sites;
use crate::task::boxed::Boxed;

/// How long a shutdown waits for the writes in flight.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a shutdown waits for openraft to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// A running member.
pub(super) struct Member {
    pub(super) replica: Arc<Replica>,
    pub(super) reads: Arc<Reads>,
    pub(super) resignation: Arc<Resignation>,
    pub(super) changes: Changes,
    pub(super) cluster_map: Arc<ClusterMap>,
    pub(super) leader_changes: Arc<LeaderChanges>,
    pub(super) sites: Arc<Sites>,
    /// The cluster's initial state, if this member is a founder.
    beginning: Option<InitialState>,
    commits: Arc<Commits>,
    backlog: Backlog,
    campaign: Arc<Campaign>,
    refusal: Arc<Refusal>,
    responder: Responder,
    /// Aborted on shutdown, or when the member is dropped.
    tasks: Mutex<Vec<AbortOnDropHandle<()>>>,
}

impl Member {
    pub(super) fn propose(
        &self,
        commands: CommandBuffer,
        late: Option<LateReplies>,
    ) -> Boxed<'_, Result<Committed, ProposeError>> {
        if self.replica.elections.is_removed() {
            return Box::pin(std::future::ready(Err(ProposeError::NoCluster)));
        }
        if self.replica.elections.is_fenced() {
            return Box::pin(std::future::ready(Err(ProposeError::Fenced)));
        }
        if self.replica.progress.borrow().is_loading() {
            return Box::pin(async move {
                match self.reads.loaded().await {
                    Ok(()) => self.propose(commands, late).await,
                    Err(ReadError::Loading) => Err(ProposeError::Loading),
                    Err(_) => Err(ProposeError::NoLeader),
                }
            });
        }
        if self.replica.adapter.reads_wait() {
            return Box::pin(async move {
                prefetch::prefetch(&self.replica, &commands).await;
                self.replica.proposer.propose_tracked(commands, late).await
            });
        }
        Box::pin(self.replica.proposer.propose_tracked(commands, late))
    }

    /// Drains in-flight writes, transfers leadership, stops Raft and closes the storage.
    pub(super) async fn leave(&self) {
        self.replica.proposer.close();
        self.replica.proposer.drain(Instant::now() + DRAIN_TIMEOUT).await;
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
