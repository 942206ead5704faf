//! Writing the elements of hashes, sets and sorted sets, and moving them between the record and rows.
//!
//! A collection with an [`Order`] of its own is always packed. Any other is packed up to [`MAX_ELEMENTS`] and
//! [`MAX_BYTES`], and again once it has shrunk to half of both, or fits and is read as a whole. That choice is local to
//! a node and shows in no reply.

use std::rc::Rc;

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Flow, Kind, Order, Point};

use crate::embedded::db::entries::{self, Entries, Entry};
use crate::embedded::db::schema::{
    Family, MIDDLE, Record, decode_score, field_deadline_key, member_key, score_entry, version_start,
};
use crate::embedded::keyspace::members::{Collection, timed_fields};
use crate::embedded::keyspace::reader::Reader;
use crate::embedded::keyspace::txn::Txn;
use crate::embedded::offload::value_ref::{NO_VALUE, Value};

/// The maximum number of elements in a packed collection.
const MAX_ELEMENTS: u64 = 128;
/// The maximum size of a packed collection.
const MAX_BYTES: u64 = 8 * 1024;

/// A bound on the size of a packed collection.
#[derive(Clone, Copy)]
pub(super) struct PackLimit {
    elements: u64,
    bytes: u64,
}

impl PackLimit {
    pub(super) const WHOLE: Self = Self { elements: MAX_ELEMENTS, bytes: MAX_BYTES };
    /// For writes: a collection whose size hovers at the limit must not move with every command.
    const HALF: Self = Self { elements: MAX_ELEMENTS / 2, bytes: MAX_BYTES / 2 };

    pub(super) fn holds(self, record: &Record) -> bool {
        record.len <= self.elements && record.bytes <= self.bytes
    }
}

impl Record {
    /// Whether it is a hash, a set or a sorted set in rows that would fit the record.
    pub(super) fn could_be_packed(&self) -> bool {
        matches!(self.kind, Kind::Hash | Kind::Set | Kind::SortedSet)
            && !self.is_packed
            && PackLimit::WHOLE.holds(self)
    }
}

/// A write of an element.
pub(super) struct Put<'a> {
    pub(super) name: &'a [u8],
    /// The value from the command, or `None` if the value is unchanged.
    pub(super) given: Option<&'a [u8]>,
    /// The value as it is stored.
    pub(super) stored: Vec<u8>,
    /// The length of the value that it replaces; none if the element is new.
    pub(super) replaces: Option<u64>,
}

impl Txn<'_> {
    /// The stored record of a key, if any, and the collection to change: a new one if the key is missing or expired.
    pub(super) fn open(&mut self, key: &[u8], kind: Kind) -> Outcome<(Option<Record>, Collection)> {
        if let Some(collection) = self.open_existing(key)? {
            return Ok((Some(collection.record), collection));
        }
        let (old, record) = self.collection(key, kind)?;
        let is_packed = self.source.state.is_extended;
        let order = if kind == Kind::SortedSet { Order::Hash } else { self.source.order };
        let record = Record { is_packed, order, ..record };
        let packed = is_packed.then(Rc::default);
        Ok((old, Collection { record, version: record.version.unwrap_or_default(), packed }))
    }

    /// The collection to change, if the key exists.
    pub(super) fn open_existing(&mut self, key: &[u8]) -> Outcome<Option<Collection>> {
        let Some((record, version)) = self.existing(key)? else { return Ok(None) };
        Ok(Some(Collection { record, version, packed: self.body(&record) }))
    }

    /// Saves a collection that has changed, or removes the key if nothing is left in it.
    pub(super) fn close(
        &mut self,
        key: &[u8],
        old: Option<Record>,
        mut collection: Collection,
    ) -> Outcome<()> {
        if collection.record.len == 0 {
            return self.save(key, old, None, NO_VALUE);
        }
        self.pack_within(&mut collection, PackLimit::HALF)?;
        if collection.record.has_score_rows() && self.source.state.is_extended {
            self.source.store().chores.request_conversion(key);
        }
        let Collection { record, packed, .. } = collection;
        let body = packed.as_ref().map_or(NO_VALUE, |body| Value::Inline(body));
        let saved = self.save_record(key, old, record, body)?;
        self.remember_saved(key, saved, packed);
        Ok(())
    }

    /// Counts an element that is about to be written, and unpacks the collection if it outgrows its record.
    pub(super) fn admit(&mut self, collection: &mut Collection, put: &Put<'_>) -> Outcome<()> {
        let Some(given) = put.given else { return Ok(()) };
        let mut record = collection.record;
        let name = put.name.len() as u64;
        record.len += u64::from(put.replaces.is_none());
        record.count_bytes(put.replaces.map(|value| name + value), Some(name + given.len() as u64));
        record.order = record.order.after(record.kind, record.len, put.name, given);
        collection.record = record;
        let fits = record.order != Order::Hash || PackLimit::WHOLE.holds(&record);
        if fits { Ok(()) } else { self.unpack(collection) }
    }

    /// Writes an element that was [admitted](Self::admit). The caller maintains the indexes of an unpacked collection.
    pub(super) fn put_element(&mut self, collection: &mut Collection, put: Put<'_>) -> Outcome<()> {
        let Put { name, stored, replaces, .. } = put;
        let (family, Collection { record, version, packed }) = (collection.family(), collection);
        self.source.touch(family, || member_key(*version, name));
        let Some(body) = packed else {
            return self.source.write(family, &member_key(*version, name), stored, replaces.is_none());
        };
        let body = self.body_mut(body);
        let replaced = if replaces.is_some() { Entries::of(body).with_key(name)? } else { None };
        let next = match (record.kind, replaced.map(|entry| entry.span())) {
            (Kind::SortedSet, replaced) => {
                body.drain(replaced.unwrap_or_default());
                let new = (decode_score(&stored)?, name);
                let is_after =
                    |entry: &Entry<'_>| decode_score(entry.value).is_ok_and(|at| (at, entry.key) > new);
                Entries::of(body).first_where(is_after)?
            }
            (_, Some(replaced)) => {
                entries::splice(body, replaced, name, &stored);
                return Ok(());
            }
            _ if record.order == Order::Natural => {
                Entries::of(body).first_where(|entry| record.order.goes_before(name, entry.key))?
            }
            _ => None,
        };
        let at = next.map_or(body.len(), |entry| entry.start);
        entries::splice(body, at..at, name, &stored);
        Ok(())
    }

    /// Removes an element whose value is `value` bytes long. The caller maintains the indexes of an unpacked
    /// collection.
    pub(super) fn remove_element(
        &mut self,
        collection: &mut Collection,
        name: &[u8],
        value: u64,
    ) -> Outcome<()> {
        let (family, Collection { record, version, packed }) = (collection.family(), collection);
        record.len = record.len.saturating_sub(1);
        record.count_bytes(Some(name.len() as u64 + value), None);
        self.source.touch(family, || member_key(*version, name));
        let Some(body) = packed else { return self.source.delete(family, member_key(*version, name)) };
        let body = self.body_mut(body);
        let found = Entries::of(body).with_key(name)?.map(|entry| entry.span());
        body.drain(found.unwrap_or_default());
        Ok(())
    }

    /// Moves the elements of a packed collection into rows, and builds their indexes.
    fn unpack(&mut self, collection: &mut Collection) -> Outcome<()> {
        let Some(body) = collection.packed.take() else { return Ok(()) };
        collection.record.is_packed = false;
        let (family, version) = (collection.family(), collection.version);
        for entry in Entries::of(&body) {
            let entry = entry?;
            self.source.insert(family, member_key(version, entry.key), entry.value.to_vec())?;
            if collection.record.kind == Kind::SortedSet {
                self.tree(collection).insert(&score_entry(decode_score(entry.value)?, entry.key))?;
            }
        }
        if collection.record.timed.count > 0 {
            for (deadline, field) in timed_fields(&body)? {
                self.source.insert(
                    Family::Scores,
                    field_deadline_key(version, deadline, field),
                    Vec::new(),
                )?;
            }
        }
        Ok(())
    }

    /// Moves the rows of a collection into its record, if they fit.
    pub(super) fn pack_within(&mut self, collection: &mut Collection, room: PackLimit) -> Outcome<()> {
        let record = collection.record;
        if record.is_packed || !room.holds(&record) || !self.source.state.is_extended {
            return Ok(());
        }
        // Recount: the record understates the size of a collection that predates size tracking.
        let (mut counted, mut elements) = (Record { bytes: 0, ..record }, Vec::new());
        let flow = self.scan_members(collection, Point(0), &mut |_, name, stored| {
            let value =
                if record.kind == Kind::Hash { Value::decode(stored)?.len() } else { stored.len() as u64 };
            counted.count_bytes(None, Some(name.len() as u64 + value));
            if !room.holds(&counted) {
                return Ok(Flow::Break(()));
            }
            let score = if record.kind == Kind::SortedSet { decode_score(stored)? } else { 0.0 };
            elements.push((score, name.to_vec(), stored.to_vec()));
            Ok(Flow::Continue(()))
        })?;
        collection.record.bytes = counted.bytes;
        if flow.is_break() {
            return Ok(());
        }
        elements.sort_by(|one, other| one.0.total_cmp(&other.0).then_with(|| one.1.cmp(&other.1)));
        let mut body = Vec::new();
        elements.iter().for_each(|(_, name, stored)| entries::push(&mut body, name, stored));
        let version = collection.version;
        for family in record.families() {
            self.source.delete_live_range(
                *family,
                version_start(version),
                version_start(version + 1),
                record.len,
            )?;
        }
        collection.record = Record { is_packed: true, ranked: 0, head: MIDDLE, ..collection.record };
        collection.packed = Some(Rc::new(body));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use adapter_api::keyspace::Keyspace;

    use super::*;
    use crate::embedded::db::record::ELEMENT_OVERHEAD;
    use crate::embedded::tests::{around, new_store};

    #[test]
    fn a_collection_is_packed_and_repacked_up_to_the_byte_limits() {
        let (_dir, store) = new_store();
        for bytes in [MAX_BYTES / 2, MAX_BYTES].into_iter().flat_map(around) {
            let (mut txn, member) = (Txn::begin(&store, None), vec![1; (bytes - ELEMENT_OVERHEAD) as usize]);
            txn.source.extend_format();
            txn.put_member(b"k", &member).unwrap();
            assert_eq!(txn.record(b"k").unwrap().unwrap().is_packed, bytes <= MAX_BYTES);
            txn.put_member(b"k", &[2; MAX_BYTES as usize]).unwrap();
            txn.remove_member(b"k", &[2; MAX_BYTES as usize]).unwrap();
            assert_eq!(txn.record(b"k").unwrap().unwrap().is_packed, bytes <= MAX_BYTES / 2);
            assert!(txn.set_has(b"k", &member).unwrap());
        }
    }
}
