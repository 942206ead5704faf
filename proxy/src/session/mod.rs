//! What a connection has agreed on with its client.

pub(crate) mod transaction;

use std::collections::BTreeMap;

use adapter::DatabaseKey;
use adapter::acl::DEFAULT;
use adapter::command::arg;
use conf::{ClusterConfig, Consistency};
use raft::backup::Hold;

use crate::pubsub::Subscribed;
use crate::replicas::handshake::Handshake;
use crate::resp::Protocol;
use crate::session::transaction::Transaction;
use crate::tracking::Tracker;
use crate::users::{Proof, Users, Who};

/// The state that commands of the connection itself change.
pub struct Session {
    /// It has authenticated, or came when there was no password.
    pub authenticated: bool,
    /// Who it is.
    pub(crate) user: Who,
    /// What it has shown to be who it is. Nothing once that is settled.
    pub(crate) proof: Proof,
    /// It was let in, or not, before this node knew what the cluster says of that: it is to be looked at again.
    pub(crate) is_provisional: bool,
    /// The [change of users](Users::changes) that it has seen last; 0 before it has looked.
    pub(crate) users_seen: u64,
    /// The protocol version that replies are written in.
    pub protocol: Protocol,
    /// `CLIENT REPLY OFF`.
    pub muted: bool,
    /// The command that runs is not answered.
    pub skip: bool,
    /// `CLIENT REPLY SKIP`: the next command is not answered.
    pub skip_next: bool,
    /// It has asked for the cluster's slots or nodes, or has said `READONLY`: it is told where commands go.
    pub cluster_aware: bool,
    /// It has connected to `listen.sentinel`.
    pub(crate) is_sentinel: bool,
    /// The connection is closed once the reply is written.
    pub closing: bool,
    /// Snapshots that are being read, which go with the connection.
    pub snapshots: Vec<Hold>,
    /// What it has said in order to become a replica.
    pub(crate) handshake: Option<Box<Handshake>>,
    /// How recent its reads are.
    pub consistency: Consistency,
    /// The client has chosen that level with `RAFT.CONSISTENCY`.
    pub(crate) has_chosen_consistency: bool,
    /// No write of this connection, and nothing that it has read, stands behind this index of the log.
    pub seen: u64,
    /// The index of its last write that was acknowledged; 0 for none.
    pub written: u64,
    /// What it watches.
    pub(crate) watched: Watched,
    /// It has asked for the debugger of scripts, which there is not: what it sends to be debugged is not run.
    pub(crate) debugs: bool,
    /// The number of the database that it has selected.
    pub database: u8,
    /// What it has queued since `MULTI`.
    pub(crate) transaction: Option<Box<Transaction>>,
    /// Of which keys it wants to hear when they change.
    pub(crate) tracker: Tracker,
    /// What it is subscribed to; none if that is nothing.
    pub(crate) subscribed: Option<Box<Subscribed>>,
}

/// What a connection watches.
#[derive(Default)]
pub(crate) struct Watched {
    /// The keys, and the revisions that they had.
    pub(crate) keys: BTreeMap<DatabaseKey, u64>,
    /// A `WATCH` has failed here that Redis would have served. A client that goes on without its reply must not write
    /// as if nothing had changed.
    pub(crate) has_failed: bool,
}

impl Session {
    /// A new connection's state.
    pub(crate) fn new(config: &ClusterConfig, users: &Users) -> Self {
        Self {
            authenticated: users.is_open(config),
            user: None,
            proof: Proof::None,
            is_provisional: true,
            users_seen: 0,
            protocol: Protocol::Resp2,
            muted: false,
            skip: false,
            skip_next: false,
            cluster_aware: false,
            is_sentinel: false,
            closing: false,
            snapshots: Vec::new(),
            handshake: None,
            consistency: config.default_consistency(),
            has_chosen_consistency: false,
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

    /// A write of this connection was acknowledged.
    pub fn wrote(&mut self, index: u64) {
        self.written = self.written.max(index);
        self.saw(index);
    }

    /// A read of this connection has seen what stands up to this index.
    pub fn saw(&mut self, index: u64) {
        self.seen = self.seen.max(index);
    }

    /// About how many bytes take what is queued, what is watched, and what is tracked by its prefix.
    pub(crate) fn transaction_bytes(&self) -> usize {
        watched_bytes(self.watched.keys.keys())
            + self.transaction.as_ref().map_or(0, |transaction| transaction.bytes())
            + self.tracker.bytes()
    }

    /// The name of the user that it is; empty before it has logged in.
    pub(crate) fn user_name(&self, config: &ClusterConfig, users: &Users) -> String {
        if self.must_authenticate(config, users) {
            return String::new();
        }
        let name = self.user.as_ref().map_or(DEFAULT, |user| &user.name);
        String::from_utf8_lossy(name).into_owned()
    }

    /// Whether the connection must authenticate before anything else.
    pub(crate) fn must_authenticate(&self, config: &ClusterConfig, users: &Users) -> bool {
        !self.authenticated && !users.is_open(config)
    }

    /// Whether its reads are for this node, whoever leads: they are at a level at which the leader is not asked.
    pub fn reads_here(&self) -> bool {
        !self.consistency.is_linearizable()
    }

    /// Whether the command that runs is answered.
    pub fn answers(&self) -> bool {
        !self.muted && !self.skip
    }

    /// The command has run: what was said of the next one now holds.
    pub fn next_command(&mut self, args: &[&[u8]]) {
        self.skip = std::mem::take(&mut self.skip_next);
        if self.tracker.is_caching && self.transaction.is_none() && !arg::is(args[0], "client") {
            self.tracker.is_caching = false;
        }
    }
}

/// About how many bytes watched keys take.
pub(crate) fn watched_bytes<'a>(keys: impl Iterator<Item = &'a DatabaseKey>) -> usize {
    keys.map(|key| key.key.len() + size_of::<(DatabaseKey, u64)>()).sum()
}
