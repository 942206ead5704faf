//! Look-ups and ordered scans of rows through the layers in memory and RocksDB.

use adapter_api::blocking;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Direction, Flow};
use rocksdb::perf::PerfMetric;
use rocksdb::{ReadOptions, Snapshot};
use smallvec::SmallVec;

use crate::embedded::cold::{Load, OnMiss};
use crate::embedded::db::cursor::Cursor;
use crate::embedded::db::disk;
use crate::embedded::db::effects::Effects;
use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::merge::Merge;
use crate::embedded::db::row_cache::{NEWEST, RowCache};
use crate::embedded::db::rows::Layers;
use crate::embedded::db::schema::{Family, KeyBuf, join};
use crate::embedded::db::store::Store;

/// The maximum number of consecutive tombstones that a brief scan skips.
const BRIEF_TOMBSTONES: u64 = 4096;
/// A scan that misses loads this many rows for each that it has visited.
const LOAD_FACTOR: u64 = 4;

/// The callback of a scan, given the key and the value.
pub(crate) type Visitor<'v> = dyn FnMut(&[u8], &[u8]) -> Outcome<Flow> + 'v;

/// The parameters of a scan.
pub(crate) struct Scan<'a> {
    pub(crate) family: Family,
    pub(crate) range: &'a KeyRange,
    pub(crate) direction: Direction,
}

/// The data source beneath the in-memory layers of a scan.
#[derive(Clone, Copy)]
pub(crate) enum ScanBase<'a> {
    /// Only the layers are read.
    Nothing,
    /// RocksDB, at the snapshot if there is one.
    Stored(Option<&'a Snapshot<'a>>),
    /// RocksDB, for a read that must be brief: the scan fails with [`Stop::Pending`] at a long run of tombstones.
    StoredBriefly,
}

impl Store {
    /// Looks up a committed row. No run may be committed meanwhile.
    pub(crate) fn row<T>(
        &self,
        layers: &Layers,
        family: Family,
        key: &[u8],
        on_miss: OnMiss<'_>,
        decode: impl FnOnce(&[u8]) -> T,
    ) -> Outcome<Option<T>> {
        if let Some(effect) = layers.get(family, key) {
            return Ok(effect.value.as_deref().map(decode));
        }
        self.stored_row(None, family, key, on_miss, decode)
    }

    /// Looks up a committed row in the row cache and then in RocksDB, at the snapshot if there is one. The row must not have
    /// been buffered when the snapshot was taken. Without a snapshot it must not be buffered now, and no run may be
    /// committed meanwhile.
    pub(crate) fn stored_row<T>(
        &self,
        snapshot: Option<&Snapshot<'_>>,
        family: Family,
        key: &[u8],
        on_miss: OnMiss<'_>,
        decode: impl FnOnce(&[u8]) -> T,
    ) -> Outcome<Option<T>> {
        let is_covered = RowCache::covers(family, key);
        let sequence = snapshot.map_or(NEWEST, Snapshot::sequence_number);
        if is_covered && let Some(value) = self.row_cache.get(family, key, sequence) {
            return Ok(Some(decode(&value)));
        }
        let decode = |value: &[u8]| {
            if is_covered {
                self.row_cache.insert(family, key, value, sequence);
            }
            decode(value)
        };
        match snapshot {
            Some(_) => self.get(snapshot, family, key, decode),
            None => self.newest(family, key, on_miss, decode),
        }
    }

    /// Visits the rows of a range. `layers` come newest first. Returns whether the visitor stopped the scan.
    pub(crate) fn scan<'a>(
        &'a self,
        scan: &Scan<'_>,
        layers: impl Iterator<Item = &'a Effects>,
        below: ScanBase<'a>,
        visit: &mut Visitor<'_>,
    ) -> Outcome<Flow> {
        self.merge(scan, layers, below, false, visit)?.ok_or(Stop::Pending)
    }

    /// Like `scan`, with a handler for misses. No run may be committed meanwhile.
    pub(crate) fn scan_newest<'a>(
        &'a self,
        scan: &Scan<'_>,
        layers: impl Iterator<Item = &'a Effects>,
        below: ScanBase<'a>,
        on_miss: OnMiss<'_>,
        visit: &mut Visitor<'_>,
    ) -> Outcome<Flow> {
        let Scan { family, range, direction } = *scan;
        // A scan of records bypasses the block cache.
        let Some(handler) = on_miss.filter(|_| self.disk.is_slow() && family != Family::Meta) else {
            return self.scan(scan, layers, below, visit);
        };
        let layers: SmallVec<&Effects, 3> = layers.collect();
        let (mut last, mut visited) = (KeyBuf::new(), 0);
        let cached = self.merge(scan, layers.iter().copied(), below, true, &mut |key, value| {
            last.clear();
            last.extend_from_slice_copy(key);
            visited += 1;
            visit(key, value)
        })?;
        if let Some(flow) = cached {
            return Ok(flow);
        }
        let rest = match direction {
            _ if visited == 0 => range.clone(),
            Direction::Forward => KeyRange { lower: join(&[&last, &[0]]), upper: range.upper.clone() },
            Direction::Backward => KeyRange::new(range.lower.clone(), last),
        };
        let (rows, is_brief) = ((visited + 1) * LOAD_FACTOR, matches!(below, ScanBase::StoredBriefly));
        handler.missed(vec![Load::Range { family, range: rest.clone(), direction, rows, is_brief }])?;
        blocking(|| self.scan(&Scan { range: &rest, ..*scan }, layers.into_iter(), below, visit))
    }

    /// Returns `None` if a scan that `is_cached_only` has missed.
    fn merge<'a>(
        &'a self,
        scan: &Scan<'_>,
        layers: impl Iterator<Item = &'a Effects>,
        below: ScanBase<'a>,
        is_cached_only: bool,
        visit: &mut Visitor<'_>,
    ) -> Outcome<Option<Flow>> {
        let Scan { family, range, direction } = *scan;
        if range.is_empty() {
            return Ok(Some(Flow::Continue(())));
        }
        let skipped_before = tombstones_skipped();
        let stored = match below {
            ScanBase::Nothing => None,
            ScanBase::Stored(snapshot) if is_cached_only => {
                Some(self.cursor_with(disk::cached_only(), snapshot, family, range, direction)?)
            }
            ScanBase::Stored(snapshot) => Some(self.cursor(snapshot, family, range, direction)?),
            ScanBase::StoredBriefly => {
                let mut options = if is_cached_only { disk::cached_only() } else { ReadOptions::default() };
                options.set_max_skippable_internal_keys(BRIEF_TOMBSTONES);
                Some(self.cursor_with(options, None, family, range, direction)?)
            }
        };
        let mut merge = Merge::new(scan, layers, stored);
        let stopped_at = match merge.run(visit) {
            Err(Stop::Pending) if merge.stored.as_ref().is_some_and(Cursor::has_missed) => return Ok(None),
            stopped_at => stopped_at?,
        };
        let flow = if stopped_at.is_some() { Flow::Break(()) } else { Flow::Continue(()) };
        let skipped = merge.skipped + tombstones_skipped().saturating_sub(skipped_before);
        self.chores.note_waste(skipped.saturating_sub(merge.visited), || {
            let passed = match (direction, stopped_at) {
                (_, None) => range.clone(),
                (Direction::Forward, Some(last)) => KeyRange::new(range.lower.clone(), last),
                (Direction::Backward, Some(last)) => KeyRange { lower: last, upper: range.upper.clone() },
            };
            (family, passed)
        });
        Ok(Some(flow))
    }
}

/// How many tombstones RocksDB's iterators have stepped over on this thread.
fn tombstones_skipped() -> u64 {
    disk::thread_count(PerfMetric::InternalDeleteSkippedCount)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::{around, effects, new_store};

    #[test]
    fn a_brief_scan_aborts_beyond_the_tombstone_limit() {
        for count in around(BRIEF_TOMBSTONES) {
            let ((_dir, store), family, mut batch) =
                (new_store(), Family::Fields, rocksdb::WriteBatch::default());
            store.put_effects(&mut batch, &[], &effects(family, count as usize, None)).unwrap();
            store.put(&mut batch, family, b"live", b"").unwrap();
            store.write(batch).unwrap();
            let scan = Scan { family, range: &KeyRange::from(KeyBuf::new()), direction: Direction::Forward };
            let on_miss = |_| -> Outcome<()> { panic!("tombstones are no miss") };
            store.disk.assume_slow();
            match store.scan_newest(
                &scan,
                std::iter::empty(),
                ScanBase::StoredBriefly,
                Some(&on_miss),
                &mut |_, _| Ok(Flow::Break(())),
            ) {
                Ok(flow) => assert!(flow.is_break() && count <= BRIEF_TOMBSTONES, "{count}"),
                Err(stop) => assert!(matches!(stop, Stop::Pending) && count > BRIEF_TOMBSTONES, "{count}"),
            }
        }
    }
}
