//! Reads one key of a snapshot as the writes that create it, in as many parts as its size needs.
//!
//! Each part leaves a valid value on the target, which may take a snapshot of its own between them.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{
    Direction, End, FieldMeta, Flow, Keyspace, Kind, Meta, Order, Point, STREAM_END, ScoreStart,
    is_stream_entry,
};

use super::changes::{Blob, Change, Changes, Stamp, Write};

/// A key that is being copied.
pub(super) struct KeyCopy {
    database: u8,
    key: Vec<u8>,
    meta: Meta,
    next: Position,
}

/// The first item that has not been copied.
#[derive(Default)]
struct Position {
    /// An offset, an index or a point; for records, the number of entries before it.
    number: u64,
    /// The name of a record, or a member with its score.
    name: Option<(Vec<u8>, f64)>,
}

/// The part of a key that goes into one parcel.
struct Part<'a> {
    changes: &'a mut Changes,
    limit: usize,
    stamp: Stamp,
    database: u8,
    key: &'a [u8],
    has_items: bool,
    /// Set once the part has ended before the key.
    rest: Option<Position>,
}

impl Part<'_> {
    fn push(&mut self, write: Write<'_>) {
        self.changes.push(Change { stamp: self.stamp, database: self.database, key: self.key, write });
    }

    /// Adds an item, or ends the part before it. `position` returns `None` if no part can begin there.
    fn offer(&mut self, write: Write<'_>, position: impl FnOnce() -> Option<Position>) -> Flow {
        if std::mem::replace(&mut self.has_items, true) && self.changes.end().len >= self.limit {
            self.rest = position();
        }
        if self.rest.is_some() {
            return Flow::Break(());
        }
        self.push(write);
        Flow::Continue(())
    }

    fn offer_field(
        &mut self,
        field: &[u8],
        value: &[u8],
        meta: FieldMeta,
        position: Option<Position>,
    ) -> Flow {
        self.offer(Write::HashPut(Blob(field), Blob(value)), || position)?;
        if meta.deadline.is_some() {
            self.push(Write::HashSetDeadline(Blob(field), meta.deadline));
        }
        Flow::Continue(())
    }
}

fn at(number: u64) -> Option<Position> {
    Some(Position { number, name: None })
}

impl KeyCopy {
    pub(super) fn new(database: u8, key: &[u8], meta: Meta) -> Self {
        Self { database, key: key.to_vec(), meta, next: Position::default() }
    }

    /// Adds at least one item, and more until `changes` has `limit` bytes. Returns whether the key is complete.
    pub(super) fn add_to(
        &mut self,
        changes: &mut Changes,
        view: &dyn Keyspace,
        limit: usize,
    ) -> Outcome<bool> {
        let (database, key, meta) = (self.database, &self.key[..], self.meta);
        view.select(database);
        let order = if matches!(meta.kind, Kind::Hash | Kind::Set) { view.order(key)? } else { Order::Hash };
        let stamp = Stamp { now_ms: 0, revision: meta.revision, order };
        let mut part = Part { changes, limit, stamp, database, key, has_items: false, rest: None };
        self.read(view, &mut part)?;
        if part.rest.is_none() && meta.kind != Kind::String && meta.deadline.is_some() {
            part.push(Write::SetDeadline(meta.deadline));
        }
        let Some(rest) = part.rest else { return Ok(true) };
        self.next = rest;
        Ok(false)
    }

    fn read(&self, view: &dyn Keyspace, part: &mut Part<'_>) -> Outcome<()> {
        let (key, from, is_ordered) = (&self.key[..], self.next.number, part.stamp.order != Order::Hash);
        // Elements can share a point. Those before the end of a part are then sent twice, which changes nothing.
        let at_point = |point: Point| at(point.0).filter(|_| point.0 > from);
        match self.meta.kind {
            Kind::String => self.read_string(view, part),
            Kind::List => view.list_visit(key, from, Direction::Forward, &mut |index, element| {
                part.offer(Write::ListPush(End::Tail, Blob(element)), || at(index))
            }),
            // A collection with an order of its own is small.
            Kind::Hash if is_ordered => {
                view.hash_visit_all(key, &mut |field, value, meta| part.offer_field(field, value, meta, None))
            }
            Kind::Set if is_ordered => {
                view.set_visit_all(key, &mut |member| part.offer(Write::SetPut(Blob(member)), || None))
            }
            Kind::Hash => view.hash_visit_metas(key, Point(from), &mut |point, field, value, meta| {
                part.offer_field(field, value, meta, at_point(point))
            }),
            Kind::Set => view.set_visit(key, Point(from), &mut |point, member| {
                part.offer(Write::SetPut(Blob(member)), || at_point(point))
            }),
            Kind::SortedSet => {
                let next = self.next.name.as_ref();
                let start =
                    next.map_or(ScoreStart::Edge, |(member, score)| ScoreStart::Element(*score, member));
                view.zset_visit_by_score(key, start, Direction::Forward, &mut |member, score| {
                    let position = || Some(Position { number: 0, name: Some((member.to_vec(), score)) });
                    part.offer(Write::ZsetPut(Blob(member), score), position)
                })
            }
            Kind::Stream | Kind::Json | Kind::VectorSet | Kind::RedisBloom | Kind::ValkeyBloom => {
                self.read_records(view, part)
            }
        }
    }

    /// A part is one chunk.
    fn read_string(&self, view: &dyn Keyspace, part: &mut Part<'_>) -> Outcome<()> {
        let from = self.next.number;
        let chunk = view.string_range(&self.key, from, part.limit as u64)?;
        part.push(match from {
            0 => Write::StringPut(Blob(&chunk), self.meta.deadline),
            _ => Write::StringPatch(from, Blob(&chunk)),
        });
        let end = from + chunk.len() as u64;
        part.rest = at(end).filter(|_| !chunk.is_empty() && end < self.meta.len);
        Ok(())
    }

    fn read_records(&self, view: &dyn Keyspace, part: &mut Part<'_>) -> Outcome<()> {
        let mut entries = self.next.number;
        let from = self.next.name.as_ref().map_or(&[][..], |(name, _)| name);
        part.push(Write::RecordsSave(self.meta.kind, entries));
        view.stream_visit(&self.key, from, STREAM_END, Direction::Forward, &mut |name, record| {
            let position = || Some(Position { number: entries, name: Some((name.to_vec(), 0.0)) });
            part.offer(Write::RecordPut(Blob(name), Blob(record)), position)?;
            entries += u64::from(is_stream_entry(name));
            Flow::Continue(())
        })?;
        part.push(Write::RecordsSave(self.meta.kind, entries));
        Ok(())
    }
}
