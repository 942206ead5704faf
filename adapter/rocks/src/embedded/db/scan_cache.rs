//! Contiguous copies of row ranges that are scanned repeatedly, such as the sketches of a vector set.
//!
//! RocksDB's iterator costs several times as much as the search of a row. So the first complete scan of a long range
//! registers it, the next one copies its rows, and later ones read the copy. Every commit adds its rows in the range to
//! the entry's *changes*, which take precedence over the copy. A reader whose view is older than the last such commit
//! scans RocksDB. Runs never use this cache, so it cannot affect stored content.
//!
//! The entries take their memory from the block cache, at most half of it.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use adapter_api::error::Outcome;
use adapter_api::keyspace::Flow;
use rocksdb::Cache;

use crate::embedded::db::effects::Effects;
use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::row::compare;
use crate::embedded::db::rows::{AllEffects, RangeDeletion, pairs};
use crate::embedded::db::scan::Visitor;
use crate::embedded::db::schema::Family;

/// The family whose ranges are cached.
const FAMILY: Family = Family::Elements;
/// Shorter ranges are not cached, bytes.
const MIN_BYTES: usize = 256 << 10;
/// An entry is dropped once its changes exceed this, bytes. A commit clones them if a reader is using them.
const MAX_CHANGED_BYTES: usize = 1 << 20;
/// An entry that has not been read for this long is dropped at the next commit or registration.
const MAX_IDLE: Duration = Duration::from_secs(60);
/// The lengths of a row's key and value, which precede them in a copy.
const ROW_HEAD: usize = 2 * size_of::<u32>();

/// The number of commits that a view includes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CommitCount(u64);

/// The cached ranges of one store.
pub(crate) struct ScanCache {
    state: Mutex<State>,
    /// Held while a range is copied, so that concurrent scans do not each allocate a copy.
    copying: Mutex<()>,
}

struct State {
    commits: CommitCount,
    entries: Vec<Entry>,
    block_cache: Cache,
    /// The memory that the block cache and the entries share, bytes.
    capacity: usize,
}

#[derive(Clone)]
struct Entry {
    range: KeyRange,
    /// The rows as of some commit since the registration.
    copy: Arc<OnceLock<Vec<u8>>>,
    /// All writes to the range since the registration.
    changes: Arc<Effects>,
    changed_bytes: usize,
    /// The registration, or the last commit that wrote to the range.
    valid_from: CommitCount,
    /// The size of a copy at the registration.
    bytes: usize,
    used_at: Instant,
}

impl ScanCache {
    /// A cache that shares `capacity` bytes with `block_cache`.
    pub(super) fn new(block_cache: Cache, capacity: usize) -> Self {
        let state = State { commits: CommitCount::default(), entries: Vec::new(), block_cache, capacity };
        Self { state: Mutex::new(state), copying: Mutex::default() }
    }

    /// The commits so far. The caller must have pinned them.
    pub(crate) fn commits(&self) -> CommitCount {
        self.lock().commits
    }

    /// Adds a commit that can no longer fail. The caller must hold the commit lock.
    pub(super) fn add(&self, is_cleared: bool, ranges: &[RangeDeletion], effects: &AllEffects) {
        let mut state = self.lock();
        state.commits.0 += 1;
        let (commit, effects) = (state.commits, &effects[FAMILY as usize]);
        state.retain(|entry| !is_cleared && entry.add(commit, ranges, effects));
    }

    /// Visits a range in ascending order for a view of `commits`. `stored` scans the range without this cache.
    pub(crate) fn scan(
        &self,
        range: &KeyRange,
        commits: CommitCount,
        stored: impl FnOnce(&mut Visitor<'_>) -> Outcome<Flow>,
        visit: &mut Visitor<'_>,
    ) -> Outcome<Flow> {
        let Some(entry) = self.lock().find(range).map(|entry| entry.clone()) else {
            let mut bytes = 0;
            let flow = stored(&mut |key, value| {
                bytes += ROW_HEAD + key.len() + value.len();
                visit(key, value)
            })?;
            if flow.is_continue() && bytes >= MIN_BYTES {
                self.lock().register(range, bytes);
            }
            return Ok(flow);
        };
        if commits < entry.valid_from {
            return stored(visit);
        }
        if let Some(copy) = entry.copy.get() {
            return visit_merged(copy, &entry.changes, visit);
        }
        let Ok(_copying) = self.copying.try_lock() else { return stored(visit) };
        let mut copy = Vec::with_capacity(entry.bytes + entry.changed_bytes);
        let flow = stored(&mut |key, value| {
            push_row(&mut copy, key, value);
            visit(key, value)
        })?;
        if flow.is_continue() {
            entry.copy.get_or_init(|| copy);
        }
        Ok(flow)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// The entry of a range, which now counts as used.
    fn find(&mut self, range: &KeyRange) -> Option<&mut Entry> {
        let entry = self.entries.iter_mut().find(|entry| entry.range == *range)?;
        entry.used_at = Instant::now();
        Some(entry)
    }

    /// Adds an entry if there is room. Entries in use are not evicted, because alternating scans would then only copy.
    fn register(&mut self, range: &KeyRange, bytes: usize) {
        self.retain(|_| true);
        let entry = Entry {
            range: range.clone(),
            copy: Arc::default(),
            changes: Arc::default(),
            changed_bytes: 0,
            valid_from: self.commits,
            bytes,
            used_at: Instant::now(),
        };
        if self.find(range).is_none() && self.reserved() + entry.reserved() <= self.capacity / 2 {
            self.entries.push(entry);
            self.resize_block_cache();
        }
    }

    /// Drops the idle entries, and those that `keep` rejects.
    fn retain(&mut self, mut keep: impl FnMut(&mut Entry) -> bool) {
        let before = self.entries.len();
        self.entries.retain_mut(|entry| entry.used_at.elapsed() < MAX_IDLE && keep(entry));
        if self.entries.len() < before {
            self.resize_block_cache();
        }
    }

    fn reserved(&self) -> usize {
        self.entries.iter().map(Entry::reserved).sum()
    }

    fn resize_block_cache(&mut self) {
        self.block_cache.set_capacity(self.capacity - self.reserved());
    }
}

impl Entry {
    fn reserved(&self) -> usize {
        self.bytes + MAX_CHANGED_BYTES
    }

    /// Adds the writes of a commit. Returns whether the entry is still usable.
    fn add(&mut self, commit: CommitCount, ranges: &[RangeDeletion], effects: &Effects) -> bool {
        if ranges.iter().any(|(family, from, to)| *family == FAMILY && self.range.overlaps(from, to)) {
            return false;
        }
        for (key, effect) in effects.range(&self.range) {
            self.changed_bytes += effect.size(key.bytes());
            if self.changed_bytes > MAX_CHANGED_BYTES {
                return false;
            }
            self.valid_from = commit;
            Arc::make_mut(&mut self.changes).insert(key.clone(), effect.clone());
        }
        true
    }
}

fn push_row(copy: &mut Vec<u8>, key: &[u8], value: &[u8]) {
    copy.extend_from_slice([key, value].map(|part| (part.len() as u32).to_le_bytes()).as_flattened());
    copy.extend_from_slice(key);
    copy.extend_from_slice(value);
}

fn rows(mut copy: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    std::iter::from_fn(move || {
        let (key_len, rest) = copy.split_first_chunk()?;
        let (value_len, rest) = rest.split_first_chunk()?;
        let (key, rest) = rest.split_at_checked(u32::from_le_bytes(*key_len) as usize)?;
        let (value, rest) = rest.split_at_checked(u32::from_le_bytes(*value_len) as usize)?;
        copy = rest;
        Some((key, value))
    })
}

/// Visits the rows of a copy with its changes applied.
fn visit_merged(copy: &[u8], changes: &Effects, visit: &mut Visitor<'_>) -> Outcome<Flow> {
    let (mut rows, mut changes) = (rows(copy).peekable(), pairs(changes).peekable());
    loop {
        let row = rows.peek().copied();
        let change = changes.next_if(|(changed, _)| row.is_none_or(|(key, _)| compare(changed, key).is_le()));
        let Some((key, value)) = change.or(row.map(|(key, value)| (key, Some(value)))) else {
            return Ok(Flow::Continue(()));
        };
        rows.next_if(|(copied, _)| change.is_none() || *copied == key);
        if let Some(value) = value
            && visit(key, value)?.is_break()
        {
            return Ok(Flow::Break(()));
        }
    }
}

#[cfg(test)]
mod tests;
