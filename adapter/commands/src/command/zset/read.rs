//! ZCARD, ZSCORE, ZMSCORE, ZCOUNT, ZLEXCOUNT, ZSCAN, ZRANDMEMBER.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::order::{LISTPACK_VALUE, SET_LISTPACK_ENTRIES};
use adapter_api::keyspace::{Direction, Flow, Keyspace, Kind, Meta, Point, ScoreStart, gather};
use bytes::Bytes;

use super::bounds::{LexRange, ScoreRange};
use super::walk::{self, Range};
use crate::command::arg::{is, meta_of};
use crate::command::number::format_f64;
use crate::command::random::{self, SeededRng};
use crate::command::scan::{self, Pager, ScanArgs};
use crate::command::set::picks;
use crate::command::{Call, text};

/// `ZCARD key`
pub(super) fn zcard(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    Ok(Reply::count(meta_of(keyspace, call.key(), Kind::SortedSet)?.map_or(0, |meta| meta.len)))
}

/// `ZSCORE key member`
pub(super) fn zscore(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    Ok(match meta_of(keyspace, call.key(), Kind::SortedSet)? {
        Some(_) => keyspace.zset_score(call.key(), call.arg(2))?.map_or(Reply::Null, Reply::Double),
        None => Reply::Null,
    })
}

/// `ZMSCORE key member [member …]`
pub(super) fn zmscore(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let (key, members) = (call.key(), call.from(2));
    let scores = match meta_of(keyspace, key, Kind::SortedSet)? {
        Some(_) => gather(members.iter().map(|member| keyspace.zset_score(key, member)))?,
        None => vec![None; members.len()],
    };
    Ok(Reply::Array(scores.into_iter().map(|score| score.map_or(Reply::Null, Reply::Double)).collect()))
}

/// `ZCOUNT key min max`
pub(super) fn zcount(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let range = ScoreRange::parse(call.arg(2), call.arg(3))?;
    match meta_of(keyspace, call.key(), Kind::SortedSet)? {
        Some(meta) if range.is_everything() => Ok(Reply::count(meta.len)),
        Some(meta) => Ok(Reply::count(walk::count(keyspace, call.key(), meta.len, &Range::Score(range))?)),
        None => Ok(Reply::Integer(0)),
    }
}

/// `ZLEXCOUNT key min max`
pub(super) fn zlexcount(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let range = LexRange::parse(call.arg(2), call.arg(3))?;
    match meta_of(keyspace, call.key(), Kind::SortedSet)? {
        Some(meta) => Ok(Reply::count(walk::count(keyspace, call.key(), meta.len, &Range::Lex(range))?)),
        None => Ok(Reply::Integer(0)),
    }
}

/// `ZSCAN key cursor [MATCH pattern] [COUNT count] [NOSCORES]`. As in Redis, cursor 0 returns a small sorted set whole
/// and in score order, regardless of `COUNT`. A scan already in progress continues in hash order.
pub(super) fn zscan(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let Some(args) = scan::parse_for_key(keyspace, call, Kind::SortedSet)? else {
        return Ok(scan::empty());
    };
    let is_short = |meta: Meta| meta.len <= SET_LISTPACK_ENTRIES;
    if args.from == Some(Point(0)) && keyspace.meta(call.key())?.is_some_and(is_short) {
        let (mut pager, mut is_small) = (Pager::new(&ScanArgs { count: usize::MAX, ..args }), true);
        keyspace.zset_visit_by_score(
            call.key(),
            ScoreStart::Edge,
            Direction::Forward,
            &mut |member, score| {
                is_small = member.len() <= LISTPACK_VALUE;
                if !is_small {
                    return Flow::Break(());
                }
                pager.offer(keyspace, Point(0), member, |items| {
                    add_scored(items, member, score, args.names_only)
                })
            },
        )?;
        if is_small {
            return Ok(pager.reply());
        }
    }
    page_in_hash_order(keyspace, call.key(), &args)
}

fn add_scored(items: &mut Vec<Reply>, member: &[u8], score: f64, names_only: bool) {
    items.push(Reply::bulk(member));
    if !names_only {
        // Scores are bulk strings here, also in RESP3.
        items.push(Reply::Bulk(Bytes::from(format_f64(score))));
    }
}

pub(in crate::command) fn page_in_hash_order(
    keyspace: &dyn Keyspace,
    key: &[u8],
    args: &ScanArgs<'_>,
) -> Outcome<Reply> {
    let Some(from) = args.from else {
        return Ok(scan::empty());
    };
    let mut pager = Pager::new(args);
    keyspace.zset_visit(key, from, &mut |point, member, score| {
        pager.offer(keyspace, point, member, |items| add_scored(items, member, score, args.names_only))
    })?;
    Ok(pager.reply())
}

/// `ZRANDMEMBER key [count [WITHSCORES]]`
pub(super) fn zrandmember(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let count = match call.args.get(2) {
        Some(count) => Some(picks::parse(count)?),
        None => None,
    };
    let with_scores = match call.from(3) {
        [] => false,
        [option] if is(option, "withscores") => true,
        _ => return Err(text::SYNTAX),
    };
    // Redis would count members and scores in one signed integer.
    if with_scores && count.is_some_and(|count| count.unsigned_abs() > i64::MAX as u64 / 2) {
        return Err(Stop::text("ERR value is out of range"));
    }
    let key = call.key();
    let Some(meta) = meta_of(keyspace, key, Kind::SortedSet)? else {
        return Ok(if count.is_some() { Reply::Array(Vec::new()) } else { Reply::Null });
    };
    let mut chance = SeededRng::new(call.seed);
    let visit = &mut |from, each: &mut random::NameVisitor<'_>| {
        keyspace.zset_visit(key, from, &mut |point, member, _| each(point, member))
    };
    let Some(count) = count else {
        return Ok(Reply::bulk_or_null(random::pick_one(&mut chance, visit)?));
    };
    random::declare_picks(keyspace, meta.len, count.unsigned_abs())?;
    let members = picks::pick(&mut chance, meta.len, count, visit)?;
    if !with_scores {
        return Ok(Reply::bulks(members));
    }
    let scores = gather(members.iter().map(|member| keyspace.zset_score(key, member)))?;
    let scores = scores.into_iter().map(|score| score.map_or(Reply::Null, Reply::Double));
    Ok(Reply::Pairs(members.into_iter().map(Reply::Bulk).zip(scores).collect()))
}
