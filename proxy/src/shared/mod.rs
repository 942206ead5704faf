//! The subsystems that all connections of a server use. Each owns its state; [`wiring`] connects them to their events.

pub(crate) mod account;
mod command_limits;
mod save_queue;
mod wiring;

use std::sync::Arc;
use std::time::Instant;

use conf::{Live, RedisMode};
use raft::Handle;
use raft::status::{MemberStatus, Role};
use tokio::sync::Notify;

use self::save_queue::SaveQueue;
use crate::audit::Audit;
use crate::blocked::Blocked;
use crate::clients::Clients;
use crate::clients::pause::Pause;
use crate::cluster::adoption::Adoption;
use crate::cluster::view::ClusterView;
use crate::config::cluster_settings::ClusterSettings;
use crate::config::reload::Reloader;
use crate::connection::SliceQueue;
use crate::eviction::Eviction;
use crate::local_commands::sentinel::Sentinel;
use crate::metrics::latency::Latency;
use crate::pubsub::PubSub;
use crate::pubsub::storage_events::StorageEvents;
use crate::replicas::Replicas;
use crate::server::stalls::Stalls;
use crate::sharding::check::Checks;
use crate::sharding::watch::RecordWatch;
use crate::stats::Stats;
use crate::stats::monitors::Monitors;
use crate::stats::slow_log::SlowLog;
use crate::tracking::Tracking;
use crate::users::Users;
use crate::{backup, metrics};

/// The server state that all connections share.
pub(crate) struct Shared {
    /// Consensus and the storage.
    pub(crate) handle: Handle,
    cluster: ClusterView,
    large_writes: command_limits::LargeWrites,
    /// The adoption of the storage's existing data.
    pub(crate) adoption: Arc<Adoption>,
    /// The data limit, and eviction.
    pub(crate) eviction: Arc<Eviction>,
    /// The state of scheduled backups.
    pub(crate) backups: Arc<backup::status::Status>,
    /// Wakes the task that connects to the sources of `REPLICAOF`.
    pub(crate) sources_changed: Notify,

    /// The current configuration.
    pub(crate) config: Live,
    /// Changes the configuration.
    pub(crate) reloader: Arc<Reloader>,
    /// The options that are set for the whole cluster.
    pub(crate) settings: Arc<ClusterSettings>,

    /// The registry of connections.
    pub(crate) clients: Arc<Clients>,
    /// The ACL users.
    pub(crate) users: Users,
    /// The clients that wait for an element.
    pub(crate) blocked: Arc<Blocked>,
    /// The keys that clients cache.
    pub(crate) tracking: Arc<Tracking>,
    /// Subscriptions, and messages to other nodes.
    pub(crate) pubsub: PubSub,
    /// The clients that are stock replicas.
    pub(crate) replicas: Arc<Replicas>,
    /// The state of Sentinel announcements.
    pub(crate) sentinel: Sentinel,
    /// `CLIENT PAUSE`.
    pub(crate) pause: Arc<Pause>,
    /// The connections that are in a long pipeline of reads.
    pub(crate) slices: SliceQueue,

    /// The audit log.
    pub(crate) audit: Audit,
    /// The counters.
    pub(crate) stats: Arc<Stats>,
    /// `LATENCY`.
    pub(crate) latency: Arc<Latency>,
    /// `SLOWLOG`.
    pub(crate) slow_log: Arc<SlowLog>,
    /// `MONITOR`.
    pub(crate) monitors: Arc<Monitors>,

    /// `RAFT.SHARD CHECK`.
    pub(crate) shard_checks: Arc<Checks>,
    /// The changes of the shard's ownership record.
    pub(crate) record_watch: Arc<RecordWatch>,
    /// Whether the process was just paused.
    pub(crate) stalls: Stalls,
    /// The resident memory when the server was created.
    pub(crate) startup_bytes: u64,
    /// When the server was started.
    pub(crate) started: Instant,
    /// 40 hexadecimal digits that change with every start.
    pub(crate) run_id: String,
    /// The snapshots of `BGSAVE` and `BGREWRITEAOF`.
    pub(crate) save_queue: SaveQueue,
}

impl Shared {
    /// A server that has no connections yet.
    pub(crate) fn new(handle: Handle, reloader: Arc<Reloader>) -> Self {
        let (config, audit) = (reloader.live().clone(), reloader.audit().clone());
        audit.follow(&handle);
        let registry = metrics::registry();
        registry.latency.follow(&config);
        let clients = Arc::new(Clients::new(config.clone()));
        let tracking = Arc::new(Tracking::new(Arc::clone(&clients), config.clone()));
        let replicas = Arc::new(Replicas::new(config.clone()));
        let pubsub = PubSub::new(handle.clone());
        let events = StorageEvents {
            config: config.clone(),
            subscriptions: Arc::clone(&pubsub.here),
            others: Arc::downgrade(&pubsub.others),
        };
        // Before `Users` and `Blocked`, which add their own listeners.
        wiring::listen_to_storage(&handle, &tracking, &replicas, events);
        let shared = Self {
            users: Users::new(handle.clone(), config.clone()),
            blocked: Blocked::new(handle.clone()),
            cluster: ClusterView::new(handle.clone()),
            large_writes: command_limits::LargeWrites::default(),
            adoption: Arc::default(),
            eviction: Eviction::new(handle.clone(), config.clone()),
            backups: Arc::new(backup::status::Status::new(&config.load())),
            sources_changed: Notify::new(),
            settings: ClusterSettings::new(handle.clone(), Arc::clone(&reloader)),
            sentinel: Sentinel::default(),
            pause: Arc::default(),
            slices: SliceQueue::new(config.load().node.worker_threads()),
            stats: Arc::new(Stats::new(&registry)),
            latency: Arc::clone(&registry.latency),
            slow_log: Arc::default(),
            monitors: Arc::default(),
            shard_checks: Arc::default(),
            record_watch: RecordWatch::new(&handle),
            stalls: Stalls::default(),
            startup_bytes: metrics::resident_bytes(),
            started: Instant::now(),
            save_queue: SaveQueue::default(),
            run_id: format!("{:032x}{:08x}", rand::random::<u128>(), rand::random::<u32>()),
            handle,
            config,
            reloader,
            clients,
            tracking,
            pubsub,
            replicas,
            audit,
        };
        wiring::respond_to_proxies(&shared);
        wiring::observe_scripts(&shared);
        shared
    }

    /// Whether this node is part of a cluster, or waits to be.
    pub(crate) fn is_clustered(&self) -> bool {
        self.config.load().cluster.enabled && self.handle.status().role != Role::Standalone
    }

    /// Whether clients are shown a Redis Cluster.
    pub(crate) fn shows_cluster(&self) -> bool {
        let is_wanted = self.config.load().listen.redis_mode == RedisMode::Auto;
        (is_wanted || crate::sharding::ownership(self).is_some()) && self.is_clustered()
    }

    /// The `redis_mode` that clients are shown.
    pub(crate) fn mode(&self) -> &'static str {
        if self.shows_cluster() { "cluster" } else { "standalone" }
    }

    /// Whether the cluster has reached a version, as far as this node has applied the log.
    pub(crate) fn has_version(&self, version: u16) -> bool {
        self.cluster.has_version(version)
    }

    /// The cluster version to build an entry for.
    pub(crate) fn cluster_version(&self) -> u16 {
        self.cluster.version()
    }

    /// The recent state of all members.
    pub(crate) async fn members(&self) -> Vec<MemberStatus> {
        self.cluster.members().await
    }
}
