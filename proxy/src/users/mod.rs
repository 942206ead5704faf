//! The users of the cluster, as this node has applied them, and who has been refused what.
//!
//! They are in the log. Whenever it changes them, this node hears of it before the change is answered
//! ([`Users::changes`]), and each connection looks at its user again before it does anything else. So once a change is
//! answered, and all nodes have applied it, no right is in force that it has taken away.
//!
//! A node that has just started may lack changes that were made while it was away. It looks at what is in it
//! (`learn_users` in [`connection`](crate::connection)) for who asks how it is, and at the log for all others.
//!
//! While nobody has changed it, the user `default` is what each node's `listen.password` says, and may do everything.

mod commit;
mod denials;
pub(crate) mod file;
mod pending;
pub(crate) mod protection;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use adapter::acl::{DEFAULT, User};
use adapter::command::acl;
use adapter::error::Outcome;
use adapter::events::{Event, Listener, Wants};
use adapter::{Reply, Stop};
use arc_swap::{ArcSwap, ArcSwapOption};
use bytes::Bytes;
use conf::{ClusterConfig, Consistency, Live};
use raft::Handle;
use raft::listener::Guesses;
use raft::status::Role;
use tokio::sync::{Mutex, Notify};
use tokio::time::{Instant, sleep};

use crate::clients::Clients;
use crate::resp::errors::RespError;
pub(crate) use denials::{Denials, Place, Reason};
pub(crate) use pending::Pending;

/// When users are read again that could not be read.
const AGAIN: Duration = Duration::from_secs(1);

/// How often a client checks whether the storage has been rebuilt.
const WHILE_LOADING: Duration = Duration::from_millis(20);

/// Who somebody is: a user, or none for the `default` that may do everything and is no user of the cluster yet.
pub(crate) type Who = Option<Arc<User>>;

/// See the module.
pub(crate) struct Users {
    handle: Handle,
    config: Live,
    heard: Arc<Heard>,
    table: ArcSwap<Table>,
    /// One reads them at a time.
    reading: Mutex<()>,
    pending: ArcSwapOption<Pending>,
    /// Held while the pending users are committed.
    committing: Mutex<()>,
    /// Since it was started, this node has caught up with the log once. Before, it may not know yet who may come in.
    has_caught_up: AtomicBool,
    /// Who was refused what.
    pub(crate) denials: Arc<Denials>,
    /// Recent wrong passwords, by address.
    pub(crate) guesses: Guesses,
}

/// What somebody has shown to be a user, for as long as it may have to be looked at again.
#[derive(Debug, Default)]
pub(crate) enum Proof {
    /// Nothing: he is `default`.
    #[default]
    None,
    /// A certificate that may stand for the users of these names.
    Certificate(Vec<String>),
    /// A name, and its password.
    Password(Vec<u8>, Vec<u8>),
}

/// How often the log has changed the users since this process began.
struct Heard {
    changes: AtomicU64,
    told: Notify,
}

impl Listener for Heard {
    fn wants(&self) -> Wants {
        Wants::default()
    }

    fn hear(&self, events: &[Event]) {
        if events.iter().any(|event| matches!(event, Event::Users)) {
            self.change();
        }
    }
}

impl Heard {
    fn change(&self) {
        self.changes.fetch_add(1, Ordering::Release);
        self.told.notify_one();
    }
}

/// All users, at one point of the log.
#[derive(Debug, Default)]
pub(crate) struct Table {
    /// How many changes had been heard of.
    changes: u64,
    /// Their version, which a change of them names.
    pub(crate) version: u64,
    pub(crate) users: BTreeMap<Bytes, Arc<User>>,
}

impl Table {
    /// The user of this name; of `default` what it is while nobody has changed it.
    pub(crate) fn find(&self, config: &ClusterConfig, name: &[u8]) -> Option<Arc<User>> {
        let everybody = || (name == DEFAULT).then(|| Arc::new(User::of_everybody(&config.listen.password)));
        self.users.get(name).map(Arc::clone).or_else(everybody)
    }

    /// All of them, `default` included, by name.
    pub(crate) fn all(&self, config: &ClusterConfig) -> BTreeMap<Bytes, Arc<User>> {
        let mut all = self.users.clone();
        let everybody = || Arc::new(User::of_everybody(&config.listen.password));
        all.entry(Bytes::from_static(DEFAULT)).or_insert_with(everybody);
        all
    }

    /// Who has this name; none if nobody has.
    pub(crate) fn who(&self, name: &[u8]) -> Option<Who> {
        match self.users.get(name) {
            None if name == DEFAULT => Some(None),
            known => known.map(|user| Some(Arc::clone(user))),
        }
    }

    /// The first of these names, of a certificate, that a user has who may log in, and who that is.
    pub(crate) fn certified<'a>(
        &self,
        config: &ClusterConfig,
        names: &'a [String],
    ) -> Option<(&'a str, Who)> {
        let may_log_in = |name: &&String| self.find(config, name.as_bytes()).is_some_and(|user| user.is_on);
        let name = names.iter().find(may_log_in)?;
        Some((name, self.who(name.as_bytes())?))
    }

    /// Who somebody is that has shown this; none if he is nobody by it.
    pub(crate) fn proven(&self, config: &ClusterConfig, proof: &Proof) -> Option<Who> {
        match proof {
            Proof::None => None,
            Proof::Certificate(names) => self.certified(config, names).map(|(_, who)| who),
            Proof::Password(name, password) => self.log_in(config, name, password),
        }
    }

    /// Who has this name and this password.
    fn log_in(&self, config: &ClusterConfig, name: &[u8], password: &[u8]) -> Option<Who> {
        self.find(config, name).filter(|user| user.is(password))?;
        self.who(name)
    }

    /// Whether `default` is one of the cluster's users, and not what each node's configuration says.
    pub(crate) fn has_default(&self) -> bool {
        self.users.contains_key(DEFAULT)
    }

    /// Whether everybody is `default` without a password.
    fn is_open(&self, config: &ClusterConfig) -> bool {
        match self.users.get(DEFAULT) {
            Some(default) => default.is_on && default.has_no_password,
            None => config.listen.password.is_empty(),
        }
    }
}

impl Users {
    /// The users of the storage behind the handle.
    pub(crate) fn new(handle: Handle, config: Live) -> Self {
        // The first who comes reads them.
        let heard = Arc::new(Heard { changes: AtomicU64::new(1), told: Notify::new() });
        handle.adapter().listeners().add(Arc::<Heard>::clone(&heard));
        let (table, denials) = (ArcSwap::default(), Arc::new(Denials::new(config.clone())));
        Self {
            handle,
            config,
            heard,
            table,
            reading: Mutex::default(),
            pending: ArcSwapOption::empty(),
            committing: Mutex::default(),
            has_caught_up: AtomicBool::new(false),
            denials,
            guesses: Guesses::default(),
        }
    }

    /// Enforces users that are not in the log yet. Must be called before the first connection.
    pub(crate) fn enforce(&self, pending: Pending) {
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

    /// Another number after each change.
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

    /// All of them as they are now, as far as this node has applied the log.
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
        // Before the storage is read: what stops being pending meanwhile is in one of the two.
        let pending = self.pending();
        let (version, mut users) = self.stored().await?;
        users.extend(pending.iter().flat_map(|pending| pending.enforced(version)).cloned());
        // Who has not changed stays the same, so that it is cheap to see.
        let kept = |user: User| match known.users.get(&user.name) {
            Some(known) if **known == user => Arc::clone(known),
            _ => Arc::new(user),
        };
        let users = users.into_iter().map(|user| (user.name.clone(), kept(user))).collect();
        let table = Arc::new(Table { changes, version, users });
        self.table.store(Arc::clone(&table));
        Ok(table)
    }

    /// The version and the users in this node's storage.
    async fn stored(&self) -> Outcome<(u64, Vec<User>)> {
        match self.handle.adapter().read(0, vec![Bytes::from_static(acl::ALL.as_bytes())], 0).await.reply {
            Reply::Error(text) => Err(Stop::Error(text)),
            answer => acl::users_in(&answer),
        }
    }

    /// Who has this name and this password; none if nobody has.
    pub(crate) async fn log_in(
        &self,
        config: &ClusterConfig,
        name: &[u8],
        password: &[u8],
    ) -> Outcome<Option<Who>> {
        let known = self.now().await?.log_in(config, name, password);
        if known.is_some() || self.has_caught_up() {
            return Ok(known);
        }
        // He may have got it while this node was away. If nobody can be asked, what is known here counts.
        let _ = self.learn().await;
        Ok(self.now().await?.log_in(config, name, password))
    }

    /// Whether everybody is served without a password, as far as this node has looked.
    pub(crate) fn is_open(&self, config: &ClusterConfig) -> bool {
        self.table.load().is_open(config)
    }

    /// The user `default`, if everybody is that user without a password, as far as this node has looked.
    pub(crate) fn anonymous(&self, config: &ClusterConfig) -> Option<Arc<User>> {
        let table = self.table.load();
        table.find(config, DEFAULT).filter(|_| table.is_open(config))
    }

    /// Whether this node has known since its start what the cluster says of its users.
    pub(crate) fn has_caught_up(&self) -> bool {
        self.has_caught_up.load(Ordering::Acquire)
    }

    /// Waits until it does.
    pub(crate) async fn learn(&self) -> Outcome<()> {
        if !self.has_caught_up() {
            // A node by itself has nobody to learn from.
            if self.handle.status().role != Role::Standalone {
                self.handle.read_barrier(Consistency::Linearizable, 0).await.map_err(|error| error.stop())?;
            }
            self.commit_pending().await.inspect_err(|error| {
                tracing::warn!(?error, "the users of listen.acl_file or reset-access are not committed yet");
            })?;
            self.has_caught_up.store(true, Ordering::Release);
            self.heard.change();
        }
        Ok(())
    }

    /// Has idle connections look at their users after each change. For ever.
    pub(crate) async fn follow(&self, clients: &Clients) {
        tokio::join!(self.catch_up(), self.follow_log(clients));
    }

    /// Has all connections look again that came before this node had caught up with the log.
    async fn catch_up(&self) {
        while self.learn().await.is_err() {
            sleep(AGAIN).await;
        }
        let path = self.config.load().listen.acl_file.clone();
        let has_users = path.is_some_and(|path| file::read(&path).is_ok_and(|users| !users.is_empty()));
        if has_users && self.now().await.is_ok_and(|table| table.version == 0) {
            tracing::warn!(
                "the users of listen.acl_file are not in effect in this existing cluster; run ACL LOAD"
            );
        }
    }

    async fn follow_log(&self, clients: &Clients) {
        loop {
            // Who is let in at all depends on them.
            if let Err(error) = self.now().await {
                tracing::warn!(?error, "the users cannot be read");
                sleep(AGAIN).await;
                continue;
            }
            clients.all().iter().for_each(|client| client.nudge());
            self.heard.told.notified().await;
        }
    }
}
