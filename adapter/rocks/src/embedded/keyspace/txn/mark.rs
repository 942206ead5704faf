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

/// The undo log keeps room for this many entries. That of a large command is freed before its effects are committed.
const KEPT_LOG_ENTRIES: usize = 1024;

/// The savepoints of a run. Only the innermost logs changes.
#[derive(Default)]
pub(super) struct Savepoints {
    /// Outermost first.
    open: Vec<Savepoint>,
    /// The undo log: each changed key with its previous pending effect, oldest first.
    log: Vec<(Family, RowKey, Option<Effect>)>,
    /// The sequence number of the latest savepoint.
    pub(super) latest: u32,
}

/// A savepoint: the run's state when it was set.
struct Savepoint {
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
    log: usize,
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
    /// Whether a rollback needs the effect that a key had before a change. One that was written since the savepoint has
    /// its predecessor in the log.
    fn needs(&self, family: Family, key: &[u8], before: Option<&Effect>) -> bool {
        self.removed.is_none()
            && before.is_none_or(|before| before.mark < self.number)
            && family.version_of(key).is_none_or(|version| version < self.next_version)
    }
}

impl Savepoints {
    pub(super) fn depth(&self) -> usize {
        self.open.len()
    }

    /// The first version allocated after the innermost savepoint.
    pub(super) fn next_version(&self) -> Option<u64> {
        self.open.last().map(|mark| mark.next_version)
    }

    /// Whether the previous pending effect of a key must be logged.
    pub(super) fn needs(&self, family: Family, key: &[u8], before: Option<&Effect>) -> bool {
        self.open.last().is_some_and(|mark| mark.needs(family, key, before))
    }

    /// Logs the previous pending effect of a key that is being changed. Returns it if no rollback needs it.
    pub(super) fn note(&mut self, family: Family, key: &[u8], before: Option<Effect>) -> Option<Effect> {
        if !self.needs(family, key, before.as_ref()) {
            return before;
        }
        self.log.push((family, RowKey::of(key), before));
        None
    }

    /// Empties the undo log after the outermost savepoint.
    fn clear_log(&mut self) {
        self.log.clear();
        self.log.shrink_to(KEPT_LOG_ENTRIES);
    }

    /// Saves the effects that clearing the store discarded.
    pub(super) fn note_clear(&mut self, removed: Removed) {
        if let Some(mark) = self.open.last_mut() {
            mark.removed.get_or_insert_with(|| Box::new(removed));
        }
    }
}

impl Overlay<'_> {
    /// Sets a savepoint.
    pub(crate) fn mark(&mut self) {
        self.gathered.mark();
        self.savepoints.latest += 1;
        self.savepoints.open.push(Savepoint {
            number: self.savepoints.latest,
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
            log: self.savepoints.log.len(),
            removed: None,
        });
    }

    /// Releases the innermost savepoint and keeps the changes made since.
    pub(crate) fn keep(&mut self) {
        self.gathered.keep();
        let Savepoints { open, log, .. } = &mut self.savepoints;
        let Some((inner, outer)) = open.pop().zip(open.last_mut()) else {
            return self.savepoints.clear_log();
        };
        log.extract_if(inner.log.., |(family, key, before)| {
            !outer.needs(*family, key.bytes(), before.as_ref())
        })
        .for_each(drop);
        outer.removed = outer.removed.take().or(inner.removed);
    }

    /// Rolls back to the innermost savepoint.
    pub(crate) fn undo(&mut self) {
        let Some(mark) = self.savepoints.open.pop() else { return };
        self.gathered.undo();
        if let Some(removed) = mark.removed {
            let Removed { pending, ranges, touched, moved } = *removed;
            (self.pending, self.ranges, self.touched, self.moved) = (pending, ranges, touched, moved);
        }
        let first_new = version_start(mark.next_version);
        for family in Family::VERSIONED {
            self.pending[family as usize].split_off(&RowKey::of(&first_new));
        }
        for (family, key, before) in self.savepoints.log.drain(mark.log..).rev() {
            let pending = &mut self.pending[family as usize];
            match before {
                Some(before) => pending.insert(key, before),
                None => pending.remove(&key),
            };
        }
        if self.savepoints.open.is_empty() {
            self.savepoints.clear_log();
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

#[cfg(test)]
mod tests {
    use adapter_api::keyspace::KeyspaceMut;

    use super::*;
    use crate::embedded::keyspace::txn::Txn;
    use crate::embedded::tests::{around, new_store};

    #[test]
    fn a_large_undo_log_is_freed_with_its_savepoint() {
        let (_dir, store) = new_store();
        for (count, is_kept) in around(KEPT_LOG_ENTRIES).into_iter().flat_map(|n| [(n, true), (n, false)]) {
            let mut txn = Txn::begin(&store, None);
            txn.mark();
            (0..count).for_each(|key| txn.string_put(&key.to_be_bytes(), b"v", None).unwrap());
            assert_eq!(txn.source.savepoints.log.len(), count);
            if is_kept {
                txn.keep()
            } else {
                txn.undo()
            }
            assert_eq!(txn.source.savepoints.log.capacity(), KEPT_LOG_ENTRIES);
        }
    }
}
