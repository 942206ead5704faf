//! Specs of the commands for diagnostics, persistence, replication and shutdown. The proxy serves all but
//! `MEMORY USAGE`, which reads a key ([`usage`]).

mod usage;

use crate::command::{Flags, Group, Keys, Spec};

const NONE: Flags = Flags::NONE;
const STALE: Flags = Flags::LOADING.or(Flags::STALE);
const ADMIN: Flags = Flags::ADMIN.or(Flags::DANGEROUS);
const MANAGE: Flags = ADMIN.or(Flags::NOSCRIPT);
/// The flags of administrative commands that also work while data is loading.
const MANAGE_ANY_TIME: Flags = MANAGE.or(STALE);
const CONTAINER: &str = "Depends on subcommand.";
const SAVE_COST: &str = "O(N) where N is the total number of keys in all databases";
const SHUTDOWN_COST: &str = "O(N) when saving, where N is the total number of keys in all databases when saving data, \
                             otherwise O(1)";

/// The commands of this group.
pub(crate) static COMMANDS: &[Spec] = &[
    Spec::front("bgrewriteaof", 1, Group::Server, MANAGE.or(Flags::NO_ASYNC_LOADING))
        .doc("1.0.0", "Asynchronously rewrites the append-only file to disk."),
    Spec::front("bgsave", -1, Group::Server, MANAGE.or(Flags::NO_ASYNC_LOADING))
        .doc("1.0.0", "Asynchronously saves the database(s) to disk.")
        .syntax("[SCHEDULE@3.2.2]")
        .history(&[("3.2.2", "Added the `SCHEDULE` option.")]),
    Spec::front("debug", -2, Group::Server, MANAGE_ANY_TIME)
        .doc("1.0.0", "A container for debugging commands.")
        .costs(CONTAINER)
        .for_servers(),
    Spec::front("failover", -1, Group::Server, MANAGE.or(Flags::STALE))
        .doc("6.2.0", "Starts a coordinated failover from a server to one of its replicas.")
        .syntax("[TO target(host port [FORCE])] [ABORT] [TIMEOUT milliseconds]"),
    Spec::front("lastsave", 1, Group::Server, STALE.or(Flags::FAST).or(Flags::DANGEROUS))
        .doc("1.0.0", "Returns the Unix timestamp of the last successful save to disk.")
        .tips("nondeterministic_output")
        .in_categories("@admin"),
    Spec::container("latency", Group::Server, LATENCY)
        .doc("2.8.13", "A container for latency diagnostics commands."),
    Spec::front("lolwut", -1, Group::Server, Flags::READONLY.or(Flags::FAST))
        .doc("5.0.0", "Displays computer art and the Redis version")
        .costs("")
        .syntax("[VERSION version:integer]"),
    Spec::container("memory", Group::Server, MEMORY)
        .doc("4.0.0", "A container for memory diagnostics commands."),
    Spec::container("module", Group::Server, MODULE).doc("4.0.0", "A container for module commands."),
    Spec::front("monitor", 1, Group::Server, MANAGE_ANY_TIME)
        .doc("1.0.0", "Listens for all requests received by the server in real-time.")
        .costs(""),
    Spec::front("psync", -3, Group::Server, MANAGE.or(Flags::NO_ASYNC_LOADING).or(Flags::NO_MULTI))
        .doc("2.8.0", "An internal command used in replication.")
        .costs("")
        .syntax("replicationid offset"),
    Spec::front("replconf", -1, Group::Server, MANAGE_ANY_TIME.or(Flags::ALLOW_BUSY))
        .doc("3.0.0", "An internal command for configuring the replication stream.")
        .for_servers(),
    Spec::front("replicaof", 3, Group::Server, MANAGE.or(Flags::STALE).or(Flags::NO_ASYNC_LOADING))
        .doc("5.0.0", "Configures a server as replica of another, or promotes it to a master.")
        .syntax("args(host-port(host port) | no-one(NO ONE))"),
    Spec::front("role", 1, Group::Server, STALE.or(Flags::NOSCRIPT).or(Flags::FAST).or(Flags::DANGEROUS))
        .doc("2.8.12", "Returns the replication role.")
        .in_categories("@admin"),
    Spec::front("save", 1, Group::Server, MANAGE.or(Flags::NO_ASYNC_LOADING).or(Flags::NO_MULTI))
        .doc("1.0.0", "Synchronously saves the database(s) to disk.")
        .costs(SAVE_COST),
    Spec::front("shutdown", -1, Group::Server, MANAGE_ANY_TIME.or(Flags::ALLOW_BUSY).or(Flags::NO_MULTI))
        .doc("1.0.0", "Synchronously saves the database(s) to disk and shuts down the Redis server.")
        .costs(SHUTDOWN_COST)
        .syntax("[save-selector(NOSAVE | SAVE)] [NOW@7.0.0] [FORCE@7.0.0] [ABORT@7.0.0]")
        .history(&[("7.0.0", "Added the `NOW`, `FORCE` and `ABORT` modifiers.")]),
    Spec::front("slaveof", 3, Group::Server, MANAGE.or(Flags::STALE).or(Flags::NO_ASYNC_LOADING))
        .doc("1.0.0", "Sets a Redis server as a replica of another, or promotes it to being a master.")
        .syntax("args(host-port(host port) | no-one(NO ONE))")
        .deprecated("5.0.0", "`REPLICAOF`"),
    Spec::container("slowlog", Group::Server, SLOWLOG).doc("2.2.12", "A container for slow log commands."),
    Spec::front("sync", 1, Group::Server, MANAGE.or(Flags::NO_ASYNC_LOADING).or(Flags::NO_MULTI))
        .doc("1.0.0", "An internal command used in replication.")
        .costs(""),
    // The RedisRaft test suite uses `raft.debug` and `raft.timeout_now`.
    Spec::front("raft.debug", -2, Group::Server, MANAGE_ANY_TIME)
        .doc("7.2.0", "A container for commands that RedisRaft's suite uses.")
        .costs(CONTAINER),
    Spec::front("raft.follow", -4, Group::Server, MANAGE.or(Flags::STALE))
        .doc("7.2.0", "Makes the cluster follow one server, or all primaries of a Redis Cluster.")
        .syntax(
            "[AUTH(username password)] [TLS] [MATCH pattern] [EXCLUDE excluded] [MAPDB(from:integer \
             to:integer)] [SKIPUNSUPPORTED] SOURCES source(host port)...",
        ),
    Spec::front("raft.import", -2, Group::Server, MANAGE.or(Flags::STALE))
        .doc("7.2.0", "Begins, finishes or discards a copy that no client sees until it is complete.")
        .syntax("action(CHECK | BEGIN | FINISH | DISCARD) [arg...]"),
    Spec::front("raft.timeout_now", 1, Group::Server, MANAGE).doc("7.2.0", "Makes this node the leader."),
];

/// The subcommands of `LATENCY`.
static LATENCY: &[Spec] = &[
    Spec::front("doctor", 2, Group::Server, MANAGE_ANY_TIME)
        .doc("2.8.13", "Returns a human-readable latency analysis report.")
        .tips("nondeterministic_output request_policy:all_nodes response_policy:special"),
    Spec::front("graph", 3, Group::Server, MANAGE_ANY_TIME)
        .doc("2.8.13", "Returns a latency graph for an event.")
        .syntax("event")
        .tips("nondeterministic_output request_policy:all_nodes response_policy:special"),
    Spec::help(Group::Server, "2.8.13"),
    Spec::front("histogram", -2, Group::Server, MANAGE_ANY_TIME)
        .doc("7.0.0", "Returns the cumulative distribution of latencies of a subset or all commands.")
        .costs("O(N) where N is the number of commands with latency information being retrieved.")
        .syntax("[command...]")
        .tips("nondeterministic_output request_policy:all_nodes response_policy:special"),
    Spec::front("history", 3, Group::Server, MANAGE_ANY_TIME)
        .doc("2.8.13", "Returns timestamp-latency samples for an event.")
        .syntax("event")
        .tips("nondeterministic_output request_policy:all_nodes response_policy:special"),
    Spec::front("latest", 2, Group::Server, MANAGE_ANY_TIME)
        .doc("2.8.13", "Returns the latest latency samples for all events.")
        .tips("nondeterministic_output request_policy:all_nodes response_policy:special"),
    Spec::front("reset", -2, Group::Server, MANAGE_ANY_TIME)
        .doc("2.8.13", "Resets the latency data for one or more events.")
        .syntax("[event...]")
        .tips("request_policy:all_nodes response_policy:agg_sum"),
];

/// The subcommands of `MEMORY`.
static MEMORY: &[Spec] = &[
    Spec::front("doctor", 2, Group::Server, NONE)
        .doc("4.0.0", "Outputs a memory problems report.")
        .tips("nondeterministic_output request_policy:all_shards response_policy:special"),
    Spec::help(Group::Server, "4.0.0"),
    Spec::front("malloc-stats", 2, Group::Server, NONE)
        .doc("4.0.0", "Returns the allocator statistics.")
        .costs("Depends on how much memory is allocated, could be slow")
        .tips("nondeterministic_output request_policy:all_shards response_policy:special"),
    Spec::front("purge", 2, Group::Server, NONE)
        .doc("4.0.0", "Asks the allocator to release memory.")
        .costs("Depends on how much memory is allocated, could be slow")
        .tips("request_policy:all_shards response_policy:all_succeeded"),
    Spec::front("stats", 2, Group::Server, NONE)
        .doc("4.0.0", "Returns details about memory usage.")
        .tips("nondeterministic_output request_policy:all_shards response_policy:special"),
    Spec::read("usage", -3, Group::Server, usage::usage)
        .keys(Keys::Range { first: 2, last: 2, step: 1 })
        .doc("4.0.0", "Estimates the memory usage of a key.")
        .costs("O(N) where N is the number of samples.")
        .syntax("key [SAMPLES count]")
        .key("RO"),
];

/// The subcommands of `MODULE`.
static MODULE: &[Spec] = &[
    Spec::help(Group::Server, "5.0.0"),
    Spec::front("list", 2, Group::Server, MANAGE)
        .doc("4.0.0", "Returns all loaded modules.")
        .costs("O(N) where N is the number of loaded modules.")
        .tips("nondeterministic_output_order"),
    Spec::front("load", -3, Group::Server, MANAGE.or(Flags::NO_ASYNC_LOADING))
        .doc("4.0.0", "Loads a module.")
        .syntax("path [arg...]"),
    Spec::front("loadex", -3, Group::Server, MANAGE.or(Flags::NO_ASYNC_LOADING))
        .doc("7.0.0", "Loads a module using extended parameters.")
        .syntax("path [CONFIG configs(name value)]... [ARGS args...]"),
    Spec::front("unload", 3, Group::Server, MANAGE.or(Flags::NO_ASYNC_LOADING))
        .doc("4.0.0", "Unloads a module.")
        .syntax("name"),
];

/// The subcommands of `SLOWLOG`.
static SLOWLOG: &[Spec] = &[
    Spec::front("get", -2, Group::Server, ADMIN.or(STALE))
        .doc("2.2.12", "Returns the slow log's entries.")
        .costs("O(N) where N is the number of entries returned")
        .syntax("[count]")
        .tips("request_policy:all_nodes nondeterministic_output")
        .history(&[("4.0.0", "Added client IP address, port and name to the reply.")]),
    Spec::front("help", 2, Group::Server, STALE)
        .doc("6.2.0", "Show helpful text about the different subcommands"),
    Spec::front("len", 2, Group::Server, ADMIN.or(STALE))
        .doc("2.2.12", "Returns the number of entries in the slow log.")
        .tips("request_policy:all_nodes response_policy:agg_sum nondeterministic_output"),
    Spec::front("reset", 2, Group::Server, ADMIN.or(STALE))
        .doc("2.2.12", "Clears all entries from the slow log.")
        .costs("O(N) where N is the number of entries in the slowlog")
        .tips("request_policy:all_nodes response_policy:all_succeeded"),
];
