//! Making the copies that scans have requested.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, Flow};
use rocksdb::{ReadOptions, Snapshot};

use super::accounts::with_headroom;
use super::part::Part;
use super::rows::{Builder, ROW_OVERHEAD, SortedRows};
use crate::embedded::db::effects::Effects;
use crate::embedded::db::merge::Merge;
use crate::embedded::db::scan::{Scan, Visitor};
use crate::embedded::db::store::Store;

/// Reading this many bytes of a value costs as much as a row.
pub(super) const BYTES_PER_ROW: usize = 1024;
/// A part is not copied while more of it is buffered, bytes. Taking those rows blocks commits.
pub(super) const MAX_BUFFERED_BYTES: usize = 2 << 20;
/// The buffer is then written early, if the part has a row of credit for this many buffered bytes.
pub(super) const DRAINED_BYTES_PER_ROW: usize = 128;

/// A part as of one commit.
pub(super) struct Source<'s> {
    store: &'s Store,
    part: Part,
    credit: u64,
    /// None if the part cannot be copied now.
    buffered: Option<Effects>,
    snapshot: Snapshot<'s>,
}

impl Store {
    /// Serves a request for a copy, and returns whether there was one. Only one thread may call this.
    pub(crate) fn fill_scan_cache(&self) -> bool {
        let has_request = self.scan_cache.lock().has_request();
        if has_request && let Some(source) = Source::begin(self) {
            source.finish();
        }
        has_request
    }
}

impl<'s> Source<'s> {
    pub(super) fn begin(store: &'s Store) -> Option<Self> {
        let _commits = store.pin_commits();
        let (part, credit) = store.scan_cache.lock().begin()?;
        let (layers, range) = (store.layers(), part.range());
        let (mut buffered, mut bytes) = (Effects::default(), 0);
        // A copy would keep the rows of a buffered range deletion for ever.
        let mut deletions =
            std::iter::once(&layers.active).chain(&layers.sealed).flat_map(|layer| &layer.ranges);
        let is_cut = deletions.any(|(family, from, to)| *family == part.family && range.overlaps(from, to));
        let fits = !is_cut
            && layers.of(part.family).flat_map(|rows| rows.range(&range)).all(|(key, effect)| {
                if buffered.get(key.bytes()).is_none() {
                    buffered.insert(key.clone(), effect.clone());
                }
                bytes += effect.size(key.bytes());
                bytes <= MAX_BUFFERED_BYTES
            });
        Some(Self { store, part, credit, buffered: fits.then_some(buffered), snapshot: store.raw_snapshot() })
    }

    pub(super) fn finish(self) {
        let copied = self.copy().unwrap_or_else(|error| {
            tracing::warn!(?error, "cannot copy a collection into the scan cache");
            None
        });
        let mut accounts = self.store.scan_cache.lock();
        match copied {
            Some((rows, cost)) => accounts.finish(self.part, rows, cost),
            None => accounts.give_up(self.part),
        }
    }

    /// The rows and their cost. They are measured first, so that no memory is taken for a part that does not fit.
    fn copy(&self) -> Outcome<Option<(SortedRows, u64)>> {
        let Some(buffered) = &self.buffered else {
            if self.credit >= (self.store.buffered_bytes() / DRAINED_BYTES_PER_ROW) as u64 {
                self.store.lock_and_drain()?;
            }
            return Ok(None);
        };
        let (room, mut bytes, mut cost) = (self.store.scan_cache.lock().room(), 0, 0);
        let is_whole = self.scan(buffered, &mut |key, value| {
            bytes += ROW_OVERHEAD + key.len() + value.len();
            cost += 1 + (value.len() / BYTES_PER_ROW) as u64;
            let fits = cost <= self.credit && with_headroom(bytes) <= room;
            Ok(if fits { Flow::Continue(()) } else { Flow::Break(()) })
        })?;
        if !is_whole || !self.store.scan_cache.lock().reserve(self.part, bytes) {
            return Ok(None);
        }
        let mut rows = Builder::default();
        self.scan(buffered, &mut |key, value| {
            rows.push(key, value);
            Ok(Flow::Continue(()))
        })?;
        Ok(Some((rows.finish(), cost)))
    }

    /// Returns whether it has reached the end.
    fn scan(&self, buffered: &Effects, visit: &mut Visitor<'_>) -> Outcome<bool> {
        let (family, range, direction) = (self.part.family, &self.part.range(), Direction::Forward);
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        let stored = self.store.cursor_with(options, Some(&self.snapshot), family, range, direction)?;
        let mut merge =
            Merge::new(&Scan { family, range, direction }, std::iter::once(buffered), Some(stored));
        Ok(merge.run(visit)?.is_none())
    }
}
