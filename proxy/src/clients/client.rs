//! The state of a connection that other tasks can access: its `CLIENT LIST` fields, pushes and close requests.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::os::fd::RawFd;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use adapter::acl::DEFAULT;
use adapter::{Reply, Spec};
use bytes::Bytes;
use tokio::sync::Notify;

use super::mailbox::Mailbox;
use super::output_limits::{OutputLimitState, OutputLimits};
use super::usage::Usage;
use crate::resp::Protocol;
use crate::users::SessionUser;

/// A request from another task to a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub(crate) enum Directive {
    /// Keep serving.
    Serve = 0,
    /// Finish the current pipeline, then close.
    Drain = 1,
    /// Close now.
    Close = 2,
}

/// The state of a connection that is shared with other tasks.
#[derive(Debug)]
pub(crate) struct Client {
    /// The client id. This process never reuses it.
    pub(crate) id: u64,
    /// A random number that identifies the connection in the log, across nodes and restarts.
    pub(crate) number: u64,
    /// The remote address.
    pub(crate) address: SocketAddr,
    /// The local address.
    pub(crate) local: SocketAddr,
    /// The connection's memory usage.
    pub(crate) usage: Usage,
    fd: RawFd,
    connected: Instant,
    directive: AtomicU8,
    /// The latest ACL change that the connection has observed; 0 before its first check.
    users_seen: AtomicU64,
    wake: Notify,
    /// Push messages that wait to be sent.
    pub(crate) mailbox: Mailbox,
    unread: OutputLimitState,
    output_limits: Arc<OutputLimits>,
    shown: Mutex<ClientInfo>,
}

/// What `CLIENT LIST` shows of a connection. The connection updates it twice for each pipeline.
#[derive(Debug)]
pub(crate) struct ClientInfo {
    /// `CLIENT SETNAME`.
    pub(crate) name: Bytes,
    /// The authenticated user.
    pub(crate) user: SessionUser,
    /// `CLIENT SETINFO LIB-NAME`.
    pub(crate) lib_name: Bytes,
    /// `CLIENT SETINFO LIB-VER`.
    pub(crate) lib_ver: Bytes,
    /// The negotiated RESP version.
    pub(crate) protocol: Protocol,
    /// `CLIENT NO-TOUCH`.
    pub(crate) no_touch: bool,
    /// The current or last command, with its parent if it is a subcommand.
    pub(crate) last: Option<(&'static Spec, Option<&'static Spec>)>,
    /// When the client last sent data.
    pub(crate) active: Instant,
    /// Commands so far.
    pub(crate) commands: u64,
    /// The selected database.
    pub(crate) database: u8,
    /// The number of commands queued since `MULTI`; `None` outside a transaction.
    pub(crate) queued: Option<usize>,
    /// The number of watched keys.
    pub(crate) watched: usize,
    /// Whether the client is blocked.
    pub(crate) is_blocked: bool,
    /// The number of channel, pattern and shard channel subscriptions.
    pub(crate) subscriptions: [usize; 3],
    /// `CLIENT TRACKING`; none if it is off.
    pub(crate) tracks: Option<TrackingInfo>,
}

/// A connection's `CLIENT TRACKING` options.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TrackingInfo {
    /// The id of the client that receives the invalidations (`REDIRECT`); 0 for none.
    pub(crate) redirect: u64,
    /// `BCAST`: invalidations cover all keys that match the prefixes.
    pub(crate) broadcasts: bool,
    /// `NOLOOP`: the client's own writes send it no invalidations.
    pub(crate) no_loop: bool,
    /// Whether the redirect target has disconnected.
    pub(crate) is_broken: bool,
}

impl Client {
    pub(super) fn new(
        id: u64,
        (address, local): (SocketAddr, SocketAddr),
        fd: RawFd,
        output_limits: Arc<OutputLimits>,
    ) -> Self {
        let now = Instant::now();
        Self {
            id,
            number: rand::random(),
            address,
            local,
            usage: Usage::default(),
            fd,
            connected: now,
            directive: AtomicU8::new(Directive::Serve as u8),
            users_seen: AtomicU64::new(0),
            wake: Notify::new(),
            mailbox: Mailbox::default(),
            unread: OutputLimitState::default(),
            output_limits,
            shown: Mutex::new(ClientInfo {
                name: Bytes::new(),
                user: None,
                lib_name: Bytes::new(),
                lib_ver: Bytes::new(),
                protocol: Protocol::Resp2,
                no_touch: false,
                last: None,
                active: now,
                commands: 0,
                database: 0,
                queued: None,
                watched: 0,
                is_blocked: false,
                tracks: None,
                subscriptions: [0; 3],
            }),
        }
    }

    /// Locks the `CLIENT LIST` fields.
    pub(crate) fn shown(&self) -> MutexGuard<'_, ClientInfo> {
        self.shown.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the connection should serve, drain or close.
    pub(crate) fn directive(&self) -> Directive {
        match self.directive.load(Ordering::Acquire) {
            0 => Directive::Serve,
            1 => Directive::Drain,
            _ => Directive::Close,
        }
    }

    /// Asks the connection to drain or close.
    pub(crate) fn ask(&self, directive: Directive) {
        self.directive.fetch_max(directive as u8, Ordering::AcqRel);
        self.wake.notify_one();
    }

    /// Queues a push message for the client.
    pub(crate) fn push(&self, push: Arc<Reply>) {
        if self.directive() == Directive::Close {
            return;
        }
        if self.mailbox.add(push) {
            self.wake.notify_one();
        }
        self.keep_within_output_limit(self.usage.unsent());
    }

    /// Closes the client if it exceeds its output limit. `unsent` is the size of the connection's output buffer.
    pub(super) fn keep_within_output_limit(&self, unsent: usize) {
        let unread = unsent + self.mailbox.bytes() + self.unread.backlog.load(Ordering::Relaxed);
        if self.unread.exceeds(&self.output_limits, unread) && self.directive() != Directive::Close {
            self.output_limits.close(self.id, unread);
            self.ask(Directive::Close);
        }
    }

    /// When to recheck the soft output limit; `None` while the client is within it.
    pub(crate) fn look_at_unread(&self) -> Option<Instant> {
        self.unread.look_at(&self.output_limits)
    }

    /// Records the number of channel, pattern and shard channel subscriptions.
    pub(crate) fn show_subscriptions(&self, subscriptions: [usize; 3]) {
        self.shown().subscriptions = subscriptions;
        self.unread.is_subscriber.store(subscriptions != [0; 3], Ordering::Relaxed);
    }

    /// Whether the client has a subscription: Redis's client type `pubsub`.
    pub(crate) fn is_subscriber(&self) -> bool {
        self.unread.is_subscriber.load(Ordering::Relaxed)
    }

    /// Sets the `MONITOR` flag and returns its previous value.
    pub(crate) fn monitor(&self, is_monitor: bool) -> bool {
        self.unread.is_monitor.swap(is_monitor, Ordering::Relaxed)
    }

    /// Whether the client is in `MONITOR` mode.
    pub(crate) fn is_monitor(&self) -> bool {
        self.unread.is_monitor.load(Ordering::Relaxed)
    }

    /// Sets the replica flag. Replicas have their own output limit.
    pub(crate) fn set_replica(&self, is_replica: bool) {
        self.unread.backlog.store(0, Ordering::Relaxed);
        self.unread.is_replica.store(is_replica, Ordering::Relaxed);
    }

    /// Whether the client has sent `SYNC` or `PSYNC`.
    pub(crate) fn is_replica(&self) -> bool {
        self.unread.is_replica.load(Ordering::Relaxed)
    }

    /// Records the bytes queued for a replica, and closes it if they exceed its output limit.
    pub(crate) fn set_backlog(&self, bytes: usize) {
        self.unread.backlog.store(bytes, Ordering::Relaxed);
        self.keep_within_output_limit(self.usage.unsent());
    }

    /// Wakes the connection's task.
    pub(crate) fn nudge(&self) {
        self.wake.notify_one();
    }

    /// Completes once the connection has been woken since the last call.
    pub(crate) fn asked(&self) -> tokio::sync::futures::Notified<'_> {
        self.wake.notified()
    }

    /// The client's line in `CLIENT LIST`. Fields for unsupported features have the value that Redis reports when the
    /// feature is unused.
    pub(crate) fn line(&self) -> String {
        let (shown, holds) = (self.shown(), self.usage.holdings().with_pushes(self.mailbox.bytes()));
        let no_evict = self.usage.no_evict.load(Ordering::Relaxed);
        let mut flags = String::new();
        for (set, letter) in [
            (self.is_monitor(), 'O'),
            (self.is_replica(), 'S'),
            (self.address == crate::server::unix::PEER, 'U'),
            (no_evict, 'e'),
            (shown.no_touch, 'T'),
            (self.is_subscriber(), 'P'),
            (self.directive() == Directive::Close, 'A'),
            (shown.queued.is_some(), 'x'),
            (shown.is_blocked, 'b'),
            (shown.tracks.is_some(), 't'),
            (shown.tracks.is_some_and(|tracks| tracks.is_broken), 'R'),
            (shown.tracks.is_some_and(|tracks| tracks.broadcasts), 'B'),
        ] {
            if set {
                flags.push(letter);
            }
        }
        if flags.is_empty() {
            flags.push('N');
        }
        let last = match shown.last {
            Some((spec, Some(parent))) => spec.full_name(parent),
            Some((spec, None)) => spec.name.to_owned(),
            None => "NULL".to_owned(),
        };
        let user = shown.user.as_ref().map_or(DEFAULT, |user| &user.name);
        let user = String::from_utf8_lossy(user);
        let events = if holds.unsent() > 0 { "rw" } else { "r" };
        let mut line = String::with_capacity(320);
        // Writing to a string cannot fail.
        let _ = write!(
            line,
            "id={} addr={} laddr={} fd={} name={} age={} idle={} flags={flags} db={} sub={} psub={} ssub={} multi={} \
             watch={} qbuf={} qbuf-free={} argv-mem={} multi-mem={} rbs={} rbp=0 obl={} oll={} omem={} tot-mem={} \
             events={events} cmd={last} user={user} redir={} resp={} lib-name={} lib-ver={} tot-cmds={}",
            self.id,
            self.address,
            self.local,
            self.fd,
            String::from_utf8_lossy(&shown.name),
            self.connected.elapsed().as_secs(),
            shown.active.elapsed().as_secs(),
            shown.database,
            shown.subscriptions[0],
            shown.subscriptions[1],
            shown.subscriptions[2],
            shown.queued.map_or(-1, |queued| i64::try_from(queued).unwrap_or(i64::MAX)),
            shown.watched,
            holds.query,
            holds.query_free,
            holds.arguments,
            holds.transaction,
            holds.reply_capacity,
            holds.reply,
            holds.pieces + self.mailbox.len(),
            holds.piece_bytes + holds.pushes,
            holds.total(),
            shown.tracks.map_or(-1, |tracks| i64::try_from(tracks.redirect).unwrap_or(i64::MAX)),
            shown.protocol.number(),
            String::from_utf8_lossy(&shown.lib_name),
            String::from_utf8_lossy(&shown.lib_ver),
            shown.commands,
        );
        line
    }

    /// Records that the connection has observed this ACL change.
    pub(crate) fn saw_users(&self, change: u64) {
        self.users_seen.store(change, Ordering::Release);
    }

    /// Whether the connection has observed this ACL change, or has yet to make its first check.
    pub(crate) fn has_seen_users(&self, change: u64) -> bool {
        let seen = self.users_seen.load(Ordering::Acquire);
        seen == 0 || seen >= change
    }

    /// When the client connected.
    pub(crate) fn connected(&self) -> Instant {
        self.connected
    }
}
