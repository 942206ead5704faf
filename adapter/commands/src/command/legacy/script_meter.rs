//! The second meter of scripts before cluster version 8, which charges the primitives of their commands as Lua
//! instructions.

use std::cell::Cell;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::events::{Class, EventBuffer};
use adapter_api::keyspace::forward::forward;
use adapter_api::keyspace::{
    ContentVisitor, DatabaseKey, DatabaseSize, Direction, ElementVisitor, End, FieldMeta, FieldMetaVisitor,
    Flow, Following, KeyVisitor, Keyspace, KeyspaceMut, Kind, MemberVisitor, Meta, NameVisitor, Order,
    PairVisitor, Point, RecordVisitor, Replay, ScoreStart, ScoreVisitor,
};
use adapter_api::shard::{Gate, Ownership};
use adapter_api::usage::Charge;
use adapter_api::version::{WITH_CHEAP_FIELD_LOOKUP, WITH_RANKS, WITH_SINGLE_METER};
use bytes::Bytes;

use crate::command::meter::{Limited, Meter};
use crate::command::{Group, ReadBudget, Spec};

/// The cost of one lookup or modification, in Lua instructions.
const STEP: u64 = 40;
/// The cost of each further key, field, member or element.
const ITEM: u64 = 10;
/// Bytes read, written or moved per Lua instruction.
const BYTES: u64 = 32;
/// A string write beyond this offset is also charged for its zero padding. Also caps the cost of a range removal.
const BULK_THRESHOLD: u64 = 64 * 1024;

/// Runs and charges the commands of one run of a script.
pub(in crate::command) struct ScriptMeter<'r> {
    /// Bounds replies and messages if there is no `meter`.
    room: &'r mut ReadBudget,
    /// The meter of commands, from cluster version 7 on.
    meter: Option<&'r Meter>,
    version: u16,
    /// The cost of the last call, in Lua instructions.
    pub(in crate::command) work: u64,
}

impl<'r> ScriptMeter<'r> {
    /// Whether it charges a script of this version. One that was logged without limits has only that of its entry.
    pub(in crate::command) fn applies(keyspace: &dyn Keyspace, version: u16) -> bool {
        version.min(keyspace.cluster_version()) < WITH_SINGLE_METER
    }

    pub(in crate::command) fn new(room: &'r mut ReadBudget, meter: Option<&'r Meter>, version: u16) -> Self {
        Self { room, meter, version, work: 0 }
    }

    pub(in crate::command) fn read(
        &mut self,
        keyspace: &dyn Keyspace,
        run: impl FnOnce(&dyn Keyspace) -> Outcome<Reply>,
    ) -> Outcome<Reply> {
        let limited = self.meter.map(|meter| Limited::new(keyspace, meter));
        let keyspace = Metered::new(limited.as_ref().map_or(keyspace, |limited| limited), self.version);
        let reply = run(&keyspace);
        self.work = keyspace.work();
        match self.meter {
            Some(meter) => meter.end_call(reply, false),
            None => self.room.take(reply?),
        }
    }

    pub(in crate::command) fn write(
        &mut self,
        keyspace: &mut dyn KeyspaceMut,
        spec: &Spec,
        args: &[&[u8]],
        run: impl FnOnce(&mut dyn KeyspaceMut) -> Outcome<Reply>,
    ) -> Outcome<Reply> {
        if spec.group == Group::PubSub && self.meter.is_none() {
            // Like replies, messages stay in memory until the whole run is applied.
            self.room.fill(args.iter().map(|arg| arg.len()).sum())?;
        }
        let mut limited;
        let keyspace: &mut dyn KeyspaceMut = match self.meter {
            Some(meter) => {
                limited = Limited::new(keyspace, meter);
                &mut limited
            }
            None => keyspace,
        };
        let mut keyspace = Metered::new(keyspace, self.version);
        let reply = run(&mut keyspace);
        self.work = keyspace.work();
        match self.meter {
            Some(meter) => meter.end_call(reply, false),
            None => reply,
        }
    }
}

/// Meters the operations on the keyspace that `K` borrows.
pub(super) struct Metered<K> {
    inner: K,
    work: Cell<u64>,
    /// The cluster version. A script must exhaust its budget at the same point on every release that supports it.
    version: u16,
}

impl<K> Metered<K> {
    pub(super) fn new(inner: K, version: u16) -> Self {
        Self { inner, work: Cell::new(0), version }
    }

    /// The work so far, in Lua instructions.
    pub(super) fn work(&self) -> u64 {
        self.work.get()
    }

    fn count(&self, work: u64) {
        self.work.set(self.work.get().saturating_add(work));
    }

    fn item(&self, bytes: usize) {
        self.count(ITEM + bytes as u64 / BYTES);
    }

    fn value(&self, value: Outcome<Option<Bytes>>) -> Outcome<Option<Bytes>> {
        let bytes = value.as_ref().map_or(0, |value| value.as_ref().map_or(0, Bytes::len));
        self.count(STEP + bytes as u64 / BYTES);
        value
    }
}

/// Methods that cost one step each.
macro_rules! steps {
    ($self:ident, $(fn $name:ident($($arg:ident: $type:ty),*) -> $result:ty;)*) => {
        $(fn $name(&$self, $($arg: $type),*) -> $result {
            $self.count(STEP);
            $self.inner.$name($($arg),*)
        })*
    };
    (mut $self:ident, $(fn $name:ident($($arg:ident: $type:ty),*) -> $result:ty;)*) => {
        $(fn $name(&mut $self, $($arg: $type),*) -> $result {
            $self.count(STEP);
            $self.inner.$name($($arg),*)
        })*
    };
}

impl<K: Deref<Target: Keyspace>> Keyspace for Metered<K> {
    forward! {
        fn clock_offset() -> Outcome<i64>;
        fn following() -> Outcome<Following>;
        fn gate() -> Option<&Gate>;
        fn order(key: &[u8]) -> Outcome<Order>;
        fn charge(charge: Charge<'_>) -> Outcome<()>;
    }

    steps! { self,
        fn now_ms() -> u64;
        fn select(database: u8) -> ();
        fn selected() -> u8;
        fn database_sizes() -> Outcome<Vec<DatabaseSize>>;
        fn meta(key: &[u8]) -> Outcome<Option<Meta>>;
        fn fetch_all(key: &[u8]) -> Outcome<()>;
        fn is_loading() -> Outcome<bool>;
        fn key_count() -> Outcome<u64>;
        fn deadline_count() -> Outcome<u64>;
        fn due_keys(now_ms: u64, limit: usize) -> Outcome<Vec<DatabaseKey>>;
        fn hash_meta(key: &[u8], field: &[u8]) -> Outcome<Option<FieldMeta>>;
        fn set_has(key: &[u8], member: &[u8]) -> Outcome<bool>;
        fn zset_score(key: &[u8], member: &[u8]) -> Outcome<Option<f64>>;
        fn zset_rank(key: &[u8], score: f64, member: &[u8]) -> Outcome<u64>;
        fn zset_select(key: &[u8], rank: u64) -> Outcome<Option<(Bytes, f64)>>;
    }

    fn cluster_version(&self) -> u16 {
        self.version
    }

    fn metered_version(&self) -> Option<u16> {
        Some(self.version)
    }

    fn zset_is_ranked(&self, _key: &[u8]) -> Outcome<bool> {
        Ok(self.version >= WITH_RANKS)
    }

    fn hash_visit_all(&self, key: &[u8], visit: &mut PairVisitor<'_>) -> Outcome<()> {
        self.count(STEP);
        self.inner.hash_visit_all(key, &mut |field, value, meta| {
            self.item(field.len() + value.len());
            visit(field, value, meta)
        })
    }

    fn set_visit_all(&self, key: &[u8], visit: &mut NameVisitor<'_>) -> Outcome<()> {
        self.count(STEP);
        self.inner.set_visit_all(key, &mut |member| {
            self.item(member.len());
            visit(member)
        })
    }

    fn count_work(&self, bytes: u64) {
        self.count(bytes / BYTES);
        self.inner.count_work(bytes);
    }

    fn visit_content(&self, visit: &mut ContentVisitor<'_>) -> Outcome<()> {
        self.inner.visit_content(&mut |database, key, meta| {
            self.item(0);
            visit(database, key, meta)
        })
    }

    fn visit_keys(&self, from: Point, visit: &mut KeyVisitor<'_>) -> Outcome<()> {
        self.count(STEP);
        self.inner.visit_keys(from, &mut |point, key, meta| {
            self.item(0);
            visit(point, key, meta)
        })
    }

    fn string(&self, key: &[u8]) -> Outcome<Option<Bytes>> {
        self.value(self.inner.string(key))
    }

    fn string_range(&self, key: &[u8], start: u64, len: u64) -> Outcome<Bytes> {
        let range = self.inner.string_range(key, start, len);
        self.count(STEP + range.as_ref().map_or(0, Bytes::len) as u64 / BYTES);
        range
    }

    fn hash_get(&self, key: &[u8], field: &[u8]) -> Outcome<Option<Bytes>> {
        self.value(self.inner.hash_get(key, field))
    }

    fn hash_has(&self, key: &[u8], field: &[u8]) -> Outcome<bool> {
        // Earlier cluster versions charge for reading the value.
        if self.version < WITH_CHEAP_FIELD_LOOKUP {
            Ok(self.hash_get(key, field)?.is_some())
        } else {
            Ok(self.hash_meta(key, field)?.is_some())
        }
    }

    fn hash_len(&self, key: &[u8]) -> Outcome<u64> {
        let len = self.inner.hash_len(key)?;
        // Computing the length visits every expired field. Without any, there is no extra charge: a script must exhaust
        // its budget at the same point as on a release without field expiry.
        let stored = self.inner.meta(key)?.map_or(0, |meta| meta.len);
        self.count(ITEM * stored.saturating_sub(len));
        Ok(len)
    }

    fn hash_visit_metas(&self, key: &[u8], from: Point, visit: &mut FieldMetaVisitor<'_>) -> Outcome<()> {
        self.count(STEP);
        self.inner.hash_visit_metas(key, from, &mut |point, field, value, meta| {
            self.item(field.len() + value.len());
            visit(point, field, value, meta)
        })
    }

    fn set_visit(&self, key: &[u8], from: Point, visit: &mut MemberVisitor<'_>) -> Outcome<()> {
        self.count(STEP);
        self.inner.set_visit(key, from, &mut |point, member| {
            self.item(member.len());
            visit(point, member)
        })
    }

    fn zset_visit(
        &self,
        key: &[u8],
        from: Point,
        visit: &mut dyn FnMut(Point, &[u8], f64) -> Flow,
    ) -> Outcome<()> {
        self.count(STEP);
        self.inner.zset_visit(key, from, &mut |point, member, score| {
            self.item(member.len());
            visit(point, member, score)
        })
    }

    fn zset_visit_by_score(
        &self,
        key: &[u8],
        start: ScoreStart<'_>,
        direction: Direction,
        visit: &mut ScoreVisitor<'_>,
    ) -> Outcome<()> {
        self.count(STEP);
        self.inner.zset_visit_by_score(key, start, direction, &mut |member, score| {
            self.item(member.len());
            visit(member, score)
        })
    }

    fn list_get(&self, key: &[u8], index: u64) -> Outcome<Option<Bytes>> {
        self.value(self.inner.list_get(key, index))
    }

    fn list_visit(
        &self,
        key: &[u8],
        from: u64,
        direction: Direction,
        visit: &mut ElementVisitor<'_>,
    ) -> Outcome<()> {
        self.count(STEP);
        self.inner.list_visit(key, from, direction, &mut |index, element| {
            self.item(element.len());
            visit(index, element)
        })
    }

    fn stream_get(&self, key: &[u8], name: &[u8]) -> Outcome<Option<Bytes>> {
        self.value(self.inner.stream_get(key, name))
    }

    fn stream_get_many(&self, key: &[u8], names: &[&[u8]], max_bytes: usize) -> Outcome<Vec<Option<Bytes>>> {
        // Charged as single look-ups, so that old log entries use the same budget.
        let records = self.inner.stream_get_many(key, names, max_bytes)?;
        records.into_iter().map(|record| self.value(Ok(record))).collect()
    }

    fn stream_visit(
        &self,
        key: &[u8],
        from: &[u8],
        to: &[u8],
        direction: Direction,
        visit: &mut RecordVisitor<'_>,
    ) -> Outcome<()> {
        self.count(STEP);
        self.inner.stream_visit(key, from, to, direction, &mut |name, record| {
            self.item(name.len() + record.len());
            visit(name, record)
        })
    }
}

impl<K: DerefMut<Target: KeyspaceMut>> KeyspaceMut for Metered<K> {
    forward! {
        fn keeps_revisions() -> bool;
    }

    forward! { mut
        fn gathered() -> &mut EventBuffer;
        fn note_ownership(ownership: Option<Arc<Ownership>>) -> ();
        fn notify(class: Class, name: &'static str, key: &[u8]) -> ();
        fn notify_of_change(class: Class, name: &'static str, key: &[u8]) -> ();
    }

    steps! { mut self,
        fn set_revision(revision: u64) -> ();
        fn set_order(order: Order) -> ();
        fn set_cluster_version(version: u16) -> ();
        fn note_following(following: Following) -> ();
        fn set_replay(replay: Option<Replay>) -> ();
        fn mark() -> ();
        fn keep() -> ();
        fn undo() -> ();
        fn remove(key: &[u8]) -> Outcome<bool>;
        fn reap(key: &[u8]) -> Outcome<bool>;
        fn set_deadline(key: &[u8], deadline: Option<u64>) -> Outcome<()>;
        fn rename(from: &[u8], to: &[u8]) -> Outcome<()>;
        fn move_to(key: &[u8], database: u8) -> Outcome<()>;
        fn swap(one: u8, other: u8) -> Outcome<()>;
        fn clear_database() -> Outcome<()>;
        fn clear() -> Outcome<()>;
        fn hash_set_deadline(key: &[u8], field: &[u8], deadline: Option<u64>) -> Outcome<()>;
        fn hash_remove(key: &[u8], field: &[u8]) -> Outcome<bool>;
        fn set_put(key: &[u8], member: &[u8]) -> Outcome<bool>;
        fn set_remove(key: &[u8], member: &[u8]) -> Outcome<bool>;
        fn zset_put(key: &[u8], member: &[u8], score: f64) -> Outcome<Option<f64>>;
        fn zset_remove(key: &[u8], member: &[u8]) -> Outcome<Option<f64>>;
        fn list_trim(key: &[u8], start: u64, end: u64) -> Outcome<()>;
        fn records_save(key: &[u8], kind: Kind, len: u64) -> Outcome<()>;
        fn stream_remove(key: &[u8], name: &[u8]) -> Outcome<()>;
    }

    fn publish(&mut self, channel: &[u8], message: &[u8], sharded: bool) {
        self.count(STEP + (channel.len() + message.len()) as u64 / BYTES);
        self.inner.publish(channel, message, sharded);
    }

    fn string_put(&mut self, key: &[u8], value: &[u8], deadline: Option<u64>) -> Outcome<()> {
        self.count(STEP + value.len() as u64 / BYTES);
        self.inner.string_put(key, value, deadline)
    }

    fn string_write(&mut self, key: &[u8], offset: u64, bytes: &[u8]) -> Outcome<()> {
        if offset > BULK_THRESHOLD {
            let len = self.inner.meta(key)?.map_or(0, |meta| meta.len);
            self.count(offset.saturating_sub(len) / BYTES);
        }
        self.count(STEP + bytes.len() as u64 / BYTES);
        self.inner.string_write(key, offset, bytes)
    }

    fn hash_put(&mut self, key: &[u8], field: &[u8], value: &[u8]) -> Outcome<bool> {
        self.count(STEP + value.len() as u64 / BYTES);
        self.inner.hash_put(key, field, value)
    }

    fn hash_write(&mut self, key: &[u8], field: &[u8], value: &[u8]) -> Outcome<bool> {
        self.count(STEP + value.len() as u64 / BYTES);
        self.inner.hash_write(key, field, value)
    }

    fn hash_reap(&mut self, key: &[u8], limit: u64) -> Outcome<u64> {
        let removed = self.inner.hash_reap(key, limit)?;
        self.count(STEP + ITEM * removed);
        Ok(removed)
    }

    fn set_remove_all(&mut self, key: &[u8], members: &[Bytes]) -> Outcome<()> {
        self.count(STEP * members.len() as u64);
        self.inner.set_remove_all(key, members)
    }

    fn zset_remove_range(&mut self, key: &[u8], members: &[(Bytes, f64)]) -> Outcome<()> {
        self.count(STEP * members.len() as u64);
        self.inner.zset_remove_range(key, members)
    }

    fn list_push(&mut self, key: &[u8], end: End, element: &[u8]) -> Outcome<()> {
        self.count(STEP + element.len() as u64 / BYTES);
        self.inner.list_push(key, end, element)
    }

    fn list_pop(&mut self, key: &[u8], end: End) -> Outcome<Option<Bytes>> {
        let element = self.inner.list_pop(key, end);
        self.value(element)
    }

    fn list_set(&mut self, key: &[u8], index: u64, element: &[u8]) -> Outcome<()> {
        self.count(STEP + element.len() as u64 / BYTES);
        self.inner.list_set(key, index, element)
    }

    fn list_insert(&mut self, key: &[u8], index: u64, element: &[u8]) -> Outcome<()> {
        let len = self.inner.meta(key)?.map_or(0, |meta| meta.len);
        self.count(STEP + ITEM * index.min(len.saturating_sub(index)) + element.len() as u64 / BYTES);
        self.inner.list_insert(key, index, element)
    }

    fn list_remove(&mut self, key: &[u8], indices: &[u64]) -> Outcome<()> {
        self.count(STEP + ITEM * indices.len() as u64);
        self.inner.list_remove(key, indices)
    }

    fn stream_put(&mut self, key: &[u8], name: &[u8], record: &[u8]) -> Outcome<()> {
        self.count(STEP + (name.len() + record.len()) as u64 / BYTES);
        self.inner.stream_put(key, name, record)
    }

    fn stream_remove_range(&mut self, key: &[u8], from: &[u8], to: &[u8], count: u64) -> Outcome<()> {
        // Large ranges are removed in bulk, so the cost is capped.
        self.count(STEP + ITEM * count.min(BULK_THRESHOLD / ITEM));
        self.inner.stream_remove_range(key, from, to, count)
    }
}

#[cfg(test)]
mod tests {
    use adapter_api::version::WITH_LCS_COST;
    use adapter_memory::MemoryKeyspace;

    use super::*;
    use crate::command::write;

    #[test]
    fn a_field_existence_check_is_not_charged_for_the_value() {
        let value = vec![b'v'; 1 << 20];
        for (version, is_cheap) in [(3, false), (4, true)] {
            for call in ["HEXISTS h f", "HSETNX h f x", "HDEL h f", "HSET h f x g y"] {
                let mut keyspace = MemoryKeyspace::new(1000);
                write(&mut keyspace, &[b"HSET", b"h", b"f", &value], 1).unwrap();
                let mut metered = Metered::new(&mut keyspace, version);
                let args: Vec<&[u8]> = call.split(' ').map(str::as_bytes).collect();
                write(&mut metered, &args, 1).unwrap();
                // Older releases charge for the value, and all nodes must agree at their cluster version.
                assert_eq!(metered.work() < 1000, is_cheap, "{call} {version}: {}", metered.work());
            }
        }
    }

    #[test]
    fn lcs_is_charged_for_its_table_from_its_version() {
        let (mut keyspace, value) = (MemoryKeyspace::new(1), [b'v'; 999]);
        write(&mut keyspace, &[b"MSET", b"a", &value, b"b", &value], 1).unwrap();
        let [before, after] = [WITH_LCS_COST - 1, WITH_LCS_COST].map(|version| {
            let mut metered = Metered::new(&mut keyspace, version);
            write(&mut metered, &[b"LCS", b"a", b"b", b"LEN"], 1).unwrap();
            metered.work()
        });
        assert_eq!((before, after - before), (5 * STEP + 2 * (999 / BYTES), 4_000_000 / BYTES));
    }

    #[test]
    fn padding_is_charged_above_the_offset_threshold() {
        for (offset, padding) in
            [(BULK_THRESHOLD - 1, 0), (BULK_THRESHOLD, 0), (BULK_THRESHOLD + 1, BULK_THRESHOLD / BYTES)]
        {
            let mut keyspace = MemoryKeyspace::new(1);
            let mut metered = Metered::new(&mut keyspace, u16::MAX);
            metered.string_write(b"s", offset, b"x").unwrap();
            assert_eq!(metered.work(), STEP + padding);
        }
    }

    #[test]
    fn the_cost_of_a_range_removal_is_capped() {
        let (mut keyspace, cap) = (MemoryKeyspace::new(1), BULK_THRESHOLD / ITEM);
        write(&mut keyspace, &[b"XADD", b"s", b"1", b"f", b"v"], 1).unwrap();
        for count in cap - 1..=cap + 1 {
            let mut metered = Metered::new(&mut keyspace, u16::MAX);
            metered.stream_remove_range(b"s", &[2], &[3], count).unwrap();
            assert_eq!(metered.work(), STEP + ITEM * count.min(cap));
        }
    }

    #[test]
    fn a_multi_get_costs_as_much_as_its_single_lookups() {
        let mut keyspace = MemoryKeyspace::new(0);
        crate::transcript::run(&mut keyspace, "XADD s 1 f v");
        keyspace.stream_put(b"s", b"z2", &[0; 100]).unwrap();
        let names: [&[u8]; 3] = [b"z1", b"z2", b"z3"];
        for (max_bytes, count) in [(100, 2), (101, 3)] {
            let (many, single) = (Metered::new(&keyspace, 5), Metered::new(&keyspace, 5));
            let records: Vec<_> =
                names[..count].iter().map(|name| single.stream_get(b"s", name).unwrap()).collect();
            assert_eq!(many.stream_get_many(b"s", &names, max_bytes).unwrap(), records);
            assert_eq!(many.work(), single.work());
        }
    }
}
