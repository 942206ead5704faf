//! The subscriptions of one client.

use std::collections::BTreeSet;
use std::sync::Arc;

use adapter::Reply;
use bytes::Bytes;

use super::subscriptions::{Kind, Subscriptions, text};
use crate::clients::Client;

/// The approximate overhead of a subscription, in the client's set and the node's table.
const NAME: usize = 192;

/// A client's subscriptions. Dropping this unsubscribes from all of them.
pub(crate) struct Subscribed {
    all: Arc<Subscriptions>,
    client: Arc<Client>,
    /// By [`Kind`].
    names: [BTreeSet<Bytes>; 3],
    bytes: usize,
}

impl Subscribed {
    /// Creates an empty set of subscriptions for `client`.
    pub(crate) fn new(all: &Arc<Subscriptions>, client: &Arc<Client>) -> Self {
        let names = std::array::from_fn(|_| BTreeSet::new());
        Self { all: Arc::clone(all), client: Arc::clone(client), names, bytes: 0 }
    }

    /// The approximate memory usage of the subscriptions.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The approximate memory needed to subscribe to `names`.
    pub(crate) fn bytes_of(names: &[&[u8]]) -> usize {
        names.iter().map(|name| name.len() + NAME).sum()
    }

    /// Whether the client has no subscriptions.
    pub(crate) fn is_empty(&self) -> bool {
        self.names.iter().all(BTreeSet::is_empty)
    }

    /// All subscribed channels and patterns.
    pub(crate) fn names(&self) -> impl Iterator<Item = (Kind, &Bytes)> {
        let kinds = [Kind::Channel, Kind::Pattern, Kind::Shard];
        kinds.into_iter().flat_map(|kind| self.names[kind as usize].iter().map(move |name| (kind, name)))
    }

    /// Subscribes to `names`, and returns one confirmation for each.
    pub(crate) fn add(&mut self, kind: Kind, names: &[&[u8]]) -> Vec<Reply> {
        let confirmations = names.iter().map(|name| {
            let name = Bytes::copy_from_slice(name);
            if self.names[kind as usize].insert(name.clone()) {
                self.bytes += name.len() + NAME;
                self.all.add(kind, name.clone(), &self.client);
            }
            self.confirmation(
                ["subscribe", "psubscribe", "ssubscribe"][kind as usize],
                kind,
                Reply::Bulk(name),
            )
        });
        let confirmations = confirmations.collect();
        self.show();
        confirmations
    }

    /// Unsubscribes from `names`, or from everything of this kind if `names` is empty.
    pub(crate) fn remove(&mut self, kind: Kind, names: &[&[u8]]) -> Vec<Reply> {
        let word = ["unsubscribe", "punsubscribe", "sunsubscribe"][kind as usize];
        let names: Vec<Bytes> = match names {
            [] => self.names[kind as usize].iter().cloned().collect(),
            names => names.iter().map(|name| Bytes::copy_from_slice(name)).collect(),
        };
        if names.is_empty() {
            return vec![self.confirmation(word, kind, Reply::Null)];
        }
        let confirmations = names.into_iter().map(|name| {
            if self.names[kind as usize].remove(&name) {
                self.bytes -= name.len() + NAME;
                self.all.remove(kind, &name, &self.client);
            }
            self.confirmation(word, kind, Reply::Bulk(name))
        });
        let confirmations = confirmations.collect();
        self.show();
        confirmations
    }

    /// Builds a confirmation. Its count covers channels and patterns together, or shard channels alone.
    fn confirmation(&self, word: &'static str, kind: Kind, name: Reply) -> Reply {
        let [channels, patterns, shard] = self.counts();
        let left = if kind == Kind::Shard { shard } else { channels + patterns };
        Reply::Push(vec![text(word), name, Reply::count(left as u64)])
    }

    fn counts(&self) -> [usize; 3] {
        [0, 1, 2].map(|kind| self.names[kind].len())
    }

    fn show(&self) {
        self.client.show_subscriptions(self.counts());
    }
}

impl Drop for Subscribed {
    fn drop(&mut self) {
        for kind in [Kind::Channel, Kind::Pattern, Kind::Shard] {
            for name in std::mem::take(&mut self.names[kind as usize]) {
                self.all.remove(kind, &name, &self.client);
            }
        }
        self.show();
    }
}
