//! `RAFT.XRESTORE`: restores, in parts of any size, the state of a stream that no Redis command can set.
//!
//! `XCLAIM` skips the pending entries that were deleted from the stream, and resets the times of consumers.
//!
//! | arguments after the key | effect |
//! |---|---|
//! | `PENDING group (id time count)…` | the entries are pending, for no consumer yet |
//! | `CONSUMER group name seen active id…` | the consumer exists and owns these pending entries; `active` may be -1 |
//! | `RELEASED group id…` | these pending entries are released, in this order |
//! | `PRODUCED pid (iid id)…` | the producer has added these entries, which may have been deleted since |
//! | `COUNTERS added duplicates` | sets the counters of idempotent additions |

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::keyspace::KeyspaceMut;
use adapter_api::version::WITH_XRESTORE;
use bytes::Bytes;

use super::group::OpenGroup;
use super::groups::no_group;
use super::id::parse;
use super::load::LoadedProducers;
use super::records::{Group, Pending};
use super::{Head, Id};
use crate::command::arg::is;
use crate::command::wall_clock::DeliveryTimes;
use crate::command::{self, Call, Flags, Spec, text};

/// The row of the command table.
pub(super) const COMMAND: Spec = Spec::write("raft.xrestore", -4, command::Group::Stream, xrestore)
    .brought_by(WITH_XRESTORE)
    .with(
        Flags::DENYOOM,
        "7.2.0",
        "O(N) where N is the number of arguments",
        "Restores the pending entries, consumers or producers of a stream that is imported",
    )
    .syntax("key part arg...")
    .key("RW update");

/// The consumer number of an entry whose owner is not known yet.
const UNOWNED: u64 = u64::MAX;

fn xrestore(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (part, key) = (call.arg(2), call.key());
    match call.from(3) {
        [group, entries @ ..] if is(part, "pending") => pending(keyspace, key, group, entries),
        [group, name, seen, active, ids @ ..] if is(part, "consumer") => {
            let times = DeliveryTimes::of(keyspace)?;
            let time = |word| number(word).map(|time| times.to_log(time));
            let active = (*active != b"-1").then(|| time(active)).transpose()?;
            consumer(keyspace, key, group, name, (time(seen)?, active), &parse_ids(ids)?)
        }
        [group, ids @ ..] if is(part, "released") => released(keyspace, key, group, &parse_ids(ids)?),
        [pid, messages @ ..] if is(part, "produced") => {
            let messages = parse_messages(pid, messages)?;
            producers(keyspace, key, &LoadedProducers { messages, ..LoadedProducers::default() })
        }
        [added, duplicates] if is(part, "counters") => {
            let counters = Some((number(added)?, number(duplicates)?));
            producers(keyspace, key, &LoadedProducers { counters, ..LoadedProducers::default() })
        }
        _ => Err(text::SYNTAX),
    }?;
    Ok(Reply::OK)
}

fn number(word: &[u8]) -> Outcome<u64> {
    std::str::from_utf8(word).ok().and_then(|word| word.parse().ok()).ok_or(text::SYNTAX)
}

fn parse_ids(words: &[&[u8]]) -> Outcome<Vec<Id>> {
    words.iter().map(|id| parse(id, 0)).collect()
}

fn open<'a>(keyspace: &dyn KeyspaceMut, key: &'a [u8], name: &'a [u8]) -> Outcome<OpenGroup<'a>> {
    let group = Group::of_stream(keyspace, key, name)?.ok_or_else(|| no_group(key, name))?;
    Ok(OpenGroup::new(key, name, group))
}

fn pending(keyspace: &mut dyn KeyspaceMut, key: &[u8], group: &[u8], words: &[&[u8]]) -> Outcome<()> {
    let (entries, []) = words.as_chunks::<3>() else { return Err(text::SYNTAX) };
    let times = DeliveryTimes::of(keyspace)?;
    let entries = entries.iter().map(|[id, delivered, count]| {
        Ok((
            parse(id, 0)?,
            Pending { consumer: UNOWNED, delivered: times.to_log(number(delivered)?), count: number(count)? },
        ))
    });
    let entries = entries.collect::<Outcome<Vec<_>>>()?;
    let mut open = open(keyspace, key, group)?;
    for (id, pending) in entries {
        let before = open.pending(keyspace, id)?;
        open.put(keyspace, id, before, pending)?;
    }
    open.close(keyspace)
}

fn consumer(
    keyspace: &mut dyn KeyspaceMut,
    key: &[u8],
    group: &[u8],
    name: &[u8],
    times: (u64, Option<u64>),
    ids: &[Id],
) -> Outcome<()> {
    let mut open = open(keyspace, key, group)?;
    let number = open.caller(keyspace, name)?;
    for &id in ids {
        if let Some(before) = open.pending(keyspace, id)? {
            open.put(keyspace, id, Some(before), Pending { consumer: number, ..before })?;
        }
    }
    let consumer = open.consumer(keyspace, number)?;
    (consumer.seen, consumer.active) = times;
    open.close(keyspace)
}

fn released(keyspace: &mut dyn KeyspaceMut, key: &[u8], group: &[u8], ids: &[Id]) -> Outcome<()> {
    let mut open = open(keyspace, key, group)?;
    for &id in ids {
        if let Some(before) = open.pending(keyspace, id)? {
            open.release(keyspace, id, Some(before), before.count)?;
        }
    }
    open.close(keyspace)
}

fn parse_messages(pid: &[u8], words: &[&[u8]]) -> Outcome<Vec<(Bytes, Bytes, Id)>> {
    let (messages, []) = words.as_chunks::<2>() else { return Err(text::SYNTAX) };
    if pid.is_empty() || messages.iter().any(|[iid, _]| iid.is_empty()) {
        return Err(text::SYNTAX);
    }
    let pid = Bytes::copy_from_slice(pid);
    messages.iter().map(|[iid, id]| Ok((pid.clone(), Bytes::copy_from_slice(iid), parse(id, 0)?))).collect()
}

fn producers(keyspace: &mut dyn KeyspaceMut, key: &[u8], loaded: &LoadedProducers) -> Outcome<()> {
    Head::find(keyspace, key)?.ok_or(text::NO_SUCH_KEY)?;
    loaded.add_to(keyspace, key)
}
