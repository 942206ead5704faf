//! Removals of many members at once, and the cache of Bloom filter pages.

use adapter_api::keyspace::{Direction, Flow, Keyspace, KeyspaceMut, Kind, Order, ScoreStart};
use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::{commit, new_store};
use crate::embedded::db::row::RowKey;
use crate::embedded::db::schema::{Family, record_key};
use crate::embedded::keyspace::txn::{MAX_POINT_DELETES, Txn};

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

#[test]
fn a_cached_page_follows_writes_and_range_deletions() {
    let ((_dir, store), name) = (new_store(), [1, 0, 0, 0, 7]);
    let read = || Txn::begin(&store, None).stream_get(b"k", &name).unwrap();
    for value in ["old", "new"] {
        commit(&store, |txn| {
            txn.records_save(b"k", Kind::RedisBloom, 1)?;
            txn.stream_put(b"k", &name, value.as_bytes())
        });
        store.lock_and_drain().unwrap();
        let row = RowKey::of(&record_key(store.state().next_version - 1, &name));
        assert_eq!(store.row_cache.get(Family::Elements, &row).as_deref(), Some(value.as_bytes()));
        assert_eq!(read().unwrap(), value);
    }
    commit(&store, |txn| txn.stream_remove_range(b"k", &[1], &[2], MAX_POINT_DELETES + 1));
    assert_eq!(read(), None);
}
