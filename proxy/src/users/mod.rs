//! The cluster's ACL users, as applied on this node.
//!
//! Users are replicated through the log. Applying a change increments a counter before the reply is sent
//! ([`Users::changes`]), and each connection then reloads its user before its next command. So a revoked permission is
//! unusable once the change is acknowledged and applied on all nodes.
//!
//! A node that has just started may have missed changes. It checks status commands and stale reads against its local
//! users, and catches up with the log before other commands (`learn_users` in [`connection`](crate::connection)).
//!
//! Until it is modified, the `default` user is unrestricted, and its password is each node's `listen.password`.
//! [`edits`] applies later changes of that option and of the ACL file.

mod commit;
mod denials;
mod edits;
pub(crate) mod file;
mod pending;
pub(crate) mod protection;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use adapter::acl::{DEFAULT, User};
use adapter::command::acl;
use adapter::error::Outcome;
use adapter::events::{Event, EventInterest, Listener};
use adapter::{Reply, Stop};
use arc_swap::{ArcSwap, ArcSwapOption};
use bytes::Bytes;
use conf::{ClusterConfig, Consistency, Live};
use raft::Handle;
use raft::listener::AuthThrottle;
use raft::status::Role;
use tokio::sync::{Mutex, Notify};
use tokio::time::{Instant, sleep};

use crate::clients::Clients;
use crate::config::reload::Reloader;
use crate::resp::errors::RespError;
pub(crate) use denials::{Denials, Place, Reason};
pub(crate) use pending::Pending;

/// The delay before a failed read of the users is retried.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// How often a client checks whether the storage has been rebuilt.
const WHILE_LOADING: Duration = Duration::from_millis(20);

/// A client's user. `None` is the built-in unrestricted `default`, which is not stored in the cluster.
pub(crate) type SessionUser = Option<Arc<User>>;

/// This node's cache of the ACL users, with its login and denial state.
pub(crate) struct Users {
    handle: Handle,
    config: Live,
    heard: Arc<AclChangeCounter>,
    table: ArcSwap<Table>,
    /// Serializes reloads of `table`.
    reading: Mutex<()>,
    pending: ArcSwapOption<Pending>,
    /// The source of [`edits`], in a server that has a data directory.
    reloader: OnceLock<Arc<Reloader>>,
    /// Held while the pending users or the edits are committed.
    committing: Mutex<()>,
    /// Whether this node has caught up with the log since it started. Until then its users may be outdated.
    has_caught_up: AtomicBool,
    /// The ACL log.
    pub(crate) denials: Arc<Denials>,
    /// Recent wrong passwords, by address.
    pub(crate) guesses: AuthThrottle,
}

/// A client's credentials, kept while they may have to be verified again.
#[derive(Clone, Debug, Default)]
pub(crate) enum Credentials {
    /// No credentials: the client is `default`.
    #[default]
    None,
    /// The candidate user names from a client certificate.
    Certificate(Vec<String>),
    /// A user name and password.
    Password(Vec<u8>, Vec<u8>),
}

/// Counts the ACL changes applied since the process started.
struct AclChangeCounter {
    changes: AtomicU64,
    told: Notify,
}

impl Listener for AclChangeCounter {
    fn wants(&self) -> EventInterest {
        EventInterest::default()
    }

    fn hear(&self, events: &[Event]) {
        if events.iter().any(|event| matches!(event, Event::Users)) {
            self.change();
        }
    }
}

impl AclChangeCounter {
    fn change(&self) {
        self.changes.fetch_add(1, Ordering::Release);
        self.told.notify_one();
    }
}

/// All users, at one point of the log.
#[derive(Debug, Default)]
pub(crate) struct Table {
    /// The value of the change counter when this table was read.
    changes: u64,
    /// The replicated version, for compare-and-swap updates.
    pub(crate) version: u64,
    pub(crate) users: BTreeMap<Bytes, Arc<User>>,
}

impl Table {
    /// Finds a user. An unmodified `default` is built from the configuration.
    pub(crate) fn find(&self, config: &ClusterConfig, name: &[u8]) -> Option<Arc<User>> {
        let everybody = || (name == DEFAULT).then(|| Arc::new(User::of_everybody(&config.listen.password)));
        self.users.get(name).map(Arc::clone).or_else(everybody)
    }

    /// All users by name, including `default`.
    pub(crate) fn all(&self, config: &ClusterConfig) -> BTreeMap<Bytes, Arc<User>> {
        let mut all = self.users.clone();
        let everybody = || Arc::new(User::of_everybody(&config.listen.password));
        all.entry(Bytes::from_static(DEFAULT)).or_insert_with(everybody);
        all
    }

    /// The session identity for a user name, or `None` if there is no such user.
    pub(crate) fn who(&self, name: &[u8]) -> Option<SessionUser> {
        match self.users.get(name) {
            None if name == DEFAULT => Some(None),
            known => known.map(|user| Some(Arc::clone(user))),
        }
    }

    /// The first of a certificate's names that belongs to an enabled user, and that user.
    pub(crate) fn certified<'a>(
        &self,
        config: &ClusterConfig,
        names: &'a [String],
    ) -> Option<(&'a str, SessionUser)> {
        let may_log_in = |name: &&String| self.find(config, name.as_bytes()).is_some_and(|user| user.is_on);
        let name = names.iter().find(may_log_in)?;
        Some((name, self.who(name.as_bytes())?))
    }

    /// The user that these credentials authenticate, if any.
    pub(crate) fn proven(&self, config: &ClusterConfig, proof: &Credentials) -> Option<SessionUser> {
        match proof {
            Credentials::None => None,
            Credentials::Certificate(names) => self.certified(config, names).map(|(_, who)| who),
            Credentials::Password(name, password) => self.log_in(config, name, password),
        }
    }

    /// The user with this name, if the password is valid.
    fn log_in(&self, config: &ClusterConfig, name: &[u8], password: &[u8]) -> Option<SessionUser> {
        self.find(config, name).filter(|user| user.is(password))?;
        self.who(name)
    }

    /// Whether `default` is stored in the cluster, instead of derived from each node's configuration.
    pub(crate) fn has_default(&self) -> bool {
        self.users.contains_key(DEFAULT)
    }

    /// Whether `default` is enabled and needs no password.
    fn is_open(&self, config: &ClusterConfig) -> bool {
        match self.users.get(DEFAULT) {
            Some(default) => default.is_on && default.has_no_password,
            None => config.listen.password.is_empty(),
        }
    }
}

impl Users {
    /// Creates an empty cache, and subscribes to the storage's ACL changes.
    pub(crate) fn new(handle: Handle, config: Live) -> Self {
        // Start at 1, so that the empty table is outdated and the first access loads it.
        let heard = Arc::new(AclChangeCounter { changes: AtomicU64::new(1), told: Notify::new() });
        handle.adapter().listeners().add(Arc::<AclChangeCounter>::clone(&heard));
        let (table, denials) = (ArcSwap::default(), Arc::new(Denials::new(config.clone())));
        Self {
            handle,
            config,
            heard,
            table,
            reading: Mutex::default(),
            pending: ArcSwapOption::empty(),
            reloader: OnceLock::new(),
            committing: Mutex::default(),
            has_caught_up: AtomicBool::new(false),
            denials,
            guesses: AuthThrottle::default(),
        }
    }

    /// Enforces users that are not in the log yet, and follows the configuration. Must be called before the first
    /// connection.
    pub(crate) fn enforce(&self, pending: Pending, reloader: Arc<Reloader>) {
        self.reloader.get_or_init(|| reloader);
        if !pending.is_empty() {
            let users = pending.enforced(0).map(|user| (user.name.clone(), Arc::new(user.clone()))).collect();
            self.table.store(Arc::new(Table { users, ..Table::default() }));
            self.pending.store(Some(Arc::new(pending)));
        }
    }

    /// The users that are enforced and not committed yet.
    pub(crate) fn pending(&self) -> Option<Arc<Pending>> {
        self.pending.load_full()
    }

    /// A counter that increases with every ACL change.
    pub(crate) fn changes(&self) -> u64 {
        self.heard.changes.load(Ordering::Acquire)
    }

    /// As [`Self::now`], but waits up to `patience` for a storage that is being rebuilt.
    pub(crate) async fn once_loaded(&self, patience: Duration) -> Outcome<Arc<Table>> {
        let deadline = Instant::now() + patience;
        loop {
            match self.now().await {
                Err(Stop::Error(text)) if text.starts_with("LOADING ") && Instant::now() < deadline => {}
                read => return read,
            }
            sleep(WHILE_LOADING).await;
        }
    }

    /// The user table as of this node's applied index, reloaded if it has changed.
    pub(crate) async fn now(&self) -> Outcome<Arc<Table>> {
        let is_current = |table: &Arc<Table>| table.changes == self.changes();
        let known = self.table.load_full();
        if is_current(&known) {
            return Ok(known);
        }
        let _turn = self.reading.lock().await;
        let known = self.table.load_full();
        if is_current(&known) {
            return Ok(known);
        }
        let changes = self.changes();
        // Load this before reading the storage, so that a user committed in between is found in one of the two.
        let pending = self.pending();
        let (version, mut users) = self.stored().await?;
        users.extend(pending.iter().flat_map(|pending| pending.enforced(version)).cloned());
        // Reuse the `Arc` of an unchanged user, so that a pointer comparison detects no change.
        let kept = |user: User| match known.users.get(&user.name) {
            Some(known) if **known == user => Arc::clone(known),
            _ => Arc::new(user),
        };
        let users = users.into_iter().map(|user| (user.name.clone(), kept(user))).collect();
        let table = Arc::new(Table { changes, version, users });
        self.table.store(Arc::clone(&table));
        Ok(table)
    }

    /// Like [`Self::now`], but falls back to the users that were last read.
    pub(crate) async fn last_known(&self) -> Arc<Table> {
        self.now().await.unwrap_or_else(|_| self.table.load_full())
    }

    /// The version and the users in this node's storage.
    async fn stored(&self) -> Outcome<(u64, Vec<User>)> {
        match self.handle.adapter().read(0, vec![Bytes::from_static(acl::ALL.as_bytes())], 0).await.reply {
            Reply::Error(text) => Err(Stop::Error(text)),
            answer => acl::users_in(&answer),
        }
    }

    /// Authenticates a user. Returns `None` if the name or password is wrong.
    pub(crate) async fn log_in(
        &self,
        config: &ClusterConfig,
        name: &[u8],
        password: &[u8],
    ) -> Outcome<Option<SessionUser>> {
        let known = self.now().await?.log_in(config, name, password);
        if known.is_some() || self.has_caught_up() {
            return Ok(known);
        }
        // The password may have been set while this node was down. Without a leader, the local users decide.
        let _ = self.learn().await;
        Ok(self.now().await?.log_in(config, name, password))
    }

    /// Whether clients need no password, according to the cached table.
    pub(crate) fn is_open(&self, config: &ClusterConfig) -> bool {
        self.table.load().is_open(config)
    }

    /// The `default` user, if it needs no password according to the cached table.
    pub(crate) fn anonymous(&self, config: &ClusterConfig) -> Option<Arc<User>> {
        let table = self.table.load();
        table.find(config, DEFAULT).filter(|_| table.is_open(config))
    }

    /// Whether this node has caught up with the cluster's users since it started.
    pub(crate) fn has_caught_up(&self) -> bool {
        self.has_caught_up.load(Ordering::Acquire)
    }

    /// Catches up with the log once after startup, and commits any pending users and edits.
    pub(crate) async fn learn(&self) -> Outcome<()> {
        if !self.has_caught_up() {
            // A standalone node is always current.
            if self.handle.status().role != Role::Standalone {
                self.handle.read_barrier(Consistency::Linearizable, 0).await.map_err(|error| error.stop())?;
            }
            self.commit_pending().await.inspect_err(|error| {
                tracing::warn!(?error, "the users of listen.acl_file or reset-access are not committed yet");
            })?;
            self.commit_edits().await?;
            self.has_caught_up.store(true, Ordering::Release);
            self.heard.change();
        }
        Ok(())
    }

    /// Wakes idle connections to reload their users after each change. Never returns.
    pub(crate) async fn follow(&self, clients: &Clients) {
        tokio::join!(self.catch_up(), self.follow_log(clients));
    }

    /// Retries until this node has caught up, which makes earlier connections recheck their credentials. Then
    /// commits the edits that each reload finds.
    async fn catch_up(&self) {
        while self.learn().await.is_err() {
            sleep(RETRY_DELAY).await;
        }
        while let Some(reloader) = self.reloader.get() {
            reloader.reloaded.notified().await;
            while let Err(error) = self.commit_edits().await {
                tracing::warn!(?error, "edits of listen.acl_file or listen.password are not committed yet");
                sleep(RETRY_DELAY).await;
            }
        }
    }

    async fn follow_log(&self, clients: &Clients) {
        loop {
            // Reload eagerly, because protected mode checks new connections against the cached table.
            if let Err(error) = self.now().await {
                tracing::warn!(?error, "the users cannot be read");
                sleep(RETRY_DELAY).await;
                continue;
            }
            clients.all().iter().for_each(|client| client.nudge());
            self.heard.told.notified().await;
        }
    }
}
