//! The sorted-set commands.
//!
//! | module | commands |
//! |---|---|
//! | [`add`] | ZADD, ZINCRBY |
//! | [`read`] | ZCARD, ZSCORE, ZMSCORE, ZCOUNT, ZLEXCOUNT, ZSCAN, ZRANDMEMBER |
//! | [`rank`] | ZRANK, ZREVRANK |
//! | [`range`] | ZRANGE and its older variants, ZRANGESTORE |
//! | [`remove`] | ZREM, ZREMRANGEBYRANK, ZREMRANGEBYSCORE, ZREMRANGEBYLEX |
//! | [`pop`] | ZPOPMIN, ZPOPMAX, ZMPOP |
//! | [`algebra`] | ZUNION, ZINTER, ZDIFF, their STORE variants, ZINTERCARD |
//!
//! [`bounds`] parses ranges, [`walk`] iterates over them, and [`source`] reads the inputs of set operations.

mod add;
mod algebra;
mod bounds;
mod pop;
mod range;
mod rank;
mod read;
mod remove;
mod source;
mod table;
#[cfg(test)]
mod tests;
mod walk;

pub(super) use add::zadd;
pub(super) use pop::{parse_end, pop_first_present, zmpop};
pub(super) use read::page_in_hash_order;
pub(super) use table::COMMANDS;

use std::cmp::Ordering;

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::events::Class;
use adapter_api::keyspace::KeyspaceMut;
use bytes::Bytes;

use crate::command::store;

/// A member and its score.
pub(super) type Scored = (Bytes, f64);

/// The reply of members without their scores.
fn members(found: Vec<Scored>) -> Reply {
    Reply::bulks(found.into_iter().map(|(member, _)| member))
}

/// The reply of members with their scores.
fn with_scores(found: Vec<Scored>) -> Reply {
    Reply::Pairs(
        found.into_iter().map(|(member, score)| (Reply::Bulk(member), Reply::Double(score))).collect(),
    )
}

/// Sorts by (score, member), as a sorted set does: a negative zero is a zero. Scores are never NaN.
fn sort(found: &mut [Scored]) {
    found.sort_unstable_by(|one, other| {
        one.1.partial_cmp(&other.1).unwrap_or(Ordering::Equal).then_with(|| one.0.cmp(&other.0))
    });
}

/// Overwrites `destination` with the members, and replies with their number.
pub(super) fn store(
    keyspace: &mut dyn KeyspaceMut,
    destination: &[u8],
    event: &'static str,
    members: &[Scored],
) -> Outcome<Reply> {
    store::replace(keyspace, destination, (Class::SortedSet, event), members, |keyspace, (member, score)| {
        keyspace.zset_put(destination, member, *score).map(drop)
    })
}

/// Removes members with consecutive ranks from a sorted set of size `len`.
fn remove_members(keyspace: &mut dyn KeyspaceMut, key: &[u8], len: u64, members: &[Scored]) -> Outcome<()> {
    if members.len() as u64 == len {
        return keyspace.remove(key).map(drop);
    }
    keyspace.zset_remove_range(key, members)
}
