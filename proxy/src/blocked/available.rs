//! The elements of a key that are available to blocked clients.

use std::collections::HashMap;

use adapter::Reply;
use adapter::keyspace::Kind;
use bytes::Bytes;

/// What a client waits for at a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Wanted {
    /// The required type of the key.
    pub(super) kind: Kind,
    /// The consumer group, for a stream.
    pub(super) group: Option<Bytes>,
}

/// The number of elements available at a key.
#[derive(Debug)]
pub(super) enum AvailableElements {
    /// The length of a list or sorted set; 0 if the key is missing or has another type.
    Elements(Kind, u64),
    /// The number of unread entries for each consumer group of a stream.
    Entries(HashMap<Bytes, u64>),
}

impl AvailableElements {
    /// Parses a `raft.unread` reply.
    pub(super) fn of_groups(groups: Vec<(Reply, Reply)>) -> Self {
        let counts = groups.into_iter().filter_map(|group| match group {
            (Reply::Bulk(name), Reply::Integer(count)) => Some((name, count.unsigned_abs())),
            _ => None,
        });
        Self::Entries(counts.collect())
    }

    /// Reserves one element for a client. Returns whether the client should be served.
    pub(super) fn take_for(&mut self, wanted: &Wanted) -> bool {
        let left = match (self, &wanted.group) {
            (Self::Elements(kind, left), None) if *kind == wanted.kind => left,
            (Self::Elements(..) | Self::Entries(_), None) => return false,
            // Consumers of a deleted group are served, so that they receive the error.
            (Self::Elements(..), Some(_)) => return true,
            (Self::Entries(groups), Some(group)) => match groups.get_mut(group) {
                Some(left) => left,
                None => return true,
            },
        };
        let is_left = *left > 0;
        *left = left.saturating_sub(1);
        is_left
    }
}
