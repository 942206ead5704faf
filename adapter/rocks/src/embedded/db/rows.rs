//! Rows in memory: the effects of a run, and those of committed runs that RocksDB does not have yet.
//!
//! A *row* is an entry of any column family but `meta`, whose records are buffered in the
//! [record cache](super::record_cache). Committed effects gather in the active [`Generation`]. It is sealed together with
//! the buffered records, and both are written as one batch with their log position. A row that is overwritten meanwhile
//! is written once, and a row that is created and deleted meanwhile is never written.

use std::sync::Arc;

use crate::embedded::db::effects::{Applied, Effect, Effects, OVERHEAD};
use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::schema::{Family, KeyBuf};
use crate::embedded::offload::dirty_log::DirtySet;

/// Up to this many effects of a run are always inserted one by one.
const BULK_MERGE_THRESHOLD: usize = 4096;

/// The effects on every family.
pub(crate) type AllEffects = [Effects; Family::ALL.len()];

/// A range deletion: the family, the first key, and the exclusive end.
pub(crate) type RangeDeletion = (Family, KeyBuf, KeyBuf);

/// The effects as keys and values, in key order.
pub(crate) fn pairs(effects: &Effects) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> + Clone {
    effects.range(&KeyRange::from(KeyBuf::new())).map(|(key, effect)| (key.bytes(), effect.value.as_deref()))
}

/// The merged effects of consecutive runs.
#[derive(Clone)]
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

impl Default for Generation {
    fn default() -> Self {
        Self::with_room(|_| 0)
    }
}

impl Generation {
    fn with_room(rows: impl Fn(Family) -> usize) -> Self {
        let effects = Family::ALL.map(|family| Effects::for_writes(family, rows(family)));
        Self { effects, ranges: Vec::new(), dirty: DirtySet::default(), bytes: 0 }
    }

    /// Adds a later run.
    pub(crate) fn add(&mut self, ranges: Vec<RangeDeletion>, effects: AllEffects, dirty: DirtySet) {
        for (family, from, to) in ranges {
            self.effects[family as usize]
                .remove_range(&from..&to, |key, effect| self.bytes -= effect.size(key.bytes()));
            self.bytes += size_of::<RangeDeletion>();
            self.ranges.push((family, from, to));
        }
        for (family, effects) in
            Family::ALL.into_iter().zip(effects).filter(|(_, effects)| !effects.is_empty())
        {
            if effects.len() > self.effects[family as usize].len().max(BULK_MERGE_THRESHOLD) {
                self.add_many(family, effects);
            } else {
                effects.into_unordered().for_each(|(key, effect)| self.apply(family, key.bytes(), effect));
            }
        }
        self.bytes += OVERHEAD * self.dirty.merge(dirty);
    }

    /// Merges the earlier effects into the later ones, which is cheaper when the later map is larger.
    fn add_many(&mut self, family: Family, later: Effects) {
        self.bytes += later.unordered().map(|(key, effect)| effect.size(key.bytes())).sum::<usize>();
        for (key, earlier) in std::mem::replace(&mut self.effects[family as usize], later).into_unordered() {
            let Some(later) = self.effects[family as usize].insert(key.clone(), earlier) else { continue };
            self.bytes -= later.size(key.bytes());
            self.apply(family, key.bytes(), later);
        }
    }

    fn apply(&mut self, family: Family, key: &[u8], effect: Effect) {
        let Applied { before, bytes } = self.effects[family as usize].apply(key, effect);
        self.bytes = self.bytes + bytes - before.map_or(0, |before| before.size(key));
    }
}

/// The generations above RocksDB. Drop a clone before the next commit, which would otherwise copy the active one.
#[derive(Clone, Default)]
pub(crate) struct Layers {
    pub(crate) active: Arc<Generation>,
    pub(crate) sealed: Option<Arc<Generation>>,
}

impl Layers {
    /// Seals the active generation. The next one gets room for slightly more rows, so that under a steady load no table
    /// grows while commits block readers.
    pub(super) fn seal(&mut self) {
        let next = Generation::with_room(|family| self.active.effects[family as usize].len() * 9 / 8);
        self.sealed = Some(std::mem::replace(&mut self.active, Arc::new(next)));
    }

    /// The effects on a family, newest first.
    pub(crate) fn of(&self, family: Family) -> impl Iterator<Item = &Effects> {
        std::iter::once(&self.active).chain(&self.sealed).map(move |layer| &layer.effects[family as usize])
    }

    /// The newest effect on a row.
    pub(crate) fn get(&self, family: Family, key: &[u8]) -> Option<&Effect> {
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
            for key in 0..3_u64 {
                earlier[Family::Fields as usize].get_mut(&key.to_be_bytes()).unwrap().is_new = true;
            }
            generation.add(Vec::new(), earlier, DirtySet::default());
            generation.add(Vec::new(), effects(Family::Fields, count, None), DirtySet::default());
            let merged = &generation.effects[Family::Fields as usize];
            assert_eq!(merged.len(), count - 3, "new rows need no tombstones");
            assert!(merged.unordered().all(|(_, effect)| effect.value.is_none()));
            assert_eq!(
                generation.bytes,
                merged.unordered().map(|(key, effect)| effect.size(key.bytes())).sum::<usize>()
            );
        }
    }
}
