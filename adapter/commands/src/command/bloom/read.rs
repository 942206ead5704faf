//! The commands that probe or describe a filter.

use adapter_api::error::Outcome;
use adapter_api::keyspace::Keyspace;
use adapter_api::{Reply, Stop};

use super::NOT_FOUND;
use super::chain::{Chain, HASH_64, Layout, Link};
use super::records::Filter;
use crate::command::arg::is;
use crate::command::{Call, text};

/// What Redis adds to the size of the bitmaps, for a filter and for each sub-filter.
const FILTER_OVERHEAD: u64 = 32;
const LINK_OVERHEAD: u64 = 64;

/// `BF.EXISTS key item`
pub(super) fn exists(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    Ok(probe(keyspace, call)?.pop().unwrap_or(Reply::Null))
}

/// `BF.MEXISTS key item [item …]`
pub(super) fn mexists(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    probe(keyspace, call).map(Reply::Array)
}

fn probe(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Vec<Reply>> {
    let filter = match Filter::find(keyspace, call.key()) {
        Ok(Some(filter)) => filter,
        // As in Redis, a key of another type contains nothing.
        Ok(None) | Err(Stop::Error(_)) => return Ok(vec![Reply::Boolean(false); call.from(2).len()]),
        Err(stop) => return Err(stop),
    };
    call.from(2)
        .iter()
        .map(|item| filter.contains(keyspace, filter.chain.hash(item)).map(Reply::Boolean))
        .collect()
}

/// `BF.CARD key`
pub(super) fn card(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    Ok(Reply::count(
        Filter::find(keyspace, call.key())?.map_or(0, |filter| filter.chain.sum(|link| link.items)),
    ))
}

/// `BF.INFO key [field]`
pub(super) fn info(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    if call.args.len() > 3 {
        return Err(text::wrong_arity("bf.info"));
    }
    let chain = Filter::find(keyspace, call.key())?.ok_or(NOT_FOUND)?.chain;
    let links = chain.links.len() as u64;
    let expansion = if chain.is_scaling() { Reply::Integer(chain.expansion.into()) } else { Reply::Null };
    let fields = [
        ("capacity", "Capacity", Reply::count(chain.sum(|link| link.capacity))),
        ("size", "Size", Reply::count(FILTER_OVERHEAD + LINK_OVERHEAD * links + chain.bytes())),
        ("filters", "Number of filters", Reply::count(links)),
        ("items", "Number of items inserted", Reply::count(chain.sum(|link| link.items))),
        ("expansion", "Expansion rate", expansion),
    ];
    let [asked] = call.from(2) else {
        return Ok(Reply::Map(fields.map(|(_, label, value)| (Reply::status(label), value)).into()));
    };
    let Some((_, label, value)) = fields.into_iter().find(|(name, ..)| is(asked, name)) else {
        return valkey_field(&chain, asked).ok_or(Stop::text("Invalid information value"));
    };
    Ok(Reply::ByProtocol(Box::new((
        Reply::Array(vec![value.clone()]),
        Reply::Map(vec![(Reply::status(label), value)]),
    ))))
}

/// The fields of `BF.INFO` that only Valkey has.
fn valkey_field(chain: &Chain, name: &[u8]) -> Option<Reply> {
    let (error, tightening) = match chain.layout {
        Layout::Valkey { error, tightening, .. } => (error, tightening),
        Layout::Redis { .. } => {
            (chain.links.first()?.error * if chain.is_scaling() { 2.0 } else { 1.0 }, 0.5)
        }
    };
    match &name.to_ascii_lowercase()[..] {
        b"error" => Some(Reply::Double(error)),
        b"tightening" if chain.is_scaling() => Some(Reply::Double(tightening)),
        b"maxscaledcapacity" if chain.is_scaling() => Some(Reply::count(chain.max_capacity())),
        _ => None,
    }
}

/// `BF.DEBUG key`
pub(super) fn debug(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let chain = Filter::find(keyspace, call.key())?.ok_or(NOT_FOUND)?.chain;
    let width =
        if matches!(chain.layout, Layout::Redis { options } if options & HASH_64 == 0) { 32 } else { 64 };
    let describe = |Link { bytes, bits, hashes, capacity, items, error, .. }: &Link| {
        let ratio = six_digits(*error);
        format!(
            "bytes:{bytes} bits:{bits} hashes:{hashes} hashwidth:{width} capacity:{capacity} size:{items} ratio:{ratio}"
        )
    };
    let total = format!("size:{}", chain.sum(|link| link.items));
    Ok(Reply::bulks(std::iter::once(total).chain(chain.links.iter().map(describe)).map(Into::into)))
}

/// C's `%g`, for a number below 1.
fn six_digits(number: f64) -> String {
    let rounded: f64 = format!("{number:.5e}").parse().unwrap_or(number);
    match format!("{rounded:e}").split_once("e-") {
        Some((digits, exponent)) if rounded < 1e-4 => format!("{digits}e-{exponent:0>2}"),
        _ => rounded.to_string(),
    }
}
