//! MGET, MSET, MSETNX, MSETEX.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::events::Class;
use adapter_api::keyspace::{Keyspace, KeyspaceMut, Kind, gather, gather_keys};

use super::get_set::notify_set;
use super::options::SetOptions;
use crate::command::arg::parse_i64;
use crate::command::{Call, text};

/// `MGET key [key …]`: null for a key that is missing or not a string.
pub(super) fn mget(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let read = |key: &[u8]| match keyspace.meta(key)? {
        Some(meta) if meta.kind == Kind::String => keyspace.string(key),
        _ => Ok(None),
    };
    let values = gather_keys(keyspace, call.from(1), read)?;
    Ok(Reply::Array(values.into_iter().map(Reply::bulk_or_null).collect()))
}

/// `MSET key value [key value …]`
pub(super) fn mset(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    put_all(keyspace, pairs(call, "mset")?)?;
    Ok(Reply::OK)
}

/// `MSETNX key value [key value …]`
pub(super) fn msetnx(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let pairs = pairs(call, "msetnx")?;
    let found = gather(pairs.as_chunks::<2>().0.iter().map(|pair| keyspace.meta(pair[0])))?;
    if found.iter().any(Option::is_some) {
        return Ok(Reply::Integer(0));
    }
    put_all(keyspace, pairs)?;
    Ok(Reply::Integer(1))
}

/// `MSETEX numkeys key value [key value …] [NX | XX] [EX seconds | PX milliseconds | EXAT … | PXAT … | KEEPTTL]`
pub(super) fn msetex(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let count = parse_i64(call.arg(1)).filter(|count| (1..=i32::MAX.into()).contains(count));
    let count = count.ok_or(Stop::text("ERR invalid numkeys value"))? as usize;
    let split = call.from(2).split_at_checked(2 * count);
    let (pairs, options) = split.ok_or(Stop::text("ERR wrong number of key-value pairs"))?;
    let options = SetOptions::parse(options, false)?;
    if options.get {
        return Err(text::SYNTAX);
    }
    let deadline = options.expiry.map(|expiry| expiry.deadline(&*keyspace, "msetex")).transpose()?;
    let meta_of = |pair: &[&[u8]; 2]| if options.reads_key() { keyspace.meta(pair[0]) } else { Ok(None) };
    let metas = gather(pairs.as_chunks::<2>().0.iter().map(meta_of))?;
    if !metas.iter().all(|meta| options.allows(*meta)) {
        return Ok(Reply::Integer(0));
    }
    for (pair, meta) in pairs.as_chunks::<2>().0.iter().zip(metas) {
        keyspace.string_put(pair[0], pair[1], deadline.or(options.kept_deadline(meta)))?;
        notify_set(keyspace, pair[0], deadline.is_some());
    }
    Ok(Reply::Integer(1))
}

fn pairs<'a>(call: &Call<'a>, command: &str) -> Outcome<&'a [&'a [u8]]> {
    let pairs = call.from(1);
    if pairs.len().is_multiple_of(2) { Ok(pairs) } else { Err(text::wrong_arity(command)) }
}

fn put_all(keyspace: &mut dyn KeyspaceMut, pairs: &[&[u8]]) -> Outcome<()> {
    for pair in pairs.as_chunks::<2>().0 {
        keyspace.string_put(pair[0], pair[1], None)?;
        keyspace.notify(Class::String, "set", pair[0]);
    }
    Ok(())
}
