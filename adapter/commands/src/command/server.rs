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

const SHARDS_COST: &str = "O(N) where N is the number of shards";
const MEMBERS_COST: &str = "O(N) where N is the number of members";
const DATA_COST: &str = "O(N) where N is the size of the data";

/// The commands of this group.
pub(crate) static COMMANDS: &[Spec] = &[
    // Connection.
    Spec::front("auth", -2, Group::Connection, SESSION.or(Flags::NO_AUTH))
        .doc("1.0.0", "Authenticates the connection.")
        .costs("O(N) where N is the number of passwords defined for the user")
        .syntax("[username@6.0.0] password")
        .history(&[("6.0.0", "Added ACL style (username and password).")]),
    Spec::container("client", Group::Connection, CLIENT)
        .doc("2.4.0", "A container for client connection commands."),
    Spec::front("echo", 2, Group::Connection, QUICK)
        .doc("1.0.0", "Returns the given string.")
        .syntax("message"),
    Spec::front("hello", -1, Group::Connection, SESSION.or(Flags::NO_AUTH))
        .doc("6.0.0", "Handshakes with the Redis server.")
        .syntax("[arguments(protover:integer [AUTH(username password)] [SETNAME clientname])]")
        .history(&[(
            "6.2.0",
            "`protover` made optional; when called without arguments the command reports the current \
             connection's context.",
        )]),
    Spec::front("ping", -1, Group::Connection, Flags::FAST)
        .doc("1.0.0", "Returns the server's liveliness response.")
        .syntax("[message]")
        .tips("request_policy:all_shards response_policy:all_succeeded"),
    Spec::front("quit", -1, Group::Connection, SESSION.or(Flags::NO_AUTH))
        .doc("1.0.0", "Closes the connection.")
        .deprecated("7.2.0", "just closing the connection"),
    Spec::front("reset", 1, Group::Connection, SESSION.or(Flags::NO_AUTH))
        .doc("6.2.0", "Resets the connection."),
    Spec::front("select", 2, Group::Connection, QUICK)
        .doc("1.0.0", "Changes the selected database.")
        .syntax("index"),
    // `WAIT` and `WAITAOF` are in the generic documentation group, but in the ACL category `@connection`.
    Spec::front("wait", 3, Group::Generic, Flags::NONE)
        .doc(
            "3.0.0",
            "Blocks until the asynchronous replication of all preceding write commands sent by the \
             connection is completed.",
        )
        .syntax("numreplicas timeout:integer")
        .tips("request_policy:all_shards response_policy:agg_min")
        .in_categories("@connection"),
    Spec::front("waitaof", 4, Group::Generic, Flags::NONE)
        .doc(
            "7.2.0",
            "Blocks until all of the preceding write commands sent by the connection are written to \
             the append-only file of the master and/or replicas.",
        )
        .syntax("numlocal:integer numreplicas timeout:integer")
        .tips("request_policy:all_shards response_policy:agg_min")
        .in_categories("@connection"),
    // Transactions.
    Spec::front("discard", 1, Group::Transactions, SESSION)
        .doc("2.0.0", "Discards a transaction.")
        .costs("O(N), when N is the number of queued commands"),
    Spec::front("exec", 1, Group::Transactions, INSPECT.or(Flags::SKIP_SLOWLOG))
        .doc("1.2.0", "Executes all commands in a transaction.")
        .costs("Depends on commands in the transaction"),
    Spec::front("multi", 1, Group::Transactions, SESSION).doc("1.2.0", "Starts a transaction."),
    Spec::front("unwatch", 1, Group::Transactions, SESSION)
        .doc("2.2.0", "Forgets about watched keys of a transaction."),
    Spec::front("watch", -2, Group::Transactions, SESSION)
        .keys(Keys::ALL)
        .doc("2.2.0", "Monitors changes to keys to determine the execution of a transaction.")
        .costs("O(1) for every key.")
        .syntax("key...")
        .key("RO"),
    // Keys.
    Spec::front("migrate", -6, Group::Generic, Flags::WRITE.or(Flags::MOVABLE_KEYS).or(Flags::DANGEROUS))
        .keys(Keys::Found(keys_of_migrate))
        .brought_by(WITH_MIGRATE)
        .doc("2.6.0", "Atomically transfers a key from one Redis instance to another.")
        .costs(
            "This command actually executes a DUMP+DEL in the source instance, and a RESTORE in the \
             target instance. See the pages of these commands for time complexity. Also an O(N) data \
             transfer between the two instances is performed.",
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
    Spec { subcommands: COMMAND, ..Spec::front("command", -1, Group::Server, TABLE) }
        .doc("2.8.13", "Returns detailed information about all commands.")
        .costs("O(N) where N is the total number of Redis commands")
        .tips("nondeterministic_output_order")
        .in_categories("@connection"),
    Spec::container("config", Group::Server, CONFIG)
        .doc("2.0.0", "A container for server configuration commands."),
    Spec::read("dbsize", 1, Group::Server, dbsize)
        .keys(Keys::None)
        .with(Flags::FAST, "1.0.0", "O(1)", "Returns the number of keys in the database.")
        .tips("request_policy:all_shards response_policy:agg_sum")
        .in_categories("@keyspace"),
    Spec::front("info", -1, Group::Server, TABLE.or(Flags::DANGEROUS))
        .doc("1.0.0", "Returns information and statistics about the server.")
        .syntax("[section...]")
        .tips("nondeterministic_output request_policy:all_shards response_policy:special")
        .history(&[("7.0.0", "Added support for taking multiple section arguments.")]),
    Spec::front("time", 1, Group::Server, QUICK)
        .doc("2.6.0", "Returns the server time.")
        .tips("nondeterministic_output"),
    // The cluster.
    Spec::read("raft.keyspace", 1, Group::Server, keyspace).keys(Keys::None).with(
        Flags::FAST.or(Flags::INTERNAL),
        "7.2.0",
        "O(1)",
        "Returns for each database the number of keys and how many of them have a deadline, for INFO.",
    ),
    Spec { subcommands: RAFT_CLUSTER, ..Spec::front("raft.cluster", -2, Group::Server, Flags::NONE) }
        .doc("7.2.0", "A container for commands that create, join or upgrade a cluster."),
    Spec::container("raft.node", Group::Cluster, RAFT_NODE)
        .doc("7.2.0", "A container for membership commands."),
    Spec::front("raft.transfer_leader", -1, Group::Cluster, MANAGE)
        .doc("7.2.0", "Transfers leadership to the given node, or to the most up-to-date follower.")
        .syntax("[node-id:integer]"),
    Spec::front("raft.status", -1, Group::Cluster, TABLE)
        .doc("7.2.0", "Returns the status of all members as JSON.")
        .costs("O(N) where N is the number of nodes")
        .syntax("[report(CONDITIONS | ADOPTION)]"),
    Spec::front("raft.help", 1, Group::Cluster, TABLE)
        .doc("7.2.0", "Lists the RAFT.* commands with their summaries."),
    Spec::front("raft.backend", 1, Group::Cluster, TABLE)
        .doc("7.2.0", "Returns the kind, state and limits of this node's storage."),
    Spec::front("raft.digest", -1, Group::Cluster, TABLE)
        .doc(
            "7.2.0",
            "Returns the log index this node has applied, or waits for one, and the digest of its data \
             there.",
        )
        .costs(DATA_COST)
        .syntax("[AT index]"),
    Spec::front("raft.consistency", -1, Group::Cluster, QUICK)
        .doc("7.2.0", "Sets or returns the connection's read consistency level.")
        .syntax("[options(level [milliseconds])]"),
    Spec::front(READ, -3, Group::Cluster, Flags::READONLY.or(Flags::MOVABLE_KEYS))
        .keys(Keys::Found(wrappers::keys))
        .doc("7.2.0", "Runs a read command at the given consistency level.")
        .costs("Depends on the command.")
        .syntax("level [MAXLAG milliseconds] command [arg...]"),
    Spec::front("raft.token", 1, Group::Cluster, QUICK)
        .doc("7.2.0", "Returns the position in the log that the connection has seen."),
    Spec::front("raft.wait", 3, Group::Cluster, Flags::NOSCRIPT)
        .doc("7.2.0", "Waits until this node has applied a position in the log.")
        .syntax("token:integer milliseconds"),
    Spec::front("readonly", 1, Group::Cluster, QUICK)
        .doc("3.0.0", "Enables read-only queries for a connection to a Redis Cluster replica node.")
        .in_categories("@connection"),
    Spec::front("readwrite", 1, Group::Cluster, QUICK)
        .doc("3.0.0", "Enables read-write queries for a connection to a Redis Cluster replica node.")
        .in_categories("@connection"),
    Spec::container("raft.shard", Group::Cluster, SHARD).doc("7.2.0", "A container for sharding commands."),
    Spec::container("raft.site", Group::Cluster, SITE).doc("7.2.0", "A container for commands about sites."),
    Spec::container("raft.config", Group::Cluster, CLUSTER_CONFIG)
        .doc("7.2.0", "A container for commands about the options of all nodes."),
    Spec::front("raft.slowlog", -1, Group::Cluster, MANAGE)
        .doc("7.2.0", "Returns the newest slow commands of all nodes as JSON.")
        .costs(MEMBERS_COST)
        .syntax("[count]"),
    Spec::container("raft.snapshot", Group::Cluster, SNAPSHOT)
        .doc("7.2.0", "A container for snapshot and backup commands."),
];

/// `RAFT.SHARD`.
static SHARD: &[Spec] = &[
    cluster("add", 3, "O(1)", "Adds an empty cluster as a shard without slots.").syntax("address"),
    cluster("cancel", 2, "O(1)", "Cancels the move of slots from this shard."),
    cluster("check", 3, "O(1)", "Finds the commands of this node's clients that a shard would refuse.")
        .syntax("action(START | STOP)"),
    cluster("claim", -2, SHARDS_COST, "Lets a restored shard serve the slots that no other shard has.")
        .syntax("[AT address]... [WITHOUT shard-id]... [FORCE]"),
    cluster("disable", 2, "O(1)", "Makes the only shard an ordinary cluster again."),
    cluster("enable", 2, "O(1)", "Makes the cluster the first shard, with all slots."),
    Spec::help(Group::Cluster, "7.2.0"),
    cluster("move", 4, DATA_COST, "Begins to move slots of this shard to another one.")
        .syntax("slots shard-id"),
    cluster("remove", 3, "O(1)", "Removes a shard that has no slots.").syntax("shard-id"),
    cluster("sizes", 2, DATA_COST, "Returns the keys and bytes in each slot of this shard as JSON."),
    Spec::front("status", -2, Group::Cluster, INSPECT)
        .doc("7.2.0", "Returns the shards, their slots and this shard's move as JSON.")
        .costs(SHARDS_COST)
        .syntax("[FULL]"),
    cluster("sync", 2, SHARDS_COST, "Copies this shard's users, functions and settings to the others."),
];

/// `RAFT.SITE`.
static SITE: &[Spec] = &[
    Spec::help(Group::Cluster, "7.2.0"),
    cluster("rejoin", 3, MEMBERS_COST, "Restarts the fenced nodes of a site as new members.").syntax("site"),
    Spec::front("status", 2, Group::Cluster, INSPECT)
        .doc("7.2.0", "Returns the sites with their nodes, roles and lag as JSON.")
        .costs(MEMBERS_COST),
    cluster("switch", 3, MEMBERS_COST, "Makes a site's nodes the voters, and the others learners.")
        .syntax("site"),
    cluster("takeover", -3, MEMBERS_COST, "Makes a site the active one without the consent of the other.")
        .syntax("site [CONFIRM index]"),
];

/// `RAFT.CONFIG`.
static CLUSTER_CONFIG: &[Spec] = &[
    cluster("get", 3, MEMBERS_COST, "Returns the matching options of all nodes as JSON.")
        .syntax("pattern:pattern"),
    Spec::help(Group::Cluster, "7.2.0"),
    cluster("set", 4, MEMBERS_COST, "Changes an option on all nodes, also across restarts.")
        .syntax("option value"),
];

/// `RAFT.SNAPSHOT`.
static SNAPSHOT: &[Spec] = &[
    cluster("begin", 2, DATA_COST, "Begins a snapshot of all data as it is now."),
    cluster(
        "create",
        2,
        DATA_COST,
        "Takes a snapshot so that the log can be purged, and returns the index that it will reach.",
    ),
    cluster("end", 3, "O(1)", "Discards a snapshot.").syntax("name"),
    Spec::help(Group::Cluster, "7.2.0"),
    cluster("read", 5, "O(N) where N is the length of the piece", "Returns a chunk of a snapshot.")
        .syntax("name offset length:integer"),
];

/// `RAFT.NODE`.
static RAFT_NODE: &[Spec] = &[
    cluster("add", -4, "O(1)", "Adds a node, which becomes a voter when it has caught up.")
        .syntax("node-id:integer address [FORCE]"),
    cluster("compact", 2, DATA_COST, "Frees this node's disk space of deleted data.").brought_by(7),
    cluster("demote", -3, "O(1)", "Demotes a voter to a learner.").syntax("node-id:integer [FORCE]"),
    cluster("detach", -2, DATA_COST, "Makes this node's Kiwi usable on its own, and stops using it.")
        .syntax("[drain-seconds:integer]"),
    Spec::help(Group::Cluster, "7.2.0"),
    Spec::front("list", 2, Group::Cluster, INSPECT)
        .doc("7.2.0", "Returns the members and their status.")
        .costs("O(N) where N is the number of nodes"),
    cluster("promote", 3, "O(1)", "Promotes a learner to a voter when it has caught up.")
        .syntax("node-id:integer"),
    cluster("rebuild", 3, DATA_COST, "Replaces this node's data with that of another member.")
        .syntax("source-id:integer")
        .brought_by(6),
    cluster("remove", -3, "O(1)", "Removes a node from the cluster permanently.")
        .syntax("node-id:integer [FORCE]"),
    cluster("replace", -5, "O(1)", "Replaces a node with a new one when that has caught up.")
        .syntax("node-id:integer new-id:integer address [FORCE]"),
    cluster("retry", 2, "O(1)", "Makes this parked node try its entry again.").brought_by(8),
    cluster("void", -3, "O(N) where N is the size of the entry", "Voids a command that no member can apply.")
        .syntax("position [FORCE]")
        .brought_by(7),
];

/// `RAFT.CLUSTER`.
static RAFT_CLUSTER: &[Spec] = &[
    Spec::help(Group::Server, "7.2.0"),
    Spec::front("init", -2, Group::Server, MANAGE)
        .doc("7.2.0", "Creates a cluster; with ADOPT, from the storage's existing data.")
        .syntax(
            "[options(cluster-id | ADOPT | adopt-abort(ADOPT ABORT) | adopt-dryrun(ADOPT DRYRUN) | \
             adopt-pause(ADOPT MAXPAUSE milliseconds:integer))]",
        ),
    Spec::front("join", -3, Group::Server, MANAGE)
        .doc("7.2.0", "Joins a cluster through the first node that admits this one.")
        .syntax("address..."),
    Spec::front("leave", -2, Group::Server, MANAGE)
        .doc("7.2.0", "Removes this node from its cluster.")
        .syntax("[FORCE]"),
    Spec::front("readonly", 3, Group::Server, MANAGE)
        .doc("7.2.0", "Closes the cluster to writes, or opens it again.")
        .syntax("mode(ON | OFF)")
        .brought_by(7),
    Spec::front("version", -2, Group::Server, MANAGE)
        .doc(
            "7.2.0",
            "Returns the cluster version; with FINALIZE, raises it to the newest that all members support.",
        )
        .syntax("[FINALIZE]"),
];

/// `CLIENT`.
static CLIENT: &[Spec] = &[
    Spec::front("caching", 3, Group::Connection, INSPECT)
        .doc("6.0.0", "Instructs the server whether to track the keys in the next request.")
        .syntax("mode(YES | NO)"),
    Spec::front("getname", 2, Group::Connection, INSPECT).doc("2.6.9", "Returns the name of the connection."),
    Spec::front("getredir", 2, Group::Connection, INSPECT).doc(
        "6.0.0",
        "Returns the client ID to which the connection's tracking notifications are redirected.",
    ),
    Spec::help(Group::Connection, "5.0.0"),
    Spec::front("id", 2, Group::Connection, INSPECT)
        .doc("5.0.0", "Returns the unique client ID of the connection."),
    Spec::front("info", 2, Group::Connection, INSPECT)
        .doc("6.2.0", "Returns information about the connection.")
        .tips("nondeterministic_output"),
    Spec::front("kill", -3, Group::Connection, MANAGE)
        .doc("2.4.0", "Terminates open connections.")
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
    Spec::front("list", -2, Group::Connection, MANAGE)
        .doc("2.4.0", "Lists open connections.")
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
    Spec::front("no-evict", 3, Group::Connection, MANAGE)
        .doc("7.0.0", "Sets the client eviction mode of the connection.")
        .syntax("enabled(ON | OFF)"),
    Spec::front("no-touch", 3, Group::Connection, INSPECT)
        .doc("7.2.0", "Controls whether commands sent by the client affect the LRU/LFU of accessed keys.")
        .syntax("enabled(ON | OFF)"),
    Spec::front("pause", -3, Group::Connection, MANAGE)
        .doc("3.0.0", "Suspends commands processing.")
        .syntax("timeout:integer [mode(WRITE | ALL)@6.2.0]")
        .history(&[("6.2.0", "`CLIENT PAUSE WRITE` mode added along with the `mode` option.")]),
    Spec::front("reply", 3, Group::Connection, INSPECT)
        .doc("3.2.0", "Instructs the server whether to reply to commands.")
        .syntax("action(ON | OFF | SKIP)"),
    Spec::front("setinfo", 4, Group::Connection, INSPECT)
        .doc("7.2.0", "Sets information specific to the client or connection.")
        .syntax("attr(LIB-NAME libname | LIB-VER libver)")
        .tips("request_policy:all_nodes response_policy:all_succeeded"),
    Spec::front("setname", 3, Group::Connection, INSPECT)
        .doc("2.6.9", "Sets the connection name.")
        .syntax("connection-name")
        .tips("request_policy:all_nodes response_policy:all_succeeded"),
    Spec::front("tracking", -3, Group::Connection, INSPECT)
        .doc("6.0.0", "Controls server-assisted client-side caching for the connection.")
        .costs("O(1). Some options may introduce additional complexity.")
        .syntax(
            "status(ON | OFF) [REDIRECT client-id] [PREFIX prefix]... [BCAST] [OPTIN] [OPTOUT] \
             [NOLOOP]",
        ),
    Spec::front("trackinginfo", 2, Group::Connection, INSPECT)
        .doc("6.2.0", "Returns information about server-assisted client-side caching for the connection."),
    Spec::front("unblock", -3, Group::Connection, MANAGE)
        .doc("5.0.0", "Unblocks a client blocked by a blocking command from a different connection.")
        .costs("O(log N) where N is the number of client connections")
        .syntax("client-id [unblock-type(TIMEOUT | ERROR)]"),
    Spec::front("unpause", 2, Group::Connection, MANAGE)
        .doc("6.2.0", "Resumes processing commands from paused clients.")
        .costs("O(N) Where N is the number of paused clients"),
];

/// `COMMAND`.
static COMMAND: &[Spec] = &[
    Spec::front("count", 2, Group::Server, TABLE)
        .doc("2.8.13", "Returns a count of commands.")
        .in_categories("@connection"),
    Spec::front("docs", -2, Group::Server, TABLE)
        .doc("7.0.0", "Returns documentary information about one, multiple or all commands.")
        .costs("O(N) where N is the number of commands to look up")
        .syntax("[command-name...]")
        .tips("nondeterministic_output_order")
        .in_categories("@connection"),
    Spec::front("getkeys", -3, Group::Server, TABLE)
        .doc("2.8.13", "Extracts the key names from an arbitrary command.")
        .costs("O(N) where N is the number of arguments to the command")
        .syntax("command [arg...]")
        .in_categories("@connection"),
    Spec::front("getkeysandflags", -3, Group::Server, TABLE)
        .doc("7.0.0", "Extracts the key names and access flags for an arbitrary command.")
        .costs("O(N) where N is the number of arguments to the command")
        .syntax("command [arg...]")
        .in_categories("@connection"),
    Spec::help(Group::Server, "5.0.0").in_categories("@connection"),
    Spec::front("info", -2, Group::Server, TABLE)
        .doc("2.8.13", "Returns information about one, multiple or all commands.")
        .costs("O(N) where N is the number of commands to look up")
        .syntax("[command-name...]")
        .tips("nondeterministic_output_order")
        .history(&[("7.0.0", "Allowed to be called with no argument to get info on all commands.")])
        .in_categories("@connection"),
    Spec::front("list", -2, Group::Server, TABLE)
        .doc("7.0.0", "Returns a list of command names.")
        .costs("O(N) where N is the total number of Redis commands")
        .syntax("[FILTERBY(MODULE module-name | ACLCAT category | PATTERN pattern)]")
        .tips("nondeterministic_output_order")
        .in_categories("@connection"),
];

/// `CONFIG`.
static CONFIG: &[Spec] = &[
    Spec::front("get", -3, Group::Server, MANAGE)
        .doc("2.0.0", "Returns the effective values of configuration parameters.")
        .costs("O(N) when N is the number of configuration parameters provided")
        .syntax("parameter...")
        .history(&[("7.0.0", "Added the ability to pass multiple pattern parameters in one call")]),
    Spec::help(Group::Server, "5.0.0"),
    Spec::front("resetstat", 2, Group::Server, MANAGE)
        .doc("2.0.0", "Resets the server's statistics.")
        .tips("request_policy:all_nodes response_policy:all_succeeded"),
    Spec::front("rewrite", 2, Group::Server, MANAGE)
        .doc("2.8.0", "Persists the effective configuration to file.")
        .tips("request_policy:all_nodes response_policy:all_succeeded"),
    Spec::front("set", -4, Group::Server, MANAGE)
        .doc("2.0.0", "Sets configuration parameters in-flight.")
        .costs("O(N) when N is the number of configuration parameters provided")
        .syntax("data(parameter value)...")
        .tips("request_policy:all_nodes response_policy:all_succeeded")
        .history(&[("7.0.0", "Added the ability to set multiple parameters in one call.")]),
];

const fn cluster(name: &'static str, arity: i16, complexity: &'static str, summary: &'static str) -> Spec {
    Spec::front(name, arity, Group::Cluster, MANAGE).doc("7.2.0", summary).costs(complexity)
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
    let sizes = super::follow::sizes_without_old_copy(keyspace)?;
    let shown = sizes
        .iter()
        .map(|size| Reply::Array([size.database.into(), size.keys, size.deadlines].map(Reply::count).into()));
    Ok(Reply::Array(shown.collect()))
}
