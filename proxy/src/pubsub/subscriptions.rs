//! This node's subscription table.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::Duration;

use adapter::Reply;
use adapter::command::glob;
use bytes::Bytes;
use tokio::sync::Notify;

use super::joining::Joining;
use crate::clients::{Client, Directive};

/// The kind of a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) enum Kind {
    /// A channel.
    Channel,
    /// All channels whose names match a pattern.
    Pattern,
    /// A shard channel. These have their own namespace, and every node serves all of them.
    Shard,
}

impl Kind {
    /// The kind of channel that a message goes to.
    pub(crate) fn of_channel(sharded: bool) -> Self {
        if sharded { Self::Shard } else { Self::Channel }
    }
}

/// The subscribers of each name, in the order of their ids.
type Subscribers = HashMap<Bytes, Vec<Arc<Client>>>;

/// The local subscribers of each channel, pattern and shard channel.
#[derive(Default)]
pub struct Subscriptions {
    /// By [`Kind`].
    table: RwLock<[Subscribers; 3]>,
    /// Locked before the table, and held while a subscription moves there.
    joining: Mutex<Joining>,
    /// Set once this node has caught up with the log for its first subscriber.
    follows_log: AtomicBool,
    /// The names whose counts have changed since they were last taken, if that is recorded.
    changes: Option<Mutex<HashSet<(Kind, Bytes)>>>,
    pub(super) changed: Notify,
}

impl Subscriptions {
    /// An empty table that records its changes for [`Self::take_changes`].
    pub(super) fn recording_changes() -> Self {
        Self { changes: Some(Mutex::default()), ..Self::default() }
    }

    /// Called with the table locked, so that a count that is read afterwards includes the change.
    fn record(&self, kind: Kind, name: &Bytes) {
        if let Some(changes) = &self.changes {
            changes.lock().unwrap_or_else(PoisonError::into_inner).insert((kind, name.clone()));
            self.changed.notify_one();
        }
    }

    pub(super) fn take_changes(&self) -> HashSet<(Kind, Bytes)> {
        let changes =
            self.changes.as_ref().map(|changes| changes.lock().unwrap_or_else(PoisonError::into_inner));
        changes.map(|mut changes| std::mem::take(&mut *changes)).unwrap_or_default()
    }

    pub(super) fn has_subscribers(&self) -> bool {
        let joining = self.joining();
        !joining.is_empty() || self.read().iter().any(|names| !names.is_empty())
    }

    /// Keeps the client's new subscriptions from receiving the messages of the log, until [`Self::end_joining`].
    pub(crate) fn begin_joining(&self, client: &Client) {
        self.joining().begin(client);
    }

    /// Puts the client's new subscriptions into effect.
    pub(crate) fn end_joining(&self, client: &Arc<Client>) {
        let mut joining = self.joining();
        for (kind, name) in joining.end(client) {
            self.insert(kind, name, client);
        }
    }

    /// Subscribes a client to a name, unless it already is subscribed.
    pub(super) fn add(&self, kind: Kind, name: Bytes, client: &Arc<Client>) {
        let mut joining = self.joining();
        if !joining.add(kind, &name, client) {
            self.insert(kind, name, client);
        }
    }

    fn insert(&self, kind: Kind, name: Bytes, client: &Arc<Client>) {
        let mut table = self.write();
        self.record(kind, &name);
        let clients = table[kind as usize].entry(name).or_default();
        if let Err(at) = clients.binary_search_by_key(&client.id, |client| client.id) {
            clients.insert(at, Arc::clone(client));
        }
    }

    /// Unsubscribes a client from a name.
    pub(super) fn remove(&self, kind: Kind, name: &Bytes, client: &Client) {
        self.joining().remove(kind, name, client);
        let mut table = self.write();
        self.record(kind, name);
        let names = &mut table[kind as usize];
        let Some(clients) = names.get_mut(name) else { return };
        if let Ok(at) = clients.binary_search_by_key(&client.id, |client| client.id) {
            clients.remove(at);
        }
        if clients.is_empty() {
            names.remove(name);
            if names.is_empty() {
                // Free the table's capacity.
                *names = Subscribers::new();
            }
        }
    }

    /// Sends a message to the subscribers of its channel, and returns the number of deliveries. A client receives one
    /// copy per matching subscription.
    pub(crate) fn publish(&self, channel: &Bytes, message: &Bytes, sharded: bool) -> usize {
        let mut joining = self.joining();
        if !joining.is_empty() {
            for (kind, name, client) in joining.take_matching(channel, sharded) {
                self.insert(kind, name, &client);
            }
        }
        drop(joining);
        self.publish_to(|_, _| true, channel, message, sharded)
    }

    /// Sends a message from the log, which may be older than the subscriptions that are [`Joining`].
    pub(super) fn publish_logged(&self, channel: &Bytes, message: &Bytes, sharded: bool) {
        self.publish_to(|_, _| true, channel, message, sharded);
    }

    /// Sends a message to the subscribers that `is_for` accepts, given the matching pattern.
    pub(crate) fn publish_to(
        &self,
        is_for: impl Fn(&Client, Option<&Bytes>) -> bool,
        channel: &Bytes,
        message: &Bytes,
        sharded: bool,
    ) -> usize {
        let bulk = |bytes: &Bytes| Reply::Bulk(bytes.clone());
        let word = if sharded { "smessage" } else { "message" };
        self.each(channel, sharded, |pattern, clients| {
            let items = match pattern {
                None => vec![text(word), bulk(channel), bulk(message)],
                Some(pattern) => vec![text("pmessage"), bulk(pattern), bulk(channel), bulk(message)],
            };
            let push = Arc::new(Reply::Push(items));
            for client in clients.iter().filter(|client| is_for(client, pattern)) {
                client.push(Arc::clone(&push));
            }
        })
    }

    /// Visits the subscribers of a channel, then those of each pattern that it matches, and counts them.
    fn each(
        &self,
        channel: &Bytes,
        sharded: bool,
        mut visit: impl FnMut(Option<&Bytes>, &[Arc<Client>]),
    ) -> usize {
        let table = self.read();
        let mut receivers = 0;
        if let Some(clients) = table[Kind::of_channel(sharded) as usize].get(channel) {
            visit(None, clients);
            receivers += clients.len();
        }
        if !sharded {
            for (pattern, clients) in &table[Kind::Pattern as usize] {
                if glob::matches(pattern, channel) {
                    visit(Some(pattern), clients);
                    receivers += clients.len();
                }
            }
        }
        receivers
    }

    /// Closes the subscribers that were connected when a message of this age was lost, so that none misses it unnoticed.
    pub(super) fn disconnect_older_than(&self, age: Duration) {
        let table = self.read();
        let subscribers = table.iter().flat_map(HashMap::values).flatten();
        let missing: HashMap<_, _> = subscribers
            .filter(|client| client.connected().elapsed() >= age)
            .map(|client| (client.id, client))
            .collect();
        if !missing.is_empty() {
            tracing::warn!(
                subscribers = missing.len(),
                "subscribers may have missed messages, and are disconnected"
            );
            missing.values().for_each(|client| client.ask(Directive::Close));
        }
    }

    /// The number of distinct names that have subscribers.
    pub(crate) fn len(&self, kind: Kind) -> usize {
        self.read()[kind as usize].len()
    }

    /// Sets the metrics.
    pub(crate) fn publish_metrics(&self, clients: usize) {
        metrics::gauge!("raft_proxy_pubsub_clients").set(clients as f64);
        metrics::gauge!("raft_proxy_pubsub_channels").set(self.len(Kind::Channel) as f64);
        metrics::gauge!("raft_proxy_pubsub_patterns").set(self.len(Kind::Pattern) as f64);
        metrics::gauge!("raft_proxy_pubsub_shard_channels").set(self.len(Kind::Shard) as f64);
    }

    /// The subscribed names, optionally filtered by a pattern.
    pub(super) fn names(&self, kind: Kind, pattern: Option<&[u8]>) -> Vec<Bytes> {
        let table = self.read();
        let names = table[kind as usize].keys();
        names.filter(|name| pattern.is_none_or(|pattern| glob::matches(pattern, name))).cloned().collect()
    }

    /// How many clients are subscribed to each of these names.
    pub(super) fn counts(&self, kind: Kind, names: &[Bytes]) -> Vec<u64> {
        let table = self.read();
        names.iter().map(|name| table[kind as usize].get(name).map_or(0, Vec::len) as u64).collect()
    }

    /// Whether messages from the log are delivered. They are not during the replay after a restart.
    pub(crate) fn follows_log(&self) -> bool {
        self.follows_log.load(Relaxed)
    }

    /// Starts delivering messages from the log.
    pub(super) fn follow_log(&self) {
        self.follows_log.store(true, Relaxed);
    }

    fn joining(&self) -> MutexGuard<'_, Joining> {
        self.joining.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn read(&self) -> RwLockReadGuard<'_, [Subscribers; 3]> {
        self.table.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, [Subscribers; 3]> {
        self.table.write().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A static bulk string.
pub(super) fn text(text: &'static str) -> Reply {
    Reply::Bulk(Bytes::from_static(text.as_bytes()))
}
