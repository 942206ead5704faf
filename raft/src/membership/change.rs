//! Membership change requests, replies and errors.

use serde::{Deserialize, Serialize};

use crate::types::{NodeId, Peer};

/// A membership change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Adds a node as a learner and promotes it once it has caught up.
    Add {
        /// The node id; 0 to assign an unused one.
        id: NodeId,
        /// `host:port` of its Raft listener.
        raft: String,
        /// The request comes from the node itself, which has no data.
        fresh: bool,
        /// Skips the check that a node of this cluster, or an unclustered one, responds at the address.
        force: bool,
    },
    /// Removes a member.
    Remove {
        /// The member's id.
        id: NodeId,
        /// Proceeds even if no majority of the remaining voters is reachable.
        force: bool,
    },
    /// Adds a node that replaces a member at the moment it becomes a voter.
    Replace {
        /// The member to remove.
        old: NodeId,
        /// The new node's id; 0 to assign an unused one.
        new: NodeId,
        /// `host:port` of the new node's Raft listener.
        raft: String,
        /// Skips the check that a node of this cluster, or an unclustered one, responds at the address.
        force: bool,
    },
    /// A learner becomes a voter, once it has caught up.
    Promote {
        /// The member's id.
        id: NodeId,
    },
    /// A voter becomes a learner, and stays one.
    Demote {
        /// The member's id.
        id: NodeId,
        /// Proceeds even if no majority of the remaining voters is reachable.
        force: bool,
    },
    /// The members of a site become the voters, and all others learners.
    Switch {
        /// Their `node.site`.
        site: String,
    },
}

/// Why a membership change failed or has not completed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum ChangeError {
    /// No leader is reachable.
    #[error("no Raft leader")]
    NoLeader,
    /// The node asked belongs to no cluster.
    #[error("no Raft cluster")]
    NoCluster,
    /// The node already belongs to a cluster.
    #[error("this node is already a member of a cluster")]
    AlreadyMember,
    /// Ids are never used twice.
    #[error("node id has already been used in this cluster")]
    IdUsed,
    /// There is no such member.
    #[error("node id does not exist")]
    NoSuchNode,
    /// Another change is in progress.
    #[error("a membership change is in progress: {0}")]
    Busy(String),
    /// The change is not allowed or not possible.
    #[error("{0}")]
    Refused(String),
    /// Outcome unknown: the change may have been committed, or may be committed later.
    #[error("not committed yet")]
    Unknown,
    /// The change was accepted but did not complete before the timeout.
    #[error("the change is still in progress: {0}")]
    GoesOn(String),
    /// `RAFT.TRANSFER_LEADER`: no leader in time.
    #[error("transfer timed out")]
    TransferTimedOut,
    /// `RAFT.TRANSFER_LEADER`: a node other than the target was elected.
    #[error("different node elected leader")]
    DifferentLeader,
    /// The node is configured as standalone.
    #[error("this node runs without a cluster (cluster.enabled = false)")]
    StandAlone,
    /// The expected node was not found at an address. Holds the address and the reason.
    #[error("{0}")]
    Unreachable(String),
}

/// Why leadership was not transferred.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TransferError {
    #[error("no Raft leader")]
    NotLeader,
    #[error("node id does not exist")]
    NoSuchNode,
    #[error("node {0} is a learner: it cannot lead")]
    Learner(NodeId),
    #[error("node {0} cannot lead, because it cannot use its storage")]
    StorageDown(NodeId),
    #[error("there is no other voter that could lead")]
    NobodyElse,
    #[error("a leadership transfer is already in progress")]
    InProgress,
    #[error("transfer timed out")]
    TimedOut,
    #[error("different node elected leader")]
    Different,
}

impl From<TransferError> for ChangeError {
    fn from(error: TransferError) -> Self {
        match error {
            TransferError::NotLeader => Self::NoLeader,
            TransferError::NoSuchNode => Self::NoSuchNode,
            TransferError::TimedOut => Self::TransferTimedOut,
            TransferError::Different => Self::DifferentLeader,
            other @ (TransferError::Learner(_)
            | TransferError::StorageDown(_)
            | TransferError::NobodyElse
            | TransferError::InProgress) => Self::Refused(other.to_string()),
        }
    }
}

/// A node's request to join the cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Join {
    /// The node id; 0 to have one assigned.
    pub(crate) id: NodeId,
    /// `host:port` of its Raft listener.
    pub(crate) raft: String,
    /// The newest cluster version that the node supports.
    pub(crate) newest_version: u16,
}

/// The reply to a successful join request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Joined {
    pub(crate) id: NodeId,
    pub(crate) cluster_id: String,
    /// All members, including the new one.
    pub(crate) members: Vec<(NodeId, Peer)>,
}

/// The leader's view of the membership, polled while waiting for a change to complete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct View {
    pub(crate) members: Vec<NodeId>,
    pub(crate) voters: Vec<NodeId>,
    /// A description of the change in progress.
    pub(crate) pending: Option<String>,
}
