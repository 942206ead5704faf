//! A consistent view of the store for one read command.
//!
//! Most reads are short: `GET` looks up one record. Such a read takes no RocksDB snapshot, which would need RocksDB's
//! global mutex. Instead it blocks commits while it runs, within a [budget](BUDGET) of work. If a commit is in
//! progress, the read does not wait, but is limited to a single look-up, which sees the state either before or after
//! the commit.
//!
//! A longer read copies the buffered data of its keys and takes a snapshot for the rest. Only a read whose keys are not
//! known in advance drains the buffer first.

use std::cell::{Cell, OnceCell};
use std::sync::Arc;

use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Direction, Flow, Keyspace};
use adapter_api::shard::Ownership;
use bytes::Bytes;
use rocksdb::Snapshot;

use crate::embedded::cold::retry::until_cached;
use crate::embedded::cold::{OnMiss, walk};
use crate::embedded::db::commit::CommitPin;
use crate::embedded::db::effects::Effect;
use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::multi_get::ValueVisitor;
use crate::embedded::db::names::name_of;
use crate::embedded::db::row::RowKey;
use crate::embedded::db::rows::{AllEffects, Layers};
use crate::embedded::db::scan::{Scan, ScanBase, Visitor};
use crate::embedded::db::scan_cache::CommitCount;
use crate::embedded::db::schema::{
    Family, KeyBuf, Record, deadline_key, meta_key, split_deadline, version_range,
};
use crate::embedded::db::shared_snapshot::SharedSnapshot;
use crate::embedded::db::state::State;
use crate::embedded::db::store::Store;
use crate::embedded::error::damaged;
use crate::embedded::keyspace::reader::Reader;
use crate::embedded::keyspace::typed::TypedKeyspace;
use crate::embedded::offload::remote::{RemoteValues, ValueId};
use crate::embedded::offload::value_ref::ValuePointer;

/// The work budget of a brief read. One unit is one scanned row.
const BUDGET: u64 = 4096;
/// The budget units charged for a row look-up.
const LOOKUP: u64 = 2;
/// Bytes per budget unit.
const BYTES: u64 = 64;
/// Packed elements per budget unit.
const PACKED: u64 = 16;
/// The maximum bytes of buffered records and rows that a [detached](View::detached) view copies. Copying blocks
/// commits.
const MAX_COPIED_BYTES: usize = 2 * 1024 * 1024;

/// How much work a view may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ViewBudget {
    /// Unlimited. The calling thread may block.
    Unhurried,
    /// No more work than the [`BUDGET`].
    Brief,
}

/// What keeps the content stable between look-ups.
enum Isolation<'s> {
    /// No isolation, so only one look-up is allowed. `used` is set by that look-up.
    SingleLookup {
        used: Cell<bool>,
        /// [`Store::id_changes`] before the look-up.
        id_changes: u64,
    },
    /// No commit becomes visible meanwhile. The layers are taken by the first read of a row, and dropped first.
    CommitsPinned { layers: OnceCell<Layers>, _commits: CommitPin<'s> },
    /// A snapshot, overlaid with copies of some keys' records and buffered rows.
    Detached(Box<Detached<'s>>),
    /// A snapshot with everything, taken by the first look-up.
    Snapshot(OnceCell<Box<(Snapshot<'s>, State)>>),
    /// A snapshot for reading all content.
    Walk(&'s SharedSnapshot),
    /// A snapshot that lacks the buffered rows.
    Unbuffered(Box<(Snapshot<'s>, State)>),
}

struct Detached<'s> {
    snapshot: Snapshot<'s>,
    state: State,
    copy: AllEffects,
    commits: CommitCount,
}

/// The store, as one command sees it.
pub(crate) struct StoreReader<'s> {
    store: &'s Store,
    remote: Option<&'s dyn RemoteValues>,
    /// Used unless the view has a snapshot.
    on_miss: OnMiss<'s>,
    isolation: Isolation<'s>,
    pace: ViewBudget,
    spent: Cell<u64>,
}

/// The keyspace of a read command.
pub(crate) type View<'s> = TypedKeyspace<StoreReader<'s>>;

impl<'s> View<'s> {
    fn isolated(store: &'s Store, now_ms: u64, pace: ViewBudget, isolation: Isolation<'s>) -> Self {
        Self::over(
            StoreReader { store, remote: None, on_miss: None, isolation, pace, spent: Cell::new(0) },
            now_ms,
        )
    }

    /// A view that never waits, for a command that is probably brief. Returns [`Stop::Pending`] if the
    /// command has to be run again on another view.
    pub(crate) fn light(store: &'s Store, now_ms: u64) -> Self {
        let isolation = match store.try_pin_commits() {
            Some(commits) => Isolation::CommitsPinned { layers: OnceCell::new(), _commits: commits },
            None => Isolation::SingleLookup {
                id_changes: store.id_changes(),
                // With remapped databases, resolving the id already counts as the one look-up.
                used: Cell::new(!store.has_own_ids() || store.ownership.is_changing()),
            },
        };
        Self::isolated(store, now_ms, ViewBudget::Brief, isolation)
    }

    /// A view for a short command. Returns [`Stop::Pending`] if it needs a snapshot.
    pub(crate) fn short(store: &'s Store, now_ms: u64, pace: ViewBudget) -> Self {
        let isolation = Isolation::CommitsPinned { layers: OnceCell::new(), _commits: store.pin_commits() };
        Self::isolated(store, now_ms, pace, isolation)
    }

    /// Runs a short read of the node's own, without holding up commits while its data is loaded. It may run repeatedly.
    pub(crate) fn pinned<T>(store: &Store, now_ms: u64, read: impl Fn(View<'_>) -> T) -> T {
        until_cached(store, |on_miss| {
            read(View::short(store, now_ms, ViewBudget::Unhurried).on_miss(on_miss))
        })
    }

    /// A stable view of the given keys, or `None` if they have too much buffered data to copy. Reading any other key
    /// returns [`Stop::Pending`].
    pub(crate) fn detached(
        store: &'s Store,
        now_ms: u64,
        database: u8,
        keys: &[&[u8]],
    ) -> Outcome<Option<Self>> {
        until_cached(store, |on_miss| Self::try_detach(store, now_ms, database, keys, on_miss))
    }

    /// The result is void if `on_miss` has stopped a look-up.
    fn try_detach(
        store: &'s Store,
        now_ms: u64,
        database: u8,
        keys: &[&[u8]],
        on_miss: OnMiss<'_>,
    ) -> Outcome<Option<Self>> {
        let _commits = store.pin_commits();
        let (layers, state) = (store.layers(), store.state());
        let (mut copy, mut bytes) = (AllEffects::default(), 0);
        let mut add = |family: Family, key: &RowKey, effect: &Effect| {
            bytes += effect.size(key.bytes());
            if copy[family as usize].get(key.bytes()).is_none() {
                copy[family as usize].insert(key.clone(), effect.clone());
            }
            bytes <= MAX_COPIED_BYTES
        };
        for key in keys {
            let place = meta_key(&name_of(state.databases.id(database), key));
            let value = match store.newest(Family::Meta, &place, on_miss, <[u8]>::to_vec) {
                // The other keys are loaded together with this one.
                Err(Stop::Pending) => None,
                value => value?,
            };
            let record = value.as_deref().map(Record::decode).transpose()?.map(|(record, _)| record);
            if !add(
                Family::Meta,
                &RowKey::of(&place),
                &Effect { value: value.map(Into::into), is_new: false, mark: 0 },
            ) {
                return Ok(None);
            }
            let Some((record, version)) = record.and_then(|record| Some((record, record.version?))) else {
                continue;
            };
            for &family in record.families() {
                let mut rows = layers.of(family).flat_map(|rows| rows.range(&version_range(version)));
                if !rows.all(|(key, effect)| add(family, key, effect)) {
                    return Ok(None);
                }
            }
        }
        let (snapshot, commits) = (store.raw_snapshot(), store.scan_cache.commits());
        let isolation = Isolation::Detached(Box::new(Detached { snapshot, state, copy, commits }));
        Ok(Some(Self::isolated(store, now_ms, ViewBudget::Unhurried, isolation).of(database)))
    }

    /// A view pinned at the first look-up, for as long as it lives.
    pub(crate) fn fixed(store: &'s Store, now_ms: u64) -> Self {
        Self::isolated(store, now_ms, ViewBudget::Unhurried, Isolation::Snapshot(OnceCell::new()))
    }

    /// A fixed view for reading all content. Its clock is 0, so that it includes the expired keys which the log has not
    /// removed yet.
    pub(crate) fn for_walk(snapshot: &'s SharedSnapshot) -> Self {
        Self::isolated(snapshot.store(), 0, ViewBudget::Unhurried, Isolation::Walk(snapshot))
    }

    /// The rows as of the last time that the buffer was written. The view has no valid state.
    pub(crate) fn without_buffer(store: &'s Store) -> Self {
        let snapshot = Box::new((store.raw_snapshot(), State::default()));
        Self::isolated(store, 0, ViewBudget::Unhurried, Isolation::Unbuffered(snapshot))
    }

    /// Sets what happens instead of a wait for a slow disk.
    pub(crate) fn on_miss(mut self, on_miss: OnMiss<'s>) -> Self {
        self.source.on_miss = on_miss;
        self
    }

    /// Sets where remote values come from.
    pub(crate) fn with(mut self, remote: Option<&'s dyn RemoteValues>) -> Self {
        self.source.remote = remote;
        self
    }

    /// Selects a database.
    pub(crate) fn of(self, database: u8) -> Self {
        self.select(database);
        self
    }

    /// Whether the command might succeed on [`View::short`].
    pub(crate) fn is_single(&self) -> bool {
        matches!(self.source.isolation, Isolation::SingleLookup { .. })
    }
}

impl<'s> StoreReader<'s> {
    /// The snapshot and its state, if the view has one. Uses up the look-up of a view that has only one.
    fn snapshot(&self) -> Outcome<Option<(&Snapshot<'s>, &State)>> {
        match &self.isolation {
            Isolation::SingleLookup { used, .. } if used.replace(true) => Err(Stop::Pending),
            Isolation::SingleLookup { .. } | Isolation::CommitsPinned { .. } => Ok(None),
            Isolation::Detached(detached) => Ok(Some((&detached.snapshot, &detached.state))),
            Isolation::Walk(snapshot) => Ok(Some((snapshot.rows(), snapshot.state()))),
            Isolation::Unbuffered(taken) => Ok(Some((&taken.0, &taken.1))),
            Isolation::Snapshot(cell) => {
                let pinned = match cell.get() {
                    Some(pinned) => pinned,
                    None => {
                        let taken = self.store.snapshot()?;
                        cell.get_or_init(|| Box::new(taken))
                    }
                };
                Ok(Some((&pinned.0, &pinned.1)))
            }
        }
    }

    /// Counts work; stops a brief command that has done too much.
    fn spend(&self, work: u64) -> Outcome<()> {
        self.spent.set(self.spent.get() + work);
        if self.pace == ViewBudget::Brief && self.spent.get() > BUDGET { Err(Stop::Pending) } else { Ok(()) }
    }

    /// Fails if database ids changed during a lock-free look-up, which may then have read another database's key.
    fn check_ids(&self) -> Outcome<()> {
        match &self.isolation {
            Isolation::SingleLookup { id_changes, .. } if *id_changes != self.store.id_changes() => {
                Err(Stop::Pending)
            }
            _ => Ok(()),
        }
    }

    fn scan_pinned(&self, layers: &Layers, scan: &Scan<'_>, visit: &mut Visitor<'_>) -> Outcome<Flow> {
        let below =
            if self.pace == ViewBudget::Brief { ScanBase::StoredBriefly } else { ScanBase::Stored(None) };
        let uncached = |visit: &mut Visitor<'_>| {
            self.store.scan_newest(scan, layers.of(scan.family), below, self.on_miss, visit)
        };
        self.store.scan_cached(scan, CommitCount::NEWEST, None, uncached, &mut |key, value| {
            // The bytes of chunks are counted before they are read.
            let bytes = if scan.family == Family::Chunks { 0 } else { key.len() + value.len() };
            self.spend(1 + bytes as u64 / BYTES)?;
            visit(key, value)
        })
    }

    /// Visits deadlines in order. The scan starts at the known lower bound and then raises it, so that the tombstones
    /// of expired keys are skipped only once.
    fn scan_deadlines(&self, layers: &Layers, range: &KeyRange, visit: &mut Visitor<'_>) -> Outcome<Flow> {
        // Only the leader polls for deadlines, and mostly with a range that turns out to be empty.
        layers.active.effects[Family::Deadlines as usize].prepare_scans();
        let tombstones = &self.store.tombstones;
        let known = deadline_key(tombstones.first_deadline(), b"");
        let mut is_first = range.lower <= known;
        let range = KeyRange { lower: range.lower.clone().max(known), upper: range.upper.clone() };
        let scan = Scan { family: Family::Deadlines, range: &range, direction: Direction::Forward };
        let flow = self.scan_pinned(layers, &scan, &mut |key, value| {
            if std::mem::take(&mut is_first) {
                tombstones.none_before(split_deadline(key)?);
            }
            visit(key, value)
        })?;
        if let Some(upper) = range.upper.as_ref().filter(|_| is_first) {
            tombstones.none_before(split_deadline(upper)?);
        }
        Ok(flow)
    }
}

impl Reader for StoreReader<'_> {
    fn store(&self) -> &Store {
        self.store
    }

    fn get<T>(&self, family: Family, key: &[u8], decode: impl FnOnce(&[u8]) -> T) -> Outcome<Option<T>> {
        match (&self.isolation, family) {
            (Isolation::SingleLookup { .. } | Isolation::CommitsPinned { .. }, Family::Meta) => {}
            (Isolation::SingleLookup { .. }, _) => return Err(Stop::Pending),
            (Isolation::CommitsPinned { layers, .. }, _) => {
                self.spend(LOOKUP)?;
                let layers = layers.get_or_init(|| self.store.layers());
                let counted = |value: &[u8]| self.spend(value.len() as u64 / BYTES).map(|()| decode(value));
                return self.store.row(layers, family, key, self.on_miss, counted)?.transpose();
            }
            (Isolation::Detached(detached), _) => match detached.copy[family as usize].get(key) {
                Some(effect) => return Ok(effect.value.as_deref().map(decode)),
                None if family == Family::Meta => return Err(Stop::Pending),
                None => {}
            },
            (Isolation::Snapshot(_), _) => {}
            // A walk would evict the clients' rows from the row cache, which is not valid without the buffer.
            (Isolation::Walk(_) | Isolation::Unbuffered(_), _) => {
                return self.store.get(self.snapshot()?.map(|(snapshot, _)| snapshot), family, key, decode);
            }
        }
        let snapshot = self.snapshot()?.map(|(snapshot, _)| snapshot);
        let found = self.store.stored_row(snapshot, family, key, self.on_miss, decode)?;
        self.check_ids()?;
        Ok(found)
    }

    fn multi_get(&self, family: Family, keys: &[KeyBuf], visit: &mut ValueVisitor<'_>) -> Outcome<()> {
        let Isolation::CommitsPinned { layers, .. } = &self.isolation else {
            return self.get_each(family, keys, visit);
        };
        self.spend(LOOKUP * keys.len() as u64)?;
        let layers = layers.get_or_init(|| self.store.layers());
        self.store.multi_get(
            family,
            keys,
            |key| Some(layers.get(family, key)?.value.as_deref()),
            self.on_miss,
            &mut |value| {
                self.spend(value.map_or(0, <[u8]>::len) as u64 / BYTES)?;
                visit(value)
            },
        )
    }

    fn scan(
        &self,
        family: Family,
        range: &KeyRange,
        direction: Direction,
        visit: &mut Visitor<'_>,
    ) -> Outcome<Flow> {
        let scan = Scan { family, range, direction };
        match (&self.isolation, family) {
            (Isolation::Snapshot(_) | Isolation::Walk(_) | Isolation::Unbuffered(_), _) => {
                let snapshot = self.snapshot()?.map(|(snapshot, _)| snapshot);
                if self.is_walk() && family == Family::Meta && direction == Direction::Forward {
                    return walk::scan_records(self.store, snapshot, range, visit);
                }
                self.store.scan(&scan, std::iter::empty(), ScanBase::Stored(snapshot), visit)
            }
            // Buffered records are unordered.
            (Isolation::SingleLookup { .. }, _) | (_, Family::Meta) => Err(Stop::Pending),
            (Isolation::CommitsPinned { layers, .. }, _) => {
                let layers = layers.get_or_init(|| self.store.layers());
                match family {
                    Family::Deadlines => self.scan_deadlines(layers, range, visit),
                    _ => self.scan_pinned(layers, &scan, visit),
                }
            }
            (Isolation::Detached(_), Family::Deadlines) => Err(Stop::Pending),
            (Isolation::Detached(detached), _) => {
                let Detached { snapshot, copy, commits, .. } = &**detached;
                let (layer, below) =
                    (std::iter::once(&copy[family as usize]), ScanBase::Stored(Some(snapshot)));
                let uncached = |visit: &mut Visitor<'_>| self.store.scan(&scan, layer, below, visit);
                self.store.scan_cached(&scan, *commits, None, uncached, visit)
            }
        }
    }

    fn state(&self) -> Outcome<State> {
        Ok(self.snapshot()?.map_or_else(|| self.store.state(), |(_, state)| state.clone()))
    }

    fn database_id(&self, database: u8) -> Outcome<u32> {
        match &self.isolation {
            Isolation::SingleLookup { .. } | Isolation::CommitsPinned { .. } => {
                Ok(self.store.database_id(database))
            }
            _ => Ok(self.snapshot()?.map_or(database.into(), |(_, state)| state.databases.id(database))),
        }
    }

    fn is_walk(&self) -> bool {
        matches!(self.isolation, Isolation::Walk(_))
    }

    fn ownership(&self) -> Outcome<Option<Arc<Ownership>>> {
        match &self.isolation {
            // A single look-up is void if a commit replaces the record meanwhile.
            Isolation::SingleLookup { .. } | Isolation::CommitsPinned { .. } => {
                Ok(self.store.ownership.get())
            }
            _ => Ok(self.snapshot()?.and_then(|(_, state)| state.ownership.clone())),
        }
    }

    fn is_loading(&self) -> bool {
        self.store.is_loading()
    }

    fn remote(&self) -> Option<&dyn RemoteValues> {
        self.remote
    }

    /// A full scan reads ahead, or uses the archive if it has no other source.
    fn remote_value(&self, place: ValueId, pointer: ValuePointer) -> Outcome<Bytes> {
        if let Some(remote) = self.remote {
            return remote.value(place, pointer, &|place| {
                let Some((snapshot, _)) = self.snapshot()? else { return Ok(Vec::new()) };
                Ok(self.store.remote_values_after(snapshot, place)?)
            });
        }
        let archived = match self.snapshot()?.filter(|_| self.is_walk()) {
            Some((snapshot, _)) => self.store.archived(Some(snapshot), &(place, pointer))?,
            None => None,
        };
        archived.ok_or_else(|| damaged("a missing value"))
    }

    fn check_record(&self, record: &Record) -> Outcome<()> {
        if record.is_packed { self.spend(record.len / PACKED) } else { Ok(()) }
    }

    fn check_bytes(&self, bytes: u64) -> Outcome<()> {
        self.spend(bytes / BYTES)
    }
}

#[cfg(test)]
mod tests {

    use adapter_api::keyspace::KeyspaceMut;

    use super::*;
    use crate::embedded::tests::{around, commit, new_store, put_list};

    #[test]
    fn buffered_deadlines_are_kept_in_order_once_they_are_polled_even_if_none_is_due() {
        let (_dir, store) = new_store();
        let is_tree_after_write = |deadline| {
            commit(&store, |txn| txn.string_put(b"k", b"v", Some(deadline)));
            store.layers().active.effects[Family::Deadlines as usize].is_tree()
        };
        store.tombstones.none_before(1000);
        assert!(!is_tree_after_write(2000));
        assert_eq!(View::pinned(&store, 0, |view| view.due_keys(10, 1)).unwrap(), []);
        assert!(is_tree_after_write(3000));
    }

    #[test]
    fn a_brief_view_stops_beyond_its_limits() {
        let (_dir, store) = new_store();
        for count in around(BUDGET) {
            put_list(&store, count as usize, 0);
            let read = View::light(&store, 0)
                .list_visit(b"k", 0, Direction::Forward, &mut |_, _| Flow::Continue(()));
            assert_eq!((read.is_ok(), matches!(read, Err(Stop::Pending))), (count <= BUDGET, count > BUDGET));
        }
    }

    #[test]
    fn a_detached_view_copies_up_to_its_limit() {
        let (_dir, store) = new_store();
        put_list(&store, 1, 100);
        let value = store.get(None, Family::Meta, &meta_key(b"k"), |record| record.to_vec().into()).unwrap();
        let record = Effect { value, is_new: false, mark: 0 }.size(&meta_key(b"k"));
        let overhead = record + store.layers().bytes() - 100;
        for bytes in around(MAX_COPIED_BYTES) {
            put_list(&store, 1, bytes - overhead);
            let view = View::detached(&store, 0, 0, &[b"k"]).unwrap();
            let len = view.map(|view| view.list_get(b"k", 0).unwrap().unwrap().len());
            assert_eq!(len, (bytes <= MAX_COPIED_BYTES).then_some(bytes - overhead));
        }
    }
}
