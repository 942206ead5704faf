//! The reads that do not search.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Direction, Flow, Keyspace, Kind};

use super::math::Quantized;
use super::records::{FIRST_ELEMENT, PAST_ELEMENTS, element_name};
use super::{Element, Quantization, VectorSet};
use crate::command::arg::{is, meta_of, parse_i64};
use crate::command::random::{self, SeededRng, Visit};
use crate::command::{Call, text};

/// `VCARD key`
pub(super) fn vcard(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    Ok(Reply::count(meta_of(keyspace, call.key(), Kind::VectorSet)?.map_or(0, |meta| meta.len)))
}

/// `VDIM key`
pub(super) fn vdim(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let set = VectorSet::find(keyspace, call.key())?.ok_or(Stop::text("ERR key does not exist"))?;
    Ok(Reply::count(set.layout.dimension.into()))
}

/// `VINFO key`. There is no graph, so its fields are 0.
pub(super) fn vinfo(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let Some(set) = VectorSet::find(keyspace, call.key())? else { return Ok(Reply::NullArray) };
    let numbers = [
        ("hnsw-m", set.layout.links.into()),
        ("vector-dim", set.layout.dimension.into()),
        ("projection-input-dim", set.layout.input_dimension.into()),
        ("size", set.len),
        ("max-level", 0),
        ("attributes-count", set.with_attributes),
        ("vset-uid", 0),
        ("hnsw-max-node-uid", 0),
    ];
    let mut fields = vec![(Reply::status("quant-type"), Reply::status(set.layout.quantization.name()))];
    fields.extend(numbers.map(|(name, number)| (Reply::status(name), Reply::count(number))));
    Ok(Reply::Map(fields))
}

/// Calls `read` with the element that is the call's second argument, if it exists.
pub(super) fn with_element<T>(
    keyspace: &dyn Keyspace,
    call: &Call<'_>,
    read: impl FnOnce(&VectorSet<'_>, Element<'_>) -> T,
) -> Outcome<Option<T>> {
    let Some(set) = VectorSet::find(keyspace, call.key())? else { return Ok(None) };
    let Some(stored) = set.get(keyspace, call.arg(2))? else { return Ok(None) };
    Ok(Some(read(&set, Element::decode(call.arg(2), &stored)?)))
}

/// `VISMEMBER key element`
pub(super) fn vismember(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    Ok(Reply::Boolean(with_element(keyspace, call, |_, _| ())?.is_some()))
}

/// `VGETATTR key element`
pub(super) fn vgetattr(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    Ok(with_element(keyspace, call, |_, element| attributes_reply(element.attributes))?
        .unwrap_or(Reply::Null))
}

pub(super) fn attributes_reply(attributes: &[u8]) -> Reply {
    if attributes.is_empty() { Reply::Null } else { Reply::bulk(attributes) }
}

/// `VEMB key element [RAW]`
pub(super) fn vemb(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    if !call.from(3).iter().all(|option| is(option, "raw")) {
        return Err(Stop::text("ERR invalid option"));
    }
    let double = |number: f32| Reply::Double(number.into());
    let parts = with_element(keyspace, call, |set, element| {
        if call.from(3).is_empty() {
            return element.vector().into_iter().map(double).collect();
        }
        let quantization = set.layout.quantization;
        let Quantized { bytes, norm, range } = Quantized::of(&element.vector(), quantization);
        let mut parts = vec![Reply::status(quantization.name()), Reply::Bulk(bytes.into()), double(norm)];
        parts.extend((quantization == Quantization::Int8).then(|| double(range)));
        parts
    })?;
    Ok(parts.map_or(Reply::Null, Reply::Array))
}

/// `VRANGE key start end [count]`
pub(super) fn vrange(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let count = match call.from(4) {
        [] => -1,
        [count] => parse_i64(count).ok_or(Stop::text("ERR invalid COUNT value"))?,
        _ => return Err(text::wrong_arity("vrange")),
    };
    let count = usize::try_from(count).unwrap_or(usize::MAX);
    let from = bound(call.arg(2), b'(').ok_or(Stop::text("ERR invalid start range format"))?;
    let to = bound(call.arg(3), b'[').ok_or(Stop::text("ERR invalid end range format"))?;
    if call.arg(2) == b"+" || call.arg(3) == b"-" {
        return Err(Stop::text("ERR '-' can only be used as first argument, '+' only as second"));
    }
    let mut names = Vec::new();
    if meta_of(keyspace, call.key(), Kind::VectorSet)?.is_some() && count > 0 && from < to {
        keyspace.stream_visit(call.key(), &from, &to, Direction::Forward, &mut |name, _| {
            names.push(Reply::bulk(&name[1..]));
            if names.len() < count { Flow::Continue(()) } else { Flow::Break(()) }
        })?;
    }
    Ok(Reply::Array(names))
}

/// The record name for one end of a range. With the bracket `after`, it lies just after the element.
fn bound(text: &[u8], after: u8) -> Option<Vec<u8>> {
    match text {
        b"-" => Some(FIRST_ELEMENT.to_vec()),
        b"+" => Some(PAST_ELEMENTS.to_vec()),
        [bracket @ (b'[' | b'('), name @ ..] => {
            Some(element_name(name).into_iter().chain((*bracket == after).then_some(0)).collect())
        }
        _ => None,
    }
}

/// `VRANDMEMBER key [count]`
pub(super) fn vrandmember(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let count = match call.from(2) {
        [] => None,
        [count] => Some(parse_i64(count).ok_or(Stop::text("ERR COUNT value is not an integer"))?),
        _ => return Err(text::wrong_arity("vrandmember")),
    };
    let Some(set) = VectorSet::find(keyspace, call.key())? else {
        return Ok(count.map_or(Reply::Null, |_| Reply::Array(Vec::new())));
    };
    let rng = &mut SeededRng::new(call.seed);
    let visit: &mut Visit<'_> = &mut |from, each| set.visit_names(keyspace, from, each);
    random::declare_picks(keyspace, set.len, count.map_or(1, i64::unsigned_abs))?;
    let picked = match count {
        None => return random::pick_one(rng, visit).map(Reply::bulk_or_null),
        Some(count @ 0..) => random::pick_distinct(rng, set.len, count.unsigned_abs(), visit)?,
        Some(count) => random::pick_with_repeats(rng, set.len, count.unsigned_abs(), visit)?,
    };
    Ok(Reply::Array(picked.into_iter().map(Reply::Bulk).collect()))
}
