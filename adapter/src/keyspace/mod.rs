//! The typed primitives that a storage supplies, and nothing of what commands mean.
//!
//! # The contract
//! * **Time.** [`Keyspace::now_ms`] is the only clock. A key whose deadline is at or before it does not exist
//!   for any primitive, except that [`KeyspaceMut::reap`] removes it and [`Keyspace::key_count`] counts it.
//!   A primitive that creates a key in the place of such a key starts from nothing.
//! * **Fields of hashes** have deadlines as keys do: one whose deadline is at or before [`Keyspace::now_ms`] does not
//!   exist for any primitive, except that [`KeyspaceMut::hash_reap`] removes it and [`Meta::len`] counts it. A hash
//!   that has no other fields is a missing key.
//! * **Databases.** A keyspace has as many as a `u8` can number. Its primitives are about the keys of the one that is
//!   selected, 0 at first, and what concerns several says so. Database 0 has every key of a storage from before there
//!   were others.
//! * **Types.** A primitive of one type is called only on keys of that type or on missing keys: commands look
//!   at [`Keyspace::meta`] first. On a missing key, reads answer "nothing" and writes create the key.
//! * **Emptiness.** A collection that loses its last element is a missing key. Only a stream stays.
//! * **Streams** are sorted maps of small records here. What the names and the records mean is up to
//!   [`command::stream`](crate::command::stream).
//! * **JSON documents** are such maps too, of the chunks of their text ([`command::json`](crate::command::json)). The
//!   stream primitives serve both ([`Kind::has_records`]).
//! * **Deadlines** survive every change of a value, except [`KeyspaceMut::string_put`], which is given the new
//!   one, and the removal of the key.
//! * **Revisions.** Every change of a key (its value, an element, its deadline) gives it the revision that was set
//!   last by [`KeyspaceMut::set_revision`]. What changes nothing leaves it: a member that is there already, a score
//!   that is the same. A key that is moved has changed.
//! * **Order.** Keys, fields, members are visited in *hash order*: by ([`Point`], then bytes), the same on every
//!   storage. Cursors and random picks are points in this order, so they need no state and mean the same on
//!   every replica. A small hash or set also keeps an [`Order`] of its own, in which it is visited as a whole.
//! * **Reads before writes.** A command does all its reads and all its checks before its first write, and gathers
//!   independent reads before it looks at any of their results ([`gather`]). So a remote storage can note all
//!   missing values of a run ([`Stop::Pending`](crate::Stop::Pending)), fetch them in one round, and run the
//!   commands again.
//!
//! Traits are used as trait objects: one copy of every command serves all storages, and a virtual call costs a
//! nanosecond or two beside a look-up's hundreds.

pub(crate) mod following;
pub(crate) mod forward;
pub(crate) mod order;
pub(crate) mod ranks;

use std::ops::ControlFlow;

use bytes::Bytes;

use crate::Reply;
use crate::error::Outcome;
use crate::events::{Class, Gathered};
pub use following::{Following, Replay};
pub use order::{ORDERED_FROM_VERSION, Order};

/// A type of value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub enum Kind {
    /// Bytes, up to 512 MiB.
    String,
    /// Elements by position.
    List,
    /// Distinct members.
    Set,
    /// Distinct members, each with a score.
    SortedSet,
    /// Values by field.
    Hash,
    /// Entries by id, and the groups that read them.
    Stream,
    /// A JSON document.
    Json,
}

impl Kind {
    /// The name that `TYPE` answers.
    pub const fn name(self) -> &'static str {
        match self {
            Self::String => "string",
            Self::List => "list",
            Self::Set => "set",
            Self::SortedSet => "zset",
            Self::Hash => "hash",
            Self::Stream => "stream",
            Self::Json => "ReJSON-RL",
        }
    }

    /// Whether its content is a sorted map of records, which the stream primitives read and write.
    pub const fn has_records(self) -> bool {
        matches!(self, Self::Stream | Self::Json)
    }

    /// The number that stands for it in stored records and in snapshots; it never changes. Below 128.
    pub const fn code(self) -> u8 {
        match self {
            Self::String => 1,
            Self::List => 2,
            Self::Set => 3,
            Self::SortedSet => 4,
            Self::Hash => 5,
            Self::Stream => 6,
            Self::Json => 7,
        }
    }

    /// The type that a number stands for.
    pub const fn from_code(code: u8) -> Option<Self> {
        match code {
            1 => Some(Self::String),
            2 => Some(Self::List),
            3 => Some(Self::Set),
            4 => Some(Self::SortedSet),
            5 => Some(Self::Hash),
            6 => Some(Self::Stream),
            7 => Some(Self::Json),
            _ => None,
        }
    }
}

/// What is known of a key without its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Meta {
    /// The type of its value.
    pub kind: Kind,
    /// Bytes of a string, elements of a collection, entries of a stream, chunks of a JSON document. Of a hash, fields
    /// that have expired and are not yet removed included: see [`Keyspace::hash_len`].
    pub len: u64,
    /// When the key expires, Unix milliseconds.
    pub deadline: Option<u64>,
    /// The entry of the log that changed the key last; 0 if that was before revisions were kept.
    pub revision: u64,
}

/// What is known of a field of a hash without its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FieldMeta {
    /// When the field expires, Unix milliseconds.
    pub deadline: Option<u64>,
}

/// A place in hash order: the upper 48 bits of XXH3-64 of a key, field or member.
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

    /// The point behind this one; none behind the last.
    pub fn next(self) -> Option<Self> {
        (self < Self::MAX).then_some(Self(self.0 + 1))
    }
}

/// An end of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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

/// Where an iteration over a sorted set by (score, member) starts. Bytes compare as `memcmp`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ScoreStart<'a> {
    /// At the end of the set that the direction starts from.
    Edge,
    /// Forward: at the first element with at least this score. Backward: at the last with at most this score.
    Score(f64),
    /// Forward: at the first element at or behind (score, member). Backward: at the last at or before it.
    Element(f64, &'a [u8]),
}

/// Databases that clients can have. Those behind them are the proxy's own: they are replicated, and in snapshots and
/// digests, and no command of a client empties them.
pub const MOST_DATABASES: u8 = 250;
/// Where the users are, and the version of them all.
pub(crate) const USERS: u8 = 250;
/// Where the libraries of functions are.
pub(crate) const FUNCTIONS: u8 = 251;
/// Where the scripts are.
pub const SCRIPTS: u8 = 252;
/// Where the sessions of `RAFT.SESSION` are.
pub(crate) const SESSIONS: u8 = 253;
/// Where the running digest of what scripts have written is.
pub(crate) const DIGEST: u8 = 254;
/// Where small replicated state is kept, under fixed keys: subscription counts, settings, and the clock and usage of
/// scripts. It shares the digest's database.
pub const SHARED_STATE: u8 = DIGEST;
/// The sorted set in [`SHARED_STATE`] whose only score is [`Keyspace::clock_offset`].
pub(crate) const CLOCK_OFFSET: &[u8] = b"clock offset";

/// The longest string, key, field, member or element, bytes.
pub const MAX_STRING: u64 = 512 * 1024 * 1024;
/// The first byte of the names of a stream's entries.
pub(crate) const STREAM_ENTRY: u8 = 1;
/// Greater than all names of a stream's records.
pub(crate) const STREAM_END: &[u8] = &[4];

/// Whether the record of a stream under a name is an entry, and so counts in [`Meta::len`].
pub(crate) fn is_stream_entry(name: &[u8]) -> bool {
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

/// How much is in a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DatabaseSize {
    /// The number of the database.
    pub database: u8,
    /// How many keys there are, expired ones that are not yet removed included.
    pub keys: u64,
    /// How many of them have a deadline.
    pub deadlines: u64,
}

/// Keys that were looked for, as far as the storage counts them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Lookups {
    /// Those that were there.
    pub hits: u32,
    /// Those that were not.
    pub misses: u32,
}

/// Whether a visit goes on.
pub type Flow = ControlFlow<()>;

/// What a visit of keys is given: the point, the key, its meta.
pub type KeyVisitor<'v> = dyn FnMut(Point, &[u8], &Meta) -> Flow + 'v;
/// What a visit of the keys of all databases is given: the database, the key, its meta.
pub type ContentVisitor<'v> = dyn FnMut(u8, &[u8], &Meta) -> Flow + 'v;
/// What a visit of a hash is given: the point of the field, the field, its value.
pub type FieldVisitor<'v> = dyn FnMut(Point, &[u8], &[u8]) -> Flow + 'v;
/// The same, and what is known of the field.
pub type FieldMetaVisitor<'v> = dyn FnMut(Point, &[u8], &[u8], FieldMeta) -> Flow + 'v;
/// What a visit of a set is given: the point of the member, the member.
pub type MemberVisitor<'v> = dyn FnMut(Point, &[u8]) -> Flow + 'v;
/// What a visit of a whole hash is given: the field, its value, what is known of it.
pub type PairVisitor<'v> = dyn FnMut(&[u8], &[u8], FieldMeta) -> Flow + 'v;
/// What a visit of a whole set is given: the member.
pub type NameVisitor<'v> = dyn FnMut(&[u8]) -> Flow + 'v;
/// What a visit of a sorted set is given: the member and its score.
pub type ScoreVisitor<'v> = dyn FnMut(&[u8], f64) -> Flow + 'v;
/// What a visit of a list is given: the index and the element.
pub type ElementVisitor<'v> = dyn FnMut(u64, &[u8]) -> Flow + 'v;
/// What a visit of a stream is given: the name of a record, the record.
pub type RecordVisitor<'v> = dyn FnMut(&[u8], &[u8]) -> Flow + 'v;

/// Reading.
pub trait Keyspace {
    /// The time that decides expiry, Unix milliseconds.
    fn now_ms(&self) -> u64;
    /// How many milliseconds that time is ahead of the wall clocks.
    fn clock_offset(&self) -> Outcome<i64> {
        stored_clock_offset(self)
    }

    /// Selects a database: what follows is about its keys.
    fn select(&self, database: u8);
    /// The one that is selected.
    fn selected(&self) -> u8;
    /// The databases that have keys, in the order of their numbers.
    fn database_sizes(&self) -> Outcome<Vec<DatabaseSize>>;
    /// Visits the keys of all databases, in the storage's own order, whichever is selected. The visitor may select.
    fn visit_content(&self, visit: &mut ContentVisitor<'_>) -> Outcome<()>;

    /// The meta of a key; none if it is missing or expired.
    fn meta(&self, key: &[u8]) -> Outcome<Option<Meta>>;
    /// What an existing key with this meta counts for in the live data, bytes.
    fn footprint(&self, key: &[u8], meta: &Meta) -> Outcome<u64> {
        Ok(key.len() as u64 + meta.len)
    }
    /// Says that a command goes through so many bytes beside those that it reads and writes here. Counted where that
    /// is limited: in scripts.
    fn count_work(&self, _bytes: u64) {}
    /// The cluster version of the log entry or script that is running; `u16::MAX` outside the log. A command must give
    /// the result that it gave at that version.
    fn cluster_version(&self) -> u16;
    /// The cluster version whose prices the primitives are counted at; none where they are not counted. A command must
    /// ask for what it asked for at that version, or old scripts would stop at another point.
    fn metered_version(&self) -> Option<u16> {
        None
    }
    /// Asks for all content of a key at once, before a command that reads all of it and writes meanwhile. A storage
    /// that holds its content needs no asking.
    fn fetch_all(&self, _key: &[u8]) -> Outcome<()> {
        Ok(())
    }
    /// Whether data is being adopted ([`adoption`](crate::command::adoption)): then nothing is for clients yet. Asked
    /// before every command.
    fn is_loading(&self) -> Outcome<bool>;
    /// Whether the content is a copy of another server's. Asked before every command. It is [`Following::No`] during a
    /// [`Replay`].
    fn following(&self) -> Outcome<Following>;
    /// How many keys there are, expired ones that are not yet removed included.
    fn key_count(&self) -> Outcome<u64>;
    /// How many keys have a deadline.
    fn deadline_count(&self) -> Outcome<u64> {
        let sizes = self.database_sizes()?;
        let own = sizes.into_iter().find(|size| size.database == self.selected());
        Ok(own.map_or(0, |size| size.deadlines))
    }
    /// Visits all keys from `from` on in hash order.
    fn visit_keys(&self, from: Point, visit: &mut KeyVisitor<'_>) -> Outcome<()>;
    /// Up to `limit` keys of all databases whose deadline, or that of one of their fields, is at or before `now_ms`.
    /// Only such keys, and none while another server is followed: it decides what expires.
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
    /// What is known of a field; none if it is missing or expired.
    fn hash_meta(&self, key: &[u8], field: &[u8]) -> Outcome<Option<FieldMeta>>;
    /// Whether a field is there, whatever its value is.
    fn hash_has(&self, key: &[u8], field: &[u8]) -> Outcome<bool> {
        self.hash_meta(key, field).map(|meta| meta.is_some())
    }
    /// How many fields there are. Costs the number of those that have expired and are not yet removed.
    fn hash_len(&self, key: &[u8]) -> Outcome<u64>;
    /// Visits the fields from `from` on in hash order.
    fn hash_visit(&self, key: &[u8], from: Point, visit: &mut FieldVisitor<'_>) -> Outcome<()> {
        self.hash_visit_metas(key, from, &mut |point, field, value, _| visit(point, field, value))
    }
    /// The same, and says what is known of each.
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
    /// Whether the next two primitives are cheaper than a walk of this sorted set. No reply may depend on it.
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

/// Reading and writing.
pub trait KeyspaceMut: Keyspace {
    /// Says which revision changes give from here on; 0 for none.
    fn set_revision(&mut self, revision: u64);
    /// Says in which order the hashes and sets start that are created from here on; [`Order::Hash`] at first.
    fn set_order(&mut self, _order: Order) {}
    /// Sets what [`Keyspace::cluster_version`] returns.
    fn set_cluster_version(&mut self, version: u16);
    /// Whether changes give a revision.
    fn keeps_revisions(&self) -> bool;

    /// What others wait to hear of, of what was done so far.
    fn gathered(&mut self) -> &mut Gathered;
    /// Says what has happened to a key of the selected database, for who has asked for notifications.
    fn notify(&mut self, class: Class, name: &'static str, key: &[u8]) {
        let database = self.selected();
        self.gathered().notified(class, name, database, key);
    }
    /// The same if the present command has changed the key; and if nothing is left of it, that it is gone. Only for
    /// the key that was changed last.
    fn notify_of_change(&mut self, class: Class, name: &'static str, key: &[u8]) {
        let database = self.selected();
        self.gathered().notified_of_change(class, name, database, key);
    }

    /// Publishes a message with the run, on every node; `sharded`: as `SPUBLISH` does.
    fn publish(&mut self, channel: &[u8], message: &[u8], sharded: bool) {
        self.gathered().published(channel, message, sharded);
    }

    /// If the storage has executed this very call ahead of its turn, and the result still holds: applies its effects and
    /// returns its reply.
    fn adopt_speculated(&mut self, _args: &[&[u8]]) -> Outcome<Option<Reply>> {
        Ok(None)
    }

    /// Tells a storage that caches [`Keyspace::following`] that the stored value has changed. Never after a mark.
    fn note_following(&mut self, following: Following);
    /// Begins or ends running the commands of the server that is followed.
    fn set_replay(&mut self, replay: Option<Replay>);

    /// Marks the content as it is now. One mark at a time: it lasts until [`Self::keep`] or [`Self::undo`].
    fn mark(&mut self);
    /// What was done since the mark stays.
    fn keep(&mut self);
    /// Everything is again as it was at the mark.
    fn undo(&mut self);

    /// Removes a key. Answers whether it was there. O(1) for the caller, whatever the size.
    fn remove(&mut self, key: &[u8]) -> Outcome<bool>;
    /// Removes a key if it is there and its deadline, or that of all its fields, is at or before
    /// [`Keyspace::now_ms`].
    fn reap(&mut self, key: &[u8]) -> Outcome<bool>;
    /// Sets or clears the deadline of an existing key.
    fn set_deadline(&mut self, key: &[u8], deadline: Option<u64>) -> Outcome<()>;
    /// Gives the value and the deadline of the existing key `from` to `to`, whose own are lost. O(1).
    fn rename(&mut self, from: &[u8], to: &[u8]) -> Outcome<()>;
    /// Gives the value and the deadline of an existing key to the same key of another database, whose own are lost.
    /// O(1).
    fn move_to(&mut self, key: &[u8], database: u8) -> Outcome<()>;
    /// Copies the value and the deadline of an existing key to another key of a database, whose own are lost, if the
    /// storage has a faster way than element by element. Returns whether it has.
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

    /// Sets a field, which has no deadline then. Answers whether it is new.
    fn hash_put(&mut self, key: &[u8], field: &[u8], value: &[u8]) -> Outcome<bool>;
    /// Sets a field, whose deadline stays. Answers whether it is new.
    fn hash_write(&mut self, key: &[u8], field: &[u8], value: &[u8]) -> Outcome<bool>;
    /// Sets or clears the deadline of an existing field.
    fn hash_set_deadline(&mut self, key: &[u8], field: &[u8], deadline: Option<u64>) -> Outcome<()>;
    /// Removes up to `limit` fields whose deadline is at or before [`Keyspace::now_ms`], of a hash that has others.
    /// Answers how many.
    fn hash_reap(&mut self, key: &[u8], limit: u64) -> Outcome<u64>;
    /// Removes a field. Answers whether it was there.
    fn hash_remove(&mut self, key: &[u8], field: &[u8]) -> Outcome<bool>;

    /// Adds a member. Answers whether it is new.
    fn set_put(&mut self, key: &[u8], member: &[u8]) -> Outcome<bool>;
    /// Removes a member. Answers whether it was there.
    fn set_remove(&mut self, key: &[u8], member: &[u8]) -> Outcome<bool>;

    /// Sets the score of a member (not NaN; -0.0 becomes 0.0). Answers the score it had.
    fn zset_put(&mut self, key: &[u8], member: &[u8], score: f64) -> Outcome<Option<f64>>;
    /// Removes a member. Answers the score it had.
    fn zset_remove(&mut self, key: &[u8], member: &[u8]) -> Outcome<Option<f64>>;

    /// Adds an element at an end.
    fn list_push(&mut self, key: &[u8], end: End, element: &[u8]) -> Outcome<()>;
    /// Takes an element from an end.
    fn list_pop(&mut self, key: &[u8], end: End) -> Outcome<Option<Bytes>>;
    /// Replaces the element at an index that exists.
    fn list_set(&mut self, key: &[u8], index: u64, element: &[u8]) -> Outcome<()>;
    /// Inserts an element before the index (at most the length). Costs the distance to the nearer end.
    fn list_insert(&mut self, key: &[u8], index: u64, element: &[u8]) -> Outcome<()>;
    /// Removes the elements at the given indices, ascending and distinct.
    fn list_remove(&mut self, key: &[u8], indices: &[u64]) -> Outcome<()>;
    /// Keeps the elements `start..end` only; `start >= end` removes the key.
    fn list_trim(&mut self, key: &[u8], start: u64, end: u64) -> Outcome<()>;

    /// Says that a stream has changed, and how many entries it has now. Makes it if the key is missing: before its first
    /// record.
    fn stream_save(&mut self, key: &[u8], len: u64) -> Outcome<()> {
        self.records_save(key, Kind::Stream, len)
    }
    /// The same for any type that [has records](Kind::has_records).
    fn records_save(&mut self, key: &[u8], kind: Kind, len: u64) -> Outcome<()>;
    /// Sets a record of a stream that is there.
    fn stream_put(&mut self, key: &[u8], name: &[u8], record: &[u8]) -> Outcome<()>;
    /// The same for a name that the stream does not have, which spares a look-up.
    fn stream_insert(&mut self, key: &[u8], name: &[u8], record: &[u8]) -> Outcome<()> {
        self.stream_put(key, name, record)
    }
    /// Removes a record of a stream, if there is one.
    fn stream_remove(&mut self, key: &[u8], name: &[u8]) -> Outcome<()>;
    /// Removes the records of a stream whose names are in `from..to`. `count` is about how many there are, or were: a
    /// storage may remove few otherwise than many.
    fn stream_remove_range(&mut self, key: &[u8], from: &[u8], to: &[u8], count: u64) -> Outcome<()>;
}

/// Looks up [`Keyspace::clock_offset`].
pub(crate) fn stored_clock_offset(keyspace: &(impl Keyspace + ?Sized)) -> Outcome<i64> {
    let selected = keyspace.selected();
    keyspace.select(SHARED_STATE);
    let offset = keyspace.zset_score(CLOCK_OFFSET, b"");
    keyspace.select(selected);
    Ok(offset?.unwrap_or_default() as i64)
}

/// Collects the results of independent reads, making all of them before answering the first that stopped, so
/// that a remote keyspace learns all needs at once.
pub fn gather<T>(reads: impl IntoIterator<Item = Outcome<T>>) -> Outcome<Vec<T>> {
    let mut stopped = None;
    let mut values = Vec::new();
    for read in reads {
        match read {
            Ok(value) => values.push(value),
            Err(stop) => stopped = Some(stopped.unwrap_or(stop)),
        }
    }
    stopped.map_or(Ok(values), Err)
}
