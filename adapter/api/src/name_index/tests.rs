//! Searches against a plain filter of the same view, and the rows that they read.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::cell::Cell;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::*;
use crate::keyspace::Kind;

const META: Meta = Meta { kind: Kind::String, len: 0, deadline: None, revision: 0 };
const AMPLE: usize = 1 << 30;
const KEYS: usize = PARTITION_KEYS as usize;

/// A view of one database.
#[derive(Clone, Default)]
struct View {
    /// Whether each key is live.
    keys: Arc<BTreeMap<(Point, Vec<u8>), bool>>,
    commits: CommitCount,
    rows_read: Cell<usize>,
}

fn row(key: &[u8]) -> (Point, Vec<u8>) {
    (Point::of(key), key.to_vec())
}

fn named(prefix: &str, count: usize) -> Vec<Vec<u8>> {
    (0..count).map(|number| format!("{prefix}{number}").into_bytes()).collect()
}

fn index(budget: usize) -> NameIndex {
    NameIndex::new(&conf::Storage { block_cache_bytes: 4 * budget, ..Default::default() })
}

impl StoredKeys for View {
    fn visit_stored(&self, from: Point, visit: &mut StoredKeyVisitor<'_>) -> Outcome<()> {
        let _ = self.keys.range((from, Vec::new())..).try_for_each(|((point, key), is_live)| {
            self.rows_read.update(|rows| rows + 1);
            visit(*point, key, is_live.then_some(META))
        });
        Ok(())
    }

    fn live_meta(&self, key: &[u8]) -> Outcome<Option<Meta>> {
        self.rows_read.update(|rows| rows + 1);
        Ok(self.keys.get(&row(key)).filter(|is_live| **is_live).map(|_| META))
    }
}

impl View {
    /// `matches` keys that start with `a`, and others up to `total`.
    fn of(matches: usize, total: usize) -> Self {
        let keys = named("a", matches).into_iter().chain(named("b", total - matches));
        Self { keys: Arc::new(keys.map(|key| (row(&key), true)).collect()), ..Self::default() }
    }

    fn set(&mut self, key: &[u8], exists: bool) {
        let keys = Arc::make_mut(&mut self.keys);
        _ = if exists { keys.insert(row(key), true) } else { keys.remove(&row(key)) };
    }

    fn commit(&mut self, index: &NameIndex, keys: &[Vec<u8>], exists: bool) {
        index.begin_commit(keys.iter().map(|key| (0, &key[..], exists)));
        keys.iter().for_each(|key| self.set(key, exists));
        index.end_commit(true);
        self.commits = index.commits();
    }

    fn query<'p>(&self, prefix: &'p [u8]) -> Search<'p> {
        Search { commits: self.commits, database: 0, keys: self.keys.len() as u64, prefix }
    }

    fn visit(&self, index: &NameIndex, prefix: &[u8], from: Point, visit: &mut KeyVisitor<'_>) {
        index.visit(self, self.query(prefix), from, visit).unwrap();
    }

    /// Checks a search, and returns the number of rows that it has read.
    fn search_from(&self, index: &NameIndex, prefix: &[u8], from: Point) -> usize {
        let mut found = Vec::new();
        self.visit(index, prefix, from, &mut |point, key, _| {
            found.extend(key.starts_with(prefix).then(|| (point, key.to_vec())));
            Flow::Continue(())
        });
        let expected = self
            .keys
            .iter()
            .filter(|((point, key), is_live)| **is_live && *point >= from && key.starts_with(prefix));
        assert!(found.iter().eq(expected.map(|(row, _)| row)));
        self.rows_read.take()
    }

    fn search(&self, index: &NameIndex) -> usize {
        self.search_from(index, b"a", Point(0))
    }

    /// The rows that a second search reads.
    fn search_twice(&self, index: &NameIndex) -> usize {
        self.search(index);
        self.search(index)
    }
}

fn size(index: &NameIndex) -> usize {
    let state = index.lock();
    let partitions = state.databases.values().flat_map(|database| &database.partitions);
    assert_eq!(partitions.map(Partition::size).sum::<usize>(), size_of_all(&state.databases));
    size_of_all(&state.databases)
}

#[test]
fn a_second_search_reads_only_the_matches_unless_there_are_few_keys_or_many_matches() {
    let dense = KEYS / LOOKUP_COST;
    for (matches, total, rows) in [
        (100, KEYS - 1, KEYS - 1),
        (100, KEYS, 100),
        (0, KEYS, 0),
        (dense, KEYS, dense),
        (dense + 1, KEYS, KEYS),
    ] {
        assert_eq!(View::of(matches, total).search_twice(&index(AMPLE)), rows);
    }
}

#[test]
fn a_first_search_yields_to_its_visitor_although_nothing_matches() {
    let (index, view) = (index(AMPLE), View::of(100, 10 * KEYS));
    view.visit(&index, b"c", Point(0), &mut |_, _, _| Flow::Break(()));
    assert!((MAX_SKIPPED_KEYS..MAX_SKIPPED_KEYS + KEYS).contains(&view.rows_read.take()));
    assert_eq!(view.search_twice(&index), 100);
}

#[test]
fn removed_keys_are_not_looked_up_before_or_after_their_changes_are_merged() {
    for (removed, unmerged) in [(MERGE_CHANGES - 1, MERGE_CHANGES - 1), (MERGE_CHANGES, 0)] {
        let (index, mut view) = (index(AMPLE), View::of(300, KEYS + 300));
        view.search(&index);
        view.commit(&index, &named("a", removed), false);
        assert_eq!([view.search(&index), view.search(&index)], [300 - removed; 2]);
        assert_eq!(index.lock().databases[&0].partitions[0].changes.len(), unmerged);
    }
}

#[test]
fn the_index_is_dropped_after_as_many_changes_as_keys_without_a_search() {
    let (index, mut view) = (index(AMPLE), View::of(100, KEYS));
    view.search(&index);
    view.commit(&index, &named("c", KEYS - 1), true);
    assert_ne!(size(&index), 0);
    view.commit(&index, &named("d", 1), true);
    assert_eq!((size(&index), view.search_twice(&index)), (0, 100));
}

#[test]
fn a_growing_database_is_partitioned_anew() {
    let (index, mut view) = (index(AMPLE), View::of(100, KEYS));
    view.search(&index);
    for (prefix, added, partitions) in [("c", KEYS - 1, 1), ("d", KEYS, 1), ("e", 1, MAX_GROWTH)] {
        view.commit(&index, &named(prefix, added), true);
        assert_eq!(view.search_twice(&index), 100);
        assert_eq!(index.lock().databases[&0].partitions.len(), partitions);
    }
}

#[test]
fn the_index_stays_within_its_memory_limit() {
    let (mut view, budget) = (View::of(100, 4 * KEYS), 4 * KEYS * MIN_NAME_BYTES as usize);
    let (too_small, index) = (index(budget - 1), index(budget));
    assert_eq!((view.search_twice(&too_small), size(&too_small)), (4 * KEYS, 0));
    assert!((KEYS..3 * KEYS).contains(&view.search_twice(&index)));
    assert!((1..=budget / 4 * 3).contains(&size(&index)));
    view.commit(&index, &[vec![b'a'; budget]], true);
    assert_eq!(size(&index), 0);
    view.search_twice(&index);
    assert!(size(&index) <= budget / 4 * 3);
}

#[test]
fn an_expired_key_is_found_once_it_is_overwritten() {
    let (index, mut view) = (index(AMPLE), View::of(100, KEYS));
    Arc::make_mut(&mut view.keys).insert(row(b"a0"), false);
    view.search(&index);
    view.set(b"a0", true);
    assert_eq!(view.search(&index), 100);
}

/// The views are taken, and searched, between any two steps of the commits.
#[test]
fn every_view_finds_its_own_keys() {
    let (mut rng, names) = (StdRng::seed_from_u64(1), named("a", 800));
    let (index, mut current) = (index(AMPLE), View::of(400, 2 * KEYS + 400));
    let (mut views, mut indexed) = (vec![current.clone()], 0);
    let mut interleave = |current: &View, rng: &mut StdRng| {
        views.push(View { commits: index.commits(), ..current.clone() });
        let view =
            &views[views.len().saturating_sub(rng.random_range(1..=2_usize).pow(rng.random_range(0..4)))];
        let from = Point(rng.random_range(0..=Point::MAX.0) * rng.random_range(0..2));
        indexed += usize::from(view.search_from(&index, b"a", from) <= names.len());
    };
    for commit in 1..=60 {
        let changed = names.iter().filter(|_| rng.random_ratio(1, 3));
        let changes: Vec<_> =
            changed.map(|key| (0, &key[..], !current.keys.contains_key(&row(key)))).collect();
        index.begin_commit(changes.iter().copied());
        interleave(&current, &mut rng);
        let is_written = commit % 7 != 0;
        changes.iter().filter(|_| is_written).for_each(|(_, key, exists)| current.set(key, *exists));
        interleave(&current, &mut rng);
        index.end_commit(is_written);
        interleave(&current, &mut rng);
        size(&index);
    }
    assert!(indexed > 30, "{indexed}");
}

#[test]
fn names_that_were_read_from_a_newer_view_are_not_used_by_an_older_one() {
    let (index, old) = (index(AMPLE), View::of(100, KEYS + 1));
    index.partition_at(old.query(b"a"), Point(0));
    let mut new = old.clone();
    new.commit(&index, &named("a", 1), false);
    // Its count was read before that commit.
    new.commits = old.commits;
    assert_eq!([new.search(&index), old.search(&index)], [KEYS + 99, KEYS + 1]);
}

#[test]
fn an_index_that_starts_after_a_view_does_not_take_its_names() {
    let (index, old) = (index(AMPLE), View::of(100, KEYS));
    let (points, mut copy) = index.partition_at(old.query(b"a"), Point(0));
    let mut new = old.clone();
    new.commit(&index, &named("aa", 1), true);
    index.begin_commit(std::iter::empty());
    index.end_commit(false);
    assert_eq!(old.search(&index), KEYS);
    index.refresh(&old, old.query(b"a"), &points, &mut copy).unwrap();
    new.commits = index.commits();
    assert_eq!(new.search_twice(&index), 101);
}
