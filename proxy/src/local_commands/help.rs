//! The texts of the `HELP` subcommands, in Redis's wording where it applies.

use std::borrow::Cow;

use adapter::Reply;
use adapter::command::{self, Flags};

/// `ACL HELP`
pub(super) const ACL: &[&str] = &[
    "ACL <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "CAT [<category>]",
    "    List all commands that belong to <category>, or all command categories",
    "    when no category is specified.",
    "DELUSER <username> [<username> ...]",
    "    Delete a list of users.",
    "DRYRUN <username> <command> [<arg> ...]",
    "    Returns whether the user can execute the given command without executing the command.",
    "GETUSER <username>",
    "    Get the user's details.",
    "GENPASS [<bits>]",
    "    Generate a secure 256-bit user password. The optional `bits` argument can",
    "    be used to specify a different size.",
    "LIST",
    "    Show users details in config file format.",
    "LOAD",
    "    Reload users from the ACL file.",
    "LOG [<count> | RESET]",
    "    Show the ACL log entries.",
    "SAVE",
    "    Save the current config to the ACL file.",
    "SETUSER <username> <attribute> [<attribute> ...]",
    "    Create or modify a user with the specified attributes.",
    "USERS",
    "    List all the registered usernames.",
    "WHOAMI",
    "    Return the current connection username.",
];

/// `CLIENT HELP`
pub(super) const CLIENT: &[&str] = &[
    "CLIENT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "CACHING (YES|NO)",
    "    Enable/disable tracking of the keys for next command in OPTIN/OPTOUT modes.",
    "GETREDIR",
    "    Return the client ID we are redirecting to when tracking is enabled.",
    "GETNAME",
    "    Return the name of the current connection.",
    "ID",
    "    Return the ID of the current connection.",
    "INFO",
    "    Return information about the current client connection.",
    "KILL <ip:port>",
    "    Kill connection made from <ip:port>.",
    "KILL <option> <value> [<option> <value> [...]]",
    "    Kill connections. Options are:",
    "    * ADDR (<ip:port>|<unixsocket>:0)",
    "      Kill connections made from the specified address",
    "    * LADDR (<ip:port>|<unixsocket>:0)",
    "      Kill connections made to specified local address",
    "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
    "      Kill connections by type.",
    "    * USER <username>",
    "      Kill connections authenticated by <username>.",
    "    * SKIPME (YES|NO)",
    "      Skip killing current connection (default: yes).",
    "LIST [options ...]",
    "    Return information about client connections. Options:",
    "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
    "      Return clients of specified type.",
    "UNPAUSE",
    "    Stop the current client pause, resuming traffic.",
    "PAUSE <timeout> [WRITE|ALL]",
    "    Suspend all, or just write, clients for <timeout> milliseconds.",
    "REPLY (ON|OFF|SKIP)",
    "    Control the replies sent to the current connection.",
    "UNBLOCK <clientid> [TIMEOUT|ERROR]",
    "    Unblock the specified blocked client.",
    "SETNAME <name>",
    "    Assign the name <name> to the current connection.",
    "SETINFO <option> <value>",
    "    Set client meta attr. Options are:",
    "    * LIB-NAME: the client lib name.",
    "    * LIB-VER: the client lib version.",
    "TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> [...]]",
    "         [OPTIN] [OPTOUT] [NOLOOP]",
    "    Control server assisted client side caching.",
    "TRACKINGINFO",
    "    Report tracking status for the current connection.",
    "NO-EVICT (ON|OFF)",
    "    Protect current client connection from eviction.",
    "NO-TOUCH (ON|OFF)",
    "    Will not touch LRU/LFU stats when this mode is on.",
    "HELP",
    "    Prints this help.",
];

/// `CLUSTER HELP`
pub(super) const CLUSTER: &[&str] = &[
    "CLUSTER <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "CANCELSLOTMIGRATIONS",
    "    Cancel the move of slots from this shard.",
    "COUNT-FAILURE-REPORTS <node-id>",
    "    Return number of failure reports for <node-id>.",
    "COUNTKEYSINSLOT <slot>",
    "    Return the number of keys in <slot>.",
    "FAILOVER [FORCE|TAKEOVER]",
    "    Promote current replica node to being a master.",
    "FORGET <node-id>",
    "    Remove a node from the cluster.",
    "GETKEYSINSLOT <slot> <count>",
    "    Return key names stored by current node in a slot.",
    "GETSLOTMIGRATIONS",
    "    Return the current and the last move of slots.",
    "INFO",
    "    Return information about the cluster.",
    "KEYSLOT <key>",
    "    Return the hash slot for <key>.",
    "LINKS",
    "    Return information about all network links between this node and its peers.",
    "    Output format is an array where each array element is a map containing attributes of a link",
    "MEET <ip> <port> [<bus-port>]",
    "    Connect nodes into a working cluster.",
    "MIGRATESLOTS SLOTSRANGE <start> <end> [<start> <end> ...] NODE <node-id>",
    "    Move slots of this shard to that of <node-id>.",
    "MYID",
    "    Return the node id.",
    "MYSHARDID",
    "    Return the node's shard id.",
    "NODES",
    "    Return cluster configuration seen by node. Output format:",
    "    <id> <ip:port> <flags> <master> <pings> <pongs> <epoch> <link> <slot> ...",
    "REPLICAS <node-id>",
    "    Return <node-id> replicas.",
    "REPLICATE <node-id>",
    "    Configure current node as replica to <node-id>.",
    "RESET [HARD|SOFT]",
    "    Reset current node (default: soft).",
    "SAVECONFIG",
    "    Force saving cluster configuration on disk.",
    "SHARDS",
    "    Return information about slot range mappings and the nodes associated with them.",
    "SLOTS",
    "    Return information about slots range mappings. Each range is made of:",
    "    start, end, master and replicas IP addresses, ports and ids",
    "HELP",
    "    Prints this help.",
];

/// `PUBSUB HELP`
pub(super) const PUBSUB: &[&str] = &[
    "PUBSUB <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "CHANNELS [<pattern>]",
    "    Return the currently active channels matching a <pattern> (default: '*').",
    "NUMPAT",
    "    Return number of subscriptions to patterns.",
    "NUMSUB [<channel> ...]",
    "    Return the number of subscribers for the specified channels, excluding",
    "    pattern subscriptions(default: no channels).",
    "SHARDCHANNELS [<pattern>]",
    "    Return the currently active shard level channels matching a <pattern> (default: '*').",
    "SHARDNUMSUB [<shardchannel> ...]",
    "    Return the number of subscribers for the specified shard level channel(s)",
    "HELP",
    "    Prints this help.",
];

/// `RAFT.CLUSTER HELP`
pub(super) const RAFT_CLUSTER: &[&str] = &[
    "RAFT.CLUSTER <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "INIT [<cluster-id>]",
    "    Create a new cluster with this node as its first member. Return the cluster's id.",
    "INIT ADOPT [MAXPAUSE <milliseconds>]",
    "    Import the existing data of this node's storage into the cluster, which must be empty.",
    "    The storage serves clients meanwhile. The reply is sent when the import is complete.",
    "INIT ADOPT DRYRUN",
    "    Estimate the time and disk space of an INIT ADOPT, and list what prevents it.",
    "INIT ADOPT ABORT",
    "    Abort an INIT ADOPT that was started on any node. The storage keeps its data.",
    "JOIN <addr:port> [<addr:port> ...]",
    "    Join a cluster through the first of these nodes that admits this node.",
    "    The addresses are those of their Raft listeners.",
    "LEAVE [FORCE]",
    "    Remove this node from its cluster permanently.",
    "READONLY (ON|OFF)",
    "    Close the cluster to writes, or open it again.",
    "VERSION",
    "    Return the cluster version, and the newest version that each member supports.",
    "VERSION FINALIZE",
    "    Raise the cluster version to the newest that all members support. This prevents a downgrade.",
    "HELP",
    "    Prints this help.",
];

/// `RAFT.NODE HELP`
pub(super) const RAFT_NODE: &[&str] = &[
    "RAFT.NODE <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "ADD <id> <addr:port> [FORCE]",
    "    Add a node as a learner that becomes a voter when it has caught up. An id of 0 allocates one.",
    "    Refused if no node with the cluster's secret is at the address, unless FORCE is given.",
    "    Return the node's id and the cluster's.",
    "COMPACT",
    "    Compact this node's files, to free the disk space of deleted data.",
    "DEMOTE <id> [FORCE]",
    "    Demote a voter to a learner.",
    "DETACH [<seconds>] [DRYRUN] [EXPORT]",
    "    Close the cluster to writes, make this node's storage usable on its own, and stop using it. Wait up to",
    "    <seconds> for pending changes. DRYRUN only checks. EXPORT writes keys that it cannot hold to a file.",
    "LIST",
    "    Return the members and their status.",
    "PROMOTE <id>",
    "    Promote a learner to a voter when it has caught up.",
    "REBUILD <source-id>",
    "    Replace this node's data with that of another member. Its own is kept as a backup file.",
    "REMOVE <id> [FORCE]",
    "    Remove a node permanently. Refused if no reachable majority would remain, unless FORCE is given.",
    "REPLACE <id> <new-id> <addr:port> [FORCE]",
    "    Add a node that replaces another when it has caught up.",
    "    Return the new node's id and the cluster's.",
    "RETRY",
    "    Make this parked node try its entry again.",
    "VOID <index>[:<number>] [FORCE]",
    "    Save a command that has parked the members, and skip it on all of them. Refused if one has applied it.",
    "    Also refused if a member is absent, unless FORCE is given.",
    "HELP",
    "    Prints this help.",
];

/// `RAFT.SNAPSHOT HELP`
pub(super) const RAFT_SNAPSHOT: &[&str] = &[
    "RAFT.SNAPSHOT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "BEGIN",
    "    Begin a backup of all data. Return its name and log index. It ends with this connection.",
    "CREATE",
    "    Take a snapshot in the background, so that the log can be purged. Return the index that it will reach.",
    "END <name>",
    "    Discard a backup.",
    "READ <name> <offset> <length>",
    "    Return a chunk of a backup, and its total length once that is known.",
    "HELP",
    "    Prints this help.",
];

/// `RAFT.SESSION HELP`
pub(super) const RAFT_SESSION: &[&str] = &[
    "RAFT.SESSION <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "CLOSE <id>",
    "    Close a session.",
    "OPEN [<ttl>]",
    "    Open a session for RAFT.ONCE that expires after <ttl> seconds without use. Return its id.",
    "HELP",
    "    Prints this help.",
];

/// `RAFT.DEBUG HELP`
pub(super) const RAFT_DEBUG: &[&str] = &[
    "RAFT.DEBUG <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "COMPACT [<async>]",
    "    Take a snapshot; in the background if <async> is not 0.",
    "EXEC <command> [<arg> ...]",
    "    Run a read command on this node's data, however stale.",
    "USED_NODE_IDS",
    "    Return every node id that the cluster has used.",
    "HELP",
    "    Prints this help.",
];

/// `CONFIG HELP`
pub(super) const CONFIG: &[&str] = &[
    "CONFIG <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "GET <pattern>",
    "    Return parameters matching the glob-like <pattern> and their values.",
    "SET <directive> <value>",
    "    Set the configuration <directive> to <value>.",
    "REWRITE",
    "    Rewrite the configuration file.",
    "RESETSTAT",
    "    Reset statistics reported by the INFO command.",
    "HELP",
    "    Prints this help.",
];

/// `COMMAND HELP`
pub(super) const COMMAND: &[&str] = &[
    "COMMAND <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "(no subcommand)",
    "    Return details about all Redis commands.",
    "COUNT",
    "    Return the total number of commands in this Redis server.",
    "LIST",
    "    Return a list of all commands in this Redis server.",
    "INFO [<command-name> ...]",
    "    Return details about multiple Redis commands.",
    "    If no command names are given, documentation details for all",
    "    commands are returned.",
    "DOCS [<command-name> ...]",
    "    Return documentation details about multiple Redis commands.",
    "    If no command names are given, documentation details for all",
    "    commands are returned.",
    "GETKEYS <full-command>",
    "    Return the keys from a full Redis command.",
    "GETKEYSANDFLAGS <full-command>",
    "    Return the keys and the access flags from a full Redis command.",
    "HELP",
    "    Prints this help.",
];

/// `RAFT.HELP`: lists the `RAFT.*` commands from the command table.
pub(super) fn raft() -> Reply {
    from_table("RAFT.* commands are:", "raft.")
}

/// The commands whose names begin with `prefix`, with their summaries.
pub(crate) fn from_table(title: &str, prefix: &str) -> Reply {
    let mut lines = vec![title.to_owned()];
    let ours =
        command::all().filter(|spec| spec.name.starts_with(prefix) && !spec.flags.has(Flags::INTERNAL));
    for spec in ours {
        if spec.subcommands.is_empty() {
            lines.extend([spec.name.to_ascii_uppercase(), format!("    {}", spec.summary)]);
        }
        for sub in spec.subcommands {
            let name = format!("{} {}", spec.name, sub.name).to_ascii_uppercase();
            lines.extend([name, format!("    {}", sub.summary)]);
        }
    }
    Reply::Array(lines.into_iter().map(|line| Reply::Status(Cow::Owned(line))).collect())
}

/// The reply of a HELP subcommand.
pub(super) fn reply(lines: &'static [&'static str]) -> Reply {
    Reply::Array(lines.iter().map(|line| Reply::Status(Cow::Borrowed(line))).collect())
}
