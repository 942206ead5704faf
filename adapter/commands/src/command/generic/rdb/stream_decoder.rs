//! Decodes a [stream](super::stream) one node or record at a time, in constant memory.

use adapter_api::error::Outcome;
use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::reader::Source;
use super::stream::{DELETED, FIXED, SAME_FIELDS};
use super::{BAD_FORMAT, Dialect, Element, listpack, types};
use crate::command::arg::parse_i64;
use crate::command::stream::{Head, Id, group};

/// A decoded part of a stream. Variants are in file order, and times are Unix milliseconds.
#[allow(missing_docs, reason = "the fields are those of the RDB format")]
pub enum Part<'a> {
    /// `shared_names` is the size of the field names that the entry shares with the first of its node.
    Entry {
        id: Id,
        shared_names: usize,
        fields: &'a [&'a Element<'a>],
    },
    Head(Head),
    Group {
        name: Bytes,
        last: Id,
        read: Option<u64>,
    },
    /// A pending entry of the last group. [`Part::Owned`] or [`Part::Released`] names it again.
    Pending {
        id: Id,
        delivered: u64,
        count: u64,
    },
    Consumer {
        name: Bytes,
        seen: u64,
        active: Option<u64>,
    },
    /// A pending entry that belongs to the last consumer.
    Owned(Id),
    /// A pending entry that belongs to no consumer.
    Released(Id),
    /// The retention of idempotency IDs: in seconds, and as a count per producer.
    Limits {
        duration: u64,
        size: u64,
    },
    /// A producer has added an entry under an idempotency id.
    Produced {
        producer: &'a Bytes,
        token: Bytes,
        id: Id,
    },
    /// How many idempotent additions were new, and how many were duplicates.
    Counters {
        added: u64,
        duplicates: u64,
    },
}

type PartVisitor<'v> = dyn FnMut(Part<'_>) -> Outcome<()> + 'v;

/// The list that is being read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum List {
    Nodes,
    Groups,
    Pending,
    Consumers,
    Owned,
    Released,
    Producers,
    Produced,
}

/// An incremental decoder of an RDB stream value.
#[derive(Debug)]
pub struct StreamDecoder {
    kind: u8,
    dialect: Dialect,
    /// The open lists, innermost last, each with the number of items that are still to come.
    lists: Vec<(List, u64)>,
    head: Head,
    /// The last id in a node, even if that entry was deleted.
    last_id: Option<Id>,
    /// The wrapping sum of the hashes of a group's pending IDs, minus those listed as owned or released. It must be 0
    /// at the end of the group.
    unassigned: u64,
    producer: Bytes,
}

impl StreamDecoder {
    /// Starts to read a stream of this type.
    pub fn open<'a>(kind: u8, dialect: Dialect, source: &mut impl Source<'a>) -> Outcome<Self> {
        let (lists, head) = (vec![(List::Nodes, source.count()?)], Head::default());
        Ok(Self { kind, dialect, lists, head, last_id: None, unassigned: 0, producer: Bytes::new() })
    }

    /// Whether entries may still come.
    pub(super) fn has_entries(&self) -> bool {
        matches!(self.lists[..], [(List::Nodes, 1..)])
    }

    /// Visits the next few parts. Returns false at the end of the stream.
    pub fn step<'a>(&mut self, source: &mut impl Source<'a>, each: &mut PartVisitor<'_>) -> Outcome<bool> {
        let Some((list, left)) = self.lists.pop() else { return Ok(false) };
        let next = if left > 0 {
            self.lists.push((list, left - 1));
            self.item(list, source, each)?
        } else {
            self.after(list, source, each)?
        };
        if let Some(next) = next {
            self.lists.push((next, source.count()?));
        }
        Ok(true)
    }

    /// Reads an item of a list. Returns the list inside it.
    fn item<'a>(
        &mut self,
        list: List,
        source: &mut impl Source<'a>,
        each: &mut PartVisitor<'_>,
    ) -> Outcome<Option<List>> {
        match list {
            List::Nodes => self.node(source, each)?,
            List::Groups => {
                let (name, last) = (name(source)?, id(source)?);
                let read = match self.kind {
                    types::STREAM => group::estimate_read(&self.head, last),
                    _ => Some(source.count()?).filter(|read| *read != u64::MAX),
                };
                each(Part::Group { name, last, read })?;
                return Ok(Some(List::Pending));
            }
            List::Pending => {
                let id = source.array()?;
                self.unassigned = self.unassigned.wrapping_add(xxh3_64(&id));
                let (delivered, count) = (time(source)?.unwrap_or(0), source.count()?);
                each(Part::Pending { id: Id::from_bytes(id), delivered, count })?;
            }
            List::Consumers => {
                let (name, seen) = (name(source)?, time(source)?);
                let active = if self.kind >= types::STREAM_3 { time(source)? } else { seen };
                each(Part::Consumer { name, seen: seen.unwrap_or(0), active })?;
                return Ok(Some(List::Owned));
            }
            List::Owned | List::Released => {
                let id = source.array()?;
                self.unassigned = self.unassigned.wrapping_sub(xxh3_64(&id));
                let id = Id::from_bytes(id);
                each(if list == List::Owned { Part::Owned(id) } else { Part::Released(id) })?;
            }
            List::Producers => {
                self.producer = name(source)?;
                return Ok(Some(List::Produced));
            }
            List::Produced => {
                let (token, id) = (name(source)?, id(source)?);
                if self.producer.is_empty() || token.is_empty() {
                    return Err(BAD_FORMAT);
                }
                each(Part::Produced { producer: &self.producer, token, id })?;
            }
        }
        Ok(None)
    }

    /// Reads what follows a list. Returns the next list on the same level.
    fn after<'a>(
        &mut self,
        list: List,
        source: &mut impl Source<'a>,
        each: &mut PartVisitor<'_>,
    ) -> Outcome<Option<List>> {
        Ok(match list {
            List::Nodes => {
                self.finish_head(source)?;
                each(Part::Head(self.head))?;
                Some(List::Groups)
            }
            List::Pending => Some(List::Consumers),
            List::Consumers if self.kind >= types::STREAM_5 => Some(List::Released),
            List::Consumers | List::Released if self.unassigned != 0 => return Err(BAD_FORMAT),
            List::Groups if self.kind >= types::STREAM_4 => {
                each(Part::Limits { duration: source.count()?, size: source.count()? })?;
                Some(List::Producers)
            }
            List::Producers => {
                each(Part::Counters { added: source.count()?, duplicates: source.count()? })?;
                None
            }
            List::Groups | List::Consumers | List::Owned | List::Released | List::Produced => None,
        })
    }

    fn node<'a>(&mut self, source: &mut impl Source<'a>, each: &mut PartVisitor<'_>) -> Outcome<()> {
        let master: [u8; 16] = source.string()?[..].try_into().map_err(|_| BAD_FORMAT)?;
        let (packed, head) = (source.string()?, &mut self.head);
        let elements = &mut listpack::open(&packed, self.dialect)?;
        visit_node(Id::from_bytes(master), &mut self.last_id, elements, &mut |part| {
            if let Part::Entry { id, .. } = part {
                if head.len == 0 {
                    head.first = id;
                }
                (head.last, head.len) = (id, head.len + 1);
            }
            each(part)
        })
    }

    /// Reads what follows the nodes, and checks it against the entries.
    fn finish_head<'a>(&mut self, source: &mut impl Source<'a>) -> Outcome<()> {
        let head = &mut self.head;
        let top = head.last;
        if source.count()? != head.len {
            return Err(BAD_FORMAT);
        }
        (head.last, head.added) = (id(source)?, head.len);
        if self.kind != types::STREAM {
            let _first = id(source)?;
            (head.max_deleted, head.added) = (id(source)?, source.count()?);
        }
        let is_sound = head.last >= top && head.last >= head.max_deleted && head.added >= head.len;
        if is_sound { Ok(()) } else { Err(BAD_FORMAT) }
    }
}

fn visit_node<'a>(
    master: Id,
    last: &mut Option<Id>,
    elements: &mut dyn Iterator<Item = Outcome<Element<'a>>>,
    each: &mut PartVisitor<'_>,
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
            each(Part::Entry { id, shared_names: 0, fields: &own.iter().collect::<Vec<_>>() })?;
        } else {
            let fields: Vec<_> = names.iter().zip(&own).flat_map(|(name, value)| [name, value]).collect();
            let shared_names = names.iter().map(|name| name.len()).sum();
            each(Part::Entry { id, shared_names, fields: &fields })?;
        }
    }
    if (live, deleted) == (0, 0) { Ok(()) } else { Err(BAD_FORMAT) }
}

fn number<'a>(elements: &mut dyn Iterator<Item = Outcome<Element<'a>>>) -> Outcome<i64> {
    parse_i64(&elements.next().ok_or(BAD_FORMAT)??).ok_or(BAD_FORMAT)
}

/// Reads `count` elements. The count is untrusted, so nothing is preallocated.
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

fn name<'a>(source: &mut impl Source<'a>) -> Outcome<Bytes> {
    Ok(source.string()?.into_owned().into())
}

/// An id as two numbers.
fn id<'a>(source: &mut impl Source<'a>) -> Outcome<Id> {
    Ok(Id { ms: source.count()?, seq: source.count()? })
}

/// A time; none if it is negative.
fn time<'a>(source: &mut impl Source<'a>) -> Outcome<Option<u64>> {
    Ok(u64::try_from(source.time()?.cast_signed()).ok())
}
