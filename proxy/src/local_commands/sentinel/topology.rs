//! The cluster as a Sentinel describes it. No other node is asked: Sentinel clients have very short timeouts.

use std::net::SocketAddr;

use raft::proxies::LeaderPlace;
use raft::status::MemberStatus;
use raft::types::NodeId;

use crate::local_commands::redis_cluster::map::{ClusterNode, HostPort, entry};
use crate::shared::Shared;

/// The members and the leader, from this node's local state.
#[derive(Clone, Debug)]
pub(super) struct Topology {
    pub(super) me: NodeId,
    pub(super) term: u64,
    pub(super) quorum: usize,
    /// None during an election, and without a majority.
    pub(super) leader: Option<NodeId>,
    /// The members whose addresses are known.
    pub(super) nodes: Vec<ClusterNode>,
    pub(super) has_majority: bool,
    /// `listen.followers_as_replicas`
    pub(super) shows_replicas: bool,
}

/// The role that `ROLE`, `INFO` and `HELLO` report. It comes from the same topology as the replies of `SENTINEL`.
pub(in crate::local_commands) enum RedisRole {
    /// With the replicas that are up.
    Master(Vec<ClusterNode>),
    /// With its master, unless the link is down.
    Replica(Option<HostPort>),
}

impl RedisRole {
    pub(in crate::local_commands) fn of(shared: &Shared) -> Self {
        let topology = Topology::now(shared, shared.config.load().listen.resp);
        if !topology.has_majority {
            Self::Replica(None)
        } else if topology.shows_replicas && topology.leader != Some(topology.me) {
            Self::Replica(topology.master().map(|master| master.place.clone()))
        } else {
            let applied = shared.handle.status().applied;
            let with_offset = |node: &ClusterNode| ClusterNode {
                applied: shared.handle.matched_index(node.id).unwrap_or(0).min(applied),
                ..node.clone()
            };
            Self::Master(topology.replicas().filter(|node| node.is_up).map(with_offset).collect())
        }
    }
}

impl Topology {
    /// `local` is this node's address for clients, in case it listens on all addresses and advertises none.
    pub(super) fn now(shared: &Shared, local: SocketAddr) -> Self {
        let handle = &shared.handle;
        let (status, health, mut members) = (handle.status(), handle.health_view(), handle.roster());
        if members.is_empty() {
            members.push(MemberStatus {
                id: status.id,
                voter: true,
                resp: status.resp.clone(),
                ..MemberStatus::default()
            });
        }
        let known = *handle.proxies().leader().borrow();
        let leader = match known.place {
            LeaderPlace::Here => Some(status.id),
            LeaderPlace::Member(leader) => Some(leader),
            LeaderPlace::Nowhere => None,
        };
        let has_majority = handle.proxies().has_majority();
        let leader = leader.filter(|_| has_majority);
        let node = |member: &MemberStatus| {
            let is_down = health.members.iter().any(|other| other.id == member.id && other.state.is_down());
            ClusterNode {
                is_up: !is_down || leader == Some(member.id),
                ..entry(&status.cluster_id, member, status.id, local)
            }
        };
        let nodes = members.iter().map(node).filter(|node| node.place.port != 0).collect();
        let quorum = members.iter().filter(|member| member.voter).count() / 2 + 1;
        let shows_replicas = shared.is_clustered() && shared.config.load().listen.followers_as_replicas;
        Self { me: status.id, term: known.term, quorum, leader, nodes, has_majority, shows_replicas }
    }

    pub(super) fn node(&self, id: NodeId) -> Option<&ClusterNode> {
        self.nodes.iter().find(|node| node.id == id)
    }

    pub(super) fn master(&self) -> Option<&ClusterNode> {
        self.node(self.leader?)
    }

    pub(super) fn replicas(&self) -> impl Iterator<Item = &ClusterNode> {
        self.nodes.iter().filter(|node| self.shows_replicas && Some(node.id) != self.leader)
    }

    pub(super) fn peers(&self) -> impl Iterator<Item = &ClusterNode> {
        self.nodes.iter().filter(|node| node.id != self.me)
    }
}
