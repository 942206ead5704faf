//! The map of effects on one column family.
//!
//! Most commands only look rows up, which for scattered keys costs far less in a hash table than in a tree. So such a map
//! starts hashed. Its first scan sorts it, and the next write after that turns it into a tree. A map is therefore sorted
//! at most once, and one that is scanned often becomes a tree while it is small.

use std::collections::{BTreeMap, btree_map};
use std::hash::BuildHasher;
use std::ops::{Bound, Range};
use std::sync::OnceLock;

use adapter_api::bytes_hash::BytesHash;
use either::Either;
use indexmap::IndexMap;
use indexmap::map::raw_entry_v1::{RawEntryApiV1, RawEntryMut};

use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::row::{RowKey, RowValue, compare};
use crate::embedded::db::schema::Family;

/// Approximate memory overhead of an effect, bytes.
pub(super) const OVERHEAD: usize = 96;

type Table = IndexMap<RowKey, Effect, BytesHash>;

/// A put or a delete.
#[derive(Clone, Debug)]
pub(crate) struct Effect {
    /// None for a delete.
    pub(crate) value: Option<RowValue>,
    /// No older layer has the row, so deleting it needs no tombstone.
    pub(crate) is_new: bool,
    /// The number of the transaction's savepoint under which the effect was written.
    pub(crate) mark: u32,
}

impl Effect {
    /// Approximate memory use under a key, bytes.
    pub(crate) fn size(&self, key: &[u8]) -> usize {
        OVERHEAD + key.len() + self.value.as_ref().map_or(0, RowValue::allocated)
    }

    /// Whether it deletes a row that no older layer has.
    fn is_redundant(&self) -> bool {
        self.is_new && self.value.is_none()
    }
}

/// The result of [`Effects::apply`].
pub(crate) struct Applied {
    /// The effect that the row had.
    pub(crate) before: Option<Effect>,
    /// The size of the effect that it has now; 0 for none.
    pub(crate) bytes: usize,
}

/// The effects on one family.
#[derive(Clone, Debug)]
pub(crate) struct Effects(Layout);

#[derive(Clone, Debug)]
enum Layout {
    /// The rows and, once they have been scanned, their positions in key order.
    Hashed(Table, OnceLock<Box<[usize]>>),
    Tree(BTreeMap<RowKey, Effect>),
}

impl Default for Effects {
    fn default() -> Self {
        Self(Layout::Tree(BTreeMap::new()))
    }
}

impl Effects {
    /// An empty map in the layout that suits a family's writes, for about this many rows.
    pub(crate) fn for_writes(family: Family, rows: usize) -> Self {
        match family {
            Family::Meta | Family::Chunks | Family::Fields | Family::Members | Family::Deadlines => Self(
                Layout::Hashed(Table::with_capacity_and_hasher(rows, BytesHash::default()), OnceLock::new()),
            ),
            // Positions are mostly written in order, so the end of their tree stays in the CPU's caches.
            _ => Self::default(),
        }
    }

    pub(crate) fn len(&self) -> usize {
        match &self.0 {
            Layout::Hashed(table, _) => table.len(),
            Layout::Tree(tree) => tree.len(),
        }
    }

    #[cfg(test)]
    pub(crate) fn is_tree(&self) -> bool {
        matches!(self.0, Layout::Tree(_))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<&Effect> {
        match &self.0 {
            Layout::Hashed(table, _) => table.get(key),
            Layout::Tree(tree) => tree.get(&RowKey::of(key)),
        }
    }

    pub(crate) fn get_mut(&mut self, key: &[u8]) -> Option<&mut Effect> {
        match &mut self.0 {
            Layout::Hashed(table, _) => table.get_mut(key),
            Layout::Tree(tree) => tree.get_mut(&RowKey::of(key)),
        }
    }

    /// Sets the effect on a row, and returns the previous one.
    pub(crate) fn insert(&mut self, key: RowKey, effect: Effect) -> Option<Effect> {
        match self.writable() {
            Layout::Hashed(table, _) => table.insert(key, effect),
            Layout::Tree(tree) => tree.insert(key, effect),
        }
    }

    pub(crate) fn remove(&mut self, key: &RowKey) -> Option<Effect> {
        match self.writable() {
            Layout::Hashed(table, _) => table.swap_remove(key),
            Layout::Tree(tree) => tree.remove(key),
        }
    }

    /// Adds an effect after the row's earlier one. A row that is created and deleted leaves no effect.
    pub(crate) fn apply(&mut self, key: &[u8], mut effect: Effect) -> Applied {
        let bytes = effect.size(key);
        let (before, bytes) = match self.writable() {
            Layout::Hashed(table, _) => {
                let hash = table.hasher().hash_one(key);
                match table.raw_entry_mut_v1().from_key_hashed_nocheck(hash, key) {
                    RawEntryMut::Vacant(_) if effect.is_redundant() => (None, 0),
                    RawEntryMut::Vacant(entry) => {
                        entry.insert_hashed_nocheck(hash, RowKey::of(key), effect);
                        (None, bytes)
                    }
                    RawEntryMut::Occupied(mut entry) => {
                        effect.is_new = entry.get().is_new;
                        match effect.is_redundant() {
                            true => (Some(entry.swap_remove()), 0),
                            false => (Some(entry.insert(effect)), bytes),
                        }
                    }
                }
            }
            Layout::Tree(tree) => match tree.entry(RowKey::of(key)) {
                btree_map::Entry::Vacant(_) if effect.is_redundant() => (None, 0),
                btree_map::Entry::Vacant(entry) => {
                    entry.insert(effect);
                    (None, bytes)
                }
                btree_map::Entry::Occupied(mut entry) => {
                    effect.is_new = entry.get().is_new;
                    match effect.is_redundant() {
                        true => (Some(entry.remove()), 0),
                        false => (Some(entry.insert(effect)), bytes),
                    }
                }
            },
        };
        Applied { before, bytes }
    }

    /// Removes the effects in a range, and passes each to `removed`.
    pub(crate) fn remove_range(&mut self, keys: Range<&[u8]>, mut removed: impl FnMut(RowKey, Effect)) {
        let mut tree = std::mem::take(self).into_tree();
        for (key, effect) in tree.extract_if(RowKey::of(keys.start)..RowKey::of(keys.end), |_, _| true) {
            removed(key, effect);
        }
        self.0 = Layout::Tree(tree);
    }

    /// Removes and returns the effects from a key on.
    pub(crate) fn split_off(&mut self, from: &RowKey) -> Self {
        let mut tree = std::mem::take(self).into_tree();
        let upper = tree.split_off(from);
        self.0 = Layout::Tree(tree);
        Self(Layout::Tree(upper))
    }

    /// All effects, in no particular order.
    pub(crate) fn unordered(&self) -> impl Iterator<Item = (&RowKey, &Effect)> + Clone {
        match &self.0 {
            Layout::Hashed(table, _) => Either::Left(table.iter()),
            Layout::Tree(tree) => Either::Right(tree.iter()),
        }
    }

    /// Takes all effects, in no particular order.
    pub(crate) fn into_unordered(self) -> impl Iterator<Item = (RowKey, Effect)> {
        match self.0 {
            Layout::Hashed(table, _) => Either::Left(table.into_iter()),
            Layout::Tree(tree) => Either::Right(tree.into_iter()),
        }
    }

    /// The effects in a range that is not inverted, in key order.
    pub(crate) fn range(&self, range: &KeyRange) -> Rows<'_> {
        let KeyRange { lower, upper } = range;
        match &self.0 {
            Layout::Hashed(table, order) => {
                let order = order.get_or_init(|| sort(table));
                let rank = |bound: &[u8]| {
                    order.partition_point(|at| {
                        key_at(table, *at).is_some_and(|key| compare(key.bytes(), bound).is_lt())
                    })
                };
                let end = upper.as_deref().map_or(order.len(), rank);
                Either::Left(SortedRows { table, positions: order[rank(lower)..end].iter() })
            }
            Layout::Tree(tree) => {
                let upper = upper.as_deref().map(RowKey::of).map_or(Bound::Unbounded, Bound::Excluded);
                Either::Right(tree.range((Bound::Included(RowKey::of(lower)), upper)))
            }
        }
    }

    /// Does what the first scan would, so that it need not wait for the sort of a larger map.
    pub(crate) fn prepare_scans(&self) {
        if let Layout::Hashed(table, order) = &self.0 {
            order.get_or_init(|| sort(table));
        }
    }

    /// Prepares for a change of the keys, which would outdate a sorted order.
    #[inline]
    fn writable(&mut self) -> &mut Layout {
        if matches!(&self.0, Layout::Hashed(_, order) if order.get().is_some()) {
            self.0 = Layout::Tree(std::mem::take(self).into_tree());
        }
        &mut self.0
    }

    #[inline(never)]
    fn into_tree(self) -> BTreeMap<RowKey, Effect> {
        match self.0 {
            Layout::Tree(tree) => tree,
            Layout::Hashed(mut table, order) => {
                let order = order.into_inner().unwrap_or_else(|| sort(&table));
                let take = |at: &usize| {
                    let (key, effect) = table.get_index_mut(*at)?;
                    Some((key.clone(), Effect { value: effect.value.take(), ..*effect }))
                };
                order.iter().filter_map(take).collect()
            }
        }
    }
}

fn key_at(table: &Table, at: usize) -> Option<&RowKey> {
    table.get_index(at).map(|(key, _)| key)
}

/// The positions of the rows in key order.
fn sort(table: &Table) -> Box<[usize]> {
    let mut rows: Vec<_> = table.keys().map(RowKey::prefix).zip(0..).collect();
    rows.sort_unstable_by(|one, other| {
        one.0.cmp(&other.0).then_with(|| key_at(table, one.1).cmp(&key_at(table, other.1)))
    });
    rows.iter().map(|(_, at)| *at).collect()
}

/// An iterator over effects in key order.
pub(crate) type Rows<'a> = Either<SortedRows<'a>, btree_map::Range<'a, RowKey, Effect>>;

/// The rows of a hash table in key order.
#[derive(Clone)]
pub(crate) struct SortedRows<'a> {
    table: &'a Table,
    positions: std::slice::Iter<'a, usize>,
}

impl<'a> Iterator for SortedRows<'a> {
    type Item = (&'a RowKey, &'a Effect);

    fn next(&mut self) -> Option<Self::Item> {
        self.table.get_index(*self.positions.next()?)
    }
}

impl DoubleEndedIterator for SortedRows<'_> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.table.get_index(*self.positions.next_back()?)
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// Keys that differ around the end of the sort prefix, and around the longest inline key.
    fn key() -> impl Strategy<Value = Vec<u8>> {
        (prop_oneof![Just(0), Just(15), Just(37)], vec(0..2u8, 0..3))
            .prop_map(|(common, tail)| [vec![0; common], tail].concat())
    }

    fn summary(effect: &Effect) -> (u32, bool, Option<u8>) {
        (effect.mark, effect.is_new, effect.value.as_ref().map(|value| value[0]))
    }

    fn row((key, effect): (&RowKey, &Effect)) -> (Vec<u8>, (u32, bool, Option<u8>)) {
        (key.bytes().to_vec(), summary(effect))
    }

    proptest! {
        #[test]
        fn both_layouts_behave_as_an_ordered_map(
            steps in vec((0..40, key(), key(), any::<bool>(), any::<Option<u8>>()), 0..80),
        ) {
            let (mut effects, mut model) = (Effects::for_writes(Family::Fields, 0), BTreeMap::new());
            for (mark, (step, key, other, is_new, value)) in (0..).zip(steps) {
                let effect = Effect { value: value.map(|byte| vec![byte].into()), is_new, mark };
                let keys = key.clone().min(other.clone())..key.clone().max(other.clone());
                let range = KeyRange::new(keys.start[..].into(), keys.end[..].into());
                let inside: Vec<_> = model.clone().into_iter().filter(|(key, _)| keys.contains(key)).collect();
                // A scan of a clone leaves the layout as it is.
                prop_assert!(effects.clone().range(&range).rev().map(row).eq(inside.iter().rev().cloned()));
                prop_assert_eq!(effects.get(&other).map(summary), model.get(&other).copied());
                match step {
                    0 => prop_assert!(effects.range(&range).map(row).eq(inside)),
                    1 => prop_assert!(effects.split_off(&RowKey::of(&key)).unordered().map(row).eq(model.split_off(&key))),
                    2 => {
                        let mut removed = Vec::new();
                        effects.remove_range(&keys.start..&keys.end, |key, effect| removed.push(row((&key, &effect))));
                        model.retain(|key, _| !keys.contains(key));
                        prop_assert_eq!(removed, inside);
                    }
                    3..6 => prop_assert_eq!(effects.remove(&RowKey::of(&key)).as_ref().map(summary), model.remove(&key)),
                    6..12 => {
                        let before = effects.insert(RowKey::of(&key), effect);
                        prop_assert_eq!(before.as_ref().map(summary), model.insert(key, (mark, is_new, value)));
                    }
                    _ => {
                        let (applied, before) = (effects.apply(&key, effect), model.remove(&key));
                        prop_assert_eq!(applied.before.as_ref().map(summary), before);
                        prop_assert_eq!(applied.bytes, effects.get(&key).map_or(0, |effect| effect.size(&key)));
                        let is_new = before.map_or(is_new, |(_, is_new, _)| is_new);
                        model.extend((!is_new || value.is_some()).then_some((key, (mark, is_new, value))));
                    }
                }
                prop_assert_eq!(&effects.unordered().map(row).collect::<BTreeMap<_, _>>(), &model);
            }
        }
    }

    #[test]
    fn only_a_write_after_a_scan_builds_the_tree() {
        let (mut effects, delete) =
            (Effects::for_writes(Family::Fields, 0), Effect { value: None, is_new: false, mark: 0 });
        effects.apply(b"b", delete.clone());
        effects.apply(b"a", delete.clone());
        assert_eq!(effects.range(&KeyRange::from(b"b"[..].into())).count(), 1);
        assert!(matches!(effects.0, Layout::Hashed(..)));
        effects.apply(b"c", delete);
        assert!(matches!(effects.0, Layout::Tree(_)));
    }
}
