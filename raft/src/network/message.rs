//! Peer requests and responses other than openraft's own RPCs.
//!
//! [`crate::server`] lists their paths, and [`wire`](super::wire) defines their encoding.

use std::collections::BTreeSet;
use std::time::Duration;

use adapter::CommandBuffer;
use serde::{Deserialize, Serialize};

use crate::committed::Committed;
use crate::data_id::DataId;
use crate::dedup::Ticket;
use crate::error::ProposeError;
use crate::read::index::Refused;
use crate::report::status::NodeStatus;
use crate::time::remote_clock::Reading;
use crate::types::{LogId, NodeId, Peer, Vote};

/// The response to `/status`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct StatusReport {
    pub(crate) status: NodeStatus,
    /// The requester's match index, if this node is the leader and knows it.
    pub(crate) matched: Option<u64>,
    /// Whether this node leads and has applied an entry of its term.
    pub(crate) leads: bool,
    /// Whether this leader knows that the requester was removed from the cluster.
    pub(crate) removed: bool,
    /// It travels [after the report](super::wire).
    #[serde(skip)]
    pub(crate) pace: Pace,
}

/// How fast a node works, for others to compare themselves with.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pace {
    /// The median latency of recent log writes; `None` if there were too few.
    pub(crate) log_write: Option<Duration>,
    /// How long its last long run of entries took to apply, and how long ago that ended.
    pub(crate) long_run: Option<(Duration, Duration)>,
}

/// A pre-vote request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PreVote {
    /// The vote with which the requester would campaign.
    pub(crate) vote: Vote,
    /// The requester's last log ID.
    pub(crate) last: Option<LogId>,
}

/// The response to a [`PreVote`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PreVoteAnswer {
    pub(crate) granted: bool,
    /// Whether the requester is known to have been removed.
    pub(crate) removed: bool,
}

/// The response to a member that announces its address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Announced {
    /// The membership now contains the announced address.
    Committed,
    /// The receiver is not the leader. Holds the leader's ID, if known.
    LedBy(Option<NodeId>),
    /// The announcement was refused, temporarily or permanently.
    Refused(String),
}

/// The response to a starting node: the responder's state, and what it knows about the requester. A node that is still
/// opening its data does not know its state yet and sends none, so the requester waits for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Introduction {
    /// The responder's data ID.
    pub(crate) data: DataId,
    /// The responder's vote.
    pub(crate) vote: Vote,
    pub(crate) stage: Stage,
    pub(crate) asker: RequesterInfo,
    /// It travels [after the rest](super::introductions). `None` before Raft starts, and from the previous release.
    #[serde(skip)]
    pub(crate) standing: Option<Box<Standing>>,
    /// The newest cluster version that the responder supports. It travels there too, and is 0 from the previous release.
    #[serde(skip)]
    pub(crate) newest: u16,
}

/// A member's log, for a requester whose data directory is a copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Standing {
    pub(crate) last: Option<LogId>,
    /// The newest membership in the log.
    pub(crate) membership: openraft::Membership<NodeId, Peer>,
    /// Whether the member's own directory is a copy that is not known to be up to date.
    pub(crate) is_copy: bool,
}

/// Whether a node has ever been part of a running cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Stage {
    /// The node has only ever held its cluster's initial state.
    Empty {
        beginning: InitialState,
        /// Whether the node already participates in Raft.
        runs: bool,
    },
    /// The node has been a member of a running cluster.
    Member {
        /// Whether the node is the leader and has applied an entry of its term, and so holds every committed entry.
        leads: bool,
        /// The voters that the node knows of; two sets during joint consensus.
        voters: Vec<BTreeSet<NodeId>>,
    },
}

/// A cluster's initial state. All founding members must agree on it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct InitialState {
    /// The members' IDs. Addresses are omitted, because nodes may reach a member at different ones.
    pub(crate) members: BTreeSet<NodeId>,
    /// The fingerprint of the backup that the cluster starts from, or empty.
    pub(crate) origin: String,
    /// The index after which the log starts.
    pub(crate) base: u64,
}

/// What the responder knows about the requesting node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RequesterInfo {
    /// Whether the requester was removed from the cluster.
    pub(crate) removed: bool,
    /// The requester's data ID in the membership, if recorded.
    pub(crate) data: Option<DataId>,
    /// The requester's match index, if the responder is the leader and knows it.
    pub(crate) matched: Option<u64>,
}

/// The leader's result for each forwarded group. A group that was skipped because of its ticket has an index and no
/// replies.
pub(crate) type Answers = Vec<Result<Committed, ProposeError>>;

/// The response to forwarded groups. It includes the leader's clock reading, from which later deadlines are computed.
pub(crate) type Proposed = (Answers, Reading);

/// A forwarded group, with its deadline on the receiver's clock and its ticket.
pub(crate) type Forwarded = (Reading, CommandBuffer, Option<Ticket>);

/// The leader's response to a read index request.
pub(crate) type ReadIndexAnswer = Result<u64, Refused>;

/// The body of a read index request that the leader may answer from its lease.
pub(crate) const BY_LEASE: u8 = 1;

/// Asks the leader how many other nodes have a log entry.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Replicated {
    /// The entry's index.
    pub(crate) index: u64,
    /// The leader responds as soon as this many nodes have the entry.
    pub(crate) wanted: u32,
    /// The maximum time that the leader waits.
    pub(crate) budget_ms: u32,
}

/// A member's evidence of its committed history, for a starting node.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Witness {
    pub(crate) committed: LogId,
    /// The fingerprint of the member's entry at the lower of the two commit indexes; `None` if it is purged.
    pub(crate) fingerprint: Option<u64>,
}
