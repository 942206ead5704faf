//! The options of `[cluster]`.

use super::codec::{boolean, choice, custom, number, parsed};
use super::{ConfigOption, Form, Section, secret};
use crate::config::{Member, Routing};
use crate::expected::Expected;
use crate::value;

const ROUTINGS: &[(&str, Routing)] =
    &[("auto", Routing::Auto), ("forward", Routing::Forward), ("redirect", Routing::Redirect)];

pub(super) static SECTION: Section =
    Section { name: "cluster", summary: "The cluster that this node belongs to.", options: OPTIONS };

static OPTIONS: &[ConfigOption] = &[
    option!(cluster.enabled: boolean(), "boolean", "true or false", Bare,
        "If false, the server runs standalone: the same storage and commands, without Raft."),
    option!(cluster.id: parsed(cluster_id), "text", "up to 64 letters, digits, - and _; empty to derive it from the members", Text,
        "The cluster's id, the same on all members. It is fixed at the first start."),
    secret(
        live!(cluster.secret: parsed(cluster_secret), "text", "16 to 256 visible ASCII characters; required with two members or more, or if listen.raft is not loopback", Text,
        "The shared secret that authenticates and encrypts every connection between nodes. It is never sent. Make it long and random (`openssl rand -hex 32`)."),
    ),
    secret_file!("cluster" "secret_file"),
    secret(
        live!(cluster.other_secret: parsed(cluster_secret), "text", "as cluster.secret; empty for none", Text,
        "A second secret that is accepted from other nodes, for rotating cluster.secret one node at a time; see docs/secrets.md."),
    ),
    secret_file!("cluster" "other_secret_file"),
    option!(cluster.members: custom(value::members, |members| write_members(members)), "id=host:port", "this node and up to 14 others, or none", List,
        "The nodes that form the cluster, each with the address of its Raft listener. With none, the node waits for RAFT.CLUSTER INIT or JOIN, or joins by cluster.join."),
    live!(cluster.routing: choice(ROUTINGS), "auto | forward | redirect", "one of the three", Text,
        "How a follower handles a command for the leader: forward it, or reply MOVED. `auto` forwards, but replies MOVED to clients that have requested the cluster's slots."),
    live!(cluster.leader_zone: parsed(value::label), "name", "a value of node.zone; empty for any", Text,
        "The zone that should have the leader. Leadership returns there once one of its voters has stayed healthy."),
    live!(cluster.join: custom(value::seeds, |seeds| seeds.join(",")), "host:port, or an SRV record name", "up to 15, only without cluster.members", List,
        "The Raft addresses of seed nodes. A node without data tries them in order to join their cluster."),
    live!(cluster.size: number(0..=15), "number", "0 to 15", Bare,
        "The number of nodes that cluster.join resolves to. If not 0, these nodes form the cluster themselves, from one identical configuration without ids; see docs/deploy.md."),
    option!(cluster.rejoin: boolean(), "boolean", "true or false", Bare,
        "Whether a member whose data directory is lost or corrupt rejoins by itself, under a new id at the same address. If false, it exits and must be replaced by hand."),
];

fn cluster_id(text: &str) -> Result<String, Expected> {
    let well_formed =
        text.len() <= 64 && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b));
    if well_formed { Ok(text.to_owned()) } else { Err("up to 64 letters, digits, - and _".into()) }
}

fn cluster_secret(text: &str) -> Result<String, Expected> {
    let well_formed = (16..=256).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_graphic());
    if text.is_empty() || well_formed {
        Ok(text.to_owned())
    } else {
        Err("16 to 256 visible ASCII characters without blanks".into())
    }
}

fn write_members(members: &[Member]) -> String {
    members.iter().map(|Member { id, address }| format!("{id}={address}")).collect::<Vec<_>>().join(",")
}
