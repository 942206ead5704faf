//! XLEN, XRANGE, XREVRANGE, XSETID.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::events::Class;
use adapter_api::keyspace::{Direction, Keyspace, KeyspaceMut, Kind};

use super::entries::{self, Range};
use super::id::{parse, parse_end, parse_start};
use super::{Head, Id};
use crate::command::arg::{self, is, meta_of};
use crate::command::{Call, text};

/// `XLEN key`
pub(super) fn xlen(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    Ok(Reply::count(meta_of(keyspace, call.key(), Kind::Stream)?.map_or(0, |meta| meta.len)))
}

/// `XRANGE key start end [COUNT count]`
pub(super) fn xrange(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    range(keyspace, call, (call.arg(2), call.arg(3)), Direction::Forward)
}

/// `XREVRANGE key end start [COUNT count]`
pub(super) fn xrevrange(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    range(keyspace, call, (call.arg(3), call.arg(2)), Direction::Backward)
}

fn range(
    keyspace: &dyn Keyspace,
    call: &Call<'_>,
    (start, end): (&[u8], &[u8]),
    direction: Direction,
) -> Outcome<Reply> {
    let (from, to) = (parse_start(start)?, parse_end(end)?);
    let mut count = u64::MAX;
    let mut words = call.from(4);
    while let [word, value, rest @ ..] = words {
        if !is(word, "count") {
            return Err(text::SYNTAX);
        }
        count = u64::try_from(arg::int(value)?).unwrap_or(0);
        words = rest;
    }
    if !words.is_empty() {
        return Err(text::SYNTAX);
    }
    let Some(head) = Head::find(keyspace, call.key())? else { return Ok(Reply::Array(Vec::new())) };
    if count == 0 {
        return Ok(Reply::NullArray);
    }
    let range = Range { from, to, direction, count, ..Range::ALL };
    entries::replies(keyspace, &entries::read(keyspace, call.key(), &head, range)?)
}

/// `XSETID key last-id [ENTRIESADDED entries-added] [MAXDELETEDID max-deleted-id]`
pub(super) fn xsetid(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let refuse = |text| Err(Stop::text(text));
    let last = parse(call.arg(2), 0)?;
    let (mut added, mut max_deleted) = (None, None);
    let mut words = call.from(3);
    while let [word, value, rest @ ..] = words {
        if is(word, "entriesadded") {
            arg::int(value)?;
            added = Some(arg::int_at_least(value, 0, "ERR entries_added must be positive")?.unsigned_abs());
        } else if is(word, "maxdeletedid") {
            let id = parse(value, 0)?;
            if last < id {
                return refuse(
                    "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id",
                );
            }
            max_deleted = Some(id).filter(|id| *id != Id::MIN);
        } else {
            return Err(text::SYNTAX);
        }
        words = rest;
    }
    if !words.is_empty() {
        return Err(text::SYNTAX);
    }
    let Some(mut head) = Head::find(keyspace, call.key())? else { return Err(text::NO_SUCH_KEY) };
    if last < head.max_deleted {
        return refuse("ERR The ID specified in XSETID is smaller than current max_deleted_entry_id");
    }
    if entries::last_id(keyspace, call.key(), &head)?.is_some_and(|top| last < top) {
        return refuse("ERR The ID specified in XSETID is smaller than the target stream top item");
    }
    if added.is_some_and(|added| head.len > added) {
        return refuse("ERR The entries_added specified in XSETID is smaller than the target stream length");
    }
    head.last = last;
    head.added = added.unwrap_or(head.added);
    head.max_deleted = max_deleted.unwrap_or(head.max_deleted);
    head.save(keyspace, call.key())?;
    keyspace.notify(Class::Stream, "xsetid", call.key());
    Ok(Reply::OK)
}
