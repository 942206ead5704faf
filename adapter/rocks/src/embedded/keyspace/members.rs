//! Reading hashes, sets and sorted sets, whose elements are either rows or packed into the key's record.
//!
//! A packed body is a sequence of [entries](crate::embedded::db::entries): the field or member, and the value that its
//! row would have. A sorted set is packed in the order of scores, a hash or a set in its
//! [`Order`].

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::rc::Rc;

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, Flow, Kind, Order, Point};

use crate::embedded::db::entries::{Entries, Entry, Malformed};
use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::schema::{
    Family, KeyBuf, Record, after_field_deadline, field_deadline_key, member_key, member_start,
    split_field_deadline_key, split_member_key, version_start,
};
use crate::embedded::keyspace::reader::Reader;
use crate::embedded::keyspace::typed::TypedKeyspace;
use crate::embedded::offload::value_ref::Value;

/// The callback of a scan, given a field or member and its stored value.
pub(super) type MemberVisitor<'v> = dyn FnMut(&[u8], &[u8]) -> Outcome<Flow> + 'v;
/// A scan callback that also receives the element's point (its hash).
pub(super) type PointVisitor<'v> = dyn FnMut(Point, &[u8], &[u8]) -> Outcome<Flow> + 'v;

/// A hash, a set or a sorted set.
pub(crate) struct Collection {
    pub(crate) record: Record,
    pub(crate) version: u64,
    /// The body, if it is packed.
    pub(super) packed: Option<Rc<Vec<u8>>>,
}

impl Collection {
    /// The family that has a row for each element, unless it is packed.
    pub(super) fn family(&self) -> Family {
        if self.record.kind == Kind::Hash { Family::Fields } else { Family::Members }
    }
}

/// The deadline and name of each field of a packed hash that has a deadline.
pub(super) fn timed_fields(body: &[u8]) -> Outcome<Vec<(u64, &[u8])>> {
    let mut timed = Vec::new();
    for entry in Entries::of(body) {
        let entry = entry?;
        timed.extend(Value::decode_timed(entry.value)?.0.map(|deadline| (deadline, entry.key)));
    }
    Ok(timed)
}

impl<S: Reader> TypedKeyspace<S> {
    /// Looks up the stored value of a field or member.
    pub(super) fn member<T>(
        &self,
        collection: &Collection,
        name: &[u8],
        decode: impl FnOnce(&[u8]) -> T,
    ) -> Outcome<Option<T>> {
        match &collection.packed {
            Some(body) => Ok(Entries::of(body).with_key(name)?.map(|entry| decode(entry.value))),
            None => self.source.get(collection.family(), &member_key(collection.version, name), decode),
        }
    }

    /// Visits the elements from a point on in hash order.
    pub(super) fn scan_members(
        &self,
        collection: &Collection,
        from: Point,
        visit: &mut PointVisitor<'_>,
    ) -> Outcome<Flow> {
        let Some(body) = &collection.packed else {
            let version = collection.version;
            let range = KeyRange::new(member_start(version, from), version_start(version + 1));
            return self.source.scan(collection.family(), &range, Direction::Forward, &mut |place, value| {
                let (point, name) = split_member_key(place)?;
                visit(point, name, value)
            });
        };
        // A heap, because random picks and pages of scans stop early.
        let mut later = Vec::with_capacity(collection.record.len as usize);
        for entry in Entries::of(body) {
            let entry = entry?;
            let point = Point::of(entry.key);
            if point >= from {
                later.push(Reverse((point, entry.key, entry.value)));
            }
        }
        let mut later = BinaryHeap::from(later);
        while let Some(Reverse((point, name, value))) = later.pop() {
            if visit(point, name, value)?.is_break() {
                return Ok(Flow::Break(()));
            }
        }
        Ok(Flow::Continue(()))
    }

    /// Visits all elements in the collection's own order. Asks for it to be packed if it could be.
    pub(super) fn scan_in_order(
        &self,
        key: &[u8],
        collection: &Collection,
        visit: &mut MemberVisitor<'_>,
    ) -> Outcome<Flow> {
        let store = self.source.store();
        if collection.record.could_be_packed() && store.is_extended() {
            store.chores.request_conversion(key);
        }
        match collection.packed.as_ref().filter(|_| collection.record.order != Order::Hash) {
            Some(body) => {
                Entries::of(body).walk(Direction::Forward, |_| false, |entry| visit(entry.key, entry.value))
            }
            None => self.scan_members(collection, Point(0), &mut |_, name, value| visit(name, value)),
        }
    }

    /// The deadline of a stored field, if it has one, and the length of its value; none if there is no such field.
    pub(super) fn stored_field(
        &self,
        hash: &Collection,
        field: &[u8],
    ) -> Outcome<Option<(Option<u64>, u64)>> {
        let decode =
            |bytes: &[u8]| Value::decode_timed(bytes).map(|(deadline, value)| (deadline, value.len()));
        self.member(hash, field, decode)?.transpose()
    }

    /// Visits the expired fields of a hash in deadline order.
    pub(super) fn scan_due_fields(
        &self,
        hash: &Collection,
        visit: &mut dyn FnMut(u64, &[u8]) -> Outcome<Flow>,
    ) -> Outcome<()> {
        let Some(body) = &hash.packed else {
            let Collection { record, version, .. } = hash;
            // Fields that expired before the first deadline have left tombstones.
            let start = field_deadline_key(*version, record.timed.first, b"");
            let range = KeyRange::new(start, after_field_deadline(*version, self.now_ms));
            let scanned = self.source.scan(Family::Scores, &range, Direction::Forward, &mut |place, _| {
                let (deadline, field) = split_field_deadline_key(place)?;
                visit(deadline, field)
            });
            return scanned.map(drop);
        };
        let mut due = timed_fields(body)?;
        due.retain(|(deadline, _)| *deadline <= self.now_ms);
        due.sort_unstable();
        for (deadline, field) in due {
            if visit(deadline, field)?.is_break() {
                break;
            }
        }
        Ok(())
    }
}

/// The key and the value of a row.
pub(crate) type Row = (KeyBuf, Vec<u8>);

/// The rows that a packed body stands for, in the order of their keys.
pub(crate) fn rows_of(version: u64, body: &[u8]) -> Result<Vec<Row>, Malformed> {
    let row = |entry: Entry<'_>| (member_key(version, entry.key), entry.value.to_vec());
    let mut rows = Entries::of(body).map(|entry| entry.map(row)).collect::<Result<Vec<_>, _>>()?;
    rows.sort_unstable();
    Ok(rows)
}
