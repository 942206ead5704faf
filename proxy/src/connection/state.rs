//! What a connection is made of, and the small steps that more than one part of it takes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use adapter::command::Flags;
use adapter::{Lookups, Reply, Spec};
use raft::handle::Lead;
use raft::listener::Slot;
use tokio::io::{AsyncRead, AsyncWrite};

use super::closed::Closed;
use super::exchange::Sending;
use super::feeding::Fed;
use super::running::Running;
use super::subscribing::Published;
use crate::clients::{Client, LARGE};
use crate::front::databases::selected;
use crate::resp::lookup::Found;
use crate::resp::{Output, RequestLimits, RequestParser, Requests, reply};
use crate::session::Session;
use crate::shared::Shared;
use crate::stats::monitors::{Caller, is_shown};
use crate::stats::slow_log::is_slow;
use crate::tracking;

/// A client's connection.
pub struct Connection<S> {
    pub(super) shared: Arc<Shared>,
    pub(super) client: Arc<Client>,
    pub(super) stream: S,
    pub(super) session: Session,
    pub(super) parser: RequestParser,
    pub(super) output: Output,
    pub(super) sending: Sending,
    /// Its place among the connections.
    pub(super) slot: Arc<Slot>,
    /// Its certificate, if it has one, was looked at.
    pub(super) has_shown_certificate: bool,
    /// It has sent a command.
    pub(super) has_spoken: bool,
    /// It keeps its place: it has sent a command, and the password if there is one.
    pub(super) proven: bool,
    /// Something has arrived while a command waited, and was not looked at yet.
    pub(super) has_more: bool,
    /// The requests that run.
    pub(super) running: Option<Running>,
    /// The index of the last entry that commands of this pipeline are in, once it is committed.
    pub(super) committed: Option<u64>,
    /// The messages that it has published last, and are not answered yet.
    pub(super) published: Option<Published>,
    /// At so many bytes of replies, its memory is counted anew.
    pub(super) count_at: usize,
    pub(super) counted: Counted,
    /// This node was the leader when the client connected.
    pub(super) came_to_leader: bool,
    /// The keys to which it has recently added elements.
    pub(super) fed: Fed,
    /// It has changed its subscriptions, and has not waited for the log to count them.
    pub(super) has_resubscribed: bool,
    /// It has run a script or a transaction, which may publish from the log.
    pub(super) publishes_in_log: bool,
}

/// What a pipeline adds to the counts, gathered so that shared counters are touched once for a pipeline.
#[derive(Debug, Default)]
pub(super) struct Counted {
    pub(super) commands: u64,
    pub(super) errors: u64,
    pub(super) output_bytes: u64,
    /// What reads have found of the keys that they have looked for.
    pub(super) lookups: Lookups,
    pub(super) last: Option<(&'static Spec, Option<&'static Spec>)>,
    /// The commands of the group that is being made or run: equal ones that follow each other are one item.
    pub(super) group: Vec<(&'static Spec, u64)>,
}

impl<S> Drop for Connection<S> {
    fn drop(&mut self) {
        self.shared.tracking.leave(&self.client, &mut self.session.tracker);
        self.shared.monitors.leave(&self.client);
        self.shared.clients.remove(&self.client);
        self.shared.stats.disconnected();
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// A connection that is registered as `client`. It leaves the registry, and its place, when it is dropped.
    pub fn new(shared: Arc<Shared>, client: Arc<Client>, stream: S, slot: Slot) -> Self {
        shared.stats.connected();
        let session = Session::new(&shared.config.load(), &shared.users);
        let came_to_leader = shared.handle.proxies().has_majority() && shared.handle.lead() == Lead::Here;
        Self {
            came_to_leader,
            fed: Fed::default(),
            has_resubscribed: false,
            publishes_in_log: false,
            shared,
            client,
            stream,
            session,
            parser: RequestParser::default(),
            output: Output::default(),
            sending: Sending::default(),
            slot: Arc::new(slot),
            has_shown_certificate: false,
            has_spoken: false,
            proven: false,
            has_more: false,
            running: None,
            committed: None,
            published: None,
            count_at: 0,
            counted: Counted::default(),
        }
    }

    /// Says whether the client has connected to `listen.sentinel`.
    pub(crate) fn at_sentinel(mut self, is_sentinel: bool) -> Self {
        self.session.is_sentinel = is_sentinel;
        self
    }

    /// Whether the client must say who it is before anything else.
    pub(super) fn must_authenticate(&self) -> bool {
        // Connections that have, which are nearly all, need no look at the settings.
        !self.session.authenticated
            && self.session.must_authenticate(&self.shared.config.load(), &self.shared.users)
    }

    /// Keeps its place from now on, if it has shown what it is for.
    pub(super) fn prove(&mut self) -> Result<(), Closed> {
        if self.proven || !self.has_spoken || self.must_authenticate() {
            return Ok(());
        }
        self.proven = self.slot.prove();
        if self.proven { Ok(()) } else { Err(Closed::MadeRoom) }
    }

    /// What the next requests may be, and how many of them are taken at once. Before AUTH it is one at a time,
    /// because AUTH changes the limits of those behind it.
    pub(super) fn limits(&self) -> (RequestLimits, usize) {
        let config = self.shared.config.load();
        let limits = &config.limits;
        let authenticated = !self.must_authenticate();
        let requests = RequestLimits {
            bulk_bytes: limits.max_bulk_bytes,
            args: limits.max_args,
            request_bytes: limits.query_buffer_bytes,
            authenticated,
        };
        (requests, if authenticated { limits.max_pipeline.max(1) } else { 1 })
    }

    /// Adds a reply behind the others, whatever CLIENT REPLY says.
    pub(super) fn answer(&mut self, reply: &Reply) {
        let before = self.output.len();
        reply::encode(reply, self.session.protocol, &mut self.output);
        self.counted.output_bytes += (self.output.len() - before) as u64;
        if let Reply::Error(text) = reply {
            self.counted.errors += 1;
            self.shared.stats.by_kind.add(text);
        }
    }

    /// Adds what others have sent to the client behind the replies to what it has sent: a push may tell that a value
    /// which was just read has changed. What the client does not take yet stays where all its receivers share it.
    pub(super) fn deliver(&mut self) {
        self.deliver_up_to(LARGE);
    }

    /// The same, however much it is: what comes behind must not come before.
    pub(super) fn deliver_all(&mut self) {
        self.deliver_up_to(usize::MAX);
    }

    fn deliver_up_to(&mut self, bytes: usize) {
        while self.output.len() <= bytes
            && let Some(push) = self.client.mailbox.take()
        {
            if !tracking::is_for(&push, self.session.protocol) {
                continue;
            }
            let before = self.output.len();
            reply::encode(&push, self.session.protocol, &mut self.output);
            self.counted.output_bytes += (self.output.len() - before) as u64;
        }
    }

    /// Has others see the command that runs now.
    pub(super) fn show_command(&self) {
        self.client.shown().last = self.counted.last;
    }

    /// Counts a command towards its group.
    pub(super) fn count(&mut self, found: Found) {
        self.counted.last = Some((found.spec, found.parent));
        match self.counted.group.last_mut() {
            Some((spec, times)) if std::ptr::eq(*spec, found.spec) => *times += 1,
            _ => self.counted.group.push((found.spec, 1)),
        }
    }

    /// The commands of the group were answered together after this time.
    pub(super) fn count_group(&mut self, took: Duration) {
        // Who waits for an element waits for others.
        let last = self.counted.group.last().filter(|(last, _)| !last.flags.has(Flags::BLOCKING));
        if let Some((last, _)) = last {
            self.shared.latency.waited(last.flags.has(Flags::FAST), took);
        }
        for (spec, times) in self.counted.group.drain(..) {
            self.shared.stats.by_command.called(spec, times, took);
        }
    }

    /// Counts which commands of the group were answered with an error; there is one reply for each.
    pub(super) fn count_failures(&self, replies: &[Reply]) {
        if replies.iter().any(Reply::is_error) {
            let specs = self.counted.group.iter().flat_map(|(spec, times)| (0..*times).map(|_| *spec));
            for (spec, _) in specs.zip(replies).filter(|(_, reply)| reply.is_error()) {
                self.shared.stats.by_command.failed(spec, 1);
            }
        }
    }

    /// Counts all commands of the group as answered with an error.
    pub(super) fn count_all_failed(&self) {
        for (spec, times) in &self.counted.group {
            self.shared.stats.by_command.failed(spec, *times);
        }
    }

    /// Counts what a read has found of the keys that it has looked for.
    pub(super) fn count_lookups(&mut self, Lookups { hits, misses }: Lookups) {
        self.counted.lookups.hits += hits;
        self.counted.lookups.misses += misses;
    }

    /// Keeps a call that took long, with which `more` others ran.
    pub(super) fn note_if_slow<'a>(&self, took: Duration, args: impl FnOnce() -> Vec<&'a [u8]>, more: usize) {
        let config = self.shared.config.load();
        if is_slow(&config, took) {
            self.shared.slow_log.add(&self.client, &args(), more, took, config.log.slow_commands);
        }
    }

    /// Shows a command to who watches.
    pub(super) fn show_to_monitors(&self, spec: &Spec, args: &[&[u8]]) {
        if is_shown(spec) {
            // It is shown with the database that it selects.
            let selected = (spec.name == "select").then(|| selected(&self.shared, args).ok()).flatten();
            let database = selected.unwrap_or(self.session.database);
            self.shared.monitors.show(database, Caller::Client(self.client.address), args);
        }
    }

    /// Makes the pipeline's counts, and what CLIENT LIST shows, visible to others.
    pub(super) fn publish(&mut self, requests: &Requests) {
        let stats = &self.shared.stats;
        self.counted.commands = requests.len() as u64;
        stats.commands.add(self.counted.commands);
        stats.input_bytes.add(requests.wire_bytes() as u64);
        stats.output_bytes.add(self.counted.output_bytes);
        if self.counted.errors > 0 {
            stats.errors.add(self.counted.errors);
        }
        let Lookups { hits, misses } = self.counted.lookups;
        for (count, more) in [(&stats.hits, hits), (&stats.misses, misses)] {
            if more > 0 {
                count.add(more.into());
            }
        }
        let now = Instant::now();
        stats.worked(now);
        let mut shown = self.client.shown();
        shown.last = self.counted.last;
        shown.active = now;
        shown.commands += self.counted.commands;
        shown.protocol = self.session.protocol;
        shown.queued = self.session.transaction.as_ref().map(|transaction| transaction.queued.len());
        shown.watched = self.session.watched.keys.len();
        drop(shown);
        let group = std::mem::take(&mut self.counted.group);
        self.counted = Counted { group, ..Counted::default() };
    }
}
