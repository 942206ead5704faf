//! SORT and SORT_RO: read the elements, look up the `BY` weights, sort, apply `LIMIT`, and look up the `GET` patterns.
//!
//! The whole collection is held in memory, except with `BY nosort`, which holds only the `LIMIT` range.

mod number;
mod options;
mod pattern;

use std::cmp::Ordering;
use std::ops::Range;

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::events::Class;
use adapter_api::keyspace::{
    Direction, End, Flow, Keyspace, KeyspaceMut, Kind, Meta, Point, ScoreStart, gather,
};
use adapter_api::usage::Charge;
use bytes::Bytes;
pub(super) use options::find_keys;

use self::options::Options;
use self::pattern::Pattern;
use crate::command::{Call, meter, store, text};

const NOT_A_SCORE: Stop = Stop::text("ERR One or more scores can't be converted into double");

/// `SORT key [BY pattern] [LIMIT offset count] [GET pattern ...] [ASC | DESC] [ALPHA] [STORE destination]`
pub(super) fn sort(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    run(keyspace, call, Options::parse(call.from(2), true)?)
}

/// For each pattern among valid options that names keys: its option, and the text before its `*`.
pub(in crate::command) fn sort_prefixes<'a>(options: &[&'a [u8]]) -> Vec<(&'static str, &'a [u8])> {
    let Ok(Options { by, get, .. }) = Options::parse(options, true) else { return Vec::new() };
    let patterns = by.into_iter().map(|by| ("BY", by)).chain(get.into_iter().map(|get| ("GET", get)));
    let prefix = |(option, pattern)| match pattern {
        Pattern::Key { before, .. } => Some((option, before)),
        Pattern::Element | Pattern::Fixed => None,
    };
    patterns.filter_map(prefix).collect()
}

/// SORT as a script calls it: the result must not depend on the order of a set in memory.
pub(in crate::command) fn sort_for_script(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    run(keyspace, call, Options { has_fixed_order: true, ..Options::parse(call.from(2), true)? })
}

fn run(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, options: Options<'_>) -> Outcome<Reply> {
    let rows = rows(keyspace, call.key(), &options)?;
    let Some(destination) = options.store else { return Ok(reply(rows)) };
    store::replace(keyspace, destination, (Class::List, "sortstore"), &rows, |keyspace, value| {
        keyspace.list_push(destination, End::Tail, value.as_deref().unwrap_or_default())
    })
}

/// `SORT_RO key [BY pattern] [LIMIT offset count] [GET pattern ...] [ASC | DESC] [ALPHA]`
pub(super) fn sort_ro(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let options = Options::parse(call.from(2), false)?;
    rows(keyspace, call.key(), &options).map(reply)
}

/// SORT_RO as a script calls it.
pub(in crate::command) fn sort_ro_for_script(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let options = Options { has_fixed_order: true, ..Options::parse(call.from(2), false)? };
    rows(keyspace, call.key(), &options).map(reply)
}

fn reply(rows: Vec<Option<Bytes>>) -> Reply {
    Reply::Array(rows.into_iter().map(Reply::bulk_or_null).collect())
}

/// The values that SORT returns or stores, in order.
fn rows(keyspace: &dyn Keyspace, key: &[u8], options: &Options<'_>) -> Outcome<Vec<Option<Bytes>>> {
    let metas = gather([Some(key), options.store].into_iter().flatten().map(|key| keyspace.meta(key)))?;
    let Some(meta) = metas[0] else { return Ok(Vec::new()) };
    if matches!(
        meta.kind,
        Kind::String
            | Kind::Hash
            | Kind::Stream
            | Kind::Json
            | Kind::VectorSet
            | Kind::RedisBloom
            | Kind::ValkeyBloom
    ) {
        return Err(text::WRONG_TYPE);
    }
    // Stored and script results must be deterministic, so Redis sorts a set even with `BY nosort`.
    let is_fixed = options.has_fixed_order || options.store.is_some();
    let settle = meta.kind == Kind::Set && options.keeps_order() && is_fixed;
    let elements = if options.keeps_order() && !settle {
        in_stored_order(keyspace, key, &meta, options)?
    } else {
        let mut elements = all_elements(keyspace, key, meta.kind)?;
        if settle {
            sort_by(&mut elements, options.descending, |a, b| a.cmp(b));
        } else {
            elements = sorted(keyspace, elements, options)?;
        }
        let kept = window(options, elements.len() as u64);
        elements.drain(kept.start as usize..kept.end as usize).collect()
    };
    if options.get.is_empty() {
        return Ok(elements.into_iter().map(Some).collect());
    }
    keyspace.charge(Charge::Hold((elements.len() * options.get.len()) as u64 * meter::VALUE_OVERHEAD))?;
    let lookups = elements.iter().flat_map(|element| options.get.iter().map(move |get| (element, get)));
    gather(lookups.map(|(element, get)| get.lookup(keyspace, element)))
}

/// The index range that `LIMIT` selects from `len` elements.
fn window(options: &Options<'_>, len: u64) -> Range<u64> {
    let start = u64::try_from(options.offset).unwrap_or(0).min(len);
    let end = u64::try_from(options.count).map_or(len, |count| start.saturating_add(count).min(len));
    start..end
}

/// `BY nosort`: reads the `LIMIT` range of a list by index, of a sorted set by score, or of a set in iteration order
/// (ignoring `DESC`).
fn in_stored_order(
    keyspace: &dyn Keyspace,
    key: &[u8],
    meta: &Meta,
    options: &Options<'_>,
) -> Outcome<Vec<Bytes>> {
    let kept = window(options, meta.len);
    let mut elements = Vec::new();
    let mut index = 0;
    let mut take = |element: &[u8]| {
        if index >= kept.end {
            return Flow::Break(());
        }
        if index >= kept.start {
            elements.push(Bytes::copy_from_slice(element));
        }
        index += 1;
        if index < kept.end { Flow::Continue(()) } else { Flow::Break(()) }
    };
    if kept.is_empty() {
        return Ok(Vec::new());
    }
    let direction = if options.descending { Direction::Backward } else { Direction::Forward };
    match meta.kind {
        Kind::List => return list_window(keyspace, key, meta.len, kept, direction),
        Kind::SortedSet => {
            keyspace.zset_visit_by_score(key, ScoreStart::Edge, direction, &mut |member, _| take(member))?
        }
        _ => keyspace.set_visit_all(key, &mut take)?,
    }
    Ok(elements)
}

/// Reads only the range `kept` of a list, indexed from the end at which `direction` starts.
fn list_window(
    keyspace: &dyn Keyspace,
    key: &[u8],
    len: u64,
    kept: Range<u64>,
    direction: Direction,
) -> Outcome<Vec<Bytes>> {
    let from = match direction {
        Direction::Forward => kept.start,
        Direction::Backward => len - 1 - kept.start,
    };
    let wanted = kept.end - kept.start;
    let mut elements = Vec::new();
    keyspace.list_visit(key, from, direction, &mut |_, element| {
        elements.push(Bytes::copy_from_slice(element));
        if (elements.len() as u64) < wanted { Flow::Continue(()) } else { Flow::Break(()) }
    })?;
    Ok(elements)
}

fn all_elements(keyspace: &dyn Keyspace, key: &[u8], kind: Kind) -> Outcome<Vec<Bytes>> {
    let mut elements = Vec::new();
    let mut take = |element: &[u8]| {
        elements.push(Bytes::copy_from_slice(element));
        Flow::Continue(())
    };
    match kind {
        Kind::List => keyspace.list_visit(key, 0, Direction::Forward, &mut |_, element| take(element))?,
        Kind::SortedSet => keyspace.zset_visit(key, Point(0), &mut |_, member, _| take(member))?,
        _ => keyspace.set_visit_all(key, &mut take)?,
    }
    Ok(elements)
}

/// Sorts by the `BY` weights or by the elements themselves. Numeric ties are broken by comparing the elements' bytes;
/// an `ALPHA` sort is stable.
fn sorted(keyspace: &dyn Keyspace, elements: Vec<Bytes>, options: &Options<'_>) -> Outcome<Vec<Bytes>> {
    keyspace.charge(Charge::Hold(elements.len() as u64 * meter::VALUE_OVERHEAD))?;
    let weights = match &options.by {
        Some(by) => gather(elements.iter().map(|element| by.lookup(keyspace, element)))?,
        None => elements.iter().cloned().map(Some).collect(),
    };
    if options.alpha {
        let mut rows: Vec<_> = weights.into_iter().zip(elements).collect();
        sort_by(&mut rows, options.descending, |a, b| a.0.cmp(&b.0));
        return Ok(rows.into_iter().map(|(_, element)| element).collect());
    }
    let mut rows = Vec::with_capacity(elements.len());
    for (weight, element) in weights.into_iter().zip(elements) {
        let number = weight.map_or(Some(0.0), |text| number::parse(&text)).ok_or(NOT_A_SCORE)?;
        rows.push((number, element));
    }
    sort_by(&mut rows, options.descending, |a, b| {
        // No number is NaN; the two zeros are equal.
        a.0.partial_cmp(&b.0).unwrap_or(Ordering::Equal).then_with(|| a.1.cmp(&b.1))
    });
    Ok(rows.into_iter().map(|(_, element)| element).collect())
}

fn sort_by<T>(rows: &mut [T], descending: bool, compare: impl Fn(&T, &T) -> Ordering) {
    if descending {
        rows.sort_by(|a, b| compare(b, a));
    } else {
        rows.sort_by(compare);
    }
}
