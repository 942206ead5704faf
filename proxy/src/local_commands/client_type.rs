//! Redis's client types, for the `TYPE` filter of `CLIENT LIST` and `CLIENT KILL`.

use adapter::Stop;
use adapter::command::arg;
use adapter::error::Outcome;

use crate::clients::Client;

/// A type of client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Type {
    /// Neither a subscriber nor a replica.
    Normal,
    /// A client with at least one subscription.
    PubSub,
    /// A stock server that replicates this node.
    Replica,
    /// The server that this one replicates, which is never a client here.
    Master,
}

const TYPES: [(&str, Type); 5] = [
    ("normal", Type::Normal),
    ("master", Type::Master),
    ("replica", Type::Replica),
    ("slave", Type::Replica),
    ("pubsub", Type::PubSub),
];

impl Type {
    /// Parses a type name.
    pub(super) fn named(name: &[u8]) -> Outcome<Self> {
        let found = TYPES.iter().find(|(known, _)| arg::is(name, known));
        found
            .map(|(_, found)| *found)
            .ok_or_else(|| Stop::say(format!("ERR Unknown client type '{}'", String::from_utf8_lossy(name))))
    }

    /// Whether `client` has this type.
    pub(super) fn is_of(self, client: &Client) -> bool {
        if client.is_replica() {
            return self == Self::Replica;
        }
        self == if client.is_subscriber() { Self::PubSub } else { Self::Normal }
    }
}
