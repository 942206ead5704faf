//! One connection, as others see it: what `CLIENT LIST` shows of it, and what it can be asked to do.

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
use super::output_limits::{OutputLimits, Unread};
use super::usage::Usage;
use crate::resp::Protocol;
use crate::users::Who;

/// What a connection is asked to do by others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Directive {
    /// Go on.
    Serve = 0,
    /// Finish the pipeline it is in, then close.
    Drain = 1,
    /// Close now.
    Close = 2,
}

/// One connection, as others see it.
#[derive(Debug)]
pub struct Client {
    /// Its id, never used twice.
    pub id: u64,
    /// Its number in the log, which no other connection has, on no node, and after no restart.
    pub number: u64,
    /// Where it comes from.
    pub address: SocketAddr,
    /// Where it came to.
    pub local: SocketAddr,
    /// What it holds.
    pub usage: Usage,
    fd: RawFd,
    connected: Instant,
    directive: AtomicU8,
    /// The change of users that its connection has seen last; 0 before it has looked.
    users_seen: AtomicU64,
    wake: Notify,
    /// What others have sent to it.
    pub mailbox: Mailbox,
    unread: Unread,
    output_limits: Arc<OutputLimits>,
    shown: Mutex<Shown>,
}

/// What `CLIENT LIST` shows of a connection. The connection updates it twice for each pipeline.
#[derive(Debug)]
pub struct Shown {
    /// `CLIENT SETNAME`.
    pub name: Bytes,
    /// Who it is.
    pub(crate) user: Who,
    /// `CLIENT SETINFO LIB-NAME`.
    pub lib_name: Bytes,
    /// `CLIENT SETINFO LIB-VER`.
    pub lib_ver: Bytes,
    /// The protocol it speaks.
    pub protocol: Protocol,
    /// `CLIENT NO-TOUCH`.
    pub no_touch: bool,
    /// The command that it runs, or its last one, and, if that is a subcommand, the command it belongs to.
    pub last: Option<(&'static Spec, Option<&'static Spec>)>,
    /// When it last sent something.
    pub active: Instant,
    /// Commands so far.
    pub commands: u64,
    /// The database that it has selected.
    pub database: u8,
    /// How many commands it has queued since `MULTI`; none outside of a transaction.
    pub queued: Option<usize>,
    /// How many keys it watches.
    pub watched: usize,
    /// It waits for an element.
    pub is_blocked: bool,
    /// How many channels, patterns and shard channels it is subscribed to.
    pub subscriptions: [usize; 3],
    /// `CLIENT TRACKING`; none if it is off.
    pub tracks: Option<Tracks>,
}

/// How a connection tracks keys, as others need to know it.
#[derive(Clone, Copy, Debug)]
pub struct Tracks {
    /// The id of the connection that is told instead; 0 for none.
    pub redirect: u64,
    /// It hears of all keys with its prefixes.
    pub broadcasts: bool,
    /// It does not hear of its own changes.
    pub no_loop: bool,
    /// The connection that was to be told has gone.
    pub is_broken: bool,
}

impl Client {
    /// One that has just come.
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
            unread: Unread::default(),
            output_limits,
            shown: Mutex::new(Shown {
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

    /// What is shown of it, to look at or to change.
    pub fn shown(&self) -> MutexGuard<'_, Shown> {
        self.shown.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What it is asked to do.
    pub fn directive(&self) -> Directive {
        match self.directive.load(Ordering::Acquire) {
            0 => Directive::Serve,
            1 => Directive::Drain,
            _ => Directive::Close,
        }
    }

    /// Asks it to drain or to close.
    pub fn ask(&self, directive: Directive) {
        self.directive.fetch_max(directive as u8, Ordering::AcqRel);
        self.wake.notify_one();
    }

    /// Sends it something that is no reply.
    pub fn push(&self, push: Arc<Reply>) {
        if self.directive() == Directive::Close {
            return;
        }
        if self.mailbox.add(push) {
            self.wake.notify_one();
        }
        self.keep_within_output_limit(self.usage.unsent());
    }

    /// Closes it if it has left more unread than it may; `unsent` are the bytes that its connection has for it.
    pub(super) fn keep_within_output_limit(&self, unsent: usize) {
        let unread = unsent + self.mailbox.bytes() + self.unread.backlog.load(Ordering::Relaxed);
        if self.unread.exceeds(&self.output_limits, unread) && self.directive() != Directive::Close {
            self.output_limits.close(self.id, unread);
            self.ask(Directive::Close);
        }
    }

    /// When to look again at what it has left unread; none if that is little.
    pub fn look_at_unread(&self) -> Option<Instant> {
        self.unread.look_at(&self.output_limits)
    }

    /// Says to how many channels, patterns and shard channels it is subscribed.
    pub fn show_subscriptions(&self, subscriptions: [usize; 3]) {
        self.shown().subscriptions = subscriptions;
        self.unread.is_subscriber.store(subscriptions != [0; 3], Ordering::Relaxed);
    }

    /// Whether it is subscribed to something: Redis's type `pubsub`.
    pub fn is_subscriber(&self) -> bool {
        self.unread.is_subscriber.load(Ordering::Relaxed)
    }

    /// Says whether it is shown what others call (`MONITOR`); whether it was before.
    pub(crate) fn monitor(&self, is_monitor: bool) -> bool {
        self.unread.is_monitor.swap(is_monitor, Ordering::Relaxed)
    }

    /// Whether it is shown what others call.
    pub fn is_monitor(&self) -> bool {
        self.unread.is_monitor.load(Ordering::Relaxed)
    }

    /// Says whether it is a replica, which has an output limit of its own.
    pub(crate) fn set_replica(&self, is_replica: bool) {
        self.unread.backlog.store(0, Ordering::Relaxed);
        self.unread.is_replica.store(is_replica, Ordering::Relaxed);
    }

    /// Whether it has sent `SYNC` or `PSYNC`.
    pub fn is_replica(&self) -> bool {
        self.unread.is_replica.load(Ordering::Relaxed)
    }

    /// Says how many bytes of effects are queued for a replica, and closes it if that is over its limit.
    pub(crate) fn set_backlog(&self, bytes: usize) {
        self.unread.backlog.store(bytes, Ordering::Relaxed);
        self.keep_within_output_limit(self.usage.unsent());
    }

    /// Has its connection look around.
    pub fn nudge(&self) {
        self.wake.notify_one();
    }

    /// Answers when the connection has been asked for something since the last call.
    pub fn asked(&self) -> tokio::sync::futures::Notified<'_> {
        self.wake.notified()
    }

    /// Its line in `CLIENT LIST`. Fields of what does not exist here have the value that Redis gives to a connection
    /// that does not use it.
    pub fn line(&self) -> String {
        let (shown, holds) = (self.shown(), self.usage.holdings().with_pushes(self.mailbox.bytes()));
        let no_evict = self.usage.no_evict.load(Ordering::Relaxed);
        let mut flags = String::new();
        for (set, letter) in [
            (self.is_monitor(), 'O'),
            (self.is_replica(), 'S'),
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

    /// Its connection has seen this change of users.
    pub(crate) fn saw_users(&self, change: u64) {
        self.users_seen.store(change, Ordering::Release);
    }

    /// Whether it has, or has not looked at all.
    pub(crate) fn has_seen_users(&self, change: u64) -> bool {
        let seen = self.users_seen.load(Ordering::Acquire);
        seen == 0 || seen >= change
    }

    /// When it came.
    pub fn connected(&self) -> Instant {
        self.connected
    }
}
