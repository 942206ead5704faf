//! The keyspace of a shard. Every key passes the [`Gate`], so scripts and new commands need no code for sharding.

use std::ops::Deref;
use std::sync::Arc;

use adapter_api::Reply;
use adapter_api::effects::is_visible;
use adapter_api::error::Outcome;
use adapter_api::events::{Class, EventBuffer};
use adapter_api::keyspace::forward::forward;
use adapter_api::keyspace::{
    ContentVisitor, DatabaseKey, DatabaseSize, Direction, ElementVisitor, End, FieldMeta, FieldMetaVisitor,
    FieldVisitor, Flow, Following, KeyVisitor, Keyspace, KeyspaceMut, Kind, MAX_DATABASES, MemberVisitor,
    Meta, NameVisitor, Order, PairVisitor, Point, RecordVisitor, Replay, ScoreStart, ScoreVisitor,
};
use adapter_api::shard::{CROSS_SLOT, Gate, MOVING, Ownership, Reach, Stage, State};
use adapter_api::usage::{Charge, Measured};
use bytes::Bytes;

use super::changes::{Blob, Change, Mark, Stamp, Write};
use super::due_behind;
use super::tail::Recording;
use crate::command::slot;

/// Checks each key, hides the keys of other shards, and records the writes to keys that are being copied.
pub(super) struct Gated<K> {
    inner: K,
    gate: Gate,
    recording: Recording,
    revision: u64,
    order: Order,
    savepoints: Vec<(Mark, Arc<Ownership>)>,
}

impl<K: Deref<Target: Keyspace>> Gated<K> {
    pub(super) fn new(inner: K, gate: Gate) -> Self {
        let (revision, recording) = (gate.revision(), Recording::default());
        Self { inner, gate, recording, revision, order: Order::Hash, savepoints: Vec::new() }
    }

    /// Returns the slot of a client's key.
    fn enter(&self, database: u8, key: &[u8], writes: bool) -> Outcome<Option<u16>> {
        let slot = is_visible(database, key).then(|| slot::of(key));
        slot.map_or(Ok(()), |slot| self.gate.enter(slot, writes)).map(|()| slot)
    }

    /// Checks a key that is about to change, and returns whether the change must be recorded.
    fn enter_to_write(&self, database: u8, key: &[u8]) -> Outcome<bool> {
        Ok(match (self.enter(database, key, true)?, &self.gate.ownership().state) {
            (Some(slot), State::Sending(terms, Stage::Copying(_))) => terms.slots.contains(slot),
            _ => false,
        })
    }

    /// The record, if there are keys that the running command must not see.
    fn hiding(&self) -> Option<Arc<Ownership>> {
        let ownership = self.gate.ownership();
        (ownership.hides_keys() && self.gate.reach() != Reach::Everything).then(|| Arc::clone(&ownership))
    }

    /// The number of hidden keys in a database, and of those with a deadline.
    fn hidden(&self, database: u8) -> (u64, u64) {
        self.hiding().and_then(|ownership| ownership.hidden.get(&database).copied()).unwrap_or_default()
    }

    /// Runs a scan of the selected database, and passes on only the keys that are not hidden.
    fn scan(
        &self,
        visit: &mut KeyVisitor<'_>,
        scan: impl FnOnce(&mut KeyVisitor<'_>) -> Outcome<()>,
    ) -> Outcome<()> {
        let Some(ownership) = self.hiding() else { return scan(visit) };
        let database = self.inner.selected();
        scan(&mut |point, key, meta| {
            if is_hidden(&ownership, database, key) { Flow::Continue(()) } else { visit(point, key, meta) }
        })
    }

    /// Whether a move needs the content to change only key by key.
    fn is_copying(&self) -> bool {
        matches!(
            self.gate.ownership().state,
            State::Sending(_, Stage::Copying(_) | Stage::Frozen(_)) | State::Receiving(..)
        )
    }
}

fn is_hidden(ownership: &Ownership, database: u8, key: &[u8]) -> bool {
    is_visible(database, key) && !ownership.owns(slot::of(key))
}

/// Reads of one key.
macro_rules! keyed {
    ($(fn $name:ident($($arg:ident: $type:ty),*) -> $result:ty;)*) => {
        $(fn $name(&self, key: &[u8], $($arg: $type),*) -> Outcome<$result> {
            self.enter(self.inner.selected(), key, false)?;
            self.inner.$name(key, $($arg),*)
        })*
    };
}

#[deny(clippy::missing_trait_methods)]
impl<K: Deref<Target: Keyspace>> Keyspace for Gated<K> {
    forward! {
        fn now_ms() -> u64;
        fn clock_offset() -> Outcome<i64>;
        fn select(database: u8) -> ();
        fn selected() -> u8;
        fn charge(charge: Charge<'_>) -> Outcome<()>;
        fn count_work(bytes: u64) -> ();
        fn metered_version() -> Option<u16>;
        fn cluster_version() -> u16;
        fn prefetch_keys(keys: &mut dyn Iterator<Item = (Option<u8>, &[u8])>) -> ();
        fn is_loading() -> Outcome<bool>;
        fn following() -> Outcome<Following>;
        fn ownership() -> Outcome<Option<Arc<Ownership>>>;
    }

    keyed! {
        fn meta() -> Option<Meta>;
        fn footprint(meta: &Meta) -> u64;
        fn content_bytes(meta: &Meta, limit: u64) -> u64;
        fn fetch_all() -> ();
        fn string() -> Option<Bytes>;
        fn string_range(start: u64, len: u64) -> Bytes;
        fn order() -> Order;
        fn hash_get(field: &[u8]) -> Option<Bytes>;
        fn hash_meta(field: &[u8]) -> Option<FieldMeta>;
        fn hash_has(field: &[u8]) -> bool;
        fn hash_value_len(field: &[u8]) -> u64;
        fn hash_len() -> u64;
        fn hash_visit(from: Point, visit: &mut FieldVisitor<'_>) -> ();
        fn hash_visit_metas(from: Point, visit: &mut FieldMetaVisitor<'_>) -> ();
        fn hash_visit_all(visit: &mut PairVisitor<'_>) -> ();
        fn set_has(member: &[u8]) -> bool;
        fn set_visit(from: Point, visit: &mut MemberVisitor<'_>) -> ();
        fn set_visit_all(visit: &mut NameVisitor<'_>) -> ();
        fn zset_score(member: &[u8]) -> Option<f64>;
        fn zset_visit(from: Point, visit: &mut dyn FnMut(Point, &[u8], f64) -> Flow) -> ();
        fn zset_visit_by_score(start: ScoreStart<'_>, direction: Direction, visit: &mut ScoreVisitor<'_>) -> ();
        fn zset_is_ranked() -> bool;
        fn zset_rank(score: f64, member: &[u8]) -> u64;
        fn zset_select(rank: u64) -> Option<(Bytes, f64)>;
        fn list_get(index: u64) -> Option<Bytes>;
        fn list_visit(from: u64, direction: Direction, visit: &mut ElementVisitor<'_>) -> ();
        fn stream_get(name: &[u8]) -> Option<Bytes>;
        fn stream_get_many(names: &[&[u8]], max_bytes: usize) -> Vec<Option<Bytes>>;
        fn stream_visit(from: &[u8], to: &[u8], direction: Direction, visit: &mut RecordVisitor<'_>) -> ();
    }

    fn gate(&self) -> Option<&Gate> {
        self.gate.ownership().is_enabled.then_some(&self.gate)
    }

    fn database_sizes(&self) -> Outcome<Vec<DatabaseSize>> {
        let mut sizes = self.inner.database_sizes()?;
        sizes.retain_mut(|size| {
            let (keys, deadlines) = self.hidden(size.database);
            size.keys = size.keys.saturating_sub(keys);
            size.deadlines = size.deadlines.saturating_sub(deadlines);
            size.keys > 0
        });
        Ok(sizes)
    }

    fn key_count(&self) -> Outcome<u64> {
        Ok(self.inner.key_count()?.saturating_sub(self.hidden(self.inner.selected()).0))
    }

    fn deadline_count(&self) -> Outcome<u64> {
        Ok(self.inner.deadline_count()?.saturating_sub(self.hidden(self.inner.selected()).1))
    }

    fn visit_content(&self, visit: &mut ContentVisitor<'_>) -> Outcome<()> {
        let hiding = self.hiding();
        self.inner.visit_content(&mut |database, key, meta| match &hiding {
            Some(ownership) if is_hidden(ownership, database, key) => Flow::Continue(()),
            _ => visit(database, key, meta),
        })
    }

    fn visit_keys(&self, from: Point, visit: &mut KeyVisitor<'_>) -> Outcome<()> {
        self.scan(visit, |visit| self.inner.visit_keys(from, visit))
    }

    fn visit_keys_with_prefix(&self, prefix: &[u8], from: Point, visit: &mut KeyVisitor<'_>) -> Outcome<()> {
        self.scan(visit, |visit| self.inner.visit_keys_with_prefix(prefix, from, visit))
    }

    fn due_keys(&self, now_ms: u64, limit: usize) -> Outcome<Vec<DatabaseKey>> {
        due_behind(&self.gate, &*self.inner, now_ms, limit)
    }
}

impl Gated<&mut dyn KeyspaceMut> {
    /// Ends the batch.
    pub(super) fn finish(self) -> Outcome<()> {
        let has_tail =
            matches!(self.gate.ownership().state, State::Sending(_, Stage::Copying(_) | Stage::Frozen(_)));
        if has_tail { self.recording.store(self.inner) } else { Ok(()) }
    }

    /// Makes a change of one key. `writes` describes it, and is called only for a key that is being copied.
    fn change<'w, T, W: IntoIterator<Item = Write<'w>>>(
        &mut self,
        key: &'w [u8],
        change: impl FnOnce(&mut dyn KeyspaceMut) -> Outcome<T>,
        writes: impl FnOnce() -> W,
    ) -> Outcome<T> {
        let database = self.inner.selected();
        let is_recorded = self.enter_to_write(database, key)?;
        let result = change(&mut *self.inner)?;
        if is_recorded {
            let stamp = Stamp { now_ms: self.inner.now_ms(), revision: self.revision, order: self.order };
            for write in writes() {
                self.recording.add(self.gate.units(), Change { stamp, database, key, write });
            }
        }
        Ok(result)
    }

    /// Checks the destination of a value. It must stay on the same side of a move as its source.
    fn enter_both(&self, from: &[u8], database: u8, to: &[u8]) -> Outcome<()> {
        let is_recorded = self.enter_to_write(self.inner.selected(), from)?;
        if self.enter_to_write(database, to)? == is_recorded { Ok(()) } else { Err(MOVING) }
    }
}

/// Writes to one key, each with its recorded form.
macro_rules! recorded {
    ($(fn $name:ident($($arg:ident: $type:ty),*) -> $result:ty = $write:expr;)*) => {
        $(fn $name(&mut self, key: &[u8], $($arg: $type),*) -> Outcome<$result> {
            self.change(key, |inner| inner.$name(key, $($arg),*), || [$write])
        })*
    };
}

#[deny(clippy::missing_trait_methods)]
impl KeyspaceMut for Gated<&mut dyn KeyspaceMut> {
    forward! {
        fn keeps_revisions() -> bool;
        fn speculated_usage(args: &[&[u8]]) -> Option<Measured>;
    }

    forward! { mut
        fn set_cluster_version(version: u16) -> ();
        fn gathered() -> &mut EventBuffer;
        fn notify(class: Class, name: &'static str, key: &[u8]) -> ();
        fn notify_of_change(class: Class, name: &'static str, key: &[u8]) -> ();
        fn publish(channel: &[u8], message: &[u8], sharded: bool) -> ();
        fn note_following(following: Following) -> ();
        fn set_replay(replay: Option<Replay>) -> ();
        fn spill() -> Outcome<()>;
    }

    recorded! {
        fn remove() -> bool = Write::Remove;
        fn reap() -> bool = Write::Reap;
        fn set_deadline(deadline: Option<u64>) -> () = Write::SetDeadline(deadline);
        fn string_put(value: &[u8], deadline: Option<u64>) -> () = Write::StringPut(Blob(value), deadline);
        fn string_write(offset: u64, bytes: &[u8]) -> () = Write::StringPatch(offset, Blob(bytes));
        fn hash_put(field: &[u8], value: &[u8]) -> bool = Write::HashPut(Blob(field), Blob(value));
        fn hash_write(field: &[u8], value: &[u8]) -> bool = Write::HashUpdate(Blob(field), Blob(value));
        fn hash_set_deadline(field: &[u8], deadline: Option<u64>) -> () =
            Write::HashSetDeadline(Blob(field), deadline);
        fn hash_reap(limit: u64) -> u64 = Write::HashReap(limit);
        fn hash_remove(field: &[u8]) -> bool = Write::HashRemove(Blob(field));
        fn set_put(member: &[u8]) -> bool = Write::SetPut(Blob(member));
        fn set_remove(member: &[u8]) -> bool = Write::SetRemove(Blob(member));
        fn zset_put(member: &[u8], score: f64) -> Option<f64> = Write::ZsetPut(Blob(member), score);
        fn zset_remove(member: &[u8]) -> Option<f64> = Write::ZsetRemove(Blob(member));
        fn list_push(end: End, element: &[u8]) -> () = Write::ListPush(end, Blob(element));
        fn list_pop(end: End) -> Option<Bytes> = Write::ListPop(end);
        fn list_set(index: u64, element: &[u8]) -> () = Write::ListSet(index, Blob(element));
        fn list_insert(index: u64, element: &[u8]) -> () = Write::ListInsert(index, Blob(element));
        fn list_remove(indices: &[u64]) -> () = Write::ListRemove(indices.to_vec());
        fn list_trim(start: u64, end: u64) -> () = Write::ListTrim(start, end);
        fn stream_save(len: u64) -> () = Write::RecordsSave(Kind::Stream, len);
        fn records_save(kind: Kind, len: u64) -> () = Write::RecordsSave(kind, len);
        fn stream_put(name: &[u8], record: &[u8]) -> () = Write::RecordPut(Blob(name), Blob(record));
        fn stream_insert(name: &[u8], record: &[u8]) -> () = Write::RecordPut(Blob(name), Blob(record));
        fn stream_remove(name: &[u8]) -> () = Write::RecordRemove(Blob(name));
        fn stream_remove_range(from: &[u8], to: &[u8], count: u64) -> () =
            Write::RecordRemoveRange(Blob(from), Blob(to), count);
    }

    fn set_remove_all(&mut self, key: &[u8], members: &[Bytes]) -> Outcome<()> {
        let writes = || members.iter().map(|member| Write::SetRemove(Blob(member)));
        self.change(key, |inner| inner.set_remove_all(key, members), writes)
    }

    fn zset_remove_range(&mut self, key: &[u8], members: &[(Bytes, f64)]) -> Outcome<()> {
        let writes = || members.iter().map(|(member, _)| Write::ZsetRemove(Blob(member)));
        self.change(key, |inner| inner.zset_remove_range(key, members), writes)
    }

    fn rename(&mut self, from: &[u8], to: &[u8]) -> Outcome<()> {
        self.enter_both(from, self.inner.selected(), to)?;
        self.change(from, |inner| inner.rename(from, to), || [Write::Rename(Blob(to))])
    }

    fn move_to(&mut self, key: &[u8], database: u8) -> Outcome<()> {
        self.enter_both(key, database, key)?;
        self.change(key, |inner| inner.move_to(key, database), || [Write::MoveTo(database)])
    }

    /// Only some storages copy in bulk, and the tail must be the same on all.
    fn copy_in_bulk(&mut self, from: &[u8], database: u8, to: &[u8]) -> Outcome<bool> {
        self.enter(self.inner.selected(), from, false)?;
        Ok(!self.enter_to_write(database, to)? && self.inner.copy_in_bulk(from, database, to)?)
    }

    /// A speculative result has no recorded form. It uses only the keys that were [admitted](super::admit).
    fn adopt_speculated(&mut self, args: &[&[u8]]) -> Outcome<Option<Reply>> {
        if self.is_copying() { Ok(None) } else { self.inner.adopt_speculated(args) }
    }

    fn swap(&mut self, one: u8, other: u8) -> Outcome<()> {
        let is_refused = self.gate().is_some_and(|gate| !gate.is_loading());
        if is_refused { Err(CROSS_SLOT) } else { self.inner.swap(one, other) }
    }

    /// [`before_flush`](super::before_flush) ends the move.
    fn clear_database(&mut self) -> Outcome<()> {
        if self.is_copying() && self.inner.selected() < MAX_DATABASES {
            return Err(MOVING);
        }
        self.inner.clear_database()
    }

    fn clear(&mut self) -> Outcome<()> {
        if self.is_copying() { Err(MOVING) } else { self.inner.clear() }
    }

    fn set_revision(&mut self, revision: u64) {
        self.revision = revision;
        self.inner.set_revision(revision);
    }

    fn set_order(&mut self, order: Order) {
        self.order = order;
        self.inner.set_order(order);
    }

    fn note_ownership(&mut self, ownership: Option<Arc<Ownership>>) {
        let disabled =
            || Arc::new(Ownership { is_enabled: false, ..Ownership::clone(&self.gate.ownership()) });
        self.gate.set_ownership(ownership.clone().unwrap_or_else(disabled));
        self.inner.note_ownership(ownership);
    }

    fn mark(&mut self) {
        self.savepoints.push((self.recording.mark(), Arc::clone(&self.gate.ownership())));
        self.inner.mark();
    }

    fn keep(&mut self) {
        self.savepoints.pop();
        self.inner.keep();
    }

    fn undo(&mut self) {
        if let Some((mark, ownership)) = self.savepoints.pop() {
            self.recording.undo(mark);
            self.gate.set_ownership(ownership);
        }
        self.inner.undo();
    }
}
