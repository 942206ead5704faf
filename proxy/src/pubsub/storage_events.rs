//! Delivers the messages and keyspace notifications that the storage emits while it applies the log.

use std::sync::{Arc, Weak};
use std::time::Duration;

use adapter::events::{Class, Event, EventInterest, Listener};
use bytes::Bytes;
use conf::{KeyspaceEvents, Live};

use super::peer_links::PeerLinks;
use crate::clients::Client;
use crate::pubsub::Subscriptions;

/// A storage listener that publishes events to this node's subscribers. Every node has its own.
pub(crate) struct StorageEvents {
    /// The effective configuration.
    pub(crate) config: Live,
    /// This node's subscribers.
    pub(crate) subscriptions: Arc<Subscriptions>,
    /// The way to the other shards.
    pub(crate) others: Weak<PeerLinks>,
}

impl Listener for StorageEvents {
    fn wants(&self) -> EventInterest {
        let notifications = self.config.load().listen.keyspace_events.publishes();
        EventInterest { notifications, ..EventInterest::default() }
    }

    fn hear(&self, events: &[Event]) {
        let chosen = self.config.load().listen.keyspace_events;
        for event in events {
            if let Event::Published { channel, message, sharded: false } = event
                && let Some(others) = self.others.upgrade()
            {
                others.relay_logged(channel, message);
            }
            match event {
                // Events from replaying the log after a restart are not new.
                Event::Published { .. } | Event::Notified { .. } if !self.subscriptions.follows_log() => {}
                Event::Published { channel, message, sharded } => {
                    self.subscriptions.publish_logged(channel, message, *sharded);
                }
                Event::Notified { class, name, key } if chosen.has(letter(*class)) => {
                    self.notify(chosen, name, key.database, &key.key);
                }
                // Change and read events have other listeners.
                _ => {}
            }
        }
    }

    fn hear_gap(&self) {
        if self.subscriptions.follows_log() {
            self.subscriptions.disconnect_older_than(Duration::ZERO);
        }
    }
}

impl StorageEvents {
    /// Publishes the keyspace and keyevent notifications for a key, to the subscribers whose users see it.
    fn notify(&self, chosen: KeyspaceEvents, name: &'static str, database: u8, key: &Bytes) {
        let name = Bytes::from_static(name.as_bytes());
        let channel =
            |about: &str, what: &[u8]| [format!("__{about}@{database}__:").as_bytes(), what].concat().into();
        let sees = |client: &Client, _: Option<&Bytes>| {
            client.shown().user.as_ref().is_none_or(|user| user.hears_of(key))
        };
        if chosen.has(b'K') {
            self.subscriptions.publish_to(sees, &channel("keyspace", key), &name, false);
        }
        if chosen.has(b'E') {
            self.subscriptions.publish_to(sees, &channel("keyevent", &name), key, false);
        }
    }
}

/// The letter of `notify-keyspace-events` that chooses a class.
fn letter(class: Class) -> u8 {
    match class {
        Class::Generic => b'g',
        Class::String => b'$',
        Class::List => b'l',
        Class::Set => b's',
        Class::Hash => b'h',
        Class::SortedSet => b'z',
        Class::Stream => b't',
        Class::Expired => b'x',
        Class::New => b'n',
        Class::Module => b'd',
        Class::Evicted => b'e',
    }
}
