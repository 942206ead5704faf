//! The limits of the scan cache, and its results beside those of RocksDB.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use adapter_api::keyspace::{Direction, Keyspace, KeyspaceMut, Kind};
use adapter_commands::command::random::SeededRng;

use super::*;
use crate::embedded::db::schema::{KeyBuf, version_range};
use crate::embedded::db::store::Store;
use crate::embedded::keyspace::view::View;
use crate::embedded::tests::{around, commit, effects, new_store};

const CAPACITY: usize = 8 << 20;

fn new_cache() -> ScanCache {
    ScanCache::new(Cache::new_lru_cache(CAPACITY), CAPACITY)
}

/// Scans the rows of a version, which are one row of `bytes`. Returns whether the cache has served them.
fn is_served(cache: &ScanCache, version: u64, bytes: usize, flow: Flow) -> bool {
    let mut is_served = true;
    let stored = |visit: &mut Visitor<'_>| {
        is_served = false;
        visit(b"", &vec![0; bytes - ROW_HEAD])
    };
    assert_eq!(
        cache.scan(&version_range(version), cache.commits(), stored, &mut |_, _| Ok(flow)).unwrap(),
        flow
    );
    is_served
}

fn three_scans(cache: &ScanCache, version: u64, bytes: usize) -> [bool; 3] {
    [(); 3].map(|()| is_served(cache, version, bytes, Flow::Continue(())))
}

#[test]
fn the_third_scan_is_served_between_the_size_limits() {
    let largest = CAPACITY / 2 - MAX_CHANGED_BYTES;
    for bytes in [MIN_BYTES, largest].into_iter().flat_map(around) {
        assert_eq!(
            three_scans(&new_cache(), 0, bytes),
            [false, false, (MIN_BYTES..=largest).contains(&bytes)]
        );
    }
}

#[test]
fn an_interrupted_scan_neither_registers_nor_copies() {
    let (cache, flows) = (new_cache(), [Flow::Break(()), Flow::Continue(())].repeat(3));
    let served: Vec<_> = flows.into_iter().map(|flow| is_served(&cache, 0, MIN_BYTES, flow)).collect();
    assert_eq!(served, [false, false, false, false, true, true]);
}

#[test]
fn only_an_idle_entry_makes_room() {
    let margin = Duration::from_secs(10);
    for (idle, is_dropped) in [(MAX_IDLE - margin, false), (MAX_IDLE, true)] {
        let cache = new_cache();
        assert!(three_scans(&cache, 0, CAPACITY / 4)[2]);
        cache.lock().entries[0].used_at -= idle;
        assert_eq!(three_scans(&cache, 1, CAPACITY / 4)[2], is_dropped);
        assert_eq!(cache.lock().reserved(), CAPACITY / 4 + MAX_CHANGED_BYTES);
    }
}

#[test]
fn an_entry_is_dropped_beyond_the_limit_on_changes() {
    let change = |len| effects(FAMILY, 1, Some(len));
    let overhead = change(100)[FAMILY as usize].unordered().next().unwrap().1.size(&[0; 8]) - 100;
    for bytes in around(MAX_CHANGED_BYTES) {
        let cache = new_cache();
        three_scans(&cache, 0, MIN_BYTES);
        cache.add(false, &[], &change(bytes - overhead));
        assert_eq!(is_served(&cache, 0, MIN_BYTES, Flow::Continue(())), bytes <= MAX_CHANGED_BYTES);
    }
}

#[test]
fn a_range_deletion_drops_exactly_the_entries_that_it_overlaps() {
    let cache = new_cache();
    (0..3).for_each(|version| assert!(three_scans(&cache, version, MIN_BYTES)[2]));
    let KeyRange { lower, upper } = version_range(1);
    let elsewhere = (Family::Fields, KeyBuf::new(), version_range(9).lower);
    cache.add(false, &[(FAMILY, lower, upper.unwrap()), elsewhere], &AllEffects::default());
    assert_eq!([0, 1, 2].map(|version| three_scans(&cache, version, MIN_BYTES)[0]), [true, false, true]);
    cache.add(true, &[], &AllEffects::default());
    assert_eq!(cache.lock().reserved(), 0);
}

fn records(view: &View<'_>) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut records = Vec::new();
    let mut add = |name: &[u8], record: &[u8]| {
        records.push((name.to_vec(), record.to_vec()));
        Flow::Continue(())
    };
    view.stream_visit(b"k", &[2], &[3], Direction::Forward, &mut add).unwrap();
    records
}

/// Only this kind of view uses the cache.
fn detached(store: &Store) -> View<'_> {
    View::detached(store, 0, 0, &[b"k"]).unwrap().unwrap()
}

#[test]
fn old_and_new_views_see_their_own_rows_through_random_commits() {
    let ((_dir, mut store), mut random, mut served) = (new_store(), SeededRng::new(1), 0);
    // Larger runs bypass the buffer.
    store.seal_rows_at = 16 << 10;
    let mut old = None;
    for step in 0..400_u32 {
        commit(&store, |txn| {
            match step % 100 {
                0 if step == 200 => txn.clear()?,
                0 => drop(txn.remove(b"k")?),
                50 => txn.stream_remove_range(b"k", &[2, 10], &[2, 20], 10)?,
                _ => {}
            }
            txn.records_save(b"k", Kind::VectorSet, 1)?;
            for _ in 0..if step % 100 == 0 { 400 } else { random.below(8) } {
                let name = [1 + random.below(3) as u8, random.below(200) as u8];
                match random.below(4) {
                    0 => txn.stream_remove(b"k", &name)?,
                    _ => txn.stream_put(b"k", &name, &step.to_le_bytes().repeat(1500))?,
                }
            }
            Ok(())
        });
        let (new, expected) = (detached(&store), records(&View::fixed(&store, 0)));
        served += u32::from(store.scan_cache.lock().entries.iter().any(|entry| entry.copy.get().is_some()));
        let views = old.take().into_iter().chain([(new, expected)]);
        for (view, expected) in views {
            assert!(records(&view) == expected, "step {step}");
            old = Some((view, expected));
        }
    }
    assert!(served > 200, "only {served} steps had a copy");
}
