//! Streams in Redis's RDB format: types 15, 19 (Redis 7.0) and 21 (7.2). Written is 19.
//!
//! ```text
//! stream   := count | (id, listpack)* | length | last id | [first id | greatest deleted id | entries added] | groups
//! groups   := count | (name | last id | [entries read] | pending | consumers)*
//! pending  := count | (id, delivery time i64, delivery count)*
//! consumers:= count | (name | seen time i64 | [active time i64] | count | id*)*
//! listpack := entries | deleted | field names | 0 | (flags | ms | seq | [number of fields] | fields | elements)*
//! ```
//! Ids of entries are given as differences to the id in front of the listpack; an entry with the same fields as the
//! first has only its values. Source: Redis's `rdb.c`, `t_stream.c`.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::listpack::{self, Listpack};
use super::reader::Reader;
use super::writer::{put_length, put_string};
use super::{BAD_FORMAT, Element, types};
use crate::command::arg::parse_i64;
use crate::command::stream::entries::{self, Entry, Range};
use crate::command::stream::load::{LoadedConsumer, LoadedGroup};
use crate::command::stream::records::{Group, unpack_fields};
use crate::command::stream::{Head, Id, group};
use crate::error::Outcome;
use crate::keyspace::Keyspace;

/// An entry that was deleted.
const DELETED: i64 = 1;
/// An entry with the fields of the first.
const SAME_FIELDS: i64 = 2;
/// Elements of an entry beside its fields and values: flags, time, number.
const FIXED: i64 = 3;
/// What a node may have, entries and bytes: as Redis does by default.
pub(super) const NODE: (u64, usize) = (100, 4096);
/// The names of fields stand once for many entries. Repeated, they may be so many times as long as the payload …
const MOST_REPEATED: usize = 16;
/// … or have so many bytes. More is no payload, but an attack.
const ANY_REPEATED: usize = 64 << 20;

/// Whether a value is a stream.
pub(in super::super) fn is_stream(body: &[u8]) -> bool {
    matches!(body.first(), Some(&(types::STREAM | types::STREAM_2 | types::STREAM_3)))
}

/// A payload that is well-formed.
pub(in super::super) struct Payload<'a> {
    nodes: &'a [u8],
    /// What is known of the stream, but for its groups.
    pub(in super::super) head: Head,
    pub(in super::super) groups: Vec<LoadedGroup>,
}

impl<'a> Payload<'a> {
    /// Checks a payload whole.
    pub(in super::super) fn open(body: &'a [u8]) -> Outcome<Self> {
        let (kind, nodes) = body.split_first().ok_or(BAD_FORMAT)?;
        let reader = &mut Reader::new(nodes);
        let (mut first, mut last, mut len) = (None, Id::MIN, 0);
        let mut repeated = 0_usize;
        visit_nodes(reader, &mut |id, names, _| {
            first = first.or(Some(id));
            (last, len) = (id, len + 1);
            repeated = repeated.saturating_add(names);
            let is_too_much = repeated > ANY_REPEATED && repeated / MOST_REPEATED > body.len();
            if is_too_much { Err(BAD_FORMAT) } else { Ok(()) }
        })?;
        let mut head = Head { len, first: first.unwrap_or_default(), ..Head::default() };
        if reader.count()? != len {
            return Err(BAD_FORMAT);
        }
        (head.last, head.added) = (id(reader)?, len);
        if *kind != types::STREAM {
            let _first = id(reader)?;
            (head.max_deleted, head.added) = (id(reader)?, reader.count()?);
        }
        if head.last < last || head.last < head.max_deleted || head.added < len {
            return Err(BAD_FORMAT);
        }
        let groups = read_groups(reader, *kind, &head)?;
        if reader.is_empty() { Ok(Self { nodes, head, groups }) } else { Err(BAD_FORMAT) }
    }

    /// Gives the entries in their order.
    pub(in super::super) fn visit(&self, mut each: impl FnMut(Id, &[&[u8]]) -> Outcome<()>) -> Outcome<()> {
        visit_nodes(&mut Reader::new(self.nodes), &mut |id, _, fields| {
            each(id, &fields.iter().map(|field| &***field).collect::<Vec<_>>())
        })
    }
}

/// What a visit of entries is given: the id, the bytes of names that are not its own, the fields and values.
type EntryVisitor<'v> = dyn FnMut(Id, usize, &[&Element<'_>]) -> Outcome<()> + 'v;

fn visit_nodes(reader: &mut Reader<'_>, each: &mut EntryVisitor<'_>) -> Outcome<()> {
    let mut last = None;
    for _ in 0..reader.count()? {
        let master: [u8; 16] = reader.string()?[..].try_into().map_err(|_| BAD_FORMAT)?;
        let packed = reader.string()?;
        visit_node(Id::from_bytes(master), &mut last, &mut listpack::open(&packed)?, each)?;
    }
    Ok(())
}

fn visit_node<'a>(
    master: Id,
    last: &mut Option<Id>,
    elements: &mut dyn Iterator<Item = Outcome<Element<'a>>>,
    each: &mut EntryVisitor<'_>,
) -> Outcome<()> {
    let (mut live, mut deleted) = (number(elements)?, number(elements)?);
    let names = some(number(elements)?, elements)?;
    if number(elements)? != 0 {
        return Err(BAD_FORMAT);
    }
    while let Some(flags) = elements.next() {
        let flags = parse_i64(&flags?).filter(|flags| (0..=3).contains(flags)).ok_or(BAD_FORMAT)?;
        let (ms, seq) = (number(elements)?, number(elements)?);
        let id = Id { ms: master.ms.wrapping_add_signed(ms), seq: master.seq.wrapping_add_signed(seq) };
        if last.replace(id).is_some_and(|last| id <= last) || id == Id::MIN {
            return Err(BAD_FORMAT);
        }
        let own = if flags & SAME_FIELDS == 0 {
            let count = number(elements)?;
            some(count.checked_mul(2).ok_or(BAD_FORMAT)?, elements)?
        } else {
            some(names.len() as i64, elements)?
        };
        let has_own_names = i64::from(flags & SAME_FIELDS == 0);
        if number(elements)? != own.len() as i64 + FIXED + has_own_names {
            return Err(BAD_FORMAT);
        }
        if flags & DELETED != 0 {
            deleted = deleted.checked_sub(1).ok_or(BAD_FORMAT)?;
            continue;
        }
        live = live.checked_sub(1).ok_or(BAD_FORMAT)?;
        if has_own_names == 1 {
            each(id, 0, &own.iter().collect::<Vec<_>>())?;
        } else {
            let fields: Vec<_> = names.iter().zip(&own).flat_map(|(name, value)| [name, value]).collect();
            each(id, names.iter().map(|name| name.len()).sum(), &fields)?;
        }
    }
    if (live, deleted) == (0, 0) { Ok(()) } else { Err(BAD_FORMAT) }
}

fn number<'a>(elements: &mut dyn Iterator<Item = Outcome<Element<'a>>>) -> Outcome<i64> {
    parse_i64(&elements.next().ok_or(BAD_FORMAT)??).ok_or(BAD_FORMAT)
}

/// So many elements. The number may lie: only what is there is taken.
fn some<'a>(
    count: i64,
    elements: &mut dyn Iterator<Item = Outcome<Element<'a>>>,
) -> Outcome<Vec<Element<'a>>> {
    let count = u64::try_from(count).map_err(|_| BAD_FORMAT)?;
    let mut taken = Vec::new();
    for _ in 0..count {
        taken.push(elements.next().ok_or(BAD_FORMAT)??);
    }
    Ok(taken)
}

/// An id as two numbers.
fn id(reader: &mut Reader<'_>) -> Outcome<Id> {
    Ok(Id { ms: reader.count()?, seq: reader.count()? })
}

/// An id as sixteen bytes.
fn raw_id(reader: &mut Reader<'_>) -> Outcome<Id> {
    reader.array().map(Id::from_bytes)
}

/// A time; none if it is negative.
fn time(reader: &mut Reader<'_>) -> Outcome<Option<u64>> {
    Ok(u64::try_from(i64::from_le_bytes(reader.array()?)).ok())
}

fn read_groups(reader: &mut Reader<'_>, kind: u8, head: &Head) -> Outcome<Vec<LoadedGroup>> {
    let (mut groups, mut names) = (Vec::new(), BTreeSet::new());
    for _ in 0..reader.count()? {
        let name = Bytes::from(reader.string()?.into_owned());
        let last = id(reader)?;
        let read = match kind {
            types::STREAM => group::estimate_read(head, last),
            _ => Some(reader.count()?).filter(|read| *read != u64::MAX),
        };
        if !names.insert(name.clone()) {
            return Err(BAD_FORMAT);
        }
        groups.push(LoadedGroup { name, last, read, consumers: read_consumers(reader, kind)? });
    }
    Ok(groups)
}

/// The consumers of a group, each with what is pending for it.
fn read_consumers(reader: &mut Reader<'_>, kind: u8) -> Outcome<Vec<LoadedConsumer>> {
    let mut pending = BTreeMap::new();
    for _ in 0..reader.count()? {
        let id = raw_id(reader)?;
        let delivered = time(reader)?.unwrap_or(0);
        if pending.insert(id, (delivered, reader.count()?)).is_some() {
            return Err(BAD_FORMAT);
        }
    }
    let (mut consumers, mut names) = (Vec::new(), BTreeSet::new());
    for _ in 0..reader.count()? {
        let name = Bytes::from(reader.string()?.into_owned());
        let seen = time(reader)?;
        let active = if kind == types::STREAM_3 { time(reader)? } else { seen };
        if !names.insert(name.clone()) {
            return Err(BAD_FORMAT);
        }
        let mut consumer = LoadedConsumer { name, seen: seen.unwrap_or(0), active, pending: Vec::new() };
        for _ in 0..reader.count()? {
            let id = raw_id(reader)?;
            // Each belongs to one consumer.
            let (delivered, count) = pending.remove(&id).ok_or(BAD_FORMAT)?;
            consumer.pending.push((id, delivered, count));
        }
        consumers.push(consumer);
    }
    if pending.is_empty() { Ok(consumers) } else { Err(BAD_FORMAT) }
}

/// Writes a stream, its type in front.
pub(in super::super) fn put(body: &mut Vec<u8>, keyspace: &dyn Keyspace, key: &[u8]) -> Outcome<()> {
    let head = Head::find(keyspace, key)?.unwrap_or_default();
    let (mut nodes, mut packed, mut next) = (0, Vec::new(), Some(Id::MIN));
    while let Some(from) = next {
        let (count, bytes) = NODE;
        let page = entries::read(keyspace, key, &head, Range { from, count, bytes, ..Range::ALL })?;
        let (Some((first, _)), Some((last, _))) = (page.first(), page.last()) else { break };
        nodes += 1;
        put_string(&mut packed, &first.to_bytes());
        put_string(&mut packed, &pack_node(&page, Listpack::default())?);
        next = last.next();
    }
    body.push(types::STREAM_2);
    put_length(body, nodes);
    body.append(&mut packed);
    put_length(body, head.len);
    for id in [head.last, head.first, head.max_deleted] {
        put_id(body, id);
    }
    put_length(body, head.added);
    let groups = group::groups(keyspace, key)?;
    put_length(body, groups.len() as u64);
    for (name, group) in &groups {
        put_string(body, name);
        put_id(body, group.last);
        put_length(body, group.read.unwrap_or(u64::MAX));
        put_group(body, keyspace, key, group)?;
    }
    Ok(())
}

pub(super) fn put_id(body: &mut Vec<u8>, id: Id) {
    put_length(body, id.ms);
    put_length(body, id.seq);
}

fn put_group(body: &mut Vec<u8>, keyspace: &dyn Keyspace, key: &[u8], group: &Group) -> Outcome<()> {
    let pending = group::page(keyspace, key, group, Id::MIN, u64::MAX)?;
    put_length(body, pending.len() as u64);
    for (id, pending) in pending {
        body.extend_from_slice(&id.to_bytes());
        body.extend_from_slice(&pending.delivered.to_le_bytes());
        put_length(body, pending.count);
    }
    let consumers = group::consumers(keyspace, key, group)?;
    put_length(body, consumers.len() as u64);
    for (name, consumer) in consumers {
        put_string(body, &name);
        body.extend_from_slice(&consumer.seen.to_le_bytes());
        let ids = group::ids_of(keyspace, key, group, consumer.number, Id::MIN, u64::MAX)?;
        put_length(body, ids.len() as u64);
        ids.into_iter().for_each(|id| body.extend_from_slice(&id.to_bytes()));
    }
    Ok(())
}

/// The listpack of some entries.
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
