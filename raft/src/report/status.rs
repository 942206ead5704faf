//! The status that a node reports to peers and operators.

use std::fmt;
use std::time::{Duration, Instant};

use adapter::Health;
use conf::ClusterConfig;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::alarms::Alarm;
use crate::types::NodeId;
use crate::types::Peer;
use crate::version;

/// A node's role in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Orders all writes.
    Leader,
    /// Votes and follows.
    Follower,
    /// Stands for election.
    Candidate,
    /// Follows without a vote.
    Learner,
    /// Runs without a cluster.
    Standalone,
    /// Is opening its log or waiting for admission by the other members.
    Starting,
    /// Was removed from its cluster, and cannot come back.
    Removed,
}

impl Role {
    /// The role's name in status output.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Candidate => "candidate",
            Self::Learner => "learner",
            Self::Standalone => "standalone",
            Self::Starting => "starting",
            Self::Removed => "removed",
        }
    }
}

/// For how long a node has been applying one long command, if it is.
///
/// In JSON this is milliseconds, 0 if the node is not busy. In the binary format between nodes it takes no bytes;
/// the answer to a status request carries it at its end instead.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Busy(u64);

impl Busy {
    pub(crate) fn from_millis(millis: u64) -> Self {
        Self(millis)
    }

    /// Milliseconds; 0 if the node is not busy.
    pub fn as_millis(self) -> u64 {
        self.0
    }

    /// `None` if the node is not busy.
    pub fn duration(self) -> Option<Duration> {
        (self.0 > 0).then(|| Duration::from_millis(self.0))
    }
}

impl fmt::Display for Busy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "busy applying a long command for {:.1} s", Duration::from_millis(self.0).as_secs_f64())
    }
}

impl Serialize for Busy {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.serialize_u64(self.0)
        } else {
            serializer.serialize_unit()
        }
    }
}

impl<'de> Deserialize<'de> for Busy {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            u64::deserialize(deserializer).map(Self)
        } else {
            <()>::deserialize(deserializer).map(|()| Self::default())
        }
    }
}

/// A node's self-reported status.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NodeStatus {
    /// The node id.
    pub id: NodeId,
    /// The cluster's id; empty if there is none.
    pub cluster_id: String,
    /// The node's role.
    pub role: Role,
    /// `host:port` for clients.
    pub resp: String,
    /// `host:port` for nodes.
    pub raft: String,
    /// The current term.
    pub term: u64,
    /// The leader it follows.
    pub leader: Option<NodeId>,
    /// The index of the last entry in its log.
    pub last_log: u64,
    /// The index up to which its storage has applied.
    pub applied: u64,
    /// The index of its last snapshot; 0 for none.
    pub snapshot: u64,
    /// The index up to which the log is purged; 0 for nothing.
    pub purged: u64,
    /// The health of its storage.
    pub storage: Health,
    /// The kind of its storage, as in the configuration.
    pub storage_kind: String,
    /// The cluster version, as far as it has applied; 0 without a cluster.
    pub cluster_version: u16,
    /// The newest cluster version that its binary supports.
    pub newest_version: u16,
    /// The release version of its binary.
    pub program: String,
    /// Seconds since it started.
    pub uptime_seconds: u64,
    /// Its process id.
    pub process_id: u32,
    /// Whether a long command holds up the entries after it.
    #[serde(default, rename = "busy_ms")]
    pub busy: Busy,
    /// The faults that it has found in itself. Between nodes they travel as [`Busy`] does.
    #[serde(default, with = "crate::report::alarms::in_json_only")]
    pub alarms: Vec<Alarm>,
}

impl NodeStatus {
    /// A status with only the process-level fields set, and no id or Raft state.
    pub fn of_process(config: &ClusterConfig, storage: Health, started: Instant) -> Self {
        Self {
            id: 0,
            cluster_id: String::new(),
            role: Role::Standalone,
            resp: config.advertised_resp(),
            raft: config.advertised_raft(),
            term: 0,
            leader: None,
            last_log: 0,
            applied: 0,
            snapshot: 0,
            purged: 0,
            storage,
            storage_kind: config.storage.kind.name().to_owned(),
            cluster_version: 0,
            newest_version: version::newest(),
            program: env!("CARGO_PKG_VERSION").to_owned(),
            uptime_seconds: started.elapsed().as_secs(),
            process_id: std::process::id(),
            busy: Busy::default(),
            alarms: Vec::new(),
        }
    }
}

/// A member's membership entry and status.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct MemberStatus {
    /// The node id.
    pub id: NodeId,
    /// Whether it votes.
    pub voter: bool,
    /// `host:port` for nodes, as the membership says.
    pub raft: String,
    /// `host:port` for clients, from the membership; empty until the node announces it.
    pub resp: String,
    /// Its `node.zone`, from the membership.
    #[serde(default)]
    pub zone: String,
    /// Its `node.site`, from the membership.
    #[serde(default)]
    pub site: String,
    /// When a connection to it was last opened from here, Unix milliseconds; 0 for never.
    pub connected_ms: u64,
    /// The node's own status; `None` if it did not reply.
    pub node: Option<NodeStatus>,
}

impl MemberStatus {
    /// The entry of a node without a membership, from its own status.
    pub(crate) fn of(node: NodeStatus, voter: bool) -> Self {
        let (raft, resp) = (node.raft.clone(), node.resp.clone());
        Self { id: node.id, voter, raft, resp, node: Some(node), ..Self::default() }
    }

    /// A member's entry, without its status.
    pub(crate) fn of_peer(id: NodeId, peer: &Peer, voter: bool) -> Self {
        let Peer { raft, resp, zone, site, .. } = peer.clone();
        Self { id, voter, raft, resp, zone, site, ..Self::default() }
    }
}
