//! Specs of the Redis Cluster commands, which the proxy serves, and of the internal command that scans a hash slot.

use crate::command::{Flags, Group, Keys, Spec, slot};

const STALE: Flags = Flags::STALE;
/// The flags of administrative subcommands.
const ADMIN: Flags = STALE.or(Flags::ADMIN).or(Flags::DANGEROUS);

/// The flags of subcommands that change the cluster configuration.
const CHANGE: Flags = ADMIN.or(Flags::NO_ASYNC_LOADING);

/// The commands of this group.
pub(crate) static COMMANDS: &[Spec] = &[
    Spec::front("asking", 1, Group::Cluster, Flags::FAST)
        .with(Flags::NONE, "3.0.0", "O(1)", "Signals that a cluster client is following an -ASK redirect.")
        .in_categories("@connection"),
    Spec {
        subcommands: CLUSTER,
        ..Spec::front("cluster", -2, Group::Cluster, Flags::NONE).with(
            Flags::NONE,
            "3.0.0",
            "Depends on subcommand.",
            "A container for Redis Cluster commands.",
        )
    },
    Spec::read(slot::SLOT_KEYS, -2, Group::Cluster, slot::look).keys(Keys::None).with(
        Flags::SLOW.or(Flags::INTERNAL),
        "7.2.0",
        "O(N) where N is the number of keys",
        "Returns the number of keys in a slot, or some of them, for CLUSTER.",
    ),
];

const PER_NODE: &str = "O(N) where N is the total number of Cluster nodes";

/// The subcommands of `CLUSTER`.
static CLUSTER: &[Spec] = &[
    sub(
        "count-failure-reports",
        3,
        ADMIN,
        "3.0.0",
        "O(N) where N is the number of failure reports",
        "Returns the number of active failure reports active for a node.",
    )
    .syntax("node-id")
    .tips("nondeterministic_output"),
    sub("countkeysinslot", 3, STALE, "3.0.0", "O(1)", "Returns the number of keys in a hash slot.")
        .syntax("slot"),
    sub(
        "failover",
        -2,
        CHANGE,
        "3.0.0",
        "O(1)",
        "Forces a replica to perform a manual failover of its master.",
    )
    .syntax("[options(FORCE | TAKEOVER)]"),
    sub("forget", 3, CHANGE, "3.0.0", "O(1)", "Removes a node from the nodes table.").syntax("node-id"),
    sub(
        "getkeysinslot",
        4,
        STALE,
        "3.0.0",
        "O(N) where N is the number of requested keys",
        "Returns the key names in a hash slot.",
    )
    .syntax("slot count")
    .tips("nondeterministic_output"),
    sub(
        "help",
        2,
        STALE.or(Flags::LOADING),
        "5.0.0",
        "O(1)",
        "Returns helpful text about the different subcommands.",
    ),
    sub("info", 2, STALE, "3.0.0", "O(1)", "Returns information about the state of a node.")
        .tips("nondeterministic_output"),
    sub(
        "keyslot",
        3,
        STALE,
        "3.0.0",
        "O(N) where N is the number of bytes in the key",
        "Returns the hash slot for a key.",
    )
    .syntax("key:string"),
    sub("links", 2, STALE, "7.0.0", PER_NODE, "Returns a list of all TCP links to and from peer nodes.")
        .tips("nondeterministic_output"),
    sub("meet", -4, CHANGE, "3.0.0", "O(1)", "Forces a node to handshake with another node.")
        .syntax("ip port [cluster-bus-port:integer@4.0.0]")
        .history(&[("4.0.0", "Added the optional `cluster_bus_port` argument.")]),
    sub("myid", 2, STALE, "3.0.0", "O(1)", "Returns the ID of a node."),
    sub("myshardid", 2, STALE, "7.2.0", "O(1)", "Returns the shard ID of a node.")
        .tips("nondeterministic_output"),
    sub("nodes", 2, STALE, "3.0.0", PER_NODE, "Returns the cluster configuration for a node.")
        .tips("nondeterministic_output"),
    sub(
        "replicas",
        3,
        ADMIN,
        "5.0.0",
        "O(N) where N is the number of replicas.",
        "Lists the replica nodes of a master node.",
    )
    .syntax("node-id")
    .tips("nondeterministic_output"),
    sub("replicate", 3, CHANGE, "3.0.0", "O(1)", "Configure a node as replica of a master node.")
        .syntax("node-id"),
    sub(
        "reset",
        -2,
        ADMIN.or(Flags::NOSCRIPT),
        "3.0.0",
        "O(N) where N is the number of known nodes. The command may execute a FLUSHALL as a side \
         effect.",
        "Resets a node.",
    )
    .syntax("[reset-type(HARD | SOFT)]"),
    sub("saveconfig", 2, CHANGE, "3.0.0", "O(1)", "Forces a node to save the cluster configuration to disk."),
    sub(
        "shards",
        2,
        STALE.or(Flags::LOADING),
        "7.0.0",
        "O(N) where N is the total number of cluster nodes",
        "Returns the mapping of cluster slots to shards.",
    )
    .tips("nondeterministic_output"),
    sub(
        "slaves",
        3,
        ADMIN,
        "3.0.0",
        "O(N) where N is the number of replicas.",
        "Lists the replica nodes of a master node.",
    )
    .syntax("node-id")
    .tips("nondeterministic_output")
    .deprecated("5.0.0", "`CLUSTER REPLICAS`"),
    sub(
        "slots",
        2,
        STALE.or(Flags::LOADING),
        "3.0.0",
        PER_NODE,
        "Returns the mapping of cluster slots to nodes.",
    )
    .tips("nondeterministic_output")
    .history(&[("4.0.0", "Added node IDs."), ("7.0.0", "Added additional networking metadata field.")])
    .deprecated("7.0.0", "`CLUSTER SHARDS`"),
];

const fn sub(
    name: &'static str,
    arity: i16,
    flags: Flags,
    since: &'static str,
    complexity: &'static str,
    summary: &'static str,
) -> Spec {
    Spec::front(name, arity, Group::Cluster, flags).with(Flags::NONE, since, complexity, summary)
}
