//! Transfers content between a keyspace and a snapshot stream or digest.
//!
//! Expired keys that have not been removed yet are part of the content, because only log entries remove keys. So these
//! functions require the keyspace's clock to be 0, when nothing has expired. Any other clock is an error, since it
//! would silently drop data.

use std::io::Read;

use super::{ContentSink, Digest, DigestBuilder, Item, KeyHead, SnapshotReader, Trailer, malformed};
use crate::error::{Outcome, Stop, StorageError};
use crate::keyspace::{
    Direction, End, Flow, Keyspace, KeyspaceMut, Kind, Meta, Order, STREAM_END, ScoreStart, is_stream_entry,
};
use crate::shard::{Bug, Ownership};

/// Strings are read in chunks of this many bytes.
const CHUNK_BYTES: u64 = 1 << 20;

/// Feeds the content of all databases to a sink in a single pass. The keyspace's clock must be 0.
pub fn walk(keyspace: &dyn Keyspace, sink: &mut dyn ContentSink) -> Result<(), StorageError> {
    check_clock(keyspace)?;
    let selected = keyspace.selected();
    let (mut failed, mut current) = (Ok(()), 0);
    let visited = keyspace.visit_content(&mut |database, key, meta| {
        if Bug::SnapshotWithoutRecord.is_planted() && Ownership::is_key(database, key) {
            return Flow::Continue(());
        }
        keyspace.select(database);
        let begun = if database == current { Ok(()) } else { sink.put(Item::Database(database)) };
        current = database;
        step(&mut failed, begun.and_then(|()| walk_key(keyspace, key, meta, sink)))
    });
    keyspace.select(selected);
    visited?;
    failed
}

/// The digest of all content of a keyspace, whose clock must be 0.
pub fn digest_keyspace(keyspace: &dyn Keyspace) -> Result<Digest, StorageError> {
    let mut builder = DigestBuilder::default();
    walk(keyspace, &mut builder)?;
    Ok(builder.digest())
}

/// Feeds one key of the selected database to a sink.
pub fn walk_key(
    keyspace: &dyn Keyspace,
    key: &[u8],
    meta: &Meta,
    sink: &mut dyn ContentSink,
) -> Result<(), StorageError> {
    let Meta { kind, deadline, revision, .. } = *meta;
    sink.begin_key(&KeyHead { kind, deadline, revision }, key)?;
    let len = match meta.kind {
        Kind::String => walk_string(keyspace, key, meta.len, sink)?,
        _ => walk_collection(keyspace, key, meta.kind, sink)?,
    };
    if len != meta.len {
        return Err(StorageError::Corrupt(format!(
            "the {} at key '{}' should have {} elements and has {len}",
            meta.kind.name(),
            key.escape_ascii(),
            meta.len
        )));
    }
    sink.end_key()
}

/// Feeds a string to the sink and returns its length.
fn walk_string(
    keyspace: &dyn Keyspace,
    key: &[u8],
    len: u64,
    sink: &mut dyn ContentSink,
) -> Result<u64, StorageError> {
    let mut at = 0;
    while at < len {
        let piece = keyspace.string_range(key, at, CHUNK_BYTES)?;
        if piece.is_empty() {
            break;
        }
        sink.string_chunk(&piece)?;
        at += piece.len() as u64;
    }
    Ok(at)
}

/// Feeds a collection to the sink and returns its number of elements.
fn walk_collection(
    keyspace: &dyn Keyspace,
    key: &[u8],
    kind: Kind,
    sink: &mut dyn ContentSink,
) -> Result<u64, StorageError> {
    let order = if matches!(kind, Kind::Hash | Kind::Set) { keyspace.order(key)? } else { Order::Hash };
    if order != Order::Hash {
        sink.put(Item::Order(order))?;
    }
    let (mut count, mut failed) = (0, Ok(()));
    let mut note = |result| {
        count += 1;
        step(&mut failed, result)
    };
    match kind {
        Kind::Hash => keyspace.hash_visit_all(key, &mut |field, value, meta| {
            note(match meta.deadline {
                None => sink.put(Item::Field(field, value)),
                Some(deadline) => sink.put(Item::TimedField(field, value, deadline)),
            })
        }),
        Kind::Set => keyspace.set_visit_all(key, &mut |member| note(sink.put(Item::Member(member)))),
        Kind::SortedSet => {
            // By score, so that loading fills one page after the other.
            let mut visit = |member: &[u8], score| note(sink.put(Item::Scored(member, score)));
            keyspace.zset_visit_by_score(key, ScoreStart::Edge, Direction::Forward, &mut visit)
        }
        Kind::List => keyspace
            .list_visit(key, 0, Direction::Forward, &mut |_, element| note(sink.put(Item::Element(element)))),
        Kind::Stream | Kind::Json | Kind::VectorSet | Kind::RedisBloom | Kind::ValkeyBloom => {
            let mut entries = 0;
            let mut visit = |name: &[u8], record: &[u8]| {
                entries += u64::from(is_stream_entry(name));
                note(sink.put(Item::Record(name, record)))
            };
            let visited = keyspace.stream_visit(key, &[], STREAM_END, Direction::Forward, &mut visit);
            count = entries;
            visited
        }
        Kind::String => Ok(()),
    }?;
    failed.map(|()| count)
}

/// Stops an iteration at the first error and stores it in `failed`.
pub(super) fn step(failed: &mut Result<(), StorageError>, result: Result<(), StorageError>) -> Flow {
    let Err(error) = result else { return Flow::Continue(()) };
    *failed = Err(error);
    Flow::Break(())
}

/// Loads a snapshot into an empty keyspace whose clock is 0. An error leaves partial content, so load into a spare
/// keyspace and then switch to it.
pub fn load_into(
    keyspace: &mut dyn KeyspaceMut,
    reader: &mut SnapshotReader<impl Read>,
) -> Result<Trailer, StorageError> {
    check_clock(keyspace)?;
    let mut load = Load {
        keyspace,
        key: Vec::new(),
        kind: Kind::String,
        deadline: None,
        written: 0,
        last_name: Vec::new(),
    };
    loop {
        match reader.next_item()? {
            Item::End(trailer) => {
                load.keyspace.select(0);
                return Ok(trailer);
            }
            item => load.put(item)?,
        }
    }
}

/// The key that is being loaded.
struct Load<'a> {
    keyspace: &'a mut dyn KeyspaceMut,
    key: Vec<u8>,
    kind: Kind,
    deadline: Option<u64>,
    /// Bytes of a string, entries of a stream.
    written: u64,
    /// The name of the stream's previous record.
    last_name: Vec<u8>,
}

impl Load<'_> {
    fn put(&mut self, item: Item<'_>) -> Outcome<()> {
        let new = match item {
            Item::Database(database) => {
                self.keyspace.select(database);
                true
            }
            Item::Key { head: KeyHead { kind, deadline, revision }, key } => {
                let new = self.keyspace.meta(key)?.is_none();
                self.keyspace.set_revision(revision);
                self.keyspace.set_order(Order::Hash);
                self.key.clear();
                self.key.extend_from_slice(key);
                (self.kind, self.deadline, self.written) = (kind, deadline, 0);
                self.last_name.clear();
                new
            }
            Item::Order(order) => {
                self.keyspace.set_order(order);
                true
            }
            Item::Chunk(piece) => self.put_piece(piece)?,
            Item::Element(element) => {
                self.keyspace.list_push(&self.key, End::Tail, element)?;
                true
            }
            Item::Member(member) => self.keyspace.set_put(&self.key, member)?,
            Item::Scored(member, score) => self.keyspace.zset_put(&self.key, member, score)?.is_none(),
            Item::Field(field, value) => self.keyspace.hash_put(&self.key, field, value)?,
            Item::TimedField(field, value, deadline) => {
                let new = self.keyspace.hash_put(&self.key, field, value)?;
                self.keyspace.hash_set_deadline(&self.key, field, Some(deadline))?;
                new
            }
            Item::Record(name, record) => self.put_record(name, record)?,
            Item::EndKey => self.end()?,
            Item::End(_) => true,
        };
        if new { Ok(()) } else { Err(Stop::Storage(malformed("the same key, field or member twice"))) }
    }

    fn put_piece(&mut self, piece: &[u8]) -> Outcome<bool> {
        if self.written == 0 {
            self.keyspace.string_put(&self.key, piece, self.deadline)?;
        } else {
            self.keyspace.string_write(&self.key, self.written, piece)?;
        }
        self.written += piece.len() as u64;
        Ok(true)
    }

    fn put_record(&mut self, name: &[u8], record: &[u8]) -> Outcome<bool> {
        if self.last_name.is_empty() {
            self.keyspace.records_save(&self.key, self.kind, 0)?;
        }
        // Names ascend, and none is empty.
        let is_new = name > &self.last_name[..];
        self.last_name.clear();
        self.last_name.extend_from_slice(name);
        self.written += u64::from(is_stream_entry(name));
        self.keyspace.stream_put(&self.key, name, record)?;
        Ok(is_new)
    }

    fn end(&mut self) -> Outcome<bool> {
        if self.kind.has_records() {
            self.keyspace.records_save(&self.key, self.kind, self.written)?;
        }
        if self.kind != Kind::String {
            if self.deadline.is_some() {
                self.keyspace.set_deadline(&self.key, self.deadline)?;
            }
        } else if self.written == 0 {
            self.keyspace.string_put(&self.key, b"", self.deadline)?;
        }
        Ok(true)
    }
}

pub(super) fn check_clock(keyspace: &(impl Keyspace + ?Sized)) -> Result<(), StorageError> {
    match keyspace.now_ms() {
        0 => Ok(()),
        now_ms => Err(StorageError::Engine {
            what: "transfer content",
            reason: format!("the clock is at {now_ms} instead of 0, so expired keys would be lost"),
        }),
    }
}
