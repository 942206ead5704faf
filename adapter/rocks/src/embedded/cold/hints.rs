//! The loads for what the [planner] names: first the records, and then the rows that they lead to.

use std::collections::HashSet;

use adapter_api::Batch;
use adapter_api::keyspace::{End, Kind};

use super::readers::Readers;
use super::{Load, STOP};
use crate::embedded::db::names::name_of;
use crate::embedded::db::schema::{
    CHUNK, Family, KeyBuf, Record, member_key, meta_key, place_key, spans_key, version_range,
};
use crate::embedded::db::store::Store;
use crate::embedded::keyspace::txn::MAX_POINT_DELETES;
use crate::planner::{self, Call, Part, Window};

/// Parts of keys that are likely to be read, each with the place of its record.
#[derive(Default)]
pub(crate) struct Hints {
    parts: Vec<(KeyBuf, Part)>,
    bytes: usize,
}

impl Hints {
    /// Adds what a call names, as far as there is room.
    pub(super) fn add_call(&mut self, store: &Store, call: &Call<'_, '_>) {
        call.parts(&mut |database, key, part| self.add(store, database, key, part));
    }

    pub(crate) fn add_batch(&mut self, store: &Store, batch: &Batch) {
        planner::visit_calls(batch.commands(), |call, _| self.add_call(store, &call));
    }

    /// Returns `None` if there is no room.
    pub(crate) fn add(&mut self, store: &Store, database: u8, key: &[u8], part: Part) -> Option<()> {
        let element = if let Part::Element(name, _) = &part { name.len() } else { 0 };
        self.bytes += size_of::<(KeyBuf, Part)>() + key.len() + element;
        (!self.is_full())
            .then(|| self.parts.push((meta_key(&name_of(store.database_id(database), key)), part)))
    }

    pub(super) fn len(&self) -> usize {
        self.parts.len()
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes > Window::HINTS.bytes as usize
    }

    /// Removes the first `count` hints.
    pub(super) fn take(&mut self, count: usize) -> Self {
        let parts = self.parts.drain(..count.min(self.len())).collect();
        if self.parts.is_empty() {
            self.bytes = 0;
        }
        Self { parts, bytes: 0 }
    }

    /// Loads the hinted data and `missed`.
    pub(crate) async fn load(&self, store: &Store, readers: &'static Readers, missed: Vec<Load>) {
        readers.load(store, self.records(store, missed)).await;
        readers.load(store, self.rows(store)).await;
    }

    /// Like `load`. Returns whether a file was read. Blocking.
    pub(super) fn load_now(&self, store: &Store, readers: &'static Readers, missed: Vec<Load>) -> bool {
        readers.load_now(store, self.records(store, missed)) | readers.load_now(store, self.rows(store))
    }

    /// Only the record cache is consulted. Trying the block cache first would repeat much of each load's work.
    fn records(&self, store: &Store, missed: Vec<Load>) -> Vec<Load> {
        let places = self.parts.iter().map(|(place, _)| place).filter(|place| !store.holds_record(place));
        distinct(missed.into_iter().chain(places.map(|place| Load::Row(Family::Meta, place.clone()))))
            .collect()
    }

    fn rows(&self, store: &Store) -> Vec<Load> {
        let rows = self.parts.iter().filter_map(|(place, part)| {
            let decode = |bytes: &[u8]| Record::decode(bytes).map(|(record, _)| record);
            row_of(&store.newest(Family::Meta, place, STOP, decode).ok()??.ok()?, part)
        });
        distinct(rows).filter(|load| !load.is_cached(store)).collect()
    }
}

fn distinct(loads: impl Iterator<Item = Load>) -> impl Iterator<Item = Load> {
    let mut seen = HashSet::new();
    loads.filter(move |load| match load {
        Load::Row(family, key) => seen.insert((*family, key.clone())),
        Load::Range { family, range, .. } => seen.insert((*family, range.lower.clone())),
        Load::Ranked { .. } => true,
    })
}

/// What holds a part of a key, unless the record does.
fn row_of(record: &Record, part: &Part) -> Option<Load> {
    let (version, family) = (record.version?, *record.families().first()?);
    let at = |place| Load::Row(family, place_key(version, place));
    let index = |end: &End| if *end == End::Head { 0 } else { record.len.saturating_sub(1) };
    Some(match (record.kind, part) {
        (Kind::String, Part::End(end)) => at(index(end) / CHUNK),
        (Kind::String, Part::Offset(offset)) => at(offset / CHUNK),
        (Kind::List, Part::End(End::Tail)) if record.is_spliced => {
            Load::Row(Family::Chunks, spans_key(version))
        }
        (Kind::List, Part::End(end)) => at(record.head + index(end)),
        (Kind::String | Kind::List, _) => return None,
        (_, Part::Removal) if record.len > MAX_POINT_DELETES => return None,
        (_, Part::Removal) => Load::first_rows(family, version_range(version), MAX_POINT_DELETES),
        (Kind::Hash | Kind::Set, Part::Element(name, _)) => Load::Row(family, member_key(version, name)),
        (Kind::SortedSet, Part::Element(member, score)) => {
            Load::Ranked { version, member: member.clone(), score: *score }
        }
        // The first row is the header of a stream, or the root of a document.
        (kind, Part::Unknown) if kind.has_records() => Load::first_rows(family, version_range(version), 1),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::{around, new_store};

    #[test]
    fn hints_are_dropped_beyond_the_memory_limit() {
        let (_dir, store) = new_store();
        let kept = around(Window::HINTS.bytes as usize - size_of::<(KeyBuf, Part)>())
            .map(|len| Hints::default().add(&store, 0, b"", Part::Element(vec![0; len], None)).is_some());
        assert_eq!(kept, [true, true, false]);
    }
}
