//! Finds the keys with a prefix in a storage that keeps its keys in hash order.
//!
//! The index is in memory and local to a node. It splits the hash order of a database into *partitions* of a few
//! thousand keys. The first search that reaches a partition reads it, and keeps its names sorted. Later searches take the
//! matches from there and look each one up, so they visit them in hash order too, and a cursor remains a [`Point`].
//!
//! A commit only appends the keys that it creates and removes to their partitions, and searches merge these changes. A
//! database that is not searched has no index.
//!
//! **A search finds every key of its view.** Commits are numbered. One is reported before it becomes visible, and counted
//! afterwards, so a view includes at least the [`CommitCount`] that was read before it was taken. A partition has the
//! names as of a commit no later than its `valid_from`, and all changes since. A search uses it only if its view includes
//! that commit. Each key of the view is then among the names or was created by a change, and the look-ups drop the rest.

mod names;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use self::names::Names;
use crate::error::Outcome;
use crate::keyspace::{Flow, KeyVisitor, Meta, Point};

/// The typical number of keys in a partition. A smaller database has no index.
const PARTITION_KEYS: u64 = 4096;
/// A database is partitioned anew once it needs this many times its partitions.
const MAX_GROWTH: usize = 4;
/// The least memory that a typical name takes, in bytes.
const MIN_NAME_BYTES: u64 = 16;
/// A search merges the changes of a partition from this many on.
const MERGE_CHANGES: usize = 256;
/// Reading a partition is cheaper than looking up more than one in this many of its keys.
const LOOKUP_COST: usize = 8;
/// Whenever a search has read this many keys into the index, it visits a whole partition, which ends a page of `SCAN`.
const MAX_SKIPPED_KEYS: usize = 32 * 1024;
/// The `valid_from` of a partition for which there was no room.
const NEVER: CommitCount = CommitCount::NEWEST;

/// A callback that receives a key's point, the key, and its metadata unless it has expired.
pub type StoredKeyVisitor<'v> = dyn FnMut(Point, &[u8], Option<Meta>) -> Flow + 'v;

/// The keys of one database in a consistent view.
pub trait StoredKeys {
    /// Visits the keys from `from` on in hash order, including expired ones.
    fn visit_stored(&self, from: Point, visit: &mut StoredKeyVisitor<'_>) -> Outcome<()>;

    /// The metadata of a key, or `None` if it is missing or expired. Counts no keyspace hit or miss.
    fn live_meta(&self, key: &[u8]) -> Outcome<Option<Meta>>;

    /// Visits the keys at these points that have not expired. Returns whether the visitor stopped the scan.
    fn visit_live(&self, points: RangeInclusive<Point>, visit: &mut KeyVisitor<'_>) -> Outcome<Flow> {
        let mut flow = Flow::Continue(());
        self.visit_stored(*points.start(), &mut |point, key, meta| {
            if point > *points.end() {
                return Flow::Break(());
            }
            flow = meta.map_or(Flow::Continue(()), |meta| visit(point, key, &meta));
            flow
        })?;
        Ok(flow)
    }
}

/// A number of commits. Each cache counts those that are reported to it, so only its own counts can be compared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct CommitCount(u64);

impl CommitCount {
    /// More than any count. For a reader that keeps runs from being committed.
    pub const NEWEST: Self = Self(u64::MAX);

    /// The count after one more commit.
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

/// A search of one database.
#[derive(Clone, Copy, Debug)]
pub struct Search<'a> {
    /// What [`NameIndex::commits`] returned before the view was taken.
    pub commits: CommitCount,
    /// The storage's id of the database.
    pub database: u64,
    /// The number of its keys.
    pub keys: u64,
    /// What the wanted keys start with.
    pub prefix: &'a [u8],
}

/// The index of one storage, which must have a single writer.
pub struct NameIndex {
    /// The memory limit in bytes. Searches fill three quarters of it, and leave the rest for changes.
    budget: usize,
    /// The number of commits that have ended.
    ended: AtomicU64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    begun: CommitCount,
    databases: BTreeMap<u64, Database>,
}

struct Database {
    /// Equal parts of the hash order. Their number is a power of two.
    partitions: Vec<Partition>,
    bytes: usize,
    /// The changes until a new index is cheaper than a merge. Each search sets it to the number of keys.
    changes_left: u64,
}

#[derive(Clone, Default)]
struct Partition {
    /// Sorted. `None` until a search has read them.
    names: Option<Arc<Names>>,
    /// Oldest first.
    changes: Names<Change>,
    valid_from: CommitCount,
}

/// The creation or the removal of a key.
#[derive(Clone, Copy)]
struct Change {
    commit: CommitCount,
    exists: bool,
}

impl NameIndex {
    /// An empty index for a storage with these options.
    pub fn new(options: &conf::Storage) -> Self {
        let budget = (options.block_cache_bytes / 4).min(i32::MAX as usize);
        Self { budget, ended: AtomicU64::new(0), state: Mutex::default() }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The memory in use, in bytes.
    pub fn bytes(&self) -> usize {
        size_of_all(&self.lock().databases)
    }

    /// The commits that a view will include if it is taken after this call.
    pub fn commits(&self) -> CommitCount {
        CommitCount(self.ended.load(Ordering::Acquire))
    }

    /// Reports a commit before it becomes visible. `changes` has the keys that it creates or removes, each with the id of
    /// its database and whether it exists afterwards. They are not iterated while there is no index.
    pub fn begin_commit<'k>(&self, changes: impl Iterator<Item = (u64, &'k [u8], bool)>) {
        let State { begun, databases } = &mut *self.lock();
        *begun = begun.next();
        if databases.is_empty() {
            return;
        }
        let mut bytes = size_of_all(databases);
        for (id, key, exists) in changes {
            let Some(database) = databases.get_mut(&id) else { continue };
            if bytes + key.len() > self.budget {
                return databases.clear();
            }
            bytes += database.append(key, Change { commit: *begun, exists });
            if database.changes_left == 0 {
                bytes -= database.bytes;
                databases.remove(&id);
            }
        }
    }

    /// Ends a commit. Unless it had exactly the reported changes, for example because it failed, the index is dropped.
    pub fn end_commit(&self, is_as_reported: bool) {
        if !is_as_reported {
            self.lock().databases.clear();
        }
        self.ended.fetch_add(1, Ordering::Release);
    }

    /// Implements [`Keyspace::visit_keys_with_prefix`](crate::Keyspace::visit_keys_with_prefix).
    pub fn visit(
        &self,
        stored: &dyn StoredKeys,
        search: Search<'_>,
        mut from: Point,
        visit: &mut KeyVisitor<'_>,
    ) -> Outcome<()> {
        let sizes = PARTITION_KEYS..=self.budget as u64 / MIN_NAME_BYTES;
        if search.prefix.is_empty() || !sizes.contains(&search.keys) {
            return stored.visit_live(from..=Point::MAX, visit).map(drop);
        }
        let mut skipped = 0;
        loop {
            let (points, mut partition) = self.partition_at(search, from);
            if partition.valid_from <= search.commits {
                skipped += self.refresh(stored, search, &points, &mut partition)?;
            }
            let flow = match partition.candidates(search, from).filter(|_| skipped < MAX_SKIPPED_KEYS) {
                Some(candidates) => look_up(stored, &candidates, visit)?,
                None => {
                    skipped = 0;
                    stored.visit_live(from..=*points.end(), visit)?
                }
            };
            match points.end().next() {
                Some(next) if flow.is_continue() => from = next,
                _ => return Ok(()),
            }
        }
    }

    /// A copy of the partition that has a point, and all its points. Starts the index of a database that has none.
    fn partition_at(&self, search: Search<'_>, point: Point) -> (RangeInclusive<Point>, Partition) {
        let State { begun, databases } = &mut *self.lock();
        let count = ((search.keys / PARTITION_KEYS) as usize).next_power_of_two();
        let new = || Database {
            partitions: vec![Partition { valid_from: *begun, ..Partition::default() }; count],
            bytes: 0,
            changes_left: 0,
        };
        let database = databases.entry(search.database).or_insert_with(new);
        if database.partitions.len() * MAX_GROWTH <= count {
            *database = new();
        }
        database.changes_left = search.keys;
        let (index, points) = database.locate(point);
        (points, database.partitions[index].clone())
    }

    /// Reads the names of a copy that has none, or merges its changes, and stores the result. That takes no lock for long,
    /// so commits go on. Returns the number of keys read.
    fn refresh(
        &self,
        stored: &dyn StoredKeys,
        search: Search<'_>,
        points: &RangeInclusive<Point>,
        copy: &mut Partition,
    ) -> Outcome<usize> {
        let (names, valid_from) = match &copy.names {
            Some(_) if copy.changes.len() < MERGE_CHANGES => return Ok(0),
            Some(names) => {
                let merged = merge(names.starting_with(b""), copy.changes.iter(), search.commits);
                (Some(merged.map(|key| (key, ())).collect::<Names>().sorted()), search.commits)
            }
            None => {
                let room = (self.budget / 4 * 3).saturating_sub(self.bytes());
                match read_names(stored, points, room)? {
                    // The view may include every commit that has begun.
                    Some(names) => (Some(names), self.lock().begun),
                    None => (None, NEVER),
                }
            }
        };
        let read = names.as_ref().filter(|_| copy.names.is_none()).map_or(0, Names::len);
        copy.rebase(names.map(Arc::new), search.commits);
        let mut state = self.lock();
        let Some(database) = state.databases.get_mut(&search.database) else { return Ok(read) };
        let (index, current_points) = database.locate(*points.start());
        let partition = &mut database.partitions[index];
        // Otherwise it lacks some of the changes since the view.
        if current_points == *points && partition.valid_from <= search.commits {
            database.bytes -= partition.size();
            partition.rebase(copy.names.clone(), search.commits);
            partition.valid_from = valid_from;
            database.bytes += partition.size();
        }
        Ok(read)
    }
}

impl Database {
    /// The index and the points of the partition that has a point.
    fn locate(&self, Point(point): Point) -> (usize, RangeInclusive<Point>) {
        let bits = Point::BITS - self.partitions.len().ilog2();
        let index = point >> bits;
        (index as usize, Point(index << bits)..=Point(((index + 1) << bits) - 1))
    }

    /// Adds a change. Returns the bytes that it has allocated.
    fn append(&mut self, key: &[u8], change: Change) -> usize {
        let (index, _) = self.locate(Point::of(key));
        let partition = &mut self.partitions[index];
        let before = partition.changes.size();
        if partition.valid_from != NEVER {
            partition.changes.push(key, change);
        }
        let grown = partition.changes.size() - before;
        self.bytes += grown;
        self.changes_left -= 1;
        grown
    }
}

impl Partition {
    fn size(&self) -> usize {
        self.names.as_ref().map_or(0, |names| names.size()) + self.changes.size()
    }

    /// Takes names that include the changes of these commits.
    fn rebase(&mut self, names: Option<Arc<Names>>, commits: CommitCount) {
        self.names = names;
        self.changes = self.changes.iter().filter(|(_, change)| change.commit > commits).collect();
    }

    /// The keys from `from` on that may match, in hash order. `None` if the partition has to be read instead.
    fn candidates(&self, search: Search<'_>, from: Point) -> Option<Vec<(Point, &[u8])>> {
        let names = self.names.as_ref().filter(|_| self.valid_from <= search.commits)?;
        let matches = || names.starting_with(search.prefix);
        if matches().nth(names.len() / LOOKUP_COST).is_some() {
            return None;
        }
        let changes = self.changes.iter().filter(|(key, _)| key.starts_with(search.prefix));
        let keys = merge(matches(), changes, search.commits).map(|key| (Point::of(key), key));
        let mut candidates: Vec<_> = keys.filter(|(point, _)| *point >= from).collect();
        candidates.sort_unstable();
        Some(candidates)
    }
}

fn size_of_all(databases: &BTreeMap<u64, Database>) -> usize {
    databases.values().map(|database| database.bytes).sum()
}

/// The sorted names at these points, or `None` if they need more than `room` bytes. Expired keys are included, because
/// a write that replaces one does not count as creating it.
fn read_names(
    stored: &dyn StoredKeys,
    points: &RangeInclusive<Point>,
    room: usize,
) -> Outcome<Option<Names>> {
    let mut names = Some(Names::default());
    stored.visit_stored(*points.start(), &mut |point, key, _| {
        if point > *points.end() {
            return Flow::Break(());
        }
        names.take_if(|names| names.size() + key.len() > room);
        names.as_mut().map_or(Flow::Break(()), |names| {
            names.push(key, ());
            Flow::Continue(())
        })
    })?;
    Ok(names.map(Names::sorted))
}

/// Sorted names with changes applied. Removals after `commits` are left out, because a view may predate them.
fn merge<'n>(
    names: impl Iterator<Item = &'n [u8]>,
    changes: impl Iterator<Item = (&'n [u8], Change)>,
    commits: CommitCount,
) -> impl Iterator<Item = &'n [u8]> {
    let mut newest = BTreeMap::new();
    let applied = changes.filter(|(_, change)| change.exists || change.commit <= commits);
    newest.extend(applied.map(|(key, change)| (key, change.exists)));
    let (mut names, mut newest) = (names.peekable(), newest.into_iter().peekable());
    std::iter::from_fn(move || {
        while let Some((key, exists)) = newest.next_if(|(key, _)| names.peek().is_none_or(|name| key <= name))
        {
            names.next_if_eq(&key);
            if exists {
                return Some(key);
            }
        }
        names.next()
    })
}

/// Visits the candidates that exist. Returns whether the visitor stopped.
fn look_up(
    stored: &dyn StoredKeys,
    candidates: &[(Point, &[u8])],
    visit: &mut KeyVisitor<'_>,
) -> Outcome<Flow> {
    for (point, key) in candidates {
        if stored.live_meta(key)?.is_some_and(|meta| visit(*point, key, &meta).is_break()) {
            return Ok(Flow::Break(()));
        }
    }
    Ok(Flow::Continue(()))
}
