//! The commands of Redis Sentinel, which the proxy serves. Discovery needs no administrative permission.

use adapter_api::version::WITH_SENTINEL as VERSION;

use crate::command::{Flags, Group, Spec};

const LOOKUP: Flags = Flags::STALE.or(Flags::LOADING).or(Flags::NOSCRIPT);

pub(super) static COMMANDS: &[Spec] = &[Spec::container("sentinel", Group::Cluster, SENTINEL)
    .brought_by(VERSION)
    .doc("2.8.4", "A container for Redis Sentinel commands.")];

static SENTINEL: &[Spec] = &[
    sub("ckquorum", 3, LOOKUP, "Checks that a majority of the voters is reachable.").syntax("name"),
    sub("failover", 3, LOOKUP.or(Flags::ADMIN), "Transfers leadership to another node.").syntax("name"),
    sub("get-master-addr-by-name", 3, LOOKUP, "Returns the host and port of the leader.").syntax("name"),
    sub("help", 2, LOOKUP, "Returns helpful text about the different subcommands."),
    sub("master", 3, LOOKUP, "Returns the state of the leader.").syntax("name"),
    sub("masters", 2, LOOKUP, "Returns a list with the state of the leader."),
    sub("myid", 2, LOOKUP, "Returns the id of this node."),
    sub("replicas", 3, LOOKUP, "Returns the members other than the leader.").syntax("name"),
    sub("sentinels", 3, LOOKUP, "Returns the other nodes that answer SENTINEL.").syntax("name"),
    sub("slaves", 3, LOOKUP, "The same as REPLICAS.").syntax("name"),
];

const fn sub(name: &'static str, arity: i16, flags: Flags, summary: &'static str) -> Spec {
    Spec::front(name, arity, Group::Cluster, flags)
        .brought_by(VERSION)
        .doc("2.8.4", summary)
        .costs("O(N) where N is the number of nodes")
}
