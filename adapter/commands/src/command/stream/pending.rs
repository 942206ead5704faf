//! XACK, XPENDING.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Keyspace, KeyspaceMut};

use super::Id;
use super::group::{self, OpenGroup};
use super::id::{parse, parse_end, parse_start};
use super::records::{Group, Pending};
use crate::command::arg::{self, is};
use crate::command::number::format_u64;
use crate::command::{Call, legacy, meter, text};

/// Pending entries per page of a scan.
const PAGE: u64 = 256;
/// The memory of an entry in the reply.
const ROW_BYTES: usize = 192;

/// Page sizes for finding `wanted` pending entries: a first page just large enough, then full pages.
pub(super) fn page_sizes(keyspace: &dyn Keyspace, wanted: u64) -> impl Iterator<Item = u64> + use<> {
    let first = (!legacy::reads_full_pages(keyspace)).then(|| wanted.saturating_add(1).min(PAGE));
    first.into_iter().chain(std::iter::repeat(PAGE))
}

/// `XACK key group id [id …]`
pub(super) fn xack(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (key, name) = (call.key(), call.arg(2));
    let Some(group) = Group::of_stream(keyspace, key, name)? else { return Ok(Reply::Integer(0)) };
    let ids = call.from(3).iter().map(|id| parse(id, 0)).collect::<Outcome<Vec<Id>>>()?;
    let (mut open, mut acknowledged) = (OpenGroup::new(key, name, group), 0);
    for id in ids {
        if let Some(pending) = open.pending(keyspace, id)? {
            open.remove(keyspace, id, pending)?;
            acknowledged += 1;
        }
    }
    if acknowledged > 0 {
        open.close(keyspace)?;
    }
    Ok(Reply::Integer(acknowledged))
}

/// The error for a missing key or consumer group.
pub(super) fn no_such_group(key: &[u8], group: &[u8]) -> Stop {
    Stop::say(format!(
        "NOGROUP No such key '{}' or consumer group '{}'",
        text::shown(key),
        text::shown(group)
    ))
}

/// Loads the group named by the argument after the key.
pub(super) fn group_of(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Group> {
    let (key, name) = (call.key(), call.arg(2));
    Group::of_stream(keyspace, key, name)?.ok_or_else(|| no_such_group(key, name))
}

/// The filter of an extended XPENDING call.
struct PendingQuery<'a> {
    from: Id,
    to: Id,
    count: u64,
    least_idle: u64,
    consumer: Option<&'a [u8]>,
}

impl<'a> PendingQuery<'a> {
    /// Reads `[IDLE min-idle-time] start end count [consumer]`.
    fn parse(words: &[&'a [u8]]) -> Outcome<Self> {
        let (least_idle, words) = match words {
            [word, idle, rest @ ..] if is(word, "idle") => (arg::int(idle)?, rest),
            _ => (0, words),
        };
        let [start, end, count, rest @ ..] = words else { return Err(text::SYNTAX) };
        let count = u64::try_from(arg::int(count)?).unwrap_or(0);
        let (from, to) = (parse_start(start)?, parse_end(end)?);
        let least_idle = u64::try_from(least_idle).unwrap_or(0);
        Ok(Self { from, to, count, least_idle, consumer: rest.first().copied() })
    }
}

/// `XPENDING key group [[IDLE min-idle-time] start end count [consumer]]`
pub(super) fn xpending(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    if !matches!(call.args.len(), 3 | 6..=9) {
        return Err(text::SYNTAX);
    }
    let asked = if call.args.len() > 3 { Some(PendingQuery::parse(call.from(3))?) } else { None };
    let group = group_of(keyspace, call)?;
    match asked {
        Some(asked) => list(keyspace, call.key(), &group, &asked),
        None => summary(keyspace, call.key(), &group),
    }
}

fn summary(keyspace: &dyn Keyspace, key: &[u8], group: &Group) -> Outcome<Reply> {
    if group.pending == 0 {
        return Ok(Reply::Array(vec![Reply::Integer(0), Reply::Null, Reply::Null, Reply::NullArray]));
    }
    let last = group::last_pending(keyspace, key, group)?.unwrap_or_default();
    let consumers = group::consumers(keyspace, key, group)?.into_iter();
    let consumers = consumers.filter(|(_, consumer)| consumer.pending > 0).map(|(name, consumer)| {
        Reply::Array(vec![Reply::Bulk(name), Reply::Bulk(format_u64(consumer.pending))])
    });
    Ok(Reply::Array(vec![
        Reply::count(group.pending),
        Reply::Bulk(group.first_pending.text()),
        Reply::Bulk(last.text()),
        Reply::Array(consumers.collect()),
    ]))
}

fn list(keyspace: &dyn Keyspace, key: &[u8], group: &Group, asked: &PendingQuery<'_>) -> Outcome<Reply> {
    let consumer = match asked.consumer {
        Some(name) => match group::consumer(keyspace, key, group, name)? {
            Some(consumer) => Some(consumer.number),
            None => return Ok(Reply::Array(Vec::new())),
        },
        None => None,
    };
    let (now_ms, mut found, mut names) = (keyspace.now_ms(), Vec::new(), BTreeMap::new());
    let mut next = Some(asked.from);
    let mut sizes = page_sizes(keyspace, asked.count);
    while let Some((from, size)) = next.take().zip(sizes.next()) {
        let page = meter::transient(keyspace, || match consumer {
            Some(number) => group::page_of(keyspace, key, group, number, from, size),
            None => group::page(keyspace, key, group, from, size),
        })?;
        if page.len() as u64 == size {
            next = page.last().and_then(|(id, _)| id.next());
        }
        for (id, pending) in page {
            if id > asked.to || found.len() as u64 >= asked.count {
                return Ok(Reply::Array(found));
            }
            if pending.idle(now_ms) >= asked.least_idle {
                let name = match names.entry(pending.consumer) {
                    Entry::Occupied(known) => known.into_mut(),
                    Entry::Vacant(place) => place.insert(group::owner_of(keyspace, key, group, &pending)?),
                };
                meter::hold_result(keyspace, ROW_BYTES);
                found.push(row(id, &pending, name.clone(), now_ms));
            }
        }
    }
    Ok(Reply::Array(found))
}

fn row(id: Id, pending: &Pending, consumer: bytes::Bytes, now_ms: u64) -> Reply {
    Reply::Array(vec![
        Reply::Bulk(id.text()),
        Reply::Bulk(consumer),
        pending.owner().map_or(Reply::Integer(-1), |_| Reply::count(pending.idle(now_ms))),
        Reply::count(pending.count),
    ])
}
