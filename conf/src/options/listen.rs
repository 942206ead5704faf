//! The options of `[listen]`.

use super::codec::{boolean, choice, custom, optional, parsed, path};
use super::{ConfigOption, Form, Section, consistency, password, secret};
use crate::config::{DebugCommands, FailureReplies, RedisMode};
use crate::expected::Expected;
use crate::keyspace_events::KeyspaceEvents;
use crate::value;

const FAILURE_REPLIES: &[(&str, FailureReplies)] =
    &[("explicit", FailureReplies::Explicit), ("retryable", FailureReplies::Retryable)];
const DEBUG_COMMANDS: &[(&str, DebugCommands)] =
    &[("no", DebugCommands::No), ("local", DebugCommands::Local), ("yes", DebugCommands::Yes)];
const REDIS_MODES: &[(&str, RedisMode)] = &[("auto", RedisMode::Auto), ("standalone", RedisMode::Standalone)];

pub(super) static SECTION: Section =
    Section { name: "listen", summary: "Listeners and client-facing behavior.", options: OPTIONS };

static OPTIONS: &[ConfigOption] = &[
    option!(listen.resp: parsed(value::socket), "ip:port", "any local address", Text,
        "The address for Redis clients."),
    option!(listen.raft: parsed(value::socket), "ip:port", "any local address", Text,
        "The address for other nodes. Keep it off the public network."),
    option!(listen.http: optional(parsed(value::socket)), "ip:port", "any local address, or empty for none", Text,
        "The HTTP address for operators, Prometheus and probes; see docs/http.md."),
    secret(live!(listen.password: parsed(password), "text", "empty for none", Text,
        "The password that clients must give with AUTH or HELLO (Redis's requirepass).")),
    secret_file!("listen" "password_file"),
    option!(listen.acl_file: optional(path()), "path", "empty for none", Text,
        "The cluster's users (Redis's aclfile). A start or a reload applies the lines that have changed."),
    live!(listen.protected_mode: boolean(), "boolean", "true or false", Bare,
        "Whether listen.resp and listen.http accept only local clients while no password is set (Redis's protected-mode)."),
    live!(listen.close_on_failure: boolean(), "boolean", "true or false", Bare,
        "Whether to close a client's connection instead of replying `TIMEOUT …` or `CLUSTERDOWN …`, as a failing standalone Redis would. For applications that exit on an unknown error but reconnect after a disconnect."),
    live!(listen.failure_replies: choice(FAILURE_REPLIES), "explicit | retryable", "one of the two", Text,
        "How a client learns that the cluster could not serve a command. `explicit`: CLUSTERDOWN, NOCLUSTER, BUSY or TIMEOUT. `retryable`, which client libraries and job queues recover from: LOADING if the command was not executed, a closed connection if its outcome is unknown."),
    live!(listen.redis_mode: choice(REDIS_MODES), "auto | standalone", "one of the two", Text,
        "What INFO and HELLO report. With `standalone`, a cluster member presents itself as a single Redis and refuses CLUSTER commands."),
    live!(listen.followers_as_replicas: boolean(), "boolean", "true or false", Bare,
        "Whether followers are replicas in ROLE, INFO, HELLO and SENTINEL. With false they report `master`, for clients that refuse to write to a replica."),
    live!(listen.redis_6_replicas: boolean(), "boolean", "true or false", Bare,
        "Whether a replica that does not reveal its version gets the format of Redis 6.2, instead of 7.0."),
    live!(listen.console_commands: boolean(), "boolean", "true or false", Bare,
        "Whether users of the console may run commands, and so read and write data through listen.http."),
    option!(listen.unix_socket: optional(path()), "path", "empty for none", Text,
        "A Unix socket that serves clients like listen.resp, but never with TLS (Redis's unixsocket)."),
    option!(listen.unix_socket_mode: custom(permissions, |mode| format!("{mode:o}")), "octal digits", "0 to 777", Text,
        "The permissions of that socket (Redis's unixsocketperm). 660 also admits the node's group."),
    option!(listen.sentinel: optional(parsed(value::socket)), "ip:port", "any local address, or empty for none", Text,
        "An extra listener that reports redis_mode:sentinel and serves no data. It has the users and TLS settings of listen.resp, which answers SENTINEL too."),
    option!(listen.sentinel_service: parsed(service_name), "name", "printable ASCII without spaces; the same on all nodes", Text,
        "The service name that Sentinel clients ask for."),
    live!(listen.sentinel_auth: boolean(), "boolean", "true or false", Bare,
        "Whether clients of listen.sentinel must log in. With false, anyone may ask it for the nodes' addresses, and for nothing else."),
    secret(live!(listen.sentinel_password: parsed(password), "text", "empty for none", Text,
        "A further password for listen.sentinel, which permits only asking for the nodes' addresses.")),
    secret_file!("listen" "sentinel_password_file"),
    live!(listen.consistency: optional(consistency()), "level", "as raft.consistency; empty for raft.consistency", Text,
        "The default read consistency for clients of listen.resp."),
    live!(listen.keyspace_events: parsed(keyspace_events), "letters", "any of g$lshzxetdnKEm, or A for the first ten; empty for none", Text,
        "Which key changes are published to `__keyspace@<db>__:<key>` (K) and `__keyevent@<db>__:<event>` (E) (Redis's notify-keyspace-events)."),
    option!(listen.debug_commands: choice(DEBUG_COMMANDS), "no | local | yes", "one of the three", Text,
        "Who may call DEBUG and RAFT.DEBUG: nobody, local clients, or any user with admin permissions (Redis's enable-debug-command)."),
];

/// Sentinel's events separate their fields with spaces.
fn service_name(text: &str) -> Result<String, Expected> {
    let is_valid = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic());
    if is_valid {
        Ok(text.to_owned())
    } else {
        Err("a name of printable ASCII characters without spaces".into())
    }
}

fn permissions(text: &str) -> Result<u32, Expected> {
    u32::from_str_radix(text, 8).ok().filter(|mode| *mode <= 0o777).ok_or("octal digits, such as 660".into())
}

fn keyspace_events(text: &str) -> Result<KeyspaceEvents, Expected> {
    KeyspaceEvents::parse(text).ok_or("letters out of Ag$lshzxetdnKEm".into())
}
