//! Eviction: `limits.eviction_policy`, which is Redis's `maxmemory-policy`.
//!
//! The leader measures the data, chooses keys ([`evictor`]) and removes them through the log. Ten times a second each
//! node sends the keys that its clients have used to all others ([`usage`]), and the leader answers with a [`Verdict`] on
//! writes. Under `noeviction`, a command only reads two flags here.

pub(crate) mod data_limit;
mod evictor;
mod usage;

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use adapter::command::generic::NO_LFU;
use adapter::command::{Flags, arg};
use adapter::{Reply, Spec};
use bytes::Bytes;
use conf::{ClusterConfig, EvictionOrder, EvictionPolicy, Live};
use raft::Handle;
use raft::proxies::LeaderPlace;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

use self::data_limit::DataLimit;
use self::evictor::Evictor;
use self::usage::{Recent, Usage};
use crate::cluster::respondent::{self, Topic};

/// How often usage is shared and the data is measured.
const INTERVAL: Duration = Duration::from_millis(100);
/// How often a follower asks the leader while writes wait.
const WAITING_INTERVAL: Duration = Duration::from_millis(10);
/// How often the configuration is checked while eviction is off.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a member may take to answer, and a write may wait for room.
const WAIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Commands that inspect a key without counting as an access.
const NO_TOUCH_COMMANDS: &[&str] =
    &["encoding", "exists", "expiretime", "freq", "idletime", "pexpiretime", "pttl", "ttl", "type", "usage"];

/// The leader's decision on writes that add data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Admit = 0,
    /// Writes are outrunning eviction.
    Wait = 1,
    /// The data is above the limit, and the policy allows no key to be evicted.
    Refuse = 2,
    /// The leader evicts nothing, so each node applies its own limit.
    Off = 3,
}

/// A policy that evicts, and its limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Settings {
    policy: EvictionPolicy,
    order: EvictionOrder,
    limit: u64,
}

impl Settings {
    fn of(config: &ClusterConfig) -> Option<Self> {
        let (policy, limit) = (config.limits.eviction_policy, config.limits.max_data_bytes);
        policy.order().filter(|_| limit > 0).map(|order| Self { policy, order, limit })
    }
}

/// A node's eviction state: key usage, and the leader's latest verdict on writes.
pub(crate) struct Eviction {
    handle: Handle,
    config: Live,
    data_limit: DataLimit,
    /// The last verdict, and this node's settings at that time.
    verdict: watch::Sender<Option<(Settings, Verdict)>>,
    /// Whether that verdict is [`Verdict::Wait`].
    holds_writes: AtomicBool,
    /// Whether the policy needs to know which keys are used.
    tracks_usage: AtomicBool,
    turned_on: Notify,
    recent: Recent,
    usage: Mutex<Usage>,
}

impl Eviction {
    pub(crate) fn new(handle: Handle, config: Live) -> Arc<Self> {
        Arc::new(Self {
            handle,
            config,
            data_limit: DataLimit::default(),
            verdict: watch::Sender::new(None),
            holds_writes: AtomicBool::new(false),
            tracks_usage: AtomicBool::new(false),
            turned_on: Notify::new(),
            recent: Recent::default(),
            usage: Mutex::default(),
        })
    }

    /// Whether writes that add data are refused: the data exceeds `limits.max_data_bytes`, and eviction makes no room.
    pub(crate) fn is_full(&self) -> bool {
        let config = self.config.load();
        let is_passed = || self.data_limit.is_passed(config.limits.max_data_bytes, self.handle.adapter());
        self.refuses_writes(&config).unwrap_or_else(is_passed)
    }

    /// The size that `maxmemory` counts.
    pub(crate) fn counted_bytes(&self) -> u64 {
        let storage = self.handle.adapter();
        self.is_on().then(|| storage.live_bytes()).flatten().unwrap_or_else(|| storage.data_bytes())
    }

    fn is_on(&self) -> bool {
        self.refuses_writes(&self.config.load()).is_some()
    }

    pub(crate) fn publish_metrics(&self) {
        metrics::gauge!("raft_proxy_data_bytes").set(self.counted_bytes() as f64);
        metrics::gauge!("raft_proxy_data_limit_bytes").set(self.config.load().limits.max_data_bytes as f64);
        metrics::gauge!("raft_proxy_eviction_enabled").set(u8::from(self.is_on()));
    }

    /// The leader's verdict on writes that add data; none if eviction is off.
    fn refuses_writes(&self, config: &ClusterConfig) -> Option<bool> {
        let settings = Settings::of(config)?;
        match *self.verdict.borrow() {
            Some((known, Verdict::Off)) if known == settings => None,
            Some((known, verdict)) if known == settings => Some(verdict == Verdict::Refuse),
            _ => {
                self.turned_on.notify_waiters();
                Some(false)
            }
        }
    }

    /// Whether writes that add data should call [`Self::wait_for_room`].
    pub(crate) fn holds_writes(&self) -> bool {
        self.holds_writes.load(Relaxed)
    }

    /// Waits, with a timeout, until eviction has caught up.
    pub(crate) async fn wait_for_room(&self) {
        let mut verdicts = self.verdict.subscribe();
        let has_room = verdicts.wait_for(|verdict| !matches!(verdict, Some((_, Verdict::Wait))));
        // The write goes ahead either way.
        drop(timeout(WAIT_TIMEOUT, has_room).await);
    }

    /// Notes that a client uses the keys of a call.
    pub(crate) fn note_use(&self, database: u8, spec: &Spec, args: &[&[u8]]) {
        if !self.tracks_usage.load(Relaxed) || NO_TOUCH_COMMANDS.contains(&spec.name) {
            return;
        }
        let keys = spec.key_indices(args);
        // A written key's revision records its last access more precisely than a usage report.
        let is_written =
            keys.len() == 1 && spec.flags.has(Flags::DENYOOM) && !spec.flags.has(Flags::MOVABLE_KEYS);
        if is_written && self.config.load().limits.eviction_policy.order() == Some(EvictionOrder::Lru) {
            return;
        }
        keys.into_iter()
            .filter_map(|index| args.get(index))
            .for_each(|key| self.recent.push(usage::hash(database, key)));
    }

    /// Under an LFU policy, replaces the storage's reply to `OBJECT FREQ`, because only the proxy counts accesses.
    pub(crate) fn answer_frequency(&self, database: u8, args: &[&[u8]], reply: &mut Reply) {
        if let [name, _, key] = args
            && arg::is(name, "object")
            && self.counts_accesses()
            && *reply == NO_LFU.into()
        {
            let (_, count) = self.usage().of(usage::hash(database, key));
            *reply = Reply::Integer(usage::logarithmic(count).into());
        }
    }

    /// Whether the policy is LFU, which counts accesses even without a limit.
    fn counts_accesses(&self) -> bool {
        self.config.load().limits.eviction_policy.order() == Some(EvictionOrder::Lfu)
    }

    /// Records another node's usage report, and returns this node's verdict.
    pub(crate) fn respond(&self, hashes: &[u8]) -> Bytes {
        self.record(hashes);
        let verdict = match (Settings::of(&self.config.load()), *self.verdict.borrow()) {
            (None, _) => Verdict::Off,
            (Some(settings), Some((known, verdict))) if known == settings => verdict,
            (Some(_), _) => Verdict::Admit,
        };
        vec![verdict as u8].into()
    }

    /// Shares key usage and evicts keys. Never returns.
    pub(crate) async fn run(self: Arc<Self>) {
        tokio::join!(self.share_usage(), self.evict());
    }

    /// The settings in force; none if eviction is off.
    fn settings(&self) -> Option<Settings> {
        Settings::of(&self.config.load())
    }

    fn leader(&self) -> LeaderPlace {
        self.handle.proxies().leader().borrow().place
    }

    fn usage(&self) -> MutexGuard<'_, Usage> {
        self.usage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record(&self, hashes: &[u8]) {
        if !hashes.is_empty() && self.tracks_usage.load(Relaxed) {
            let (index, ownership) =
                (self.handle.adapter().applied().position.index, self.handle.adapter().ownership());
            self.usage().record(hashes, ownership.map_or(index, |record| record.revision(index)));
        }
    }

    fn publish(&self, verdict: Option<(Settings, Verdict)>) {
        self.holds_writes.store(matches!(verdict, Some((_, Verdict::Wait))), Relaxed);
        self.verdict.send_if_modified(|known| std::mem::replace(known, verdict) != verdict);
    }

    /// Sleeps while eviction is off, or until a write finds that it has been turned on.
    async fn idle(&self) {
        drop(timeout(IDLE_INTERVAL, self.turned_on.notified()).await);
    }

    /// Exchanges usage reports. Every node records all of them, so that a new leader has the history.
    async fn share_usage(&self) {
        let tracked = metrics::gauge!("raft_proxy_eviction_tracked_keys");
        loop {
            let settings = self.settings();
            let tracks = self.counts_accesses() || settings.is_some_and(|it| it.order == EvictionOrder::Lru);
            if self.tracks_usage.swap(tracks, Relaxed) && !tracks {
                *self.usage() = Usage::default();
            }
            tracked.set(self.usage().entries() as f64);
            if settings.is_none() && !tracks {
                self.idle().await;
                continue;
            }
            let (hashes, leader) = (self.recent.take(), self.leader());
            self.record(&hashes);
            let question = respondent::question(Topic::Eviction, &hashes);
            for member in self.handle.others() {
                if !hashes.is_empty() && leader != LeaderPlace::Member(member) {
                    let (handle, question) = (self.handle.clone(), question.clone());
                    raft::spawn(async move { handle.ask(member, question, WAIT_TIMEOUT).await });
                }
            }
            let verdict = match leader {
                LeaderPlace::Here => None,
                LeaderPlace::Nowhere => Some(Verdict::Admit),
                LeaderPlace::Member(leader) => {
                    let answer = self.handle.ask(leader, question, WAIT_TIMEOUT).await.unwrap_or_default();
                    let is_answer = |verdict: &Verdict| answer[..] == [*verdict as u8];
                    [Verdict::Wait, Verdict::Refuse, Verdict::Off]
                        .into_iter()
                        .find(is_answer)
                        .or(Some(Verdict::Admit))
                }
            };
            if let Some((settings, verdict)) = settings.zip(verdict) {
                self.publish(Some((settings, verdict)));
            }
            sleep(if verdict == Some(Verdict::Wait) { WAITING_INTERVAL } else { INTERVAL }).await;
        }
    }

    async fn evict(&self) {
        let mut evictor = Evictor::default();
        loop {
            let Some(settings) = self.settings() else {
                evictor = Evictor::default();
                self.publish(None);
                self.idle().await;
                continue;
            };
            // Followers measure too, so that the size is known when they become leader.
            let size = self.handle.adapter().live_bytes();
            if self.leader() != LeaderPlace::Here {
                evictor = Evictor::default();
            } else if evictor.round(self, settings, size).await {
                continue;
            }
            sleep(INTERVAL).await;
        }
    }
}
