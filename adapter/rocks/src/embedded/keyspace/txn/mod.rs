//! A run in progress: its uncommitted effects, overlaid on the store.
//!
//! Reads see the effects. When the run ends, all of them are committed together with the state and its position.
//!
//! A single command can add a lot (a string of 512 MiB, a union of large sets). No reader can find content under
//! versions that this run allocated until its records are committed, so such content may be spilled to the store
//! when the overlay grows too large. A crash then leaves content without a record; the next start removes it,
//! because its version is not below the stored `next_version`.

mod bulk;
mod commit;
mod mark;
mod read;
mod readahead;
mod removal;
pub(crate) mod speculative;

use std::collections::{BTreeMap, HashSet};
use std::sync::LazyLock;

use adapter_api::Position;
use adapter_api::bytes_hash::BytesHash;
use adapter_api::error::{Outcome, Stop, StorageError};
use adapter_api::events::EventBuffer;
use adapter_api::keyspace::{Following, Order};
use adapter_api::reserved::ADOPTION;
use mark::Savepoints;
use readahead::Readahead;
pub(crate) use removal::MAX_POINT_DELETES;
use rocksdb::Snapshot;
use rocksdb::WriteBatch;
use speculative::{Speculated, Speculation};

use crate::embedded::cold::OnMiss;
use crate::embedded::db::effects::{Applied, Effect, Effects};
use crate::embedded::db::row::{RowKey, RowValue};
use crate::embedded::db::rows::{AllEffects, Layers, RangeDeletion};
use crate::embedded::db::schema::{Family, KeyBuf, Record, meta_key, version_start};
use crate::embedded::db::state::STATE_KEY;
use crate::embedded::db::state::{STAGED_KEY, State};
use crate::embedded::db::store::Store;
use crate::embedded::error::damaged;
use crate::embedded::keyspace::reader::Reader;
use crate::embedded::keyspace::typed::TypedKeyspace;
use crate::embedded::offload::remote::RemoteValues;
use crate::embedded::offload::value_ref::Value;
use crate::embedded::staging::StagedArguments;

/// Effects kept in memory before they are spilled, bytes.
const SPILL_BYTES: usize = 16 * 1024 * 1024;
/// Room for growth in a row that is edited in place, bytes.
const SLACK: usize = 128;
/// The bytes by which a reused buffer may be too large.
const MAX_UNUSED: usize = 32;
/// The most keys that a run remembers as absent.
const MAX_ABSENT: usize = 256;
/// The most records for which a run starts with room.
const MAX_RESERVED_RECORDS: usize = 1024;

/// Which effects may be spilled to the store before the run is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Spill {
    /// Content under new versions only.
    NewVersions,
    /// All effects, because the store has no readers yet.
    Everything,
}

/// The effects of a run.
pub(crate) struct Overlay<'s> {
    store: &'s Store,
    /// The buffered rows of earlier runs.
    layers: Layers,
    remote: Option<&'s dyn RemoteValues>,
    pub(crate) on_miss: OnMiss<'s>,
    pub(crate) state: State,
    /// The revision assigned to changed keys.
    pub(crate) revision: u64,
    /// The order in which new hashes and sets start.
    pub(crate) order: Order,
    /// The cluster version of the entry that is being applied.
    pub(crate) cluster_version: u16,
    pending: AllEffects,
    /// The records that the run has created and removed, and that the store therefore lacks. A short queue or a lock is
    /// created again and again, and each look-up would miss the record cache.
    absent: HashSet<RowKey, BytesHash>,
    /// Range deletions, applied before `pending`. Apart from `holes`, reads can ignore them: they cover dropped
    /// versions, or list positions that are out of bounds or rewritten in `pending`.
    ranges: Vec<RangeDeletion>,
    /// The range deletions inside live content, which reads must respect.
    holes: Vec<RangeDeletion>,
    /// Whether everything in the store is deleted before `pending` takes effect.
    cleared: bool,
    /// Whether data is being adopted.
    loading: bool,
    /// Whether the cluster is replicating from an external server.
    pub(crate) following: Following,
    /// The events to deliver to listeners after the commit.
    pub(crate) gathered: EventBuffer,
    /// Long arguments that are already staged in the store.
    pub(crate) offered: StagedArguments,
    /// Results that commands may adopt, by the address of the command's name.
    pub(crate) speculated: Vec<(usize, Speculated)>,
    /// Set if this run is speculative.
    speculation: Option<Speculation<'s>>,
    /// The snapshot that a dry run reads. Such a run never writes to the store.
    dry_run: Option<&'s Snapshot<'s>>,
    readahead: Readahead,
    /// The key that owns each changed version, for the dirty log.
    owners: BTreeMap<u64, Vec<u8>>,
    /// The changed parts of those versions.
    touched: Vec<(Family, Vec<u8>)>,
    /// Keys whose content came from another key.
    moved: Vec<Vec<u8>>,
    spill: Spill,
    /// Versions from here on were allocated by this run.
    new_from: u64,
    /// Nothing of the versions from here on is in the store.
    unspilled_from: u64,
    has_spilled: bool,
    /// The number of savepoints at the last spill. The innermost has kept effects from it.
    spilled_at_depth: usize,
    /// The rows of removed content that were deleted one by one.
    point_deletes: u64,
    /// Approximate size of the effects since the last spill.
    bytes: usize,
    /// Effects are spilled when they take this many bytes.
    pub(crate) spill_bytes: usize,
    savepoints: Savepoints,
    /// The buffer of the last effect that was replaced. Unlike a new one, it is in the CPU's caches.
    spare: Vec<u8>,
}

impl<'s> Overlay<'s> {
    fn new(
        store: &'s Store,
        remote: Option<&'s dyn RemoteValues>,
        spill: Spill,
        state: State,
        layers: Layers,
    ) -> Self {
        let next = state.next_version;
        Self {
            store,
            layers,
            remote,
            on_miss: None,
            state,
            revision: 0,
            order: Order::Hash,
            cluster_version: u16::MAX,
            pending: Family::ALL.map(|family| Effects::for_writes(family, 0)),
            absent: HashSet::default(),
            ranges: Vec::new(),
            holes: Vec::new(),
            cleared: false,
            loading: store.is_loading(),
            following: store.following(),
            gathered: EventBuffer::default(),
            offered: StagedArguments::default(),
            speculated: Vec::new(),
            speculation: None,
            dry_run: None,
            readahead: Readahead::default(),
            owners: BTreeMap::new(),
            touched: Vec::new(),
            moved: Vec::new(),
            spill,
            new_from: next,
            unspilled_from: next,
            has_spilled: false,
            spilled_at_depth: 0,
            point_deletes: 0,
            bytes: 0,
            spill_bytes: SPILL_BYTES,
            savepoints: Savepoints::default(),
            spare: Vec::new(),
        }
    }

    /// Raises the store to [`FORMAT_EXTENDED`](crate::embedded::db::state::FORMAT_EXTENDED) with this run.
    pub(crate) fn extend_format(&mut self) {
        if !self.state.is_extended {
            self.state.is_extended = true;
            let has_keys = self.state.databases.keys() > 0;
            self.state.live_bytes = if has_keys { self.store.content_bytes() + self.bytes as u64 } else { 0 };
        }
    }

    /// The record under a meta key, even if expired.
    pub(crate) fn record(&self, place: &KeyBuf) -> Outcome<Option<Record>> {
        let decode = |bytes: &[u8]| Record::decode(bytes).map(|(record, _)| record);
        self.get(Family::Meta, place, decode)?.transpose()
    }

    /// Allocates a version.
    pub(crate) fn new_version(&mut self) -> u64 {
        let version = self.state.next_version;
        self.state.next_version += 1;
        version
    }

    /// Puts a row that may exist.
    pub(crate) fn put(&mut self, family: Family, key: KeyBuf, value: Vec<u8>) -> Outcome<()> {
        self.write(family, &key, value, false)
    }

    /// Puts a row that does not exist.
    pub(crate) fn insert(&mut self, family: Family, key: KeyBuf, value: Vec<u8>) -> Outcome<()> {
        self.write(family, &key, value, true)
    }

    /// Puts a row. `is_new`: it is known not to exist.
    pub(crate) fn write(&mut self, family: Family, key: &[u8], value: Vec<u8>, is_new: bool) -> Outcome<()> {
        self.loading |= family == Family::Meta && is_adoption(key);
        self.set(family, key, Some(value), is_new);
        self.spill_effects()
    }

    /// Puts a list element or a string chunk.
    pub(crate) fn put_value(
        &mut self,
        family: Family,
        key: KeyBuf,
        value: &[u8],
        is_new: bool,
    ) -> Outcome<()> {
        self.touch(family, || key.clone());
        self.write(family, &key, Value::Inline(value).encode(), is_new)
    }

    pub(crate) fn delete(&mut self, family: Family, key: KeyBuf) -> Outcome<()> {
        self.loading &= family != Family::Meta || !is_adoption(&key);
        self.set(family, &key, None, false);
        self.spill_effects()
    }

    fn set(&mut self, family: Family, key: &[u8], value: Option<Vec<u8>>, is_new: bool) {
        let is_new = is_new || self.nothing_below(family, key);
        let effect = Effect { value: value.map(Into::into), is_new, mark: self.savepoints.latest };
        let Applied { before, bytes } = self.pending[family as usize].apply(key, effect);
        self.bytes =
            (self.bytes + bytes).saturating_sub(before.as_ref().map_or(0, |before| before.size(key)));
        // A rollback can restore the records of a store that was cleared.
        if family == Family::Meta && bytes == 0 && !self.cleared && self.absent.len() < MAX_ABSENT {
            self.absent.insert(RowKey::of(key));
        }
        if (before.is_some() || bytes > 0)
            && let Some(Effect { value: Some(RowValue::Long(buffer)), .. }) =
                self.savepoints.note(family, key, before)
        {
            self.spare = buffer;
        }
    }

    /// An empty buffer for a row.
    pub(crate) fn buffer(&mut self, capacity: usize) -> Vec<u8> {
        if !(capacity..=capacity + MAX_UNUSED).contains(&self.spare.capacity()) {
            return Vec::with_capacity(capacity);
        }
        self.spare.clear();
        std::mem::take(&mut self.spare)
    }

    /// Changes a row that exists, in place.
    pub(crate) fn edit<T>(
        &mut self,
        family: Family,
        key: &[u8],
        change: impl FnOnce(&mut Vec<u8>) -> Outcome<T>,
    ) -> Outcome<T> {
        if let Some(effect) = self.pending[family as usize].get_mut(key) {
            if self.savepoints.needs(family, key, Some(effect)) {
                self.savepoints.note(family, key, Some(effect.clone()));
                effect.mark = self.savepoints.latest;
            }
            return effect.value.as_mut().ok_or_else(|| damaged("a page"))?.edit(change);
        }
        let copy = |bytes: &[u8]| {
            let mut copy = Vec::with_capacity(bytes.len() + SLACK);
            copy.extend_from_slice(bytes);
            copy
        };
        let mut value = self.get(family, key, copy)?.ok_or_else(|| damaged("a page"))?;
        let result = change(&mut value)?;
        self.write(family, key, value, false)?;
        Ok(result)
    }

    /// Notes the key of a version whose content is about to change.
    pub(crate) fn note_owner(&mut self, version: u64, key: &[u8]) {
        if self.store.dirty_log().is_some() && version < self.new_from {
            self.owners.entry(version).or_insert_with(|| key.to_vec());
        }
    }

    /// Notes that a part of a key's content changes, under the key that its row has, or would have if it is packed.
    pub(crate) fn touch(&mut self, family: Family, place: impl FnOnce() -> KeyBuf) {
        if self.owners.is_empty() {
            return;
        }
        let place = place();
        if family.version_of(&place).is_some_and(|version| self.owners.contains_key(&version)) {
            self.touched.push((family, place.into_vec()));
        }
    }

    /// Notes that a key takes over the content of another one.
    pub(crate) fn note_moved(&mut self, key: &[u8]) {
        if self.store.dirty_log().is_some() {
            self.moved.push(key.to_vec());
        }
    }

    /// Claims a staged argument and returns its version. After the commit it is ordinary content.
    pub(crate) fn take_offered(&mut self, argument: &[u8]) -> Option<u64> {
        // Clearing the store also deletes staged content at commit.
        if self.cleared {
            return None;
        }
        let version = self.offered.take(argument)?;
        self.set(Family::State, STAGED_KEY, Some(self.offered.encode_left()), false);
        Some(version)
    }

    /// Whether the run has cleared the store.
    pub(crate) fn is_cleared(&self) -> bool {
        self.cleared
    }

    /// The number of effects: puts and deletes, and range deletions.
    #[cfg(test)]
    pub(crate) fn effect_counts(&self) -> (usize, usize) {
        (self.pending.iter().map(Effects::len).sum(), self.ranges.len())
    }

    /// Whether the store certainly has nothing under a key, so that no look-up is needed.
    fn nothing_below(&self, family: Family, key: &[u8]) -> bool {
        self.cleared || family.version_of(key).is_some_and(|version| version >= self.unspilled_from)
    }

    /// Spills what may be spilled, once the overlay is too large.
    #[inline]
    fn spill_effects(&mut self) -> Outcome<()> {
        if self.bytes < self.spill_bytes || self.cleared { Ok(()) } else { self.spill_now() }
    }

    /// Spills what the last savepoint has kept in memory.
    pub(crate) fn spill_after_savepoint(&mut self) -> Outcome<()> {
        if self.spilled_at_depth > self.savepoints.depth() && !self.cleared {
            self.spill_now()
        } else {
            Ok(())
        }
    }

    /// Whether the run should take no further batch: it is large, or can spill no more.
    pub(crate) fn should_end(&self) -> bool {
        self.has_spilled || self.cleared || self.gathered.is_large()
    }

    /// Fails in a dry run, and if a speculative run may write no more to the store.
    fn may_spill(&self) -> Outcome<()> {
        if self.dry_run.is_some() {
            return Err(Stop::Pending);
        }
        self.speculation.as_ref().map_or(Ok(()), |speculation| speculation.check(&self.state))
    }

    fn spill_now(&mut self) -> Outcome<()> {
        self.may_spill()?;
        // Effects on versions older than the savepoint stay in memory, because a rollback may have to restore them.
        let new_from = self.savepoints.next_version().unwrap_or(self.new_from);
        // A split turns a hash table into a tree, which slows the rest of a large change to old content.
        let has_new = new_from < self.state.next_version;
        let new_from = RowKey::of(&version_start(new_from));
        let everything = self.spill == Spill::Everything;
        let is_ripe = |(_, from, _): &RangeDeletion| everything || from.as_slice() >= new_from.bytes();
        let ranges: Vec<_> = self.ranges.extract_if(.., |range| is_ripe(range)).collect();
        self.holes.retain(|hole| !is_ripe(hole));
        let spilled = Family::ALL.map(|family| {
            let pending = &mut self.pending[family as usize];
            match self.spill {
                Spill::Everything => std::mem::take(pending),
                Spill::NewVersions if has_new && Family::VERSIONED.contains(&family) => {
                    pending.split_off(&new_from)
                }
                Spill::NewVersions => Effects::default(),
            }
        });
        let mut batch = WriteBatch::with_capacity_bytes(self.bytes);
        self.store.put_effects(&mut batch, &ranges, &spilled)?;
        self.store.write(batch)?;
        if everything {
            self.store.forget_records();
            self.absent.clear();
        }
        self.unspilled_from = self.state.next_version;
        self.has_spilled = true;
        self.spilled_at_depth = self.savepoints.depth();
        self.bytes = 0;
        Ok(())
    }
}

/// Whether a record is that of the adoption in progress.
fn is_adoption(place: &[u8]) -> bool {
    static PLACE: LazyLock<KeyBuf> = LazyLock::new(|| meta_key(ADOPTION));
    place == PLACE.as_slice()
}

/// A run in progress.
pub(crate) type Txn<'s> = TypedKeyspace<Overlay<'s>>;

impl<'s> Txn<'s> {
    /// Begins a run on top of the last commit.
    pub(crate) fn begin(store: &'s Store, remote: Option<&'s dyn RemoteValues>) -> Self {
        Self::over(
            Overlay::new(store, remote, Spill::NewVersions, store.state(), store.layers()),
            store.now_ms(),
        )
    }

    /// Makes room for the records of about this many commands, before the first of them.
    pub(crate) fn reserve(&mut self, commands: usize) {
        let records = &mut self.source.pending[Family::Meta as usize];
        debug_assert!(records.is_empty(), "the run has begun");
        *records = Effects::for_writes(Family::Meta, commands.min(MAX_RESERVED_RECORDS));
    }

    /// Begins a run on a snapshot, beside the real runs. It must be dropped, not committed.
    pub(crate) fn dry_run(
        store: &'s Store,
        snapshot: &'s Snapshot<'s>,
        remote: &'s dyn RemoteValues,
    ) -> Outcome<Self> {
        let state = store.get(Some(snapshot), Family::State, STATE_KEY, State::decode)?.flatten();
        let state = state.ok_or_else(|| damaged("the state record"))?;
        let mut overlay = Overlay::new(store, Some(remote), Spill::NewVersions, state, Layers::default());
        overlay.dry_run = Some(snapshot);
        overlay.revision = overlay.state.applied.position.index + 1;
        Ok(Self::over(overlay, store.now_ms()))
    }

    /// Starts a bulk load into a store that has no readers yet. The clock starts at 0.
    pub(crate) fn load(store: &'s Store) -> Self {
        Self::over(Overlay::new(store, None, Spill::Everything, store.state(), store.layers()), 0)
    }

    /// Advances the clock to the time of the next batch. It never goes back.
    pub(crate) fn advance(&mut self, now_ms: u64) {
        self.now_ms = self.now_ms.max(now_ms);
    }

    /// Abandons the run; nothing has changed.
    pub(crate) fn abandon(self) -> Result<(), StorageError> {
        self.source.abandon()
    }

    /// Commits everything, with the resulting position.
    pub(crate) fn commit(mut self, position: Position) -> Result<(), StorageError> {
        self.source.state.applied.position = position;
        self.source.state.applied.now_ms = self.now_ms;
        self.source.commit()
    }
}

#[cfg(test)]
mod tests {
    use adapter_api::keyspace::{Keyspace, KeyspaceMut};

    use super::*;
    use crate::embedded::tests::{around, commit, new_store};

    fn create_and_remove(txn: &mut Txn<'_>, key: &[u8]) {
        txn.string_put(key, b"brief", None).unwrap();
        assert!(txn.remove(key).unwrap());
    }

    #[test]
    fn removed_new_keys_are_remembered_up_to_a_limit_and_can_be_created_again() {
        let (_dir, store) = new_store();
        for count in around(MAX_ABSENT) {
            let (mut txn, keys) = (Txn::begin(&store, None), (0..count).map(usize::to_be_bytes));
            keys.clone().for_each(|key| create_and_remove(&mut txn, &key));
            assert_eq!(txn.source.absent.len(), count.min(MAX_ABSENT));
            for key in keys {
                assert_eq!(txn.string(&key).unwrap(), None);
                txn.string_put(&key, b"again", None).unwrap();
                assert_eq!(txn.string(&key).unwrap().unwrap(), b"again"[..]);
            }
        }
    }

    #[test]
    fn a_key_that_was_removed_after_a_flush_returns_with_its_rollback() {
        let (_dir, store) = new_store();
        commit(&store, |txn| txn.string_put(b"k", b"stored", None));
        let mut txn = Txn::begin(&store, None);
        txn.mark();
        txn.clear().unwrap();
        create_and_remove(&mut txn, b"k");
        txn.undo();
        assert_eq!(txn.string(b"k").unwrap().unwrap(), b"stored"[..]);
    }

    #[test]
    fn a_key_that_a_load_has_removed_and_then_spilled_is_found() {
        let (_dir, store) = new_store();
        let mut txn = Txn::load(&store);
        create_and_remove(&mut txn, b"k");
        txn.source.spill_bytes = 1;
        txn.string_put(b"k", b"spilled", None).unwrap();
        assert_eq!(txn.source.effect_counts(), (0, 0));
        assert_eq!(txn.string(b"k").unwrap().unwrap(), b"spilled"[..]);
    }

    #[test]
    fn the_buffer_of_a_replaced_effect_is_reused_for_a_row_of_about_its_size() {
        let (_dir, store) = new_store();
        let capacity = |wanted| {
            let mut overlay = Txn::begin(&store, None).source;
            (0..2).for_each(|_| overlay.put(Family::Fields, version_start(1), vec![1; 100]).unwrap());
            let buffer = overlay.buffer(wanted);
            assert!(buffer.is_empty());
            buffer.capacity()
        };
        assert_eq!(around(100 - MAX_UNUSED).map(capacity), [99 - MAX_UNUSED, 100, 100]);
        assert_eq!(around(100).map(capacity), [100, 100, 101]);
    }

    #[test]
    fn effects_are_spilled_from_the_threshold_and_stay_readable() {
        let (_dir, store) = new_store();
        for bytes in around(SPILL_BYTES) {
            let mut overlay = Txn::begin(&store, None).source;
            let key = version_start(overlay.new_version());
            overlay.insert(Family::Fields, key.clone(), Vec::new()).unwrap();
            let len = bytes - overlay.bytes;
            overlay.put(Family::Fields, key.clone(), vec![0; len]).unwrap();
            assert_eq!(overlay.has_spilled, bytes >= SPILL_BYTES);
            assert_eq!(overlay.get(Family::Fields, &key, <[u8]>::len).unwrap(), Some(len));
        }
    }
}
