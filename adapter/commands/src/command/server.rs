//! Connection, server and cluster commands. The proxy implements them; they are declared here so that there is a single
//! command table. `DBSIZE` and `raft.keyspace` read the storage and are implemented here.

use super::wrappers;
use crate::command::generic::keys_of_migrate;
use crate::command::{Call, Flags, Group, Handler, InnerCall, Keys, Spec, arg, resolve};
use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::keyspace::Keyspace;
pub(super) use adapter_api::version::WITH_MIGRATE;

/// Fast commands that are allowed at any time.
const QUICK: Flags = Flags::LOADING.or(Flags::STALE).or(Flags::FAST);
/// As [`QUICK`], and not for scripts.
const SESSION: Flags = QUICK.or(Flags::NOSCRIPT).or(Flags::ALLOW_BUSY);
/// Subcommands that inspect the server: allowed at any time, but not in scripts.
const INSPECT: Flags = Flags::NOSCRIPT.or(Flags::LOADING).or(Flags::STALE);
/// As [`INSPECT`], for administrators.
const MANAGE: Flags = INSPECT.or(Flags::ADMIN).or(Flags::DANGEROUS);
/// Subcommands about the command table.
const TABLE: Flags = Flags::LOADING.or(Flags::STALE);

/// The commands of this group.
pub(crate) static COMMANDS: &[Spec] = &[
    // Connection.
    connection("auth", -2, SESSION.or(Flags::NO_AUTH), "1.0.0", "Authenticates the connection.")
        .costs("O(N) where N is the number of passwords defined for the user")
        .syntax("[username@6.0.0] password")
        .history(&[("6.0.0", "Added ACL style (username and password).")]),
    Spec {
        subcommands: CLIENT,
        ..connection("client", -2, Flags::NONE, "2.4.0", "A container for client connection commands.")
    }
    .costs("Depends on subcommand."),
    connection("echo", 2, QUICK, "1.0.0", "Returns the given string.").syntax("message"),
    connection("hello", -1, SESSION.or(Flags::NO_AUTH), "6.0.0", "Handshakes with the Redis server.")
        .syntax("[arguments(protover:integer [AUTH(username password)] [SETNAME clientname])]")
        .history(&[(
            "6.2.0",
            "`protover` made optional; when called without arguments the command reports the current \
             connection's context.",
        )]),
    connection("ping", -1, Flags::FAST, "1.0.0", "Returns the server's liveliness response.")
        .syntax("[message]")
        .tips("request_policy:all_shards response_policy:all_succeeded"),
    connection("quit", -1, SESSION.or(Flags::NO_AUTH), "1.0.0", "Closes the connection.")
        .deprecated("7.2.0", "just closing the connection"),
    connection("reset", 1, SESSION.or(Flags::NO_AUTH), "6.2.0", "Resets the connection."),
    connection("select", 2, QUICK, "1.0.0", "Changes the selected database.").syntax("index"),
    waits(
        "wait",
        3,
        Flags::NONE,
        "3.0.0",
        "Blocks until the asynchronous replication of all preceding write commands sent by the \
         connection is completed.",
    )
    .syntax("numreplicas timeout:integer")
    .tips("request_policy:all_shards response_policy:agg_min"),
    waits(
        "waitaof",
        4,
        Flags::NONE,
        "7.2.0",
        "Blocks until all of the preceding write commands sent by the connection are written to \
         the append-only file of the master and/or replicas.",
    )
    .syntax("numlocal:integer numreplicas timeout:integer")
    .tips("request_policy:all_shards response_policy:agg_min"),
    // Transactions.
    Spec::front("discard", 1, Group::Transactions, SESSION).with(
        Flags::NONE,
        "2.0.0",
        "O(N), when N is the number of queued commands",
        "Discards a transaction.",
    ),
    Spec::front("exec", 1, Group::Transactions, INSPECT.or(Flags::SKIP_SLOWLOG)).with(
        Flags::NONE,
        "1.2.0",
        "Depends on commands in the transaction",
        "Executes all commands in a transaction.",
    ),
    Spec::front("multi", 1, Group::Transactions, SESSION).with(
        Flags::NONE,
        "1.2.0",
        "O(1)",
        "Starts a transaction.",
    ),
    Spec::front("unwatch", 1, Group::Transactions, SESSION).with(
        Flags::NONE,
        "2.2.0",
        "O(1)",
        "Forgets about watched keys of a transaction.",
    ),
    Spec::front("watch", -2, Group::Transactions, SESSION)
        .keys(Keys::ALL)
        .with(
            Flags::NONE,
            "2.2.0",
            "O(1) for every key.",
            "Monitors changes to keys to determine the execution of a transaction.",
        )
        .syntax("key...")
        .key("RO"),
    // Keys.
    Spec::front("migrate", -6, Group::Generic, Flags::WRITE.or(Flags::MOVABLE_KEYS))
        .keys(Keys::Found(keys_of_migrate))
        .brought_by(WITH_MIGRATE)
        .with(
            Flags::DANGEROUS,
            "2.6.0",
            "This command actually executes a DUMP+DEL in the source instance, and a RESTORE in the target instance. \
             See the pages of these commands for time complexity. Also an O(N) data transfer between the two instances \
             is performed.",
            "Atomically transfers a key from one Redis instance to another.",
        )
        .syntax(
            "host port:integer key-selector(key | empty-string=) destination-db:integer timeout:integer \
             [COPY@3.0.0] [REPLACE@3.0.0] \
             [authentication(AUTH auth/password@4.0.7 | AUTH2 auth2(username password)@6.0.0)] \
             [KEYS keys:key/key...@3.0.6]",
        )
        .key_at(3, 0, "RW access delete")
        .all_behind("KEYS", -2, "RW access delete incomplete")
        .tips("nondeterministic_output")
        .history(&[
            ("3.0.0", "Added the `COPY` and `REPLACE` options."),
            ("3.0.6", "Added the `KEYS` option."),
            ("4.0.7", "Added the `AUTH` option."),
            ("6.0.0", "Added the `AUTH2` option."),
        ]),
    // Server.
    Spec {
        subcommands: COMMAND,
        ..server("command", -1, TABLE, "2.8.13", "Returns detailed information about all commands.")
    }
    .costs("O(N) where N is the total number of Redis commands")
    .tips("nondeterministic_output_order").in_categories("@connection"),
    Spec {
        subcommands: CONFIG,
        ..server("config", -2, Flags::NONE, "2.0.0", "A container for server configuration commands.")
    }
    .costs("Depends on subcommand."),
    Spec::read("dbsize", 1, Group::Server, dbsize)
        .keys(Keys::None)
        .with(Flags::FAST, "1.0.0", "O(1)", "Returns the number of keys in the database.")
        .tips("request_policy:all_shards response_policy:agg_sum").in_categories("@keyspace"),
    server(
        "info",
        -1,
        TABLE.or(Flags::DANGEROUS),
        "1.0.0",
        "Returns information and statistics about the server.",
    )
    .syntax("[section...]")
    .tips("nondeterministic_output request_policy:all_shards response_policy:special")
    .history(&[("7.0.0", "Added support for taking multiple section arguments.")]),
    server("time", 1, QUICK, "2.6.0", "Returns the server time.").tips("nondeterministic_output"),
    // The cluster.
    Spec::read("raft.keyspace", 1, Group::Server, keyspace).keys(Keys::None).with(
        Flags::FAST.or(Flags::INTERNAL),
        "7.2.0",
        "O(1)",
        "Returns for each database the number of keys and how many of them have a deadline, for INFO.",
    ),
    Spec {
        subcommands: RAFT_CLUSTER,
        ..server("raft.cluster", -2, Flags::NONE, "7.2.0", "A container for commands that create, join or upgrade a cluster.")
    },
    Spec {
        subcommands: RAFT_NODE,
        ..Spec::front("raft.node", -2, Group::Cluster, Flags::NONE).with(
            Flags::NONE,
            "7.2.0",
            "Depends on subcommand.",
            "A container for membership commands.",
        )
    },
    Spec::front("raft.transfer_leader", -1, Group::Cluster, MANAGE).with(
        Flags::NONE,
        "7.2.0",
        "O(1)",
        "Transfers leadership to the given node, or to the most up-to-date follower.",
    ).syntax("[node-id:integer]"),
    Spec::front("raft.status", -1, Group::Cluster, TABLE).with(
        Flags::NONE,
        "7.2.0",
        "O(N) where N is the number of nodes",
        "Returns the status of all members as JSON.",
    ).syntax("[report(CONDITIONS | ADOPTION)]"),
    Spec::front("raft.help", 1, Group::Cluster, TABLE).with(
        Flags::NONE,
        "7.2.0",
        "O(1)",
        "Lists the RAFT.* commands with their summaries.",
    ),
    Spec::front("raft.backend", 1, Group::Cluster, TABLE).with(
        Flags::NONE,
        "7.2.0",
        "O(1)",
        "Returns the kind, state and limits of this node's storage.",
    ),
    Spec::front("raft.digest", -1, Group::Cluster, TABLE).with(
        Flags::NONE,
        "7.2.0",
        "O(N) where N is the size of the data",
        "Returns the log index this node has applied, or waits for one, and the digest of its data there.",
    ).syntax("[AT index]"),
    level("raft.consistency", -1, QUICK, "7.2.0", "Sets or returns the connection's read consistency level.").syntax("[options(level [milliseconds])]"),
    Spec::front(READ, -3, Group::Cluster, Flags::READONLY).keys(Keys::Found(wrappers::keys)).with(
        Flags::MOVABLE_KEYS,
        "7.2.0",
        "Depends on the command.",
        "Runs a read command at the given consistency level.",
    ).syntax("level [MAXLAG milliseconds] command [arg...]"),
    level("raft.token", 1, QUICK, "7.2.0", "Returns the position in the log that the connection has seen."),
    level(
        "raft.wait",
        3,
        Flags::NOSCRIPT,
        "7.2.0",
        "Waits until this node has applied a position in the log.",
    ).syntax("token:integer milliseconds"),
    level(
        "readonly",
        1,
        QUICK,
        "3.0.0",
        "Enables read-only queries for a connection to a Redis Cluster replica node.",
    ).in_categories("@connection"),
    level(
        "readwrite",
        1,
        QUICK,
        "3.0.0",
        "Enables read-write queries for a connection to a Redis Cluster replica node.",
    ).in_categories("@connection"),
    Spec {
        subcommands: SNAPSHOT,
        ..Spec::front("raft.snapshot", -2, Group::Cluster, Flags::NONE).with(
            Flags::NONE,
            "7.2.0",
            "Depends on subcommand.",
            "A container for snapshot and backup commands.",
        )
    },
];

/// `RAFT.SNAPSHOT`.
static SNAPSHOT: &[Spec] = &[
    cluster(
        "begin",
        2,
        "O(N) where N is the size of the data",
        "Begins a snapshot of all data as it is now.",
    ),
    cluster(
        "create",
        2,
        "O(N) where N is the size of the data",
        "Takes a snapshot so that the log can be purged, and returns the index that it will reach.",
    ),
    cluster("end", 3, "O(1)", "Discards a snapshot.").syntax("name"),
    Spec::front("help", 2, Group::Cluster, TABLE).with(
        Flags::NONE,
        "7.2.0",
        "O(1)",
        "Returns helpful text about the different subcommands.",
    ),
    cluster("read", 5, "O(N) where N is the length of the piece", "Returns a chunk of a snapshot.")
        .syntax("name offset length:integer"),
];

/// `RAFT.NODE`.
static RAFT_NODE: &[Spec] = &[
    cluster("add", -4, "O(1)", "Adds a node, which becomes a voter when it has caught up.")
        .syntax("node-id:integer address [FORCE]"),
    cluster(
        "compact",
        2,
        "O(N) where N is the size of the data",
        "Frees this node's disk space of deleted data.",
    )
    .brought_by(7),
    cluster("demote", -3, "O(1)", "Demotes a voter to a learner.").syntax("node-id:integer [FORCE]"),
    cluster(
        "detach",
        -2,
        "O(N) where N is the size of the data",
        "Makes this node's Kiwi usable on its own, and stops using it.",
    )
    .syntax("[drain-seconds:integer]"),
    Spec::front("help", 2, Group::Cluster, TABLE).with(
        Flags::NONE,
        "7.2.0",
        "O(1)",
        "Returns helpful text about the different subcommands.",
    ),
    Spec::front("list", 2, Group::Cluster, INSPECT).with(
        Flags::NONE,
        "7.2.0",
        "O(N) where N is the number of nodes",
        "Returns the members and their status.",
    ),
    cluster("promote", 3, "O(1)", "Promotes a learner to a voter when it has caught up.")
        .syntax("node-id:integer"),
    cluster(
        "rebuild",
        3,
        "O(N) where N is the size of the data",
        "Replaces this node's data with that of another member.",
    )
    .syntax("source-id:integer")
    .brought_by(6),
    cluster("remove", -3, "O(1)", "Removes a node from the cluster permanently.")
        .syntax("node-id:integer [FORCE]"),
    cluster("replace", -5, "O(1)", "Replaces a node with a new one when that has caught up.")
        .syntax("node-id:integer new-id:integer address [FORCE]"),
    cluster("void", -3, "O(N) where N is the size of the entry", "Voids a command that no member can apply.")
        .syntax("position [FORCE]")
        .brought_by(7),
];

/// `RAFT.CLUSTER`.
static RAFT_CLUSTER: &[Spec] = &[
    server("help", 2, TABLE, "7.2.0", "Returns helpful text about the different subcommands."),
    server("init", -2, MANAGE, "7.2.0", "Creates a cluster; with ADOPT, from the storage's existing data.")
        .syntax(
            "[options(cluster-id | ADOPT | adopt-abort(ADOPT ABORT) | adopt-dryrun(ADOPT DRYRUN) | \
             adopt-pause(ADOPT MAXPAUSE milliseconds:integer))]",
        ),
    server("join", -3, MANAGE, "7.2.0", "Joins a cluster through the first node that admits this one.")
        .syntax("address..."),
    server("leave", -2, MANAGE, "7.2.0", "Removes this node from its cluster.").syntax("[FORCE]"),
    server("readonly", 3, MANAGE, "7.2.0", "Closes the cluster to writes, or opens it again.")
        .syntax("mode(ON | OFF)")
        .brought_by(7),
    server(
        "version",
        -2,
        MANAGE,
        "7.2.0",
        "Returns the cluster version; with FINALIZE, raises it to the newest that all members support.",
    )
    .syntax("[FINALIZE]"),
];

/// `CLIENT`.
static CLIENT: &[Spec] = &[
    connection(
        "caching",
        3,
        INSPECT,
        "6.0.0",
        "Instructs the server whether to track the keys in the next request.",
    )
    .syntax("mode(YES | NO)"),
    connection("getname", 2, INSPECT, "2.6.9", "Returns the name of the connection."),
    connection(
        "getredir",
        2,
        INSPECT,
        "6.0.0",
        "Returns the client ID to which the connection's tracking notifications are redirected.",
    ),
    connection("help", 2, TABLE, "5.0.0", "Returns helpful text about the different subcommands."),
    connection("id", 2, INSPECT, "5.0.0", "Returns the unique client ID of the connection."),
    connection("info", 2, INSPECT, "6.2.0", "Returns information about the connection.")
        .tips("nondeterministic_output"),
    connection("kill", -3, MANAGE, "2.4.0", "Terminates open connections.")
        .costs("O(N) where N is the number of client connections")
        .syntax(
            "filter(old-format/ip:port!2.8.12 | new-format([ID client-id@2.8.12] | [TYPE \
             client-type(NORMAL | MASTER@3.2.0 | SLAVE | REPLICA@5.0.0 | PUBSUB)@2.8.12] | [USER \
             username] | [ADDR addr/ip:port] | [LADDR laddr/ip:port@6.2.0] | [SKIPME(YES | NO)] | \
             [MAXAGE maxage:integer@7.4.0])...)",
        )
        .history(&[
            ("2.8.12", "Added new filter format."),
            ("2.8.12", "`ID` option."),
            ("3.2.0", "Added `master` type in for `TYPE` option."),
            (
                "5.0.0",
                "Replaced `slave` `TYPE` with `replica`. `slave` still supported for backward \
                 compatibility.",
            ),
            ("6.2.0", "`LADDR` option."),
            ("7.4.0", "`MAXAGE` option."),
        ]),
    connection("list", -2, MANAGE, "2.4.0", "Lists open connections.")
        .costs("O(N) where N is the number of client connections")
        .syntax("[TYPE client-type(NORMAL | MASTER | REPLICA | PUBSUB)@5.0.0] [ID client-id...@6.2.0]")
        .tips("nondeterministic_output")
        .history(&[
            ("2.8.12", "Added unique client `id` field."),
            ("5.0.0", "Added optional `TYPE` filter."),
            ("6.0.0", "Added `user` field."),
            (
                "6.2.0",
                "Added `argv-mem`, `tot-mem`, `laddr` and `redir` fields and the optional `ID` filter.",
            ),
            ("7.0.0", "Added `resp`, `multi-mem`, `rbs` and `rbp` fields."),
            ("7.0.3", "Added `ssub` field."),
        ]),
    connection("no-evict", 3, MANAGE, "7.0.0", "Sets the client eviction mode of the connection.")
        .syntax("enabled(ON | OFF)"),
    connection(
        "no-touch",
        3,
        INSPECT,
        "7.2.0",
        "Controls whether commands sent by the client affect the LRU/LFU of accessed keys.",
    )
    .syntax("enabled(ON | OFF)"),
    connection("pause", -3, MANAGE, "3.0.0", "Suspends commands processing.")
        .syntax("timeout:integer [mode(WRITE | ALL)@6.2.0]")
        .history(&[("6.2.0", "`CLIENT PAUSE WRITE` mode added along with the `mode` option.")]),
    connection("reply", 3, INSPECT, "3.2.0", "Instructs the server whether to reply to commands.")
        .syntax("action(ON | OFF | SKIP)"),
    connection("setinfo", 4, INSPECT, "7.2.0", "Sets information specific to the client or connection.")
        .syntax("attr(LIB-NAME libname | LIB-VER libver)")
        .tips("request_policy:all_nodes response_policy:all_succeeded"),
    connection("setname", 3, INSPECT, "2.6.9", "Sets the connection name.")
        .syntax("connection-name")
        .tips("request_policy:all_nodes response_policy:all_succeeded"),
    connection(
        "tracking",
        -3,
        INSPECT,
        "6.0.0",
        "Controls server-assisted client-side caching for the connection.",
    )
    .costs("O(1). Some options may introduce additional complexity.")
    .syntax(
        "status(ON | OFF) [REDIRECT client-id] [PREFIX prefix]... [BCAST] [OPTIN] [OPTOUT] \
         [NOLOOP]",
    ),
    connection(
        "trackinginfo",
        2,
        INSPECT,
        "6.2.0",
        "Returns information about server-assisted client-side caching for the connection.",
    ),
    connection(
        "unblock",
        -3,
        MANAGE,
        "5.0.0",
        "Unblocks a client blocked by a blocking command from a different connection.",
    )
    .costs("O(log N) where N is the number of client connections")
    .syntax("client-id [unblock-type(TIMEOUT | ERROR)]"),
    connection("unpause", 2, MANAGE, "6.2.0", "Resumes processing commands from paused clients.")
        .costs("O(N) Where N is the number of paused clients"),
];

/// `COMMAND`.
static COMMAND: &[Spec] = &[
    server("count", 2, TABLE, "2.8.13", "Returns a count of commands.").in_categories("@connection"),
    server(
        "docs",
        -2,
        TABLE,
        "7.0.0",
        "Returns documentary information about one, multiple or all commands.",
    )
    .costs("O(N) where N is the number of commands to look up")
    .syntax("[command-name...]")
    .tips("nondeterministic_output_order")
    .in_categories("@connection"),
    server("getkeys", -3, TABLE, "2.8.13", "Extracts the key names from an arbitrary command.")
        .costs("O(N) where N is the number of arguments to the command")
        .syntax("command [arg...]")
        .in_categories("@connection"),
    server(
        "getkeysandflags",
        -3,
        TABLE,
        "7.0.0",
        "Extracts the key names and access flags for an arbitrary command.",
    )
    .costs("O(N) where N is the number of arguments to the command")
    .syntax("command [arg...]")
    .in_categories("@connection"),
    server("help", 2, TABLE, "5.0.0", "Returns helpful text about the different subcommands.")
        .in_categories("@connection"),
    server("info", -2, TABLE, "2.8.13", "Returns information about one, multiple or all commands.")
        .costs("O(N) where N is the number of commands to look up")
        .syntax("[command-name...]")
        .tips("nondeterministic_output_order")
        .history(&[("7.0.0", "Allowed to be called with no argument to get info on all commands.")])
        .in_categories("@connection"),
    server("list", -2, TABLE, "7.0.0", "Returns a list of command names.")
        .costs("O(N) where N is the total number of Redis commands")
        .syntax("[FILTERBY(MODULE module-name | ACLCAT category | PATTERN pattern)]")
        .tips("nondeterministic_output_order")
        .in_categories("@connection"),
];

/// `CONFIG`.
static CONFIG: &[Spec] = &[
    server("get", -3, MANAGE, "2.0.0", "Returns the effective values of configuration parameters.")
        .costs("O(N) when N is the number of configuration parameters provided")
        .syntax("parameter...")
        .history(&[("7.0.0", "Added the ability to pass multiple pattern parameters in one call")]),
    server("help", 2, TABLE, "5.0.0", "Returns helpful text about the different subcommands."),
    server("resetstat", 2, MANAGE, "2.0.0", "Resets the server's statistics.")
        .tips("request_policy:all_nodes response_policy:all_succeeded"),
    server("rewrite", 2, MANAGE, "2.8.0", "Persists the effective configuration to file.")
        .tips("request_policy:all_nodes response_policy:all_succeeded"),
    server("set", -4, MANAGE, "2.0.0", "Sets configuration parameters in-flight.")
        .costs("O(N) when N is the number of configuration parameters provided")
        .syntax("data(parameter value)...")
        .tips("request_policy:all_nodes response_policy:all_succeeded")
        .history(&[("7.0.0", "Added the ability to set multiple parameters in one call.")]),
];

const fn connection(
    name: &'static str,
    arity: i16,
    flags: Flags,
    since: &'static str,
    summary: &'static str,
) -> Spec {
    Spec::front(name, arity, Group::Connection, flags).with(Flags::NONE, since, "O(1)", summary)
}

/// `WAIT` and `WAITAOF` are in the generic documentation group, but in the ACL category `@connection`.
const fn waits(
    name: &'static str,
    arity: i16,
    flags: Flags,
    since: &'static str,
    summary: &'static str,
) -> Spec {
    Spec::front(name, arity, Group::Generic, flags)
        .with(Flags::NONE, since, "O(1)", summary)
        .in_categories("@connection")
}

const fn level(
    name: &'static str,
    arity: i16,
    flags: Flags,
    since: &'static str,
    summary: &'static str,
) -> Spec {
    Spec::front(name, arity, Group::Cluster, flags).with(Flags::NONE, since, "O(1)", summary)
}

const fn cluster(name: &'static str, arity: i16, complexity: &'static str, summary: &'static str) -> Spec {
    Spec::front(name, arity, Group::Cluster, MANAGE).with(Flags::NONE, "7.2.0", complexity, summary)
}

const fn server(
    name: &'static str,
    arity: i16,
    flags: Flags,
    since: &'static str,
    summary: &'static str,
) -> Spec {
    Spec::front(name, arity, Group::Server, flags).with(Flags::NONE, since, "O(1)", summary)
}

/// The command that runs a read at a given consistency level.
pub const READ: &str = "raft.read";

/// The inner call of `RAFT.READ level [MAXLAG ms] command …`, and its argument index.
pub(super) fn call_of_read<'a, 'b>(args: &'a [&'b [u8]]) -> Option<(usize, InnerCall<'a, 'b>)> {
    let before = if args.get(2).is_some_and(|arg| arg::is(arg, "maxlag")) { 4 } else { 2 };
    let inner = args.get(before..)?;
    let spec = resolve(inner).ok()?;
    // Commands that the proxy serves, including `RAFT.READ` itself, cannot be nested.
    (!matches!(spec.handler, Handler::Front)).then_some((before, (spec, inner)))
}

fn dbsize(keyspace: &dyn Keyspace, _call: &Call<'_>) -> Outcome<Reply> {
    Ok(Reply::count(keyspace.key_count()?))
}

/// For each non-empty database, including internal ones: its number, its key count and its count of keys with a TTL.
fn keyspace(keyspace: &dyn Keyspace, _call: &Call<'_>) -> Outcome<Reply> {
    let sizes = keyspace.database_sizes()?;
    let shown = sizes
        .iter()
        .map(|size| Reply::Array([size.database.into(), size.keys, size.deadlines].map(Reply::count).into()));
    Ok(Reply::Array(shown.collect()))
}
