//! `SENTINEL`: every node acts as a sentinel for one service, whose master is the Raft leader.
//!
//! A leader is named only after a quorum has confirmed it, so the answer is delayed during an election. A node without
//! a majority names none, which sends clients to the next sentinel.

mod events;
mod topology;

use std::fmt::Display;
use std::net::SocketAddr;

use adapter::error::Outcome;
use adapter::{Reply, Stop};
use conf::{ClusterConfig, Consistency};

use super::context::Context;
use super::help;
use super::redis_cluster::map::{self, ClusterNode, HostPort};
use crate::resp::errors::RespError;
use crate::resp::lookup::Found;
use crate::sharding::{self, NO_SENTINEL};
pub(crate) use events::{Sentinel, announce, watch};
pub(super) use topology::RedisRole;
use topology::Topology;

const NO_SUCH_MASTER: Stop = Stop::text("ERR No such master with that name");
const NO_QUORUM: Stop = Stop::text("NOQUORUM this node is not in contact with a leader and a majority");

/// The commands of `listen.sentinel`.
const OFFERED: &[&str] = &[
    "acl",
    "auth",
    "client",
    "command",
    "hello",
    "info",
    "ping",
    "psubscribe",
    "punsubscribe",
    "quit",
    "reset",
    "role",
    "sentinel",
    "subscribe",
    "unsubscribe",
];

/// Whether `listen.sentinel` has a command.
pub(crate) fn offers(found: &Found) -> bool {
    OFFERED.contains(&found.parent.unwrap_or(found.spec).name)
}

/// Whether one of these commands is needed to find the leader.
pub(crate) fn offers_to_guests(found: &Found) -> bool {
    match (found.parent.unwrap_or(found.spec).name, found.spec.name) {
        ("client", name) => ["getname", "id", "setinfo", "setname"].contains(&name),
        ("acl" | "info", _) | ("sentinel", "failover") => false,
        _ => true,
    }
}

/// The Sentinel address advertised to peers: `host:port`, `:port` for the host of `advertise.resp`, or empty.
pub(crate) fn listener_address(config: &ClusterConfig) -> String {
    let address =
        |bound: SocketAddr| config.advertise.sentinel.clone().unwrap_or_else(|| format!(":{}", bound.port()));
    config.listen.sentinel.map(address).unwrap_or_default()
}

/// Runs a subcommand.
pub(super) async fn run(context: &Context<'_>, name: &str, args: &[&[u8]]) -> Outcome<Reply> {
    if context.shared.shard_checks.is_on() {
        context.shared.shard_checks.note("sentinel", Some(context.client.address), Some(&NO_SENTINEL));
    }
    if sharding::ownership(context.shared).is_some() {
        return Err(NO_SENTINEL);
    }
    let (handle, config) = (&context.shared.handle, context.shared.config.load_full());
    let service = &config.listen.sentinel_service;
    let is_known = args.get(2).is_none_or(|asked| *asked == service.as_bytes());
    match name {
        "get-master-addr-by-name" if !is_known => Ok(Reply::NullArray),
        _ if !is_known => Err(NO_SUCH_MASTER),
        "get-master-addr-by-name" => {
            let address =
                |master: &ClusterNode| Reply::Array(vec![text(&master.place.host), text(master.place.port)]);
            Ok(confirmed(context).await.master().map_or(Reply::NullArray, address))
        }
        "master" => master(service, &confirmed(context).await).ok_or(NO_QUORUM),
        "masters" => Ok(Reply::Array(master(service, &confirmed(context).await).into_iter().collect())),
        "replicas" | "slaves" => Ok(replicas(&topology(context))),
        "sentinels" => Ok(sentinels(context)),
        "ckquorum" => {
            let topology = confirmed(context).await;
            topology.master().ok_or(NO_QUORUM)?;
            let usable = topology.nodes.iter().filter(|node| node.is_up).count();
            Ok(Reply::Status(
                format!("OK {usable} usable Sentinels. Quorum and failover authorization can be reached")
                    .into(),
            ))
        }
        "failover" => handle.transfer_leadership(None).await.map(|_| Reply::OK).map_err(|error| error.stop()),
        "myid" => {
            let status = handle.status();
            Ok(text(map::name(&status.cluster_id, &status.id.to_string())))
        }
        _ => Ok(help::from_table("SENTINEL commands are:", "sentinel")),
    }
}

/// The service's line in `INFO sentinel`.
pub(super) fn summary(context: &Context<'_>) -> String {
    let (topology, service) = (topology(context), &context.shared.config.load().listen.sentinel_service);
    let (status, HostPort { host, port }) =
        topology.master().map_or(("odown", HostPort::default()), |master| ("ok", master.place.clone()));
    let (replicas, sentinels) = (topology.replicas().count(), topology.nodes.len());
    format!("name={service},status={status},address={host}:{port},slaves={replicas},sentinels={sentinels}")
}

fn topology(context: &Context<'_>) -> Topology {
    let mut local = context.client.local;
    if context.session.is_sentinel {
        local.set_port(context.shared.config.load().listen.resp.port());
    }
    Topology::now(context.shared, local)
}

/// The topology, with a leader only if a quorum confirms it now.
async fn confirmed(context: &Context<'_>) -> Topology {
    let handle = &context.shared.handle;
    let is_confirmed = tokio::select! {
        biased;
        () = handle.proxies().majority_lost() => false,
        barrier = handle.read_barrier(Consistency::Linearizable, 0) => barrier.is_ok(),
    };
    // A client that is told of a master must also be told of its replacement, however soon that follows.
    events::collect(context.shared);
    let topology = topology(context);
    Topology { leader: topology.leader.filter(|_| is_confirmed), ..topology }
}

fn master(service: &str, topology: &Topology) -> Option<Reply> {
    let master = topology.master()?;
    let details = [
        ("role-reported", text("master")),
        ("config-epoch", text(topology.term)),
        ("num-slaves", text(topology.replicas().count())),
        ("num-other-sentinels", text(topology.peers().count())),
        ("quorum", text(topology.quorum)),
    ];
    Some(instance("master", service, master, details))
}

fn replicas(topology: &Topology) -> Reply {
    let master = topology.master().map(|master| &master.place);
    let replica = |node: &ClusterNode| {
        let details = [
            ("role-reported", text("slave")),
            ("master-link-status", text(if node.is_up && master.is_some() { "ok" } else { "err" })),
            ("master-host", text(master.map_or("?", |master| &master.host))),
            ("master-port", text(master.map_or(0, |master| master.port))),
            ("slave-priority", text(100)),
        ];
        instance("slave", &format!("{}:{}", node.place.host, node.place.port), node, details)
    };
    Reply::Array(topology.replicas().map(replica).collect())
}

fn sentinels(context: &Context<'_>) -> Reply {
    let sentinel = |node: &ClusterNode| {
        let place = context.shared.sentinel.address(node, context.session.is_sentinel)?;
        // Some clients forget a sentinel that is flagged as down, and this node may be the one that is cut off.
        Some(instance("sentinel", &node.name, &ClusterNode { place, is_up: true, ..node.clone() }, []))
    };
    Reply::Array(topology(context).peers().filter_map(sentinel).collect())
}

fn instance(
    kind: &str,
    name: &str,
    node: &ClusterNode,
    details: impl IntoIterator<Item = (&'static str, Reply)>,
) -> Reply {
    let flags = if node.is_up { text(kind) } else { text(format_args!("s_down,{kind},disconnected")) };
    let common = [
        ("name", text(name)),
        ("ip", text(&node.place.host)),
        ("port", text(node.place.port)),
        ("runid", text(&node.name)),
        ("flags", flags),
    ];
    Reply::Map(common.into_iter().chain(details).map(|(field, value)| (text(field), value)).collect())
}

fn text(value: impl Display) -> Reply {
    Reply::Bulk(value.to_string().into())
}
