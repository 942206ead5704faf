//! Default values of the configuration.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use crate::config::{
    Audit, Cluster, DebugCommands, Durability, FailureReplies, Limits, Listen, Log, LogFormat, Metrics, Node,
    Raft, RedisMode, Routing, Storage, StorageKind,
};
use crate::consistency::Consistency;
use crate::eviction::EvictionPolicy;
use crate::keyspace_events::KeyspaceEvents;
use crate::memory_bound::MemoryBound;
use crate::output_limits::OutputLimits;

pub(crate) const MIB: usize = 1024 * 1024;

impl Default for Node {
    fn default() -> Self {
        Self {
            id: 0,
            data_dir: PathBuf::from("raft-proxy-data"),
            zone: String::new(),
            site: String::new(),
            watch_config: false,
            threads: 0,
            cache_memory: MemoryBound::Auto,
            disk_reserve: 128 << 20,
        }
    }
}

impl Default for Listen {
    fn default() -> Self {
        let local = |port| SocketAddr::from(([127, 0, 0, 1], port));
        Self {
            resp: local(6400),
            raft: local(16400),
            http: None,
            password: String::new(),
            acl_file: None,
            protected_mode: true,
            close_on_failure: false,
            failure_replies: FailureReplies::default(),
            redis_mode: RedisMode::default(),
            followers_as_replicas: true,
            redis_6_replicas: false,
            console_commands: true,
            unix_socket: None,
            unix_socket_mode: 0o600,
            sentinel: None,
            sentinel_service: "mymaster".to_owned(),
            sentinel_auth: true,
            sentinel_password: String::new(),
            consistency: None,
            keyspace_events: KeyspaceEvents::default(),
            debug_commands: DebugCommands::default(),
        }
    }
}

impl Default for Cluster {
    fn default() -> Self {
        Self {
            enabled: true,
            id: String::new(),
            secret: String::new(),
            other_secret: String::new(),
            members: Vec::new(),
            join: Vec::new(),
            size: 0,
            rejoin: true,
            routing: Routing::Auto,
            leader_zone: String::new(),
        }
    }
}

impl Default for Raft {
    fn default() -> Self {
        Self {
            heartbeat_interval: Duration::from_millis(150),
            election_timeout_min: Duration::from_millis(400),
            election_timeout_max: Duration::from_millis(600),
            durability: Durability::Fsync,
            request_timeout: Duration::from_secs(5),
            max_inflight_entries: 2,
            pipeline_threshold: Duration::from_millis(5),
            max_batch_bytes: MIB,
            max_batch_commands: 4096,
            max_append_bytes: 4 * MIB,
            entry_cache_bytes: 64 * MIB,
            snapshot_log_bytes: 512 * MIB as u64,
            incremental_snapshot_bytes: 64 * MIB as u64,
            keep_entries: 20_000,
            follower_log_bytes: 16 * 1024 * MIB as u64,
            consistency: Consistency::Linearizable,
            lease_reads: false,
            max_clock_drift: 10,
            health_interval: Duration::from_secs(1),
            apply_timeout: Duration::from_secs(600),
            scrub_interval: Duration::from_secs(24 * 3600),
            compare_interval: Duration::from_secs(24 * 3600),
            compare_effects: true,
            remove_dead_after: Duration::ZERO,
            remove_dead_min_voters: 3,
        }
    }
}

impl Default for Storage {
    fn default() -> Self {
        Self {
            kind: StorageKind::Embedded,
            tables: toml::Table::new(),
            block_cache_bytes: 256 * MIB,
            record_cache_bytes: 128 * MIB,
            write_buffer_bytes: 64 * MIB,
            address: "127.0.0.1:7379".to_owned(),
            username: String::new(),
            password: String::new(),
            connections: 128,
            timeout: Duration::from_secs(35),
            settle_time: Duration::from_secs(100),
            hurry: true,
            keep_values: 32,
            cache_size: 256 * MIB,
            max_open_files: 1024,
        }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_data_bytes: 0,
            eviction_policy: EvictionPolicy::default(),
            databases: 16,
            command_memory: 640 * MIB as u64,
            command_work: 100_000_000,
            script_instructions: 400_000_000,
            script_memory: 256 * MIB,
            max_clients: 10_000,
            max_bulk_bytes: 512 * MIB,
            max_args: 1024 * 1024,
            query_buffer_bytes: 1024 * MIB,
            replica_backlog_bytes: 16 * MIB,
            reply_buffer_bytes: 1024 * MIB,
            max_pipeline: 1024,
            max_inflight_bytes: 1024 * MIB,
            idle_timeout: Duration::ZERO,
            max_clients_per_address: 0,
            handshake_timeout: Duration::from_secs(10),
            max_client_memory: MemoryBound::Percent(25),
            tracking_table_max_keys: 1_000_000,
            client_output: OutputLimits::default(),
        }
    }
}

impl Default for Log {
    fn default() -> Self {
        Self {
            level: "info,openraft=warn".to_owned(),
            format: LogFormat::Text,
            file: None,
            performance_interval: Duration::from_secs(60),
            lagging_entries: 10_000,
            max_file_bytes: 100 * MIB as u64,
            max_files: 5,
            slow_command_us: 10_000,
            slow_commands: 128,
            latency_threshold_ms: 0,
            latency_tracking: true,
            latency_percentiles: vec![50.0, 99.0, 99.9],
        }
    }
}

impl Default for Audit {
    fn default() -> Self {
        Self { file: None, fsync: false, max_file_bytes: 100 * MIB as u64, max_files: 10 }
    }
}

impl Default for Metrics {
    fn default() -> Self {
        Self {
            history_retention: Duration::from_secs(7 * 86_400),
            history_interval: Duration::from_secs(10),
            history_max_bytes: 256 * MIB as u64,
        }
    }
}
