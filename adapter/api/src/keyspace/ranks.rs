//! Ranks in a sorted set, found by walking it.

use bytes::Bytes;

use super::{Direction, Flow, Keyspace, ScoreStart};
use crate::error::Outcome;

/// [`Keyspace::zset_rank`] in linear time.
pub fn rank_by_walk(
    keyspace: &(impl Keyspace + ?Sized),
    key: &[u8],
    score: f64,
    member: &[u8],
) -> Outcome<u64> {
    let mut rank = 0;
    keyspace.zset_visit_by_score(key, ScoreStart::Edge, Direction::Forward, &mut |other, other_score| {
        if (other_score, other) >= (score, member) {
            return Flow::Break(());
        }
        rank += 1;
        Flow::Continue(())
    })?;
    Ok(rank)
}

/// [`Keyspace::zset_select`] in linear time.
pub fn select_by_walk(
    keyspace: &(impl Keyspace + ?Sized),
    key: &[u8],
    mut rank: u64,
) -> Outcome<Option<(Bytes, f64)>> {
    let mut found = None;
    keyspace.zset_visit_by_score(key, ScoreStart::Edge, Direction::Forward, &mut |member, score| {
        if rank == 0 {
            found = Some((Bytes::copy_from_slice(member), score));
            return Flow::Break(());
        }
        rank -= 1;
        Flow::Continue(())
    })?;
    Ok(found)
}
