//! Reading through a run's effects.

use std::sync::Arc;

use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::following::Following;
use adapter_api::keyspace::{Direction, Flow};
use adapter_api::shard::Ownership;

use super::{Overlay, Spill};
use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::multi_get::ValueVisitor;
use crate::embedded::db::rows::RangeDeletion;
use crate::embedded::db::scan::{Scan, ScanBase, Visitor};
use crate::embedded::db::scan_cache::CommitCount;
use crate::embedded::db::schema::{Family, KeyBuf};
use crate::embedded::db::state::State;
use crate::embedded::db::store::Store;
use crate::embedded::keyspace::reader::Reader;
use crate::embedded::offload::remote::RemoteValues;

impl Overlay<'_> {
    fn is_in_hole(&self, family: Family, key: &[u8]) -> bool {
        self.holes.iter().any(|(of, from, to)| *of == family && from.as_slice() <= key && key < to.as_slice())
    }

    /// The value or absence of a row, if the run's own effects decide it.
    fn uncommitted(&self, family: Family, key: &[u8]) -> Option<Option<&[u8]>> {
        match self.pending[family as usize].get(key) {
            Some(effect) => Some(effect.value.as_deref()),
            None if family == Family::Meta && self.absent.contains(key) => Some(None),
            None => (self.nothing_below(family, key) || self.is_in_hole(family, key)).then_some(None),
        }
    }

    /// The parts of a range in ascending order, and whether each is a hole.
    fn split_at_holes(&self, family: Family, range: &KeyRange) -> Vec<(KeyRange, bool)> {
        let mut holes: Vec<&RangeDeletion> = self.holes.iter().filter(|hole| hole.0 == family).collect();
        holes.sort_unstable();
        let (mut parts, mut rest) = (Vec::new(), range.clone());
        for (_, from, to) in holes {
            for (end, is_hole) in [(from, false), (to, true)] {
                let end = rest.upper.as_ref().map_or(end, |upper| upper.min(end)).clone();
                if rest.lower < end {
                    let lower = std::mem::replace(&mut rest.lower, end.clone());
                    parts.push((KeyRange::new(lower, end), is_hole));
                }
            }
        }
        parts.push((rest, false));
        parts
    }

    fn scan_part(&self, scan: &Scan<'_>, is_hole: bool, visit: &mut Visitor<'_>) -> Outcome<Flow> {
        let pending = &self.pending[scan.family as usize];
        if is_hole || self.nothing_below(scan.family, &scan.range.lower) {
            return self.store.scan(scan, std::iter::once(pending), ScanBase::Nothing, visit);
        }
        let snapshot = match &self.speculation {
            Some(speculation) => speculation.snapshot_of(scan.family, &scan.range.lower)?,
            None => self.dry_run,
        };
        let layers = std::iter::once(pending).chain(self.layers.of(scan.family));
        let uncached = |visit: &mut Visitor<'_>| {
            self.store.scan_newest(scan, layers, ScanBase::Stored(snapshot), self.on_miss, visit)
        };
        // The scan cache follows commits, and so misses what is spilled.
        let is_committed = self.speculation.is_none()
            && self.dry_run.is_none()
            && self.spill == Spill::NewVersions
            && scan.family.version_of(&scan.range.lower).is_some_and(|version| version < self.new_from);
        if is_committed {
            self.store.scan_cached(scan, CommitCount::NEWEST, Some(pending), uncached, visit)
        } else {
            uncached(visit)
        }
    }
}

impl Reader for Overlay<'_> {
    fn store(&self) -> &Store {
        self.store
    }

    fn cluster_version(&self) -> u16 {
        self.cluster_version
    }

    fn get<T>(&self, family: Family, key: &[u8], decode: impl FnOnce(&[u8]) -> T) -> Outcome<Option<T>> {
        if let Some(value) = self.uncommitted(family, key) {
            return Ok(value.map(decode));
        }
        if let Some(speculation) = &self.speculation {
            return speculation.get(self.store, family, key, decode);
        }
        if self.dry_run.is_some() {
            return self.store.get(self.dry_run, family, key, decode);
        }
        if let Some(value) = self.readahead.get(family, key) {
            return Ok(Some(decode(value)));
        }
        // Spilled rows are not committed, so they must not enter the row cache.
        if family == Family::Meta || family.version_of(key).is_some_and(|version| version >= self.new_from) {
            return self.store.newest(family, key, self.on_miss, decode);
        }
        self.store.row(&self.layers, family, key, self.on_miss, decode)
    }

    fn multi_get(&self, family: Family, keys: &[KeyBuf], visit: &mut ValueVisitor<'_>) -> Outcome<()> {
        if self.speculation.is_some() || self.dry_run.is_some() {
            return self.get_each(family, keys, visit);
        }
        let buffered = |key: &[u8]| {
            self.uncommitted(family, key).or_else(|| Some(self.layers.get(family, key)?.value.as_deref()))
        };
        self.store.multi_get(family, keys, buffered, self.on_miss, visit)
    }

    fn scan(
        &self,
        family: Family,
        range: &KeyRange,
        direction: Direction,
        visit: &mut Visitor<'_>,
    ) -> Outcome<Flow> {
        if self.holes.is_empty() {
            return self.scan_part(&Scan { family, range, direction }, false, visit);
        }
        let mut parts = self.split_at_holes(family, range);
        if direction == Direction::Backward {
            parts.reverse();
        }
        for (range, is_hole) in &parts {
            if self.scan_part(&Scan { family, range, direction }, *is_hole, visit)?.is_break() {
                return Ok(Flow::Break(()));
            }
        }
        Ok(Flow::Continue(()))
    }

    fn state(&self) -> Outcome<State> {
        // The counts of keys are not validated when a speculative result is adopted.
        if self.speculation.is_some() { Err(Stop::Pending) } else { Ok(self.state.clone()) }
    }

    fn database_id(&self, database: u8) -> Outcome<u32> {
        Ok(self.state.databases.id(database))
    }

    fn following(&self) -> Following {
        self.following
    }

    fn ownership(&self) -> Outcome<Option<Arc<Ownership>>> {
        Ok(self.state.ownership.clone())
    }

    fn reports_expired(&self) -> bool {
        false
    }

    fn is_loading(&self) -> bool {
        self.loading
    }

    fn remote(&self) -> Option<&dyn RemoteValues> {
        self.remote
    }
}
