//! Inline reads: a read between two pipelined writes goes into their log entry, instead of splitting it in two.
//!
//! The read runs in order when the entry is applied, so it is linearizable. In return, it takes space in every
//! replica's log, delays the apply loop on the replying node, and has its reply buffered with those of the whole entry.
//! So only commands flagged as fast, with small replies ([`MAX_REPLY_BYTES`]), are inlined. The reply size of `GET`
//! and similar commands is estimated from local storage. A value that grows before the entry is applied only costs
//! time: an entry can return hundreds of megabytes (`adapter::command::ReadBudget`).

use adapter::command::Flags;
use adapter::{Adapter, Reply, Spec};
use bytes::Bytes;

/// The largest reply of an inline read: 64 MiB per entry at the default `raft.max_batch_commands` of 4,096.
pub(super) const MAX_REPLY_BYTES: usize = 16 * 1024;
/// The estimated size of a reply element that is not a stored value, such as an integer.
const SMALL_REPLY: usize = 32;

/// Writes that can create a large value from short arguments, which invalidates earlier size estimates.
const GROWING: &[&str] = &[
    "bitfield",
    "bitop",
    "copy",
    "eval",
    "evalsha",
    "fcall",
    "move",
    "raft.if",
    "raft.once",
    "rename",
    "renamenx",
    "setbit",
    "setrange",
    "swapdb",
];

/// Whether a read can be inlined, and how to estimate its reply size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InlineKind {
    /// Never inlined: it may be slow, or its reply size is unpredictable.
    No,
    /// Returns at most one small scalar per argument.
    Small,
    /// Returns the string values of its keys.
    Strings,
    /// Returns fields of one hash.
    Fields,
}

impl InlineKind {
    pub(crate) fn of(spec: &Spec) -> Self {
        match spec.name {
            _ if !spec.flags.has(Flags::FAST) || spec.flags.has(Flags::SLOW) => Self::No,
            _ if spec.flags.has(Flags::VIEW_ONLY) => Self::No,
            "get" | "mget" => Self::Strings,
            "hget" | "hmget" => Self::Fields,
            _ => Self::Small,
        }
    }

    /// Whether the read may be inlined after a write that may have created a large value.
    pub(super) fn may_follow_growth(self) -> bool {
        self == Self::Small
    }

    /// The estimated reply size, or `None` if it is too large or the read cannot be inlined.
    pub(super) async fn reply_bytes(
        self,
        adapter: &dyn Adapter,
        database: u8,
        args: &[&[u8]],
    ) -> Option<usize> {
        let (key, names) = match (self, args) {
            (Self::No, _) => return None,
            (Self::Strings, [_, keys @ ..]) => (None, keys),
            (Self::Fields, [_, key, fields @ ..]) => (Some(*key), fields),
            _ => (None, &[][..]),
        };
        let mut bytes = SMALL_REPLY * args.len();
        for name in names {
            if bytes > MAX_REPLY_BYTES {
                return None;
            }
            let length = match key {
                None => adapter.string_len(database, name)?,
                Some(key) => field_len(adapter, database, key, name).await,
            };
            bytes = bytes.saturating_add(usize::try_from(length).unwrap_or(usize::MAX));
        }
        (bytes <= MAX_REPLY_BYTES).then_some(bytes)
    }
}

/// The length of a field's value; 0 if it is missing or the key has another type.
async fn field_len(adapter: &dyn Adapter, database: u8, key: &[u8], field: &[u8]) -> u64 {
    let call = [b"HSTRLEN", key, field].map(Bytes::copy_from_slice).into();
    match adapter.read(database, call, 0).await.reply {
        Reply::Integer(length) => u64::try_from(length).unwrap_or_default(),
        _ => 0,
    }
}

/// Whether a write can create a large value from short arguments.
pub(super) fn grows(spec: &Spec) -> bool {
    GROWING.contains(&spec.name)
}

#[cfg(test)]
mod tests {
    use adapter::command;

    use super::*;
    use crate::connection::fixture::Fixture;

    #[test]
    fn only_fast_reads_are_inlined_and_growing_commands_are_writes() {
        let rides =
            |name: &str| InlineKind::of(command::lookup(name.as_bytes()).unwrap_or_else(|| panic!("{name}")));
        for name in ["exists", "ttl", "strlen", "hlen", "sismember", "zscore", "llen", "getbit", "type"] {
            assert_eq!(rides(name), InlineKind::Small, "{name}");
        }
        for name in [
            "keys",
            "scan",
            "sort_ro",
            "lrange",
            "getrange",
            "zrank",
            "zcount",
            "bitcount",
            "dump",
            "raft.revision",
        ] {
            assert_eq!(rides(name), InlineKind::No, "{name}");
        }
        assert_eq!((rides("get"), rides("mget")), (InlineKind::Strings, InlineKind::Strings));
        assert_eq!((rides("hget"), rides("hmget")), (InlineKind::Fields, InlineKind::Fields));
        for name in GROWING {
            let spec = command::lookup(name.as_bytes()).unwrap_or_else(|| panic!("{name}"));
            assert!(spec.handler.may_write(), "{name}");
        }
    }

    #[tokio::test]
    async fn reads_are_inlined_up_to_the_reply_size_limit() {
        let mut node = Fixture::start().await;
        for n in MAX_REPLY_BYTES - 1..=MAX_REPLY_BYTES + 1 {
            for (write, read) in [("SET k", "GET k"), ("HSET h f", "HGET h f")] {
                let value = "v".repeat(n - SMALL_REPLY * read.split(' ').count());
                node.run(&format!("{write} {value}")).await;
                let replies = node.run(&format!("SET a 1;{read};SET a 2")).await;
                assert_eq!(replies, format!("+OK\r\n${}\r\n{value}\r\n+OK\r\n", value.len()));
                assert_eq!(node.batches(), if n <= MAX_REPLY_BYTES { 1 } else { 3 }, "{read}: {n}");
            }
        }
    }
}
