//! Replicated subscription counts, so that `PUBLISH` and `PUBSUB` in the log give the same result on every node.
//!
//! Each node writes its own counts with ordinary commands. They are sorted sets in [`SHARED_STATE`]: [`NODES`] lists
//! the nodes, and each [`Table`] of a node maps a name to its number of subscribers.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::keyspace::{Keyspace, Point, SHARED_STATE};
use bytes::Bytes;

use crate::command::{glob, in_database, text};

/// The key of the nodes that have counts, by their ids in decimal.
pub const NODES: &[u8] = b"subscribers";

/// A kind of subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Table {
    /// `SUBSCRIBE`
    Channels,
    /// `PSUBSCRIBE`
    Patterns,
    /// `SSUBSCRIBE`
    ShardChannels,
}

impl Table {
    /// The key of a node's counts.
    pub fn key(self, node: &[u8]) -> Vec<u8> {
        let name: &[u8] = match self {
            Self::Channels => b"channels:",
            Self::Patterns => b"patterns:",
            Self::ShardChannels => b"shard channels:",
        };
        [name, node].concat()
    }

    /// The keys of all nodes' counts.
    fn keys(self, keyspace: &dyn Keyspace) -> Outcome<Vec<Vec<u8>>> {
        let mut keys = Vec::new();
        each(keyspace, NODES, |node, _| keys.push(self.key(node)))?;
        Ok(keys)
    }

    fn count(self, keyspace: &dyn Keyspace, name: &[u8]) -> Outcome<u64> {
        let of_node = |key: &Vec<u8>| Ok(keyspace.zset_score(key, name)?.unwrap_or_default() as u64);
        self.keys(keyspace)?.iter().map(of_node).sum()
    }

    fn visit(self, keyspace: &dyn Keyspace, mut visit: impl FnMut(&[u8], u64)) -> Outcome<()> {
        self.keys(keyspace)?.iter().try_for_each(|key| each(keyspace, key, &mut visit))
    }

    fn names(self, keyspace: &dyn Keyspace, pattern: Option<&[u8]>) -> Outcome<BTreeSet<Bytes>> {
        let mut names = BTreeSet::new();
        self.visit(keyspace, |name, _| {
            if pattern.is_none_or(|pattern| glob::matches_metered(keyspace, pattern, name)) {
                names.insert(Bytes::copy_from_slice(name));
            }
        })?;
        Ok(names)
    }
}

fn each(keyspace: &dyn Keyspace, key: &[u8], mut visit: impl FnMut(&[u8], u64)) -> Outcome<()> {
    keyspace.zset_visit(key, Point::default(), &mut |_, name, count| {
        visit(name, count as u64);
        ControlFlow::Continue(())
    })
}

/// How many subscriptions receive a message. Before cluster version 5 there are no counts, so it is 0.
pub(super) fn receivers(keyspace: &dyn Keyspace, channel: &[u8], sharded: bool) -> Outcome<u64> {
    in_database(keyspace, SHARED_STATE, || {
        if sharded {
            return Table::ShardChannels.count(keyspace, channel);
        }
        let mut receivers = Table::Channels.count(keyspace, channel)?;
        Table::Patterns.visit(keyspace, |pattern, count| {
            if glob::matches_metered(keyspace, pattern, channel) {
                receivers += count;
            }
        })?;
        Ok(receivers)
    })
}

/// `PUBSUB subcommand …` in a script.
pub(super) fn pubsub(keyspace: &dyn Keyspace, subcommand: &str, args: &[&[u8]]) -> Outcome<Reply> {
    let (table, query) = match subcommand.strip_prefix("shard") {
        Some(query) => (Table::ShardChannels, query),
        None => (Table::Channels, subcommand),
    };
    in_database(keyspace, SHARED_STATE, || match (query, args) {
        ("channels", [] | [_]) => table.names(keyspace, args.first().copied()).map(Reply::bulks),
        ("numpat", _) => Ok(Reply::count(Table::Patterns.names(keyspace, None)?.len() as u64)),
        ("numsub", names) => {
            let pair = |name: &&[u8]| Ok([Reply::bulk(name), Reply::count(table.count(keyspace, name)?)]);
            Ok(Reply::Array(names.iter().map(pair).collect::<Outcome<Vec<_>>>()?.concat()))
        }
        _ => Err(text::SYNTAX),
    })
}
