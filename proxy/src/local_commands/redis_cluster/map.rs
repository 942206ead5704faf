//! The topology shown to Redis Cluster clients. A shard's leader is its master, and its other members are replicas. A
//! cluster that is not sharded is one shard with all slots.

use std::net::SocketAddr;

use adapter::shard::{Member, Shard, Slots};
use raft::status::{MemberStatus, Role};
use raft::types::NodeId;
use rand::seq::IndexedRandom;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use crate::local_commands::context::Context;
use crate::sharding;

/// A node's address in Redis's format: IPv6 addresses have no brackets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::local_commands) struct HostPort {
    /// A name or an address; empty if it is not known.
    pub(in crate::local_commands) host: String,
    /// 0 if it is not known.
    pub(in crate::local_commands) port: u16,
}

impl HostPort {
    /// Reads `host:port`.
    pub(in crate::local_commands) fn read(address: &str) -> Self {
        let Some((host, port)) = address.rsplit_once(':') else { return Self::default() };
        let host = host.trim_start_matches('[').trim_end_matches(']');
        Self { host: host.to_owned(), port: port.parse().unwrap_or(0) }
    }

    /// Whether the host is a DNS name, which Redis reports in a separate field.
    pub(in crate::local_commands) fn is_named(&self) -> bool {
        !self.host.is_empty() && self.host.parse::<std::net::IpAddr>().is_err()
    }
}

/// A member, as shown to Redis Cluster and Sentinel clients.
#[derive(Clone, Debug)]
pub(in crate::local_commands) struct ClusterNode {
    /// The Raft node id.
    pub(in crate::local_commands) id: NodeId,
    /// The Redis Cluster node id: 40 hexadecimal digits.
    pub(in crate::local_commands) name: String,
    /// The client address.
    pub(in crate::local_commands) place: HostPort,
    /// The Raft port.
    pub(in crate::local_commands) bus_port: u16,
    /// Whether the node is reachable.
    pub(in crate::local_commands) is_up: bool,
    /// The node's applied log index.
    pub(in crate::local_commands) applied: u64,
    /// When this node last opened a connection to the member.
    pub(in crate::local_commands) connected_ms: u64,
}

/// This node's view of a shard.
#[derive(Debug)]
pub(super) struct Map {
    /// This node; 0 in another shard.
    pub(super) me: NodeId,
    /// The owner of the slots: the leader or, if none is reachable, this node, which forwards commands to the next
    /// leader. A node without a majority names a peer. `None` until there is a cluster.
    pub(super) master: Option<NodeId>,
    /// Whether there is a reachable leader.
    pub(super) is_led: bool,
    /// Whether commands are served, at the latest after an election.
    pub(super) is_ok: bool,
    /// Whether a majority of the voters has answered.
    sees_majority: bool,
    /// The term.
    pub(super) epoch: u64,
    /// All nodes, by id.
    pub(super) nodes: Vec<ClusterNode>,
    /// The slots of the master.
    pub(super) slots: Slots,
    /// For this node's shard, the others.
    others: Vec<Self>,
}

impl Map {
    /// Queries all members. An unresponsive node delays this by a quarter of a second.
    pub(super) async fn look(context: &Context<'_>) -> Self {
        let handle = &context.shared.handle;
        let (status, members) = (handle.status(), handle.glance().await);
        let has_majority = handle.proxies().has_majority();
        let (answering, silent): (Vec<_>, Vec<_>) =
            members.iter().filter(|member| member.voter).partition(|member| member.node.is_some());
        let sees_majority = answering.len() > silent.len();
        let leader = members
            .iter()
            .filter_map(|member| member.node.as_ref())
            .filter(|node| has_majority && node.role == Role::Leader)
            .max_by_key(|node| node.term);
        // A node that has not joined yet, or was removed, cannot forward commands.
        let is_member =
            !status.cluster_id.is_empty() && !matches!(status.role, Role::Starting | Role::Removed);
        // Any majority includes unreachable voters. Pick one at random, so that a retry may get another.
        let elsewhere = silent.choose(&mut rand::rng()).filter(|_| !has_majority).map(|member| member.id);
        let master = leader.map(|leader| leader.id).or(elsewhere).unwrap_or(status.id);
        let epoch = leader.map_or(status.term, |leader| leader.term);
        let entry = |member| entry(&status.cluster_id, member, status.id, context.client.local);
        let mut nodes: Vec<ClusterNode> = members.iter().map(entry).collect();
        if nodes.is_empty() {
            let (raft, resp) = (status.raft.clone(), status.resp.clone());
            let me = MemberStatus {
                id: status.id,
                raft,
                resp,
                node: Some(status.clone()),
                ..MemberStatus::default()
            };
            nodes.push(entry(&me));
        }
        let (mut slots, mut others) = (Slots::all(), Vec::new());
        if let Some(record) = sharding::ownership(context.shared) {
            slots = record.map.slots_of(record.id);
            let shards = record.map.shards.iter().filter(|(id, _)| **id != record.id);
            others.extend(shards.map(|(id, shard)| Self::of_other(shard, record.map.slots_of(*id))));
        }
        Self {
            me: status.id,
            master: is_member.then_some(master),
            is_led: leader.is_some(),
            is_ok: leader.is_some() || is_member && has_majority && sees_majority,
            sees_majority,
            epoch,
            nodes,
            slots: if is_member { slots } else { Slots::default() },
            others,
        }
    }

    /// Another shard, as it has last described itself.
    fn of_other(shard: &Shard, slots: Slots) -> Self {
        let node = |Member { id, resp, raft, .. }: &Member| ClusterNode {
            id: *id,
            name: name(&shard.cluster_id, &id.to_string()),
            place: HostPort::read(resp),
            bus_port: HostPort::read(raft).port,
            is_up: true,
            applied: 0,
            connected_ms: 0,
        };
        let nodes: Vec<_> = shard.members.iter().map(node).collect();
        let master = nodes.iter().find(|node| node.place.port != 0).map(|node| node.id);
        let (epoch, others) = (shard.version, Vec::new());
        Self { me: 0, master, is_led: true, is_ok: true, sees_majority: true, epoch, nodes, slots, others }
    }

    /// All shards, beginning with this one.
    pub(super) fn shards(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(&self.others)
    }

    /// Finds a node by its Redis Cluster node id.
    pub(super) fn find(&self, name: &[u8]) -> Option<&ClusterNode> {
        self.nodes.iter().find(|node| node.name.as_bytes() == name)
    }

    /// The nodes that clients can be sent to, the master first. One whose address is not known is left out. So is one
    /// that does not answer, unless this node may be the one that is cut off.
    pub(super) fn serving(&self) -> impl Iterator<Item = &ClusterNode> {
        let known = |node: &&ClusterNode| {
            (node.is_up || !self.sees_majority || Some(node.id) == self.master) && node.place.port != 0
        };
        let (master, nodes) = (self.master, self.nodes.iter());
        let masters = nodes.clone().filter(move |node| Some(node.id) == master);
        masters.chain(nodes.filter(move |node| Some(node.id) != master)).filter(known)
    }
}

/// Describes a member for clients.
pub(in crate::local_commands) fn entry(
    cluster: &str,
    member: &MemberStatus,
    me: NodeId,
    local: SocketAddr,
) -> ClusterNode {
    // Prefer the address that the node itself reports; the membership may be outdated.
    let told = member.node.as_ref().map_or("", |node| &node.resp);
    let mut place = HostPort::read(if told.is_empty() { &member.resp } else { told });
    if is_wildcard(&place) {
        place = HostPort::read(&member.resp);
    }
    if member.id == me && (place.port == 0 || is_wildcard(&place)) {
        place = HostPort { host: local.ip().to_canonical().to_string(), port: local.port() };
    }
    ClusterNode {
        id: member.id,
        name: name(cluster, &member.id.to_string()),
        place,
        bus_port: HostPort::read(&member.raft).port,
        is_up: member.node.is_some(),
        applied: member.node.as_ref().map_or(0, |node| node.applied),
        connected_ms: member.connected_ms,
    }
}

/// Whether the host is a wildcard address such as `0.0.0.0`, which clients cannot connect to.
fn is_wildcard(place: &HostPort) -> bool {
    place.host.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_unspecified())
}

/// Derives a stable id of 40 hexadecimal digits from a cluster id and a label.
pub(in crate::local_commands) fn name(cluster: &str, thing: &str) -> String {
    let text = format!("{cluster}/{thing}");
    format!("{:032x}{:08x}", xxh3_128(text.as_bytes()), xxh3_64(text.as_bytes()) as u32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_parsed_into_the_redis_format() {
        let place = |host: &str, port| HostPort { host: host.to_owned(), port };
        assert_eq!(HostPort::read("node1.example:6400"), place("node1.example", 6400));
        assert_eq!(HostPort::read("[::1]:6400"), place("::1", 6400));
        assert_eq!(HostPort::read(""), HostPort::default());
        assert!(
            place("node1", 1).is_named() && !place("::1", 1).is_named() && !HostPort::default().is_named()
        );
    }

    #[test]
    fn names_are_stable_and_have_40_digits() {
        assert_eq!(name("c", "1"), name("c", "1"));
        assert_ne!(name("c", "1"), name("c", "2"));
        assert_ne!(name("c", "1"), name("d", "1"));
        assert!(name("", "").len() == 40 && name("c", "1").bytes().all(|digit| digit.is_ascii_hexdigit()));
    }

    #[test]
    fn wildcard_address_is_replaced_by_the_local_address_of_the_connection() {
        let member = MemberStatus {
            id: 1,
            voter: true,
            raft: "0.0.0.0:16400".to_owned(),
            resp: "0.0.0.0:6400".to_owned(),
            ..MemberStatus::default()
        };
        let local = SocketAddr::from(([10, 0, 0, 9], 6400));
        assert_eq!(entry("c", &member, 1, local).place, HostPort { host: "10.0.0.9".to_owned(), port: 6400 });
    }
}
