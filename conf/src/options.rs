//! Every option, declared once. From this table come the keys of `cluster.conf`, the flags, the environment
//! variables, the reference page and the errors.

use std::path::PathBuf;
use std::time::Duration;

use crate::config::{
    ClusterConfig, DebugCommands, Durability, FailureReplies, LogFormat, RedisMode, Routing,
};
use crate::consistency::Consistency;
use crate::eviction::EvictionPolicy;
use crate::expected::Expected;
use crate::keyspace_events::KeyspaceEvents;
use crate::redis_parameters::InertParameters;
use crate::tls::{CERTIFICATE_USERS, CLIENT_AUTHS, MODES, VERSIONS};
use crate::value;

const FAILURE_REPLIES: &[(&str, FailureReplies)] =
    &[("explicit", FailureReplies::Explicit), ("retryable", FailureReplies::Retryable)];
const REDIS_MODES: &[(&str, RedisMode)] = &[("auto", RedisMode::Auto), ("standalone", RedisMode::Standalone)];

/// How a value is written in TOML.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Bare: a number or a boolean.
    Bare,
    /// A string.
    Text,
    /// An array of strings.
    List,
}

/// One option.
pub struct ConfigOption {
    /// The section of `cluster.conf`.
    pub section: &'static str,
    /// The key within the section.
    pub key: &'static str,
    /// The unit or kind of value, as shown in the reference.
    pub unit: &'static str,
    /// The allowed values, as shown in the reference.
    pub range: &'static str,
    /// A one-sentence description.
    pub summary: &'static str,
    /// The TOML type of the value.
    pub form: Form,
    /// Never shown in logs or errors.
    pub secret: bool,
    /// Whether it can be changed while the node runs.
    pub live: bool,
    /// Formats the option's value in a configuration.
    pub get: fn(&ClusterConfig) -> String,
    /// Parses a value and stores it in a configuration.
    pub set: fn(&mut ClusterConfig, &str) -> Result<(), Expected>,
}

impl ConfigOption {
    /// `raft.heartbeat_interval`
    pub fn name(&self) -> String {
        format!("{}.{}", self.section, self.key)
    }

    /// `--raft-heartbeat-interval`, without the dashes in front.
    pub fn flag(&self) -> String {
        self.name().replace(['.', '_'], "-")
    }

    /// `RAFT_PROXY_RAFT_HEARTBEAT_INTERVAL`
    pub fn variable(&self) -> String {
        format!("RAFT_PROXY_{}", self.name().replace('.', "_").to_ascii_uppercase())
    }

    /// The option's value for display, with secrets redacted.
    pub fn shown(&self, config: &ClusterConfig) -> String {
        let value = (self.get)(config);
        if self.secret && !value.is_empty() { SHOWN_SECRET.to_owned() } else { value }
    }

    /// Why it cannot be changed while the node runs; follows "it".
    pub fn fixed_because(&self) -> &'static str {
        match self.section {
            "node" if matches!(self.key, "threads" | "cache_memory") => "is read at startup",
            "node" | "cluster" => "identifies the node",
            "listen" | "advertise" | "tls" | "tls_http" | "tls_raft" => "is advertised or bound at startup",
            "raft" => "is passed to the log and to Raft at startup",
            "storage" => "is passed to the storage at startup",
            "audit" => "must not be changed by the users it audits",
            _ => "is read at startup",
        }
    }

    /// The default, as text.
    pub fn default(&self) -> String {
        (self.get)(&ClusterConfig::default())
    }
}

/// The sections and their descriptions, in the order of the reference.
pub const SECTIONS: &[(&str, &str)] = &[
    ("node", "This node's identity, files and resources."),
    ("listen", "Listeners and client-facing behavior."),
    ("advertise", "The addresses given to clients and peers, if they differ from the listen addresses."),
    ("tls", "TLS for the clients of listen.resp. `raft-proxy cert` creates test certificates."),
    ("tls_http", "TLS for the clients of listen.http."),
    ("tls_raft", "TLS between the nodes."),
    ("cluster", "The cluster that this node belongs to."),
    ("raft", "Consensus: timing, durability, sizes."),
    ("storage", "The storage that commands are applied to."),
    ("limits", "Resource limits."),
    ("redis", "Redis parameters that CONFIG SET accepts but that have no effect."),
    ("log", "Logging."),
    ("audit", "The audit log of logins, refusals and administrative changes. See docs/audit.md."),
    ("metrics", "The metric history, which a node with listen.http keeps in its data directory."),
    (
        "backup",
        "Scheduled backups and the log archive; the same on all members. See docs/backup-schedule.md.",
    ),
    ("source", "The connection to the server that REPLICAOF follows. See docs/replicaof.md."),
];

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

const fn millis(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

/// The placeholder for a redacted secret.
const SHOWN_SECRET: &str = "(secret)";

/// Declares an option that is read only at startup.
macro_rules! option {
    ($section:literal $key:literal, $unit:literal, $range:literal, $form:ident, $summary:literal,
     $get:expr, $set:expr) => {
        ConfigOption {
            section: $section,
            key: $key,
            unit: $unit,
            range: $range,
            summary: $summary,
            form: Form::$form,
            secret: false,
            live: false,
            get: $get,
            set: $set,
        }
    };
}

/// Declares one option that can be changed while the node runs.
macro_rules! live {
    ($($option:tt)*) => {
        ConfigOption { live: true, ..option!($($option)*) }
    };
}

/// Declares the option that names a file with the secret of the option before it.
macro_rules! secret_file {
    ($section:literal $key:literal) => {
        option!($section $key, "path", "a file with one line; empty for none", Text,
            "A file with the value of the previous option, unless that is set. A reload reads it again.",
            |c| c.secret_files.get(concat!($section, ".", $key)).cloned().unwrap_or_default(),
            |c, t| {
                c.secret_files.insert(concat!($section, ".", $key), t.to_owned());
                c.secret_files.retain(|_, path| !path.is_empty());
                Ok(())
            })
    };
}

/// Finds an option by its name, `raft.heartbeat_interval`.
pub fn by_name(name: &str) -> Option<&'static ConfigOption> {
    name.split_once('.').and_then(|(section, key)| find(section, key))
}

/// Finds an option by section and key.
pub fn find(section: &str, key: &str) -> Option<&'static ConfigOption> {
    OPTIONS.iter().find(|option| option.section == section && option.key == key)
}

/// All options.
pub static OPTIONS: &[ConfigOption] = &[
    option!("node" "id", "number", "1 to 2^53; 0 to be assigned one when joining a cluster", Bare,
        "The node's id. It is never reused, even after the node is removed.",
        |c| c.node.id.to_string(),
        |c, t| put(&mut c.node.id, value::number(t, 0..=crate::MAX_NODE_ID))),
    option!("node" "data_dir", "path", "any directory", Text,
        "The directory of the Raft log, the snapshots, the identity and the embedded storage.",
        |c| c.node.data_dir.display().to_string(),
        |c, t| put(&mut c.node.data_dir, non_empty_path(t))),
    option!("node" "watch_config", "boolean", "true or false", Bare,
        "Whether to watch the configuration file and reload it when it changes, as on SIGHUP.",
        |c| c.node.watch_config.to_string(),
        |c, t| put(&mut c.node.watch_config, value::boolean(t))),
    option!("node" "threads", "number", "0 to 1024; 0 for one per CPU, at least 2", Bare,
        "Threads for clients and consensus. Fewer threads lower the CPU cost of a write, and the read throughput.",
        |c| c.node.threads.to_string(),
        |c, t| put(&mut c.node.threads, value::number(t, 0..=1024).map(|n| n as usize))),
    option!("node" "cache_memory", "size or percent", "auto; 0 to 1024GiB, 0 for no budget; or 1% to 100%", Text,
        "The memory budget for all caches and buffers of the storage and the Raft log, including their overhead. A size or percentage scales every cache option in proportion. auto is 60% of the cgroup limit or of physical memory, and adjusts only the cache options that are not set.",
        |c| value::write_memory(c.node.cache_memory),
        |c, t| put(&mut c.node.cache_memory, value::memory_budget(t, 1024 * GIB))),
    live!("node" "disk_reserve", "size", "0 to 1024GiB; 0 for none", Text,
        "The disk space that is set aside for deletions on a full disk, but at most a sixteenth of the file system. Writes that add data are refused when less than half as much is free beside it.",
        |c| value::write_size(c.node.disk_reserve),
        |c, t| put(&mut c.node.disk_reserve, value::size(t, 0..=1024 * GIB))),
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
    option!("advertise" "resp", "host:port", "empty for listen.resp, with the host of advertise.raft if listen.resp is a wildcard address", Text,
        "The address given to clients. A host name is passed on unresolved.",
        |c| c.advertise.resp.clone().unwrap_or_default(),
        |c, t| put(&mut c.advertise.resp, optional_host_port(t))),
    option!("advertise" "raft", "host:port", "empty for this node's address in cluster.members", Text,
        "The address given to other nodes. A host name is resolved for each connection.",
        |c| c.advertise.raft.clone().unwrap_or_default(),
        |c, t| put(&mut c.advertise.raft, optional_host_port(t))),
    option!("advertise" "sentinel", "host:port", "empty for the host of advertise.resp with the port of listen.sentinel", Text,
        "The address of listen.sentinel that is given to Sentinel clients.",
        |c| c.advertise.sentinel.clone().unwrap_or_default(),
        |c, t| put(&mut c.advertise.sentinel, optional_host_port(t))),
    option!("tls" "mode", "off | allow | prefer | require", "one of the four", Text,
        "Whether listen.resp uses TLS: `allow` and `prefer` accept TLS and plaintext on the same port, `require` only TLS.",
        |c| name_of(c.tls.mode, MODES),
        |c, t| put(&mut c.tls.mode, one_of(t, MODES))),
    option!("tls" "cert_file", "path", "PEM", Text,
        "The certificate chain presented to clients of listen.resp. It is reloaded when the file changes.",
        |c| c.tls.cert_file.display().to_string(),
        |c, t| put(&mut c.tls.cert_file, Ok(PathBuf::from(t)))),
    option!("tls" "key_file", "path", "PEM", Text,
        "The private key of the certificate.",
        |c| c.tls.key_file.display().to_string(),
        |c, t| put(&mut c.tls.key_file, Ok(PathBuf::from(t)))),
    option!("tls" "ca_file", "path", "PEM, with one or more CAs", Text,
        "The CAs that verify client certificates on listen.resp.",
        |c| c.tls.ca_file.display().to_string(),
        |c, t| put(&mut c.tls.ca_file, Ok(PathBuf::from(t)))),
    option!("tls" "client_auth", "off | optional | required", "one of the three", Text,
        "Whether clients of listen.resp must present a certificate signed by one of these CAs (mutual TLS).",
        |c| name_of(c.tls.client_auth, CLIENT_AUTHS),
        |c, t| put(&mut c.tls.client_auth, one_of(t, CLIENT_AUTHS))),
    live!("tls" "auth_clients_user", "off | CN | URI", "one of the three", Text,
        "Whether a client certificate logs in a user without a password, and whether its common name or one of its URIs names the user (Valkey's tls-auth-clients-user).",
        |c| name_of(c.tls.auth_clients_user, CERTIFICATE_USERS),
        |c, t| put(&mut c.tls.auth_clients_user, one_of(t, CERTIFICATE_USERS))),
    option!("tls" "min_version", "1.2 | 1.3", "one of the two", Text,
        "The minimum TLS version.",
        |c| name_of(c.tls.min_version, VERSIONS),
        |c, t| put(&mut c.tls.min_version, one_of(t, VERSIONS))),
    option!("tls_http" "mode", "off | allow | prefer | require", "one of the four", Text,
        "Whether listen.http uses TLS. The values are those of tls.mode.",
        |c| name_of(c.tls_http.mode, MODES),
        |c, t| put(&mut c.tls_http.mode, one_of(t, MODES))),
    option!("tls_http" "cert_file", "path", "PEM; empty for the value in [tls]", Text,
        "The certificate chain presented to clients of listen.http. It is reloaded when the file changes.",
        |c| c.tls_http.cert_file.display().to_string(),
        |c, t| put(&mut c.tls_http.cert_file, Ok(PathBuf::from(t)))),
    option!("tls_http" "key_file", "path", "PEM; empty for the value in [tls]", Text,
        "The private key of the certificate.",
        |c| c.tls_http.key_file.display().to_string(),
        |c, t| put(&mut c.tls_http.key_file, Ok(PathBuf::from(t)))),
    option!("tls_http" "ca_file", "path", "PEM, with one or more CAs; empty for the value in [tls]", Text,
        "The CAs that verify client certificates on listen.http.",
        |c| c.tls_http.ca_file.display().to_string(),
        |c, t| put(&mut c.tls_http.ca_file, Ok(PathBuf::from(t)))),
    option!("tls_http" "client_auth", "off | optional | required", "one of the three", Text,
        "Whether clients of listen.http must present a certificate signed by one of these CAs (mutual TLS).",
        |c| name_of(c.tls_http.client_auth, CLIENT_AUTHS),
        |c, t| put(&mut c.tls_http.client_auth, one_of(t, CLIENT_AUTHS))),
    live!("tls_http" "auth_clients_user", "off | CN | URI", "one of the three", Text,
        "Whether a client certificate names the user of a request, as with tls.auth_clients_user.",
        |c| name_of(c.tls_http.auth_clients_user, CERTIFICATE_USERS),
        |c, t| put(&mut c.tls_http.auth_clients_user, one_of(t, CERTIFICATE_USERS))),
    option!("tls_http" "min_version", "1.2 | 1.3", "one of the two", Text,
        "The minimum TLS version.",
        |c| name_of(c.tls_http.min_version, VERSIONS),
        |c, t| put(&mut c.tls_http.min_version, one_of(t, VERSIONS))),
    option!("tls_raft" "mode", "off | allow | prefer | require", "one of the four", Text,
        "Whether nodes use TLS with each other. Move a running cluster from `off` to `require` through all four values, one node at a time: `allow` accepts both and connects in plaintext, `prefer` accepts both and connects with TLS.",
        |c| name_of(c.tls_raft.mode, MODES),
        |c, t| put(&mut c.tls_raft.mode, one_of(t, MODES))),
    option!("tls_raft" "cert_file", "path", "PEM; empty for the value in [tls]", Text,
        "The certificate chain presented to other nodes. It is reloaded when the file changes.",
        |c| c.tls_raft.cert_file.display().to_string(),
        |c, t| put(&mut c.tls_raft.cert_file, Ok(PathBuf::from(t)))),
    option!("tls_raft" "key_file", "path", "PEM; empty for the value in [tls]", Text,
        "The private key of the certificate.",
        |c| c.tls_raft.key_file.display().to_string(),
        |c, t| put(&mut c.tls_raft.key_file, Ok(PathBuf::from(t)))),
    option!("tls_raft" "ca_file", "path", "PEM, with one or more CAs; empty for the value in [tls]", Text,
        "The CAs that verify the certificates of other nodes.",
        |c| c.tls_raft.ca_file.display().to_string(),
        |c, t| put(&mut c.tls_raft.ca_file, Ok(PathBuf::from(t)))),
    option!("tls_raft" "client_auth", "off | optional | required", "one of the three", Text,
        "Whether connecting nodes must present a certificate signed by one of these CAs (mutual TLS).",
        |c| name_of(c.tls_raft.client_auth, CLIENT_AUTHS),
        |c, t| put(&mut c.tls_raft.client_auth, one_of(t, CLIENT_AUTHS))),
    option!("tls_raft" "min_version", "1.2 | 1.3", "one of the two", Text,
        "The minimum TLS version.",
        |c| name_of(c.tls_raft.min_version, VERSIONS),
        |c, t| put(&mut c.tls_raft.min_version, one_of(t, VERSIONS))),
    option!("cluster" "enabled", "boolean", "true or false", Bare,
        "If false, the server runs standalone: the same storage and commands, without Raft.",
        |c| c.cluster.enabled.to_string(),
        |c, t| put(&mut c.cluster.enabled, value::boolean(t))),
    option!("cluster" "id", "text", "up to 64 letters, digits, - and _; empty to derive it from the members", Text,
        "The cluster's id, the same on all members. It is fixed at the first start.",
        |c| c.cluster.id.clone(),
        |c, t| put(&mut c.cluster.id, cluster_id(t))),
    ConfigOption {
        secret: true,
        ..live!("cluster" "secret", "text", "16 to 256 visible ASCII characters; required with two members or more", Text,
        "The shared secret that authenticates every connection between nodes. It is never sent. Make it long and random (`openssl rand -hex 32`).",
        |c| c.cluster.secret.clone(),
        |c, t| put(&mut c.cluster.secret, secret(t)))
    },
    secret_file!("cluster" "secret_file"),
    ConfigOption {
        secret: true,
        ..live!("cluster" "other_secret", "text", "as cluster.secret; empty for none", Text,
        "A second secret that is accepted from other nodes, for rotating cluster.secret one node at a time; see docs/secrets.md.",
        |c| c.cluster.other_secret.clone(),
        |c, t| put(&mut c.cluster.other_secret, secret(t)))
    },
    secret_file!("cluster" "other_secret_file"),
    option!("cluster" "members", "id=host:port", "this node and up to 14 others, or none", List,
        "The nodes that form the cluster, each with the address of its Raft listener. With none, the node waits for RAFT.CLUSTER INIT or JOIN, or joins by cluster.join.",
        |c| c.cluster.members.iter().map(|m| format!("{}={}", m.id, m.address)).collect::<Vec<_>>().join(","),
        |c, t| put(&mut c.cluster.members, value::members(t))),
    live!("cluster" "routing", "auto | forward | redirect", "one of the three", Text,
        "How a follower handles a command for the leader: forward it, or reply MOVED. `auto` forwards, but replies MOVED to clients that have requested the cluster's slots.",
        |c| c.cluster.routing.name().to_owned(),
        |c, t| put(&mut c.cluster.routing, one_of(t, &[("auto", Routing::Auto), ("forward", Routing::Forward), ("redirect", Routing::Redirect)]))),
    live!("cluster" "join", "host:port, or an SRV record name", "up to 15, only without cluster.members", List,
        "The Raft addresses of seed nodes. A node without data tries them in order to join their cluster.",
        |c| c.cluster.join.join(","),
        |c, t| put(&mut c.cluster.join, value::seeds(t))),
    live!("cluster" "size", "number", "0 to 15", Bare,
        "The number of nodes that cluster.join resolves to. If not 0, these nodes form the cluster themselves, from one identical configuration without ids; see docs/deploy.md.",
        |c| c.cluster.size.to_string(),
        |c, t| put(&mut c.cluster.size, value::number(t, 0..=15).map(|n| n as usize))),
    option!("cluster" "rejoin", "boolean", "true or false", Bare,
        "Whether a member whose data directory is lost or corrupt rejoins by itself, under a new id at the same address. If false, it exits and must be replaced by hand.",
        |c| c.cluster.rejoin.to_string(),
        |c, t| put(&mut c.cluster.rejoin, value::boolean(t))),
    option!("raft" "heartbeat_interval", "duration", "20ms to 10s", Text,
        "How often the leader sends heartbeats. It is also how long a replication request may take before the leader checks on it.",
        |c| value::write_duration(c.raft.heartbeat_interval),
        |c, t| put(&mut c.raft.heartbeat_interval, value::duration(t, millis(20)..=secs(10)))),
    option!("raft" "election_timeout_min", "duration", "100ms to 60s", Text,
        "The minimum time without a leader before a follower starts an election; at least twice the heartbeat interval.",
        |c| value::write_duration(c.raft.election_timeout_min),
        |c, t| put(&mut c.raft.election_timeout_min, value::duration(t, millis(100)..=secs(60)))),
    option!("raft" "election_timeout_max", "duration", "100ms to 120s", Text,
        "The maximum election timeout. Each node picks a random timeout between the two.",
        |c| value::write_duration(c.raft.election_timeout_max),
        |c, t| put(&mut c.raft.election_timeout_max, value::duration(t, millis(100)..=secs(120)))),
    option!("raft" "durability", "fsync | os-cache", "one of the two", Text,
        "When a write is acknowledged: after a majority has synced it to disk, or after a majority has passed it to the operating system (a power failure on several nodes may then lose it).",
        |c| match c.raft.durability { Durability::Fsync => "fsync", Durability::OsCache => "os-cache" }.to_owned(),
        |c, t| put(&mut c.raft.durability, one_of(t, &[("fsync", Durability::Fsync), ("os-cache", Durability::OsCache)]))),
    live!("raft" "request_timeout", "duration", "100ms to 5m", Text,
        "How long a client waits for a write to commit or a read to be ordered before it gets TIMEOUT.",
        |c| value::write_duration(c.raft.request_timeout),
        |c, t| put(&mut c.raft.request_timeout, value::duration(t, millis(100)..=secs(300)))),
    option!("raft" "max_inflight_entries", "number", "1 to 64", Bare,
        "The maximum number of log entries that are proposed but not yet committed. While they are in flight, new writes are batched into the next entry. Pipelined replication allows eight times as many.",
        |c| c.raft.max_inflight_entries.to_string(),
        |c, t| put(&mut c.raft.max_inflight_entries, value::number(t, 1..=64).map(|n| n as usize))),
    option!("raft" "pipeline_threshold", "duration", "0s to 60s", Text,
        "The network round-trip time from which the leader sends entries without waiting for earlier ones to be acknowledged. Pipelining saves up to a round trip per write, and costs CPU time because entries are smaller.",
        |c| value::write_duration(c.raft.pipeline_threshold),
        |c, t| put(&mut c.raft.pipeline_threshold, value::duration(t, secs(0)..=secs(60)))),
    live!("raft" "max_batch_bytes", "size", "1KiB to 256MiB", Text,
        "The maximum size of a log entry. A larger command gets an entry of its own.",
        |c| value::write_size(c.raft.max_batch_bytes as u64),
        |c, t| put(&mut c.raft.max_batch_bytes, value::size(t, KIB..=256 * MIB).map(|n| n as usize))),
    live!("raft" "max_batch_commands", "number", "1 to 1048576", Bare,
        "The maximum number of commands in a log entry.",
        |c| c.raft.max_batch_commands.to_string(),
        |c, t| put(&mut c.raft.max_batch_commands, value::number(t, 1..=MIB).map(|n| n as usize))),
    option!("raft" "max_append_bytes", "size", "64KiB to 256MiB", Text,
        "The maximum size of the entries in one replication request. A larger entry is sent alone.",
        |c| value::write_size(c.raft.max_append_bytes as u64),
        |c, t| put(&mut c.raft.max_append_bytes, value::size(t, 64 * KIB..=256 * MIB).map(|n| n as usize))),
    option!("raft" "entry_cache_bytes", "size", "1MiB to 64GiB", Text,
        "Recent log entries kept in memory, so that replication and apply don't read them back from disk. The log's write buffer is a quarter of it, and 16MiB at most.",
        |c| value::write_size(c.raft.entry_cache_bytes as u64),
        |c, t| put(&mut c.raft.entry_cache_bytes, value::size(t, MIB..=64 * GIB).map(|n| n as usize))),
    live!("raft" "snapshot_log_bytes", "size", "64KiB to 1024GiB", Text,
        "The log growth after which a snapshot is taken and the log before it is purged.",
        |c| value::write_size(c.raft.snapshot_log_bytes),
        |c, t| put(&mut c.raft.snapshot_log_bytes, value::size(t, 64 * KIB..=1024 * GIB))),
    live!("raft" "incremental_snapshot_bytes", "size", "0 to 1048576GiB", Text,
        "The size of a Kiwi's data from which its snapshots are incremental instead of full dumps. They then stay so until the storage is rebuilt.",
        |c| value::write_size(c.raft.incremental_snapshot_bytes),
        |c, t| put(&mut c.raft.incremental_snapshot_bytes, value::size(t, 0..=1024 * 1024 * GIB))),
    live!("raft" "keep_entries", "number", "0 to 10000000", Bare,
        "Log entries kept before the newest snapshot, so that a briefly absent follower needs no snapshot. Fewer are kept if they exceed snapshot_log_bytes. Unless this is below its default, more are kept while a member is unreachable.",
        |c| c.raft.keep_entries.to_string(),
        |c, t| put(&mut c.raft.keep_entries, value::number(t, 0..=10_000_000))),
    live!("raft" "follower_log_bytes", "size", "0 to 1024GiB", Text,
        "The maximum size of the log that is retained for a lagging or absent follower, limited by free disk space. A follower that needs more receives a snapshot, and the log after that is limited only by free disk space.",
        |c| value::write_size(c.raft.follower_log_bytes),
        |c, t| put(&mut c.raft.follower_log_bytes, value::size(t, 0..=1024 * GIB))),
    live!("raft" "consistency", "level", "linearizable, lease, session, bounded with a duration (\"bounded 500ms\") or eventual", Text,
        "The default read consistency.",
        |c| c.raft.consistency.to_string(),
        |c, t| put(&mut c.raft.consistency, consistency(t))),
    option!("raft" "lease_reads", "boolean", "true or false", Bare,
        "Whether the leader serves `lease` reads without contacting a quorum while its lease is valid. This relies on bounded clock drift. If false, such reads are linearizable.",
        |c| c.raft.lease_reads.to_string(),
        |c, t| put(&mut c.raft.lease_reads, value::boolean(t))),
    option!("raft" "max_clock_drift", "percent", "1 to 50", Bare,
        "How much slower one node's clock may run than another's. Leases are shortened by this amount.",
        |c| c.raft.max_clock_drift.to_string(),
        |c, t| put(&mut c.raft.max_clock_drift, value::number(t, 1..=50).map(|n| n as u32))),
    option!("raft" "health_interval", "duration", "50ms to 1m", Text,
        "How often each node probes every other node. A link is down after two unanswered probes.",
        |c| value::write_duration(c.raft.health_interval),
        |c, t| put(&mut c.raft.health_interval, value::duration(t, millis(50)..=secs(60)))),
    live!("raft" "apply_timeout", "duration", "0s to 24h; 0s for never", Text,
        "How long a write may compute before the node treats it as an endless loop and exits. Waits for a disk or Kiwi do not count.",
        |c| value::write_duration(c.raft.apply_timeout),
        |c, t| put(&mut c.raft.apply_timeout, value::duration(t, Duration::ZERO..=secs(24 * 3600)))),
    live!("raft" "scrub_interval", "duration", "0s to 720h; 0s for never", Text,
        "How often a member reads its log, snapshot and embedded storage from disk to find and repair corruption.",
        |c| value::write_duration(c.raft.scrub_interval),
        |c, t| put(&mut c.raft.scrub_interval, value::duration(t, Duration::ZERO..=secs(720 * 3600)))),
    live!("raft" "compare_interval", "duration", "0s to 720h; 0s for never", Text,
        "How often the members compare all their content in the background, and rebuild a member that differs from the majority.",
        |c| value::write_duration(c.raft.compare_interval),
        |c, t| put(&mut c.raft.compare_interval, value::duration(t, Duration::ZERO..=secs(720 * 3600)))),
    live!("raft" "compare_effects", "boolean", "true or false", Bare,
        "Whether this member hashes the effects of each log entry and compares them with those on the voters.",
        |c| c.raft.compare_effects.to_string(),
        |c, t| put(&mut c.raft.compare_effects, value::boolean(t))),
    live!("raft" "remove_dead_after", "duration", "0s to 720h; 0s for never", Text,
        "A voter that is unreachable for this long is removed permanently, if a majority of the others is reachable.",
        |c| value::write_duration(c.raft.remove_dead_after),
        |c, t| put(&mut c.raft.remove_dead_after, value::duration(t, Duration::ZERO..=secs(720 * 3600)))),
    live!("raft" "remove_dead_min_voters", "number", "1 to 15", Bare,
        "raft.remove_dead_after removes no voter from a cluster with this many voters or fewer.",
        |c| c.raft.remove_dead_min_voters.to_string(),
        |c, t| put(&mut c.raft.remove_dead_min_voters, value::number(t, 1..=15).map(|n| n as usize))),
    option!("storage" "kind", "embedded | kiwi | memory", "one of the three", Text,
        "The storage: RocksDB inside the proxy, a Kiwi server, or memory only (for tests: the data is rebuilt from the log after a restart).",
        |c| c.storage.kind.name().to_owned(),
        |c, t| put(&mut c.storage.kind, one_of(t, &crate::plugin::kinds()))),
    option!("storage" "block_cache_bytes", "size", "1MiB to 1024GiB", Text,
        "The block cache of the embedded engine, or of the index for Kiwi.",
        |c| value::write_size(c.storage.block_cache_bytes as u64),
        |c, t| put(&mut c.storage.block_cache_bytes, value::size(t, MIB..=1024 * GIB).map(|n| n as usize))),
    option!("storage" "record_cache_bytes", "size", "1MiB to 64GiB", Text,
        "Memory of the embedded engine, or of the index for Kiwi, for recently used keys, short strings and elements of collections, and for buffered writes.",
        |c| value::write_size(c.storage.record_cache_bytes as u64),
        |c, t| put(&mut c.storage.record_cache_bytes, value::size(t, MIB..=64 * GIB).map(|n| n as usize))),
    option!("storage" "write_buffer_bytes", "size", "1MiB to 64GiB", Text,
        "Memory for unflushed writes of the embedded engine, or of the index for Kiwi.",
        |c| value::write_size(c.storage.write_buffer_bytes as u64),
        |c, t| put(&mut c.storage.write_buffer_bytes, value::size(t, MIB..=64 * GIB).map(|n| n as usize))),
    option!("storage" "address", "host:port", "a host name or an IP address, and a port", Text,
        "The address of this node's Kiwi. Nothing else may use that Kiwi.",
        |c| c.storage.address.clone(),
        |c, t| put(&mut c.storage.address, value::host_port(t))),
    option!("storage" "username", "text", "empty for the default user", Text,
        "The user name for Kiwi.",
        |c| c.storage.username.clone(),
        |c, t| put(&mut c.storage.username, Ok(t.to_owned()))),
    ConfigOption {
        secret: true,
        ..option!("storage" "password", "text", "empty for none", Text,
        "The password for Kiwi.",
        |c| c.storage.password.clone(),
        |c, t| put(&mut c.storage.password, Ok(t.to_owned())))
    },
    secret_file!("storage" "password_file"),
    option!("storage" "connections", "number", "1 to 900", Bare,
        "The number of connections to Kiwi. Kiwi is fastest with 100 requests in flight, and accepts 1000 connections in total.",
        |c| c.storage.connections.to_string(),
        |c, t| put(&mut c.storage.connections, value::number(t, 1..=900).map(|n| n as usize))),
    option!("storage" "timeout", "duration", "100ms to 10m", Text,
        "The timeout for one reply from Kiwi. Kiwi itself abandons a request after 30 s.",
        |c| value::write_duration(c.storage.timeout),
        |c, t| put(&mut c.storage.timeout, value::duration(t, millis(100)..=secs(600)))),
    option!("storage" "settle_time", "duration", "0ms to 1h", Text,
        "How long Kiwi may still execute a request whose reply was lost, unless it has restarted. Nothing new is written to it during this time.",
        |c| value::write_duration(c.storage.settle_time),
        |c, t| put(&mut c.storage.settle_time, value::duration(t, millis(0)..=secs(3600)))),
    option!("storage" "hurry", "boolean", "true or false", Bare,
        "Pads reads from Kiwi to 100 concurrent requests, so that Kiwi does not wait 10 ms for more. This lowers latency and uses more CPU.",
        |c| c.storage.hurry.to_string(),
        |c, t| put(&mut c.storage.hurry, value::boolean(t))),
    option!("storage" "keep_values", "size", "0 to 1MiB", Text,
        "Values up to this size are also kept in the index, so that reading them needs no request to Kiwi.",
        |c| value::write_size(c.storage.keep_values as u64),
        |c, t| put(&mut c.storage.keep_values, value::size(t, 0..=MIB).map(|n| n as usize))),
    option!("storage" "cache_size", "size", "0 to 1024GiB", Text,
        "The cache for values recently read from or written to Kiwi; 0 disables it.",
        |c| value::write_size(c.storage.cache_size as u64),
        |c, t| put(&mut c.storage.cache_size, value::size(t, 0..=1024 * GIB).map(|n| n as usize))),
    option!("storage" "max_open_files", "number", "32 to 1048576", Bare,
        "The maximum number of open files of the embedded engine, or of the index for Kiwi. It is lowered to fit the open file limit (ulimit -n).",
        |c| c.storage.max_open_files.to_string(),
        |c, t| put(&mut c.storage.max_open_files, value::number(t, 32..=MIB).map(|n| n as usize))),
    option!("limits" "databases", "number", "1 to 250", Bare,
        "The number of databases, numbered from 0; the same on every node. Lowering it keeps the data of databases that can no longer be selected.",
        |c| c.limits.databases.to_string(),
        |c, t| put(&mut c.limits.databases, value::number(t, 1..=250).map(|n| n as u8))),
    option!("limits" "command_memory", "size", "1MiB to 1024GiB", Text,
        "The maximum memory for what one command, script or transaction reads, writes and returns, beyond its arguments. A command that exceeds it is rolled back and returns an error. Every node needs about three times as much. The limit is logged with each write, so it may differ between nodes.",
        |c| value::write_size(c.limits.command_memory),
        |c, t| put(&mut c.limits.command_memory, value::size(t, MIB..=1024 * GIB))),
    option!("limits" "command_work", "number", "100000 to 1000000000000", Bare,
        "The maximum work of one command, script or transaction, in steps of one element or 256 bytes. It is enforced like limits.command_memory.",
        |c| c.limits.command_work.to_string(),
        |c, t| put(&mut c.limits.command_work, value::number(t, 100_000..=1_000_000_000_000))),
    option!("limits" "script_instructions", "number", "1000000 to 1000000000", Bare,
        "The maximum work of a script: Lua instructions, and library calls in the same unit of about 10 ns. A script that exceeds it is rolled back and returns an error. The limit is logged with each script, so it may differ between nodes.",
        |c| c.limits.script_instructions.to_string(),
        |c, t| put(&mut c.limits.script_instructions, value::number(t, 1_000_000..=1_000_000_000))),
    option!("limits" "script_memory", "size", "8MiB to 1GiB", Text,
        "The maximum memory of a script. It is enforced like limits.script_instructions.",
        |c| value::write_size(c.limits.script_memory as u64),
        |c, t| put(&mut c.limits.script_memory, value::size(t, 8 * MIB..=GIB).map(|n| n as usize))),
    live!("limits" "max_clients", "number", "1 to 4294967295", Bare,
        "The maximum number of client connections, lowered to fit the open file limit (ulimit -n). A further client gets an error and is disconnected, unless it can replace a connection that has never sent a command, or it is a local administrator.",
        |c| c.limits.max_clients.to_string(),
        |c, t| put(&mut c.limits.max_clients, value::number(t, 1..=u64::from(u32::MAX)).map(|n| n as usize))),
    live!("limits" "max_clients_per_address", "number", "0 to 4294967295; 0 for no limit", Bare,
        "The maximum number of client connections from one address (for IPv6, one /64). Local connections are not counted.",
        |c| c.limits.max_clients_per_address.to_string(),
        |c, t| put(&mut c.limits.max_clients_per_address, value::number(t, 0..=u64::from(u32::MAX)).map(|n| n as usize))),
    live!("limits" "handshake_timeout", "duration", "0s to 1h; 0s for no limit", Text,
        "How long a new client may take to authenticate, if a password is set. A client that has sent no command within this time is disconnected when another needs its slot.",
        |c| value::write_duration(c.limits.handshake_timeout),
        |c, t| put(&mut c.limits.handshake_timeout, value::duration(t, Duration::ZERO..=secs(3600)))),
    live!("limits" "max_client_memory", "size or percent", "0 to 1024GiB, 0 for no limit; or 1% to 100%", Text,
        "The total memory for the requests and unsent replies of all clients (Redis's maxmemory-clients). Above it, the largest clients are disconnected, except those with CLIENT NO-EVICT. A percentage refers to the memory available to the process.",
        |c| value::write_memory(c.limits.max_client_memory),
        |c, t| put(&mut c.limits.max_client_memory, value::memory(t, 1024 * GIB))),
    live!("limits" "tracking_table_max_keys", "number", "0 to 2^63 - 1; 0 for no limit", Bare,
        "The maximum number of keys that this node tracks for CLIENT TRACKING (Redis's tracking-table-max-keys). At the limit, other keys are dropped and their readers receive an invalidation.",
        |c| c.limits.tracking_table_max_keys.to_string(),
        |c, t| put(&mut c.limits.tracking_table_max_keys, value::number(t, 0..=i64::MAX as u64).map(|n| n as usize))),
    live!("limits" "max_data_bytes", "size", "0 to 1048576GiB; 0 for no limit", Text,
        "The size limit of the data (Redis's maxmemory). Above it, keys are evicted or writes return OOM, as limits.eviction_policy says.",
        |c| value::write_size(c.limits.max_data_bytes),
        |c, t| put(&mut c.limits.max_data_bytes, value::size(t, 0..=GIB << 20))),
    live!("limits" "eviction_policy", "policy", "noeviction, allkeys-lru, allkeys-lfu, allkeys-random, volatile-lru, volatile-lfu, volatile-random or volatile-ttl", Text,
        "Which keys the leader evicts above limits.max_data_bytes (Redis's maxmemory-policy).",
        |c| c.limits.eviction_policy.name().to_owned(),
        |c, t| put(&mut c.limits.eviction_policy, one_of(t, EvictionPolicy::ALL))),
    live!("limits" "client_output", "class hard soft seconds", "for normal, replica and pubsub, as Redis's client-output-buffer-limit", Text,
    "Output buffer limits. A client is disconnected at the hard limit, or after the given seconds at the soft limit; 0 for no limit. Subscribers are in the pubsub class.",
    |c| c.limits.client_output.to_string(),
    |c, t| {
        let limits = c.limits.client_output.with(t);
        put(&mut c.limits.client_output, limits.map_err(|_| "as in \"normal 0 0 0 pubsub 32mb 8mb 60\"".into()))
    }),
    live!("limits" "max_bulk_bytes", "size", "1KiB to 512MiB", Text,
        "The maximum size of one argument (Redis's proto-max-bulk-len).",
        |c| value::write_size(c.limits.max_bulk_bytes as u64),
        |c, t| put(&mut c.limits.max_bulk_bytes, value::size(t, KIB..=512 * MIB).map(|n| n as usize))),
    live!("limits" "max_args", "number", "16 to 1048576", Bare,
        "The maximum number of arguments of one command.",
        |c| c.limits.max_args.to_string(),
        |c, t| put(&mut c.limits.max_args, value::number(t, 16..=MIB).map(|n| n as usize))),
    live!("limits" "query_buffer_bytes", "size", "64KiB to 4GiB", Text,
        "The maximum unparsed input of one connection (Redis's client-query-buffer-limit).",
        |c| value::write_size(c.limits.query_buffer_bytes as u64),
        |c, t| put(&mut c.limits.query_buffer_bytes, value::size(t, 64 * KIB..=4 * GIB).map(|n| n as usize))),
    live!("limits" "replica_backlog_bytes", "size", "0 to 4GiB", Text,
        "How many bytes of changes a Redis replica may miss, and still reconnect without a full copy. Each replica has its own backlog.",
        |c| value::write_size(c.limits.replica_backlog_bytes as u64),
        |c, t| put(&mut c.limits.replica_backlog_bytes, value::size(t, 0..=4 * GIB).map(|n| n as usize))),
    live!("limits" "reply_buffer_bytes", "size", "64KiB to 4GiB", Text,
        "The maximum unsent replies of one connection. At the limit, the node stops reading from the connection until the client has read them.",
        |c| value::write_size(c.limits.reply_buffer_bytes as u64),
        |c, t| put(&mut c.limits.reply_buffer_bytes, value::size(t, 64 * KIB..=4 * GIB).map(|n| n as usize))),
    live!("limits" "max_pipeline", "number", "1 to 1048576", Bare,
        "The maximum number of commands of one connection that are processed at once.",
        |c| c.limits.max_pipeline.to_string(),
        |c, t| put(&mut c.limits.max_pipeline, value::number(t, 1..=MIB).map(|n| n as usize))),
    live!("limits" "max_inflight_bytes", "size", "1MiB to 64GiB", Text,
        "The maximum size of the writes in flight over all connections. Above it, writes get BUSY.",
        |c| value::write_size(c.limits.max_inflight_bytes as u64),
        |c, t| put(&mut c.limits.max_inflight_bytes, value::size(t, MIB..=64 * GIB).map(|n| n as usize))),
    live!("limits" "idle_timeout", "duration", "0s to 2147483647s; 0s for never", Text,
        "A client connection that is idle this long is closed (Redis's timeout). A client that is reading a reply, however slowly, is not idle.",
        |c| value::write_duration(c.limits.idle_timeout),
        |c, t| put(&mut c.limits.idle_timeout, value::duration(t, Duration::ZERO..=secs(i32::MAX as u64)))),
    live!("redis" "parameters", "name=value", "Redis parameters without an equivalent option", List,
        "Values that were set with CONFIG SET and that CONFIG GET returns under their Redis names. They have no effect.",
        |c| c.redis.parameters.to_string(),
        |c, t| put(&mut c.redis.parameters, InertParameters::parse(t))),
    live!("log" "level", "levels", "error, warn, info, debug; also by target, as in info,openraft=warn", Text,
        "The log level.",
        |c| c.log.level.clone(),
        |c, t| put(&mut c.log.level, non_empty(t))),
    option!("log" "format", "text | json", "one of the two", Text,
        "The format of log lines.",
        |c| match c.log.format { LogFormat::Text => "text", LogFormat::Json => "json" }.to_owned(),
        |c, t| put(&mut c.log.format, one_of(t, &[("text", LogFormat::Text), ("json", LogFormat::Json)]))),
    option!("log" "file", "path", "empty for standard error", Text,
        "The file that log lines are appended to.",
        |c| c.log.file.as_ref().map(|p| p.display().to_string()).unwrap_or_default(),
        |c, t| put(&mut c.log.file, Ok((!t.is_empty()).then(|| PathBuf::from(t))))),
    option!("log" "performance_interval", "duration", "0s to 24h; 0s for never", Text,
        "How often to log performance figures: commands per second, latencies, the applied index and fsync times.",
        |c| value::write_duration(c.log.performance_interval),
        |c, t| put(&mut c.log.performance_interval, value::duration(t, Duration::ZERO..=secs(86_400)))),
    live!("log" "lagging_entries", "number", "1 to 1000000000", Bare,
        "The leader logs a follower that lags by this many entries, and again when it has caught up.",
        |c| c.log.lagging_entries.to_string(),
        |c, t| put(&mut c.log.lagging_entries, value::number(t, 1..=1_000_000_000))),
    live!("log" "max_file_bytes", "size", "0 to 1024GiB; 0 for no limit", Text,
        "The size at which the log file is rotated to FILE.1.",
        |c| value::write_size(c.log.max_file_bytes),
        |c, t| put(&mut c.log.max_file_bytes, value::size(t, 0..=1024 * GIB))),
    live!("log" "max_files", "number", "1 to 1000", Bare,
        "The maximum number of log files, including the current one. The oldest is deleted first.",
        |c| c.log.max_files.to_string(),
        |c, t| put(&mut c.log.max_files, value::number(t, 1..=1000).map(|n| n as u32))),
    live!("log" "slow_command_us", "microseconds", "-1 to 2^63 - 1; -1 for none, 0 for all", Bare,
        "Commands that take longer than this are recorded in SLOWLOG (Redis's slowlog-log-slower-than).",
        |c| c.log.slow_command_us.to_string(),
        |c, t| put(&mut c.log.slow_command_us, value::integer(t, -1..=i64::MAX))),
    live!("log" "slow_commands", "number", "0 to 1000000", Bare,
        "The maximum number of SLOWLOG entries. The oldest are dropped first (Redis's slowlog-max-len).",
        |c| c.log.slow_commands.to_string(),
        |c, t| put(&mut c.log.slow_commands, value::number(t, 0..=1_000_000).map(|n| n as usize))),
    live!("log" "latency_threshold_ms", "milliseconds", "0 to 2^63 - 1; 0 for none", Bare,
        "Events that take at least this long are recorded for LATENCY (Redis's latency-monitor-threshold).",
        |c| c.log.latency_threshold_ms.to_string(),
        |c, t| put(&mut c.log.latency_threshold_ms, value::number(t, 0..=i64::MAX as u64))),
    live!("log" "latency_tracking", "boolean", "true or false", Bare,
        "Whether INFO shows the latencies of each command (Redis's latency-tracking).",
        |c| c.log.latency_tracking.to_string(),
        |c, t| put(&mut c.log.latency_tracking, value::boolean(t))),
    live!("log" "latency_percentiles", "percentiles", "up to 10 numbers from 0 to 100", Text,
        "The latency percentiles that INFO shows (Redis's latency-tracking-info-percentiles).",
        |c| value::write_numbers(&c.log.latency_percentiles),
        |c, t| put(&mut c.log.latency_percentiles, value::percentiles(t))),
    option!("audit" "file", "path", "empty for none", Text,
        "The file that lines of the audit log are appended to, as JSON.",
        |c| c.audit.file.as_ref().map(|p| p.display().to_string()).unwrap_or_default(),
        |c, t| put(&mut c.audit.file, Ok((!t.is_empty()).then(|| PathBuf::from(t))))),
    option!("audit" "fsync", "boolean", "true or false", Bare,
        "Whether the reply to a change waits until its audit lines are on disk. If they cannot be written, it is sent after 2 s.",
        |c| c.audit.fsync.to_string(),
        |c, t| put(&mut c.audit.fsync, value::boolean(t))),
    option!("audit" "max_file_bytes", "size", "0 to 1024GiB; 0 for no limit", Text,
        "The size at which the audit log is rotated to FILE.1.",
        |c| value::write_size(c.audit.max_file_bytes),
        |c, t| put(&mut c.audit.max_file_bytes, value::size(t, 0..=1024 * GIB))),
    option!("audit" "max_files", "number", "1 to 1000", Bare,
        "The maximum number of audit log files, including the current one. The oldest is deleted first.",
        |c| c.audit.max_files.to_string(),
        |c, t| put(&mut c.audit.max_files, value::number(t, 1..=1000).map(|n| n as u32))),
    option!("metrics" "history_retention", "duration", "0s to 366d; 0s for no history", Text,
        "How long samples are kept for GET /metrics/history.",
        |c| value::write_duration(c.metrics.history_retention),
        |c, t| put(&mut c.metrics.history_retention, value::duration(t, Duration::ZERO..=secs(366 * 86_400)))),
    option!("metrics" "history_interval", "duration", "100ms to 1h", Text,
        "The time between two samples.",
        |c| value::write_duration(c.metrics.history_interval),
        |c, t| put(&mut c.metrics.history_interval, value::duration(t, millis(100)..=secs(3600)))),
    option!("metrics" "history_max_bytes", "size", "1MiB to 64GiB", Text,
        "The maximum disk space of the history. The oldest samples are deleted first.",
        |c| value::write_size(c.metrics.history_max_bytes),
        |c, t| put(&mut c.metrics.history_max_bytes, value::size(t, MIB..=64 * GIB))),
    option!("backup" "destination", "path or URL", "an existing directory, or s3://BUCKET/PREFIX; empty for no backups", Text,
        "Where the leader stores backups and the log. A directory should be shared by all members.",
        |c| c.backup.destination.clone(),
        |c, t| put(&mut c.backup.destination, Ok(t.to_owned()))),
    option!("backup" "interval", "duration", "1s to 366d", Text,
        "The time between two full backups.",
        |c| value::write_duration(c.backup.interval),
        |c, t| put(&mut c.backup.interval, crate::backup::duration(t, secs(1)..=secs(366 * 86_400)))),
    option!("backup" "log_interval", "duration", "0s to 1h; 0s for no log archive", Text,
        "How often new log entries are archived. A lost cluster loses the writes of about this long.",
        |c| value::write_duration(c.backup.log_interval),
        |c, t| put(&mut c.backup.log_interval, crate::backup::duration(t, Duration::ZERO..=secs(3600)))),
    option!("backup" "verify_interval", "duration", "0s to 366d; 0s for never", Text,
        "How often the leader restores the newest backup as a test. That needs disk space for a second copy of the data.",
        |c| value::write_duration(c.backup.verify_interval),
        |c, t| put(&mut c.backup.verify_interval, crate::backup::duration(t, Duration::ZERO..=secs(366 * 86_400)))),
    option!("backup" "retention", "duration", "0s to 3660d", Text,
        "How far back a restore can go. Backups and log that are not needed for that are deleted.",
        |c| value::write_duration(c.backup.retention),
        |c, t| put(&mut c.backup.retention, crate::backup::duration(t, Duration::ZERO..=secs(3660 * 86_400)))),
    option!("backup" "min_backups", "number", "1 to 10000", Bare,
        "The number of newest backups that are kept whatever their age.",
        |c| c.backup.min_backups.to_string(),
        |c, t| put(&mut c.backup.min_backups, value::number(t, 1..=10_000).map(|n| n as usize))),
    option!("backup" "max_log_bytes", "size", "0 to 1024GiB", Text,
        "The extra disk space for log entries that are not archived yet. Beyond it they are purged, and the archive has a gap.",
        |c| value::write_size(c.backup.max_log_bytes),
        |c, t| put(&mut c.backup.max_log_bytes, value::size(t, 0..=1024 * GIB))),
    option!("backup" "passphrase_file", "path", "empty for no encryption", Text,
        "The file with the passphrase that encrypts the backups and the log.",
        |c| c.backup.passphrase_file.as_ref().map(|p| p.display().to_string()).unwrap_or_default(),
        |c, t| put(&mut c.backup.passphrase_file, Ok((!t.is_empty()).then(|| PathBuf::from(t))))),
    option!("backup" "s3_endpoint", "URL", "https://HOST[:PORT] or http://HOST[:PORT]; empty for Amazon S3", Text,
        "The server of an S3-compatible store.",
        |c| c.backup.s3_endpoint.clone(),
        |c, t| put(&mut c.backup.s3_endpoint, Ok(t.to_owned()))),
    option!("backup" "s3_region", "text", "any region", Text,
        "The region of the bucket.",
        |c| c.backup.s3_region.clone(),
        |c, t| put(&mut c.backup.s3_region, non_empty(t))),
    ConfigOption {
        secret: true,
        ..option!("backup" "s3_access_key_id", "text", "empty for the variable AWS_ACCESS_KEY_ID", Text,
        "The id of the access key.",
        |c| c.backup.s3_access_key_id.clone(),
        |c, t| put(&mut c.backup.s3_access_key_id, Ok(t.to_owned())))
    },
    secret_file!("backup" "s3_access_key_id_file"),
    ConfigOption {
        secret: true,
        ..option!("backup" "s3_secret_access_key", "text", "empty for the variable AWS_SECRET_ACCESS_KEY", Text,
        "The secret of the access key.",
        |c| c.backup.s3_secret_access_key.clone(),
        |c, t| put(&mut c.backup.s3_secret_access_key, Ok(t.to_owned())))
    },
    secret_file!("backup" "s3_secret_access_key_file"),
    option!("backup" "s3_instance_credentials", "boolean", "true or false", Bare,
        "Whether the role of the pod, container or machine is used instead of an access key. That may contact the cloud's metadata service.",
        |c| c.backup.s3_instance_credentials.to_string(),
        |c, t| put(&mut c.backup.s3_instance_credentials, value::boolean(t))),
    option!("backup" "s3_virtual_hosted", "boolean", "true or false", Bare,
        "Whether the bucket is put in front of the endpoint's host name, instead of into the path.",
        |c| c.backup.s3_virtual_hosted.to_string(),
        |c, t| put(&mut c.backup.s3_virtual_hosted, value::boolean(t))),
    option!("backup" "s3_single_deletes", "boolean", "true or false", Bare,
        "Whether objects are deleted one by one, for providers without DeleteObjects.",
        |c| c.backup.s3_single_deletes.to_string(),
        |c, t| put(&mut c.backup.s3_single_deletes, value::boolean(t))),
    live!("source" "user", "text", "empty for default", Text,
        "The user at the source (Redis's masteruser). The node that receives REPLICAOF passes it to the cluster.",
        |c| c.source.user.clone(),
        |c, t| put(&mut c.source.user, Ok(t.to_owned()))),
    ConfigOption {
        secret: true,
        ..live!("source" "password", "text", "empty for none", Text,
        "The password at the source (Redis's masterauth). The node that receives REPLICAOF passes it to the cluster.",
        |c| c.source.password.clone(),
        |c, t| put(&mut c.source.password, password(t)))
    },
    secret_file!("source" "password_file"),
    live!("source" "tls", "boolean", "true or false", Bare,
        "Whether the source is reached by TLS (Redis's tls-replication). The node that receives REPLICAOF passes it to the cluster.",
        |c| c.source.tls.to_string(),
        |c, t| put(&mut c.source.tls, value::boolean(t))),
    live!("source" "ca_file", "path", "empty for tls.ca_file", Text,
        "The CAs that verify the source's certificate, in PEM. Each node uses its own while it is the leader.",
        |c| c.source.ca_file.display().to_string(),
        |c, t| put(&mut c.source.ca_file, Ok(PathBuf::from(t)))),
    live!("source" "cert_file", "path", "empty for tls.cert_file, if there is one", Text,
        "The client certificate that this node presents to the source, in PEM.",
        |c| c.source.cert_file.display().to_string(),
        |c, t| put(&mut c.source.cert_file, Ok(PathBuf::from(t)))),
    live!("source" "key_file", "path", "required with source.cert_file", Text,
        "The private key of that certificate, in PEM.",
        |c| c.source.key_file.display().to_string(),
        |c, t| put(&mut c.source.key_file, Ok(PathBuf::from(t)))),
    live!("source" "buffer_bytes", "size", "0 to 1024GiB", Text,
        "The disk space on the leader for data that is received and not yet applied; at most a quarter of the free space is used.",
        |c| value::write_size(c.source.buffer_bytes),
        |c, t| put(&mut c.source.buffer_bytes, value::size(t, 0..=1024 * GIB))),
];

fn put<T>(slot: &mut T, value: Result<T, Expected>) -> Result<(), Expected> {
    *slot = value?;
    Ok(())
}

fn name_of<T: PartialEq>(value: T, choices: &[(&str, T)]) -> String {
    choices
        .iter()
        .find(|(_, choice)| *choice == value)
        .map(|(name, _)| (*name).to_owned())
        .unwrap_or_default()
}

fn one_of<T: Copy>(text: &str, choices: &[(&str, T)]) -> Result<T, Expected> {
    choices
        .iter()
        .find(|(name, _)| name.eq_ignore_ascii_case(text.trim()))
        .map(|(_, value)| *value)
        .ok_or_else(|| {
            let names: Vec<_> = choices.iter().map(|(name, _)| format!("{name:?}")).collect();
            Expected::from(names.join(" or "))
        })
}

fn consistency(text: &str) -> Result<Consistency, Expected> {
    Consistency::parse(text).map_err(|_| {
        "linearizable, lease, session, eventual, or bounded and a duration, as in \"bounded 500ms\"".into()
    })
}

/// Sentinel's events separate their fields with spaces.
fn service_name(text: &str) -> Result<String, Expected> {
    let is_valid = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic());
    if is_valid {
        Ok(text.to_owned())
    } else {
        Err("a name of printable ASCII characters without spaces".into())
    }
}

fn non_empty(text: &str) -> Result<String, Expected> {
    if text.trim().is_empty() { Err("a non-empty string".into()) } else { Ok(text.to_owned()) }
}

fn non_empty_path(text: &str) -> Result<PathBuf, Expected> {
    non_empty(text).map(PathBuf::from)
}

fn optional_host_port(text: &str) -> Result<Option<String>, Expected> {
    if text.is_empty() { Ok(None) } else { value::host_port(text).map(Some) }
}

fn cluster_id(text: &str) -> Result<String, Expected> {
    let well_formed =
        text.len() <= 64 && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b));
    if well_formed { Ok(text.to_owned()) } else { Err("up to 64 letters, digits, - and _".into()) }
}

/// Rejects the redaction placeholder, so that a client that replays `CONFIG GET` output cannot make it the password.
fn password(text: &str) -> Result<String, Expected> {
    if text == SHOWN_SECRET {
        return Err(format!("the password itself: {SHOWN_SECRET} only stands in its place").into());
    }
    Ok(text.to_owned())
}

fn secret(text: &str) -> Result<String, Expected> {
    let well_formed = (16..=256).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_graphic());
    if text.is_empty() || well_formed {
        Ok(text.to_owned())
    } else {
        Err("16 to 256 visible ASCII characters without blanks".into())
    }
}
