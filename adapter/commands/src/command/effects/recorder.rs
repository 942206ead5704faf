//! A keyspace wrapper that forwards every call and records the writes.
//!
//! It must not change any result, because only some members run it. So a failure of its own reads becomes a
//! [`Gap`], and it overrides every method that has a default.

use std::sync::Arc;

use adapter_api::Reply;
use adapter_api::effects::{Effects, Gap, unix_ms};
use adapter_api::error::Outcome;
use adapter_api::events::{Class, EventBuffer};
use adapter_api::keyspace::following::{Following, Replay};
use adapter_api::keyspace::forward::{forward, forward_reads};
use adapter_api::keyspace::{
    CLOCK_OFFSET, ContentVisitor, DatabaseKey, DatabaseSize, Direction, ElementVisitor, End, FUNCTIONS,
    FieldMeta, FieldMetaVisitor, FieldVisitor, Flow, KeyVisitor, Keyspace, KeyspaceMut, Kind, MAX_DATABASES,
    MemberVisitor, Meta, NameVisitor, Order, PairVisitor, Point, RecordVisitor, SHARED_STATE, ScoreStart,
    ScoreVisitor,
};
use adapter_api::shard::Ownership;
use adapter_api::usage::Measured;
use bytes::Bytes;

use super::streams::OpenKey;
use crate::command::number::format_f64;
use crate::command::scripting::library_name;

/// Wraps a keyspace and translates its writes into commands for Redis replicas.
pub(super) struct Recorder<'k> {
    inner: &'k mut dyn KeyspaceMut,
    clock_offset: i64,
    /// The stream that was written last, while some of its changes may be unrecorded.
    open: Option<OpenKey>,
}

/// The context for recording a change.
pub(super) struct Output<'a> {
    pub(super) keyspace: &'a dyn Keyspace,
    pub(super) effects: &'a mut Effects,
    pub(super) database: u8,
    pub(super) clock_offset: i64,
}

impl Output<'_> {
    pub(super) fn push(&mut self, command: &[&[u8]]) {
        self.effects.push(self.database, command);
    }

    /// Formats a log time as decimal Unix milliseconds.
    pub(super) fn time(&self, log_ms: u64) -> Vec<u8> {
        digits(unix_ms(log_ms, self.clock_offset))
    }

    fn extend(&mut self, name: &'static str, key: &[u8], arguments: &[&[u8]]) {
        self.effects.extend(self.database, name, key, arguments);
    }

    fn set_field_deadline(&mut self, key: &[u8], field: &[u8], deadline: Option<u64>) {
        let time = deadline.map(|deadline| unix_ms(deadline, self.clock_offset));
        self.effects.set_field_deadline(self.database, key, field, time);
    }

    /// Whether a change that involves database `other` is sent to replicas. A change between hidden databases is
    /// skipped; one between a hidden and a client database is a gap.
    fn reaches(&mut self, other: u8) -> bool {
        let [own, other] = [self.database, other].map(|database| database < MAX_DATABASES);
        if own != other {
            self.effects.fail(Gap::Inexpressible);
        }
        own && other
    }
}

pub(super) fn digits(number: u64) -> Vec<u8> {
    number.to_string().into_bytes()
}

/// A unique placeholder. Redis inserts and removes list elements only by value, so the placeholder is first written at
/// the target index.
fn marker() -> Vec<u8> {
    format!("{:032x}", rand::random::<u128>()).into_bytes()
}

impl<'k> Recorder<'k> {
    pub(super) fn new(inner: &'k mut dyn KeyspaceMut) -> Self {
        let mut recorder = Self { inner, clock_offset: 0, open: None };
        recorder.clock_offset = recorder.try_record(|out| out.keyspace.clock_offset()).unwrap_or(0);
        recorder
    }

    /// Records the remaining changes to the open stream.
    pub(super) fn settle(&mut self) {
        let Some(open) = self.open.take() else { return };
        let selected = self.inner.selected();
        self.inner.select(open.database);
        self.try_record(|out| open.finish(out));
        self.inner.select(selected);
    }

    fn try_record<T>(&mut self, record: impl FnOnce(&mut Output<'_>) -> Outcome<T>) -> Option<T> {
        let mut effects = self.inner.gathered().effects.take()?;
        let (database, clock_offset) = (self.inner.selected(), self.clock_offset);
        let result =
            record(&mut Output { keyspace: &*self.inner, effects: &mut effects, database, clock_offset });
        // If a remote value was missing, the run is repeated and this gap is discarded.
        if result.is_err() {
            effects.fail(Gap::Inexpressible);
        }
        self.inner.gathered().effects = Some(effects);
        result.ok()
    }

    /// Makes a change, and records it if it succeeds.
    fn change<T>(
        &mut self,
        change: impl FnOnce(&mut dyn KeyspaceMut) -> Outcome<T>,
        record: impl FnOnce(&mut Output<'_>, &T),
    ) -> Outcome<T> {
        self.settle();
        let result = change(&mut *self.inner)?;
        self.try_record(|out| {
            record(out, &result);
            Ok(())
        });
        Ok(result)
    }

    /// Records a change of a stream before it is made.
    fn before_records(
        &mut self,
        key: &[u8],
        record: impl FnOnce(&mut OpenKey, &mut Output<'_>) -> Outcome<()>,
    ) {
        if !self.open.as_ref().is_some_and(|open| open.is(self.inner.selected(), key)) {
            self.settle();
        }
        let open = self.open.take();
        self.open = self.try_record(|out| {
            let mut open = open.map_or_else(|| OpenKey::new(out, key), Ok)?;
            record(&mut open, out)?;
            Ok(open)
        });
    }
}

#[deny(clippy::missing_trait_methods)]
impl Keyspace for Recorder<'_> {
    forward_reads!();
}

#[deny(clippy::missing_trait_methods)]
impl KeyspaceMut for Recorder<'_> {
    forward! {
        fn keeps_revisions() -> bool;
        fn speculated_usage(args: &[&[u8]]) -> Option<Measured>;
    }

    forward! { mut
        fn set_revision(revision: u64) -> ();
        fn set_order(order: Order) -> ();
        fn set_cluster_version(version: u16) -> ();
        fn gathered() -> &mut EventBuffer;
        fn notify(class: Class, name: &'static str, key: &[u8]) -> ();
        fn notify_of_change(class: Class, name: &'static str, key: &[u8]) -> ();
        fn publish(channel: &[u8], message: &[u8], sharded: bool) -> ();
        fn note_following(following: Following) -> ();
        fn note_ownership(ownership: Option<Arc<Ownership>>) -> ();
        fn keep() -> ();
        fn spill() -> Outcome<()>;
    }

    fn adopt_speculated(&mut self, args: &[&[u8]]) -> Outcome<Option<Reply>> {
        // The speculated result already includes its effects.
        self.change(|inner| inner.adopt_speculated(args), |_, _| {})
    }

    fn set_replay(&mut self, replay: Option<Replay>) {
        // Afterwards the open key may have expired.
        self.settle();
        self.inner.set_replay(replay);
    }

    fn mark(&mut self) {
        self.settle();
        self.inner.mark();
    }

    fn undo(&mut self) {
        self.open = None;
        self.inner.undo();
    }

    fn remove(&mut self, key: &[u8]) -> Outcome<bool> {
        let record = |out: &mut Output<'_>, existed: &bool| match library_name(out.database, key) {
            _ if !existed => {}
            Some(name) => out.effects.push_global(&[b"FUNCTION", b"DELETE", name]),
            None => out.push(&[b"DEL", key]),
        };
        self.change(|inner| inner.remove(key), record)
    }

    fn reap(&mut self, key: &[u8]) -> Outcome<bool> {
        self.change(|inner| inner.reap(key), |_, _| {})
    }

    fn set_deadline(&mut self, key: &[u8], deadline: Option<u64>) -> Outcome<()> {
        let record = |out: &mut Output<'_>, (): &()| match deadline {
            Some(deadline) => out.push(&[b"PEXPIREAT", key, &out.time(deadline)]),
            None => out.push(&[b"PERSIST", key]),
        };
        self.change(|inner| inner.set_deadline(key, deadline), record)
    }

    fn rename(&mut self, from: &[u8], to: &[u8]) -> Outcome<()> {
        self.change(|inner| inner.rename(from, to), |out, ()| out.push(&[b"RENAME", from, to]))
    }

    fn move_to(&mut self, key: &[u8], database: u8) -> Outcome<()> {
        let record = |out: &mut Output<'_>, (): &()| {
            if database != out.database && out.reaches(database) {
                out.effects.push(database, &[b"DEL", key]);
                out.push(&[b"MOVE", key, &digits(database.into())]);
            }
        };
        self.change(|inner| inner.move_to(key, database), record)
    }

    fn copy_in_bulk(&mut self, from: &[u8], database: u8, to: &[u8]) -> Outcome<bool> {
        let record = |out: &mut Output<'_>, copied: &bool| {
            if *copied && out.reaches(database) {
                out.push(&[b"COPY", from, to, b"DB", &digits(database.into()), b"REPLACE"]);
            }
        };
        self.change(|inner| inner.copy_in_bulk(from, database, to), record)
    }

    fn swap(&mut self, one: u8, other: u8) -> Outcome<()> {
        let record = |out: &mut Output<'_>, (): &()| {
            out.database = one;
            if out.reaches(other) {
                out.effects.push_global(&[b"SWAPDB", &digits(one.into()), &digits(other.into())]);
            }
        };
        self.change(|inner| inner.swap(one, other), record)
    }

    fn clear_database(&mut self) -> Outcome<()> {
        let record = |out: &mut Output<'_>, (): &()| match out.database {
            FUNCTIONS => out.effects.push_global(&[b"FUNCTION", b"FLUSH"]),
            _ => out.push(&[b"FLUSHDB"]),
        };
        self.change(|inner| inner.clear_database(), record)
    }

    fn clear(&mut self) -> Outcome<()> {
        let record = |out: &mut Output<'_>, (): &()| {
            out.effects.push_global(&[b"FLUSHALL"]);
            out.effects.push_global(&[b"FUNCTION", b"FLUSH"]);
        };
        self.change(|inner| inner.clear(), record)
    }

    fn string_put(&mut self, key: &[u8], value: &[u8], deadline: Option<u64>) -> Outcome<()> {
        let record = |out: &mut Output<'_>, (): &()| match (library_name(out.database, key), deadline) {
            (Some(_), _) => out.effects.push_global(&[b"FUNCTION", b"LOAD", b"REPLACE", value]),
            (None, Some(deadline)) => out.push(&[b"SET", key, value, b"PXAT", &out.time(deadline)]),
            (None, None) => out.push(&[b"SET", key, value]),
        };
        self.change(|inner| inner.string_put(key, value, deadline), record)
    }

    fn string_write(&mut self, key: &[u8], offset: u64, bytes: &[u8]) -> Outcome<()> {
        if !bytes.is_empty() {
            let record =
                |out: &mut Output<'_>, (): &()| out.push(&[b"SETRANGE", key, &digits(offset), bytes]);
            return self.change(|inner| inner.string_write(key, offset, bytes), record);
        }
        // `SETRANGE` without bytes neither creates nor pads.
        let len = self.try_record(|out| out.keyspace.meta(key)).flatten().map_or(0, |meta| meta.len);
        let record = |out: &mut Output<'_>, (): &()| match offset > len {
            true => out.push(&[b"SETRANGE", key, &digits(offset - 1), b"\0"]),
            false => out.push(&[b"APPEND", key, b""]),
        };
        self.change(|inner| inner.string_write(key, offset, bytes), record)
    }

    fn hash_put(&mut self, key: &[u8], field: &[u8], value: &[u8]) -> Outcome<bool> {
        self.change(
            |inner| inner.hash_put(key, field, value),
            |out, _| out.extend("HSET", key, &[field, value]),
        )
    }

    fn hash_write(&mut self, key: &[u8], field: &[u8], value: &[u8]) -> Outcome<bool> {
        let meta = self.try_record(|out| out.keyspace.hash_meta(key, field)).flatten();
        let record = |out: &mut Output<'_>, _: &bool| {
            out.extend("HSET", key, &[field, value]);
            if let Some(deadline) = meta.and_then(|meta| meta.deadline) {
                out.set_field_deadline(key, field, Some(deadline));
            }
        };
        self.change(|inner| inner.hash_write(key, field, value), record)
    }

    fn hash_set_deadline(&mut self, key: &[u8], field: &[u8], deadline: Option<u64>) -> Outcome<()> {
        let record = |out: &mut Output<'_>, (): &()| out.set_field_deadline(key, field, deadline);
        self.change(|inner| inner.hash_set_deadline(key, field, deadline), record)
    }

    fn hash_reap(&mut self, key: &[u8], limit: u64) -> Outcome<u64> {
        self.change(|inner| inner.hash_reap(key, limit), |_, _| {})
    }

    fn hash_remove(&mut self, key: &[u8], field: &[u8]) -> Outcome<bool> {
        let record = |out: &mut Output<'_>, existed: &bool| {
            if *existed {
                out.extend("HDEL", key, &[field]);
            }
        };
        self.change(|inner| inner.hash_remove(key, field), record)
    }

    fn set_put(&mut self, key: &[u8], member: &[u8]) -> Outcome<bool> {
        let record = |out: &mut Output<'_>, is_new: &bool| {
            if *is_new {
                out.extend("SADD", key, &[member]);
            }
        };
        self.change(|inner| inner.set_put(key, member), record)
    }

    fn set_remove(&mut self, key: &[u8], member: &[u8]) -> Outcome<bool> {
        let record = |out: &mut Output<'_>, existed: &bool| {
            if *existed {
                out.extend("SREM", key, &[member]);
            }
        };
        self.change(|inner| inner.set_remove(key, member), record)
    }

    fn zset_put(&mut self, key: &[u8], member: &[u8], score: f64) -> Outcome<Option<f64>> {
        let record = |out: &mut Output<'_>, before: &Option<f64>| {
            if out.database == SHARED_STATE && key == CLOCK_OFFSET && score as i64 != out.clock_offset {
                out.effects.fail(Gap::ClockStep);
            } else if *before != Some(score) {
                // The sum turns -0 into 0.
                out.extend("ZADD", key, &[format_f64(score + 0.0).as_bytes(), member]);
            }
        };
        self.change(|inner| inner.zset_put(key, member, score), record)
    }

    fn zset_remove(&mut self, key: &[u8], member: &[u8]) -> Outcome<Option<f64>> {
        let record = |out: &mut Output<'_>, before: &Option<f64>| {
            if before.is_some() {
                out.extend("ZREM", key, &[member]);
            }
        };
        self.change(|inner| inner.zset_remove(key, member), record)
    }

    fn set_remove_all(&mut self, key: &[u8], members: &[Bytes]) -> Outcome<()> {
        let record = |out: &mut Output<'_>, (): &()| {
            members.iter().for_each(|member| out.extend("SREM", key, &[member]))
        };
        self.change(|inner| inner.set_remove_all(key, members), record)
    }

    fn zset_remove_range(&mut self, key: &[u8], members: &[(Bytes, f64)]) -> Outcome<()> {
        let record = |out: &mut Output<'_>, (): &()| {
            members.iter().for_each(|(member, _)| out.extend("ZREM", key, &[member]))
        };
        self.change(|inner| inner.zset_remove_range(key, members), record)
    }

    fn list_push(&mut self, key: &[u8], end: End, element: &[u8]) -> Outcome<()> {
        let name = if end == End::Head { "LPUSH" } else { "RPUSH" };
        self.change(|inner| inner.list_push(key, end, element), |out, ()| out.extend(name, key, &[element]))
    }

    fn list_pop(&mut self, key: &[u8], end: End) -> Outcome<Option<Bytes>> {
        let record = |out: &mut Output<'_>, element: &Option<Bytes>| {
            if element.is_some() {
                out.push(&[if end == End::Head { b"LPOP" } else { b"RPOP" }, key]);
            }
        };
        self.change(|inner| inner.list_pop(key, end), record)
    }

    fn list_set(&mut self, key: &[u8], index: u64, element: &[u8]) -> Outcome<()> {
        let record = |out: &mut Output<'_>, (): &()| out.push(&[b"LSET", key, &digits(index), element]);
        self.change(|inner| inner.list_set(key, index, element), record)
    }

    fn list_insert(&mut self, key: &[u8], index: u64, element: &[u8]) -> Outcome<()> {
        let next = self.try_record(|out| out.keyspace.list_get(key, index)).flatten();
        let record = |out: &mut Output<'_>, (): &()| {
            let Some(next) = next else { return out.extend("RPUSH", key, &[element]) };
            let marker = marker();
            out.push(&[b"LSET", key, &digits(index), &marker]);
            out.push(&[b"LINSERT", key, b"BEFORE", &marker, element]);
            out.push(&[b"LSET", key, &digits(index + 1), &next]);
        };
        self.change(|inner| inner.list_insert(key, index, element), record)
    }

    fn list_remove(&mut self, key: &[u8], indices: &[u64]) -> Outcome<()> {
        let len = self.try_record(|out| out.keyspace.meta(key)).flatten().map_or(0, |meta| meta.len);
        let record = |out: &mut Output<'_>, (): &()| {
            let (Some(first), Some(last)) = (indices.first(), indices.last()) else { return };
            let marker = marker();
            for index in indices {
                out.push(&[b"LSET", key, &digits(*index), &marker]);
            }
            // The replica searches from the nearer end.
            let sign = if len.saturating_sub(*first) < *last { "-" } else { "" };
            out.push(&[b"LREM", key, format!("{sign}{}", indices.len()).as_bytes(), &marker]);
        };
        self.change(|inner| inner.list_remove(key, indices), record)
    }

    fn list_trim(&mut self, key: &[u8], start: u64, end: u64) -> Outcome<()> {
        let record = |out: &mut Output<'_>, (): &()| match start < end {
            true => out.push(&[b"LTRIM", key, &digits(start), &digits(end - 1)]),
            false => out.push(&[b"DEL", key]),
        };
        self.change(|inner| inner.list_trim(key, start, end), record)
    }

    fn stream_save(&mut self, key: &[u8], len: u64) -> Outcome<()> {
        self.records_save(key, Kind::Stream, len)
    }

    fn records_save(&mut self, key: &[u8], kind: Kind, len: u64) -> Outcome<()> {
        self.before_records(key, |open, _| {
            open.kind = kind;
            Ok(())
        });
        self.inner.records_save(key, kind, len)
    }

    fn stream_put(&mut self, key: &[u8], name: &[u8], record: &[u8]) -> Outcome<()> {
        self.before_records(key, |open, out| open.put(out, name, record));
        self.inner.stream_put(key, name, record)
    }

    fn stream_insert(&mut self, key: &[u8], name: &[u8], record: &[u8]) -> Outcome<()> {
        self.before_records(key, |open, out| open.put(out, name, record));
        self.inner.stream_insert(key, name, record)
    }

    fn stream_remove(&mut self, key: &[u8], name: &[u8]) -> Outcome<()> {
        self.before_records(key, |open, out| open.remove(out, name));
        self.inner.stream_remove(key, name)
    }

    fn stream_remove_range(&mut self, key: &[u8], from: &[u8], to: &[u8], count: u64) -> Outcome<()> {
        self.before_records(key, |open, out| open.remove_range(out, from, to));
        self.inner.stream_remove_range(key, from, to, count)
    }
}
