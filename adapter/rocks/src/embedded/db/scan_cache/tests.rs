//! The limits of the scan cache, and its results beside those of RocksDB.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use adapter_api::keyspace::{Direction, End, Keyspace, KeyspaceMut, Kind, Point};
use adapter_commands::command::random::SeededRng;

use super::accounts::{
    MAX_CHANGED_BYTES, MAX_HEADROOM, MAX_NEW_ACCOUNTS, MAX_UNPAID_WRITES, MIN_PRICE, PERIOD, SEEK, WRITE,
};
use super::fill::{BYTES_PER_ROW, DRAINED_BYTES_PER_ROW, MAX_BUFFERED_BYTES, Source};
use super::rows::{PAGE_OVERHEAD, ROW_OVERHEAD};
use super::*;
use crate::embedded::db::commit::Commit;
use crate::embedded::db::effects::Effect;
use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::row::RowKey;
use crate::embedded::db::schema::{KeyBuf, place_key, record_key, version_range, version_start};
use crate::embedded::keyspace::view::{View, ViewBudget};
use crate::embedded::tests::{around, commit, new_store};

const FAMILY: Family = Family::Fields;
/// Half of the tests' block cache.
const ROOM: usize = 4 << 20;
/// The memory of a copied row beyond its value.
const EMPTY_ROW: usize = ROW_OVERHEAD + 16;
const WEALTH: u64 = 1 << 30;

impl Store {
    /// Copies every part that has been scanned, if it fits.
    pub(crate) fn copy_all_scanned(&self) {
        let parts = self.scan_cache.lock().parts();
        for part in parts {
            self.scan_cache.lock().earn(part, WEALTH);
        }
        while self.fill_scan_cache() {}
    }
}

fn part(version: u64) -> Part {
    Part { family: FAMILY, version, section: None }
}

fn effect(len: usize) -> Effect {
    Effect { value: Some(vec![0; len].into()), is_new: false, mark: 0 }
}

fn changes(store: &Store, version: u64, count: u64, len: usize) -> Commit {
    let mut effects = AllEffects::default();
    for place in 0..count {
        effects[FAMILY as usize].insert(RowKey::of(&place_key(version, place)), effect(len));
    }
    Commit { is_cleared: false, ranges: Vec::new(), effects, dirty: Default::default(), state: store.state() }
}

/// Writes `count` rows with values of `len` bytes to RocksDB.
fn write(store: &Store, version: u64, count: u64, len: usize) {
    store.commit(changes(store, version, count, len), false).unwrap();
}

/// The length of a value whose effect has this size.
fn len_of_effect(bytes: usize) -> usize {
    bytes + 100 - effect(100).size(&[0; 16])
}

/// Gives a part this much credit, and serves the requests. Returns whether it has a copy.
fn earn(store: &Store, version: u64, credit: u64) -> bool {
    store.scan_cache.lock().earn(part(version), credit - SEEK);
    while store.fill_scan_cache() {}
    has_copy(store, version)
}

fn has_copy(store: &Store, version: u64) -> bool {
    store.scan_cache.lock().find(part(version), CommitCount::NEWEST).is_some()
}

#[test]
fn a_range_belongs_to_the_smallest_part_that_contains_it() {
    let section = |family, from: &[u8], to: KeyBuf| {
        Part::containing(family, &KeyRange::new(record_key(7, from), to)).map(|part| part.section)
    };
    assert_eq!(section(Family::Elements, &[2, 9], record_key(7, &[3])), Some(Some(2)));
    assert_eq!(section(Family::Elements, &[2, 9], record_key(7, &[3, 0])), Some(None));
    assert_eq!(section(Family::Elements, &[], record_key(7, &[0, 1])), Some(None));
    assert_eq!(section(Family::Elements, &[126], record_key(7, &[127])), Some(Some(126)));
    assert_eq!(section(Family::Elements, &[127], record_key(7, &[128])), Some(None));
    assert_eq!(section(Family::Elements, &[255], version_start(8)), Some(None));
    assert_eq!(section(Family::Elements, &[255], record_key(8, &[0])), None);
    assert_eq!(section(Family::Elements, &[2], record_key(7, &[2])), None);
    assert_eq!(section(Family::Members, &[2], record_key(7, &[3])), Some(None));
    assert_eq!(section(Family::Chunks, &[2], record_key(7, &[3])), None);
}

#[test]
fn a_part_is_copied_once_its_scans_pay_for_that() {
    let ((_dir, store), mut versions) = (new_store(), 0..);
    for (count, len, price) in [(1, 0, MIN_PRICE), (5000, 0, 5000), (2500, BYTES_PER_ROW, 5000)] {
        for credit in around(price) {
            let version = versions.next().unwrap();
            store.scan_cache.lock().clear();
            write(&store, version, count, len);
            assert_eq!(earn(&store, version, credit), credit >= price, "{count} rows, {credit}");
        }
    }
}

#[test]
fn a_failed_attempt_doubles_the_price_and_a_write_takes_credit() {
    let (_dir, store) = new_store();
    write(&store, 0, MIN_PRICE + 1, 0);
    assert!(!earn(&store, 0, MIN_PRICE));
    write(&store, 0, 1, 0);
    assert!(!earn(&store, 0, MIN_PRICE + WRITE - SEEK - 1));
    assert!(!earn(&store, 0, SEEK));
    assert!(earn(&store, 0, SEEK));
}

#[test]
fn copies_take_at_most_half_of_the_block_cache() {
    let (_dir, store) = new_store();
    let largest = ROOM - MAX_HEADROOM;
    for bytes in around(largest) {
        store.scan_cache.lock().clear();
        write(&store, 0, 1, bytes - EMPTY_ROW);
        assert_eq!(earn(&store, 0, WEALTH), bytes <= largest);
        assert_eq!(store.scan_cache.lock().room(), largest.checked_sub(bytes).unwrap_or(ROOM));
    }
}

#[test]
fn a_copy_stays_while_it_earns_its_price_in_each_period() {
    let ((_dir, store), mut now) = (new_store(), Instant::now());
    write(&store, 0, 1, 0);
    assert!(earn(&store, 0, WEALTH));
    for (credit, stays) in [(SEEK, true), (MIN_PRICE, true), (MIN_PRICE - 1, false)] {
        store.scan_cache.expire(now + PERIOD / 2);
        assert!(earn(&store, 0, credit));
        now += PERIOD;
        store.scan_cache.expire(now);
        assert_eq!(has_copy(&store, 0), stays);
    }
    assert_eq!(store.scan_cache.lock().room(), ROOM);
}

#[test]
fn the_reservation_follows_the_size_of_a_copy_within_the_room() {
    let ((_dir, store), largest) = (new_store(), ROOM - MAX_HEADROOM);
    write(&store, 0, 1, 1000 - EMPTY_ROW);
    assert!(earn(&store, 0, WEALTH));
    for (size, reserved) in
        [(2000, 2000), (2001, 4002), (1001, 4002), (1000, 2000), (largest, ROOM), (ROOM, ROOM), (ROOM + 1, 0)]
    {
        write(&store, 0, 1, size - EMPTY_ROW - PAGE_OVERHEAD);
        assert_eq!(ROOM - store.scan_cache.lock().room(), reserved, "{size}");
        assert_eq!(has_copy(&store, 0), reserved > 0);
    }
}

#[test]
fn a_copy_is_dropped_beyond_the_limit_on_unpaid_writes() {
    let (_dir, store) = new_store();
    for unpaid in around(MAX_UNPAID_WRITES) {
        store.scan_cache.lock().clear();
        assert!(earn(&store, 0, MIN_PRICE));
        let rows = (0..MIN_PRICE / WRITE + unpaid).map(|_| (FAMILY, &[0; 16][..], None));
        store.scan_cache.lock().commit(rows);
        assert_eq!(has_copy(&store, 0), unpaid <= MAX_UNPAID_WRITES);
    }
}

#[test]
fn a_copy_in_progress_is_abandoned_beyond_the_limit_on_changes_or_at_a_range_deletion() {
    let ((_dir, store), mut versions) = (new_store(), 0..);
    let mut survives = |change: &dyn Fn(u64)| {
        let version = versions.next().unwrap();
        write(&store, version, 2, 0);
        store.scan_cache.lock().earn(part(version), WEALTH);
        let source = Source::begin(&store).unwrap();
        change(version);
        source.finish();
        has_copy(&store, version)
    };
    for bytes in around(MAX_CHANGED_BYTES) {
        // A row counts once.
        let lens = [100, len_of_effect(bytes), 0];
        let change = |version| lens.iter().for_each(|len| write(&store, version, 1, *len));
        assert_eq!(survives(&change), bytes <= MAX_CHANGED_BYTES);
    }
    let first_row = |version| [(FAMILY, place_key(version, 0), place_key(version, 1))];
    assert!(!survives(&|version| store.scan_cache.add(false, &first_row(version), &AllEffects::default())));
}

#[test]
fn scans_pay_for_writing_the_buffer_that_prevents_a_copy() {
    let (_dir, store) = new_store();
    for (version, lack) in [(0, 1), (1, 0)] {
        store.buffer(changes(&store, version, 1, MAX_BUFFERED_BYTES)).unwrap();
        let credit = (store.buffered_bytes() / DRAINED_BYTES_PER_ROW) as u64 - lack;
        assert!(!earn(&store, version, credit));
        assert_eq!(store.has_buffered(), lack > 0);
    }
    assert!(earn(&store, 1, WEALTH));
}

#[test]
fn a_list_keeps_one_copy_while_edits_move_and_trim_its_elements() {
    let ((_dir, store), mut random) = (new_store(), SeededRng::new(1));
    let mut model: Vec<_> = (0..20_000_u32).map(u32::to_be_bytes).collect();
    let read = |keyspace: &dyn Keyspace| {
        let mut elements = Vec::new();
        let mut add = |_, element: &[u8]| {
            elements.extend_from_slice(element);
            Flow::Continue(())
        };
        keyspace.list_visit(b"l", 0, Direction::Forward, &mut add).unwrap();
        elements
    };
    commit(&store, |txn| model.iter().try_for_each(|element| txn.list_push(b"l", End::Tail, element)));
    store.lock_and_drain().unwrap();
    read(&View::short(&store, 0, ViewBudget::Unhurried));
    store.copy_all_scanned();
    for step in 0..200_u32 {
        let index = random.below(model.len() as u64);
        if step == 150 {
            let earlier = View::detached(&store, 0, 0, &[b"l"]).unwrap().unwrap();
            commit(&store, |txn| txn.list_trim(b"l", 0, 10_000));
            assert!(read(&earlier) == model.concat());
            model.truncate(10_000);
        } else if step % 4 > 0 {
            commit(&store, |txn| txn.list_insert(b"l", index, &(!step).to_be_bytes()));
            model.insert(index as usize, (!step).to_be_bytes());
        } else {
            commit(&store, |txn| txn.list_remove(b"l", &[index]));
            model.remove(index as usize);
        }
    }
    assert!(read(&View::short(&store, 0, ViewBudget::Unhurried)) == model.concat());
    let mut accounts = store.scan_cache.lock();
    let [part] = accounts.parts()[..] else { panic!("the list has several parts") };
    assert!(accounts.find(part, CommitCount::NEWEST).is_some());
}

#[test]
fn a_view_from_before_a_range_deletion_does_not_use_the_copy() {
    let (_dir, store) = new_store();
    write(&store, 0, 3, 0);
    assert!(earn(&store, 0, WEALTH));
    let before = store.scan_cache.commits();
    store.scan_cache.add(false, &[(FAMILY, place_key(0, 0), place_key(0, 2))], &AllEffects::default());
    let sizes = [before, store.scan_cache.commits()]
        .map(|commits| store.scan_cache.lock().find(part(0), commits).map(|rows| rows.size()));
    assert_eq!(sizes, [None, Some(PAGE_OVERHEAD + EMPTY_ROW)]);
}

#[test]
fn a_part_is_not_copied_while_much_of_it_or_a_range_deletion_is_buffered() {
    let (_dir, store) = new_store();
    for (version, bytes) in (0..).zip(around(MAX_BUFFERED_BYTES)) {
        store.lock_and_drain().unwrap();
        store.scan_cache.lock().clear();
        store.buffer(changes(&store, version, 1, len_of_effect(bytes))).unwrap();
        assert_eq!(earn(&store, version, WEALTH), bytes <= MAX_BUFFERED_BYTES);
    }
    write(&store, 9, 2, 0);
    let ranges = vec![(FAMILY, place_key(9, 0), place_key(9, 1))];
    store.buffer(Commit { ranges, ..changes(&store, 9, 0, 0) }).unwrap();
    assert!(!earn(&store, 9, WEALTH));
    store.lock_and_drain().unwrap();
    assert!(earn(&store, 9, WEALTH));
}

#[test]
fn scans_of_many_keys_leave_a_bounded_number_of_accounts() {
    for (rows, most) in [(0, MAX_NEW_ACCOUNTS), (MIN_PRICE, 2 * MAX_NEW_ACCOUNTS)] {
        let (_dir, store) = new_store();
        assert!(earn(&store, 0, WEALTH));
        let mut accounts = store.scan_cache.lock();
        let counts = (1..4 * MAX_NEW_ACCOUNTS as u64).map(|version| {
            accounts.earn(part(version), rows);
            accounts.parts().len() - 1
        });
        assert!((MAX_NEW_ACCOUNTS..=most).contains(&counts.max().unwrap()));
        assert!(accounts.find(part(0), CommitCount::NEWEST).is_some());
    }
}

#[test]
fn a_range_deletion_drops_the_copies_of_its_versions() {
    let (_dir, store) = new_store();
    let left_after = |is_cleared, ranges: &[RangeDeletion]| {
        (0..3).for_each(|version| assert!(earn(&store, version, WEALTH)));
        store.scan_cache.add(is_cleared, ranges, &AllEffects::default());
        [0, 1, 2].map(|version| has_copy(&store, version))
    };
    let versions = |family, from, to| (family, version_start(from), version_start(to));
    assert_eq!(
        left_after(false, &[versions(FAMILY, 1, 2), versions(Family::Members, 0, 9)]),
        [true, false, true]
    );
    assert_eq!(left_after(false, &[versions(FAMILY, 1, 3)]), [false; 3]);
    assert_eq!(left_after(true, &[]), [false; 3]);
}

#[test]
fn a_rewritten_row_replaces_its_copy() {
    let (_dir, store) = new_store();
    write(&store, 0, 1, 1000);
    assert!(earn(&store, 0, WEALTH));
    store.rewrite(&store.lock_commits(), &[(FAMILY, place_key(0, 0).to_vec(), b"new".to_vec())]).unwrap();
    let (scan, mut values) =
        (Scan { family: FAMILY, range: &version_range(0), direction: Direction::Forward }, Vec::new());
    let visit: &mut Visitor<'_> = &mut |_, value| {
        values.push(value.to_vec());
        Ok(Flow::Continue(()))
    };
    let flow = store.scan_cached(&scan, CommitCount::NEWEST, None, |_| Ok(Flow::Break(())), visit);
    assert_eq!((flow.unwrap(), values), (Flow::Continue(()), vec![b"new".to_vec()]));
}

/// A section, a part of it in reverse, and all sections.
fn records(keyspace: &dyn Keyspace) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut records = Vec::new();
    let mut add = |name: &[u8], record: &[u8]| {
        records.push((name.to_vec(), record.to_vec()));
        Flow::Continue(())
    };
    keyspace.stream_visit(b"k", &[2], &[3], Direction::Forward, &mut add).unwrap();
    keyspace.stream_visit(b"k", &[2, 15], &[2, 150], Direction::Backward, &mut add).unwrap();
    keyspace.stream_visit(b"k", &[], &[9], Direction::Forward, &mut add).unwrap();
    records
}

#[test]
fn runs_and_views_see_their_own_rows_through_random_commits() {
    let ((_dir, mut store), mut random, mut served) = (new_store(), SeededRng::new(1), 0);
    // Larger runs bypass the buffer.
    store.seal_rows_at = 2 << 10;
    let (mut old, mut copying) = (None, None);
    for step in 0..300_u32 {
        let mut in_run = Vec::new();
        commit(&store, |txn| {
            match step % 100 {
                0 if step == 200 => txn.clear()?,
                0 => drop(txn.remove(b"k")?),
                // Few rows are deleted one by one.
                count @ (30 | 60) => {
                    txn.stream_remove_range(b"k", &[2, 10], &[2, 20], (10 * count).into())?
                }
                _ => {}
            }
            txn.records_save(b"k", Kind::VectorSet, 1)?;
            for _ in 0..if step % 100 == 0 { 400 } else { random.below(8) } {
                let name = [1 + random.below(3) as u8, random.below(200) as u8];
                match random.below(4) {
                    0 => txn.stream_remove(b"k", &name)?,
                    _ => txn.stream_put(b"k", &name, &step.to_le_bytes().repeat(100))?,
                }
            }
            in_run = records(txn);
            Ok(())
        });
        // Commits happen while a copy is made.
        match copying.take() {
            Some(source) if step % 3 == 0 => Source::finish(source),
            unfinished => copying = unfinished.or_else(|| Source::begin(&store)),
        }
        let new = View::detached(&store, 0, 0, &[b"k"]).unwrap().unwrap();
        let pinned = records(&View::short(&store, 0, ViewBudget::Unhurried));
        // This view uses no copy.
        let expected = records(&View::fixed(&store, 0));
        assert!(in_run == expected && pinned == expected, "step {step}");
        for (view, expected) in old.take().into_iter().chain([(new, expected)]) {
            assert!(records(&view) == expected, "step {step}");
            old = Some((view, expected));
        }
        let mut accounts = store.scan_cache.lock();
        let copies = accounts.parts().into_iter().filter_map(|part| accounts.find(part, CommitCount::NEWEST));
        served += copies.count();
    }
    assert!(served > 300, "only {served} copies were kept");
}

#[test]
fn the_name_index_borrows_from_the_block_cache_until_it_is_dropped() {
    let (_dir, store) = new_store();
    let lent = || 2 * ROOM - store.property("rocksdb.block-cache-capacity") as usize / Family::ALL.len();
    commit(&store, |txn| (0..5000_u64).try_for_each(|key| txn.string_put(&key.to_le_bytes(), b"", None)));
    View::indexed(&store, 0)
        .visit_keys_with_prefix(b"a", Point(0), &mut |_, _, _| Flow::Continue(()))
        .unwrap();
    assert_eq!(lent(), 5000 * 16);
    commit(&store, |txn| txn.clear());
    store.charge_name_index();
    assert_eq!(lent(), 0);
}
