//! Pub/Sub: messages from any node to the subscribers on all of them.
//!
//! | Module | Contents |
//! |---|---|
//! | [`subscriptions`] | this node's subscription table |
//! | [`subscribed`] | one client's subscriptions |
//! | [`joining`] | subscriptions that wait for the log |
//! | [`peer_request`] | peer requests and responses |
//! | [`in_log`] | subscription counts in the log, and the order of messages from it |
//! | [`peer_links`] | the send queues to the other members |
//! | [`storage_events`] | keyspace notifications and messages from the log |
//!
//! `PUBLISH` bypasses the log: the message goes to local subscribers and to every other member, which delivers it to
//! its own. Messages from transactions and scripts are in the log, and each node delivers them when it applies the
//! entry ([`StorageEvents`](crate::pubsub::storage_events::StorageEvents)).

mod in_log;
mod joining;
mod peer_links;
mod peer_request;
pub(crate) mod storage_events;
mod subscribed;
mod subscriptions;

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use raft::{Consistency, Handle};
use tokio::sync::oneshot;

pub(crate) use in_log::LogLink;
use peer_links::PeerLinks;
pub use peer_request::PeerSequences;
use peer_request::{Answer, Call};
pub(crate) use subscribed::Subscribed;
pub(crate) use subscriptions::Kind;
pub use subscriptions::Subscriptions;

/// A node's subscriptions, and its links to the other members.
pub(crate) struct PubSub {
    /// The subscriptions on this node.
    pub(crate) here: Arc<Subscriptions>,
    /// The subscriptions of `listen.sentinel` clients, which receive only Sentinel events.
    pub(crate) of_sentinel: Arc<Subscriptions>,
    pub(crate) in_log: Arc<LogLink>,
    pub(crate) others: Arc<PeerLinks>,
}

/// The receiver count of a message, with the responses of other members still pending.
pub(crate) struct Receivers {
    here: u64,
    elsewhere: Vec<oneshot::Receiver<Answer>>,
    /// As in Redis Cluster, the subscribers of other shards are not counted.
    on_other_shards: Vec<oneshot::Receiver<Answer>>,
}

impl PubSub {
    /// Creates the Pub/Sub state, with no subscriptions.
    pub(crate) fn new(handle: Handle) -> Self {
        let here = Arc::new(Subscriptions::recording_changes());
        let in_log = Arc::new(LogLink::new(handle.clone(), Arc::clone(&here)));
        Self { here, of_sentinel: Arc::default(), in_log, others: Arc::new(PeerLinks::new(handle)) }
    }

    /// Sends a message to the subscribers on all nodes. It is queued for local subscribers before this returns.
    /// The other nodes first deliver the messages of the log up to `index`.
    pub(crate) fn publish(&self, index: u64, channel: &[u8], message: &[u8], sharded: bool) -> Receivers {
        let (channel, message) = (Bytes::copy_from_slice(channel), Bytes::copy_from_slice(message));
        let here = self.here.publish(&channel, &message, sharded) as u64;
        let on_other_shards = if sharded { Vec::new() } else { self.others.tell_shards(&channel, &message) };
        let elsewhere = self.others.ask(&Call::Publish { channel, message, sharded }, index);
        Receivers { here, elsewhere, on_other_shards }
    }

    /// The names that have subscribers on any node, optionally filtered by a pattern.
    pub(crate) async fn names(&self, kind: Kind, pattern: Option<&[u8]>) -> BTreeSet<Bytes> {
        let pattern = pattern.map(Bytes::copy_from_slice);
        let elsewhere = self.others.ask(&Call::Names { kind, pattern: pattern.clone() }, 0);
        let mut all: BTreeSet<Bytes> = self.here.names(kind, pattern.as_deref()).into_iter().collect();
        for answer in elsewhere {
            if let Ok(Answer::Names(names)) = answer.await {
                all.extend(names);
            }
        }
        all
    }

    /// How many clients of all nodes are subscribed to each of these names.
    pub(crate) async fn counts(&self, kind: Kind, names: Vec<Bytes>) -> Vec<u64> {
        let mut counts = self.here.counts(kind, &names);
        for answer in self.others.ask(&Call::Counts { kind, names }, 0) {
            if let Ok(Answer::Counts(more)) = answer.await {
                counts.iter_mut().zip(more).for_each(|(count, more)| *count = count.saturating_add(more));
            }
        }
        counts
    }

    /// Before the node's first subscription, catches up with the log so that replayed messages are not delivered. If
    /// that fails, the subscription proceeds anyway.
    pub(crate) async fn follow_log(&self, handle: &Handle) {
        if self.here.follows_log() {
            return;
        }
        // The first barrier waits for membership, the second for the log.
        for level in [Consistency::Eventual, Consistency::Linearizable] {
            let _ = handle.read_barrier(level, 0).await;
        }
        self.here.follow_log();
    }
}

impl Receivers {
    /// The total number of receivers. Members that do not respond in time count as zero.
    pub(crate) async fn count(self) -> u64 {
        let mut count = self.here;
        for delivered in self.on_other_shards {
            let _ = delivered.await;
        }
        for answer in self.elsewhere {
            if let Ok(Answer::Counts(more)) = answer.await {
                count = more.into_iter().fold(count, u64::saturating_add);
            }
        }
        count
    }
}
