//! Pub/Sub on a connection.
//!
//! A client is told what was published, and to what it is subscribed, whatever CLIENT REPLY says. The messages of a
//! channel stand between the confirmations of its beginning and its end, and never behind the latter.
//!
//! `PUBLISH` does not wait for other members before the next `PUBLISH` of its pipeline begins.

use std::time::Instant;

use adapter::command::Group as Commands;
use adapter::{Reply, Spec};
use raft::version::WITH_SHARED_STATE;
use tokio::io::{AsyncRead, AsyncWrite};

use super::closed::Closed;
use super::state::Connection;
use crate::pubsub::{Kind, Receivers, Subscribed};
use crate::resp::Protocol;
use crate::resp::lookup::Found;

/// Messages of a pipeline that are on their way at once.
const AT_ONCE: usize = 1024;

const TOO_MANY: Reply =
    Reply::error("ERR the names that the connection is subscribed to are larger than query_buffer_bytes");

/// What a connection may call while it is subscribed to something, in RESP2: there messages look like replies.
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

/// Messages whose receivers are not counted yet.
pub(super) struct Published {
    /// When the first of them was published.
    began: Instant,
    receivers: Vec<Receivers>,
}

/// Whether a command publishes a message.
pub(super) fn publishes(spec: &Spec) -> bool {
    matches!(spec.name, "publish" | "spublish")
}

/// What a command changes of the subscriptions: their kind, and whether they begin.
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

impl<S> Connection<S> {
    /// Whether the client may not call this now.
    pub(super) fn is_barred(&self, found: &Found) -> bool {
        self.session.subscribed.is_some()
            && self.session.protocol == Protocol::Resp2
            && !(found.parent.is_none() && ALLOWED.contains(&found.spec.name))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Runs a command of Pub/Sub.
    pub(super) async fn run_pubsub(&mut self, found: Found, args: &[&[u8]]) -> Result<(), Closed> {
        debug_assert!(found.spec.group == Commands::PubSub, "another command");
        if publishes(found.spec) {
            return self.publish_message(found, args).await;
        }
        let Some(confirmations) = self.change_subscriptions(found, args).await else {
            return self.run_front(found, args).await;
        };
        for confirmation in confirmations {
            self.answer(&confirmation);
            if self.output.len() >= self.count_at {
                self.count_output().await?;
            }
        }
        Ok(())
    }

    /// Runs a command that changes the subscriptions. Answers the confirmations; nothing if it is another command.
    pub(super) async fn change_subscriptions(&mut self, found: Found, args: &[&[u8]]) -> Option<Vec<Reply>> {
        let (kind, begins) = change_of(found.spec)?;
        self.count(found);
        let (began, names) = (Instant::now(), &args[1..]);
        let confirmations =
            if begins { self.subscribe(kind, names).await } else { self.unsubscribe(kind, names) };
        self.has_resubscribed = !self.session.is_sentinel;
        // Whoever sees it in CLIENT LIST may count on it.
        self.show_command();
        self.count_group(began.elapsed());
        Some(confirmations)
    }

    /// Waits until scripts and transactions count this client's subscriptions. One wait serves a whole pipeline.
    pub(super) async fn await_subscriptions(&mut self) {
        if std::mem::take(&mut self.has_resubscribed) {
            Box::pin(self.shared.pubsub.in_log.flushed()).await;
        }
    }

    /// The index of this client's last write that may have published something, or 0.
    fn last_logged_message(&self) -> u64 {
        let may_have = self.publishes_in_log || self.shared.config.load().listen.keyspace_events.publishes();
        if may_have && self.shared.has_version(WITH_SHARED_STATE) { self.session.written } else { 0 }
    }

    async fn subscribe(&mut self, kind: Kind, names: &[&[u8]]) -> Vec<Reply> {
        let bytes = self.session.subscribed.as_ref().map_or(0, |subscribed| subscribed.bytes());
        if bytes + Subscribed::bytes_of(names) > self.shared.config.load().limits.query_buffer_bytes {
            return vec![TOO_MANY];
        }
        let pubsub = &self.shared.pubsub;
        if !self.session.is_sentinel && !pubsub.here.follows_log() {
            pubsub.follow_log(&self.shared.handle).await;
            // The log that was just applied may have turned keyspace notifications on.
            self.shared.settings.refresh().await;
        } else if !self.session.is_sentinel && !self.has_resubscribed {
            pubsub.in_log.caught_up().await;
        }
        let table = if self.session.is_sentinel { &pubsub.of_sentinel } else { &pubsub.here };
        let new = || Box::new(Subscribed::new(table, &self.client));
        self.session.subscribed.get_or_insert_with(new).add(kind, names)
    }

    fn unsubscribe(&mut self, kind: Kind, names: &[&[u8]]) -> Vec<Reply> {
        let mut subscribed = self.session.subscribed.take();
        let none = || Box::new(Subscribed::new(&self.shared.pubsub.here, &self.client));
        let confirmations = subscribed.get_or_insert_with(none).remove(kind, names);
        self.session.subscribed = subscribed.filter(|subscribed| !subscribed.is_empty());
        // What was published before.
        self.deliver_all();
        confirmations
    }

    /// `PUBLISH`, `SPUBLISH`
    async fn publish_message(&mut self, found: Found, args: &[&[u8]]) -> Result<(), Closed> {
        self.count(found);
        self.show_command();
        let (after, sharded) = (self.last_logged_message(), found.spec.name == "spublish");
        self.shared.pubsub.in_log.delivered(after).await;
        let receivers = self.shared.pubsub.publish_after(after, args[1], args[2], sharded);
        let none = || Published { began: Instant::now(), receivers: Vec::new() };
        let published = self.published.get_or_insert_with(none);
        published.receivers.push(receivers);
        // A subscriber has its own messages behind each reply.
        if published.receivers.len() == AT_ONCE || self.session.skip || self.session.subscribed.is_some() {
            self.answer_published().await?;
        }
        Ok(())
    }

    /// Answers to how many clients the messages went that were published last.
    pub(super) async fn answer_published(&mut self) -> Result<(), Closed> {
        let Some(Published { began, receivers }) = self.published.take() else { return Ok(()) };
        let mut counts = Vec::with_capacity(receivers.len());
        for receivers in receivers {
            counts.push(receivers.count().await);
        }
        self.count_group(began.elapsed());
        for count in counts {
            self.put(&Reply::count(count)).await?;
        }
        self.deliver_all();
        Ok(())
    }
}
