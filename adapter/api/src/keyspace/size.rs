//! The logical size of a key's content.

use super::{Direction, Flow, Keyspace, Kind, Meta, Point};
use crate::error::Outcome;

/// Computes [`Keyspace::content_bytes`] by visiting the content.
pub fn content_bytes_by_walk(
    keyspace: &(impl Keyspace + ?Sized),
    key: &[u8],
    meta: &Meta,
    limit: u64,
) -> Outcome<u64> {
    let mut total = 0;
    let mut add = |bytes: usize| {
        total += bytes as u64;
        if total < limit { Flow::Continue(()) } else { Flow::Break(()) }
    };
    match meta.kind {
        Kind::String => return Ok(meta.len.min(limit)),
        Kind::List => keyspace.list_visit(key, 0, Direction::Forward, &mut |_, element| add(element.len())),
        Kind::Set => keyspace.set_visit(key, Point(0), &mut |_, member| add(member.len())),
        Kind::SortedSet => keyspace.zset_visit(key, Point(0), &mut |_, member, _| add(member.len())),
        Kind::Hash => {
            keyspace.hash_visit(key, Point(0), &mut |_, field, value| add(field.len() + value.len()))
        }
        Kind::Stream | Kind::Json | Kind::VectorSet | Kind::RedisBloom | Kind::ValkeyBloom => {
            let visit = &mut |name: &[u8], record: &[u8]| add(name.len() + record.len());
            keyspace.stream_visit(key, &[], &[u8::MAX], Direction::Forward, visit)
        }
    }?;
    Ok(total.min(limit))
}
