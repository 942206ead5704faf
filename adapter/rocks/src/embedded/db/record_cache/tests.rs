use std::collections::BTreeMap;

use adapter_commands::command::random::SeededRng;

use super::*;
use crate::embedded::tests::around;

/// A model of RocksDB's content.
type Database = BTreeMap<Vec<u8>, Vec<u8>>;

fn set(database: &mut Database, place: &[u8], record: Option<&[u8]>) {
    match record {
        Some(record) => database.insert(place.to_vec(), record.to_vec()),
        None => database.remove(place),
    };
}

fn write_sealed(records: &mut RecordCache, database: &mut Database) {
    let Some(sealed) = records.sealed() else { return };
    let in_order = sealed.in_order();
    assert!(in_order.is_sorted_by(|one, other| one.0 < other.0), "a place comes once, in order");
    for (place, record) in in_order {
        set(database, place, record);
    }
    drop(sealed);
    records.set_written();
}

fn buffer(records: &mut RecordCache, place: &[u8], record: Option<&[u8]>, is_new: bool) {
    records.buffer(std::iter::once((place, record, is_new)));
}

#[test]
fn all_records_of_a_run_are_buffered_around_the_prefetch_sizes() {
    for count in [PREFETCH_KEYS, 2 * PREFETCH_KEYS, MAX_HOT_RECORDS].into_iter().flat_map(around) {
        let mut records = RecordCache::new(16 * PAGE);
        let places = Vec::from_iter((0..count).map(usize::to_be_bytes));
        for skipped in [1, 0] {
            records.buffer(places.iter().map(|place| (&place[..], Some(&place[skipped..]), true)));
            assert!(
                places.iter().all(|place| records.get(place) == Some(Some(&place[skipped..]))),
                "{count}"
            );
        }
        assert_eq!(records.prefetch_hasher().is_some(), count > MAX_HOT_RECORDS);
    }
}

#[test]
fn the_cache_is_never_stale_under_random_operations() {
    const CAPACITY: usize = 4 * PAGE;
    let (mut records, mut chance) = (RecordCache::new(CAPACITY), SeededRng::new(7));
    let (mut database, mut newest) = (Database::new(), Database::new());
    for n in 0..200_000_u64 {
        let place = format!("place {}", chance.below(3000)).into_bytes();
        let length = if chance.below(500) == 0 { 20_000 } else { chance.below(60) as usize * 10 };
        let record = (chance.below(8) > 0).then(|| vec![n as u8; length]);
        match chance.below(20) {
            0..8 => {
                let is_new = record.is_some() && !newest.contains_key(&place);
                buffer(&mut records, &place, record.as_deref(), is_new);
                records.end_run();
                // A record that was created and removed since the last seal leaves nothing.
                assert!(records.is_buffered(&place) || record.is_none() && !database.contains_key(&place));
                set(&mut newest, &place, record.as_deref());
            }
            8 if records.fill() > 0 => {
                write_sealed(&mut records, &mut database);
                records.seal(State::default());
            }
            9 if chance.below(100) == 0 => {
                write_sealed(&mut records, &mut database);
                records.seal(State::default());
                write_sealed(&mut records, &mut database);
                assert!(!records.has_buffered() && database == newest);
                let all = chance.below(8) == 0;
                records.begin_change(all, std::iter::once(place.as_slice()));
                assert_eq!((records.changes(), records.get(&place)), (None, None));
                if all {
                    newest.clear();
                }
                set(&mut newest, &place, record.as_deref());
                database.clone_from(&newest);
                records.end_change();
                records.keep(&place, record.as_deref());
            }
            _ => {
                let known = records.get(&place).map(|record| record.map(<[u8]>::to_vec));
                if known.is_none() {
                    records.keep(&place, database.get(&place).map(Vec::as_slice));
                }
                let found = known.unwrap_or_else(|| database.get(&place).cloned());
                assert!(found.as_ref() == newest.get(&place), "step {n}");
            }
        }
        let written = records.pages.size - records.buffered_bytes().next_multiple_of(PAGE);
        assert!(written <= CAPACITY + 2 * PAGE, "{written} bytes after step {n}");
    }
}

#[test]
fn eviction_is_oldest_first_but_spares_entries_that_were_read() {
    let mut records = RecordCache::new(4 * PAGE);
    let place = |n: u32| n.to_be_bytes();
    for n in 0..20_000 {
        records.keep(&place(n), Some(&[n as u8; 100]));
        assert_eq!(records.get(&place(0)), Some(Some(&[0; 100][..])), "after {n}");
    }
    assert_eq!(records.get(&place(1)), None);
    assert_eq!(records.get(&place(19_999)), Some(Some(&[19_999_u32 as u8; 100][..])));
}

#[test]
fn a_few_records_that_were_sealed_take_no_page_of_their_own() {
    let mut records = RecordCache::new(16 * PAGE);
    for n in 0..1000_u32 {
        buffer(&mut records, &n.to_be_bytes(), Some(b"record"), true);
        records.end_run();
        records.seal(State::default());
        write_sealed(&mut records, &mut Database::new());
    }
    assert!(records.pages.size <= 2 * PAGE, "{}", records.pages.size);
    assert!((0..1000_u32).all(|n| records.get(&n.to_be_bytes()) == Some(Some(b"record"))));
}

/// A record whose entry under a one-byte key takes `bytes`.
fn record_of(bytes: usize) -> Vec<u8> {
    vec![7; bytes - Page::room(b"k", None)]
}

#[test]
fn entries_around_the_page_and_seal_sizes_are_written_and_stay_cached() {
    for bytes in [PAGE / 2, PAGE - Page::room(b"l", Some(b"")), PAGE, SEAL_BYTES].into_iter().flat_map(around)
    {
        let (mut records, mut database, record) =
            (RecordCache::new(5 * SEAL_BYTES), Database::new(), record_of(bytes));
        buffer(&mut records, b"k", Some(&record), true);
        assert_eq!(records.should_seal(), bytes >= SEAL_BYTES);
        if bytes > PAGE / 2 + 1 {
            buffer(&mut records, b"l", Some(b""), true);
        }
        records.end_run();
        records.seal(State::default());
        write_sealed(&mut records, &mut database);
        assert!(database[&b"k"[..]] == record, "{bytes}");
        assert!(database.iter().all(|(key, record)| records.get(key) == Some(Some(record))), "{bytes}");
    }
}

#[test]
fn a_read_is_cached_up_to_the_length_limit() {
    for bytes in around(MAX_CACHED_ENTRY_BYTES) {
        let mut records = RecordCache::new(4 * PAGE);
        records.keep(b"k", Some(&record_of(bytes)));
        assert_eq!(records.get(b"k").is_some(), bytes <= MAX_CACHED_ENTRY_BYTES);
    }
}

#[test]
fn overwrites_trigger_a_flush_from_the_threshold() {
    for count in around(2 * FLUSH_AFTER) {
        let mut records = RecordCache::new(4 * PAGE);
        (0..count).for_each(|_| buffer(&mut records, b"k", Some(&record_of(PAGE / 2)), false));
        assert_eq!(records.should_seal(), count >= 2 * FLUSH_AFTER);
    }
}
