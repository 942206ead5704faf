//! The options of `[listen]`.

use std::path::PathBuf;

use super::{ConfigOption, Form, Section, consistency, name_of, one_of, password, put};
use crate::config::{DebugCommands, FailureReplies, RedisMode};
use crate::expected::Expected;
use crate::keyspace_events::KeyspaceEvents;
use crate::value;

const FAILURE_REPLIES: &[(&str, FailureReplies)] =
    &[("explicit", FailureReplies::Explicit), ("retryable", FailureReplies::Retryable)];
const REDIS_MODES: &[(&str, RedisMode)] = &[("auto", RedisMode::Auto), ("standalone", RedisMode::Standalone)];

pub(super) static SECTION: Section =
    Section { name: "listen", summary: "Listeners and client-facing behavior.", options: OPTIONS };

static OPTIONS: &[ConfigOption] = &[
    option!("listen" "resp", "ip:port", "any local address", Text,
        "The address for Redis clients.",
        |c| c.listen.resp.to_string(),
        |c, t| put(&mut c.listen.resp, value::socket(t))),
    option!("listen" "raft", "ip:port", "any local address", Text,
        "The address for other nodes. Keep it off the public network.",
        |c| c.listen.raft.to_string(),
        |c, t| put(&mut c.listen.raft, value::socket(t))),
    option!("listen" "http", "ip:port", "any local address, or empty for none", Text,
        "The HTTP address for operators, Prometheus and probes; see docs/http.md.",
        |c| c.listen.http.map(|a| a.to_string()).unwrap_or_default(),
        |c, t| put(&mut c.listen.http, if t.is_empty() { Ok(None) } else { value::socket(t).map(Some) })),
    ConfigOption {
        secret: true,
        ..live!("listen" "password", "text", "empty for none", Text,
        "The password that clients must give with AUTH or HELLO (Redis's requirepass).",
        |c| c.listen.password.clone(),
        |c, t| put(&mut c.listen.password, password(t)))
    },
    secret_file!("listen" "password_file"),
    option!("listen" "acl_file", "path", "empty for none", Text,
        "The users of a new cluster (Redis's aclfile). After the first start, only ACL LOAD reads it; ACL SAVE writes it.",
        |c| c.listen.acl_file.as_ref().map(|p| p.display().to_string()).unwrap_or_default(),
        |c, t| put(&mut c.listen.acl_file, Ok((!t.is_empty()).then(|| PathBuf::from(t))))),
    live!("listen" "protected_mode", "boolean", "true or false", Bare,
        "Whether listen.resp and listen.http accept only local clients while no password is set (Redis's protected-mode).",
        |c| c.listen.protected_mode.to_string(),
        |c, t| put(&mut c.listen.protected_mode, value::boolean(t))),
    live!("listen" "close_on_failure", "boolean", "true or false", Bare,
        "Whether to close a client's connection instead of replying `TIMEOUT …` or `CLUSTERDOWN …`, as a failing standalone Redis would. For applications that exit on an unknown error but reconnect after a disconnect.",
        |c| c.listen.close_on_failure.to_string(),
        |c, t| put(&mut c.listen.close_on_failure, value::boolean(t))),
    live!("listen" "failure_replies", "explicit | retryable", "one of the two", Text,
        "How a client learns that the cluster could not serve a command. `explicit`: CLUSTERDOWN, NOCLUSTER, BUSY or TIMEOUT. `retryable`, which client libraries and job queues recover from: LOADING if the command was not executed, a closed connection if its outcome is unknown.",
        |c| name_of(c.listen.failure_replies, FAILURE_REPLIES),
        |c, t| put(&mut c.listen.failure_replies, one_of(t, FAILURE_REPLIES))),
    live!("listen" "redis_mode", "auto | standalone", "one of the two", Text,
        "What INFO and HELLO report. With `standalone`, a cluster member presents itself as a single Redis and refuses CLUSTER commands.",
        |c| name_of(c.listen.redis_mode, REDIS_MODES),
        |c, t| put(&mut c.listen.redis_mode, one_of(t, REDIS_MODES))),
    live!("listen" "followers_as_replicas", "boolean", "true or false", Bare,
        "Whether followers are replicas in ROLE, INFO, HELLO and SENTINEL. With false they report `master`, for clients that refuse to write to a replica.",
        |c| c.listen.followers_as_replicas.to_string(),
        |c, t| put(&mut c.listen.followers_as_replicas, value::boolean(t))),
    live!("listen" "redis_6_replicas", "boolean", "true or false", Bare,
        "Whether a replica that does not reveal its version gets the format of Redis 6.2, instead of 7.0.",
        |c| c.listen.redis_6_replicas.to_string(),
        |c, t| put(&mut c.listen.redis_6_replicas, value::boolean(t))),
    live!("listen" "console_commands", "boolean", "true or false", Bare,
        "Whether users of the console may run commands, and so read and write data through listen.http.",
        |c| c.listen.console_commands.to_string(),
        |c, t| put(&mut c.listen.console_commands, value::boolean(t))),
    option!("listen" "unix_socket", "path", "empty for none", Text,
        "A Unix socket that serves clients like listen.resp, but never with TLS (Redis's unixsocket).",
        |c| c.listen.unix_socket.as_ref().map(|p| p.display().to_string()).unwrap_or_default(),
        |c, t| put(&mut c.listen.unix_socket, Ok((!t.is_empty()).then(|| PathBuf::from(t))))),
    option!("listen" "unix_socket_mode", "octal digits", "0 to 777", Text,
        "The permissions of that socket (Redis's unixsocketperm). 660 also admits the node's group.",
        |c| format!("{:o}", c.listen.unix_socket_mode),
        |c, t| put(&mut c.listen.unix_socket_mode, u32::from_str_radix(t, 8).ok().filter(|mode| *mode <= 0o777).ok_or_else(|| "octal digits, such as 660".into()))),
    option!("listen" "sentinel", "ip:port", "any local address, or empty for none", Text,
        "An extra listener that reports redis_mode:sentinel and serves no data. It has the users and TLS settings of listen.resp, which answers SENTINEL too.",
        |c| c.listen.sentinel.map(|a| a.to_string()).unwrap_or_default(),
        |c, t| put(&mut c.listen.sentinel, if t.is_empty() { Ok(None) } else { value::socket(t).map(Some) })),
    option!("listen" "sentinel_service", "name", "printable ASCII without spaces; the same on all nodes", Text,
        "The service name that Sentinel clients ask for.",
        |c| c.listen.sentinel_service.clone(),
        |c, t| put(&mut c.listen.sentinel_service, service_name(t))),
    live!("listen" "consistency", "level", "as raft.consistency; empty for raft.consistency", Text,
        "The default read consistency for clients of listen.resp.",
        |c| c.listen.consistency.map(|level| level.to_string()).unwrap_or_default(),
        |c, t| put(&mut c.listen.consistency, if t.is_empty() { Ok(None) } else { consistency(t).map(Some) })),
    live!("listen" "keyspace_events", "letters", "any of g$lshzxetdnKEm, or A for the first ten; empty for none", Text,
        "Which key changes are published to `__keyspace@<db>__:<key>` (K) and `__keyevent@<db>__:<event>` (E) (Redis's notify-keyspace-events).",
        |c| c.listen.keyspace_events.to_string(),
        |c, t| put(&mut c.listen.keyspace_events, KeyspaceEvents::parse(t).ok_or("letters out of Ag$lshzxetdnKEm".into()))),
    option!("listen" "debug_commands", "no | local | yes", "one of the three", Text,
        "Who may call DEBUG and RAFT.DEBUG: nobody, local clients, or any user with admin permissions (Redis's enable-debug-command).",
        |c| c.listen.debug_commands.name().to_owned(),
        |c, t| put(&mut c.listen.debug_commands, one_of(t, &[("no", DebugCommands::No), ("local", DebugCommands::Local), ("yes", DebugCommands::Yes)]))),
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
