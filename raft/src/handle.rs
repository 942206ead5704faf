//! The interface that the proxy uses: writes, read barriers, status and administration.

use std::sync::Arc;
use std::time::Duration;

use adapter::snapshot::Digest;
use adapter::{Adapter, CommandBuffer};
use bytes::Bytes;
use conf::Consistency;

use crate::apply::checkpoint::DigestError;
use crate::apply::committed::{Committed, LateReplies};
use crate::backup::{Backups, StartedBackup, TakeError};
use crate::disk_space::Room;
pub use crate::error::{ProposeError, ReadError};
use crate::health::HealthView;
pub use crate::membership::change::{Change, ChangeError};
use crate::network::proxies::{Proxies, Unanswered};
use crate::report::status::{MemberStatus, NodeStatus};
use crate::state_machine::AppliedMetadata;
use crate::task::boxed::Boxed;
use crate::types::NodeId;

/// Where a client's command for the leader goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lead {
    /// This node leads.
    Here,
    /// Another node is the leader and serves clients at this `host:port`.
    At(String),
    /// The leader is unknown or in doubt, so the command waits here for one.
    Unsure,
}

/// Access to the storage of a cluster member or a standalone node. Cheap to clone.
pub struct Handle(Arc<dyn Service>);

impl Clone for Handle {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

/// The common interface of cluster members and standalone nodes. The default methods suit a node without a cluster; a
/// delegating implementation must override them.
pub trait Service: Send + Sync + 'static {
    /// Applies the commands in order, with no others in between, and returns one reply for each.
    fn propose(&self, commands: CommandBuffer) -> Boxed<'_, Result<Committed, ProposeError>>;
    /// As [`Self::propose`]. If the outcome is unknown and this node applies the commands later, `late` receives their
    /// replies.
    fn propose_tracked(
        &self,
        commands: CommandBuffer,
        _late: LateReplies,
    ) -> Boxed<'_, Result<Committed, ProposeError>> {
        self.propose(commands)
    }
    /// The members and their addresses, without asking any of them. Only this node has a status.
    fn roster(&self) -> Vec<MemberStatus> {
        Vec::new()
    }
    /// Transfers leadership away, if this node leads, and keeps serving. The first step of a shutdown.
    fn step_down(&self) -> Boxed<'_, ()> {
        Box::pin(std::future::ready(()))
    }
    /// Which client writes the free disk space allows.
    fn room(&self) -> Room {
        Room::Enough
    }

    /// Starts to replace this node's content with that of the member `source`.
    fn rebuild_from(&self, _source: NodeId) -> Boxed<'_, Result<(), ChangeError>> {
        Box::pin(std::future::ready(Err(ChangeError::StandAlone)))
    }

    /// Waits until a local read satisfies `consistency`. `seen` is the highest log index that the session has observed.
    fn read_barrier(&self, consistency: Consistency, seen: u64) -> Boxed<'_, Result<(), ReadError>>;
    /// An upper bound on the log index that any completed local read has observed.
    fn seen_upto(&self) -> u64;
    /// Waits up to `timeout` for the local storage to apply `index`. Returns whether it has.
    fn wait_applied(&self, index: u64, timeout: Duration) -> Boxed<'_, bool>;
    /// Waits up to `timeout` for `wanted` members besides the leader to have the entry at `index`. Returns how many are
    /// known to have it.
    fn wait_replicated(&self, index: u64, wanted: usize, timeout: Duration) -> Boxed<'_, usize>;
    /// Waits up to `timeout` for the entry at `index`, or its effects, to be synced to the local disk. Returns whether
    /// they are.
    fn wait_synced(&self, index: u64, timeout: Duration) -> Boxed<'_, bool>;
    /// The current log time, against which local reads check expiry.
    fn now_ms(&self) -> u64;
    /// The local storage.
    fn adapter(&self) -> &dyn Adapter;
    /// The cluster's version, as far as this node knows.
    fn cluster_version(&self) -> u16;
    /// Incoming requests from other members' proxies, and the current leader.
    fn proxies(&self) -> &Proxies;
    /// All members except this node.
    fn others(&self) -> Vec<NodeId>;
    /// Sends a request to another member's proxy and waits up to `patience` for the reply.
    fn ask(
        &self,
        member: NodeId,
        question: Bytes,
        patience: Duration,
    ) -> Boxed<'_, Result<Bytes, Unanswered>>;
    /// This node's status.
    fn status(&self) -> NodeStatus;
    /// The status of all members, each queried with a timeout of about a second.
    fn members(&self) -> Boxed<'_, Vec<MemberStatus>>;
    /// This node's latest view of the health of all links and members.
    fn health_view(&self) -> HealthView;
    /// Updates the metrics that are sampled rather than counted.
    fn publish_metrics(&self);
    /// The status of all members, queried with a short timeout, for the topology reported to clients. Cached for 100
    /// ms.
    fn glance(&self) -> Boxed<'_, Vec<MemberStatus>>;
    /// The leader, if it is certain. Uses only local state.
    fn lead(&self) -> Lead;
    /// Starts a background snapshot, if this node has a log.
    fn make_snapshot(&self) -> Boxed<'_, ()>;
    /// Takes a snapshot of everything applied so far, waits for it and returns whether it succeeded. Without a log, all
    /// data is synced to disk instead.
    fn save(&self) -> Boxed<'_, bool>;
    /// The digest of the content at exactly `index`. Waits for that index up to the request timeout.
    fn digest_at(&self, index: u64) -> Boxed<'_, Result<Digest, DigestError>>;
    /// Starts a snapshot that includes every write acknowledged before the call.
    fn begin_backup(&self) -> Boxed<'_, Result<StartedBackup, TakeError>>;
    /// The backup snapshots that are being read.
    fn backups(&self) -> &Backups;
    /// Changes the membership and waits for completion; an addition completes when the node is a learner. Returns the
    /// affected node's id. Works on any node.
    fn change_membership(&self, change: Change) -> Boxed<'_, Result<NodeId, ChangeError>>;
    /// Transfers leadership to `target`, or to the best successor. Returns the new leader. Works on any node.
    fn transfer_leadership(&self, target: Option<NodeId>) -> Boxed<'_, Result<NodeId, ChangeError>>;
    /// Creates a cluster with this unclustered node as its first member. Returns the cluster id.
    fn init_cluster(&self, id: Option<String>) -> Boxed<'_, Result<String, ChangeError>>;
    /// Joins this unclustered node to the cluster of the first seed that admits it. Seeds are `host:port` of Raft
    /// listeners.
    fn join_cluster(&self, seeds: Vec<String>) -> Boxed<'_, Result<(), ChangeError>>;
    /// Raises the cluster version to the newest that this binary supports, if all members support it. Returns the
    /// cluster version. Works on any node.
    fn finalize_version(&self) -> Boxed<'_, Result<u16, ChangeError>>;
    /// Immediately raises the version of a cluster that this node has just founded. Otherwise a new cluster does so
    /// shortly after its first election.
    fn finalize_new(&self) -> Boxed<'_, ()>;
    /// Rejects new writes, transfers leadership if there is a successor, flushes and stops.
    fn shutdown(&self) -> Boxed<'_, ()>;
}

impl Handle {
    /// Wraps a service.
    pub fn new(service: Arc<dyn Service>) -> Self {
        Self(service)
    }

    /// The ids of all nodes that were ever members, as far as this node has applied the log.
    pub fn used_ids(&self) -> Vec<NodeId> {
        let mark = AppliedMetadata::of(&self.adapter().applied().position);
        mark.map_or_else(|_| Vec::new(), |mark| mark.used.into_iter().collect())
    }
}

impl std::ops::Deref for Handle {
    type Target = dyn Service;

    fn deref(&self) -> &Self::Target {
        &*self.0
    }
}
