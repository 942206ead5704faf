//! Reading ahead in a list that a run drains: one scan costs much less than a RocksDB look-up for each element.

use std::ops::Range;

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, End, Flow};

use super::Overlay;
use crate::embedded::db::scan::{Scan, ScanBase};
use crate::embedded::db::schema::{Family, Record, place_range, split_place_key};
use crate::embedded::keyspace::spans::Span;
use crate::planner::{Window, for_pops};

/// Prefetched committed elements. They stay valid for the whole run, because its own effects are checked first.
#[derive(Default)]
pub(super) struct Readahead {
    version: u64,
    pops: u64,
    places: Span,
    /// The elements from the start of `places` on, as parts of `values`.
    rows: Vec<Range<usize>>,
    values: Vec<u8>,
}

impl Readahead {
    pub(super) fn get(&self, family: Family, key: &[u8]) -> Option<&[u8]> {
        if family != Family::Elements || family.version_of(key) != Some(self.version) {
            return None;
        }
        let at = split_place_key(key).ok()?.checked_sub(self.places.start)?;
        Some(&self.values[self.rows.get(usize::try_from(at).ok()?)?.clone()])
    }
}

impl Overlay<'_> {
    /// Counts a pop, and prefetches elements of the span at that end of the list once the pops form a streak.
    pub(crate) fn before_pop(&mut self, list: &Record, version: u64, span: &Span, end: End) -> Outcome<()> {
        let ahead = &mut self.readahead;
        if ahead.version != version {
            *ahead = Readahead { version, ..Readahead::default() };
        }
        ahead.pops += 1;
        let next = if end == End::Head { span.start } else { span.end - 1 };
        let is_committed = version < self.new_from && self.speculation.is_none() && self.dry_run.is_none();
        if ahead.places.contains(&next) || !is_committed {
            return Ok(());
        }
        let Some(places) = for_pops(ahead.pops, span, end, || list.average_bytes(1)) else {
            return Ok(());
        };
        ahead.places = places;
        ahead.rows.clear();
        ahead.values.clear();
        let range = place_range(version, &ahead.places);
        let scan = Scan { family: Family::Elements, range: &range, direction: Direction::Forward };
        let _ = self.store.scan_newest(
            &scan,
            self.layers.of(scan.family),
            ScanBase::Stored(None),
            self.on_miss,
            &mut |key, value| {
                // An element that this run has pushed or moved may be missing.
                if split_place_key(key)? != ahead.places.start + ahead.rows.len() as u64 {
                    return Ok(Flow::Break(()));
                }
                let start = ahead.values.len();
                ahead.values.extend_from_slice(value);
                ahead.rows.push(start..ahead.values.len());
                // The average may be far off.
                let is_full = ahead.values.len() as u64 > 2 * Window::POPS.bytes;
                Ok(if is_full { Flow::Break(()) } else { Flow::Continue(()) })
            },
        )?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::db::record::ELEMENT_OVERHEAD;
    use crate::embedded::tests::{around, commit, new_store};
    use crate::planner::STREAK;

    #[test]
    fn pops_at_both_ends_find_committed_and_pending_elements() {
        let (_dir, store) = new_store();
        for (pushed, popped) in
            [End::Head, End::Tail].into_iter().flat_map(|it| [(it, End::Head), (it, End::Tail)])
        {
            commit(&store, |txn| (0..50).try_for_each(|n| txn.push(b"k", End::Tail, &[n])));
            commit(&store, |txn| {
                (50..100).try_for_each(|n| txn.push(b"k", pushed, &[n]))?;
                let mut expected: Vec<u8> = match pushed {
                    End::Head => (50..100).rev().chain(0..50).collect(),
                    End::Tail => (0..100).collect(),
                };
                if popped == End::Tail {
                    expected.reverse();
                }
                let found = std::iter::from_fn(|| Some(txn.pop(b"k", popped).unwrap()?[0]));
                assert_eq!(Vec::from_iter(found), expected);
                Ok(())
            });
        }
    }

    #[test]
    fn pops_return_every_element_around_the_byte_limits() {
        let (_dir, store) = new_store();
        // The old format tracks no sizes, so only the scan's own limit applies there.
        let bytes = Window::POPS.bytes;
        for (is_extended, limit) in [(false, bytes - 1), (true, bytes / STREAK - ELEMENT_OVERHEAD)] {
            for len in around(limit as usize) {
                commit(&store, |txn| {
                    txn.source.state.is_extended = is_extended;
                    (0..12).try_for_each(|n| txn.push(b"k", End::Tail, &vec![n; len]))
                });
                commit(&store, |txn| {
                    assert!((0..12).all(|n| txn.pop(b"k", End::Head).unwrap().unwrap() == vec![n; len]));
                    assert_eq!(txn.source.readahead.rows.is_empty(), is_extended && len as u64 > limit);
                    Ok(())
                });
            }
        }
    }
}
