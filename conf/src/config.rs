//! The finished configuration: plain values, checked, in the units that the code computes with.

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
use crate::redis_parameters::Remembered;
use crate::tls::Tls;

/// Everything a node needs to know to start.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClusterConfig {
    /// Who this node is and where its files are.
    pub node: Node,
    /// Where it listens.
    pub listen: Listen,
    /// What it tells others to connect to.
    pub advertise: Advertise,
    /// TLS for clients.
    pub tls: Tls,
    /// TLS over HTTP.
    pub tls_http: Tls,
    /// TLS between nodes.
    pub tls_raft: Tls,
    /// Which cluster it belongs to.
    pub cluster: Cluster,
    /// Consensus.
    pub raft: Raft,
    /// Its storage.
    pub storage: Storage,
    /// The bounds of everything that could grow.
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
    /// The node's id in the cluster, from 1 on, never used for another node; 0 for the one that it is given.
    pub id: u64,
    /// The directory of the Raft log, the snapshots, the identity and the embedded storage.
    pub data_dir: PathBuf,
    /// Whether the file is watched for changes.
    pub watch_config: bool,
    /// Threads that serve clients and consensus; 0 for as many as there are processors.
    pub threads: usize,
    /// The memory budget for all caches and buffers, with their overhead; unbounded where each is as large as its own option says.
    pub cache_memory: MemoryBound,
    /// The disk space that is set aside for deletions on a full disk; zero for none.
    pub disk_reserve: u64,
}

impl Node {
    /// How many threads serve clients and consensus.
    pub fn worker_threads(&self) -> usize {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        if self.threads == 0 { processors } else { self.threads }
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
    /// Whether a client's connection is closed where a command fails because the cluster has no answer.
    pub close_on_failure: bool,
    /// How clients learn that the cluster could not serve a command.
    pub failure_replies: FailureReplies,
    /// The kind of server that clients are told this is.
    pub redis_mode: RedisMode,
    /// A listener that presents itself as a Redis Sentinel.
    pub sentinel: Option<SocketAddr>,
    /// The service name that Sentinel clients ask for.
    pub sentinel_service: String,
    /// The level of reads of clients that name none; none for that of `[raft]`.
    pub consistency: Option<Consistency>,
    /// Which changes of keys are published (`notify-keyspace-events`).
    pub keyspace_events: KeyspaceEvents,
    /// Who may call `DEBUG` (`enable-debug-command`).
    pub debug_commands: DebugCommands,
}

/// How clients learn that the cluster could not serve a command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FailureReplies {
    /// `CLUSTERDOWN`, `NOCLUSTER`, `BUSY` or `TIMEOUT`.
    #[default]
    Explicit,
    /// `LOADING` if the command was not executed, a closed connection if its outcome is unknown.
    Retryable,
}

/// The kind of server that clients are told this is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RedisMode {
    /// `cluster` for a member of a cluster, otherwise `standalone`.
    #[default]
    Auto,
    /// Always `standalone`.
    Standalone,
}

/// Who may call `DEBUG`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DebugCommands {
    /// Nobody.
    No,
    /// Clients of this machine.
    #[default]
    Local,
    /// Whoever may administer the node.
    Yes,
}

impl DebugCommands {
    /// The name in `cluster.conf`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::No => "no",
            Self::Local => "local",
            Self::Yes => "yes",
        }
    }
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
    /// The secret that nodes prove to each other that they know; required in a cluster of more than one.
    pub secret: String,
    /// Another one that other nodes may prove themselves with, while the secret is changed; empty for none.
    pub other_secret: String,
    /// The members that form the cluster.
    pub members: Vec<Member>,
    /// Nodes of a cluster that this one is to join, `host:port` of their Raft listeners.
    pub join: Vec<String>,
    /// How many nodes `join` stands for, if they are to form the cluster themselves; otherwise zero.
    pub size: usize,
    /// Whether a member whose data is lost or corrupt rejoins under a new id by itself.
    pub rejoin: bool,
    /// What a client is told whose command is another node's.
    pub routing: Routing,
}

/// What becomes of a client's command that is for the leader, on a node that does not lead.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Routing {
    /// It is passed on to the leader.
    Forward,
    /// The client is told where the leader is (`MOVED`).
    Redirect,
    /// Clients that have shown that they know clusters are told, the others' commands are passed on.
    #[default]
    Auto,
}

impl Routing {
    /// The name in `cluster.conf`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Forward => "forward",
            Self::Redirect => "redirect",
            Self::Auto => "auto",
        }
    }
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
    /// How often a leader shows itself to followers.
    pub heartbeat_interval: Duration,
    /// The shortest wait of a follower before it stands for election.
    pub election_timeout_min: Duration,
    /// The longest.
    pub election_timeout_max: Duration,
    /// When a write is durable.
    pub durability: Durability,
    /// How long a client waits for a write or a read index before it is told `TIMEOUT`.
    pub request_timeout: Duration,
    /// How many entries may be proposed and not yet committed.
    pub max_inflight_entries: usize,
    /// The size at which a batch is closed, bytes.
    pub max_batch_bytes: usize,
    /// The most commands in one batch.
    pub max_batch_commands: usize,
    /// The most bytes of entries in one replication request (one larger entry travels alone).
    pub max_append_bytes: usize,
    /// Bytes of recent entries kept in memory for replication and apply.
    pub entry_cache_bytes: usize,
    /// A snapshot is made, and the log before it given up, when the log has grown by this many bytes.
    pub snapshot_log_bytes: u64,
    /// Entries kept before the newest snapshot, for followers that are a little behind.
    pub keep_entries: u64,
    /// The most bytes of the log that a leader keeps for a follower that is taking what it lacks.
    pub follower_log_bytes: u64,
    /// The level of reads that name none.
    pub consistency: Consistency,
    /// Whether reads at the level `lease` rest on the leader's lease; if not, they are linearizable ones.
    pub lease_reads: bool,
    /// By how many percent one node's clock may be slower than another's.
    pub max_clock_drift: u32,
    /// How often each node asks each other one whether it is there.
    pub health_interval: Duration,
    /// How often a member reads all its files to find corruption; zero for never.
    pub scrub_interval: Duration,
    /// How often the members compare all their content; zero for never.
    pub compare_interval: Duration,
    /// Whether a member hashes the effects of each log entry, and compares them with those on the voters.
    pub compare_effects: bool,
    /// A voter that is silent for so long is removed; zero for never.
    pub remove_dead_after: Duration,
    /// With so many voters, or fewer, none is removed by itself.
    pub remove_dead_min_voters: usize,
}

impl Raft {
    /// The write buffer of the log's database, bytes: a quarter of the cache of its entries, and 16 MiB at most. It is put
    /// into a file all at once, and the larger that is, the longer other writes wait for the disk.
    pub fn log_buffer_bytes(&self) -> usize {
        (self.entry_cache_bytes / 4).min(16 * MIB)
    }
}

/// The kind of storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StorageKind {
    /// RocksDB inside the proxy.
    Embedded,
    /// An unchanged Kiwi beside the proxy.
    Kiwi,
    /// Memory only; for tests.
    Memory,
}

impl StorageKind {
    /// The name in `cluster.conf`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Embedded => "embedded",
            Self::Kiwi => "kiwi",
            Self::Memory => "memory",
        }
    }
}

/// `[storage]`
#[derive(Clone, Debug, PartialEq)]
pub struct Storage {
    /// Which storage.
    pub kind: StorageKind,
    /// The block cache of the embedded engine, bytes.
    pub block_cache_bytes: usize,
    /// The records in the memory of the embedded engine, bytes.
    pub record_cache_bytes: usize,
    /// The write buffer of the embedded engine, bytes.
    pub write_buffer_bytes: usize,
    /// Where the storage process is, `host:port`.
    pub address: String,
    /// The user that is named to it; empty for the default one.
    pub username: String,
    /// The password that is given to it; empty for none.
    pub password: String,
    /// Connections to it.
    pub connections: usize,
    /// How long one answer of it may take.
    pub timeout: Duration,
    /// How long after a lost answer it may still carry the request out.
    pub settle_time: Duration,
    /// Whether enough requests are sent at once for it to begin at once.
    pub hurry: bool,
    /// Values up to this length stay in the index beside it too, bytes.
    pub keep_values: usize,
    /// Memory for values that were read from it or given to it lately, bytes; zero for none.
    pub cache_size: usize,
    /// Files that the engine, or the index beside a Kiwi, keeps open.
    pub max_open_files: usize,
}

/// `[limits]`
#[derive(Clone, Debug, PartialEq)]
pub struct Limits {
    /// What the data may take on a node's disk, bytes; zero for no bound.
    pub max_data_bytes: u64,
    /// Which keys are removed above that size.
    pub eviction_policy: EvictionPolicy,
    /// Databases that clients can select.
    pub databases: u8,
    /// What a script may do: instructions, and the work of library functions in the same unit.
    pub script_instructions: u64,
    /// What a script may use, bytes.
    pub script_memory: usize,
    /// Client connections.
    pub max_clients: usize,
    /// The longest single argument, bytes (Redis's `proto-max-bulk-len`).
    pub max_bulk_bytes: usize,
    /// The most arguments of one command.
    pub max_args: usize,
    /// Unparsed input of one connection, bytes.
    pub query_buffer_bytes: usize,
    /// Unsent replies of one connection, bytes.
    pub reply_buffer_bytes: usize,
    /// Commands taken from one connection's buffer at once.
    pub max_pipeline: usize,
    /// Bytes of writes that are proposed and not yet answered, over all connections.
    pub max_inflight_bytes: usize,
    /// A connection that is idle this long is closed; zero for never.
    pub idle_timeout: Duration,
    /// Client connections from one address that is not this machine's; zero for no bound.
    pub max_clients_per_address: usize,
    /// How long a new connection has for its first command and for its password; zero for ever.
    pub handshake_timeout: Duration,
    /// Memory of all client connections together.
    pub max_client_memory: MemoryBound,
    /// Keys that are remembered for `CLIENT TRACKING`; zero for no bound.
    pub tracking_table_max_keys: usize,
    /// What a client may leave unread before it is closed (`client-output-buffer-limit`).
    pub client_output: OutputLimits,
}

/// `[redis]`
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Redis {
    /// Values of parameters of Redis that make no difference here.
    pub parameters: Remembered,
}

/// The form of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// For people.
    Text,
    /// One JSON object a line.
    Json,
}

/// `[log]`
#[derive(Clone, Debug, PartialEq)]
pub struct Log {
    /// A level, or levels by target as in `info,raft=debug`.
    pub level: String,
    /// The form.
    pub format: LogFormat,
    /// A file; none for standard error.
    pub file: Option<PathBuf>,
    /// How often a line says how fast the node is; zero for never.
    pub performance_interval: Duration,
    /// A follower that lacks this many entries is told of.
    pub lagging_entries: u64,
    /// The size at which that file is put aside, bytes; zero for never.
    pub max_file_bytes: u64,
    /// The most files, the one that is written among them.
    pub max_files: u32,
    /// Commands that take longer are in the slow log, microseconds; -1 for none (`slowlog-log-slower-than`).
    pub slow_command_us: i64,
    /// The most commands in it (`slowlog-max-len`).
    pub slow_commands: usize,
    /// Events that take as long are kept for `LATENCY`, milliseconds; 0 for none (`latency-monitor-threshold`).
    pub latency_threshold_ms: u64,
    /// Whether latencies are shown by command (`latency-tracking`).
    pub latency_tracking: bool,
    /// Which percentiles of them (`latency-tracking-info-percentiles`).
    pub latency_percentiles: Vec<f64>,
}

/// `[audit]`
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Audit {
    /// The file; none for no audit log.
    pub file: Option<PathBuf>,
    /// Whether a change is answered only when its lines are on disk.
    pub fsync: bool,
    /// The size at which the file is put aside, bytes; zero for never.
    pub max_file_bytes: u64,
    /// The most files, the one that is written among them.
    pub max_files: u32,
}

/// `[metrics]`
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Metrics {
    /// How long samples are kept; zero for no history.
    pub history_retention: Duration,
    /// The time between two samples.
    pub history_interval: Duration,
    /// The most disk space of the history, bytes.
    pub history_max_bytes: u64,
}

impl ClusterConfig {
    /// The node's id: `node.id`, or that of the only member; 0 if the configuration does not say.
    pub fn own_id(&self) -> u64 {
        match &self.cluster.members[..] {
            [only] if self.node.id == 0 => only.id,
            _ => self.node.id,
        }
    }

    /// `host:port` that other nodes are told to connect to: what is set, or how the members call this node, or where
    /// it listens.
    pub fn advertised_raft(&self) -> String {
        let own = || self.cluster.members.iter().find(|member| member.id == self.own_id());
        let set = self.advertise.raft.clone().or_else(|| own().map(|member| member.address.clone()));
        set.or_else(|| self.advertise.discovered.get().cloned())
            .unwrap_or_else(|| self.listen.raft.to_string())
    }

    /// The level of reads of clients that name none.
    pub fn default_consistency(&self) -> Consistency {
        self.listen.consistency.unwrap_or(self.raft.consistency)
    }

    /// `host:port` that clients are told to connect to. A node that listens on every address is reached by clients
    /// under the host that other nodes reach it under.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_listens_everywhere_is_announced_as_the_members_call_it() {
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
