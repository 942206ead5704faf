//! What this node's storage tells while it applies the log, on its way to clients.

use std::sync::Arc;

use adapter::events::{Class, Event, Listener, Wants};
use bytes::Bytes;
use conf::{KeyspaceEvents, Live};

use crate::pubsub::Subscriptions;

/// See the module. Every node tells its own clients.
pub struct StorageEvents {
    /// What is in force.
    pub config: Live,
    /// Who hears what is published.
    pub subscriptions: Arc<Subscriptions>,
}

impl Listener for StorageEvents {
    fn wants(&self) -> Wants {
        let notifications = self.config.load().listen.keyspace_events.publishes();
        Wants { notifications, ..Wants::default() }
    }

    fn hear(&self, events: &[Event]) {
        let chosen = self.config.load().listen.keyspace_events;
        for event in events {
            match event {
                // What this node repeats after its start was heard before it.
                Event::Published { .. } | Event::Notified { .. } if !self.subscriptions.follows_log() => {}
                Event::Published { channel, message, sharded } => {
                    self.subscriptions.publish(channel, message, *sharded);
                }
                Event::Notified { class, name, key } if chosen.has(letter(*class)) => {
                    self.notify(chosen, name, key.database, &key.key);
                }
                // What has changed, and who has read, is for others.
                _ => {}
            }
        }
    }
}

impl StorageEvents {
    /// Publishes what has happened to a key, as Redis does.
    fn notify(&self, chosen: KeyspaceEvents, name: &'static str, database: u8, key: &Bytes) {
        let name = Bytes::from_static(name.as_bytes());
        let channel =
            |about: &str, what: &[u8]| [format!("__{about}@{database}__:").as_bytes(), what].concat().into();
        if chosen.has(b'K') {
            self.subscriptions.publish(&channel("keyspace", key), &name, false);
        }
        if chosen.has(b'E') {
            self.subscriptions.publish(&channel("keyevent", &name), key, false);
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
