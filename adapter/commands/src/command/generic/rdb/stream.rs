//! Streams in Redis's RDB format: types 15, 19 (Redis 7.0), 21 (7.2), 26 (8.6) and 27 (8.8).
//!
//! ```text
//! stream   := count | (id, listpack)* | length | last id | [first id | greatest deleted id | entries added] | groups |
//!             [producers]
//! groups   := count | (name | last id | [entries read] | pending | consumers | [count | released id*])*
//! pending  := count | (id, delivery time i64, delivery count)*
//! consumers:= count | (name | seen time i64 | [active time i64] | count | id*)*
//! producers:= duration | size | count | (name | count | (idempotency id | id)*)* | added | duplicates
//! listpack := entries | deleted | field names | 0 | (flags | ms | seq | [number of fields] | fields | elements)*
//! ```
//! Entry IDs are deltas from the master ID that precedes the listpack; an entry with the same fields as the
//! first has only its values. Source: Redis's `rdb.c`, `t_stream.c`.

use std::collections::{BTreeMap, BTreeSet};

use adapter_api::error::Outcome;
use bytes::Bytes;

use super::listpack::{Listpack, has_two_back_lengths};
use super::reader::{Reader, Source};
use super::stream_decoder::{Part, StreamDecoder};
use super::writer::put_length;
use super::{BAD_FORMAT, Dialect, types};
use crate::command::stream::entries::Entry;
use crate::command::stream::load::{LoadedConsumer, LoadedGroup, LoadedProducers};
use crate::command::stream::records::unpack_fields;
use crate::command::stream::{Head, Id};

/// Entry flag: the entry is deleted.
pub(super) const DELETED: i64 = 1;
/// Entry flag: the entry has the same field names as the node's master entry.
pub(super) const SAME_FIELDS: i64 = 2;
/// The listpack elements of an entry besides fields and values: flags, millisecond delta and sequence delta.
pub(super) const FIXED: i64 = 3;
/// The entry and byte limits of a node, equal to the Redis defaults.
pub const NODE: (u64, usize) = (100, 4096);
/// Field and producer names are stored once for many entries. A payload in which they expand to more than this multiple
/// of its size is rejected as a decompression bomb.
const MAX_EXPANSION_RATIO: usize = 16;
/// Names may always expand to this many bytes, regardless of `MAX_EXPANSION_RATIO`.
const EXPANSION_ALLOWANCE: usize = 64 << 20;

/// Whether a value is a stream.
pub fn is_stream(body: &[u8], dialect: Dialect) -> bool {
    use types::{STREAM, STREAM_2, STREAM_3, STREAM_4, STREAM_5};
    matches!(body, [kind @ (STREAM | STREAM_2 | STREAM_3 | STREAM_4 | STREAM_5), ..] if dialect.has_type(*kind))
}

/// A validated stream payload.
pub(in super::super) struct Payload<'a> {
    body: &'a [u8],
    dialect: Dialect,
    /// The stream's metadata, excluding its groups.
    pub(in super::super) head: Head,
    pub(in super::super) groups: Vec<LoadedGroup>,
    pub(in super::super) producers: LoadedProducers,
}

impl<'a> Payload<'a> {
    /// Validates the entire payload.
    pub(in super::super) fn open(body: &'a [u8], dialect: Dialect) -> Outcome<Self> {
        let reader = &mut Reader::new(body);
        let mut decoder = StreamDecoder::open(reader.byte()?, dialect, reader)?;
        let (mut head, mut groups, mut producers) =
            (Head::default(), Groups::default(), LoadedProducers::default());
        let mut repeated = 0_usize;
        let mut collect = |part: Part<'_>| {
            match part {
                Part::Entry { shared_names, .. } => repeated = repeated.saturating_add(shared_names),
                Part::Head(found) => head = found,
                Part::Limits { duration, size } => producers.limits = Some((duration, size)),
                Part::Produced { producer, token, id } => {
                    repeated = repeated.saturating_add(producer.len());
                    producers.messages.push((producer.clone(), token, id));
                }
                Part::Counters { added, duplicates } => producers.counters = Some((added, duplicates)),
                part => groups.add(part).ok_or(BAD_FORMAT)?,
            }
            let is_too_much = repeated > EXPANSION_ALLOWANCE && repeated / MAX_EXPANSION_RATIO > body.len();
            if is_too_much { Err(BAD_FORMAT) } else { Ok(()) }
        };
        while decoder.step(reader, &mut collect)? {}
        if !reader.is_empty() || !groups.unassigned.is_empty() {
            return Err(BAD_FORMAT);
        }
        Ok(Self { body, dialect, head, groups: groups.loaded, producers })
    }

    /// Visits the entries in ID order.
    pub(in super::super) fn visit(&self, mut each: impl FnMut(Id, &[&[u8]]) -> Outcome<()>) -> Outcome<()> {
        let reader = &mut Reader::new(self.body);
        let mut decoder = StreamDecoder::open(reader.byte()?, self.dialect, reader)?;
        while decoder.has_entries() {
            decoder.step(reader, &mut |part| match part {
                Part::Entry { id, fields, .. } => {
                    each(id, &fields.iter().map(|field| &***field).collect::<Vec<_>>())
                }
                _ => Ok(()),
            })?;
        }
        Ok(())
    }
}

/// Collects the groups of a payload.
#[derive(Default)]
struct Groups {
    loaded: Vec<LoadedGroup>,
    names: BTreeSet<Bytes>,
    /// The names of the last group's consumers.
    consumers: BTreeSet<Bytes>,
    /// The delivery times and counts of the pending entries that no consumer has listed yet.
    unassigned: BTreeMap<Id, (u64, u64)>,
}

impl Groups {
    /// Adds a part. Returns `None` if it contradicts the earlier ones.
    fn add(&mut self, part: Part<'_>) -> Option<()> {
        match part {
            Part::Group { name, last, read } => {
                (self.unassigned.is_empty() && self.names.insert(name.clone())).then_some(())?;
                self.consumers.clear();
                self.loaded.push(LoadedGroup { name, last, read, ..LoadedGroup::default() });
            }
            Part::Pending { id, delivered, count } => {
                self.unassigned.insert(id, (delivered, count)).is_none().then_some(())?;
            }
            Part::Consumer { name, seen, active } => {
                self.consumers.insert(name.clone()).then_some(())?;
                let consumer = LoadedConsumer { name, seen, active, pending: Vec::new() };
                self.loaded.last_mut()?.consumers.push(consumer);
            }
            Part::Owned(id) => {
                let (delivered, count) = self.unassigned.remove(&id)?;
                self.loaded.last_mut()?.consumers.last_mut()?.pending.push((id, delivered, count));
            }
            Part::Released(id) => {
                let (_, count) = self.unassigned.remove(&id)?;
                self.loaded.last_mut()?.released.push((id, count));
            }
            _ => return None,
        }
        Some(())
    }
}

pub(super) fn put_id(body: &mut Vec<u8>, id: Id) {
    put_length(body, id.ms);
    put_length(body, id.seq);
}

/// Whether old and new servers pack a field or a value of this stored entry differently.
pub(super) fn has_specific_size(stored: &Bytes) -> Outcome<bool> {
    // A long string has 5 bytes before it in a listpack.
    let is_specific = |field: &Bytes| has_two_back_lengths(5 + field.len());
    Ok(stored.len() > NODE.1 && unpack_fields(stored)?.iter().any(is_specific))
}

/// Encodes the entries of one node as a listpack.
pub(super) fn pack_node(page: &[Entry], mut packed: Listpack) -> Outcome<Vec<u8>> {
    let entries = page.iter().map(|(id, record)| Ok((*id, unpack_fields(record)?)));
    let entries = entries.collect::<Outcome<Vec<_>>>()?;
    let Some((master, first)) = entries.first() else { return Err(BAD_FORMAT) };
    let names = |fields: &[Bytes]| fields.iter().step_by(2).cloned().collect::<Vec<Bytes>>();
    let master_names = names(first);
    packed.push_integer(entries.len() as i64);
    packed.push_integer(0);
    packed.push_integer(master_names.len() as i64);
    master_names.iter().for_each(|name| packed.push(name));
    packed.push_integer(0);
    for (id, fields) in &entries {
        let has_same = names(fields) == master_names;
        packed.push_integer(if has_same { SAME_FIELDS } else { 0 });
        packed.push_integer(id.ms.wrapping_sub(master.ms) as i64);
        packed.push_integer(id.seq.wrapping_sub(master.seq) as i64);
        if has_same {
            fields.iter().skip(1).step_by(2).for_each(|value| packed.push(value));
            packed.push_integer(fields.len() as i64 / 2 + FIXED);
        } else {
            packed.push_integer(fields.len() as i64 / 2);
            fields.iter().for_each(|field| packed.push(field));
            packed.push_integer(fields.len() as i64 + FIXED + 1);
        }
    }
    Ok(packed.finish())
}

#[cfg(test)]
mod tests {
    use super::super::writer::put_string;
    use super::*;

    /// Whether a payload is accepted in which `count` entries share a field name of `name_len` bytes.
    fn accepts(count: usize, name_len: usize) -> bool {
        let mut node = Listpack::default();
        [count as i64, 0, 1].into_iter().for_each(|number| node.push_integer(number));
        node.push(&vec![b'f'; name_len]);
        node.push_integer(0);
        let entries = (1..=count as i64).flat_map(|ms| [SAME_FIELDS, ms, 0, 0, 1 + FIXED]);
        entries.for_each(|number| node.push_integer(number));
        let mut body = vec![types::STREAM, 1];
        put_string(&mut body, &Id::MIN.to_bytes());
        put_string(&mut body, &node.finish());
        put_length(&mut body, count as u64);
        put_id(&mut body, Id { ms: count as u64, seq: 0 });
        put_length(&mut body, 0);
        Payload::open(&body, Dialect::Redis).is_ok()
    }

    #[test]
    fn shared_names_are_rejected_only_above_both_expansion_limits() {
        let limit = EXPANSION_ALLOWANCE / 64;
        for name_len in limit - 1..=limit + 1 {
            assert_eq!(accepts(64, name_len), name_len <= limit);
        }
        for count in MAX_EXPANSION_RATIO - 1..=MAX_EXPANSION_RATIO + 1 {
            assert_eq!(
                accepts(count, 2 * EXPANSION_ALLOWANCE / MAX_EXPANSION_RATIO),
                count <= MAX_EXPANSION_RATIO
            );
        }
    }
}
