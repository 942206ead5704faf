//! Edits in the middle of long lists.

use adapter_api::keyspace::{Direction, End, Flow, Keyspace, KeyspaceMut};
use adapter_api::usage::{MAX_SHIFT_BYTES, shift_bytes};
use adapter_api::version::WITH_SPLICED_LISTS;
use adapter_commands::command::random::SeededRng;

use super::{around, commit, new_store, put_list, setup};
use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::schema::{Family, KeyBuf};
use crate::embedded::db::store::Store;
use crate::embedded::keyspace::lists::{MAX_SHIFT, MAX_SPANS, STEP_ELEMENTS};
use crate::embedded::keyspace::reader::Reader;
use crate::embedded::keyspace::txn::Txn;
use crate::embedded::keyspace::view::{View, ViewBudget};
use crate::embedded::upkeep::commit_chore;

fn view(store: &Store) -> View<'_> {
    View::short(store, 0, ViewBudget::Unhurried)
}

fn span_count(store: &Store) -> usize {
    view(store).list(b"k").unwrap().unwrap().1.all().len()
}

/// Commits an edit, and returns how many rows and records it has written or deleted one by one.
fn effects_of(store: &Store, edit: impl FnOnce(&mut Txn<'_>)) -> u64 {
    let mut count = 0;
    commit(store, |txn| {
        edit(txn);
        count = txn.source.effect_counts().0 as u64;
        Ok(())
    });
    count
}

fn rows(store: &Store) -> [usize; 2] {
    [Family::Elements, Family::Chunks].map(|family| {
        let (mut count, all) = (0, KeyRange::from(KeyBuf::new()));
        let _ = View::fixed(store, 0).source.scan(family, &all, Direction::Forward, &mut |_, _| {
            count += 1;
            Ok(Flow::Continue(()))
        });
        count
    })
}

fn assert_holds(keyspace: &dyn Keyspace, key: &[u8], model: &[u64]) {
    let visit = |from: usize, direction| {
        let mut found = Vec::new();
        let mut note = |index, element: &[u8]| {
            found.push((index as usize, u64::from_be_bytes(element.try_into().unwrap())));
            Flow::Continue(())
        };
        keyspace.list_visit(key, from as u64, direction, &mut note).unwrap();
        found
    };
    let (middle, numbered) = (model.len() / 2, || model.iter().copied().enumerate());
    assert!(visit(middle, Direction::Forward).into_iter().eq(numbered().skip(middle)));
    assert!(visit(middle, Direction::Backward).into_iter().eq(numbered().take(middle + 1).rev()));
    assert_eq!(keyspace.list_get(key, middle as u64).unwrap().unwrap()[..], model[middle].to_be_bytes());
    let meta = keyspace.meta(key).unwrap().unwrap();
    assert_eq!((meta.len, keyspace.list_get(key, meta.len).unwrap()), (model.len() as u64, None));
    assert_eq!(keyspace.content_bytes(key, &meta, u64::MAX).unwrap(), 8 * meta.len);
}

/// Changes the list `k` and its model alike. It stays long, and most changes are in its middle.
fn edit(txn: &mut Txn<'_>, model: &mut Vec<u64>, rng: &mut SeededRng) {
    let (len, value) = (model.len() as u64, rng.below(u64::MAX));
    let (index, end) = (rng.below(len), [End::Head, End::Tail][rng.below(2) as usize]);
    let outermost = |model: &[u64]| if end == End::Head { 0 } else { model.len() };
    match rng.below(100) {
        choice if choice < 4 || len < 3000 => {
            for value in value / 2..value / 2 + rng.below(60) {
                txn.list_push(b"k", end, &value.to_be_bytes()).unwrap();
                model.insert(outermost(model), value);
            }
        }
        4..8 => {
            for _ in 0..rng.below(40) {
                let expected = model.remove(outermost(&model[1..]));
                assert_eq!(txn.list_pop(b"k", end).unwrap().unwrap()[..], expected.to_be_bytes());
            }
        }
        8 => {
            let (start, end) = (rng.below(30), len - rng.below(30));
            txn.list_trim(b"k", start, end).unwrap();
            *model = model[start as usize..end as usize].to_vec();
        }
        9..15 => {
            txn.list_set(b"k", index, &value.to_be_bytes()).unwrap();
            model[index as usize] = value;
        }
        15..65 => {
            txn.list_insert(b"k", index, &value.to_be_bytes()).unwrap();
            model.insert(index as usize, value);
        }
        _ => {
            let step = 1 + rng.below(3) as usize;
            let indices = Vec::from_iter((index..len).step_by(step).take(1 + rng.below(4) as usize));
            txn.list_remove(b"k", &indices).unwrap();
            for index in indices.iter().rev() {
                model.remove(*index as usize);
            }
        }
    }
}

#[test]
fn a_spliced_list_matches_its_model_and_leaves_no_row() {
    let ((dir, mut store), mut rng, mut model) = (new_store(), SeededRng::new(1), vec![0]);
    commit(&store, |txn| txn.list_push(b"k", End::Tail, &[0; 8]));
    let mut most_spans = 0;
    for round in 0..24 {
        commit(&store, |txn| {
            (0..40).for_each(|_| edit(txn, &mut model, &mut rng));
            txn.mark();
            let mut undone = model.clone();
            (0..5).for_each(|_| edit(txn, &mut undone, &mut rng));
            txn.undo();
            Ok(())
        });
        most_spans = most_spans.max(span_count(&store));
        store.copy_all_scanned();
        match round % 6 {
            1 => store.seal_records().unwrap(),
            3 => {
                assert_holds(&View::detached(&store, 0, 0, &[b"k"]).unwrap().unwrap(), b"k", &model);
                continue;
            }
            5 => {
                store.flush().unwrap();
                drop(store);
                store = Store::open(&dir.path().join("1"), &setup()).unwrap();
            }
            _ => {}
        }
        assert_holds(&view(&store), b"k", &model);
    }
    assert_eq!((most_spans, rows(&store)), (MAX_SPANS, [model.len(), 1]));
    commit(&store, |txn| txn.copy_in_bulk(b"k", 0, b"copy").map(|is_copied| assert!(is_copied)));
    assert_holds(&view(&store), b"copy", &model);
    commit(&store, |txn| txn.remove(b"copy"));

    let (before, mut steps) = (view(&store).meta(b"k").unwrap(), 0);
    while commit_chore(&store, |txn| txn.straighten(b"k")).unwrap() > 0 {
        assert_holds(&view(&store), b"k", &model);
        steps += 1;
        assert!(steps <= 2 * (model.len() as u64).div_ceil(STEP_ELEMENTS));
    }
    assert_holds(&view(&store), b"k", &model);
    assert_eq!(view(&store).meta(b"k").unwrap(), before);
    assert_eq!(rows(&store), [model.len(), 0]);
}

#[test]
fn an_edit_far_from_both_ends_moves_nothing_once_the_version_allows() {
    let (_dir, store) = new_store();
    for (distance, version, is_spliced) in [
        (MAX_SHIFT, WITH_SPLICED_LISTS, false),
        (MAX_SHIFT + 1, WITH_SPLICED_LISTS, true),
        (MAX_SHIFT + 1, WITH_SPLICED_LISTS - 1, false),
    ] {
        // A new element counts as shifted.
        for (index, inserts) in
            [(distance, false), (999 - distance, false), (distance - 1, true), (1001 - distance, true)]
        {
            put_list(&store, 1000, 1);
            let effects = effects_of(&store, |txn| {
                txn.set_cluster_version(version);
                if inserts { txn.list_insert(b"k", index, b"x") } else { txn.list_remove(b"k", &[index]) }
                    .unwrap();
            });
            assert_eq!((effects == 3, span_count(&store) > 1), (is_spliced, is_spliced), "{index}");
        }
    }
}

#[test]
fn many_removals_at_once_leave_few_spans() {
    let (_dir, store) = new_store();
    let spans_after = |count: usize| {
        put_list(&store, 2000, 1);
        commit(&store, |txn| txn.list_remove(b"k", &Vec::from_iter((500..).step_by(2).take(count - 1))));
        assert_eq!(rows(&store)[0], 2001 - count);
        span_count(&store)
    };
    assert_eq!(around(MAX_SPANS).map(spans_after), [MAX_SPANS - 1, MAX_SPANS, MAX_SPANS]);
    assert_eq!(around(2 * MAX_SPANS).map(spans_after), [MAX_SPANS, MAX_SPANS, 1]);
}

#[test]
fn large_elements_are_not_moved_to_join_spans() {
    let (_dir, store) = new_store();
    let spans_after = |bytes: u64| {
        put_list(&store, 3000, 1);
        // The cheapest span to move has one element, at index 300.
        let holes = Vec::from_iter([300].into_iter().chain((302..).step_by(3).take(MAX_SPANS - 2)));
        commit(&store, |txn| txn.list_remove(b"k", &holes));
        commit(&store, |txn| txn.list_set(b"k", 300, &vec![0; bytes as usize]));
        commit(&store, |txn| txn.list_remove(b"k", &[2000]));
        view(&store).list(b"k").unwrap().unwrap().1.all()[1].clone().count()
    };
    let most = MAX_SHIFT_BYTES - shift_bytes(0);
    assert_eq!([most, most + 1].map(spans_after), [2, 1]);
}

#[test]
fn an_edit_that_must_shift_many_bytes_rewrites_the_list_on_disk() {
    let (_dir, store) = new_store();
    let version = || view(&store).list(b"k").unwrap().unwrap().0;
    // An insertion shifts the two elements before it. A removal shifts only the large one.
    for (inserts, others) in [(true, shift_bytes(1)), (false, 0)] {
        for excess in [0, 1] {
            let large = vec![7; (MAX_SHIFT_BYTES - shift_bytes(0) - others + excess) as usize];
            let mut model: Vec<Vec<u8>> = [large].into_iter().chain((1..9).map(|byte| vec![byte])).collect();
            commit(&store, |txn| {
                txn.remove(b"k")?;
                model.iter().try_for_each(|element| txn.list_push(b"k", End::Tail, element))
            });
            let edit = |txn: &mut Txn<'_>| {
                if inserts { txn.list_insert(b"k", 2, b"new") } else { txn.list_remove(b"k", &[1]) }
            };
            let before = version();
            commit(&store, |txn| {
                txn.mark();
                edit(txn)?;
                txn.undo();
                edit(txn)
            });
            if inserts {
                model.insert(2, b"new".to_vec());
            } else {
                model.remove(1);
            }
            let found =
                (0..model.len() as u64).map(|index| view(&store).list_get(b"k", index).unwrap().unwrap());
            assert!(found.eq(model.iter().map(Vec::as_slice)));
            assert_eq!((version() != before, rows(&store)), (excess > 0, [model.len(), 0]));
        }
    }
}
