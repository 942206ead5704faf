//! SPOP, SRANDMEMBER, SSCAN.

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::keyspace::{Keyspace, KeyspaceMut, Kind};

use super::members::smembers;
use super::picks;
use crate::command::arg::{self, meta_of};
use crate::command::random::{self, SeededRng};
use crate::command::scan::{self, Pager};
use crate::command::{Call, legacy, text};

/// `SPOP key [count]`
pub(super) fn spop(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let count = match call.from(2) {
        [] => None,
        [count] => Some(arg::int_at_least(count, 0, "ERR value is out of range, must be positive")? as u64),
        _ => return Err(text::SYNTAX),
    };
    let key = call.key();
    let Some(meta) = meta_of(keyspace, key, Kind::Set)? else {
        return Ok(if count.is_some() { Reply::Set(Vec::new()) } else { Reply::Null });
    };
    let mut chance = SeededRng::new(call.seed);
    let Some(count) = count else {
        let member = random::pick_one(&mut chance, &mut |from, each| keyspace.set_visit(key, from, each))?;
        if let Some(member) = &member {
            keyspace.set_remove(key, member)?;
        }
        return Ok(Reply::bulk_or_null(member));
    };
    if count >= meta.len {
        let all = smembers(keyspace, call)?;
        keyspace.remove(key)?;
        return Ok(all);
    }
    let visit: &mut random::Visit<'_> = &mut |from, each| keyspace.set_visit(key, from, each);
    let members = if legacy::clustered_pops::applies(keyspace, meta.len, count) {
        legacy::clustered_pops::pop(keyspace, &mut chance, meta.len, count, visit)?
    } else {
        random::declare_picks(keyspace, meta.len, count)?;
        random::pick_distinct(&mut chance, meta.len, count, visit)?
    };
    keyspace.set_remove_all(key, &members)?;
    Ok(Reply::Set(members.into_iter().map(Reply::Bulk).collect()))
}

/// `SRANDMEMBER key [count]`
pub(super) fn srandmember(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let count = match call.from(2) {
        [] => None,
        [count] => Some(picks::parse(count)?),
        _ => return Err(text::SYNTAX),
    };
    let key = call.key();
    let Some(meta) = meta_of(keyspace, key, Kind::Set)? else {
        return Ok(if count.is_some() { Reply::Array(Vec::new()) } else { Reply::Null });
    };
    let mut chance = SeededRng::new(call.seed);
    let visit = &mut |from, each: &mut random::NameVisitor<'_>| keyspace.set_visit(key, from, each);
    random::declare_picks(keyspace, meta.len, count.map_or(1, i64::unsigned_abs))?;
    match count {
        None => Ok(Reply::bulk_or_null(random::pick_one(&mut chance, visit)?)),
        Some(count) => Ok(Reply::bulks(picks::pick(&mut chance, meta.len, count, visit)?)),
    }
}

/// `SSCAN key cursor [MATCH pattern] [COUNT count]`
pub(super) fn sscan(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let Some(args) = scan::parse_for_key(keyspace, call, Kind::Set)? else {
        return Ok(scan::empty());
    };
    let Some(from) = args.from else {
        return Ok(scan::empty());
    };
    let mut pager = Pager::new(&args);
    let mut offer =
        |point, member: &[u8]| pager.offer(keyspace, point, member, |items| items.push(Reply::bulk(member)));
    if scan::is_whole(keyspace, call.key(), from)? {
        keyspace.set_visit_all(call.key(), &mut |member| offer(from, member))?;
    } else {
        keyspace.set_visit(call.key(), from, &mut offer)?;
    }
    Ok(pager.reply())
}
