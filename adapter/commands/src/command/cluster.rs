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
        .doc("3.0.0", "Signals that a cluster client is following an -ASK redirect.")
        .in_categories("@connection"),
    Spec::container("cluster", Group::Cluster, CLUSTER)
        .doc("3.0.0", "A container for Redis Cluster commands."),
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
    Spec::front("cancelslotmigrations", 2, Group::Cluster, CHANGE)
        .doc("9.0.0", "Cancels the move of slots from this shard."),
    Spec::front("count-failure-reports", 3, Group::Cluster, ADMIN)
        .doc("3.0.0", "Returns the number of active failure reports active for a node.")
        .costs("O(N) where N is the number of failure reports")
        .syntax("node-id")
        .tips("nondeterministic_output"),
    Spec::front("countkeysinslot", 3, Group::Cluster, STALE)
        .doc("3.0.0", "Returns the number of keys in a hash slot.")
        .syntax("slot"),
    Spec::front("failover", -2, Group::Cluster, CHANGE)
        .doc("3.0.0", "Forces a replica to perform a manual failover of its master.")
        .syntax("[options(FORCE | TAKEOVER)]"),
    Spec::front("forget", 3, Group::Cluster, CHANGE)
        .doc("3.0.0", "Removes a node from the nodes table.")
        .syntax("node-id"),
    Spec::front("getkeysinslot", 4, Group::Cluster, STALE)
        .doc("3.0.0", "Returns the key names in a hash slot.")
        .costs("O(N) where N is the number of requested keys")
        .syntax("slot count")
        .tips("nondeterministic_output"),
    Spec::front("getslotmigrations", 2, Group::Cluster, CHANGE)
        .doc("9.0.0", "Returns the current and the last move of slots."),
    Spec::help(Group::Cluster, "5.0.0"),
    Spec::front("info", 2, Group::Cluster, STALE)
        .doc("3.0.0", "Returns information about the state of a node.")
        .tips("nondeterministic_output"),
    Spec::front("keyslot", 3, Group::Cluster, STALE)
        .doc("3.0.0", "Returns the hash slot for a key.")
        .costs("O(N) where N is the number of bytes in the key")
        .syntax("key:string"),
    Spec::front("links", 2, Group::Cluster, STALE)
        .doc("7.0.0", "Returns a list of all TCP links to and from peer nodes.")
        .costs(PER_NODE)
        .tips("nondeterministic_output"),
    Spec::front("meet", -4, Group::Cluster, CHANGE)
        .doc("3.0.0", "Forces a node to handshake with another node.")
        .syntax("ip port [cluster-bus-port:integer@4.0.0]")
        .history(&[("4.0.0", "Added the optional `cluster_bus_port` argument.")]),
    Spec::front("migrateslots", -4, Group::Cluster, CHANGE)
        .doc("9.0.0", "Begins to move slots of this shard to that of another node.")
        .costs("O(N) where N is the number of keys")
        .syntax("SLOTSRANGE range(start-slot:integer end-slot:integer)... NODE node-id"),
    Spec::front("myid", 2, Group::Cluster, STALE).doc("3.0.0", "Returns the ID of a node."),
    Spec::front("myshardid", 2, Group::Cluster, STALE)
        .doc("7.2.0", "Returns the shard ID of a node.")
        .tips("nondeterministic_output"),
    Spec::front("nodes", 2, Group::Cluster, STALE)
        .doc("3.0.0", "Returns the cluster configuration for a node.")
        .costs(PER_NODE)
        .tips("nondeterministic_output"),
    Spec::front("replicas", 3, Group::Cluster, ADMIN)
        .doc("5.0.0", "Lists the replica nodes of a master node.")
        .costs("O(N) where N is the number of replicas.")
        .syntax("node-id")
        .tips("nondeterministic_output"),
    Spec::front("replicate", 3, Group::Cluster, CHANGE)
        .doc("3.0.0", "Configure a node as replica of a master node.")
        .syntax("node-id"),
    Spec::front("reset", -2, Group::Cluster, ADMIN.or(Flags::NOSCRIPT))
        .doc("3.0.0", "Resets a node.")
        .costs(
            "O(N) where N is the number of known nodes. The command may execute a FLUSHALL as a side \
             effect.",
        )
        .syntax("[reset-type(HARD | SOFT)]"),
    Spec::front("saveconfig", 2, Group::Cluster, CHANGE)
        .doc("3.0.0", "Forces a node to save the cluster configuration to disk."),
    Spec::front("shards", 2, Group::Cluster, STALE.or(Flags::LOADING))
        .doc("7.0.0", "Returns the mapping of cluster slots to shards.")
        .costs("O(N) where N is the total number of cluster nodes")
        .tips("nondeterministic_output"),
    Spec::front("slaves", 3, Group::Cluster, ADMIN)
        .doc("3.0.0", "Lists the replica nodes of a master node.")
        .costs("O(N) where N is the number of replicas.")
        .syntax("node-id")
        .tips("nondeterministic_output")
        .deprecated("5.0.0", "`CLUSTER REPLICAS`"),
    Spec::front("slots", 2, Group::Cluster, STALE.or(Flags::LOADING))
        .doc("3.0.0", "Returns the mapping of cluster slots to nodes.")
        .costs(PER_NODE)
        .tips("nondeterministic_output")
        .history(&[("4.0.0", "Added node IDs."), ("7.0.0", "Added additional networking metadata field.")])
        .deprecated("7.0.0", "`CLUSTER SHARDS`"),
];
