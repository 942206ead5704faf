//! What all connections of a server share.

use std::sync::Arc;
use std::sync::atomic::AtomicU16;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use adapter::command::scripting;
use conf::{Live, RedisMode};
use raft::Handle;
use raft::listener::Guesses;
use raft::status::{MemberStatus, Role};
use tokio::sync::Mutex;

use crate::audit::Audit;
use crate::backup;
use crate::blocked::Blocked;
use crate::clients::Clients;
use crate::clients::pause::Pause;
use crate::cluster::adoption::Adoption;
use crate::cluster::respondent::Responder;
use crate::config::cluster_settings::ClusterSettings;
use crate::config::reload::Reloader;
use crate::connection::SliceQueue;
use crate::eviction::Eviction;
use crate::eviction::data_limit::DataLimit;
use crate::front::sentinel::{self, Sentinel};
use crate::metrics;
use crate::metrics::latency::Latency;
use crate::pubsub::PubSub;
use crate::pubsub::storage_events::StorageEvents;
use crate::replicas::Replicas;
use crate::server::stalls::Stalls;
use crate::stats::Stats;
use crate::stats::monitors::Monitors;
use crate::stats::script_calls::ScriptCalls;
use crate::stats::slow_log::SlowLog;
use crate::tracking::Tracking;
use crate::users::Users;

/// How old the members' state in `INFO raft` may be: asking them takes a round trip, or a second if one is down.
const MEMBERS_AGE: Duration = Duration::from_millis(500);

/// What all connections of a server share.
pub struct Shared {
    /// The way to the storage.
    pub handle: Handle,
    /// The configuration in force.
    pub config: Live,
    /// What changes it.
    pub reloader: Arc<Reloader>,
    /// The part of it that is set for the whole cluster.
    pub(crate) settings: Arc<ClusterSettings>,
    /// The state of scheduled backups.
    pub(crate) backups: Arc<backup::status::Status>,
    /// What Sentinel clients have been told.
    pub(crate) sentinel: Sentinel,
    /// Who has come in, who was refused, and who has changed what.
    pub audit: Audit,
    /// Who has given wrong passwords lately.
    pub(crate) guesses: Guesses,
    /// The connections.
    pub clients: Arc<Clients>,
    /// Who they may be, and what they may do.
    pub(crate) users: Users,
    /// Those of them that wait for an element.
    pub(crate) blocked: Arc<Blocked>,
    /// Which keys they have read that want to hear of changes.
    pub(crate) tracking: Arc<Tracking>,
    /// Those of them that are stock replicas.
    pub(crate) replicas: Arc<Replicas>,
    /// How much data there is.
    data_limit: DataLimit,
    /// What makes room for more.
    pub(crate) eviction: Arc<Eviction>,
    /// Whether they wait (`CLIENT PAUSE`).
    pub(crate) pause: Pause,
    /// Those of them that are in a long pipeline of reads.
    pub(crate) slices: SliceQueue,
    /// Whether the process has just been stalled.
    pub(crate) stalls: Stalls,
    /// What they are subscribed to, and the way to the subscribers of other nodes.
    pub pubsub: PubSub,
    /// The counts.
    pub stats: Arc<Stats>,
    /// What took long.
    pub latency: Arc<Latency>,
    /// The commands that clients have waited for longest.
    pub(crate) slow_log: SlowLog,
    /// Who watches the commands of clients.
    pub(crate) monitors: Arc<Monitors>,
    /// The memory that the process had when the server was made.
    pub(crate) startup_bytes: u64,
    /// The adoption of the storage's own data.
    pub adoption: Arc<Adoption>,
    /// Wakes the task that connects to the sources of `REPLICAOF`.
    pub(crate) sources_changed: tokio::sync::Notify,
    /// When the server was started.
    pub started: Instant,
    /// 40 hexadecimal digits, other ones after every start.
    pub run_id: String,
    /// The highest cluster version that was seen.
    version: AtomicU16,
    members: Mutex<Option<(Instant, Vec<MemberStatus>)>>,
}

impl Shared {
    /// A server that has no connections yet.
    pub fn new(handle: Handle, reloader: Arc<Reloader>) -> Self {
        let run_id = format!(
            "{:016x}{:016x}{:08x}",
            rand::random::<u64>(),
            rand::random::<u64>(),
            rand::random::<u32>()
        );
        let config = reloader.live().clone();
        let audit = reloader.audit().clone();
        audit.follow(&handle);
        let limits = &config.load().limits;
        scripting::limit_reads(limits.script_instructions, limits.script_memory as u64);
        let clients = Arc::new(Clients::new(config.clone()));
        let tracking = Arc::new(Tracking::new(Arc::clone(&clients), config.clone()));
        handle.adapter().listeners().add(Arc::<Tracking>::clone(&tracking));
        let replicas = Arc::new(Replicas::new(config.clone()));
        handle.adapter().listeners().add(Arc::<Replicas>::clone(&replicas));
        let pubsub = PubSub::new(handle.clone());
        let subscriptions = Arc::clone(&pubsub.here);
        let events = StorageEvents { config: config.clone(), subscriptions: Arc::clone(&subscriptions) };
        handle.adapter().listeners().add(Arc::new(events));
        let (users, blocked) = (Users::new(handle.clone(), config.clone()), Blocked::new(handle.clone()));
        let settings = ClusterSettings::new(handle.clone(), Arc::clone(&reloader));
        let backups = Arc::new(backup::status::Status::new(&config.load()));
        let eviction = Eviction::new(handle.clone(), config.clone());
        let responder = Responder {
            eviction: Arc::downgrade(&eviction),
            backups: Arc::clone(&backups),
            subscriptions,
            heard: Arc::default(),
            in_log: Arc::downgrade(&pubsub.in_log),
            settings: Arc::downgrade(&settings),
            sentinel_address: sentinel::listener_address(&config.load()).into(),
            blocked: Arc::downgrade(&blocked),
        };
        handle.proxies().respond_with(Arc::new(responder));
        let registry = metrics::registry();
        let (stats, monitors) = (Arc::new(Stats::new(&registry)), Arc::<Monitors>::default());
        let latency = Arc::clone(&registry.latency);
        latency.follow(&config);
        let script_calls = ScriptCalls {
            stats: Arc::clone(&stats),
            monitors: Arc::clone(&monitors),
            clients: Arc::clone(&clients),
            denials: Arc::clone(&users.denials),
        };
        scripting::calls::observe(Arc::new(script_calls));
        Self {
            users,
            blocked,
            handle,
            config: config.clone(),
            reloader,
            settings,
            backups,
            sentinel: Sentinel::default(),
            audit,
            guesses: Guesses::default(),
            clients,
            tracking,
            replicas,
            data_limit: DataLimit::default(),
            eviction,
            pause: Pause::default(),
            slices: SliceQueue::new(config.load().node.worker_threads()),
            stalls: Stalls::default(),
            pubsub,
            stats,
            latency,
            slow_log: SlowLog::default(),
            monitors,
            startup_bytes: metrics::resident_bytes(),
            adoption: Arc::default(),
            sources_changed: tokio::sync::Notify::new(),
            started: Instant::now(),
            run_id,
            version: AtomicU16::new(0),
            members: Mutex::new(None),
        }
    }

    /// Whether this node is part of a cluster, or waits to be.
    pub fn is_clustered(&self) -> bool {
        self.config.load().cluster.enabled && self.handle.status().role != Role::Standalone
    }

    /// Whether clients are shown a Redis Cluster.
    pub(crate) fn shows_cluster(&self) -> bool {
        self.config.load().listen.redis_mode == RedisMode::Auto && self.is_clustered()
    }

    /// Whether the cluster has come to a version, as far as this node has applied the log.
    pub fn has_version(&self, version: u16) -> bool {
        // It never goes back, and looking it up costs more than many a command.
        if self.version.load(Relaxed) < version {
            self.version.fetch_max(self.handle.cluster_version(), Relaxed);
        }
        self.version.load(Relaxed) >= version
    }

    /// Whether the data takes more than `limits.max_data_bytes`, and no eviction makes room.
    pub(crate) fn is_full(&self) -> bool {
        let config = self.config.load();
        let is_passed = || self.data_limit.is_passed(config.limits.max_data_bytes, self.handle.adapter());
        self.eviction.is_full(&config).unwrap_or_else(is_passed)
    }

    /// The cluster version, as far as this node has applied the log.
    pub fn cluster_version(&self) -> u16 {
        self.has_version(raft::version::newest());
        self.version.load(Relaxed)
    }

    /// What a client of Redis calls the kind of server.
    pub fn mode(&self) -> &'static str {
        if self.shows_cluster() { "cluster" } else { "standalone" }
    }

    /// How all members are, or were a moment ago.
    pub async fn members(&self) -> Vec<MemberStatus> {
        let mut known = self.members.lock().await;
        match &*known {
            Some((at, members)) if at.elapsed() < MEMBERS_AGE => members.clone(),
            _ => {
                let members = self.handle.members().await;
                *known = Some((Instant::now(), members.clone()));
                members
            }
        }
    }
}
