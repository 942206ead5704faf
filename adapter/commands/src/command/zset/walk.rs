//! Walking a range of a sorted set: by rank, by score or by member, in either direction.

use std::ops;

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, Flow, Keyspace, ScoreStart, gather};
use bytes::Bytes;

use super::Scored;
use super::bounds::{LexBound, LexRange, ScoreRange};
use crate::command::arg::index_range;
use crate::command::meter;

/// Up to this many members are skipped by iterating. Larger offsets use the rank index.
const MAX_LINEAR_SKIP: u64 = 16;

/// A selection of a sorted set's members.
#[derive(Clone, Copy, Debug)]
pub(super) enum Range<'a> {
    /// From one index to another, negative ones from the end; index 0 is where the walk starts.
    Rank(i64, i64),
    /// By score.
    Score(ScoreRange),
    /// By member.
    Lex(LexRange<'a>),
}

impl Range<'_> {
    /// Whether the bounds alone show that the range covers a whole sorted set of size `len`.
    pub(super) fn is_everything(&self, len: u64) -> bool {
        match self {
            Self::Rank(start, stop) => index_range(*start, *stop, len) == Some((0, len)),
            Self::Score(range) => range.is_everything(),
            Self::Lex(range) => (range.min, range.max) == (LexBound::Lowest, LexBound::Highest),
        }
    }
}

/// A part of a range: `LIMIT offset count`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limit {
    /// Members to skip.
    pub(super) skip: u64,
    /// Members to take.
    pub(super) take: u64,
}

impl Limit {
    /// The whole range.
    pub(super) const ALL: Self = Self { skip: 0, take: u64::MAX };

    /// Redis's reading of `LIMIT`: a negative count takes all, a negative offset none.
    pub(super) fn new(offset: i64, count: i64) -> Self {
        match u64::try_from(offset) {
            Ok(skip) => Self { skip, take: u64::try_from(count).unwrap_or(u64::MAX) },
            Err(_) => Self { skip: 0, take: 0 },
        }
    }
}

/// The members in a range of the sorted set `key`, whose size is `len`.
pub(super) fn collect(
    keyspace: &dyn Keyspace,
    key: &[u8],
    len: u64,
    range: &Range<'_>,
    direction: Direction,
    limit: Limit,
) -> Outcome<Vec<Scored>> {
    let mut members = Vec::new();
    if limit.skip > MAX_LINEAR_SKIP
        && let Some(ranks) = ranks_of(keyspace, key, len, range)?
    {
        let first = if direction == Direction::Forward { ranks.start } else { len - ranks.end };
        let past_end = first + (ranks.end - ranks.start);
        let start = first.saturating_add(limit.skip).min(past_end);
        let end = start.saturating_add(limit.take).min(past_end);
        return if start < end {
            collect_ranks(keyspace, key, len, start, end, direction)
        } else {
            Ok(members)
        };
    }
    let take = &mut |member: &[u8], score: f64| members.push((Bytes::copy_from_slice(member), score));
    match range {
        Range::Rank(start, stop) => {
            let Some((start, end)) = index_range(*start, *stop, len) else { return Ok(members) };
            return collect_ranks(keyspace, key, len, start, end, direction);
        }
        Range::Score(range) => visit_scores(keyspace, key, range, direction, limit, take)?,
        Range::Lex(range) => visit_lex(keyspace, key, range, direction, limit, take)?,
    }
    Ok(members)
}

/// How many members are in a range of scores or members.
pub(super) fn count(keyspace: &dyn Keyspace, key: &[u8], len: u64, range: &Range<'_>) -> Outcome<u64> {
    if let Some(ranks) = ranks_of(keyspace, key, len, range)? {
        return Ok(ranks.end - ranks.start);
    }
    let mut count = 0;
    let take = &mut |member: &[u8], _: f64| {
        meter::discard(keyspace, member.len());
        count += 1;
    };
    match range {
        Range::Rank(..) => {}
        Range::Score(range) => visit_scores(keyspace, key, range, Direction::Forward, Limit::ALL, take)?,
        Range::Lex(range) => visit_lex(keyspace, key, range, Direction::Forward, Limit::ALL, take)?,
    }
    Ok(count)
}

/// The ascending ranks of a range of scores or members; none where it has to be walked instead.
fn ranks_of(
    keyspace: &dyn Keyspace,
    key: &[u8],
    len: u64,
    range: &Range<'_>,
) -> Outcome<Option<ops::Range<u64>>> {
    if !keyspace.zset_is_ranked(key)? {
        return Ok(None);
    }
    let (start, end) = match range {
        Range::Rank(..) => return Ok(None),
        Range::Score(range) if range.is_empty() => (0, 0),
        Range::Score(range) => {
            // Adding zero turns -0.0 into 0.0.
            let above = (range.max < f64::INFINITY).then(|| (range.max + 0.0).next_up());
            let end = above.map_or(Ok(len), |above| keyspace.zset_rank(key, above, b""))?;
            (keyspace.zset_rank(key, range.min, b"")?, end)
        }
        Range::Lex(range) => {
            let ends =
                edge(keyspace, key, Direction::Forward)?.zip(edge(keyspace, key, Direction::Backward)?);
            // Members sort by their bytes only among equal scores.
            let Some(((_, score), _)) = ends.filter(|(first, last)| first.1 == last.1) else {
                return Ok(None);
            };
            let rank = |bound: LexBound<'_>, is_max: bool| match (bound, is_max) {
                (LexBound::Lowest, _) => Ok(0),
                (LexBound::Highest, _) => Ok(len),
                (LexBound::Closed(member), false) | (LexBound::Open(member), true) => {
                    keyspace.zset_rank(key, score, member)
                }
                (LexBound::Closed(member) | LexBound::Open(member), _) => {
                    keyspace.zset_rank(key, score, &[member, b"\0"].concat())
                }
            };
            (rank(range.min, false)?, rank(range.max, true)?)
        }
    };
    Ok(Some(start..end.max(start)))
}

/// The members at the ranks `start..end`, counted from where `direction` starts. Reached from the nearer end, or by rank.
pub(super) fn collect_ranks(
    keyspace: &dyn Keyspace,
    key: &[u8],
    len: u64,
    start: u64,
    end: u64,
    direction: Direction,
) -> Outcome<Vec<Scored>> {
    let (far, wanted) = (len - end, end - start);
    let turned = far < start;
    let walked = if turned { opposite(direction) } else { direction };
    let mut skip = start.min(far);
    let mut first = None;
    if skip > MAX_LINEAR_SKIP && keyspace.zset_is_ranked(key)? {
        first =
            keyspace.zset_select(key, if walked == Direction::Forward { skip } else { len - 1 - skip })?;
        skip = 0;
    }
    let from = first.as_ref().map_or(ScoreStart::Edge, |(member, score)| ScoreStart::Element(*score, member));
    let mut members = Vec::with_capacity(wanted.min(1024) as usize);
    keyspace.zset_visit_by_score(key, from, walked, &mut |member, score| {
        match skip.checked_sub(1) {
            Some(fewer) => {
                meter::discard(keyspace, member.len());
                skip = fewer;
            }
            None => members.push((Bytes::copy_from_slice(member), score)),
        }
        if members.len() as u64 == wanted { Flow::Break(()) } else { Flow::Continue(()) }
    })?;
    if turned {
        members.reverse();
    }
    Ok(members)
}

fn opposite(direction: Direction) -> Direction {
    match direction {
        Direction::Forward => Direction::Backward,
        Direction::Backward => Direction::Forward,
    }
}

fn visit_scores(
    keyspace: &dyn Keyspace,
    key: &[u8],
    range: &ScoreRange,
    direction: Direction,
    limit: Limit,
    take: &mut dyn FnMut(&[u8], f64),
) -> Outcome<()> {
    if range.is_empty() {
        return Ok(());
    }
    let mut window = Window { keyspace, limit, take };
    let start = match direction {
        Direction::Forward => range.min,
        Direction::Backward => range.max,
    };
    keyspace.zset_visit_by_score(key, ScoreStart::Score(start), direction, &mut |member, score| {
        if score < range.min || score > range.max {
            return Flow::Break(());
        }
        window.offer(member, score)
    })
}

/// Visits a lexicographical range as Redis does in a listpack, even if scores differ: from the first member within the
/// starting bound until one passes the other bound. Visits nothing if the set's first and last members rule the range
/// out.
fn visit_lex(
    keyspace: &dyn Keyspace,
    key: &[u8],
    range: &LexRange<'_>,
    direction: Direction,
    limit: Limit,
    take: &mut dyn FnMut(&[u8], f64),
) -> Outcome<()> {
    let ends = gather([edge(keyspace, key, Direction::Forward), edge(keyspace, key, Direction::Backward)])?;
    let [Some((first, lowest)), Some((last, highest))] = ends.as_slice() else {
        return Ok(());
    };
    if range.is_empty() || !range.is_from(last) || !range.is_up_to(first) {
        return Ok(());
    }
    let bound = match direction {
        Direction::Forward => range.min,
        Direction::Backward => range.max,
    };
    let alike = lowest == highest;
    let start = match bound.member() {
        Some(member) if alike => ScoreStart::Element(*lowest, member),
        _ => ScoreStart::Edge,
    };
    let mut window = Window { keyspace, limit, take };
    let mut inside = false;
    keyspace.zset_visit_by_score(key, start, direction, &mut |member, score| {
        let (entered, left) = match direction {
            Direction::Forward => (range.is_from(member), !range.is_up_to(member)),
            Direction::Backward => (range.is_up_to(member), !range.is_from(member)),
        };
        if !inside && !entered {
            meter::discard(keyspace, member.len());
            return Flow::Continue(());
        }
        // Matters only if scores differ: after the first match, members skipped by the offset may be outside the range.
        let ends = left && (!inside || alike || window.limit.skip == 0);
        inside = true;
        if ends { Flow::Break(()) } else { window.offer(member, score) }
    })
}

/// The member that a direction starts from.
fn edge(keyspace: &dyn Keyspace, key: &[u8], direction: Direction) -> Outcome<Option<Scored>> {
    let mut found = None;
    keyspace.zset_visit_by_score(key, ScoreStart::Edge, direction, &mut |member, score| {
        found = Some((Bytes::copy_from_slice(member), score));
        Flow::Break(())
    })?;
    Ok(found)
}

/// Applies `LIMIT` to the members of a range.
struct Window<'t> {
    keyspace: &'t dyn Keyspace,
    limit: Limit,
    take: &'t mut dyn FnMut(&[u8], f64),
}

impl Window<'_> {
    fn offer(&mut self, member: &[u8], score: f64) -> Flow {
        if self.limit.take == 0 {
            return Flow::Break(());
        }
        if self.limit.skip > 0 {
            meter::discard(self.keyspace, member.len());
            self.limit.skip -= 1;
            return Flow::Continue(());
        }
        (self.take)(member, score);
        self.limit.take -= 1;
        if self.limit.take == 0 { Flow::Break(()) } else { Flow::Continue(()) }
    }
}
