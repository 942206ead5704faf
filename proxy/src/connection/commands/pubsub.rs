//! Pub/Sub on a connection.
//!
//! Messages and subscription confirmations are sent regardless of `CLIENT REPLY`. A channel's messages always arrive
//! between its subscribe and unsubscribe confirmations.
//!
//! Pipelined `PUBLISH` commands overlap: one does not wait for other members before the next starts.

use std::sync::Arc;
use std::time::{Duration, Instant};

use adapter::command::Handler;
use adapter::command::slot;
use adapter::{Reply, Spec};
use smallvec::SmallVec;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinHandle;

use super::group::Call;
use crate::connection::Connection;
use crate::connection::caller::Caller;
use crate::connection::closed::Closed;
use crate::pubsub::{Kind, Subscribed};
use crate::resp::lookup::Found;
use crate::resp::{Protocol, Requests};
use crate::session::Session;
use crate::sharding;

/// The maximum number of messages in flight per pipeline.
const MAX_IN_FLIGHT: usize = 1024;

/// A client that keeps sending gets its confirmations after this long, even if the log does not count it yet.
const MAX_HOLD_TIME: Duration = Duration::from_millis(250);

const TOO_MANY: Reply = Reply::error("ERR the connection's subscriptions are larger than query_buffer_bytes");

/// The commands allowed for a RESP2 subscriber, which cannot tell messages from replies.
const ALLOWED: &[&str] = &[
    "ping",
    "psubscribe",
    "punsubscribe",
    "quit",
    "reset",
    "ssubscribe",
    "subscribe",
    "sunsubscribe",
    "unsubscribe",
];

/// A connection's Pub/Sub state, apart from its subscriptions.
#[derive(Default)]
pub(crate) struct Publisher {
    /// The client may have published from the log.
    publishes_in_log: bool,
    /// The epoch of the slot map against which its shard channels were last checked.
    checked_epoch: Option<u64>,
}

impl Publisher {
    /// Notes that a `PUBLISH` goes through the log.
    pub(super) fn note_logged_message(&mut self) {
        self.publishes_in_log = true;
    }

    /// Notes a command that is about to run.
    pub(crate) fn note_command(&mut self, session: &Session, spec: &Spec) {
        self.publishes_in_log |= matches!(spec.handler, Handler::Nested(_)) || session.transaction.is_some();
    }

    /// The index of the client's last write that may have published something, or 0.
    fn last_logged_message(&self, Caller { shared, session, .. }: &Caller) -> u64 {
        let may_have = self.publishes_in_log || shared.config.load().listen.keyspace_events.publishes();
        if may_have { session.written } else { 0 }
    }
}

/// Whether a command publishes a message.
pub(crate) fn publishes(spec: &Spec) -> bool {
    matches!(spec.name, "publish" | "spublish")
}

/// Whether a command subscribes or unsubscribes.
pub(crate) fn changes_subscriptions(spec: &Spec) -> bool {
    change_of(spec).is_some()
}

/// The kind of subscription that a command changes, and whether it subscribes.
fn change_of(spec: &Spec) -> Option<(Kind, bool)> {
    Some(match spec.name {
        "subscribe" => (Kind::Channel, true),
        "psubscribe" => (Kind::Pattern, true),
        "ssubscribe" => (Kind::Shard, true),
        "unsubscribe" => (Kind::Channel, false),
        "punsubscribe" => (Kind::Pattern, false),
        "sunsubscribe" => (Kind::Shard, false),
        _ => return None,
    })
}

/// Catches up with the log for a client's new subscriptions. This runs beside the connection, which can so register its
/// next subscription at once: clients such as Socket.IO publish without awaiting the confirmation.
fn join(caller: &Caller) -> JoinHandle<()> {
    let (shared, client) = (Arc::clone(&caller.shared), Arc::clone(&caller.client));
    shared.pubsub.here.begin_joining(&client);
    tokio::spawn(async move {
        if shared.pubsub.here.follows_log() {
            shared.pubsub.in_log.caught_up().await;
        } else {
            shared.pubsub.follow_log(&shared.handle).await;
            // The log that was just applied may have turned keyspace notifications on.
            shared.settings.refresh().await;
        }
        shared.pubsub.here.end_joining(&client);
    })
}

/// Whether the command is forbidden because the client is a RESP2 subscriber.
pub(crate) fn is_barred(session: &Session, found: &Found) -> bool {
    session.subscribed.is_some()
        && session.protocol == Protocol::Resp2
        && !(found.parent.is_none() && ALLOWED.contains(&found.spec.name))
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Runs a command that subscribes or unsubscribes.
    pub(crate) async fn run_subscription(&mut self, found: Found, args: &[&[u8]]) -> Result<(), Closed> {
        for confirmation in self.change_subscriptions(found, args).into_iter().flatten() {
            self.socket.answer(&self.caller, &confirmation);
            if self.socket.is_due_for_count() {
                self.store.await_joining().await;
                self.socket.count_output(&self.caller).await?;
            }
        }
        Ok(())
    }

    /// Ends the subscriptions to shard channels whose slots have moved away, as Redis does.
    pub(crate) fn leave_moved_channels(&mut self) {
        let Some(subscribed) = &self.caller.session.subscribed else { return };
        let Some(record) = sharding::ownership(&self.caller.shared) else { return };
        if self.publisher.checked_epoch.replace(record.map.epoch()) == Some(record.map.epoch()) {
            return;
        }
        let channels =
            subscribed.names().filter(|(kind, name)| *kind == Kind::Shard && !record.owns(slot::of(name)));
        let moved = Vec::from_iter(channels.map(|(_, name)| name.clone()));
        if !moved.is_empty() {
            for confirmation in
                self.unsubscribe(Kind::Shard, &Vec::from_iter(moved.iter().map(|name| &name[..])))
            {
                self.socket.answer(&self.caller, &confirmation);
            }
        }
    }

    /// Holds the output until the log counts this client's subscriptions. Returns true if more input arrives first, which
    /// must not wait: clients such as Celery subscribe without awaiting the confirmation, read a key on another
    /// connection, and expect a message for any later change.
    pub(crate) async fn hold_confirmations(&mut self) -> Result<bool, Closed> {
        let since = *self.store.held_since.get_or_insert_with(Instant::now);
        tokio::select! {
            biased;
            () = self.store.await_subscriptions(&self.caller) => return Ok(false),
            true = self.socket.read_ahead(&self.caller) => {}
        }
        if since.elapsed() >= MAX_HOLD_TIME {
            self.store.await_joining().await;
            self.store.held_since = None;
            self.socket.deliver(&self.caller);
            self.socket.send_now().await?;
        }
        Ok(true)
    }

    /// Runs a subscribe or unsubscribe command and returns its confirmations, which must not be sent before
    /// `await_joining` returns. Returns `None` for other commands.
    pub(super) fn change_subscriptions(&mut self, found: Found, args: &[&[u8]]) -> Option<Vec<Reply>> {
        let (kind, begins) = change_of(found.spec)?;
        self.counts.add(found);
        let (began, names) = (Instant::now(), &args[1..]);
        let confirmations = if begins { self.subscribe(kind, names) } else { self.unsubscribe(kind, names) };
        self.store.has_resubscribed = !self.caller.session.is_sentinel;
        // Show the command in `CLIENT LIST` only after it has taken effect.
        self.counts.show_last(&self.caller);
        self.counts.end_group(&self.caller, began.elapsed());
        Some(confirmations)
    }

    fn subscribe(&mut self, kind: Kind, names: &[&[u8]]) -> Vec<Reply> {
        let bytes = self.caller.session.subscribed.as_ref().map_or(0, |subscribed| subscribed.bytes());
        if bytes + Subscribed::bytes_of(names) > self.caller.shared.config.load().limits.query_buffer_bytes {
            return vec![TOO_MANY];
        }
        let pubsub = &self.caller.shared.pubsub;
        let needs_barrier = !self.store.has_resubscribed || !pubsub.here.follows_log();
        if !self.caller.session.is_sentinel && self.store.joining.is_none() && needs_barrier {
            self.store.joining = Some(join(&self.caller));
        }
        let table = if self.caller.session.is_sentinel { &pubsub.of_sentinel } else { &pubsub.here };
        let new = || Box::new(Subscribed::new(table, &self.caller.client));
        self.caller.session.subscribed.get_or_insert_with(new).add(kind, names)
    }

    fn unsubscribe(&mut self, kind: Kind, names: &[&[u8]]) -> Vec<Reply> {
        let mut subscribed = self.caller.session.subscribed.take();
        let none = || Box::new(Subscribed::new(&self.caller.shared.pubsub.here, &self.caller.client));
        let confirmations = subscribed.get_or_insert_with(none).remove(kind, names);
        self.caller.session.subscribed = subscribed.filter(|subscribed| !subscribed.is_empty());
        // Earlier messages must precede the confirmations.
        self.socket.deliver_all(&self.caller);
        confirmations
    }

    /// Sends the messages of `PUBLISH` and `SPUBLISH` commands past the log, and replies with their receiver counts.
    pub(super) async fn publish_messages(
        &mut self,
        calls: &[Call],
        requests: &Requests,
    ) -> Result<(), Closed> {
        let after = self.publisher.last_logged_message(&self.caller);
        self.caller.shared.pubsub.in_log.delivered(after).await;
        for calls in calls.chunks(MAX_IN_FLIGHT) {
            let (began, mut pending) = (Instant::now(), Vec::with_capacity(calls.len()));
            for Call { found, request } in calls {
                self.counts.add(*found);
                let args: SmallVec<&[u8], 3> = requests.args(*request).collect();
                let sharded = found.spec.name == "spublish";
                pending.push(self.caller.shared.pubsub.publish(after, args[1], args[2], sharded));
            }
            let mut counts = Vec::with_capacity(pending.len());
            for receivers in pending {
                counts.push(receivers.count().await);
            }
            self.counts.end_group(&self.caller, began.elapsed());
            for count in counts {
                self.put(&Reply::count(count)).await?;
            }
        }
        self.socket.deliver_all(&self.caller);
        Ok(())
    }
}
