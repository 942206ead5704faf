//! Groups remote values into requests, and splits the replies.

use std::collections::HashMap;

use bytes::Bytes;
use redis_protocol::resp2::types::BytesFrame;

use super::client::{Request, SAFE_ARGS, SAFE_BYTES, bulk};
use crate::embedded::db::schema::CHUNK;
use crate::embedded::offload::placement::Placement;
use crate::embedded::offload::remote::{Part, RemoteValue, ValueId};

/// A request, and how its reply splits into values.
pub(super) struct Query {
    pub(super) request: Request,
    pub(super) layout: ReplyLayout,
}

pub(super) enum ReplyLayout {
    /// An array with one element per value.
    Each(Vec<RemoteValue>),
    /// One string, with the offset of each value in it.
    Slices(Vec<(usize, RemoteValue)>),
}

/// The requests for values sorted by [`sort_key`], within the size limits for both requests and replies.
pub(super) fn queries(
    needs: Vec<RemoteValue>,
    placements: &HashMap<Vec<u8>, Placement>,
    max_reply: usize,
) -> Vec<Query> {
    let mut queries: Vec<Query> = Vec::new();
    let mut group: Vec<(u64, RemoteValue)> = Vec::new();
    let mut close = |group: &mut Vec<(u64, RemoteValue)>| {
        if !group.is_empty() {
            queries.extend(query(std::mem::take(group)));
        }
    };
    let (mut bytes, mut name_bytes) = (0, 0);
    for need in needs {
        let index = match &need.0.part {
            Part::String | Part::Field(..) => 0,
            Part::Piece(_, number) => *number,
            Part::Element(version, place) => {
                let placement =
                    placements.get(&need.0.key[..]).filter(|placement| placement.version == *version);
                // Not flushed yet, or no longer there: counts as not found.
                let Some(placement) = placement.filter(|placement| *place >= placement.head) else {
                    continue;
                };
                place - placement.head
            }
        };
        let name_len = match &need.0.part {
            Part::String => need.0.key.len(),
            Part::Field(_, field) => field.len(),
            Part::Piece(..) | Part::Element(..) => 0,
        };
        let fits = group.last().is_none_or(|(last, (before, _))| {
            let same = before.key == need.0.key;
            bytes + need.1.len as usize <= max_reply
                && name_bytes + name_len <= SAFE_BYTES
                && group.len() < SAFE_ARGS
                && match (&before.part, &need.0.part) {
                    (Part::String, Part::String) => true,
                    (Part::Field(..), Part::Field(..)) => same,
                    (Part::Piece(..), Part::Piece(..)) | (Part::Element(..), Part::Element(..)) => {
                        same && *last + 1 == index
                    }
                    _ => false,
                }
        });
        if !fits {
            close(&mut group);
            (bytes, name_bytes) = (0, 0);
        }
        bytes += need.1.len as usize;
        name_bytes += name_len;
        group.push((index, need));
    }
    close(&mut group);
    queries
}

/// Builds the single request that fetches a group of values.
fn query(group: Vec<(u64, RemoteValue)>) -> Option<Query> {
    let (first, (id, _)) = group.first()?;
    let (last, (_, last_stub)) = group.last()?;
    let key = id.key.clone();
    let number = |number: u64| number.to_string().into_bytes();
    match &id.part {
        Part::String => {
            let mut request = Request::new(&[b"MGET"]);
            group.iter().for_each(|(_, (id, _))| request.push(&id.key));
            Some(Query { request, layout: ReplyLayout::Each(needs(group)) })
        }
        Part::Field(..) => {
            let mut request = Request::new(&[b"HMGET", &key]);
            for (_, (id, _)) in &group {
                if let Part::Field(_, field) = &id.part {
                    request.push(field);
                }
            }
            Some(Query { request, layout: ReplyLayout::Each(needs(group)) })
        }
        Part::Element(..) => {
            let request = Request::new(&[b"LRANGE", &key, &number(*first), &number(*last)]);
            Some(Query { request, layout: ReplyLayout::Each(needs(group)) })
        }
        Part::Piece(..) => {
            let (start, end) = (first * CHUNK, last * CHUNK + last_stub.len);
            let request = Request::new(&[b"GETRANGE", &key, &number(start), &number(end.saturating_sub(1))]);
            let slices = group.into_iter().map(|(number, need)| ((number * CHUNK - start) as usize, need));
            Some(Query { request, layout: ReplyLayout::Slices(slices.collect()) })
        }
    }
}

fn needs(group: Vec<(u64, RemoteValue)>) -> Vec<RemoteValue> {
    group.into_iter().map(|(_, need)| need).collect()
}

/// Splits a reply into values. Missing and malformed ones are left out.
pub(super) fn split_reply(layout: ReplyLayout, reply: BytesFrame) -> Vec<(RemoteValue, Bytes)> {
    match (layout, reply) {
        (ReplyLayout::Each(needs), BytesFrame::Array(values)) => {
            needs.into_iter().zip(values).filter_map(|(need, value)| Some((need, bulk(value)?))).collect()
        }
        (ReplyLayout::Slices(slices), reply) => {
            let Some(whole) = bulk(reply) else { return Vec::new() };
            let slice = |(start, need): (usize, RemoteValue)| {
                let end = start + need.1.len as usize;
                (end <= whole.len()).then(|| (need, whole.slice(start..end)))
            };
            slices.into_iter().filter_map(slice).collect()
        }
        _ => Vec::new(),
    }
}

/// Sorts values that can share a request next to each other.
type SortKey = (u8, Bytes, u64, u64, Bytes);

pub(super) fn sort_key(id: &ValueId) -> SortKey {
    let key = id.key.clone();
    match &id.part {
        Part::String => (0, key, 0, 0, Bytes::new()),
        Part::Field(version, field) => (1, key, *version, 0, field.clone()),
        Part::Piece(version, number) => (2, key, *version, *number, Bytes::new()),
        Part::Element(version, place) => (3, key, *version, *place, Bytes::new()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::offload::value_ref::ValuePointer;
    use crate::embedded::tests::around;

    #[test]
    fn a_fetch_is_split_beyond_the_count_reply_and_request_limits() {
        let ids: [fn(Bytes) -> ValueId; 2] = [
            |key| ValueId { key, part: Part::String },
            |field| ValueId { key: "k".into(), part: Part::Field(1, field) },
        ];
        for id in ids {
            // Takes the lengths of each name and value.
            let requests = |lengths: &[(usize, u64)]| {
                let needs = lengths
                    .iter()
                    .map(|&(name, len)| (id(vec![0; name].into()), ValuePointer { len, hash: 0 }));
                queries(needs.collect(), &HashMap::new(), 10_000).len()
            };
            assert_eq!(around(SAFE_ARGS).map(|count| requests(&vec![(1, 1); count])), [1, 1, 2]);
            assert_eq!(around(10_000).map(|bytes: u64| requests(&[(1, bytes - 1), (1, 1)])), [1, 1, 2]);
            assert_eq!(around(SAFE_BYTES).map(|bytes| requests(&[(bytes - 1, 1), (1, 1)])), [1, 1, 2]);
            assert_eq!(requests(&[(SAFE_BYTES + 1, 1), (1, 1), (1, 1)]), 2);
        }
    }
}
