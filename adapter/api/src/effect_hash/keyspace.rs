//! A keyspace that passes every call on, and hashes the writes.

use std::sync::Arc;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use crate::Reply;
use crate::error::Outcome;
use crate::events::{Class, EventBuffer};
use crate::keyspace::forward::{forward, forward_reads};
use crate::keyspace::{
    ContentVisitor, DatabaseKey, DatabaseSize, Direction, ElementVisitor, End, FieldMeta, FieldMetaVisitor,
    FieldVisitor, Flow, Following, KeyVisitor, Keyspace, KeyspaceMut, Kind, MemberVisitor, Meta, NameVisitor,
    Order, PairVisitor, Point, RecordVisitor, Replay, ScoreStart, ScoreVisitor,
};
use crate::shard::Ownership;
use crate::usage::Measured;

/// Adds each successful write to [`EventBuffer::hash`]. It is generic, so that it costs no second virtual call.
pub struct Hashed<'k, K> {
    /// The keyspace that performs the writes.
    pub inner: &'k mut K,
}

/// An argument or a result, as a number to hash.
trait Number {
    fn number(&self) -> u64;
}

macro_rules! numbers {
    ($($type:ty: |$value:pat_param| $number:expr;)*) => {
        $(impl Number for $type {
            fn number(&self) -> u64 {
                let $value = self;
                $number
            }
        })*
    };
}

numbers! {
    (): |()| 0;
    bool: |value| (*value).into();
    u8: |value| (*value).into();
    u64: |value| *value;
    // The sum turns -0 into 0.
    f64: |score| (score + 0.0).to_bits();
    End: |end| *end as u64;
    Kind: |kind| kind.code().into();
    Bytes: |bytes| xxh3_64(bytes);
    [u64]: |indices| indices.iter().copied().fold(1, super::mix);
}

impl<T: Number> Number for Option<T> {
    fn number(&self) -> u64 {
        self.as_ref().map_or(u64::MAX, Number::number)
    }
}

/// Implements primitives. Each has a tag, and the lists of its numbers and of its strings.
macro_rules! hashed {
    ($($tag:literal fn $name:ident($($arg:ident: $type:ty),*) -> $result:ty [$($number:ident),*] $strings:expr;)*) => {
        $(fn $name(&mut self, $($arg: $type),*) -> Outcome<$result> {
            let database = self.inner.selected();
            let result = self.inner.$name($($arg),*)?;
            self.inner.gathered().hash.add($tag, database, [result.number(), $($number.number()),*], $strings);
            Ok(result)
        })*
    };
}

#[deny(clippy::missing_trait_methods)]
impl<K: KeyspaceMut> Keyspace for Hashed<'_, K> {
    forward_reads!();
}

#[deny(clippy::missing_trait_methods)]
impl<K: KeyspaceMut> KeyspaceMut for Hashed<'_, K> {
    forward! {
        fn keeps_revisions() -> bool;
        fn speculated_usage(args: &[&[u8]]) -> Option<Measured>;
    }

    // An adopted result brings its own hash, and `COPY` adds one for either way to copy.
    forward! { mut
        fn set_revision(revision: u64) -> ();
        fn set_order(order: Order) -> ();
        fn set_cluster_version(version: u16) -> ();
        fn gathered() -> &mut EventBuffer;
        fn notify(class: Class, name: &'static str, key: &[u8]) -> ();
        fn notify_of_change(class: Class, name: &'static str, key: &[u8]) -> ();
        fn publish(channel: &[u8], message: &[u8], sharded: bool) -> ();
        fn adopt_speculated(args: &[&[u8]]) -> Outcome<Option<Reply>>;
        fn copy_in_bulk(from: &[u8], database: u8, to: &[u8]) -> Outcome<bool>;
        fn note_following(following: Following) -> ();
        fn note_ownership(ownership: Option<Arc<Ownership>>) -> ();
        fn set_replay(replay: Option<Replay>) -> ();
        fn mark() -> ();
        fn keep() -> ();
        fn spill() -> Outcome<()>;
        fn undo() -> ();
    }

    hashed! {
        1 fn remove(key: &[u8]) -> bool [] [key];
        2 fn reap(key: &[u8]) -> bool [] [key];
        3 fn set_deadline(key: &[u8], deadline: Option<u64>) -> () [deadline] [key];
        4 fn rename(from: &[u8], to: &[u8]) -> () [] [from, to];
        5 fn move_to(key: &[u8], target: u8) -> () [target] [key];
        6 fn swap(one: u8, other: u8) -> () [one, other] [];
        7 fn clear_database() -> () [] [];
        8 fn clear() -> () [] [];
        9 fn string_put(key: &[u8], value: &[u8], deadline: Option<u64>) -> () [deadline] [key, value];
        10 fn string_write(key: &[u8], offset: u64, bytes: &[u8]) -> () [offset] [key, bytes];
        11 fn hash_put(key: &[u8], field: &[u8], value: &[u8]) -> bool [] [key, field, value];
        12 fn hash_write(key: &[u8], field: &[u8], value: &[u8]) -> bool [] [key, field, value];
        13 fn hash_set_deadline(key: &[u8], field: &[u8], deadline: Option<u64>) -> () [deadline] [key, field];
        14 fn hash_reap(key: &[u8], limit: u64) -> u64 [] [key];
        15 fn hash_remove(key: &[u8], field: &[u8]) -> bool [] [key, field];
        16 fn set_put(key: &[u8], member: &[u8]) -> bool [] [key, member];
        17 fn set_remove(key: &[u8], member: &[u8]) -> bool [] [key, member];
        18 fn zset_put(key: &[u8], member: &[u8], score: f64) -> Option<f64> [score] [key, member];
        19 fn zset_remove(key: &[u8], member: &[u8]) -> Option<f64> [] [key, member];
        20 fn list_pop(key: &[u8], end: End) -> Option<Bytes> [end] [key];
        21 fn list_set(key: &[u8], index: u64, element: &[u8]) -> () [index] [key, element];
        22 fn list_insert(key: &[u8], index: u64, element: &[u8]) -> () [index] [key, element];
        23 fn list_remove(key: &[u8], indices: &[u64]) -> () [indices] [key];
        24 fn list_trim(key: &[u8], start: u64, end: u64) -> () [start, end] [key];
        26 fn records_save(key: &[u8], kind: Kind, len: u64) -> () [kind, len] [key];
        27 fn stream_put(key: &[u8], name: &[u8], record: &[u8]) -> () [] [key, name, record];
        27 fn stream_insert(key: &[u8], name: &[u8], record: &[u8]) -> () [] [key, name, record];
        28 fn stream_remove(key: &[u8], name: &[u8]) -> () [] [key, name];
        29 fn stream_remove_range(key: &[u8], from: &[u8], to: &[u8], count: u64) -> () [] [key, from, to];
    }

    fn stream_save(&mut self, key: &[u8], len: u64) -> Outcome<()> {
        self.records_save(key, Kind::Stream, len)
    }

    fn set_remove_all(&mut self, key: &[u8], members: &[Bytes]) -> Outcome<()> {
        self.inner.set_remove_all(key, members)?;
        let (database, hash) = (self.inner.selected(), &mut self.inner.gathered().hash);
        members.iter().for_each(|member| hash.add(17, database, [true.number()], [key, member]));
        Ok(())
    }

    fn zset_remove_range(&mut self, key: &[u8], members: &[(Bytes, f64)]) -> Outcome<()> {
        self.inner.zset_remove_range(key, members)?;
        let (database, hash) = (self.inner.selected(), &mut self.inner.gathered().hash);
        members
            .iter()
            .for_each(|(member, score)| hash.add(19, database, [Some(*score).number()], [key, member]));
        Ok(())
    }

    fn list_push(&mut self, key: &[u8], end: End, element: &[u8]) -> Outcome<()> {
        self.inner.list_push(key, end, element)?;
        let database = self.inner.selected();
        let hash = &mut self.inner.gathered().hash;
        hash.pushes += 1;
        hash.add(25, database, [end.number(), hash.pushes], [key, element]);
        Ok(())
    }
}
