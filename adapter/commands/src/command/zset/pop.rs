//! ZPOPMIN, ZPOPMAX, ZMPOP.

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::events::Class;
use adapter_api::keyspace::{Direction, KeyspaceMut, Kind, gather};

use super::walk::collect_ranks;
use super::{Scored, remove_members, with_scores};
use crate::command::arg::{self, is, meta_of};
use crate::command::mpop::{self, MultiPop};
use crate::command::{Call, text};

/// `ZPOPMIN key [count]`
pub(super) fn zpopmin(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    pop(keyspace, call, Direction::Forward)
}

/// `ZPOPMAX key [count]`
pub(super) fn zpopmax(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    pop(keyspace, call, Direction::Backward)
}

fn pop(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, end: Direction) -> Outcome<Reply> {
    let count = match call.from(2) {
        [] => None,
        [count] => Some(arg::int_at_least(count, 0, "ERR value is out of range, must be positive")? as u64),
        _ => return Err(text::SYNTAX),
    };
    let popped = match meta_of(keyspace, call.key(), Kind::SortedSet)? {
        Some(meta) => take(keyspace, call.key(), meta.len, end, count.unwrap_or(1))?,
        None => Vec::new(),
    };
    if count.is_some() {
        return Ok(with_scores(popped));
    }
    // Without a count the member and its score are one flat list, also in RESP3.
    let flat = popped.into_iter().flat_map(|(member, score)| [Reply::Bulk(member), Reply::Double(score)]);
    Ok(Reply::Array(flat.collect()))
}

/// `ZMPOP numkeys key [key …] MIN|MAX [COUNT count]`
pub(in crate::command) fn zmpop(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let pop = mpop::parse(call.from(1), parse_end)?;
    let Some((key, popped)) = pop_first_present(keyspace, pop)? else { return Ok(Reply::NullArray) };
    // Pairs are nested here, also in RESP2.
    let pairs = popped
        .into_iter()
        .map(|(member, score)| Reply::Array(vec![Reply::Bulk(member), Reply::Double(score)]));
    Ok(Reply::Array(vec![Reply::bulk(key), Reply::Array(pairs.collect())]))
}

/// The end that `MIN` or `MAX` means.
pub(in crate::command) fn parse_end(word: &[u8]) -> Option<Direction> {
    match word {
        word if is(word, "min") => Some(Direction::Forward),
        word if is(word, "max") => Some(Direction::Backward),
        _ => None,
    }
}

/// Pops from the first key that exists; `None` if no key does.
pub(in crate::command) fn pop_first_present<'a>(
    keyspace: &mut dyn KeyspaceMut,
    MultiPop { keys, end, count }: MultiPop<'a, Direction>,
) -> Outcome<Option<(&'a [u8], Vec<Scored>)>> {
    let metas = gather(keys.iter().map(|key| keyspace.meta(key)))?;
    let Some((key, meta)) = mpop::first_present(keys, &metas, Kind::SortedSet)? else { return Ok(None) };
    let popped = take(keyspace, key, meta.len, end, count)?;
    let event = if end == Direction::Forward { "zpopmin" } else { "zpopmax" };
    keyspace.notify_of_change(Class::SortedSet, event, key);
    Ok(Some((key, popped)))
}

/// Pops up to `count` members from a sorted set of size `len`. `Forward` pops the lowest scores.
fn take(
    keyspace: &mut dyn KeyspaceMut,
    key: &[u8],
    len: u64,
    end: Direction,
    count: u64,
) -> Outcome<Vec<Scored>> {
    if count == 0 {
        return Ok(Vec::new());
    }
    let popped = collect_ranks(keyspace, key, len, 0, count.min(len), end)?;
    remove_members(keyspace, key, len, &popped)?;
    Ok(popped)
}
