//! Removals of many members at once, and the row cache.

use adapter_api::keyspace::{Direction, Flow, Keyspace, KeyspaceMut, Kind, Order, ScoreStart};
use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use rocksdb::perf::PerfMetric;

use super::{commit, crashed, new_store};
use crate::embedded::db::disk::thread_count;
use crate::embedded::db::schema::{Family, member_key, record_key};
use crate::embedded::db::store::Store;
use crate::embedded::keyspace::reader::Reader;
use crate::embedded::keyspace::txn::{MAX_POINT_DELETES, Txn};
use crate::embedded::keyspace::view::View;

fn assert_holds(txn: &Txn<'_>, all: &[(Bytes, f64)], expected: &[(Bytes, f64)]) {
    let mut found = Vec::new();
    let visit = &mut |member: &[u8], score| {
        found.push((Bytes::copy_from_slice(member), score));
        Flow::Continue(())
    };
    txn.zset_visit_by_score(b"z", ScoreStart::Edge, Direction::Forward, visit).unwrap();
    assert!(found == expected);
    assert!(
        all.iter()
            .filter(|(member, score)| txn.zset_score(b"z", member).unwrap() == Some(*score))
            .eq(expected)
    );
    let meta = txn.meta(b"z").unwrap().unwrap();
    assert_eq!((meta.len, meta.deadline), (expected.len() as u64, Some(99)));
    assert_eq!(txn.zset_select(b"z", meta.len - 1).unwrap().as_ref(), expected.last());
}

#[test]
fn a_sorted_set_is_rebuilt_only_if_the_smaller_part_stays() {
    let few = MAX_POINT_DELETES as usize;
    // The members, the removed ranks, the length of the first member, and whether the set is rebuilt.
    let cases = [
        (few + 9, 0..few, 4, false),
        (few + 9, 0..few + 1, 4, true),
        (1200, 100..700, 4, false),
        (1200, 100..701, 4, true),
        (1001, 1..1001, 8000, true),
        (1001, 1..1001, 8001, false),
    ];
    // The first order leaves the store in the format without trees.
    for (order, direction) in [
        (Order::Hash, Direction::Forward),
        (Order::Natural, Direction::Forward),
        (Order::Natural, Direction::Backward),
    ] {
        for (len, ranks, first_len, is_rebuilt) in cases.clone() {
            let (_dir, store) = new_store();
            let mut all: Vec<(Bytes, f64)> =
                (0..len).map(|n| (format!("{n:04}").into(), (n / 3) as f64)).collect();
            all[0].0 = "0".repeat(first_len).into();
            let mut kept = all.clone();
            let removed: Vec<_> = direction.iterate(kept.drain(ranks)).collect();
            commit(&store, |txn| {
                txn.set_order(order);
                all.iter().try_for_each(|(member, score)| txn.zset_put(b"z", member, *score).map(drop))?;
                txn.set_deadline(b"z", Some(99))
            });
            commit(&store, |txn| {
                txn.mark();
                txn.zset_remove_range(b"z", &removed)?;
                txn.undo();
                assert_holds(txn, &all, &all);
                txn.zset_remove_range(b"z", &removed)?;
                assert_eq!(txn.source.effect_counts().1 > 0, is_rebuilt, "{len} {first_len}");
                Ok(())
            });
            assert_holds(&Txn::begin(&store, None), &all, &kept);
            store.lock_and_drain().unwrap();
            assert_holds(&Txn::begin(&store, None), &all, &kept);
        }
    }
}

#[test]
fn ranges_leave_a_tree_one_leaf_at_a_time() {
    let (_dir, store) = new_store();
    // Long members give the tree several levels.
    let all: Vec<(Bytes, f64)> = (0..2000).map(|n| (format!("{n:0100}").into(), (n / 500) as f64)).collect();
    commit(&store, |txn| {
        txn.set_order(Order::Natural);
        all.iter().try_for_each(|(member, score)| txn.zset_put(b"z", member, *score).map(drop))?;
        txn.set_deadline(b"z", Some(99))
    });
    let (mut kept, mut rng) = (all.clone(), StdRng::seed_from_u64(1));
    for direction in [Direction::Forward, Direction::Backward].into_iter().cycle() {
        let count = rng.random_range(1..=kept.len().div_ceil(3));
        let start = rng.random_range(0..=kept.len() - count);
        let removed: Vec<_> = direction.iterate(kept.drain(start..start + count)).collect();
        commit(&store, |txn| txn.zset_remove_range(b"z", &removed));
        let txn = Txn::begin(&store, None);
        if kept.is_empty() {
            return assert!(txn.meta(b"z").unwrap().is_none());
        }
        assert_holds(&txn, &all, &kept);
        assert!((0..).zip(&kept).all(|(rank, at)| txn.zset_select(b"z", rank).unwrap().as_ref() == Some(at)));
    }
}

const PAGE: [u8; 5] = [1, 0, 0, 0, 7];

fn put_page(store: &Store, value: &str) {
    commit(store, |txn| {
        txn.records_save(b"k", Kind::RedisBloom, 1)?;
        txn.stream_put(b"k", &PAGE, value.as_bytes())
    });
}

fn page(view: &View<'_>) -> Option<Bytes> {
    view.stream_get(b"k", &PAGE).unwrap()
}

#[test]
fn a_cached_page_follows_writes_and_range_deletions() {
    let (_dir, store) = new_store();
    let read = || Txn::begin(&store, None).stream_get(b"k", &PAGE).unwrap();
    for value in ["old", "new"] {
        put_page(&store, value);
        store.lock_and_drain().unwrap();
        let row = record_key(store.state().next_version - 1, &PAGE);
        assert_eq!(
            store.row_cache.get(Family::Elements, &row, store.db().latest_sequence_number()).as_deref(),
            Some(value.as_bytes())
        );
        assert_eq!(read().unwrap(), value);
    }
    commit(&store, |txn| txn.stream_remove_range(b"k", &[1], &[2], MAX_POINT_DELETES + 1));
    assert_eq!(read(), None);
}

/// Each kind of view for a long read. It has taken its snapshot, and has read no row.
const LONG_VIEWS: [fn(&Store) -> View<'_>; 2] = [
    |store| View::detached(store, 0, 0, &[b"k", b"bits", b"hash"]).unwrap().unwrap(),
    |store| {
        let view = View::fixed(store, 0);
        assert!(view.meta(b"k").unwrap().is_some());
        view
    },
];

#[test]
fn long_reads_take_a_row_from_the_files_only_once() {
    let (dir, store) = new_store();
    let (value, long) = ("v".repeat(256), [b'm'; 9000]);
    put_page(&store, &value);
    commit(&store, |txn| {
        txn.hash_put(b"hash", b"field", &long)?;
        txn.string_write(b"bits", 0, &[7; 20_000])
    });
    store.flush().unwrap();
    let reads: [&dyn Fn(&View<'_>); 3] = [
        &|view| assert_eq!(page(view).unwrap(), value),
        &|view| assert_eq!(view.string_range(b"bits", 9000, 1).unwrap(), [7][..]),
        &|view| assert_eq!(view.hash_get(b"hash", b"field").unwrap().unwrap(), long[..]),
    ];
    for new_view in LONG_VIEWS {
        let (_copy, restarted) = crashed(dir.path());
        // A record is shorter than each of the rows.
        let reads_row = |store, read: &dyn Fn(&View<'_>)| {
            let (view, before) = (new_view(store), thread_count(PerfMetric::GetReadBytes));
            read(&view);
            thread_count(PerfMetric::GetReadBytes) - before >= 256
        };
        assert!(!reads_row(&store, reads[0]), "a page stays cached when it is written");
        for read in reads {
            assert_eq!([(); 2].map(|()| reads_row(&restarted, read)), [true, false]);
        }
    }
}

#[test]
fn a_long_read_neither_sees_a_later_row_nor_caches_an_outdated_one() {
    type Change = fn(&Store) -> Option<&'static str>;
    let changes: [Change; 5] = [
        |store| {
            put_page(store, "buffered");
            Some("buffered")
        },
        |store| {
            put_page(store, "written");
            store.lock_and_drain().unwrap();
            Some("written")
        },
        |store| {
            let row = record_key(store.state().next_version - 1, &PAGE).to_vec();
            store.rewrite(&store.lock_commits(), &[(Family::Elements, row, b"rewritten".to_vec())]).unwrap();
            Some("rewritten")
        },
        |store| {
            commit(store, |txn| txn.stream_remove_range(b"k", &[1], &[2], 1));
            store.lock_and_drain().unwrap();
            None
        },
        // This bypasses the buffer.
        |store| {
            commit(store, |txn| txn.stream_remove_range(b"k", &[1], &[2], MAX_POINT_DELETES + 1));
            None
        },
    ];
    let (_dir, store) = new_store();
    for (new_view, change) in LONG_VIEWS.into_iter().flat_map(|view| changes.map(|change| (view, change))) {
        put_page(&store, "old");
        store.lock_and_drain().unwrap();
        let old = new_view(&store);
        let expected = change(&store).map(Bytes::from);
        // Each view reads both before and after the others may have filled the cache.
        for _ in 0..2 {
            assert_eq!(page(&old).unwrap(), "old");
            assert_eq!(page(&View::light(&store, 0)), expected);
            assert_eq!(page(&new_view(&store)), expected);
        }
    }
}

#[test]
fn long_reads_see_the_rows_of_their_position_while_the_buffer_is_written() {
    let (_dir, store) = new_store();
    let write = || put_page(&store, &(store.state().applied.position.index + 1).to_string());
    write();
    std::thread::scope(|scope| {
        let store = &store;
        let readers = LONG_VIEWS.map(|new_view| {
            scope.spawn(move || {
                for _ in 0..1000 {
                    let view = new_view(store);
                    let index = view.source.state().unwrap().applied.position.index;
                    assert_eq!(page(&view).unwrap(), index.to_string());
                }
            })
        });
        while !readers.iter().all(|reader| reader.is_finished()) {
            write();
            store.seal_records().unwrap();
            store.write_sealed().unwrap();
        }
    });
}

#[test]
fn a_new_member_of_a_set_is_cached_from_its_first_read_until_its_removal() {
    let (_dir, store) = new_store();
    commit(&store, |txn| (0..1000_u32).try_for_each(|n| txn.set_put(b"s", &n.to_be_bytes()).map(drop)));
    store.lock_and_drain().unwrap();
    let member = 7_u32.to_be_bytes();
    let row = member_key(store.state().next_version - 1, &member);
    let is_cached =
        || store.row_cache.get(Family::Members, &row, store.db().latest_sequence_number()).is_some();
    let exists = || Txn::begin(&store, None).set_has(b"s", &member).unwrap();
    assert_eq!([is_cached(), exists(), is_cached()], [false, true, true]);
    commit(&store, |txn| txn.set_remove(b"s", &member).map(drop));
    store.lock_and_drain().unwrap();
    assert_eq!([is_cached(), exists()], [false, false]);
}
