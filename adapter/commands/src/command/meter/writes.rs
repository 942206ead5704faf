//! The prices of writes.
//!
//! A change stays in memory until the commit. The exception is the bulk of a key that the command creates: no reader can
//! find it yet, so a storage spills it to disk.

use std::ops::{Deref, DerefMut, Range};
use std::sync::Arc;

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::events::{Class, EventBuffer};
use adapter_api::keyspace::forward::forward;
use adapter_api::keyspace::order::{HASH_LISTPACK_ENTRIES, LISTPACK_VALUE};
use adapter_api::keyspace::{
    Direction, End, Flow, Following, Keyspace, KeyspaceMut, Kind, Meta, Order, Replay,
};
use adapter_api::shard::Ownership;
use adapter_api::usage::{FEW_EDITS, MAX_SHIFT_BYTES, Measured};
use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::counters::UNMEASURED_KEYS;
use super::{Limited, STEP_BYTES};
use crate::command::legacy;

/// The steps of a write.
const WRITE: u64 = 8;
/// The steps of an element that is copied.
const COPIED: u64 = 2;
/// The memory of an uncommitted row beyond its bytes.
const ROW_OVERHEAD: u64 = 160;
/// The disk space of a row beyond its bytes.
const STORED_OVERHEAD: u64 = 16;
/// Strings and small collections are rewritten in pages of this size.
pub(super) const PAGE: u64 = 8 << 10;
/// A new collection is spilled from this much memory on.
const SPILLED_FROM: u64 = 256 << 10;
/// A hash, set or sorted set of up to this many elements and a page is rewritten as a whole. So is one that keeps an order.
const MAX_PACKED: u64 = 128;
/// The bytes that an element of such a collection takes beyond its own.
const PACKED_OVERHEAD: u64 = 4;
/// The memory that a bounded shift in a list is charged.
const MAX_SHIFT: u64 = MAX_SHIFT_BYTES + MAX_SHIFT_BYTES / 2;
/// The size of a leaf of a larger sorted set, and the members that share one.
const LEAF: (u64, u64) = (1024, 32);

/// The memory of an uncommitted row. A commit copies it, so it costs more than a value that is read.
const fn row(bytes: u64) -> u64 {
    ROW_OVERHEAD + bytes + bytes / 2
}

/// A key that is being written.
#[derive(Clone, Copy)]
pub(super) struct Target {
    /// The hash of its database and name.
    id: u64,
    /// Its length before the call.
    len: u64,
    /// The memory that its further rows take before they are spilled.
    unspilled: u64,
}

impl<K: Deref<Target: Keyspace>> Limited<'_, K> {
    /// The most memory that a new collection takes.
    fn spilled_from(&self) -> u64 {
        if self.meter.written.borrow().has_flushed { u64::MAX } else { SPILLED_FROM }
    }

    fn id(&self, key: &[u8]) -> u64 {
        xxh3_64_with_seed(key, self.inner.selected().into())
    }

    fn growth(&self, row: impl FnOnce() -> u64, size: u64) -> u64 {
        self.meter.written.borrow_mut().growth(row, size)
    }

    /// Charges a change of a key as a whole. Its name is also copied for listeners.
    fn replace(&mut self, key: &[u8]) -> Outcome<()> {
        self.target = None;
        self.work(WRITE, key.len())?;
        if self.is_prepaid.get() { Ok(()) } else { self.meter.keep(row(2 * key.len() as u64)) }
    }

    /// The bytes that any change of a key rewrites.
    fn record_bytes(&self, key: &[u8], id: u64, meta: &Meta) -> Outcome<u64> {
        if !matches!(meta.kind, Kind::Hash | Kind::Set | Kind::SortedSet) {
            return Ok(if meta.kind == Kind::String && meta.len <= PAGE { meta.len } else { 0 });
        }
        let is_legacy = legacy::has_free_rewrites(self.inner.cluster_version());
        let mut written = self.meter.written.borrow_mut();
        written.collections += 1;
        let is_free =
            if is_legacy { written.collections <= UNMEASURED_KEYS } else { written.has_few_collections() };
        if is_free || written.charged(id) > 0 {
            return Ok(0);
        }
        let most = if meta.kind != Kind::SortedSet && self.inner.order(key)? != Order::Hash {
            meta.len * 2 * LISTPACK_VALUE as u64
        } else if meta.len <= MAX_PACKED {
            PAGE
        } else {
            return Ok(0);
        };
        if is_legacy {
            return self.inner.content_bytes(key, meta, most);
        }
        // A single command is far from its limit, so an upper bound only fills its entry sooner.
        let is_exact = self.meter.is_in_transaction || self.meter.is_for_script();
        let bytes = if is_exact { self.inner.content_bytes(key, meta, most)? } else { most };
        Ok(bytes + meta.len * PACKED_OVERHEAD)
    }

    /// Charges an element of a hash, set or sorted set. If it may outgrow the record, each of the others becomes a row.
    fn put_element(&mut self, key: &[u8], name: &[u8], value: &[u8]) -> Outcome<()> {
        let bytes = name.len() + value.len();
        self.put(key, Some(name), bytes)?;
        let may_be_packed = |target: &Target| (1..=HASH_LISTPACK_ENTRIES).contains(&target.len);
        let Some(Target { id, .. }) = self.target.filter(may_be_packed) else { return Ok(()) };
        if self.is_prepaid.get()
            || self.meter.written.borrow().has_few_collections()
            || legacy::has_free_rewrites(self.inner.cluster_version())
        {
            return Ok(());
        }
        let Some(Meta { kind, len, .. }) = self.inner.meta(key)? else { return Ok(()) };
        let order = if kind == Kind::SortedSet { Order::Hash } else { self.inner.order(key)? };
        let outgrows = if order == Order::Hash {
            let record = self.meter.written.borrow().charged(id);
            len == MAX_PACKED
                || len < MAX_PACKED && record < PAGE && record + len * PACKED_OVERHEAD + bytes as u64 > PAGE
        } else {
            order.after(kind, len + 1, name, value) == Order::Hash
        };
        if outgrows { self.meter.keep(self.growth(|| id ^ 3, len * ROW_OVERHEAD)) } else { Ok(()) }
    }

    /// Charges a member of a sorted set, which is stored twice.
    fn put_scored(&mut self, key: &[u8], member: &[u8]) -> Outcome<()> {
        self.put_element(key, member, member)?;
        self.change_leaf(member)
    }

    fn remove_scored(&mut self, key: &[u8], member: &[u8]) -> Outcome<()> {
        self.change(key, None, member.len())?;
        if legacy::has_free_rewrites(self.inner.cluster_version()) {
            Ok(())
        } else {
            self.change_leaf(member)
        }
    }

    /// Charges one of the leaves that a sorted set had before the command.
    fn change_leaf(&self, member: &[u8]) -> Outcome<()> {
        let Some(Target { id, len, .. }) = self.target.filter(|target| target.len > MAX_PACKED) else {
            return Ok(());
        };
        let leaf = || !id ^ (xxh3_64_with_seed(member, 0) % (len / LEAF.1));
        self.meter.keep(row(self.growth(leaf, LEAF.0)) - ROW_OVERHEAD)
    }

    /// Charges a change inside a key, and the key's record if another key was written last.
    fn touch(&mut self, key: &[u8]) -> Outcome<Target> {
        let id = self.id(key);
        if let Some(target) = self.target.filter(|target| target.id == id) {
            return self.work(WRITE, key.len()).map(|()| target);
        }
        self.replace(key)?;
        let meta = self.inner.meta(key)?;
        if let Some(meta) = meta.filter(|_| !self.is_prepaid.get()) {
            let record = self.record_bytes(key, id, &meta)?;
            self.meter.keep(row(self.growth(|| id, record)) - ROW_OVERHEAD)?;
        }
        Ok(*self.target.insert(Target {
            id,
            len: meta.map_or(0, |meta| meta.len),
            unspilled: meta.map_or(self.spilled_from(), |_| u64::MAX),
        }))
    }

    /// Charges a row of a key, and returns by how much it grows. Rows without a `name` never overwrite each other.
    fn change(&mut self, key: &[u8], name: Option<&[u8]>, bytes: usize) -> Outcome<u64> {
        if self.is_prepaid.get() {
            return Ok(0);
        }
        let Target { id, len, unspilled } = self.touch(key)?;
        self.work(0, bytes)?;
        let name = name.filter(|_| unspilled > 0);
        let growth =
            name.map_or(bytes as u64, |name| self.growth(|| xxh3_64_with_seed(name, id), bytes as u64));
        let memory = row(growth).min(unspilled);
        self.target = Some(Target { id, len, unspilled: unspilled - memory });
        self.meter.keep(memory).map(|()| growth + STORED_OVERHEAD)
    }

    fn put(&mut self, key: &[u8], name: Option<&[u8]>, bytes: usize) -> Outcome<()> {
        let growth = self.change(key, name, bytes)?;
        self.meter.store(growth)
    }

    /// Charges a key that takes over the record of another.
    fn relocate(&mut self, from: &[u8], to: &[u8]) -> Outcome<()> {
        self.meter.written.borrow_mut().forget_rows();
        self.touch(from)?;
        self.replace(to)
    }

    fn flush(&mut self) -> Outcome<()> {
        self.meter.written.borrow_mut().has_flushed = true;
        self.replace(b"")
    }

    /// Charges the elements that move when `count` of the `changed` indices of a list are opened or closed.
    fn shift(&mut self, key: &[u8], changed: Range<u64>, count: usize) -> Outcome<()> {
        self.touch(key)?;
        let len = self.inner.meta(key)?.map_or(0, |meta| meta.len);
        let moved =
            if changed.end < len.saturating_sub(changed.start) { 0..changed.end } else { changed.start..len };
        if moved.is_empty() {
            return Ok(());
        }
        let (left, mut memory) = (self.meter.left().memory, 0);
        // Repeated shifts towards one end rewrite the same rows.
        let side = self.id(key) ^ (1 + u64::from(moved.start == 0));
        let paid = self.meter.written.borrow().charged(side);
        let is_bounded = count <= FEW_EDITS
            && !self.meter.written.borrow().has_flushed
            && !legacy::shifts_in_full(self.inner.cluster_version());
        let most = if is_bounded { paid + MAX_SHIFT } else { u64::MAX };
        self.inner.list_visit(key, moved.start, Direction::Forward, &mut |index, element| {
            memory = (memory + row(element.len() as u64)).min(most);
            let fits = self.work(COPIED, element.len()).is_ok() && memory.saturating_sub(paid) <= left;
            if fits && memory < most && index + 1 < moved.end { Flow::Continue(()) } else { Flow::Break(()) }
        })?;
        self.meter.keep(self.growth(|| side, memory))
    }

    /// Charges a copy of a key, and nothing after it.
    pub(super) fn prepay_copy(&self, key: &[u8]) -> Outcome<()> {
        let Some(meta) = self.inner.meta(key)? else { return Ok(()) };
        let elements = if meta.kind == Kind::String { 1 } else { meta.len };
        self.meter.work(elements.saturating_mul(COPIED))?;
        let left = self.meter.left();
        let limit = left.disk.min(left.work.saturating_mul(STEP_BYTES)).saturating_add(STEP_BYTES);
        let bytes = self.inner.content_bytes(key, &meta, limit)?;
        self.meter.work(bytes / STEP_BYTES)?;
        self.meter.store(bytes + elements * STORED_OVERHEAD)?;
        self.meter.keep((row(bytes) + elements * ROW_OVERHEAD).min(self.spilled_from()))?;
        self.is_prepaid.set(true);
        Ok(())
    }
}

/// Writes, each with the method that charges it first.
macro_rules! charged {
    ($(fn $name:ident($($arg:ident: $type:ty),*) -> $result:ty: $charge:ident($($with:expr),*);)*) => {
        $(fn $name(&mut self, $($arg: $type),*) -> Outcome<$result> {
            self.$charge($($with),*)?;
            self.inner.$name($($arg),*)
        })*
    };
}

#[deny(clippy::missing_trait_methods)]
impl<K: DerefMut<Target: KeyspaceMut>> KeyspaceMut for Limited<'_, K> {
    forward! {
        fn keeps_revisions() -> bool;
        fn speculated_usage(args: &[&[u8]]) -> Option<Measured>;
    }

    forward! { mut
        fn set_revision(revision: u64) -> ();
        fn set_order(order: Order) -> ();
        fn set_cluster_version(version: u16) -> ();
        fn gathered() -> &mut EventBuffer;
        fn notify_of_change(class: Class, name: &'static str, key: &[u8]) -> ();
        fn note_following(following: Following) -> ();
        fn note_ownership(ownership: Option<Arc<Ownership>>) -> ();
        fn set_replay(replay: Option<Replay>) -> ();
        fn mark() -> ();
        fn keep() -> ();
        fn undo() -> ();
        fn spill() -> Outcome<()>;
    }

    charged! {
        fn remove(key: &[u8]) -> bool: replace(key);
        fn reap(key: &[u8]) -> bool: replace(key);
        fn set_deadline(key: &[u8], deadline: Option<u64>) -> (): touch(key);
        fn rename(from: &[u8], to: &[u8]) -> (): relocate(from, to);
        fn move_to(key: &[u8], database: u8) -> (): relocate(key, key);
        fn swap(one: u8, other: u8) -> (): relocate(b"", b"");
        fn clear_database() -> (): flush();
        fn clear() -> (): flush();
        fn hash_put(key: &[u8], field: &[u8], value: &[u8]) -> bool: put_element(key, field, value);
        fn hash_write(key: &[u8], field: &[u8], value: &[u8]) -> bool: put_element(key, field, value);
        fn hash_remove(key: &[u8], field: &[u8]) -> bool: change(key, None, field.len());
        fn set_put(key: &[u8], member: &[u8]) -> bool: put_element(key, member, b"");
        fn set_remove(key: &[u8], member: &[u8]) -> bool: change(key, None, member.len());
        fn zset_put(key: &[u8], member: &[u8], score: f64) -> Option<f64>: put_scored(key, member);
        fn zset_remove(key: &[u8], member: &[u8]) -> Option<f64>: remove_scored(key, member);
        fn list_push(key: &[u8], end: End, element: &[u8]) -> (): put(key, None, element.len());
        fn list_set(key: &[u8], index: u64, element: &[u8]) -> (): put(key, None, element.len());
        fn list_remove(key: &[u8], indices: &[u64]) -> ():
            shift(key, indices.first().map_or(0, |first| *first)..indices.last().map_or(0, |last| last + 1), indices.len());
        fn list_trim(key: &[u8], start: u64, end: u64) -> (): touch(key);
        fn stream_save(key: &[u8], len: u64) -> (): touch(key);
        fn records_save(key: &[u8], kind: Kind, len: u64) -> (): touch(key);
        fn stream_put(key: &[u8], name: &[u8], record: &[u8]) -> (): put(key, Some(name), name.len() + record.len());
        fn stream_insert(key: &[u8], name: &[u8], record: &[u8]) -> (): put(key, None, name.len() + record.len());
        fn stream_remove(key: &[u8], name: &[u8]) -> (): change(key, None, name.len());
        fn stream_remove_range(key: &[u8], from: &[u8], to: &[u8], count: u64) -> ():
            change(key, None, from.len() + to.len());
    }

    fn notify(&mut self, class: Class, name: &'static str, key: &[u8]) {
        if self.meter.keep(row(2 * key.len() as u64)).is_ok() {
            self.inner.notify(class, name, key);
        }
    }

    fn publish(&mut self, channel: &[u8], message: &[u8], sharded: bool) {
        if self.meter.keep(ROW_OVERHEAD + (channel.len() + message.len()) as u64).is_ok() {
            self.inner.publish(channel, message, sharded);
        }
    }

    /// Only some nodes have a speculative result, and it would bypass the meter. A budget adopts and charges it instead.
    fn adopt_speculated(&mut self, _args: &[&[u8]]) -> Outcome<Option<Reply>> {
        Ok(None)
    }

    fn copy_in_bulk(&mut self, from: &[u8], database: u8, to: &[u8]) -> Outcome<bool> {
        Ok(self.is_prepaid.get() && self.inner.copy_in_bulk(from, database, to)?)
    }

    fn string_put(&mut self, key: &[u8], value: &[u8], deadline: Option<u64>) -> Outcome<()> {
        if !self.is_prepaid.get() {
            self.replace(key)?;
            self.work(0, value.len())?;
            let len = value.len() as u64;
            if len > PAGE && !self.meter.written.borrow().has_flushed {
                self.meter.store(key.len() as u64 + len)?;
            } else {
                let growth = self.growth(|| self.id(key), len);
                self.meter.keep(row(growth) - ROW_OVERHEAD)?;
                self.meter.store(key.len() as u64 + growth)?;
            }
        }
        self.inner.string_put(key, value, deadline)
    }

    fn string_write(&mut self, key: &[u8], offset: u64, bytes: &[u8]) -> Outcome<()> {
        let (end, old_len) = (offset + bytes.len() as u64, self.meta(key)?.map_or(0, |meta| meta.len));
        // Only some storages store the padding.
        self.meter.work(offset.saturating_sub(old_len) / STEP_BYTES)?;
        for page in offset / PAGE..end.div_ceil(PAGE) {
            self.put(key, Some(&page.to_le_bytes()), PAGE.min(end.max(old_len) - page * PAGE) as usize)?;
        }
        self.inner.string_write(key, offset, bytes)
    }

    /// The deadline is stored with the value, which is therefore rewritten.
    fn hash_set_deadline(&mut self, key: &[u8], field: &[u8], deadline: Option<u64>) -> Outcome<()> {
        let value = if self.is_prepaid.get() { 0 } else { self.inner.hash_value_len(key, field)? };
        self.change(key, Some(field), 2 * field.len() + value as usize)?;
        self.inner.hash_set_deadline(key, field, deadline)
    }

    fn hash_reap(&mut self, key: &[u8], limit: u64) -> Outcome<u64> {
        self.touch(key)?;
        let removed = self.inner.hash_reap(key, limit)?;
        self.meter.keep(removed * ROW_OVERHEAD).map(|()| removed)
    }

    fn set_remove_all(&mut self, key: &[u8], members: &[Bytes]) -> Outcome<()> {
        members.iter().try_for_each(|member| self.change(key, None, member.len()).map(drop))?;
        self.inner.set_remove_all(key, members)
    }

    fn zset_remove_range(&mut self, key: &[u8], members: &[(Bytes, f64)]) -> Outcome<()> {
        members.iter().try_for_each(|(member, _)| self.change(key, None, member.len()).map(drop))?;
        self.inner.zset_remove_range(key, members)
    }

    fn list_pop(&mut self, key: &[u8], end: End) -> Outcome<Option<Bytes>> {
        self.change(key, None, 0)?;
        let element = self.inner.list_pop(key, end)?;
        self.found(element)
    }

    fn list_insert(&mut self, key: &[u8], index: u64, element: &[u8]) -> Outcome<()> {
        self.shift(key, index..index, 1)?;
        self.put(key, None, element.len())?;
        self.inner.list_insert(key, index, element)
    }
}
