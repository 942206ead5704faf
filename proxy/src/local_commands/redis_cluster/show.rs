//! Formats the topology for `CLUSTER INFO`, `NODES`, `REPLICAS`, `SLOTS`, `SHARDS` and `LINKS`.

use std::fmt::Write as _;
use std::ops::RangeInclusive;

use adapter::Reply;
use adapter::clock::unix_ms;
use adapter::command::slot::SLOTS;
use bytes::Bytes;

use super::map::{ClusterNode, Map};

/// `CLUSTER INFO`
pub(super) fn info(map: &Map) -> Reply {
    let is_ok = map.is_ok;
    let assigned = if map.master.is_some() { SLOTS } else { 0 };
    let failing = if is_ok { 0 } else { assigned };
    let text = format!(
        "cluster_state:{}\r\ncluster_slots_assigned:{assigned}\r\ncluster_slots_ok:{}\r\n\
         cluster_slots_pfail:{failing}\r\ncluster_slots_fail:0\r\ncluster_known_nodes:{}\r\ncluster_size:{}\r\n\
         cluster_current_epoch:{}\r\ncluster_my_epoch:{}\r\n",
        if is_ok { "ok" } else { "fail" },
        assigned - failing,
        map.shards().map(|shard| shard.nodes.len()).sum::<usize>(),
        map.shards().filter(|shard| shard.slots.iter().next().is_some()).count(),
        map.epoch,
        map.epoch,
    );
    Reply::Verbatim(text.into())
}

/// `CLUSTER NODES`
pub(super) fn nodes(map: &Map) -> Reply {
    let lines = map.shards().flat_map(|shard| shard.nodes.iter().map(move |node| line(shard, node) + "\n"));
    Reply::Verbatim(lines.collect::<String>().into())
}

/// `CLUSTER REPLICAS`: the lines of all nodes but the master.
pub(super) fn replicas(map: &Map) -> Reply {
    let replicas = map.nodes.iter().filter(|node| Some(node.id) != map.master);
    Reply::Array(replicas.map(|node| Reply::Bulk(line(map, node).into())).collect())
}

/// One node of `CLUSTER NODES`:
/// `<id> <host:port@bus-port[,hostname]> <flags> <master> <ping-sent> <pong-recv> <epoch> <link> [slots]`.
fn line(map: &Map, node: &ClusterNode) -> String {
    let is_master = Some(node.id) == map.master;
    let mut text = format!("{} {}:{}@{}", node.name, node.place.host, node.place.port, node.bus_port);
    if node.place.is_named() {
        // Writing to a string cannot fail.
        let _ = write!(text, ",{}", node.place.host);
    }
    let mut flags = Vec::with_capacity(3);
    if node.id == map.me {
        flags.push("myself");
    }
    flags.push(if is_master || map.master.is_none() { "master" } else { "slave" });
    if !node.is_up {
        flags.push("fail?");
    }
    if node.place.port == 0 {
        flags.push("noaddr");
    }
    let master = map.nodes.iter().find(|other| Some(other.id) == map.master && !is_master);
    let (pinged, heard) = match (node.id == map.me, node.is_up) {
        (true, _) => (0, 0),
        (false, true) => (0, unix_ms()),
        (false, false) => (unix_ms(), 0),
    };
    let _ = write!(
        text,
        " {} {} {pinged} {heard} {} {}",
        flags.join(","),
        master.map_or("-", |master| &master.name),
        map.epoch,
        if node.is_up { "connected" } else { "disconnected" },
    );
    if is_master && map.slots.iter().next().is_some() {
        let _ = write!(text, " {}", map.slots.to_string().replace(',', " "));
    }
    text
}

/// `CLUSTER SLOTS`: each range with the serving nodes of its shard, the master first. It is empty if there would be a gap.
pub(super) fn slots(map: &Map) -> Reply {
    let mut ranges = Vec::new();
    for shard in map.shards() {
        let nodes: Vec<Reply> = shard.serving().map(slot_node).collect();
        for range in shard.slots.ranges() {
            if nodes.is_empty() || map.master.is_none() {
                return Reply::Array(Vec::new());
            }
            ranges.push((
                *range.start(),
                Reply::Array(bounds(range).into_iter().chain(nodes.clone()).collect()),
            ));
        }
    }
    ranges.sort_by_key(|(first, _)| *first);
    Reply::Array(ranges.into_iter().map(|(_, range)| range).collect())
}

fn slot_node(node: &ClusterNode) -> Reply {
    let port = Reply::Integer(i64::from(node.place.port));
    Reply::Array(vec![text(&node.place.host), port, text(&node.name), Reply::Array(Vec::new())])
}

fn bounds(range: RangeInclusive<u16>) -> [Reply; 2] {
    [range.start(), range.end()].map(|slot| Reply::Integer(i64::from(*slot)))
}

/// `CLUSTER SHARDS`
pub(super) fn shards(map: &Map) -> Reply {
    let describe = |shard: &Map| {
        Reply::Map(vec![
            (text("slots"), Reply::Array(shard.slots.ranges().flat_map(bounds).collect())),
            (text("nodes"), Reply::Array(shard.nodes.iter().map(|node| shard_node(shard, node)).collect())),
        ])
    };
    Reply::Array(map.shards().map(describe).collect())
}

fn shard_node(map: &Map, node: &ClusterNode) -> Reply {
    let is_master = map.master.is_none_or(|master| master == node.id);
    let mut fields = vec![
        (text("id"), text(&node.name)),
        (text("port"), Reply::Integer(i64::from(node.place.port))),
        (text("ip"), text(&node.place.host)),
        (text("endpoint"), text(&node.place.host)),
    ];
    if node.place.is_named() {
        fields.push((text("hostname"), text(&node.place.host)));
    }
    fields.extend([
        (text("role"), text(if is_master { "master" } else { "replica" })),
        (text("replication-offset"), Reply::count(node.applied)),
        (text("health"), text(if node.is_up { "online" } else { "fail" })),
    ]);
    Reply::Map(fields)
}

/// `CLUSTER LINKS`: this node's outbound links. Inbound links are reported by the peers that opened them.
pub(super) fn links(map: &Map) -> Reply {
    let peers = map.nodes.iter().filter(|node| node.id != map.me && node.is_up);
    Reply::Array(
        peers
            .map(|node| {
                Reply::Map(vec![
                    (text("direction"), text("to")),
                    (text("node"), text(&node.name)),
                    (text("create-time"), Reply::count(node.connected_ms)),
                    (text("events"), text("rw")),
                    (text("send-buffer-allocated"), Reply::Integer(0)),
                    (text("send-buffer-used"), Reply::Integer(0)),
                ])
            })
            .collect(),
    )
}

fn text(text: &str) -> Reply {
    Reply::Bulk(Bytes::copy_from_slice(text.as_bytes()))
}
