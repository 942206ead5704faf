//! Rows in memory: the effects of a run, and those of committed runs that RocksDB does not have yet.
//!
//! A *row* is an entry of any column family but `meta`, whose records are buffered in the
//! [record cache](super::record_cache). Committed effects gather in the active [`Generation`]. It is sealed together with
//! the buffered records, and both are written as one batch with their log position. A row that is overwritten meanwhile
//! is written once, and a row that is created and deleted meanwhile is never written.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Bound;
use std::sync::Arc;

use smallvec::SmallVec;

use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::schema::{Family, KeyBuf};
use crate::embedded::offload::dirty_log::DirtySet;

/// Approximate memory overhead of an effect, bytes.
const OVERHEAD: usize = 96;

/// The key of a row. It orders as its bytes do.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RowKey(SmallVec<[u8; 40]>);

impl RowKey {
    pub(crate) fn of(bytes: &[u8]) -> Self {
        Self(SmallVec::from_slice(bytes))
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.0
    }
}

impl Ord for RowKey {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        compare(&self.0, &other.0)
    }
}

impl PartialOrd for RowKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Compares bytes. Keys begin with numbers or hashes, so the first words usually decide without a call of `memcmp`.
#[inline]
pub(crate) fn compare(mut left: &[u8], mut right: &[u8]) -> Ordering {
    for _ in 0..2 {
        let (Some((one, left_rest)), Some((other, right_rest))) =
            (left.split_first_chunk(), right.split_first_chunk())
        else {
            break;
        };
        match u64::from_be_bytes(*one).cmp(&u64::from_be_bytes(*other)) {
            Ordering::Equal => (left, right) = (left_rest, right_rest),
            decided => return decided,
        }
    }
    left.cmp(right)
}

/// A put or a delete.
#[derive(Clone, Debug)]
pub(crate) struct Effect {
    /// None for a delete.
    pub(crate) value: Option<Vec<u8>>,
    /// No older layer has the row, so deleting it needs no tombstone.
    pub(crate) is_new: bool,
    /// The number of the run's mark under which it was written.
    pub(crate) mark: u32,
}

impl Effect {
    /// Approximate memory use under a key, bytes.
    pub(crate) fn size(&self, key: &RowKey) -> usize {
        OVERHEAD + key.0.len() + self.value.as_ref().map_or(0, Vec::capacity)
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
    /// They precede `effects`. Reads ignore them: they cover dropped versions, and places outside of their list.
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
            effects.into_iter().for_each(|(key, effect)| self.apply(family, key, effect));
        }
        self.bytes += OVERHEAD * self.dirty.merge(dirty);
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
