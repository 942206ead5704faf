//! Encodes a [stream](super::stream) from its records, in the order of their names.
//!
//! It holds one node of entries, the groups, the idempotent ids, and the consumers and released entries of one group.

use std::collections::BTreeMap;

use adapter_api::effects::unix_ms;
use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, Flow, Keyspace, STREAM_END};
use bytes::Bytes;

use super::listpack::Listpack;
use super::stream::{NODE, has_specific_size, pack_node, put_id};
use super::stream_dump::{put_ids, put_producers};
use super::writer::{put_length, put_string, put_time};
use super::{seal, types};
use crate::command::stream::entries::Entry;
use crate::command::stream::idempotence::{self, Stored, Tracker};
use crate::command::stream::names::Record;
use crate::command::stream::records::{Consumer, GROUPS, Group, Pending, corrupt};
use crate::command::stream::{Head, Id};

/// The formats of a stream, by the first server that loads them. Each holds all that the earlier ones do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StreamFormat {
    /// Redis 7.0, and every Valkey.
    Redis70,
    /// It adds idempotent producers.
    Redis86,
    /// It adds the entries that `XNACK` has released.
    Redis88,
}

impl StreamFormat {
    /// The RDB type.
    pub const fn code(self) -> u8 {
        match self {
            Self::Redis70 => types::STREAM_2,
            Self::Redis86 => types::STREAM_4,
            Self::Redis88 => types::STREAM_5,
        }
    }

    /// What it adds to the previous format, in words.
    pub const fn addition(self) -> &'static str {
        match self {
            Self::Redis70 => "stream counters",
            Self::Redis86 => "idempotent ids or settings",
            Self::Redis88 => "entries that XNACK has released",
        }
    }
}

/// Encodes everything after the number of nodes.
pub struct StreamEncoder {
    format: StreamFormat,
    has_short_back_lengths: bool,
    clock_offset: i64,
    head: Head,
    /// The entries of the next node, and their bytes.
    node: (Vec<Entry>, usize),
    nodes: u64,
    /// The groups that are not written yet, by number.
    groups: BTreeMap<u64, (Vec<u8>, Group)>,
    has_ended_entries: bool,
    omits_entries: bool,
    /// Whether to write type 15 instead, which lacks the counters of Redis 7.
    pub is_for_redis_6: bool,
    open: Option<GroupEncoder>,
    /// Whether old and new servers pack one of the values differently.
    pub is_version_specific: bool,
    /// The oldest format that holds the records so far. What `format` cannot hold is left out.
    pub needs: StreamFormat,
    tracker: Tracker,
    /// The entry of each pid and iid, until its place in `messages` is known.
    produced: BTreeMap<(Bytes, Bytes), Id>,
    messages: Vec<(Bytes, Bytes, Id)>,
}

/// The state of a consumer group whose header has been written.
struct GroupEncoder {
    format: StreamFormat,
    number: u64,
    clock_offset: i64,
    /// The consumers that are not written yet, by number.
    consumers: BTreeMap<u64, (Vec<u8>, Consumer)>,
    /// Pending entries that `XNACK` has released, each after a number that orders the releases. Older formats need an
    /// owner: the consumer with the empty name.
    released: Vec<(u64, Id)>,
    has_ended_pending: bool,
    /// The number of IDs that the written counts declare. It must equal `written` at the end.
    announced: u64,
    written: u64,
}

impl StreamEncoder {
    /// `has_short_back_lengths` selects the listpack encoding of newer servers.
    pub fn new(format: StreamFormat, has_short_back_lengths: bool, clock_offset: i64) -> Self {
        Self {
            format,
            has_short_back_lengths,
            clock_offset,
            head: Head::default(),
            node: (Vec::new(), 0),
            nodes: 0,
            groups: BTreeMap::new(),
            has_ended_entries: false,
            omits_entries: false,
            is_for_redis_6: false,
            open: None,
            is_version_specific: false,
            needs: StreamFormat::Redis70,
            tracker: Tracker::default(),
            produced: BTreeMap::new(),
            messages: Vec::new(),
        }
    }

    /// Encodes only the groups. [`StreamCommands`](super::stream_commands::StreamCommands) then adds the entries.
    pub fn without_entries(format: StreamFormat, clock_offset: i64) -> Self {
        Self { omits_entries: true, ..Self::new(format, false, clock_offset) }
    }

    /// Encodes the stream's next record into `out`.
    pub fn add(&mut self, out: &mut Vec<u8>, name: &[u8], stored: &[u8]) -> Outcome<()> {
        match Record::decode(name, stored)? {
            Record::Head(head) if self.omits_entries => self.head.added = head.added,
            Record::Entry(_) if self.omits_entries => {}
            Record::Head(head) => self.head = head,
            Record::Idempotence => self.add_idempotence(Stored::decode(name, stored)?)?,
            Record::Entry(id) => self.add_entry(out, id, Bytes::copy_from_slice(stored))?,
            Record::Group(name, group) => drop(self.groups.insert(group.number, (name.to_vec(), group))),
            Record::Consumer(group, name, consumer) => {
                self.group(out, group)?.consumers.insert(consumer.number, (name.to_vec(), consumer));
            }
            Record::Pending(group, id, pending) => {
                if pending.owner().is_none() {
                    self.needs = StreamFormat::Redis88;
                }
                self.group(out, group)?.add_pending(out, id, &pending);
            }
            Record::Owned(group, consumer, id) => self.group(out, group)?.add_owned(out, consumer, id),
            Record::ConsumerByNumber(_) | Record::Index => {}
        }
        Ok(())
    }

    /// Returns the number of nodes.
    pub fn finish(mut self, out: &mut Vec<u8>) -> Outcome<u64> {
        self.end_entries(out)?;
        while let Some(&number) = self.groups.keys().next() {
            self.group(out, number)?;
        }
        self.open.take().map_or(Ok(()), |open| open.finish(out))?;
        if self.format >= StreamFormat::Redis86 {
            put_producers(out, &self.tracker, &self.messages);
        }
        Ok(self.nodes)
    }

    fn add_idempotence(&mut self, record: Stored<'_>) -> Outcome<()> {
        let copy = Bytes::copy_from_slice;
        match record {
            Stored::Tracker(tracker) => {
                if tracker.has_state() {
                    self.needs = self.needs.max(StreamFormat::Redis86);
                }
                self.tracker = tracker;
            }
            _ if self.format < StreamFormat::Redis86 => {}
            Stored::Producer => {}
            Stored::Message(message, id) => {
                self.produced.insert((copy(message.pid), copy(message.iid)), id);
            }
            Stored::Queued(message) => {
                let found = self.produced.remove_entry(&(copy(message.pid), copy(message.iid)));
                let ((pid, iid), id) = found.ok_or_else(corrupt)?;
                self.messages.push((pid, iid, id));
            }
        }
        Ok(())
    }

    fn add_entry(&mut self, out: &mut Vec<u8>, id: Id, stored: Bytes) -> Outcome<()> {
        self.is_version_specific |= has_specific_size(&stored)?;
        self.head.len += 1;
        self.node.1 += stored.len();
        self.node.0.push((id, stored));
        if self.node.0.len() as u64 >= NODE.0 || self.node.1 >= NODE.1 { self.end_node(out) } else { Ok(()) }
    }

    fn end_node(&mut self, out: &mut Vec<u8>) -> Outcome<()> {
        let (entries, _) = std::mem::take(&mut self.node);
        let Some((first, _)) = entries.first() else { return Ok(()) };
        put_string(out, &first.to_bytes());
        put_string(out, &pack_node(&entries, Listpack::new(self.has_short_back_lengths))?);
        self.nodes += 1;
        Ok(())
    }

    /// Writes the last node and the stream metadata, once. All groups must be known, because their count is included.
    fn end_entries(&mut self, out: &mut Vec<u8>) -> Outcome<()> {
        if !std::mem::replace(&mut self.has_ended_entries, true) {
            self.end_node(out)?;
            let Head { len, first, last, max_deleted, added, .. } = self.head;
            put_length(out, len);
            put_id(out, last);
            if !self.is_for_redis_6 {
                put_id(out, first);
                put_id(out, max_deleted);
                put_length(out, added);
            }
            put_length(out, self.groups.len() as u64);
        }
        Ok(())
    }

    /// Returns the encoder of a group, first finishing the open group if it is a different one.
    fn group(&mut self, out: &mut Vec<u8>, number: u64) -> Outcome<&mut GroupEncoder> {
        self.end_entries(out)?;
        if self.open.as_ref().is_none_or(|open| open.number != number) {
            self.open.take().map_or(Ok(()), |open| open.finish(out))?;
            let (name, group) = self.groups.remove(&number).ok_or_else(corrupt)?;
            put_string(out, &name);
            put_id(out, group.last);
            if !self.is_for_redis_6 {
                put_length(out, group.read.unwrap_or(u64::MAX));
            }
            put_length(out, group.pending);
            self.open = Some(GroupEncoder {
                format: self.format,
                number,
                clock_offset: self.clock_offset,
                consumers: BTreeMap::new(),
                released: Vec::new(),
                has_ended_pending: false,
                announced: group.pending,
                written: 0,
            });
        }
        self.open.as_mut().ok_or_else(corrupt)
    }
}

impl GroupEncoder {
    fn add_pending(&mut self, out: &mut Vec<u8>, id: Id, pending: &Pending) {
        self.put_id(out, id);
        put_time(out, pending.owner().map_or(0, |_| unix_ms(pending.delivered, self.clock_offset)));
        put_length(out, pending.count);
        if pending.owner().is_none() {
            self.released.push((pending.consumer, id));
        }
    }

    fn add_owned(&mut self, out: &mut Vec<u8>, consumer: u64, id: Id) {
        self.begin_consumers_up_to(out, consumer);
        self.put_id(out, id);
    }

    fn finish(mut self, out: &mut Vec<u8>) -> Outcome<()> {
        self.begin_consumers_up_to(out, u64::MAX);
        if self.format == StreamFormat::Redis88 {
            self.released.sort_unstable();
            put_ids(out, self.released.iter().map(|(_, id)| *id));
        }
        if self.announced == self.written { Ok(()) } else { Err(corrupt()) }
    }

    fn begin_consumers_up_to(&mut self, out: &mut Vec<u8>, last: u64) {
        let needs_owner = self.format < StreamFormat::Redis88 && !self.released.is_empty();
        if !std::mem::replace(&mut self.has_ended_pending, true) {
            if needs_owner && self.consumers.values().all(|(name, _)| !name.is_empty()) {
                let owner = Consumer { number: u64::MAX, seen: 0, active: None, pending: 0 };
                self.consumers.insert(owner.number, (Vec::new(), owner));
            }
            put_length(out, self.consumers.len() as u64);
        }
        while let Some(next) = self.consumers.first_entry().filter(|next| *next.key() <= last) {
            let (name, consumer) = next.remove();
            let released =
                if needs_owner && name.is_empty() { std::mem::take(&mut self.released) } else { Vec::new() };
            let count = consumer.pending + released.len() as u64;
            put_string(out, &name);
            put_time(out, unix_ms(consumer.seen, self.clock_offset));
            if self.format >= StreamFormat::Redis86 {
                put_time(out, consumer.active.map_or(u64::MAX, |active| unix_ms(active, self.clock_offset)));
            }
            put_length(out, count);
            self.announced += count;
            released.into_iter().for_each(|(_, id)| self.put_id(out, id));
        }
    }

    fn put_id(&mut self, out: &mut Vec<u8>, id: Id) {
        out.extend_from_slice(&id.to_bytes());
        self.written += 1;
    }
}

/// A `RESTORE` payload with the stream's groups and producers but no entries, to which `XADD` can then add all entries.
/// It has the oldest format that holds them.
pub(in crate::command) fn stream_without_entries(
    keyspace: &dyn Keyspace,
    key: &[u8],
    head: &Head,
    clock_offset: i64,
) -> Outcome<(Bytes, StreamFormat)> {
    let mut format = StreamFormat::Redis70;
    loop {
        let mut encoder = StreamEncoder::without_entries(format, clock_offset);
        encoder.head.added = head.added;
        let mut body = vec![format.code(), 0];
        for (from, to) in [idempotence::RECORDS, (GROUPS.0, STREAM_END)] {
            let mut added = Ok(());
            keyspace.stream_visit(key, from, to, Direction::Forward, &mut |name, stored| {
                added = encoder.add(&mut body, name, stored);
                if added.is_ok() { Flow::Continue(()) } else { Flow::Break(()) }
            })?;
            added?;
        }
        if encoder.needs <= format {
            encoder.finish(&mut body)?;
            return Ok((seal(body), format));
        }
        format = encoder.needs;
    }
}
