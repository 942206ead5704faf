//! Per-connection session state.

pub(crate) mod transaction;

use std::collections::BTreeMap;

use adapter::DatabaseKey;
use adapter::acl::DEFAULT;
use adapter::command::arg;
use conf::{ClusterConfig, Consistency};
use raft::backup::Hold;
use raft::handle::Lead;

use crate::pubsub::Subscribed;
use crate::replicas::handshake::Handshake;
use crate::resp::Protocol;
use crate::session::transaction::Transaction;
use crate::sharding::check::Check;
use crate::tracking::Tracker;
use crate::users::{Credentials, SessionUser, Users};

/// The state that a client changes with its own commands.
pub(crate) struct Session {
    /// Whether the client has authenticated, or connected while no password was required.
    pub(crate) authenticated: bool,
    /// The client's ACL user.
    pub(crate) user: SessionUser,
    /// The client's credentials, kept only while authentication is provisional.
    pub(crate) proof: Credentials,
    /// Authentication must be rechecked, because this node may not have caught up with the cluster's ACL.
    pub(crate) is_provisional: bool,
    /// The last [ACL change](Users::changes) that the connection observed; 0 before its first check.
    pub(crate) users_seen: u64,
    /// The protocol version that replies are written in.
    pub(crate) protocol: Protocol,
    /// `CLIENT REPLY OFF`.
    pub(crate) muted: bool,
    /// The reply to the current command is suppressed.
    pub(crate) skip: bool,
    /// `CLIENT REPLY SKIP`: the next command is not answered.
    pub(crate) skip_next: bool,
    /// While an earlier command of the pipeline is answered: whether its reply is sent.
    pub(crate) answers_earlier: Option<bool>,
    /// The numbers of keys at the place of the next `INFO` in its pipeline, if the log has read them.
    pub(crate) key_counts: Option<Box<[[i64; 3]]>>,
    /// The client has asked for the cluster topology or sent `READONLY`, so it can follow redirects.
    pub(crate) cluster_aware: bool,
    /// Whether the client connected to `listen.sentinel`.
    pub(crate) is_sentinel: bool,
    /// Whether it has given `listen.sentinel_password`.
    pub(crate) knows_sentinel_password: bool,
    /// Whether the client is the console, which cannot follow redirects.
    pub(crate) is_in_process: bool,
    /// The connection is closed once the reply is written.
    pub(crate) closing: bool,
    /// The backups that this connection started. They are released when it closes.
    pub(crate) snapshots: Vec<Hold>,
    /// `RAFT.SHARD CHECK START`.
    pub(crate) shard_check: Option<Check>,
    /// The state of the client's replication handshake.
    pub(crate) handshake: Option<Box<Handshake>>,
    /// The consistency level of the client's reads.
    pub(crate) consistency: Consistency,
    /// Whether the client set the level with `RAFT.CONSISTENCY`.
    pub(crate) has_chosen_consistency: bool,
    /// `READONLY`: the level depends on whether this node leads.
    pub(crate) reads_replicas: bool,
    /// The session token: an upper bound on the log indices that this connection has written or read.
    pub(crate) seen: u64,
    /// The log index of the last acknowledged write; 0 for none.
    pub(crate) written: u64,
    /// The `WATCH` state.
    pub(crate) watched: Watched,
    /// The client asked for the unsupported script debugger, so its scripts are rejected.
    pub(crate) debugs: bool,
    /// The selected database.
    pub(crate) database: u8,
    /// The commands queued since `MULTI`.
    pub(crate) transaction: Option<Box<Transaction>>,
    /// The `CLIENT TRACKING` state.
    pub(crate) tracker: Tracker,
    /// The client's subscriptions, if it has any.
    pub(crate) subscribed: Option<Box<Subscribed>>,
}

/// A connection's `WATCH` state.
#[derive(Default)]
pub(crate) struct Watched {
    /// The number of keys, without the registrations of missing ones.
    pub(crate) count: usize,
    /// The watched keys, with their revisions at the time of `WATCH`.
    pub(crate) keys: BTreeMap<DatabaseKey, u64>,
    /// A `WATCH` failed that would have succeeded in Redis. `EXEC` must abort, in case the client ignored the error.
    pub(crate) has_failed: bool,
}

impl Session {
    /// A new connection's state.
    pub(crate) fn new(config: &ClusterConfig, users: &Users) -> Self {
        Self {
            authenticated: users.is_open(config),
            user: None,
            proof: Credentials::None,
            is_provisional: true,
            users_seen: 0,
            protocol: Protocol::Resp2,
            muted: false,
            skip: false,
            skip_next: false,
            answers_earlier: None,
            key_counts: None,
            cluster_aware: false,
            is_sentinel: false,
            knows_sentinel_password: false,
            is_in_process: false,
            closing: false,
            snapshots: Vec::new(),
            shard_check: None,
            handshake: None,
            consistency: config.default_consistency(),
            has_chosen_consistency: false,
            reads_replicas: false,
            seen: 0,
            written: 0,
            watched: Watched::default(),
            debugs: false,
            database: 0,
            transaction: None,
            tracker: Tracker::default(),
            subscribed: None,
        }
    }

    /// Records an acknowledged write at `index`.
    pub(crate) fn wrote(&mut self, index: u64) {
        self.written = self.written.max(index);
        self.saw(index);
    }

    /// Advances the session token to at least `index`.
    pub(crate) fn saw(&mut self, index: u64) {
        self.seen = self.seen.max(index);
    }

    /// The approximate size of queued commands, watched keys and tracking prefixes.
    pub(crate) fn transaction_bytes(&self) -> usize {
        watched_bytes(self.watched.keys.keys())
            + self.transaction.as_ref().map_or(0, |transaction| transaction.bytes())
            + self.tracker.bytes()
    }

    /// The client's user name; empty until it has authenticated.
    pub(crate) fn user_name(&self, config: &ClusterConfig, users: &Users) -> String {
        if self.is_anonymous(config, users) {
            return String::new();
        }
        let name = self.user.as_ref().map_or(DEFAULT, |user| &user.name);
        String::from_utf8_lossy(name).into_owned()
    }

    /// Whether the connection must authenticate before anything else.
    pub(crate) fn needs_login(&self, config: &ClusterConfig, users: &Users) -> bool {
        self.is_anonymous(config, users) && !self.is_guest(config, users)
    }

    /// Whether the client is no user, but may ask `listen.sentinel` for the nodes' addresses.
    pub(crate) fn is_guest(&self, config: &ClusterConfig, users: &Users) -> bool {
        self.is_sentinel
            && (self.knows_sentinel_password || !config.listen.sentinel_auth)
            && self.is_anonymous(config, users)
    }

    fn is_anonymous(&self, config: &ClusterConfig, users: &Users) -> bool {
        !self.authenticated && !users.is_open(config)
    }

    /// Sets the level of a `READONLY` connection. As in Redis, that command has no effect on the leader.
    pub(crate) fn follow_role(&mut self, config: &ClusterConfig, lead: &Lead) {
        self.consistency = match lead {
            Lead::Here => config.default_consistency(),
            Lead::At(_) | Lead::Unsure => Consistency::Bounded(config.raft.request_timeout),
        };
    }

    /// Whether the client's consistency level lets this node serve reads without the leader.
    pub(crate) fn reads_here(&self) -> bool {
        self.reads_replicas || !self.consistency.is_linearizable()
    }

    /// Whether the reply to the current command is sent.
    pub(crate) fn answers(&self) -> bool {
        self.answers_earlier.unwrap_or(!self.muted && !self.skip)
    }

    /// Advances the one-command flags of `CLIENT REPLY SKIP` and `CLIENT CACHING` after a command.
    pub(crate) fn next_command(&mut self, args: &[&[u8]]) {
        self.skip = std::mem::take(&mut self.skip_next);
        if self.tracker.is_caching && self.transaction.is_none() && !arg::is(args[0], "client") {
            self.tracker.is_caching = false;
        }
    }
}

/// The approximate memory usage of watched keys.
pub(crate) fn watched_bytes<'a>(keys: impl Iterator<Item = &'a DatabaseKey>) -> usize {
    keys.map(|key| key.key.len() + size_of::<(DatabaseKey, u64)>()).sum()
}
