//! XINFO.

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, Keyspace};

use super::entries::{self, Range};
use super::groups::no_group;
use super::idempotence::Tracker;
use super::records::{Consumer, Group};
use super::{Head, Id, group};
use crate::command::arg::{self, is};
use crate::command::wall_clock::DeliveryTimes;
use crate::command::{Call, legacy, text};

/// Entries per radix tree node in Redis. Used only to emulate the `radix-tree-*` fields.
pub(super) const NODE: u64 = 100;
/// The default `COUNT` of `XINFO STREAM … FULL`.
pub(super) const DEFAULT_FULL_COUNT: u64 = 10;

const HELP: &[&str] = &[
    "XINFO <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "CONSUMERS <key> <groupname>",
    "    Show consumers of <groupname>.",
    "GROUPS <key>",
    "    Show the stream consumer groups.",
    "STREAM <key> [FULL [COUNT <count>]",
    "    Show information about the stream.",
    "HELP",
    "    Prints this help.",
];

/// `XINFO HELP`
pub(super) fn help(_keyspace: &dyn Keyspace, _call: &Call<'_>) -> Outcome<Reply> {
    Ok(Reply::Array(HELP.iter().copied().map(Reply::status).collect()))
}

fn map(fields: Vec<(&'static str, Reply)>) -> Reply {
    Reply::Map(fields.into_iter().map(|(name, value)| (Reply::bulk(name.as_bytes()), value)).collect())
}

fn count_or_null(count: Option<u64>) -> Reply {
    count.map_or(Reply::Null, Reply::count)
}

/// Replies with -1 for a time that is not set.
fn time(time: Option<u64>) -> Reply {
    time.map_or(Reply::Integer(-1), Reply::count)
}

/// The number of entries that a group has not read, if known. An excessive `ENTRIESREAD` can make it negative. As in
/// Redis 7.2, the stored counter is trusted only once the group has reached the first entry.
fn lag(head: &Head, group: &Group) -> Reply {
    let known = group.read.filter(|_| group.last >= head.first && !group::has_gaps_from(head, group.last));
    let read =
        if head.added == 0 { Some(0) } else { known.or_else(|| group::estimate_read(head, group.last)) };
    read.map_or(Reply::Null, |read| Reply::Integer(head.added.wrapping_sub(read).cast_signed()))
}

/// `XINFO STREAM key [FULL [COUNT count]]`
pub(super) fn stream(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let key = call.arg(2);
    let head = Head::find(keyspace, key)?.ok_or(text::NO_SUCH_KEY)?;
    let full = match call.from(3) {
        [] => None,
        [word] if is(word, "full") => Some(DEFAULT_FULL_COUNT),
        [word, option, count] if is(word, "full") && is(option, "count") => {
            Some(u64::try_from(arg::int(count)?).unwrap_or(DEFAULT_FULL_COUNT))
        }
        _ => return Err(text::bad_words("XINFO", call.arg(1))),
    };
    let nodes = head.len.div_ceil(NODE);
    let mut fields = vec![
        ("length", Reply::count(head.len)),
        ("radix-tree-keys", Reply::count(nodes)),
        ("radix-tree-nodes", Reply::count(nodes + 1)),
        ("last-generated-id", Reply::Bulk(head.last.text())),
        ("max-deleted-entry-id", Reply::Bulk(head.max_deleted.text())),
        ("entries-added", Reply::count(head.added)),
        ("recorded-first-entry-id", Reply::Bulk(head.first.text())),
    ];
    // These fields of Redis 8 appear only on streams that use idempotence.
    if !legacy::predates_redis_8(keyspace)
        && let Some(tracker) = Tracker::find(keyspace, key)?
    {
        fields.extend(tracker.info().map(|(name, value)| (name, Reply::count(value))));
    }
    match full {
        None => {
            let edge = |direction| {
                let entries =
                    entries::read(keyspace, key, &head, Range { direction, count: 1, ..Range::ALL })?;
                entries.first().map_or(Ok(Reply::Null), |entry| entries::reply(keyspace, entry))
            };
            fields.push(("groups", Reply::count(head.groups)));
            fields.push(("first-entry", edge(Direction::Forward)?));
            fields.push(("last-entry", edge(Direction::Backward)?));
        }
        Some(count) => {
            // `COUNT 0` means no limit.
            let count = if count == 0 { u64::MAX } else { count };
            let shown = entries::read(keyspace, key, &head, Range { count, ..Range::ALL })?;
            fields.push(("entries", entries::replies(keyspace, &shown)?));
            let groups = group::groups(keyspace, key)?.into_iter();
            let groups = groups.map(|(name, group)| full_group(keyspace, key, &head, (name, group), count));
            fields.push(("groups", Reply::Array(groups.collect::<Outcome<_>>()?)));
        }
    }
    Ok(map(fields))
}

fn full_group(
    keyspace: &dyn Keyspace,
    key: &[u8],
    head: &Head,
    (name, group): (bytes::Bytes, Group),
    count: u64,
) -> Outcome<Reply> {
    let times = DeliveryTimes::of(keyspace)?;
    let pending = group::page(keyspace, key, &group, Id::MIN, count)?.into_iter().map(|(id, pending)| {
        Ok(Reply::Array(vec![
            Reply::Bulk(id.text()),
            Reply::Bulk(group::owner_of(keyspace, key, &group, &pending)?),
            Reply::count(times.to_unix(pending.delivered)),
            Reply::count(pending.count),
        ]))
    });
    let pending = pending.collect::<Outcome<_>>()?;
    let consumers = group::consumers(keyspace, key, &group)?;
    let released = group.pending.saturating_sub(consumers.iter().map(|(_, consumer)| consumer.pending).sum());
    let consumers = consumers.into_iter().map(|named| full_consumer(keyspace, key, &group, named, count));
    let mut fields = vec![
        ("name", Reply::Bulk(name)),
        ("last-delivered-id", Reply::Bulk(group.last.text())),
        ("entries-read", count_or_null(group.read)),
        ("lag", lag(head, &group)),
        ("pel-count", Reply::count(group.pending)),
    ];
    fields.extend((released > 0).then(|| ("nacked-count", Reply::count(released))));
    fields.push(("pending", Reply::Array(pending)));
    fields.push(("consumers", Reply::Array(consumers.collect::<Outcome<_>>()?)));
    Ok(map(fields))
}

fn full_consumer(
    keyspace: &dyn Keyspace,
    key: &[u8],
    group: &Group,
    (name, consumer): (bytes::Bytes, Consumer),
    count: u64,
) -> Outcome<Reply> {
    let times = DeliveryTimes::of(keyspace)?;
    let pending = group::page_of(keyspace, key, group, consumer.number, Id::MIN, count)?.into_iter();
    let pending = pending.map(|(id, pending)| {
        Reply::Array(vec![
            Reply::Bulk(id.text()),
            Reply::count(times.to_unix(pending.delivered)),
            Reply::count(pending.count),
        ])
    });
    Ok(map(vec![
        ("name", Reply::Bulk(name)),
        ("seen-time", Reply::count(times.to_unix(consumer.seen))),
        ("active-time", time(consumer.active.map(|active| times.to_unix(active)))),
        ("pel-count", Reply::count(consumer.pending)),
        ("pending", Reply::Array(pending.collect())),
    ]))
}

/// `XINFO GROUPS key`
pub(super) fn groups(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let head = Head::find(keyspace, call.arg(2))?.ok_or(text::NO_SUCH_KEY)?;
    let groups = group::groups(keyspace, call.arg(2))?.into_iter().map(|(name, group)| {
        map(vec![
            ("name", Reply::Bulk(name)),
            ("consumers", Reply::count(group.consumers)),
            ("pending", Reply::count(group.pending)),
            ("last-delivered-id", Reply::Bulk(group.last.text())),
            ("entries-read", count_or_null(group.read)),
            ("lag", lag(&head, &group)),
        ])
    });
    Ok(Reply::Array(groups.collect()))
}

/// `XINFO CONSUMERS key group`
pub(super) fn consumers(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let (key, name) = (call.arg(2), call.arg(3));
    Head::find(keyspace, key)?.ok_or(text::NO_SUCH_KEY)?;
    let group = Group::find(keyspace, key, name)?.ok_or_else(|| no_group(key, name))?;
    let now_ms = keyspace.now_ms();
    let consumers = group::consumers(keyspace, key, &group)?.into_iter().map(|(name, consumer)| {
        map(vec![
            ("name", Reply::Bulk(name)),
            ("pending", Reply::count(consumer.pending)),
            ("idle", Reply::count(now_ms.saturating_sub(consumer.seen))),
            ("inactive", time(consumer.active.map(|active| now_ms.saturating_sub(active)))),
        ])
    });
    Ok(Reply::Array(consumers.collect()))
}
