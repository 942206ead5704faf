//! Options whose values are in the log. They override each node's own configuration until they are set to `default`.
//!
//! `RAFT.CONFIG SET` stores any option without an [`obstacle`] there, and `CONFIG SET` those that decide results or safety.

use std::sync::Arc;
use std::time::Duration;

use adapter::error::Outcome;
use adapter::keyspace::SHARED_STATE;
use adapter::version::WITH_SITES;
use adapter::{CommandBuffer, Reply, Stop};
use conf::options::{ConfigOption, by_name};
use futures_util::future::{join, join_all};
use raft::Handle;
use raft::status::Role;
use tokio::sync::Mutex;

use crate::cluster::respondent::{self, Topic};
use crate::cluster::shared_state::PolledSet;
use crate::config::agreement::{self, Settings};
use crate::config::comparison::Shown;
use crate::config::reload::Reloader;
use crate::resp::errors::RespError;
use crate::shared::Shared;

/// The options that decide results or safety.
pub(super) const OPTIONS: [&str; 10] = [
    "cluster.leader_zone",
    "limits.eviction_policy",
    "limits.max_args",
    "limits.max_bulk_bytes",
    "limits.max_data_bytes",
    "listen.keyspace_events",
    "listen.redis_mode",
    "raft.consistency",
    "raft.remove_dead_after",
    "raft.remove_dead_min_voters",
];
/// A sorted set of `option=value`.
pub(crate) const KEY: &[u8] = b"settings";
/// The value that removes a cluster-wide setting.
pub(crate) const UNSET: &str = "default";
/// How long a node may take to apply a change.
const APPLY_TIMEOUT: Duration = Duration::from_secs(1);
/// How often a node looks for changes from a replayed log, a snapshot or a reload.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Whether `CONFIG SET` sets an option for the whole cluster.
pub(crate) fn includes(option: &ConfigOption) -> bool {
    OPTIONS.contains(&&*option.name())
}

/// Why an option cannot be set for the whole cluster, if so.
pub(crate) fn obstacle(option: &ConfigOption) -> Option<String> {
    let reason = match &*option.name() {
        _ if !option.live => &format!("it {}", option.fixed_because()),
        _ if option.secret => "the log and backups must not hold a secret",
        "cluster.join" | "cluster.size" => "a node needs it before it has data",
        "redis.parameters" => "it has no effect",
        _ => return None,
    };
    Some(format!("{reason}; change it in each node's configuration"))
}

/// Replicates cluster-wide settings and applies them to this node's configuration.
pub(crate) struct ClusterSettings {
    handle: Handle,
    reloader: Arc<Reloader>,
    /// The lock keeps an older read from being applied after a newer one.
    stored: Mutex<[PolledSet; 2]>,
}

impl ClusterSettings {
    pub(crate) fn new(handle: Handle, reloader: Arc<Reloader>) -> Arc<Self> {
        Arc::new(Self { handle, reloader, stored: Mutex::new([KEY, agreement::KEY].map(PolledSet::new)) })
    }

    /// Commits validated values, and waits until every reachable node has applied them.
    pub(crate) async fn set(&self, values: &[(&ConfigOption, String)]) -> Outcome<()> {
        self.store(KEY, values).await
    }

    pub(super) async fn store(&self, key: &[u8], values: &[(&ConfigOption, String)]) -> Outcome<()> {
        let mut commands = CommandBuffer::default();
        for (option, value) in values {
            let name = option.name();
            // `>` is the character after `=`.
            let (from, to) = (format!("[{name}="), format!("({name}>"));
            commands.push_in(Some(SHARED_STATE), &[b"ZREMRANGEBYLEX", key, from.as_bytes(), to.as_bytes()]);
            if value != UNSET || key != KEY {
                commands
                    .push_in(Some(SHARED_STATE), &[b"ZADD", key, b"0", format!("{name}={value}").as_bytes()]);
            }
        }
        let committed = self.handle.propose(commands).await.map_err(|error| error.stop())?;
        if let Some(Reply::Error(text)) = committed.replies.into_iter().find(Reply::is_error) {
            return Err(Stop::Error(text));
        }
        let question = respondent::question_after(Topic::Settings, committed.index, &[]);
        let others = self
            .handle
            .others()
            .into_iter()
            .map(|node| self.handle.ask(node, question.clone(), APPLY_TIMEOUT));
        join(join_all(others), self.refresh_after(committed.index)).await;
        Ok(())
    }

    pub(crate) async fn refresh_after(&self, index: u64) {
        self.handle.wait_applied(index, APPLY_TIMEOUT).await;
        self.refresh().await;
    }

    /// Applies the settings found in this node's storage.
    pub(crate) async fn refresh(&self) {
        let [commanded, agreed] = &mut *self.stored.lock().await;
        if let Some(values) = self.read(commanded).await {
            self.reloader.override_with(values);
        }
        if self.handle.cluster_version() >= WITH_SITES
            && self.reloader.live().load().cluster.enabled
            && self.handle.status().role != Role::Standalone
            && let Some(stored) = self.read(agreed).await
        {
            let (before, own) = (self.reloader.agreed(), self.reloader.own_settings());
            self.reloader.agree_on(agreement::in_effect(&before, &own, stored));
        }
    }

    async fn read(&self, set: &mut PolledSet) -> Option<Settings> {
        let members = set.members(&self.handle).await?;
        let values = members.iter().filter_map(|member| std::str::from_utf8(member).ok()?.split_once('='));
        let known = values.filter(|(name, _)| by_name(name).is_some_and(|option| obstacle(option).is_none()));
        Some(known.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    /// This node's options, for a comparison with the others.
    pub(crate) fn shown(&self) -> Shown {
        Shown::of(&self.reloader)
    }
}

/// Keeps this node's settings up to date. Never returns.
pub(crate) async fn run(shared: Arc<Shared>) {
    let mut leader = shared.handle.proxies().leader();
    loop {
        shared.settings.refresh().await;
        agreement::reconcile(&shared).await;
        tokio::select! {
            Ok(()) = leader.changed() => {}
            () = tokio::time::sleep(POLL_INTERVAL) => {}
        }
    }
}
