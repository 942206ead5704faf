//! Rows in memory: the effects of a run, and those of committed runs that RocksDB does not have yet.
//!
//! A *row* is an entry of any column family but `meta`, whose records are buffered in the
//! [record cache](super::record_cache). Committed effects gather in the active [`Generation`]. It is sealed together with
//! the buffered records, and both are written as one batch with their log position. A row that is overwritten meanwhile
//! is written once, and a row that is created and deleted meanwhile is never written.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Bound;
use std::sync::Arc;

use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::row::{RowKey, RowValue};
use crate::embedded::db::schema::{Family, KeyBuf};
use crate::embedded::offload::dirty_log::DirtySet;

/// Approximate memory overhead of an effect, bytes.
const OVERHEAD: usize = 96;
/// Up to this many effects of a run are always inserted one by one.
const BULK_MERGE_THRESHOLD: usize = 4096;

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
    pub(crate) fn size(&self, key: &RowKey) -> usize {
        OVERHEAD + key.bytes().len() + self.value.as_ref().map_or(0, RowValue::allocated)
    }
}

/// The effects on one family.
pub(crate) type Effects = BTreeMap<RowKey, Effect>;

/// The effects on every family.
pub(crate) type AllEffects = [Effects; Family::ALL.len()];

/// A range deletion: the family, the first key, and the exclusive end.
pub(crate) type RangeDeletion = (Family, KeyBuf, KeyBuf);

/// The effects as keys and values.
pub(crate) fn pairs(effects: &Effects) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> + Clone {
    effects.iter().map(|(key, effect)| (key.bytes(), effect.value.as_deref()))
}

/// A range as bounds of a map.
pub(crate) fn bounds(range: &KeyRange) -> (Bound<RowKey>, Bound<RowKey>) {
    let upper = range.upper.as_ref().map_or(Bound::Unbounded, |upper| Bound::Excluded(RowKey::of(upper)));
    (Bound::Included(RowKey::of(&range.lower)), upper)
}

/// The merged effects of consecutive runs.
#[derive(Clone, Default)]
pub(crate) struct Generation {
    pub(crate) effects: AllEffects,
    /// Applied before `effects`. Reads can ignore them, because they cover only dropped versions and positions outside
    /// a list's bounds.
    pub(crate) ranges: Vec<RangeDeletion>,
    /// The names that the runs changed, for the dirty log.
    pub(crate) dirty: DirtySet,
    /// Approximate memory use.
    pub(crate) bytes: usize,
}

impl Generation {
    /// Adds a later run.
    pub(crate) fn add(&mut self, ranges: Vec<RangeDeletion>, effects: AllEffects, dirty: DirtySet) {
        for (family, from, to) in ranges {
            let inside = RowKey::of(&from)..RowKey::of(&to);
            for (key, effect) in self.effects[family as usize].extract_if(inside, |_, _| true) {
                self.bytes -= effect.size(&key);
            }
            self.bytes += size_of::<RangeDeletion>();
            self.ranges.push((family, from, to));
        }
        for (family, effects) in Family::ALL.into_iter().zip(effects) {
            if effects.len() > self.effects[family as usize].len().max(BULK_MERGE_THRESHOLD) {
                self.add_many(family, effects);
            } else {
                effects.into_iter().for_each(|(key, effect)| self.apply(family, key, effect));
            }
        }
        self.bytes += OVERHEAD * self.dirty.merge(dirty);
    }

    /// Merges the earlier effects into the later ones, which is cheaper when the later map is larger.
    fn add_many(&mut self, family: Family, later: Effects) {
        self.bytes += later.iter().map(|(key, effect)| effect.size(key)).sum::<usize>();
        for (key, earlier) in std::mem::replace(&mut self.effects[family as usize], later) {
            let Some(later) = self.effects[family as usize].insert(key.clone(), earlier) else { continue };
            self.bytes -= later.size(&key);
            self.apply(family, key, later);
        }
    }

    fn apply(&mut self, family: Family, key: RowKey, effect: Effect) {
        match self.effects[family as usize].entry(key) {
            Entry::Vacant(entry) => {
                self.bytes += effect.size(entry.key());
                entry.insert(effect);
            }
            Entry::Occupied(mut entry) => {
                self.bytes -= entry.get().size(entry.key());
                if effect.value.is_none() && entry.get().is_new {
                    entry.remove();
                } else {
                    self.bytes += effect.size(entry.key());
                    entry.get_mut().value = effect.value;
                }
            }
        }
    }
}

/// The generations above RocksDB. Drop a clone before the next commit, which would otherwise copy the active one.
#[derive(Clone, Default)]
pub(crate) struct Layers {
    pub(crate) active: Arc<Generation>,
    pub(crate) sealed: Option<Arc<Generation>>,
}

impl Layers {
    /// The effects on a family, newest first.
    pub(crate) fn of(&self, family: Family) -> impl Iterator<Item = &Effects> {
        std::iter::once(&self.active).chain(&self.sealed).map(move |layer| &layer.effects[family as usize])
    }

    /// The newest effect on a row.
    pub(crate) fn get(&self, family: Family, key: &RowKey) -> Option<&Effect> {
        self.of(family).find_map(|effects| effects.get(key))
    }

    /// Approximate memory use, bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.active.bytes + self.sealed.as_ref().map_or(0, |sealed| sealed.bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::{around, effects};

    #[test]
    fn later_effects_win_around_the_bulk_merge_threshold() {
        for count in around(BULK_MERGE_THRESHOLD) {
            let (mut generation, mut earlier) =
                (Generation::default(), effects(Family::Fields, 10, Some(100)));
            earlier[Family::Fields as usize].values_mut().take(3).for_each(|effect| effect.is_new = true);
            generation.add(Vec::new(), earlier, DirtySet::default());
            generation.add(Vec::new(), effects(Family::Fields, count, None), DirtySet::default());
            let merged = &generation.effects[Family::Fields as usize];
            assert_eq!(merged.len(), count - 3, "new rows need no tombstones");
            assert!(merged.values().all(|effect| effect.value.is_none()));
            assert_eq!(generation.bytes, merged.iter().map(|(key, effect)| effect.size(key)).sum::<usize>());
        }
    }
}
