//! The new subscriptions of clients that wait for this node to catch up with the log.
//!
//! They must not receive the older messages that the node applies meanwhile, but a plain `PUBLISH` is always new. So a
//! subscription takes effect when the wait ends or such a message arrives, and misses nothing from then on.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use adapter::command::glob;
use bytes::Bytes;

use super::Kind;
use crate::clients::Client;

/// The subscriptions that have not taken effect yet.
#[derive(Default)]
pub(super) struct Joining {
    /// The names of each waiting client, by its id.
    clients: HashMap<u64, HashSet<(Kind, Bytes)>>,
    /// By [`Kind`]: the clients of each name, by their ids.
    names: [HashMap<Bytes, BTreeMap<u64, Arc<Client>>>; 3],
}

impl Joining {
    pub(super) fn is_empty(&self) -> bool {
        self.clients.is_empty()
    }

    pub(super) fn begin(&mut self, client: &Client) {
        self.clients.entry(client.id).or_default();
    }

    /// Ends a client's wait, and returns its remaining subscriptions.
    pub(super) fn end(&mut self, client: &Client) -> HashSet<(Kind, Bytes)> {
        let names = self.clients.remove(&client.id).unwrap_or_default();
        names.iter().for_each(|(kind, name)| self.remove(*kind, name, client));
        if self.is_empty() {
            // Free the capacity.
            *self = Self::default();
        }
        names
    }

    /// Keeps a subscription if its client waits. Returns whether it does.
    pub(super) fn add(&mut self, kind: Kind, name: &Bytes, client: &Arc<Client>) -> bool {
        let Some(names) = self.clients.get_mut(&client.id) else { return false };
        names.insert((kind, name.clone()));
        self.names[kind as usize].entry(name.clone()).or_default().insert(client.id, Arc::clone(client));
        true
    }

    pub(super) fn remove(&mut self, kind: Kind, name: &Bytes, client: &Client) {
        if let Some(names) = self.clients.get_mut(&client.id) {
            names.remove(&(kind, name.clone()));
        }
        let names = &mut self.names[kind as usize];
        if let Some(clients) = names.get_mut(name) {
            clients.remove(&client.id);
            if clients.is_empty() {
                names.remove(name);
            }
        }
    }

    /// Removes the subscriptions that a message to this channel matches, and returns them.
    pub(super) fn take_matching(
        &mut self,
        channel: &Bytes,
        sharded: bool,
    ) -> Vec<(Kind, Bytes, Arc<Client>)> {
        let patterns = self.names[Kind::Pattern as usize].keys();
        let patterns = patterns.filter(|pattern| !sharded && glob::matches(pattern, channel));
        let matching = patterns.map(|pattern| (Kind::Pattern, pattern.clone()));
        let mut taken = Vec::new();
        for (kind, name) in Vec::from_iter(matching.chain([(Kind::of_channel(sharded), channel.clone())])) {
            for client in self.names[kind as usize].remove(&name).unwrap_or_default().into_values() {
                self.remove(kind, &name, &client);
                taken.push((kind, name.clone(), client));
            }
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use adapter::Reply;

    use super::*;
    use crate::connection::fixture::Fixture;
    use crate::pubsub::{Subscribed, Subscriptions};

    const CHANNEL: Bytes = Bytes::from_static(b"news");
    const CASES: [(Kind, &[u8]); 3] =
        [(Kind::Channel, b"news"), (Kind::Pattern, b"n*"), (Kind::Shard, b"news")];

    fn received(client: &Client) -> Vec<Reply> {
        let text = |push: Arc<Reply>| match &*push {
            Reply::Push(items) => items.last().cloned(),
            _ => None,
        };
        std::iter::from_fn(|| client.mailbox.take()).filter_map(text).collect()
    }

    #[tokio::test]
    async fn logged_messages_follow_the_first_plain_one_or_the_end_of_the_wait() {
        let client = Fixture::start().await.client;
        for ((kind, name), is_plain) in CASES.into_iter().flat_map(|case| [(case, true), (case, false)]) {
            let (table, sharded) = (Arc::new(Subscriptions::default()), kind == Kind::Shard);
            let mut subscribed = Subscribed::new(&table, &client);
            table.begin_joining(&client);
            subscribed.add(kind, &[name]);
            assert_eq!(table.publish(&"other".into(), &"no".into(), sharded), 0);
            assert_eq!(table.publish(&CHANNEL, &"no".into(), !sharded), 0);
            table.publish_logged(&CHANNEL, &"old".into(), sharded);
            assert_eq!(table.len(kind), 0);
            if is_plain {
                assert_eq!(table.publish(&CHANNEL, &"first".into(), sharded), 1);
            } else {
                table.end_joining(&client);
                table.publish_logged(&CHANNEL, &"first".into(), sharded);
            }
            table.publish_logged(&CHANNEL, &"second".into(), sharded);
            table.end_joining(&client);
            table.publish_logged(&CHANNEL, &"third".into(), sharded);
            assert_eq!(received(&client), ["first", "second", "third"].map(|text| Reply::Bulk(text.into())));
        }
    }

    #[tokio::test]
    async fn earlier_subscriptions_continue_and_abandoned_ones_leave_nothing() {
        let (client, table) = (Fixture::start().await.client, Arc::new(Subscriptions::default()));
        let mut subscribed = Subscribed::new(&table, &client);
        subscribed.add(Kind::Channel, &[&CHANNEL]);
        table.begin_joining(&client);
        subscribed.add(Kind::Channel, &[&CHANNEL, b"removed", b"reached", b"dropped"]);
        table.publish_logged(&CHANNEL, &"x".into(), false);
        assert_eq!(received(&client), [Reply::bulk(b"x")]);
        subscribed.remove(Kind::Channel, &[b"removed"]);
        assert_eq!(
            ["removed", "reached"].map(|name| table.publish(&name.into(), &"y".into(), false)),
            [0, 1]
        );
        drop(subscribed);
        table.end_joining(&client);
        assert!(!table.has_subscribers());
    }
}
