//! COPY. Collections are copied page by page, to bound memory use.
//!
//! Only the first page is read before the first write. A keyspace whose reads may be pending must prefetch the whole
//! source, or implement the copy itself.

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::events::Class;
use adapter_api::keyspace::{
    Direction, End, FieldMeta, Flow, Keyspace, KeyspaceMut, Kind, Meta, Order, Point, gather,
};
use adapter_api::usage::Charge;
use bytes::Bytes;

use super::databases::{SAME_OBJECT, database, meta_in};
use crate::command::arg::is;
use crate::command::{Call, stream, text};

/// A page is full at this many elements.
const PAGE_ITEMS: usize = 1024;
/// A page is also full at this many bytes.
const PAGE_BYTES: usize = 1 << 20;

/// `COPY source destination [DB destination-db] [REPLACE]`
pub(super) fn copy(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let Options { database, replace } = Options::parse(call.from(3))?;
    let source = keyspace.selected();
    let target = database.unwrap_or(source);
    let (from, to) = (call.arg(1), call.arg(2));
    if from == to && source == target {
        return Err(SAME_OBJECT);
    }
    let metas = gather([keyspace.meta(from), meta_in(keyspace, target, to)])?;
    let Some(meta) = metas[0] else { return Ok(Reply::Integer(0)) };
    let exists = metas[1].is_some();
    if exists && !replace {
        return Ok(Reply::Integer(0));
    }
    keyspace.charge(Charge::Work(to.len() as u64 * if meta.kind == Kind::String { 1 } else { meta.len }))?;
    keyspace.charge(Charge::Copy(from))?;
    let hash = keyspace.gathered().hash;
    let copied = Copying { source, from, target, to }.run(keyspace, &meta, exists);
    if copied.is_ok() {
        keyspace.gathered().hash = hash.with_copy((source, from), (target, to), &meta);
        // The target is still selected.
        keyspace.notify(Class::Generic, "copy_to", to);
    }
    keyspace.select(source);
    copied.map(|()| Reply::Integer(1))
}

/// The options after the two keys.
#[derive(Default)]
struct Options {
    database: Option<u8>,
    replace: bool,
}

impl Options {
    fn parse(mut words: &[&[u8]]) -> Outcome<Self> {
        let mut options = Self::default();
        while let [word, rest @ ..] = words {
            words = rest;
            if is(word, "replace") {
                options.replace = true;
            } else if is(word, "db") && !rest.is_empty() {
                options.database = Some(database(rest[0])?);
                words = &rest[1..];
            } else {
                return Err(text::SYNTAX);
            }
        }
        Ok(options)
    }
}

/// The databases and the keys of a copy.
struct Copying<'a> {
    source: u8,
    from: &'a [u8],
    target: u8,
    to: &'a [u8],
}

impl Copying<'_> {
    fn run(&self, keyspace: &mut dyn KeyspaceMut, meta: &Meta, exists: bool) -> Outcome<()> {
        // A Redis replica would get a `COPY`, which it refuses for a Bloom filter.
        if !meta.kind.is_bloom_filter() && keyspace.copy_in_bulk(self.from, self.target, self.to)? {
            keyspace.select(self.target);
            return Ok(());
        }
        if meta.kind == Kind::String {
            let value = keyspace.string(self.from)?.unwrap_or_default();
            keyspace.select(self.target);
            if exists {
                keyspace.remove(self.to)?;
            }
            return keyspace.string_put(self.to, &value, meta.deadline);
        }
        if meta.kind.has_records() {
            return self.copy_stream(keyspace, meta, exists);
        }
        keyspace.fetch_all(self.from)?;
        let mut page = Contents::read(keyspace, self.from, meta.kind, PageStart::default())?;
        keyspace.select(self.target);
        if exists {
            keyspace.remove(self.to)?;
        }
        while let Some(next) = page.write(keyspace, self.to)? {
            keyspace.select(self.source);
            page = Contents::read(keyspace, self.from, meta.kind, next)?;
            keyspace.select(self.target);
        }
        match meta.deadline {
            Some(_) => keyspace.set_deadline(self.to, meta.deadline),
            None => Ok(()),
        }
    }

    fn copy_stream(&self, keyspace: &mut dyn KeyspaceMut, meta: &Meta, exists: bool) -> Outcome<()> {
        keyspace.select(self.target);
        if exists {
            keyspace.remove(self.to)?;
        }
        stream::copy(keyspace, (self.source, self.from), (self.target, self.to), meta)?;
        if meta.deadline.is_some() { keyspace.set_deadline(self.to, meta.deadline) } else { Ok(()) }
    }
}

/// Where a page starts: a point in hash order, or an index of a list.
#[derive(Clone, Copy, Default)]
struct PageStart {
    point: Point,
    index: u64,
}

/// A page of a collection.
struct Contents {
    items: Vec<Item>,
    bytes: usize,
    /// The hash position of the last item.
    last: Option<Point>,
    /// Where the next page starts; `None` on the last page.
    next: Option<PageStart>,
}

enum Item {
    Element(Bytes),
    Member(Bytes),
    Scored(Bytes, f64),
    Field(Bytes, Bytes, Option<u64>),
}

impl Contents {
    fn read(keyspace: &dyn Keyspace, key: &[u8], kind: Kind, place: PageStart) -> Outcome<Self> {
        let mut page = Self { items: Vec::new(), bytes: 0, last: None, next: None };
        match kind {
            // `Copying::run` handles these types separately.
            Kind::String
            | Kind::Stream
            | Kind::Json
            | Kind::VectorSet
            | Kind::RedisBloom
            | Kind::ValkeyBloom => {}
            Kind::List => {
                keyspace.list_visit(key, place.index, Direction::Forward, &mut |index, element| {
                    page.offer_element(index, element)
                })?
            }
            // A collection that is not in hash order is small and is copied as one page.
            Kind::Set if keyspace.order(key)? != Order::Hash => {
                keyspace.set_visit_all(key, &mut |member| {
                    page.offer(place.point, member.len(), || Item::Member(Bytes::copy_from_slice(member)))
                })?
            }
            Kind::Hash if keyspace.order(key)? != Order::Hash => keyspace
                .hash_visit_all(key, &mut |field, value, meta| {
                    page.offer_field(place.point, field, value, meta)
                })?,
            Kind::Set => keyspace.set_visit(key, place.point, &mut |point, member| {
                page.offer(point, member.len(), || Item::Member(Bytes::copy_from_slice(member)))
            })?,
            Kind::SortedSet => keyspace.zset_visit(key, place.point, &mut |point, member, score| {
                page.offer(point, member.len(), || Item::Scored(Bytes::copy_from_slice(member), score))
            })?,
            Kind::Hash => keyspace.hash_visit_metas(key, place.point, &mut |point, field, value, meta| {
                page.offer_field(point, field, value, meta)
            })?,
        }
        Ok(page)
    }

    fn is_full(&self) -> bool {
        self.items.len() >= PAGE_ITEMS || self.bytes >= PAGE_BYTES
    }

    /// Adds an element unless the page is full. Elements with the same hash position always share a page.
    fn offer(&mut self, point: Point, size: usize, item: impl FnOnce() -> Item) -> Flow {
        if self.is_full() && self.last != Some(point) {
            self.next = Some(PageStart { point, index: 0 });
            return Flow::Break(());
        }
        self.last = Some(point);
        self.bytes += size;
        self.items.push(item());
        Flow::Continue(())
    }

    fn offer_field(&mut self, point: Point, field: &[u8], value: &[u8], meta: FieldMeta) -> Flow {
        self.offer(point, field.len() + value.len(), || {
            let [field, value] = [field, value].map(Bytes::copy_from_slice);
            Item::Field(field, value, meta.deadline)
        })
    }

    fn offer_element(&mut self, index: u64, element: &[u8]) -> Flow {
        if self.is_full() {
            self.next = Some(PageStart { point: Point(0), index });
            return Flow::Break(());
        }
        self.bytes += element.len();
        self.items.push(Item::Element(Bytes::copy_from_slice(element)));
        Flow::Continue(())
    }

    /// Adds the page's elements to `key`, and returns the start of the next page.
    fn write(&self, keyspace: &mut dyn KeyspaceMut, key: &[u8]) -> Outcome<Option<PageStart>> {
        for item in &self.items {
            match item {
                Item::Element(element) => keyspace.list_push(key, End::Tail, element)?,
                Item::Member(member) => keyspace.set_put(key, member).map(drop)?,
                Item::Scored(member, score) => keyspace.zset_put(key, member, *score).map(drop)?,
                Item::Field(field, value, deadline) => {
                    keyspace.hash_put(key, field, value)?;
                    if deadline.is_some() {
                        keyspace.hash_set_deadline(key, field, *deadline)?;
                    }
                }
            }
        }
        Ok(self.next)
    }
}

#[cfg(test)]
mod tests {
    use adapter_memory::MemoryKeyspace;

    use super::*;
    use crate::transcript::run;

    #[test]
    fn elements_around_the_byte_limit_of_a_page_are_all_copied() {
        for len in PAGE_BYTES - 1..=PAGE_BYTES + 1 {
            let mut keyspace = MemoryKeyspace::new(1);
            for element in b"ab".map(|byte| vec![byte; len]) {
                keyspace.list_push(b"list", End::Tail, &element).unwrap();
                keyspace.set_put(b"set", &element).unwrap();
                keyspace.zset_put(b"zset", &element, 1.0).unwrap();
                keyspace.hash_put(b"hash", &element[..1], &element[1..]).unwrap();
            }
            for kind in [Kind::List, Kind::Set, Kind::SortedSet, Kind::Hash] {
                let key = kind.name();
                let page = Contents::read(&keyspace, key.as_bytes(), kind, PageStart::default()).unwrap();
                assert_eq!(page.next.is_some(), len >= PAGE_BYTES, "{key} {len}");
                assert_eq!(run(&mut keyspace, &format!("COPY {key} copy REPLACE")), ":1");
                assert_eq!(keyspace.meta(b"copy").unwrap().unwrap().len, 2, "{key} {len}");
            }
        }
    }
}
