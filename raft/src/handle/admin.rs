//! The administration of a node and its cluster.

use crate::health::HealthView;
use crate::membership::change::{Change, ChangeError};
use crate::report::status::{MemberStatus, NodeStatus};
use crate::shard::{ShardChange, ShardError};
use crate::site::{SiteNode, SiteStatus, Takeover};
use crate::task::boxed::Boxed;
use crate::types::NodeId;
use crate::voided::decision::{VoidTarget, Voided};

/// Reports status, and changes the membership, the leader and the cluster version.
///
/// The provided methods suit a standalone node. An implementation that forwards calls must override them.
pub trait AdminService: Send + Sync + 'static {
    /// The members and their addresses, without asking any of them. Only this node has a status.
    fn roster(&self) -> Vec<MemberStatus> {
        Vec::new()
    }

    /// On the leader, the last log index that a member is known to have.
    fn matched_index(&self, _member: NodeId) -> Option<u64> {
        None
    }

    /// Transfers leadership away, if this node leads, and keeps serving. The first step of a shutdown.
    fn step_down(&self) -> Boxed<'_, ()> {
        Box::pin(std::future::ready(()))
    }

    /// Starts to replace this node's content with that of the member `source`.
    fn rebuild_from(&self, _source: NodeId) -> Boxed<'_, Result<(), ChangeError>> {
        Box::pin(std::future::ready(Err(ChangeError::StandAlone)))
    }

    /// Saves a command before which a member is parked, and voids it on all members. With `force`, a majority of the
    /// voters is enough. Works on any node.
    fn void(&self, _target: VoidTarget, _force: bool) -> Boxed<'_, Result<Voided, ChangeError>> {
        Box::pin(std::future::ready(Err(ChangeError::StandAlone)))
    }

    /// Makes this parked node try its entry again.
    fn retry_parked(&self) -> Result<(), ChangeError> {
        Err(ChangeError::StandAlone)
    }

    /// This node's status.
    fn status(&self) -> NodeStatus;

    /// The status of all members, each queried with a timeout of about a second.
    fn members(&self) -> Boxed<'_, Vec<MemberStatus>>;

    /// This node's latest view of the health of all links and members.
    fn health_view(&self) -> HealthView;

    /// Updates the metrics that are sampled rather than counted.
    fn publish_metrics(&self) {}

    /// The status of all members, queried with a short timeout, for the topology reported to clients. Cached for 100
    /// ms.
    fn glance(&self) -> Boxed<'_, Vec<MemberStatus>> {
        self.members()
    }

    /// Changes the membership and waits for completion; an addition completes when the node is a learner. Returns the
    /// affected node's id. Works on any node.
    fn change_membership(&self, _change: Change) -> Boxed<'_, Result<NodeId, ChangeError>> {
        Box::pin(std::future::ready(Err(ChangeError::StandAlone)))
    }

    /// Transfers leadership to the target, or to the best successor. Returns the new leader. Works on any node.
    fn transfer_leadership(&self, _target: Option<NodeId>) -> Boxed<'_, Result<NodeId, ChangeError>> {
        Box::pin(std::future::ready(Err(ChangeError::StandAlone)))
    }

    /// Creates a cluster with this unclustered node as its first member. Returns the cluster id.
    fn init_cluster(&self, _id: Option<String>) -> Boxed<'_, Result<String, ChangeError>> {
        Box::pin(std::future::ready(Err(ChangeError::StandAlone)))
    }

    /// Joins this unclustered node to the cluster of the first seed that admits it. Seeds are `host:port` of Raft
    /// listeners.
    fn join_cluster(&self, _seeds: Vec<String>) -> Boxed<'_, Result<(), ChangeError>> {
        Box::pin(std::future::ready(Err(ChangeError::StandAlone)))
    }

    /// Raises the cluster version to the newest that this binary supports, if all members support it. Returns the
    /// cluster version. Works on any node.
    fn finalize_version(&self) -> Boxed<'_, Result<u16, ChangeError>> {
        Box::pin(std::future::ready(Err(ChangeError::StandAlone)))
    }

    /// Changes this node's shard. Works on any node, after a linearizable read barrier.
    fn change_shard(&self, _change: ShardChange) -> Boxed<'_, Result<(), ShardError>> {
        Box::pin(std::future::ready(Err(ShardError::Refused(ChangeError::StandAlone.to_string()))))
    }

    /// The sites as this node has last seen them. Empty if no member names one.
    fn sites(&self) -> Vec<SiteStatus> {
        Vec::new()
    }

    /// Like [`Self::sites`], after asking all members.
    fn survey_sites(&self) -> Boxed<'_, Vec<SiteStatus>> {
        Box::pin(std::future::ready(Vec::new()))
    }

    /// Says what a takeover by this site would keep. With `confirmed`, the index that it must keep, carries it out.
    fn take_over(&self, _site: String, _confirmed: Option<u64>) -> Boxed<'_, Result<Takeover, ChangeError>> {
        Box::pin(std::future::ready(Err(ChangeError::StandAlone)))
    }

    /// Makes the fenced nodes of a site restart as new members. Returns their IDs, with the writes that they have saved.
    fn rejoin_site(&self, _site: String) -> Boxed<'_, Result<Vec<SiteNode>, ChangeError>> {
        Box::pin(std::future::ready(Err(ChangeError::StandAlone)))
    }

    /// Rejects new writes, transfers leadership if there is a successor, flushes and stops.
    fn shutdown(&self) -> Boxed<'_, ()>;
}
