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
const HELP: &str = "Returns helpful text about the different subcommands.";
const SAVE_COST: &str = "O(N) where N is the total number of keys in all databases";
const SHUTDOWN_COST: &str = "O(N) when saving, where N is the total number of keys in all databases when saving data, \
                             otherwise O(1)";

/// The commands of this group.
pub(crate) static COMMANDS: &[Spec] = &[
    server(
        "bgrewriteaof",
        1,
        MANAGE,
        "1.0.0",
        "O(1)",
        "Asynchronously rewrites the append-only file to disk.",
    )
    .flags(Flags::NO_ASYNC_LOADING),
    server("bgsave", -1, MANAGE, "1.0.0", "O(1)", "Asynchronously saves the database(s) to disk.")
        .syntax("[SCHEDULE@3.2.2]")
        .history(&[("3.2.2", "Added the `SCHEDULE` option.")])
        .flags(Flags::NO_ASYNC_LOADING),
    server("debug", -2, MANAGE_ANY_TIME, "1.0.0", CONTAINER, "A container for debugging commands.")
        .for_servers(),
    server(
        "failover",
        -1,
        MANAGE.or(Flags::STALE),
        "6.2.0",
        "O(1)",
        "Starts a coordinated failover from a server to one of its replicas.",
    )
    .syntax("[TO target(host port [FORCE])] [ABORT] [TIMEOUT milliseconds]"),
    server(
        "lastsave",
        1,
        STALE.or(Flags::FAST).or(Flags::DANGEROUS),
        "1.0.0",
        "O(1)",
        "Returns the Unix timestamp of the last successful save to disk.",
    )
    .tips("nondeterministic_output")
    .in_categories("@admin"),
    Spec {
        subcommands: LATENCY,
        ..server("latency", -2, NONE, "2.8.13", CONTAINER, "A container for latency diagnostics commands.")
    },
    server(
        "lolwut",
        -1,
        Flags::READONLY.or(Flags::FAST),
        "5.0.0",
        "",
        "Displays computer art and the Redis version",
    )
    .syntax("[VERSION version:integer]"),
    Spec {
        subcommands: MEMORY,
        ..server("memory", -2, NONE, "4.0.0", CONTAINER, "A container for memory diagnostics commands.")
    },
    Spec {
        subcommands: MODULE,
        ..server("module", -2, NONE, "4.0.0", CONTAINER, "A container for module commands.")
    },
    server(
        "monitor",
        1,
        MANAGE_ANY_TIME,
        "1.0.0",
        "",
        "Listens for all requests received by the server in real-time.",
    ),
    server("psync", -3, MANAGE, "2.8.0", "", "An internal command used in replication.")
        .syntax("replicationid offset")
        .flags(Flags::NO_ASYNC_LOADING.or(Flags::NO_MULTI)),
    server(
        "replconf",
        -1,
        MANAGE_ANY_TIME,
        "3.0.0",
        "O(1)",
        "An internal command for configuring the replication stream.",
    )
    .flags(Flags::ALLOW_BUSY)
    .for_servers(),
    server(
        "replicaof",
        3,
        MANAGE.or(Flags::STALE),
        "5.0.0",
        "O(1)",
        "Configures a server as replica of another, or promotes it to a master.",
    )
    .syntax("args(host-port(host port) | no-one(NO ONE))")
    .flags(Flags::NO_ASYNC_LOADING),
    server(
        "role",
        1,
        STALE.or(Flags::NOSCRIPT).or(Flags::FAST).or(Flags::DANGEROUS),
        "2.8.12",
        "O(1)",
        "Returns the replication role.",
    )
    .in_categories("@admin"),
    server("save", 1, MANAGE, "1.0.0", SAVE_COST, "Synchronously saves the database(s) to disk.")
        .flags(Flags::NO_ASYNC_LOADING.or(Flags::NO_MULTI)),
    server(
        "shutdown",
        -1,
        MANAGE_ANY_TIME,
        "1.0.0",
        SHUTDOWN_COST,
        "Synchronously saves the database(s) to disk and shuts down the Redis server.",
    )
    .syntax("[save-selector(NOSAVE | SAVE)] [NOW@7.0.0] [FORCE@7.0.0] [ABORT@7.0.0]")
    .history(&[("7.0.0", "Added the `NOW`, `FORCE` and `ABORT` modifiers.")])
    .flags(Flags::ALLOW_BUSY.or(Flags::NO_MULTI)),
    server(
        "slaveof",
        3,
        MANAGE.or(Flags::STALE),
        "1.0.0",
        "O(1)",
        "Sets a Redis server as a replica of another, or promotes it to being a master.",
    )
    .syntax("args(host-port(host port) | no-one(NO ONE))")
    .deprecated("5.0.0", "`REPLICAOF`")
    .flags(Flags::NO_ASYNC_LOADING),
    Spec {
        subcommands: SLOWLOG,
        ..server("slowlog", -2, NONE, "2.2.12", CONTAINER, "A container for slow log commands.")
    },
    server("sync", 1, MANAGE, "1.0.0", "", "An internal command used in replication.")
        .flags(Flags::NO_ASYNC_LOADING.or(Flags::NO_MULTI)),
    // The RedisRaft test suite uses `raft.debug` and `raft.timeout_now`.
    server(
        "raft.debug",
        -2,
        MANAGE_ANY_TIME,
        "7.2.0",
        CONTAINER,
        "A container for commands that RedisRaft's suite uses.",
    ),
    server(
        "raft.follow",
        -4,
        MANAGE.or(Flags::STALE),
        "7.2.0",
        "O(1)",
        "Makes the cluster follow one server, or all primaries of a Redis Cluster.",
    )
    .syntax("[AUTH(username password)] [TLS] [MATCH pattern] [EXCLUDE excluded] [MAPDB(from:integer to:integer)] [SKIPUNSUPPORTED] SOURCES source(host port)..."),
    server("raft.timeout_now", 1, MANAGE, "7.2.0", "O(1)", "Makes this node the leader."),
];

/// The subcommands of `LATENCY`.
static LATENCY: &[Spec] = &[
    server(
        "doctor",
        2,
        MANAGE_ANY_TIME,
        "2.8.13",
        "O(1)",
        "Returns a human-readable latency analysis report.",
    )
    .tips("nondeterministic_output request_policy:all_nodes response_policy:special"),
    server("graph", 3, MANAGE_ANY_TIME, "2.8.13", "O(1)", "Returns a latency graph for an event.")
        .syntax("event")
        .tips("nondeterministic_output request_policy:all_nodes response_policy:special"),
    server("help", 2, STALE, "2.8.13", "O(1)", HELP),
    server(
        "histogram",
        -2,
        MANAGE_ANY_TIME,
        "7.0.0",
        "O(N) where N is the number of commands with latency information being retrieved.",
        "Returns the cumulative distribution of latencies of a subset or all commands.",
    )
    .syntax("[command...]")
    .tips("nondeterministic_output request_policy:all_nodes response_policy:special"),
    server(
        "history",
        3,
        MANAGE_ANY_TIME,
        "2.8.13",
        "O(1)",
        "Returns timestamp-latency samples for an event.",
    )
    .syntax("event")
    .tips("nondeterministic_output request_policy:all_nodes response_policy:special"),
    server(
        "latest",
        2,
        MANAGE_ANY_TIME,
        "2.8.13",
        "O(1)",
        "Returns the latest latency samples for all events.",
    )
    .tips("nondeterministic_output request_policy:all_nodes response_policy:special"),
    server("reset", -2, MANAGE_ANY_TIME, "2.8.13", "O(1)", "Resets the latency data for one or more events.")
        .syntax("[event...]")
        .tips("request_policy:all_nodes response_policy:agg_sum"),
];

/// The subcommands of `MEMORY`.
static MEMORY: &[Spec] = &[
    server("doctor", 2, NONE, "4.0.0", "O(1)", "Outputs a memory problems report.")
        .tips("nondeterministic_output request_policy:all_shards response_policy:special"),
    server("help", 2, STALE, "4.0.0", "O(1)", HELP),
    server(
        "malloc-stats",
        2,
        NONE,
        "4.0.0",
        "Depends on how much memory is allocated, could be slow",
        "Returns the allocator statistics.",
    )
    .tips("nondeterministic_output request_policy:all_shards response_policy:special"),
    server(
        "purge",
        2,
        NONE,
        "4.0.0",
        "Depends on how much memory is allocated, could be slow",
        "Asks the allocator to release memory.",
    )
    .tips("request_policy:all_shards response_policy:all_succeeded"),
    server("stats", 2, NONE, "4.0.0", "O(1)", "Returns details about memory usage.")
        .tips("nondeterministic_output request_policy:all_shards response_policy:special"),
    Spec::read("usage", -3, Group::Server, usage::usage)
        .keys(Keys::Range { first: 2, last: 2, step: 1 })
        .with(NONE, "4.0.0", "O(N) where N is the number of samples.", "Estimates the memory usage of a key.")
        .syntax("key [SAMPLES count]")
        .key("RO"),
];

/// The subcommands of `MODULE`.
static MODULE: &[Spec] = &[
    server("help", 2, STALE, "5.0.0", "O(1)", HELP),
    server(
        "list",
        2,
        MANAGE,
        "4.0.0",
        "O(N) where N is the number of loaded modules.",
        "Returns all loaded modules.",
    )
    .tips("nondeterministic_output_order"),
    server("load", -3, MANAGE, "4.0.0", "O(1)", "Loads a module.")
        .syntax("path [arg...]")
        .flags(Flags::NO_ASYNC_LOADING),
    server("loadex", -3, MANAGE, "7.0.0", "O(1)", "Loads a module using extended parameters.")
        .syntax("path [CONFIG configs(name value)]... [ARGS args...]")
        .flags(Flags::NO_ASYNC_LOADING),
    server("unload", 3, MANAGE, "4.0.0", "O(1)", "Unloads a module.")
        .syntax("name")
        .flags(Flags::NO_ASYNC_LOADING),
];

/// The subcommands of `SLOWLOG`.
static SLOWLOG: &[Spec] = &[
    server(
        "get",
        -2,
        ADMIN.or(STALE),
        "2.2.12",
        "O(N) where N is the number of entries returned",
        "Returns the slow log's entries.",
    )
    .syntax("[count]")
    .tips("request_policy:all_nodes nondeterministic_output")
    .history(&[("4.0.0", "Added client IP address, port and name to the reply.")]),
    server("help", 2, STALE, "6.2.0", "O(1)", "Show helpful text about the different subcommands"),
    server("len", 2, ADMIN.or(STALE), "2.2.12", "O(1)", "Returns the number of entries in the slow log.")
        .tips("request_policy:all_nodes response_policy:agg_sum nondeterministic_output"),
    server(
        "reset",
        2,
        ADMIN.or(STALE),
        "2.2.12",
        "O(N) where N is the number of entries in the slowlog",
        "Clears all entries from the slow log.",
    )
    .tips("request_policy:all_nodes response_policy:all_succeeded"),
];

const fn server(
    name: &'static str,
    arity: i16,
    flags: Flags,
    since: &'static str,
    complexity: &'static str,
    summary: &'static str,
) -> Spec {
    Spec::front(name, arity, Group::Server, flags).with(NONE, since, complexity, summary)
}
