//! XREAD, XREADGROUP.

use std::time::Duration;

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Keyspace, KeyspaceMut};

use super::entries::{self, Entry, Range};
use super::group::{self, OpenGroup};
use super::id::parse;
use super::records::{Group, Pending, corrupt};
use super::{Head, Id, idle};
use crate::command::arg::{self, is};
use crate::command::{Call, legacy, text};

const NOT_IN_XREAD: Stop =
    Stop::text("ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.");
const NO_NOACK: Stop =
    Stop::text("ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.");
const NO_CLAIM: Stop =
    Stop::text("ERR The CLAIM option is only supported by XREADGROUP. You called XREAD instead.");
const NO_PLUS: Stop = Stop::text(
    "ERR The + ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by \
     specifying a proper ID, or use the > ID to get new messages. The + ID would just return an empty result set.",
);
const NO_GROUP: Stop = Stop::text("ERR Missing GROUP option for XREADGROUP");
const NO_DOLLAR: Stop = Stop::text(
    "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by \
     specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.",
);
const NO_NEW: Stop = Stop::text(
    "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.",
);
/// The caps on entries and bytes that one `XREADGROUP … >` delivers per stream. The next call delivers the rest.
pub(super) const MAX_DELIVERED: (u64, usize) = (16 * 1024, 64 << 20);

/// The cap on a group's unread count, which limits how many blocked consumers are woken at once.
pub(super) const MAX_UNREAD: u64 = 128;

/// The arguments of XREAD and XREADGROUP.
#[derive(Clone, Copy, Debug)]
pub(in crate::command) struct ReadArgs<'a> {
    /// The streams.
    pub(in crate::command) keys: &'a [&'a [u8]],
    /// For each stream, the id after which to read.
    pub(in crate::command) ids: &'a [&'a [u8]],
    /// The group and the consumer.
    pub(in crate::command) group: Option<(&'a [u8], &'a [u8])>,
    /// The `BLOCK` timeout; `Some(None)` blocks indefinitely.
    pub(in crate::command) waits: Option<Option<Duration>>,
    /// `CLAIM`: first claim the entries that have been idle for this many milliseconds.
    pub(in crate::command) claims: Option<u64>,
    count: u64,
    is_read_once: bool,
}

impl<'a> ReadArgs<'a> {
    /// Parses a call, including the command name. `has_claim` enables the `CLAIM` option.
    pub(in crate::command) fn parse(args: &'a [&'a [u8]], has_claim: bool) -> Outcome<Self> {
        let in_group = args.first().is_some_and(|name| is(name, "xreadgroup"));
        let mut parsed = Self {
            keys: &[],
            ids: &[],
            group: None,
            waits: None,
            claims: None,
            count: u64::MAX,
            is_read_once: false,
        };
        let mut words = args.get(1..).unwrap_or_default();
        while let [word, rest @ ..] = words {
            words = rest;
            if is(word, "block") && !rest.is_empty() {
                parsed.waits = Some(timeout(rest[0])?);
                words = &rest[1..];
            } else if is(word, "count") && !rest.is_empty() {
                // Zero or a negative count means no limit.
                parsed.count = u64::try_from(arg::int(rest[0])?).ok().filter(|n| *n > 0).unwrap_or(u64::MAX);
                words = &rest[1..];
            } else if has_claim && is(word, "claim") && !rest.is_empty() {
                if !in_group {
                    return Err(NO_CLAIM);
                }
                parsed.claims = Some(least_idle(rest[0])?);
                words = &rest[1..];
            } else if is(word, "streams") && !rest.is_empty() {
                if !rest.len().is_multiple_of(2) {
                    return Err(unbalanced(in_group));
                }
                (parsed.keys, parsed.ids) = rest.split_at(rest.len() / 2);
                break;
            } else if is(word, "group") && rest.len() >= 2 {
                if !in_group {
                    return Err(NOT_IN_XREAD);
                }
                parsed.group = Some((rest[0], rest[1]));
                words = &rest[2..];
            } else if is(word, "noack") {
                if !in_group {
                    return Err(NO_NOACK);
                }
                parsed.is_read_once = true;
            } else {
                return Err(text::SYNTAX);
            }
        }
        match parsed.group {
            _ if parsed.keys.is_empty() => Err(text::SYNTAX),
            None if in_group => Err(NO_GROUP),
            _ => Ok(parsed),
        }
    }
}

/// Whether a call is an XREAD or XREADGROUP with `BLOCK`.
pub(in crate::command) fn waits(args: &[&[u8]], has_claim: bool) -> bool {
    let is_meant = args.first().is_some_and(|name| is(name, "xread") || is(name, "xreadgroup"));
    is_meant && ReadArgs::parse(args, has_claim).is_ok_and(|args| args.waits.is_some())
}

fn least_idle(text: &[u8]) -> Outcome<u64> {
    let ms = arg::parse_i64(text).ok_or(Stop::text("ERR min-idle-time is not an integer or out of range"))?;
    u64::try_from(ms).map_err(|_| Stop::text("ERR min-idle-time must be a positive integer"))
}

/// Parses a timeout in milliseconds; 0 means no timeout.
fn timeout(text: &[u8]) -> Outcome<Option<Duration>> {
    const MAX_MS: u64 = i64::MAX as u64 / 2;
    let ms = arg::parse_i64(text).ok_or(Stop::text("ERR timeout is not an integer or out of range"))?;
    let ms = u64::try_from(ms).map_err(|_| Stop::text("ERR timeout is negative"))?;
    if ms > MAX_MS {
        return Err(Stop::text("ERR timeout is out of range"));
    }
    Ok((ms > 0).then(|| Duration::from_millis(ms)))
}

fn unbalanced(in_group: bool) -> Stop {
    let (name, symbol) = if in_group { ("xreadgroup", '>') } else { ("xread", '$') };
    Stop::say(format!(
        "ERR Unbalanced '{name}' list of streams: for each stream key an ID or '{symbol}' must be specified."
    ))
}

/// The indices of the keys in an XREAD or XREADGROUP call.
pub(super) fn keys(args: &[&[u8]]) -> Vec<usize> {
    let mut at = 1;
    while let Some(word) = args.get(at) {
        match *word {
            word if is(word, "streams") => {
                let rest = args.len() - at - 1;
                return if rest.is_multiple_of(2) {
                    (at + 1..at + 1 + rest / 2).collect()
                } else {
                    Vec::new()
                };
            }
            word if is(word, "group") => at += 3,
            word if is(word, "block") || is(word, "count") || is(word, "claim") => at += 2,
            word if is(word, "noack") => at += 1,
            _ => break,
        }
    }
    Vec::new()
}

/// The reply for the streams that returned entries; null if none did.
fn answer(served: Vec<(Reply, Reply)>) -> Reply {
    if served.is_empty() { Reply::NullArray } else { Reply::Lists(served) }
}

/// `XREAD [COUNT count] [BLOCK milliseconds] STREAMS key [key …] id [id …]`
pub(super) fn xread(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let args = ReadArgs::parse(call.args, !legacy::predates_redis_8(keyspace))?;
    let places = args.keys.iter().zip(args.ids);
    let places = places.map(|(key, id)| {
        let head = Head::find(keyspace, key)?;
        let after = match (*id, &head) {
            (b"+", None) if !legacy::predates_redis_8(keyspace) => Id::MIN,
            (b"+", Some(head)) if !legacy::predates_redis_8(keyspace) => {
                entries::last_id(keyspace, key, head)?.and_then(Id::previous).unwrap_or(Id::MIN)
            }
            _ => read_after(head.as_ref(), id)?,
        };
        Ok((*key, head, after))
    });
    let places = places.collect::<Outcome<Vec<_>>>()?;
    let mut served = Vec::new();
    for (key, head, after) in places {
        let (Some(head), Some(from)) = (head, after.next()) else { continue };
        let range = Range { from, count: args.count, ..Range::ALL };
        let entries = entries::read(keyspace, key, &head, range)?;
        if !entries.is_empty() {
            served.push((Reply::bulk(key), entries::replies(keyspace, &entries)?));
        }
    }
    Ok(answer(served))
}

/// The id after which XREAD reads.
pub(in crate::command) fn read_after(head: Option<&Head>, id: &[u8]) -> Outcome<Id> {
    match id {
        b"$" => Ok(head.map_or(Id::MIN, |head| head.last)),
        b">" => Err(NO_NEW),
        id => parse(id, 0),
    }
}

/// `XREADGROUP GROUP group consumer [COUNT count] [BLOCK milliseconds] [CLAIM min-idle-time] [NOACK] STREAMS key [key …]
/// id [id …]`
pub(super) fn xreadgroup(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let args = ReadArgs::parse(call.args, !legacy::predates_redis_8(keyspace))?;
    let Some((name, consumer)) = args.group else { return Err(NO_GROUP) };
    let mut places = Vec::with_capacity(args.keys.len());
    for (key, id) in args.keys.iter().zip(args.ids) {
        if Group::of_stream(keyspace, key, name)?.is_none() {
            return Err(no_such_group(key, name));
        }
        places.push(match *id {
            b"$" => return Err(NO_DOLLAR),
            b"+" if !legacy::predates_redis_8(keyspace) => return Err(NO_PLUS),
            b">" => None,
            // As in Redis, the maximum id is equivalent to `>`.
            id => Some(parse(id, 0)?).filter(|id| *id != Id::MAX),
        });
    }
    let mut served = Vec::new();
    for (key, after) in args.keys.iter().zip(places) {
        // Reload, because the call may name the same key twice.
        let (Some(head), Some(group)) = (Head::find(keyspace, key)?, Group::find(keyspace, key, name)?)
        else {
            continue;
        };
        let mut open = OpenGroup::new(key, name, group);
        let caller = open.caller(keyspace, consumer)?;
        let delivery = Delivery { key, head: &head, caller, args: &args };
        let entries = match after {
            Some(id) => Some(delivery.again(keyspace, &mut open, id)?),
            None => delivery.of_available(keyspace, &mut open)?,
        };
        open.close(keyspace)?;
        served.extend(entries.map(|entries| (Reply::bulk(key), entries)));
    }
    Ok(answer(served))
}

/// `raft.unread key`: for each group of a stream how many entries it has not read, counted up to [`MAX_UNREAD`].
pub(super) fn unread(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let Some(head) = Head::find(keyspace, call.key())? else { return Err(text::NO_SUCH_KEY) };
    let groups = group::groups(keyspace, call.key())?.into_iter().map(|(name, group)| {
        let count = match group.last.next() {
            Some(from) => {
                let unread = Range { from, count: MAX_UNREAD, ..Range::ALL };
                entries::count(keyspace, call.key(), &head, &unread)?
            }
            None => 0,
        };
        Ok((Reply::Bulk(name), Reply::count(count)))
    });
    groups.collect::<Outcome<_>>().map(Reply::Map)
}

fn no_such_group(key: &[u8], group: &[u8]) -> Stop {
    Stop::say(format!(
        "NOGROUP No such key '{}' or consumer group '{}' in XREADGROUP with GROUP option",
        text::shown(key),
        text::shown(group)
    ))
}

/// An entry in a reply to `CLAIM`, with its idle time and the number of earlier deliveries.
fn with_history(keyspace: &dyn Keyspace, (id, record): &Entry, idle: u64, deliveries: u64) -> Outcome<Reply> {
    let fields = entries::fields_reply(keyspace, record)?;
    Ok(Reply::Array(vec![Reply::Bulk(id.text()), fields, Reply::count(idle), Reply::count(deliveries)]))
}

/// The delivery of one stream's entries to a consumer.
struct Delivery<'a> {
    key: &'a [u8],
    head: &'a Head,
    caller: u64,
    args: &'a ReadArgs<'a>,
}

impl Delivery<'_> {
    /// Delivers claimed entries, then new ones. Returns `None` if there are neither.
    fn of_available(
        &self,
        keyspace: &mut dyn KeyspaceMut,
        open: &mut OpenGroup<'_>,
    ) -> Outcome<Option<Reply>> {
        let (most, bytes) = MAX_DELIVERED;
        let mut room = Range { count: self.args.count.min(most), bytes, ..Range::ALL };
        let mut replies = match self.args.claims {
            Some(least_idle) => self.of_idle(keyspace, open, least_idle, &mut room)?,
            None => Vec::new(),
        };
        for entry in self.of_new(keyspace, open, room)? {
            let is_detailed = self.args.claims.is_some();
            replies.push(if is_detailed {
                with_history(keyspace, &entry, 0, 0)?
            } else {
                entries::reply(keyspace, &entry)?
            });
        }
        Ok((!replies.is_empty()).then_some(Reply::Array(replies)))
    }

    /// Claims idle entries, and deducts them from the count and byte budget in `room`.
    fn of_idle(
        &self,
        keyspace: &mut dyn KeyspaceMut,
        open: &mut OpenGroup<'_>,
        least_idle: u64,
        room: &mut Range,
    ) -> Outcome<Vec<Reply>> {
        let (now_ms, mut replies) = (keyspace.now_ms(), Vec::new());
        for (id, before) in idle::longest(keyspace, self.key, &open.group, least_idle, room.count)? {
            let record = entries::find(keyspace, self.key, id)?.ok_or_else(corrupt)?;
            let count = Pending::count_after(keyspace, before.count);
            open.put(
                keyspace,
                id,
                Some(before),
                Pending { consumer: self.caller, delivered: now_ms, count },
            )?;
            open.consumer(keyspace, self.caller)?.active = Some(now_ms);
            room.count -= 1;
            room.bytes = room.bytes.saturating_sub(record.len());
            replies.push(with_history(
                keyspace,
                &(id, record),
                now_ms.saturating_sub(before.delivered),
                before.count,
            )?);
            if room.bytes == 0 {
                room.count = 0;
                break;
            }
        }
        Ok(replies)
    }

    /// Delivers the entries after the group's last delivered id.
    fn of_new(
        &self,
        keyspace: &mut dyn KeyspaceMut,
        open: &mut OpenGroup<'_>,
        room: Range,
    ) -> Outcome<Vec<Entry>> {
        let Some(from) = open.group.last.next() else { return Ok(Vec::new()) };
        let entries = entries::read(keyspace, self.key, self.head, Range { from, ..room })?;
        if entries.is_empty() {
            return Ok(entries);
        }
        let now_ms = keyspace.now_ms();
        for (id, _) in &entries {
            group::note_read(&mut open.group, self.head, *id);
            if !self.args.is_read_once {
                // The entry may already be pending, if `XGROUP SETID` rewound the group.
                let before = open.pending(keyspace, *id)?;
                let now = Pending { consumer: self.caller, delivered: now_ms, count: 1 };
                open.put(keyspace, *id, before, now)?;
            }
        }
        if !self.args.is_read_once {
            open.consumer(keyspace, self.caller)?.active = Some(now_ms);
        }
        Ok(entries)
    }

    /// Redelivers the consumer's pending entries after an id. A client takes a short reply for the end of its history, so
    /// only the meter limits it.
    fn again(&self, keyspace: &mut dyn KeyspaceMut, open: &mut OpenGroup<'_>, after: Id) -> Outcome<Reply> {
        let Some(from) = after.next() else { return Ok(Reply::Array(Vec::new())) };
        let (most, bytes) =
            if legacy::truncates_history(keyspace) { MAX_DELIVERED } else { (u64::MAX, usize::MAX) };
        let count = self.args.count.min(most);
        let pending = group::page_of(keyspace, self.key, &open.group, self.caller, from, count)?;
        let records = entries::find_many(keyspace, self.key, pending.iter().map(|(id, _)| *id), bytes)?;
        let (now_ms, mut replies) = (keyspace.now_ms(), Vec::new());
        for ((id, before), record) in pending.into_iter().zip(records) {
            let Some(record) = record else {
                replies.push(Reply::Array(vec![Reply::Bulk(id.text()), Reply::NullArray]));
                continue;
            };
            let count = Pending::count_after(keyspace, before.count);
            open.put(keyspace, id, Some(before), Pending { delivered: now_ms, count, ..before })?;
            replies.push(entries::reply(keyspace, &(id, record))?);
        }
        Ok(Reply::Array(replies))
    }
}
