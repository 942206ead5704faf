//! The parsed and validated configuration, in the units that the code uses.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crate::consistency::Consistency;
use crate::defaults::MIB;
use crate::eviction::EvictionPolicy;
use crate::keyspace_events::KeyspaceEvents;
pub use crate::member::Member;
pub use crate::memory_bound::MemoryBound;
use crate::output_limits::OutputLimits;
use crate::redis_parameters::InertParameters;
use crate::tls::Tls;

/// Everything a node needs to know to start.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClusterConfig {
    /// The paths in options such as `cluster.secret_file`, by the option's name.
    pub secret_files: std::collections::BTreeMap<&'static str, String>,
    /// The node's identity, data directory and resources.
    pub node: Node,
    /// Listen addresses and client-facing behaviour.
    pub listen: Listen,
    /// Addresses advertised to clients and peers.
    pub advertise: Advertise,
    /// TLS for clients.
    pub tls: Tls,
    /// TLS for the HTTP listener.
    pub tls_http: Tls,
    /// TLS between nodes.
    pub tls_raft: Tls,
    /// Cluster identity and membership.
    pub cluster: Cluster,
    /// Consensus.
    pub raft: Raft,
    /// The storage backend.
    pub storage: Storage,
    /// Resource limits.
    pub limits: Limits,
    /// `[redis]`
    pub redis: Redis,
    /// Logging.
    pub log: Log,
    /// The audit log.
    pub audit: Audit,
    /// The metric history.
    pub metrics: Metrics,
    /// Scheduled backups.
    pub backup: crate::backup::Backup,
    /// The server that `REPLICAOF` follows.
    pub source: crate::source::Source,
}

/// `[node]`
#[derive(Clone, Debug, PartialEq)]
pub struct Node {
    /// The node id, which starts at 1 and is never reused; 0 to have one assigned.
    pub id: u64,
    /// The directory of the Raft log, the snapshots, the identity and the embedded storage.
    pub data_dir: PathBuf,
    /// The failure domain within the site; empty for none.
    pub zone: String,
    /// The data center or region; empty for none.
    pub site: String,
    /// Whether the configuration file is watched for changes.
    pub watch_config: bool,
    /// Threads that serve clients and consensus; 0 for as many as there are processors.
    pub threads: usize,
    /// The memory budget for all caches and buffers, including overhead. If unbounded, each is sized by its own option.
    pub cache_memory: MemoryBound,
    /// The disk space that is set aside for deletions on a full disk; zero for none.
    pub disk_reserve: u64,
}

impl Node {
    /// How many threads serve clients and consensus.
    pub fn worker_threads(&self) -> usize {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        // Short runs are applied on one of these threads. Heartbeats need another while that one waits for the disk.
        if self.threads == 0 { processors.max(2) } else { self.threads }
    }
}

/// `[listen]`
#[derive(Clone, Debug, PartialEq)]
pub struct Listen {
    /// Where Redis clients connect.
    pub resp: SocketAddr,
    /// Where the other nodes connect.
    pub raft: SocketAddr,
    /// Where Prometheus and operators connect; none switches it off.
    pub http: Option<SocketAddr>,
    /// The password that clients must give (`requirepass`); empty for none.
    pub password: String,
    /// Where `ACL SAVE` writes the users, and `ACL LOAD` reads them (`aclfile`).
    pub acl_file: Option<PathBuf>,
    /// Whether only this machine is served while no password is set (`protected-mode`).
    pub protected_mode: bool,
    /// Whether to close a client's connection when a command fails because the cluster is unavailable.
    pub close_on_failure: bool,
    /// How clients learn that the cluster could not serve a command.
    pub failure_replies: FailureReplies,
    /// The server mode reported to clients.
    pub redis_mode: RedisMode,
    /// Whether followers report the role of a replica, instead of that of a master.
    pub followers_as_replicas: bool,
    /// Whether a replica of unknown version gets the format of Redis 6.2, instead of 7.0.
    pub redis_6_replicas: bool,
    /// Whether the console may run commands, and so read and write data.
    pub console_commands: bool,
    /// The Unix socket for clients.
    pub unix_socket: Option<PathBuf>,
    /// Its permission bits.
    pub unix_socket_mode: u32,
    /// A listener that presents itself as a Redis Sentinel.
    pub sentinel: Option<SocketAddr>,
    /// The service name that Sentinel clients ask for.
    pub sentinel_service: String,
    /// Whether clients of `sentinel` must log in to find the leader.
    pub sentinel_auth: bool,
    /// A password that is good only for finding the leader at `sentinel`; empty for none.
    pub sentinel_password: String,
    /// The default read consistency of clients; `None` to use that of `[raft]`.
    pub consistency: Option<Consistency>,
    /// Which keyspace notifications are published (`notify-keyspace-events`).
    pub keyspace_events: KeyspaceEvents,
    /// Which clients may call `DEBUG` (`enable-debug-command`).
    pub debug_commands: DebugCommands,
}

/// How clients learn that the cluster could not serve a command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FailureReplies {
    /// `CLUSTERDOWN`, `NOCLUSTER`, `BUSY` or `TIMEOUT`.
    Explicit,
    /// `LOADING` if the command was not executed, a closed connection if its outcome is unknown.
    #[default]
    Retryable,
}

/// The server mode reported to clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RedisMode {
    /// `cluster` for a member of a cluster, otherwise `standalone`.
    #[default]
    Auto,
    /// Always `standalone`.
    Standalone,
}

/// Which clients may call `DEBUG`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DebugCommands {
    /// No client.
    No,
    /// Local clients.
    #[default]
    Local,
    /// Any client with admin permissions.
    Yes,
}

/// `[advertise]`: host and port as others reach them; the listen addresses if not set.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Advertise {
    /// `host:port` for clients.
    pub resp: Option<String>,
    /// `host:port` for other nodes.
    pub raft: Option<String>,
    /// `host:port` of the Sentinel listener.
    pub sentinel: Option<String>,
    /// The address of `cluster.join` that the node has found to be its own. Not an option: it is set once at run time,
    /// for all clones of this configuration.
    pub discovered: Arc<OnceLock<String>>,
}

/// `[cluster]`
#[derive(Clone, Debug, PartialEq)]
pub struct Cluster {
    /// False: stand-alone, no Raft.
    pub enabled: bool,
    /// The cluster's id; empty: made from the members at first start.
    pub id: String,
    /// The shared secret that authenticates peers; required with more than one member.
    pub secret: String,
    /// A second secret that is accepted from peers during rotation; empty for none.
    pub other_secret: String,
    /// The members that form the cluster.
    pub members: Vec<Member>,
    /// Seed nodes of the cluster to join: `host:port` of their Raft listeners.
    pub join: Vec<String>,
    /// The number of nodes that `join` resolves to, if they form the cluster themselves; otherwise zero.
    pub size: usize,
    /// Whether a member whose data is lost or corrupt rejoins under a new id by itself.
    pub rejoin: bool,
    /// How a follower handles commands that need the leader.
    pub routing: Routing,
    /// The zone that should have the leader; empty for any.
    pub leader_zone: String,
}

/// How a follower handles a client command that needs the leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Routing {
    /// Forwards the command to the leader.
    Forward,
    /// Redirects the client to the leader with `MOVED`.
    Redirect,
    /// Redirects cluster-aware clients and forwards the commands of all others.
    #[default]
    Auto,
}

/// When an acknowledged write is on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// A majority has synced it.
    Fsync,
    /// A majority has it in the operating system's cache.
    OsCache,
}

/// `[raft]`
#[derive(Clone, Debug, PartialEq)]
pub struct Raft {
    /// The interval between the leader's heartbeats.
    pub heartbeat_interval: Duration,
    /// The minimum election timeout.
    pub election_timeout_min: Duration,
    /// The maximum election timeout.
    pub election_timeout_max: Duration,
    /// When a write is durable.
    pub durability: Durability,
    /// How long a write or a read index may take before the client gets `TIMEOUT`.
    pub request_timeout: Duration,
    /// How many entries may be proposed and not yet committed.
    pub max_inflight_entries: usize,
    /// The network round-trip time from which replication is pipelined.
    pub pipeline_threshold: Duration,
    /// The size at which a batch is closed, bytes.
    pub max_batch_bytes: usize,
    /// The maximum number of commands in a batch.
    pub max_batch_commands: usize,
    /// The maximum bytes of entries in one replication request. A larger entry is sent alone.
    pub max_append_bytes: usize,
    /// Bytes of recent entries kept in memory for replication and apply.
    pub entry_cache_bytes: usize,
    /// Log growth in bytes that triggers a snapshot and a purge of the log before it.
    pub snapshot_log_bytes: u64,
    /// The size of a Kiwi's data from which its snapshots are incremental, bytes.
    pub incremental_snapshot_bytes: u64,
    /// Entries kept before the newest snapshot, for followers that are a little behind.
    pub keep_entries: u64,
    /// The maximum bytes of log that a leader retains for a follower that is catching up.
    pub follower_log_bytes: u64,
    /// The default read consistency.
    pub consistency: Consistency,
    /// Whether `lease` reads use the leader's lease; if not, they are served as linearizable reads.
    pub lease_reads: bool,
    /// By how many percent one node's clock may be slower than another's.
    pub max_clock_drift: u32,
    /// The interval between health probes to each peer.
    pub health_interval: Duration,
    /// How long one run of entries may compute before the node exits; zero for no limit.
    pub apply_timeout: Duration,
    /// How often a member reads all its files to find corruption; zero for never.
    pub scrub_interval: Duration,
    /// How often the members compare all their content; zero for never.
    pub compare_interval: Duration,
    /// Whether a member hashes the effects of each log entry, and compares them with those on the voters.
    pub compare_effects: bool,
    /// A voter that is unreachable for this long is removed; zero for never.
    pub remove_dead_after: Duration,
    /// Dead voters are not removed automatically at or below this number of voters.
    pub remove_dead_min_voters: usize,
}

impl Raft {
    /// The write buffer of the log's database in bytes: a quarter of the entry cache, at most 16 MiB. It is flushed all
    /// at once, so a larger buffer stalls other disk writes for longer.
    pub fn log_buffer_bytes(&self) -> usize {
        (self.entry_cache_bytes / 4).min(16 * MIB)
    }
}

/// The kind of storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StorageKind {
    /// RocksDB inside the proxy.
    Embedded,
    /// An unmodified Kiwi server, in a separate process.
    Kiwi,
    /// Memory only; for tests.
    Memory,
    /// A storage that the program has registered under this name.
    Plugin(&'static str),
}

impl StorageKind {
    /// The name in `cluster.conf`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Embedded => "embedded",
            Self::Kiwi => "kiwi",
            Self::Memory => "memory",
            Self::Plugin(name) => name,
        }
    }
}

/// `[storage]`
#[derive(Clone, Debug, PartialEq)]
pub struct Storage {
    /// The storage backend.
    pub kind: StorageKind,
    /// The tables of plug-in storages, by name.
    pub tables: toml::Table,
    /// The block cache of the embedded engine, bytes.
    pub block_cache_bytes: usize,
    /// The record cache of the embedded engine, bytes.
    pub record_cache_bytes: usize,
    /// The write buffer of the embedded engine, bytes.
    pub write_buffer_bytes: usize,
    /// `host:port` of the storage server.
    pub address: String,
    /// The user name for the storage server; empty for the default user.
    pub username: String,
    /// The password for the storage server; empty for none.
    pub password: String,
    /// The number of connections to the storage server.
    pub connections: usize,
    /// The timeout for one reply from the storage server.
    pub timeout: Duration,
    /// How long the storage server may still execute a request after its reply was lost.
    pub settle_time: Duration,
    /// Whether to send enough concurrent requests that Kiwi executes them without its batching delay.
    pub hurry: bool,
    /// Values up to this many bytes are also stored in the local index.
    pub keep_values: usize,
    /// The cache of values recently read from or written to the storage server, bytes; zero for none.
    pub cache_size: usize,
    /// The open file limit of the embedded engine, or of the local index for Kiwi.
    pub max_open_files: usize,
}

/// `[limits]`
#[derive(Clone, Debug, PartialEq)]
pub struct Limits {
    /// The maximum size of the data on a node's disk, bytes; zero for no limit.
    pub max_data_bytes: u64,
    /// Which keys are evicted above `max_data_bytes`.
    pub eviction_policy: EvictionPolicy,
    /// Databases that clients can select.
    pub databases: u8,
    /// The memory limit of one command, script or transaction, bytes.
    pub command_memory: u64,
    /// Its limit on work, in steps.
    pub command_work: u64,
    /// A script's instruction budget. Library functions are charged in the same unit.
    pub script_instructions: u64,
    /// A script's memory limit, bytes.
    pub script_memory: usize,
    /// Client connections.
    pub max_clients: usize,
    /// The longest single argument, bytes (Redis's `proto-max-bulk-len`).
    pub max_bulk_bytes: usize,
    /// The maximum number of arguments of a command.
    pub max_args: usize,
    /// Unparsed input of one connection, bytes.
    pub query_buffer_bytes: usize,
    /// The stream that is kept for each Redis replica to resume from, bytes.
    pub replica_backlog_bytes: usize,
    /// Unsent replies of one connection, bytes.
    pub reply_buffer_bytes: usize,
    /// Commands taken from one connection's buffer at once.
    pub max_pipeline: usize,
    /// Bytes of in-flight writes across all connections.
    pub max_inflight_bytes: usize,
    /// A connection that is idle this long is closed; zero for never.
    pub idle_timeout: Duration,
    /// Client connections per remote address; zero for no limit.
    pub max_clients_per_address: usize,
    /// The time for a new connection to send its first command and authenticate; zero for no limit.
    pub handshake_timeout: Duration,
    /// Memory of all client connections together.
    pub max_client_memory: MemoryBound,
    /// Keys that are remembered for `CLIENT TRACKING`; zero for no bound.
    pub tracking_table_max_keys: usize,
    /// The unread output at which a client is disconnected (`client-output-buffer-limit`).
    pub client_output: OutputLimits,
}

/// `[redis]`
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Redis {
    /// Stored values of Redis parameters that have no effect here.
    pub parameters: InertParameters,
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// Human-readable text.
    Text,
    /// One JSON object a line.
    Json,
}

/// `[log]`
#[derive(Clone, Debug, PartialEq)]
pub struct Log {
    /// A level, or levels by target as in `info,raft=debug`.
    pub level: String,
    /// The format of log lines.
    pub format: LogFormat,
    /// A file; none for standard error.
    pub file: Option<PathBuf>,
    /// The interval between performance summaries in the log; zero for never.
    pub performance_interval: Duration,
    /// A follower that lags by this many entries is reported.
    pub lagging_entries: u64,
    /// The size at which the log file is rotated, bytes; zero for never.
    pub max_file_bytes: u64,
    /// The maximum number of files, including the active one.
    pub max_files: u32,
    /// Commands that take longer are in the slow log, microseconds; -1 for none (`slowlog-log-slower-than`).
    pub slow_command_us: i64,
    /// The maximum length of the slow log (`slowlog-max-len`).
    pub slow_commands: usize,
    /// The minimum duration of events recorded for `LATENCY`, milliseconds; 0 for none (`latency-monitor-threshold`).
    pub latency_threshold_ms: u64,
    /// Whether latencies are shown by command (`latency-tracking`).
    pub latency_tracking: bool,
    /// The reported latency percentiles (`latency-tracking-info-percentiles`).
    pub latency_percentiles: Vec<f64>,
}

/// `[audit]`
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Audit {
    /// The file; none for no audit log.
    pub file: Option<PathBuf>,
    /// Whether a change is acknowledged only after its audit records are synced.
    pub fsync: bool,
    /// The size at which the file is rotated, bytes; zero for never.
    pub max_file_bytes: u64,
    /// The maximum number of files, including the active one.
    pub max_files: u32,
}

/// `[metrics]`
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Metrics {
    /// How long samples are kept; zero for no history.
    pub history_retention: Duration,
    /// The time between two samples.
    pub history_interval: Duration,
    /// The maximum disk space of the history, bytes.
    pub history_max_bytes: u64,
}

impl ClusterConfig {
    /// The TLS settings of each port, by the name of their section.
    pub fn tls_sections(&self) -> [(&'static str, &Tls); 3] {
        [("tls", &self.tls), ("tls_http", &self.tls_http), ("tls_raft", &self.tls_raft)]
    }

    /// The node's id: `node.id`, or that of the only member; 0 if the configuration does not say.
    pub fn own_id(&self) -> u64 {
        match &self.cluster.members[..] {
            [only] if self.node.id == 0 => only.id,
            _ => self.node.id,
        }
    }

    /// The `host:port` advertised to peers. In order of precedence: `advertise.raft`, this node's entry in
    /// `cluster.members`, the discovered address, the listen address.
    pub fn advertised_raft(&self) -> String {
        let own = || self.cluster.members.iter().find(|member| member.id == self.own_id());
        let set = self.advertise.raft.clone().or_else(|| own().map(|member| member.address.clone()));
        set.or_else(|| self.advertise.discovered.get().cloned())
            .unwrap_or_else(|| self.listen.raft.to_string())
    }

    /// The read consistency of clients that do not choose one.
    pub fn default_consistency(&self) -> Consistency {
        self.listen.consistency.unwrap_or(self.raft.consistency)
    }

    /// The `host:port` advertised to clients. A node that listens on a wildcard address uses its advertised Raft host.
    pub fn advertised_resp(&self) -> String {
        let listen = self.listen.resp;
        if let Some(set) = &self.advertise.resp {
            return set.clone();
        }
        match self.advertised_raft().rsplit_once(':') {
            Some((host, _)) if listen.ip().is_unspecified() => format!("{host}:{}", listen.port()),
            _ => listen.to_string(),
        }
    }
}

/// The highest node id. Higher ones are not exact in the JSON of many clients.
pub const MAX_NODE_ID: u64 = 1 << 53;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_listener_advertises_its_member_address() {
        let mut config = ClusterConfig::default();
        config.listen.resp = SocketAddr::from(([0, 0, 0, 0], 6400));
        config.listen.raft = SocketAddr::from(([0, 0, 0, 0], 16400));
        assert_eq!(config.advertised_resp(), "0.0.0.0:6400");
        config.cluster.members = vec![Member { id: 1, address: "node1.example:16400".to_owned() }];
        assert_eq!(config.advertised_raft(), "node1.example:16400");
        assert_eq!(config.advertised_resp(), "node1.example:6400");
        config.advertise.raft = Some("10.0.0.1:7".to_owned());
        assert_eq!(config.advertised_raft(), "10.0.0.1:7");
        assert_eq!(config.advertised_resp(), "10.0.0.1:6400");
        config.advertise.resp = Some("redis.example:6379".to_owned());
        assert_eq!(config.advertised_resp(), "redis.example:6379");
        config.advertise.resp = None;
        config.listen.resp = SocketAddr::from(([127, 0, 0, 1], 6400));
        assert_eq!(config.advertised_resp(), "127.0.0.1:6400");
    }
}
