//! The options of `[cluster]`.

use super::{ConfigOption, Form, Section, one_of, put};
use crate::config::Routing;
use crate::expected::Expected;
use crate::value;

pub(super) static SECTION: Section =
    Section { name: "cluster", summary: "The cluster that this node belongs to.", options: OPTIONS };

static OPTIONS: &[ConfigOption] = &[
    option!("cluster" "enabled", "boolean", "true or false", Bare,
        "If false, the server runs standalone: the same storage and commands, without Raft.",
        |c| c.cluster.enabled.to_string(),
        |c, t| put(&mut c.cluster.enabled, value::boolean(t))),
    option!("cluster" "id", "text", "up to 64 letters, digits, - and _; empty to derive it from the members", Text,
        "The cluster's id, the same on all members. It is fixed at the first start.",
        |c| c.cluster.id.clone(),
        |c, t| put(&mut c.cluster.id, cluster_id(t))),
    ConfigOption {
        secret: true,
        ..live!("cluster" "secret", "text", "16 to 256 visible ASCII characters; required with two members or more", Text,
        "The shared secret that authenticates every connection between nodes. It is never sent. Make it long and random (`openssl rand -hex 32`).",
        |c| c.cluster.secret.clone(),
        |c, t| put(&mut c.cluster.secret, secret(t)))
    },
    secret_file!("cluster" "secret_file"),
    ConfigOption {
        secret: true,
        ..live!("cluster" "other_secret", "text", "as cluster.secret; empty for none", Text,
        "A second secret that is accepted from other nodes, for rotating cluster.secret one node at a time; see docs/secrets.md.",
        |c| c.cluster.other_secret.clone(),
        |c, t| put(&mut c.cluster.other_secret, secret(t)))
    },
    secret_file!("cluster" "other_secret_file"),
    option!("cluster" "members", "id=host:port", "this node and up to 14 others, or none", List,
        "The nodes that form the cluster, each with the address of its Raft listener. With none, the node waits for RAFT.CLUSTER INIT or JOIN, or joins by cluster.join.",
        |c| c.cluster.members.iter().map(|m| format!("{}={}", m.id, m.address)).collect::<Vec<_>>().join(","),
        |c, t| put(&mut c.cluster.members, value::members(t))),
    live!("cluster" "routing", "auto | forward | redirect", "one of the three", Text,
        "How a follower handles a command for the leader: forward it, or reply MOVED. `auto` forwards, but replies MOVED to clients that have requested the cluster's slots.",
        |c| c.cluster.routing.name().to_owned(),
        |c, t| put(&mut c.cluster.routing, one_of(t, &[("auto", Routing::Auto), ("forward", Routing::Forward), ("redirect", Routing::Redirect)]))),
    live!("cluster" "join", "host:port, or an SRV record name", "up to 15, only without cluster.members", List,
        "The Raft addresses of seed nodes. A node without data tries them in order to join their cluster.",
        |c| c.cluster.join.join(","),
        |c, t| put(&mut c.cluster.join, value::seeds(t))),
    live!("cluster" "size", "number", "0 to 15", Bare,
        "The number of nodes that cluster.join resolves to. If not 0, these nodes form the cluster themselves, from one identical configuration without ids; see docs/deploy.md.",
        |c| c.cluster.size.to_string(),
        |c, t| put(&mut c.cluster.size, value::number(t, 0..=15).map(|n| n as usize))),
    option!("cluster" "rejoin", "boolean", "true or false", Bare,
        "Whether a member whose data directory is lost or corrupt rejoins by itself, under a new id at the same address. If false, it exits and must be replaced by hand.",
        |c| c.cluster.rejoin.to_string(),
        |c, t| put(&mut c.cluster.rejoin, value::boolean(t))),
];

fn cluster_id(text: &str) -> Result<String, Expected> {
    let well_formed =
        text.len() <= 64 && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b));
    if well_formed { Ok(text.to_owned()) } else { Err("up to 64 letters, digits, - and _".into()) }
}

fn secret(text: &str) -> Result<String, Expected> {
    let well_formed = (16..=256).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_graphic());
    if text.is_empty() || well_formed {
        Ok(text.to_owned())
    } else {
        Err("16 to 256 visible ASCII characters without blanks".into())
    }
}
