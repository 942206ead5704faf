//! HLEN, HGETALL, HKEYS, HVALS, HSCAN and HRANDFIELD.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Flow, Keyspace, Kind, gather};

use crate::command::arg::{int, is, meta_of};
use crate::command::random::{self, SeededRng};
use crate::command::scan::{self, Pager};
use crate::command::{Call, meter, text};

/// `HLEN key`
pub(super) fn hlen(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    match meta_of(keyspace, call.key(), Kind::Hash)? {
        Some(_) => keyspace.hash_len(call.key()).map(Reply::count),
        None => Ok(Reply::Integer(0)),
    }
}

/// `HGETALL key`
pub(super) fn hgetall(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    all(keyspace, call, |field, value| (Reply::bulk(field), Reply::bulk(value))).map(Reply::Map)
}

/// `HKEYS key`
pub(super) fn hkeys(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let name = |field: &[u8], value: &[u8]| {
        meter::release(keyspace, value.len());
        Reply::bulk(field)
    };
    all(keyspace, call, name).map(Reply::Array)
}

/// `HVALS key`
pub(super) fn hvals(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let value = |field: &[u8], value: &[u8]| {
        meter::discard(keyspace, field.len());
        Reply::bulk(value)
    };
    all(keyspace, call, value).map(Reply::Array)
}

/// Maps every field and value through `make`. A missing key yields an empty vector.
fn all<T>(keyspace: &dyn Keyspace, call: &Call<'_>, make: impl Fn(&[u8], &[u8]) -> T) -> Outcome<Vec<T>> {
    let mut found = Vec::new();
    if meta_of(keyspace, call.key(), Kind::Hash)?.is_some() {
        keyspace.hash_visit_all(call.key(), &mut |field, value, _| {
            found.push(make(field, value));
            Flow::Continue(())
        })?;
    }
    Ok(found)
}

/// `HSCAN key cursor [MATCH pattern] [COUNT count] [NOVALUES]`
pub(super) fn hscan(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let Some(args) = scan::parse_for_key(keyspace, call, Kind::Hash)? else { return Ok(scan::empty()) };
    let Some(from) = args.from else { return Ok(scan::empty()) };
    let mut pager = Pager::new(&args);
    let mut offer = |point, field: &[u8], value: &[u8]| {
        let mut is_kept = false;
        let flow = pager.offer(keyspace, point, field, |items| {
            items.push(Reply::bulk(field));
            is_kept = !args.names_only;
            items.extend(is_kept.then(|| Reply::bulk(value)));
        });
        if !is_kept {
            meter::discard(keyspace, value.len());
        }
        flow
    };
    if scan::is_whole(keyspace, call.key(), from)? {
        keyspace.hash_visit_all(call.key(), &mut |field, value, _| offer(from, field, value))?;
    } else {
        keyspace.hash_visit(call.key(), from, &mut offer)?;
    }
    Ok(pager.reply())
}

/// `HRANDFIELD key [count [WITHVALUES]]`: a negative count picks with repeats.
pub(super) fn hrandfield(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let key = call.key();
    let chance = &mut SeededRng::new(call.seed);
    let visit: &mut random::Visit<'_> = &mut |from, each| {
        keyspace.hash_visit(key, from, &mut |point, field, value| {
            meter::discard(keyspace, value.len());
            each(point, field)
        })
    };
    let Some((count, with_values)) = parse_count(call.from(2))? else {
        let field = match meta_of(keyspace, key, Kind::Hash)? {
            Some(_) => random::pick_one(chance, visit)?,
            None => None,
        };
        return Ok(Reply::bulk_or_null(field));
    };
    if meta_of(keyspace, key, Kind::Hash)?.is_none() {
        return Ok(Reply::Array(Vec::new()));
    }
    let len = keyspace.hash_len(key)?;
    let wanted = count.unsigned_abs();
    random::declare_picks(keyspace, len, wanted)?;
    let fields = if count < 0 {
        random::pick_with_repeats(chance, len, wanted, visit)?
    } else {
        random::pick_distinct(chance, len, wanted, visit)?
    };
    if !with_values {
        return Ok(Reply::bulks(fields));
    }
    let values = gather(fields.iter().map(|field| keyspace.hash_get(key, field)))?;
    let pairs = fields.into_iter().zip(values);
    Ok(Reply::Pairs(pairs.map(|(field, value)| (Reply::Bulk(field), Reply::bulk_or_null(value))).collect()))
}

/// Parses HRANDFIELD's count and `WITHVALUES` flag. Returns `None` without a count.
fn parse_count(args: &[&[u8]]) -> Outcome<Option<(i64, bool)>> {
    let Some((count, options)) = args.split_first() else { return Ok(None) };
    let count = int(count)?;
    if count == i64::MIN {
        return Err(Stop::say(format!(
            "ERR value is out of range, value must between {} and {}",
            -i64::MAX,
            i64::MAX
        )));
    }
    match options {
        [] => Ok(Some((count, false))),
        [option] if is(option, "withvalues") => {
            if count.abs() > i64::MAX / 2 {
                return Err(Stop::text("ERR value is out of range"));
            }
            Ok(Some((count, true)))
        }
        _ => Err(text::SYNTAX),
    }
}
