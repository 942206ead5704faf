//! The `DUMP` payload of a [stream](super::stream), in the oldest format that holds all of it.
//!
//! | The stream has | Type | Read by |
//! |---|---|---|
//! | entries that `XNACK` has released | 27 | Redis 8.8 |
//! | idempotent producers | 26 | Redis 8.6 |
//! | neither | 19 | Redis 7.0 and Valkey |
//!
//! A value that servers pack differently crashes those that expect the other
//! form. It gets the form and the RDB version of Redis 8.8, which all others refuse. [`repack`] converts it for them.

use adapter_api::error::Outcome;
use adapter_api::keyspace::Keyspace;
use adapter_api::version::CURRENT;
use bytes::Bytes;

use super::listpack::{self, Listpack};
use super::reader::{Reader, Source};
use super::stream::{NODE, has_specific_size, pack_node, put_id};
use super::types::{STREAM_2, STREAM_4, STREAM_5};
use super::writer::{put_length, put_string, put_time};
use super::{FOOTER, REDIS_8_8, open, seal, seal_as};
use crate::command::legacy;
use crate::command::stream::entries::{self, Range};
use crate::command::stream::idempotence::Tracker;
use crate::command::stream::records::{Consumer, Group};
use crate::command::stream::{Head, Id, group};
use crate::command::wall_clock::DeliveryTimes;

pub(in super::super) fn payload(keyspace: &dyn Keyspace, key: &[u8]) -> Outcome<Bytes> {
    let is_whole = !legacy::payloads::dumps_streams_for_redis_7(keyspace.cluster_version());
    let head = Head::find(keyspace, key)?.unwrap_or_default();
    let (mut nodes, mut packed, mut next, mut is_specific) = (0, Vec::new(), Some(Id::MIN), false);
    while let Some(from) = next {
        let (count, bytes) = NODE;
        let page = entries::read(keyspace, key, &head, Range { from, count, bytes, ..Range::ALL })?;
        let (Some((first, _)), Some((last, _))) = (page.first(), page.last()) else { break };
        for (_, stored) in &page {
            is_specific |= is_whole && has_specific_size(stored)?;
        }
        nodes += 1;
        put_string(&mut packed, &first.to_bytes());
        put_string(&mut packed, &pack_node(&page, Listpack::new(is_whole))?);
        next = last.next();
    }
    let groups = group::groups(keyspace, key)?;
    let tracker =
        if is_whole { Tracker::find(keyspace, key)?.unwrap_or_default() } else { Tracker::default() };
    let mut kind = if tracker == Tracker::default() { STREAM_2 } else { STREAM_4 };
    for (_, group) in groups.iter().filter(|_| is_whole) {
        let consumers = group::consumers(keyspace, key, group)?;
        if consumers.iter().map(|(_, consumer)| consumer.pending).sum::<u64>() < group.pending {
            kind = STREAM_5;
        }
    }
    let mut body = vec![kind];
    put_length(&mut body, nodes);
    body.append(&mut packed);
    put_length(&mut body, head.len);
    for id in [head.last, head.first, head.max_deleted] {
        put_id(&mut body, id);
    }
    put_length(&mut body, head.added);
    put_length(&mut body, groups.len() as u64);
    for (name, group) in &groups {
        put_string(&mut body, name);
        put_id(&mut body, group.last);
        put_length(&mut body, group.read.unwrap_or(u64::MAX));
        put_group(&mut body, kind, keyspace, key, group)?;
    }
    if kind >= STREAM_4 {
        put_producers(&mut body, &tracker, &Tracker::messages(keyspace, key)?);
    }
    Ok(if is_specific { seal_as(body, REDIS_8_8) } else { seal(body) })
}

fn put_group(
    body: &mut Vec<u8>,
    kind: u8,
    keyspace: &dyn Keyspace,
    key: &[u8],
    group: &Group,
) -> Outcome<()> {
    let times = DeliveryTimes::of(keyspace)?;
    let mut pending = group::page(keyspace, key, group, Id::MIN, u64::MAX)?;
    put_length(body, pending.len() as u64);
    for (id, pending) in &pending {
        body.extend_from_slice(&id.to_bytes());
        put_time(body, times.to_unix(pending.delivered));
        put_length(body, pending.count);
    }
    let mut consumers = Vec::new();
    for (name, consumer) in group::consumers(keyspace, key, group)? {
        let ids = group::ids_of(keyspace, key, group, consumer.number, Id::MIN, u64::MAX)?;
        consumers.push((name, consumer, ids));
    }
    pending.retain(|(_, pending)| pending.owner().is_none());
    if kind == STREAM_5 {
        // The order of their release.
        pending.sort_by_key(|(_, pending)| pending.consumer);
    } else if !pending.is_empty() {
        // Type 19 needs an owner for every entry: the consumer with the empty name, which sorts first.
        if consumers.first().is_none_or(|(name, ..)| !name.is_empty()) {
            let nobody = Consumer { number: u64::MAX, seen: 0, active: None, pending: 0 };
            consumers.insert(0, (Bytes::new(), nobody, Vec::new()));
        }
        consumers[0].2.extend(pending.iter().map(|(id, _)| *id));
    }
    put_length(body, consumers.len() as u64);
    for (name, consumer, ids) in consumers {
        put_string(body, &name);
        put_time(body, times.to_unix(consumer.seen));
        if kind >= STREAM_4 {
            put_time(body, consumer.active.map_or(u64::MAX, |active| times.to_unix(active)));
        }
        put_ids(body, ids.into_iter());
    }
    if kind == STREAM_5 {
        put_ids(body, pending.into_iter().map(|(id, _)| id));
    }
    Ok(())
}

pub(super) fn put_ids(body: &mut Vec<u8>, ids: impl ExactSizeIterator<Item = Id>) {
    put_length(body, ids.len() as u64);
    ids.for_each(|id| body.extend_from_slice(&id.to_bytes()));
}

pub(super) fn put_producers(body: &mut Vec<u8>, tracker: &Tracker, messages: &[(Bytes, Bytes, Id)]) {
    put_length(body, tracker.duration);
    put_length(body, tracker.max_size);
    let producers = || messages.chunk_by(|one, next| one.0 == next.0);
    put_length(body, producers().count() as u64);
    for messages in producers() {
        put_string(body, &messages[0].0);
        put_length(body, messages.len() as u64);
        for (_, iid, id) in messages {
            put_string(body, iid);
            put_id(body, *id);
        }
    }
    put_length(body, tracker.added);
    put_length(body, tracker.duplicates);
}

/// Whether a payload of `DUMP` is for Redis 8.8 only because of how a value is packed.
pub fn is_version_specific(payload: &[u8]) -> bool {
    matches!(payload.first(), Some(&(STREAM_2 | STREAM_4)))
        && payload.last_chunk::<FOOTER>().is_some_and(|footer| footer.starts_with(&REDIS_8_8.to_le_bytes()))
}

/// Converts [such a payload](is_version_specific) for a server whose packing is known.
pub fn repack(payload: &[u8], has_short_back_lengths: bool) -> Outcome<Bytes> {
    let (old, dialect) = open(payload, CURRENT)?;
    let mut reader = Reader::new(old);
    let (mut body, nodes) = (vec![reader.byte()?], reader.count()?);
    put_length(&mut body, nodes);
    for _ in 0..nodes {
        put_string(&mut body, &reader.string()?);
        let (node, mut packed) = (reader.string()?, Listpack::new(has_short_back_lengths));
        for element in listpack::open(&node, dialect)? {
            packed.push(&element?);
        }
        put_string(&mut body, &packed.finish());
    }
    body.extend_from_slice(reader.rest());
    Ok(seal(body))
}

#[cfg(test)]
mod tests {
    use adapter_api::version::WITH_WHOLE_STREAM_DUMPS;
    use adapter_api::{KeyspaceMut, Reply};
    use adapter_memory::MemoryKeyspace;

    use crate::transcript::call;

    #[test]
    fn the_format_depends_on_the_stream_only_from_its_cluster_version_on() {
        for (line, format) in [
            ("XLEN s", (19, 10)),
            (&*format!("XADD s * f {}", "x".repeat(16_378)), (19, 14)),
            ("XADD s IDMP p a * f v", (26, 13)),
            ("XNACK s g FAIL IDS 1 1", (27, 14)),
        ] {
            for (version, expected) in
                [(WITH_WHOLE_STREAM_DUMPS, format), (WITH_WHOLE_STREAM_DUMPS - 1, (19, 10))]
            {
                let mut keyspace = MemoryKeyspace::new(1000);
                keyspace.set_cluster_version(version);
                for line in ["XADD s 1 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >", line]
                {
                    assert!(!call(&mut keyspace, line).is_error(), "{line:.40}");
                }
                let Reply::Bulk(payload) = call(&mut keyspace, "DUMP s") else { panic!("no payload") };
                assert_eq!((payload[0], payload[payload.len() - super::FOOTER]), expected, "{line:.40}");
            }
        }
    }
}
