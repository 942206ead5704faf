//! Savepoints (marks) within a run, used to roll back a command, script or transaction that exceeded a limit.
//!
//! Content under versions allocated after the savepoint is discarded wholesale, from RocksDB too if it was spilled. For
//! every other key, an undo log keeps the effect that was pending before the change.

use std::sync::Arc;

use adapter_api::shard::Ownership;

use super::Overlay;
use crate::embedded::db::databases::Databases;
use crate::embedded::db::effects::Effect;
use crate::embedded::db::row::RowKey;
use crate::embedded::db::rows::{AllEffects, RangeDeletion};
use crate::embedded::db::schema::{Family, version_start};
use crate::embedded::staging::StagedArguments;

/// A savepoint: the run's state when it was set, and the undo log since then.
pub(super) struct Savepoint {
    number: u32,
    next_version: u64,
    databases: Databases,
    live_bytes: u64,
    ownership: Option<Arc<Ownership>>,
    offered: StagedArguments,
    cleared: bool,
    loading: bool,
    bytes: usize,
    ranges: usize,
    holes: usize,
    touched: usize,
    moved: usize,
    /// The undo log: each changed key with its previous pending effect, oldest first.
    log: Vec<(Family, RowKey, Option<Effect>)>,
    /// The effects discarded by the first clear of the store after the savepoint.
    removed: Option<Box<Removed>>,
}

/// The pending effects that clearing the store discards.
pub(super) struct Removed {
    pub(super) pending: AllEffects,
    pub(super) ranges: Vec<RangeDeletion>,
    pub(super) touched: Vec<(Family, Vec<u8>)>,
    pub(super) moved: Vec<Vec<u8>>,
}

impl Savepoint {
    /// The first version allocated after the savepoint.
    pub(super) fn next_version(&self) -> u64 {
        self.next_version
    }

    /// Whether an effect was written since the savepoint, so that the one before it is in the log.
    pub(super) fn has_logged(&self, effect: &Effect) -> bool {
        effect.mark >= self.number
    }

    /// Logs the previous pending effect of a key that is being changed.
    pub(super) fn note(&mut self, family: Family, key: &[u8], before: Option<Effect>) {
        let is_new = family.version_of(key).is_some_and(|version| version >= self.next_version);
        let is_logged = before.as_ref().is_some_and(|before| self.has_logged(before));
        if self.removed.is_none() && !is_new && !is_logged {
            self.log.push((family, RowKey::of(key), before));
        }
    }

    /// Saves the effects that clearing the store discarded.
    pub(super) fn note_clear(&mut self, removed: Removed) {
        self.removed.get_or_insert_with(|| Box::new(removed));
    }
}

impl Overlay<'_> {
    /// Sets a savepoint.
    pub(crate) fn mark(&mut self) {
        self.gathered.mark();
        self.marks += 1;
        self.savepoints.push(Savepoint {
            number: self.marks,
            next_version: self.state.next_version,
            databases: self.state.databases.clone(),
            live_bytes: self.state.live_bytes,
            ownership: self.state.ownership.clone(),
            offered: self.offered.clone(),
            cleared: self.cleared,
            loading: self.loading,
            bytes: self.bytes,
            ranges: self.ranges.len(),
            holes: self.holes.len(),
            touched: self.touched.len(),
            moved: self.moved.len(),
            log: Vec::new(),
            removed: None,
        });
    }

    /// Releases the innermost savepoint and keeps the changes made since.
    pub(crate) fn keep(&mut self) {
        self.gathered.keep();
        let Some((inner, outer)) = self.savepoints.pop().zip(self.savepoints.last_mut()) else { return };
        for (family, key, before) in inner.log {
            outer.note(family, key.bytes(), before);
        }
        if let Some(removed) = inner.removed {
            outer.note_clear(*removed);
        }
    }

    /// Rolls back to the innermost savepoint.
    pub(crate) fn undo(&mut self) {
        let Some(mark) = self.savepoints.pop() else { return };
        self.gathered.undo();
        if let Some(removed) = mark.removed {
            let Removed { pending, ranges, touched, moved } = *removed;
            (self.pending, self.ranges, self.touched, self.moved) = (pending, ranges, touched, moved);
        }
        let first_new = version_start(mark.next_version);
        for family in Family::VERSIONED {
            self.pending[family as usize].split_off(&RowKey::of(&first_new));
        }
        for (family, key, before) in mark.log.into_iter().rev() {
            let pending = &mut self.pending[family as usize];
            match before {
                Some(before) => pending.insert(key, before),
                None => pending.remove(&key),
            };
        }
        self.ranges.truncate(mark.ranges);
        self.holes.truncate(mark.holes);
        self.touched.truncate(mark.touched);
        self.moved.truncate(mark.moved);
        if self.unspilled_from > mark.next_version {
            // Versions are never reused, so no later put falls into these ranges.
            let end = version_start(self.unspilled_from);
            self.ranges.extend(Family::VERSIONED.map(|family| (family, first_new.clone(), end.clone())));
        }
        (self.state.databases, self.state.live_bytes) = (mark.databases, mark.live_bytes);
        (self.offered, self.cleared, self.loading) = (mark.offered, mark.cleared, mark.loading);
        (self.bytes, self.state.ownership) = (mark.bytes, mark.ownership);
    }
}
