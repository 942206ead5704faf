//! The typed primitives that a storage implements. Command semantics are built on top of them.
//!
//! # The contract
//!
//! - **Time.** [`Keyspace::now_ms`] is the only clock. A key whose deadline is at or before it does not exist for any
//!   primitive, except that [`KeyspaceMut::reap`] removes it and [`Keyspace::key_count`] counts it. A write to such a
//!   key starts from an empty value.
//! - **Hash fields** expire like keys: a field whose deadline is at or before [`Keyspace::now_ms`] does not exist for
//!   any primitive, except that [`KeyspaceMut::hash_reap`] removes it and [`Meta::len`] counts it. A hash with only
//!   expired fields is a missing key.
//! - **Databases.** There are 256. Unless stated otherwise, a primitive acts on the selected one, initially 0. Data in
//!   the single-database format belongs to database 0.
//! - **Types.** A typed primitive is called only on keys of its type or on missing keys: commands check
//!   [`Keyspace::meta`] first. On a missing key, reads return an empty result and writes create the key.
//! - **Emptiness.** A collection is deleted with its last element. Only a stream can be empty.
//! - **Streams** are sorted maps from names to small records, both of which are interpreted by
//!   `command::stream`.
//! - **JSON documents** are such maps too, holding chunks of their text (`command::json`). The
//!   stream primitives serve both ([`Kind::has_records`]).
//! - **Deadlines** survive every change of a value, except [`KeyspaceMut::string_put`], which takes a new one, and the
//!   removal of the key.
//! - **Revisions.** Every change to a key's value, elements or deadline assigns it the revision last passed to
//!   [`KeyspaceMut::set_revision`]. So does moving the key. A no-op, such as adding an existing member or setting an
//!   equal score, does not.
//! - **Order.** Keys, fields and members are visited in *hash order*: by [`Point`], then by bytes, identically on every
//!   storage. Cursors and random picks are points in this order, so they are stateless and valid on every replica. A
//!   small hash or set also keeps an [`Order`] of its own, which applies when it is read as a whole.
//! - **Reads before writes.** A command does all its reads and checks before its first write, and issues independent
//!   reads before it inspects any result ([`gather()`]). So a remote storage can collect all missing values of a run
//!   ([`Stop::Pending`](crate::Stop::Pending)), fetch them in one round, and execute the commands again.
//!
//! The traits are used as trait objects: one copy of every command serves all storages, and a virtual call costs a
//! nanosecond or two, compared with hundreds for a look-up.

pub mod following;
pub mod forward;
mod gather;
pub mod order;
pub mod ranks;
pub mod size;

use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
pub use following::{Following, Replay};
pub use gather::{gather, gather_keys};
pub use order::Order;

use crate::Reply;
use crate::error::Outcome;
use crate::events::{Class, EventBuffer};
use crate::shard::{Gate, Ownership};
use crate::usage::{Charge, Measured};

/// A type of value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub enum Kind {
    /// Bytes, up to 512 MiB.
    String = 1,
    /// Elements by position.
    List = 2,
    /// Distinct members.
    Set = 3,
    /// Distinct members, each with a score.
    SortedSet = 4,
    /// Values by field.
    Hash = 5,
    /// Entries by id, and the groups that read them.
    Stream = 6,
    /// A JSON document.
    Json = 7,
    /// A vector set. Its length is the number of elements.
    VectorSet = 8,
    /// A Bloom filter in the layout of Redis. Its length is the number of its records.
    RedisBloom = 9,
    /// The same in the layout of Valkey.
    ValkeyBloom = 10,
}

impl Kind {
    /// All types, in the order of their codes.
    pub fn all() -> impl Iterator<Item = Self> {
        (1..).map_while(Self::from_code)
    }

    /// Whether it is a Bloom filter in either layout.
    pub const fn is_bloom_filter(self) -> bool {
        matches!(self, Self::RedisBloom | Self::ValkeyBloom)
    }

    /// The name that `TYPE` returns.
    pub const fn name(self) -> &'static str {
        match self {
            Self::String => "string",
            Self::List => "list",
            Self::Set => "set",
            Self::SortedSet => "zset",
            Self::Hash => "hash",
            Self::Stream => "stream",
            Self::Json => "ReJSON-RL",
            Self::VectorSet => "vectorset",
            Self::RedisBloom => "MBbloom--",
            Self::ValkeyBloom => "bloomfltr",
        }
    }

    /// Whether its content is a sorted map of records, which the stream primitives read and write.
    pub const fn has_records(self) -> bool {
        matches!(self, Self::Stream | Self::Json | Self::VectorSet | Self::RedisBloom | Self::ValkeyBloom)
    }

    /// The stable code used in stored records and snapshots. Always below 128.
    pub const fn code(self) -> u8 {
        self as u8
    }

    /// The type with this code.
    pub const fn from_code(code: u8) -> Option<Self> {
        match code {
            1 => Some(Self::String),
            2 => Some(Self::List),
            3 => Some(Self::Set),
            4 => Some(Self::SortedSet),
            5 => Some(Self::Hash),
            6 => Some(Self::Stream),
            7 => Some(Self::Json),
            8 => Some(Self::VectorSet),
            9 => Some(Self::RedisBloom),
            10 => Some(Self::ValkeyBloom),
            _ => None,
        }
    }
}

/// The metadata of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Meta {
    /// The type of its value.
    pub kind: Kind,
    /// The bytes of a string, elements of a collection, entries of a stream, or chunks of a JSON document. For a hash
    /// it includes expired fields that have not been removed yet, unlike [`Keyspace::hash_len`].
    pub len: u64,
    /// When the key expires, Unix milliseconds.
    pub deadline: Option<u64>,
    /// The index of the log entry that last changed the key, or 0 if the change predates revision tracking.
    pub revision: u64,
}

/// The metadata of a hash field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FieldMeta {
    /// When the field expires, Unix milliseconds.
    pub deadline: Option<u64>,
}

/// A position in hash order: the upper 48 bits of XXH3-64 of a key, field or member.
///
/// 48 bits, so that a cursor made of it fits the integers of every client language.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Point(pub u64);

impl Point {
    /// The number of bits.
    pub const BITS: u32 = 48;
    /// The last point.
    pub const MAX: Self = Self((1 << Self::BITS) - 1);

    /// The point of a key, field or member.
    pub fn of(bytes: &[u8]) -> Self {
        Self(xxhash_rust::xxh3::xxh3_64(bytes) >> (64 - Self::BITS))
    }

    /// The next point, or `None` after the last.
    pub fn next(self) -> Option<Self> {
        (self < Self::MAX).then_some(Self(self.0 + 1))
    }
}

/// An end of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum End {
    /// The element at index 0.
    Head,
    /// The last element.
    Tail,
}

/// A direction of iteration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// Ascending.
    Forward,
    /// Descending.
    Backward,
}

impl Direction {
    /// Iterates over ascending items in this direction.
    pub fn iterate<I: DoubleEndedIterator>(self, mut items: I) -> impl Iterator<Item = I::Item> {
        std::iter::from_fn(move || if self == Self::Forward { items.next() } else { items.next_back() })
    }
}

/// Where an iteration over a sorted set by (score, member) starts. Bytes compare as `memcmp`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ScoreStart<'a> {
    /// At the end of the set that the direction starts from.
    Edge,
    /// Forward: at the first element with at least this score. Backward: at the last with at most this score.
    Score(f64),
    /// Forward: at the first element at or after (score, member). Backward: at the last at or before it.
    Element(f64, &'a [u8]),
}

/// The maximum number of client databases. Higher numbers are internal: they are replicated and included in snapshots
/// and digests, but clients cannot flush them.
pub const MAX_DATABASES: u8 = 250;
/// The internal database for ACL users and their common version.
pub const USERS: u8 = 250;
/// The internal database for function libraries.
pub const FUNCTIONS: u8 = 251;
/// The internal database for Lua scripts.
pub const SCRIPTS: u8 = 252;
/// The internal database for `RAFT.SESSION` sessions.
pub const SESSIONS: u8 = 253;
/// The internal database for the running digest of script writes.
pub const DIGEST: u8 = 254;
/// The internal database for small replicated state under fixed keys: subscription counts, settings, and the clock and
/// usage of scripts. It is shared with the digest.
pub const SHARED_STATE: u8 = DIGEST;
/// The sorted set in [`SHARED_STATE`] whose only score is [`Keyspace::clock_offset`].
pub const CLOCK_OFFSET: &[u8] = b"clock offset";

/// The longest string, key, field, member or element, bytes.
pub const MAX_STRING: u64 = 512 * 1024 * 1024;
/// The keys of one [`Keyspace::prefetch_keys`]. More would leave the CPU caches before they are used.
pub const PREFETCH_KEYS: usize = 32;
/// The first byte of the names of a stream's entries.
pub const STREAM_ENTRY: u8 = 1;
/// Greater than all names of a stream's records.
pub const STREAM_END: &[u8] = &[4];

/// Whether the record of a stream under a name is an entry, and so counts in [`Meta::len`].
pub fn is_stream_entry(name: &[u8]) -> bool {
    name.first() == Some(&STREAM_ENTRY)
}

/// A key of a database.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DatabaseKey {
    /// The number of the database.
    pub database: u8,
    /// The key.
    pub key: Bytes,
}

impl DatabaseKey {
    /// A key of database 0.
    pub fn of_first(key: impl Into<Bytes>) -> Self {
        Self { database: 0, key: key.into() }
    }
}

/// The key counts of a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DatabaseSize {
    /// The number of the database.
    pub database: u8,
    /// The number of keys, including expired ones that have not been removed yet.
    pub keys: u64,
    /// The number of keys with a deadline.
    pub deadlines: u64,
}

/// Keyspace hits and misses, if the storage counts them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Lookups {
    /// Look-ups that found the key.
    pub hits: u32,
    /// Look-ups that did not find the key.
    pub misses: u32,
}

/// Whether a visitor continues or stops the iteration.
pub type Flow = ControlFlow<()>;

/// A callback that receives a key's point, the key and its metadata.
pub type KeyVisitor<'v> = dyn FnMut(Point, &[u8], &Meta) -> Flow + 'v;
/// A callback that receives a database number, a key and its metadata.
pub type ContentVisitor<'v> = dyn FnMut(u8, &[u8], &Meta) -> Flow + 'v;
/// A callback that receives a hash field's point, the field and its value.
pub type FieldVisitor<'v> = dyn FnMut(Point, &[u8], &[u8]) -> Flow + 'v;
/// A callback that receives a hash field's point, the field, its value and its metadata.
pub type FieldMetaVisitor<'v> = dyn FnMut(Point, &[u8], &[u8], FieldMeta) -> Flow + 'v;
/// A callback that receives a set member's point and the member.
pub type MemberVisitor<'v> = dyn FnMut(Point, &[u8]) -> Flow + 'v;
/// A callback that receives a hash field, its value and its metadata.
pub type PairVisitor<'v> = dyn FnMut(&[u8], &[u8], FieldMeta) -> Flow + 'v;
/// A callback that receives a set member.
pub type NameVisitor<'v> = dyn FnMut(&[u8]) -> Flow + 'v;
/// A callback that receives a sorted set member and its score.
pub type ScoreVisitor<'v> = dyn FnMut(&[u8], f64) -> Flow + 'v;
/// A callback that receives a list index and its element.
pub type ElementVisitor<'v> = dyn FnMut(u64, &[u8]) -> Flow + 'v;
/// A callback that receives the name and content of a stream record.
pub type RecordVisitor<'v> = dyn FnMut(&[u8], &[u8]) -> Flow + 'v;

/// The read primitives of a storage.
pub trait Keyspace {
    /// The time that decides expiry, Unix milliseconds.
    fn now_ms(&self) -> u64;
    /// How many milliseconds `now_ms` is ahead of the wall clocks.
    fn clock_offset(&self) -> Outcome<i64> {
        stored_clock_offset(self)
    }

    /// Selects the database for subsequent calls.
    fn select(&self, database: u8);
    /// The selected database.
    fn selected(&self) -> u8;
    /// The databases that have keys, in the order of their numbers.
    fn database_sizes(&self) -> Outcome<Vec<DatabaseSize>>;
    /// Visits the keys of all databases in the storage's own order. The visitor may call `select`.
    fn visit_content(&self, visit: &mut ContentVisitor<'_>) -> Outcome<()>;

    /// The metadata of a key, or `None` if it is missing or expired.
    fn meta(&self, key: &[u8]) -> Outcome<Option<Meta>>;
    /// The contribution of an existing key to the live data size, in bytes.
    fn footprint(&self, key: &[u8], meta: &Meta) -> Outcome<u64> {
        Ok(key.len() as u64 + meta.len)
    }
    /// The exact size of an existing key's string, or of all its live elements, fields, values and records. Returns
    /// `limit` if there is more.
    fn content_bytes(&self, key: &[u8], meta: &Meta, limit: u64) -> Outcome<u64> {
        size::content_bytes_by_walk(self, key, meta, limit)
    }
    /// Charges the running command's meter, and fails if that exceeds a limit. A storage does not implement it.
    fn charge(&self, _charge: Charge<'_>) -> Outcome<()> {
        Ok(())
    }
    /// Like [`Charge::Work`], but a failure shows only in a later call. Scripts before cluster version 8 also pay for it
    /// with instructions.
    fn count_work(&self, _bytes: u64) {}
    /// The cluster version of the log entry or script that is running; `u16::MAX` outside the log. A command must give
    /// the result that it gave at that version.
    fn cluster_version(&self) -> u16;
    /// The cluster version of the running script, if the legacy script meter charges its primitives. A command must then
    /// make the same calls as at that version, or a replayed script would hit its limit at a different point.
    fn metered_version(&self) -> Option<u16> {
        None
    }
    /// Requests all content of a key at once, for a command that interleaves reading it with writes. A no-op if the
    /// storage holds its content locally.
    fn fetch_all(&self, _key: &[u8]) -> Outcome<()> {
        Ok(())
    }
    /// Hints that these keys are about to be used, so that their CPU cache misses can overlap. Each has its database, or
    /// `None` for the selected one.
    fn prefetch_keys(&self, _keys: &mut dyn Iterator<Item = (Option<u8>, &[u8])>) {}
    /// Whether existing data is being imported (`adoption`), during which client commands
    /// are rejected. Checked before every command.
    fn is_loading(&self) -> Outcome<bool>;
    /// Whether the content is a copy of another server's. Checked before every command. It is [`Following::No`] during a
    /// [`Replay`].
    fn following(&self) -> Outcome<Following>;
    /// The ownership record that belongs to this content. Checked before every batch and every read.
    fn ownership(&self) -> Outcome<Option<Arc<Ownership>>> {
        Ok(Ownership::stored(self)?.map(Arc::new))
    }
    /// The gate that the running command is behind, on a shard. A storage does not implement it.
    fn gate(&self) -> Option<&Gate> {
        None
    }
    /// The number of keys, including expired ones that have not been removed yet.
    fn key_count(&self) -> Outcome<u64>;
    /// How many keys have a deadline.
    fn deadline_count(&self) -> Outcome<u64> {
        let sizes = self.database_sizes()?;
        let own = sizes.into_iter().find(|size| size.database == self.selected());
        Ok(own.map_or(0, |size| size.deadlines))
    }
    /// Visits all keys from `from` on in hash order.
    fn visit_keys(&self, from: Point, visit: &mut KeyVisitor<'_>) -> Outcome<()>;
    /// Like `visit_keys`, but may skip keys that do not start with `prefix`. Which ones it skips can differ between
    /// replicas.
    fn visit_keys_with_prefix(&self, _prefix: &[u8], from: Point, visit: &mut KeyVisitor<'_>) -> Outcome<()> {
        self.visit_keys(from, visit)
    }
    /// Up to `limit` keys, from all databases, whose own or field deadline is at or before `now_ms`. Empty while
    /// following another server, because that server drives expiry.
    fn due_keys(&self, now_ms: u64, limit: usize) -> Outcome<Vec<DatabaseKey>>;

    /// The whole string.
    fn string(&self, key: &[u8]) -> Outcome<Option<Bytes>>;
    /// Up to `len` bytes of the string from `start`; fewer, or none, at its end.
    fn string_range(&self, key: &[u8], start: u64, len: u64) -> Outcome<Bytes>;

    /// The order of a hash or a set.
    fn order(&self, _key: &[u8]) -> Outcome<Order> {
        Ok(Order::Hash)
    }

    /// The value of a field.
    fn hash_get(&self, key: &[u8], field: &[u8]) -> Outcome<Option<Bytes>>;
    /// The metadata of a field, or `None` if it is missing or expired.
    fn hash_meta(&self, key: &[u8], field: &[u8]) -> Outcome<Option<FieldMeta>>;
    /// Whether a field exists. Does not fetch its value.
    fn hash_has(&self, key: &[u8], field: &[u8]) -> Outcome<bool> {
        self.hash_meta(key, field).map(|meta| meta.is_some())
    }
    /// The length of a field's value; 0 if it is missing or expired.
    fn hash_value_len(&self, key: &[u8], field: &[u8]) -> Outcome<u64> {
        Ok(self.hash_get(key, field)?.map_or(0, |value| value.len() as u64))
    }
    /// The number of live fields. The cost is linear in the number of expired fields that have not been removed yet.
    fn hash_len(&self, key: &[u8]) -> Outcome<u64>;
    /// Visits the fields from `from` on in hash order.
    fn hash_visit(&self, key: &[u8], from: Point, visit: &mut FieldVisitor<'_>) -> Outcome<()> {
        self.hash_visit_metas(key, from, &mut |point, field, value, _| visit(point, field, value))
    }
    /// Like `hash_visit`, but also passes each field's metadata.
    fn hash_visit_metas(&self, key: &[u8], from: Point, visit: &mut FieldMetaVisitor<'_>) -> Outcome<()>;
    /// Visits all fields in the hash's [`Order`].
    fn hash_visit_all(&self, key: &[u8], visit: &mut PairVisitor<'_>) -> Outcome<()> {
        self.hash_visit_metas(key, Point(0), &mut |_, field, value, meta| visit(field, value, meta))
    }

    /// Whether the set has the member.
    fn set_has(&self, key: &[u8], member: &[u8]) -> Outcome<bool>;
    /// Visits the members from `from` on in hash order.
    fn set_visit(&self, key: &[u8], from: Point, visit: &mut MemberVisitor<'_>) -> Outcome<()>;
    /// Visits all members in the set's [`Order`].
    fn set_visit_all(&self, key: &[u8], visit: &mut NameVisitor<'_>) -> Outcome<()> {
        self.set_visit(key, Point(0), &mut |_, member| visit(member))
    }

    /// The score of a member. Never NaN, never -0.0.
    fn zset_score(&self, key: &[u8], member: &[u8]) -> Outcome<Option<f64>>;
    /// Visits the members from `from` on in hash order.
    fn zset_visit(
        &self,
        key: &[u8],
        from: Point,
        visit: &mut dyn FnMut(Point, &[u8], f64) -> Flow,
    ) -> Outcome<()>;
    /// Visits the members in the order of (score, member).
    fn zset_visit_by_score(
        &self,
        key: &[u8],
        start: ScoreStart<'_>,
        direction: Direction,
        visit: &mut ScoreVisitor<'_>,
    ) -> Outcome<()>;
    /// Whether `zset_rank` and `zset_select` are cheaper than a linear scan of this sorted set. No reply may depend on
    /// it.
    fn zset_is_ranked(&self, _key: &[u8]) -> Outcome<bool> {
        Ok(false)
    }
    /// The number of members before (score, member), which need not be in the set.
    fn zset_rank(&self, key: &[u8], score: f64, member: &[u8]) -> Outcome<u64> {
        ranks::rank_by_walk(self, key, score, member)
    }
    /// The member at a rank, and its score.
    fn zset_select(&self, key: &[u8], rank: u64) -> Outcome<Option<(Bytes, f64)>> {
        ranks::select_by_walk(self, key, rank)
    }

    /// The element at an index.
    fn list_get(&self, key: &[u8], index: u64) -> Outcome<Option<Bytes>>;
    /// Visits the elements from the index `from` on; nothing if it is past the end.
    fn list_visit(
        &self,
        key: &[u8],
        from: u64,
        direction: Direction,
        visit: &mut ElementVisitor<'_>,
    ) -> Outcome<()>;

    /// The record of a stream under a name.
    fn stream_get(&self, key: &[u8], name: &[u8]) -> Outcome<Option<Bytes>>;
    /// The records with these names, which must ascend. Stops after the record that brings their size to `max_bytes`,
    /// which must be positive.
    fn stream_get_many(&self, key: &[u8], names: &[&[u8]], max_bytes: usize) -> Outcome<Vec<Option<Bytes>>> {
        let (mut records, mut bytes) = (Vec::with_capacity(names.len()), 0);
        for name in names {
            let record = self.stream_get(key, name)?;
            bytes += record.as_ref().map_or(0, Bytes::len);
            records.push(record);
            if bytes >= max_bytes {
                break;
            }
        }
        Ok(records)
    }
    /// Visits the records of a stream whose names are in `from..to`, in the order of their bytes.
    fn stream_visit(
        &self,
        key: &[u8],
        from: &[u8],
        to: &[u8],
        direction: Direction,
        visit: &mut RecordVisitor<'_>,
    ) -> Outcome<()>;
}

/// The write primitives of a storage.
pub trait KeyspaceMut: Keyspace {
    /// Sets the revision that subsequent changes assign to their keys. 0 disables revisions.
    fn set_revision(&mut self, revision: u64);
    /// Sets the initial order of new hashes and sets. The default is [`Order::Hash`].
    fn set_order(&mut self, _order: Order) {}
    /// Sets what [`Keyspace::cluster_version`] returns.
    fn set_cluster_version(&mut self, version: u16);
    /// Whether changes assign a revision.
    fn keeps_revisions(&self) -> bool;

    /// The events collected so far, for delivery to listeners.
    fn gathered(&mut self) -> &mut EventBuffer;
    /// Emits a keyspace notification for a key of the selected database.
    fn notify(&mut self, class: Class, name: &'static str, key: &[u8]) {
        let database = self.selected();
        self.gathered().notified(class, name, database, key);
    }
    /// Like `notify`, but only if the current command changed the key. Also reports the deletion if the key no longer
    /// exists. Valid only for the most recently changed key.
    fn notify_of_change(&mut self, class: Class, name: &'static str, key: &[u8]) {
        let database = self.selected();
        self.gathered().notified_of_change(class, name, database, key);
    }

    /// Publishes a message on every node when the run commits. `sharded` selects `SPUBLISH` semantics.
    fn publish(&mut self, channel: &[u8], message: &[u8], sharded: bool) {
        self.gathered().published(channel, message, sharded);
    }

    /// Applies the effects of this call and returns its reply, if the storage executed it speculatively and the result
    /// is still valid.
    fn adopt_speculated(&mut self, _args: &[&[u8]]) -> Outcome<Option<Reply>> {
        Ok(None)
    }
    /// What the speculative execution of this call has used, if there was one.
    fn speculated_usage(&self, _args: &[&[u8]]) -> Option<Measured> {
        None
    }

    /// Notifies a storage that caches [`Keyspace::following`] that the stored value has changed. Must not be called
    /// while a savepoint is set.
    fn note_following(&mut self, following: Following);
    /// Notifies a storage that caches [`Keyspace::ownership`] that the stored record has changed. A rollback undoes it.
    fn note_ownership(&mut self, _ownership: Option<Arc<Ownership>>) {}
    /// Begins or ends running the commands of the server that is followed.
    fn set_replay(&mut self, replay: Option<Replay>);

    /// Sets a savepoint, which lasts until [`Self::keep`] or [`Self::undo`]. Savepoints nest, and those two
    /// end the innermost one.
    fn mark(&mut self);
    /// Releases the savepoint and keeps the changes made since.
    fn keep(&mut self);
    /// Rolls back to the savepoint.
    fn undo(&mut self);
    /// Writes content to disk that only the last savepoint has kept in memory.
    fn spill(&mut self) -> Outcome<()> {
        Ok(())
    }

    /// Removes a key and returns whether it existed. O(1) for the caller, whatever the size.
    fn remove(&mut self, key: &[u8]) -> Outcome<bool>;
    /// Removes a key if its deadline, or that of all its fields, is at or before [`Keyspace::now_ms`].
    fn reap(&mut self, key: &[u8]) -> Outcome<bool>;
    /// Sets or clears the deadline of an existing key.
    fn set_deadline(&mut self, key: &[u8], deadline: Option<u64>) -> Outcome<()>;
    /// Moves the value and deadline of the existing key `from` to `to`, overwriting it. O(1).
    fn rename(&mut self, from: &[u8], to: &[u8]) -> Outcome<()>;
    /// Moves an existing key with its deadline to another database, overwriting any key of that name there. O(1).
    fn move_to(&mut self, key: &[u8], database: u8) -> Outcome<()>;
    /// Copies an existing key with its deadline, overwriting the destination, if the storage has a faster way than
    /// element by element. Returns whether it made the copy.
    fn copy_in_bulk(&mut self, _from: &[u8], _database: u8, _to: &[u8]) -> Outcome<bool> {
        Ok(false)
    }
    /// Exchanges the content of two databases. O(1).
    fn swap(&mut self, one: u8, other: u8) -> Outcome<()>;
    /// Removes all keys of the selected database. O(1) for the caller.
    fn clear_database(&mut self) -> Outcome<()>;
    /// Removes all keys of all databases. O(1) for the caller.
    fn clear(&mut self) -> Outcome<()>;

    /// Replaces whatever the key holds, of any type, by a string.
    fn string_put(&mut self, key: &[u8], value: &[u8], deadline: Option<u64>) -> Outcome<()>;
    /// Overwrites part of a string, padding with zero bytes up to `offset`. The rest, and the deadline, stay.
    fn string_write(&mut self, key: &[u8], offset: u64, bytes: &[u8]) -> Outcome<()>;

    /// Sets a field and clears its deadline. Returns whether the field is new.
    fn hash_put(&mut self, key: &[u8], field: &[u8], value: &[u8]) -> Outcome<bool>;
    /// Sets a field and keeps its deadline. Returns whether the field is new.
    fn hash_write(&mut self, key: &[u8], field: &[u8], value: &[u8]) -> Outcome<bool>;
    /// Sets or clears the deadline of an existing field.
    fn hash_set_deadline(&mut self, key: &[u8], field: &[u8], deadline: Option<u64>) -> Outcome<()>;
    /// Removes up to `limit` fields whose deadline is at or before [`Keyspace::now_ms`] from a hash that still has live
    /// fields. Returns the number removed.
    fn hash_reap(&mut self, key: &[u8], limit: u64) -> Outcome<u64>;
    /// Removes a field. Returns whether it existed.
    fn hash_remove(&mut self, key: &[u8], field: &[u8]) -> Outcome<bool>;

    /// Adds a member. Returns whether it is new.
    fn set_put(&mut self, key: &[u8], member: &[u8]) -> Outcome<bool>;
    /// Removes a member. Returns whether it existed.
    fn set_remove(&mut self, key: &[u8], member: &[u8]) -> Outcome<bool>;
    /// Like `set_remove` for each of these members, which must exist and be distinct. This saves their look-ups.
    fn set_remove_all(&mut self, key: &[u8], members: &[Bytes]) -> Outcome<()> {
        members.iter().try_for_each(|member| self.set_remove(key, member).map(drop))
    }

    /// Sets the score of a member (not NaN; -0.0 becomes 0.0). Returns the previous score.
    fn zset_put(&mut self, key: &[u8], member: &[u8], score: f64) -> Outcome<Option<f64>>;
    /// Removes a member. Returns its score.
    fn zset_remove(&mut self, key: &[u8], member: &[u8]) -> Outcome<Option<f64>>;
    /// Like `zset_remove` for each of these members, which must have these scores and consecutive ranks, ascending or
    /// descending.
    fn zset_remove_range(&mut self, key: &[u8], members: &[(Bytes, f64)]) -> Outcome<()> {
        members.iter().try_for_each(|(member, _)| self.zset_remove(key, member).map(drop))
    }

    /// Adds an element at an end.
    fn list_push(&mut self, key: &[u8], end: End, element: &[u8]) -> Outcome<()>;
    /// Takes an element from an end.
    fn list_pop(&mut self, key: &[u8], end: End) -> Outcome<Option<Bytes>>;
    /// Replaces the element at an index that exists.
    fn list_set(&mut self, key: &[u8], index: u64, element: &[u8]) -> Outcome<()>;
    /// Inserts an element before the index (at most the length). Costs at most the distance to the nearer end.
    fn list_insert(&mut self, key: &[u8], index: u64, element: &[u8]) -> Outcome<()>;
    /// Removes the elements at the given indices, ascending and distinct.
    fn list_remove(&mut self, key: &[u8], indices: &[u64]) -> Outcome<()>;
    /// Keeps the elements `start..end` only; `start >= end` removes the key.
    fn list_trim(&mut self, key: &[u8], start: u64, end: u64) -> Outcome<()>;

    /// Marks a stream as changed and sets its entry count. Creates a missing stream, so it must be called before the
    /// first record is written.
    fn stream_save(&mut self, key: &[u8], len: u64) -> Outcome<()> {
        self.records_save(key, Kind::Stream, len)
    }
    /// Like `stream_save`, for any type that [has records](Kind::has_records).
    fn records_save(&mut self, key: &[u8], kind: Kind, len: u64) -> Outcome<()>;
    /// Sets a record of an existing stream.
    fn stream_put(&mut self, key: &[u8], name: &[u8], record: &[u8]) -> Outcome<()>;
    /// Like `stream_put`, for a name that is known not to exist. This saves a look-up.
    fn stream_insert(&mut self, key: &[u8], name: &[u8], record: &[u8]) -> Outcome<()> {
        self.stream_put(key, name, record)
    }
    /// Removes a record of a stream, if there is one.
    fn stream_remove(&mut self, key: &[u8], name: &[u8]) -> Outcome<()>;
    /// Removes the records of a stream whose names are in `from..to`. `count` estimates their number, possibly
    /// including deleted ones, so that the storage can choose between point and range deletes.
    fn stream_remove_range(&mut self, key: &[u8], from: &[u8], to: &[u8], count: u64) -> Outcome<()>;
}

/// Looks up [`Keyspace::clock_offset`].
pub fn stored_clock_offset(keyspace: &(impl Keyspace + ?Sized)) -> Outcome<i64> {
    let selected = keyspace.selected();
    keyspace.select(SHARED_STATE);
    let offset = keyspace.zset_score(CLOCK_OFFSET, b"");
    keyspace.select(selected);
    Ok(offset?.unwrap_or_default() as i64)
}
