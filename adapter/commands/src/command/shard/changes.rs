//! Write primitives as bytes. Both the tail and the copy of a key have this form, so the target applies only one.
//!
//! A primitive has the same effect on every storage, given the same content, clock, revision and initial order. The
//! bytes are a sequence of postcard items, and are stored: the order of the variants is fixed.

use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{End, KeyspaceMut, Kind, Order};
use serde::{Deserialize, Serialize, Serializer};

use super::shift::Shift;

pub(super) const MALFORMED: Stop = Stop::text("ERR malformed changes of a move");

/// A byte string that is encoded as a whole.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(transparent)]
pub(super) struct Blob<'a>(pub(super) &'a [u8]);

impl Serialize for Blob<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

/// What a primitive depends on besides its arguments and the content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stamp {
    /// The source's log time, or 0 if nothing may expire.
    pub(super) now_ms: u64,
    pub(super) revision: u64,
    pub(super) order: Order,
}

/// A method of [`KeyspaceMut`], with its arguments other than the key.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(bound(deserialize = "'de: 'a"))]
pub(super) enum Write<'a> {
    /// The key has changed in a way that is not recorded, and must be copied again.
    Stale,
    Remove,
    Reap,
    SetDeadline(Option<u64>),
    Rename(Blob<'a>),
    MoveTo(u8),
    StringPut(Blob<'a>, Option<u64>),
    StringPatch(u64, Blob<'a>),
    HashPut(Blob<'a>, Blob<'a>),
    HashUpdate(Blob<'a>, Blob<'a>),
    HashSetDeadline(Blob<'a>, Option<u64>),
    HashReap(u64),
    HashRemove(Blob<'a>),
    SetPut(Blob<'a>),
    SetRemove(Blob<'a>),
    ZsetPut(Blob<'a>, f64),
    ZsetRemove(Blob<'a>),
    ListPush(End, Blob<'a>),
    ListPop(End),
    ListSet(u64, Blob<'a>),
    ListInsert(u64, Blob<'a>),
    ListRemove(Vec<u64>),
    ListTrim(u64, u64),
    RecordsSave(Kind, u64),
    RecordPut(Blob<'a>, Blob<'a>),
    RecordRemove(Blob<'a>),
    RecordRemoveRange(Blob<'a>, Blob<'a>, u64),
}

/// A stamp and a key hold until the next one.
#[derive(Serialize, Deserialize)]
#[serde(bound(deserialize = "'de: 'a"))]
enum Item<'a> {
    Stamp(Stamp),
    Key(u8, Blob<'a>),
    Write(Write<'a>),
}

/// One write to a key.
#[derive(Clone, Debug)]
pub(super) struct Change<'a> {
    pub(super) stamp: Stamp,
    pub(super) database: u8,
    pub(super) key: &'a [u8],
    pub(super) write: Write<'a>,
}

impl<'a> Change<'a> {
    /// The other key that it changes, and that key's database.
    pub(super) fn destination(&self) -> Option<(u8, &'a [u8])> {
        match self.write {
            Write::Rename(Blob(to)) => Some((self.database, to)),
            Write::MoveTo(database) => Some((database, self.key)),
            _ => None,
        }
    }

    /// The keys that it changes.
    pub(super) fn keys(&self) -> impl Iterator<Item = (u8, &'a [u8])> + use<'a> {
        std::iter::once((self.database, self.key)).chain(self.destination())
    }

    /// The size of the encoded write.
    pub(super) fn bytes(&self) -> usize {
        postcard::serialized_size(&self.write).unwrap_or(usize::MAX)
    }

    /// Calls the primitive. The caller has set the stamp.
    pub(super) fn apply(&self, keyspace: &mut dyn KeyspaceMut, shift: Shift) -> Outcome<()> {
        let key = self.key;
        keyspace.select(self.database);
        match self.write {
            Write::Stale => Err(MALFORMED),
            Write::Remove => keyspace.remove(key).map(drop),
            Write::Reap => keyspace.reap(key).map(drop),
            Write::SetDeadline(deadline) => keyspace.set_deadline(key, shift.deadline(deadline)),
            Write::Rename(to) => keyspace.rename(key, to.0),
            Write::MoveTo(database) => keyspace.move_to(key, database),
            Write::StringPut(value, deadline) => keyspace.string_put(key, value.0, shift.deadline(deadline)),
            Write::StringPatch(offset, bytes) => keyspace.string_write(key, offset, bytes.0),
            Write::HashPut(field, value) => keyspace.hash_put(key, field.0, value.0).map(drop),
            Write::HashUpdate(field, value) => keyspace.hash_write(key, field.0, value.0).map(drop),
            Write::HashSetDeadline(field, deadline) => {
                keyspace.hash_set_deadline(key, field.0, shift.deadline(deadline))
            }
            Write::HashReap(limit) => keyspace.hash_reap(key, limit).map(drop),
            Write::HashRemove(field) => keyspace.hash_remove(key, field.0).map(drop),
            Write::SetPut(member) => keyspace.set_put(key, member.0).map(drop),
            Write::SetRemove(member) => keyspace.set_remove(key, member.0).map(drop),
            Write::ZsetPut(member, score) => keyspace.zset_put(key, member.0, score).map(drop),
            Write::ZsetRemove(member) => keyspace.zset_remove(key, member.0).map(drop),
            Write::ListPush(end, element) => keyspace.list_push(key, end, element.0),
            Write::ListPop(end) => keyspace.list_pop(key, end).map(drop),
            Write::ListSet(index, element) => keyspace.list_set(key, index, element.0),
            Write::ListInsert(index, element) => keyspace.list_insert(key, index, element.0),
            Write::ListRemove(ref indices) => keyspace.list_remove(key, indices),
            Write::ListTrim(start, end) => keyspace.list_trim(key, start, end),
            Write::RecordsSave(kind, len) => keyspace.records_save(key, kind, len),
            Write::RecordPut(Blob(name), Blob(record)) => {
                if shift.0 != 0 && keyspace.meta(key)?.is_some_and(|meta| meta.kind == Kind::Stream) {
                    keyspace.stream_put(key, name, &shift.stream_record(name, record)?)
                } else {
                    keyspace.stream_put(key, name, record)
                }
            }
            Write::RecordRemove(name) => keyspace.stream_remove(key, name.0),
            Write::RecordRemoveRange(from, to, count) => {
                keyspace.stream_remove_range(key, from.0, to.0, count)
            }
        }
    }
}

/// Encoded changes.
#[derive(Default)]
pub(super) struct Changes {
    bytes: Vec<u8>,
    end: Mark,
}

/// The end of [`Changes`] at some time, with what holds there.
#[derive(Clone, Copy, Default)]
pub(super) struct Mark {
    pub(super) len: usize,
    stamp: Option<Stamp>,
    /// The key's database, and where its name begins and ends.
    key: Option<(u8, usize, usize)>,
}

impl Changes {
    pub(super) fn push(&mut self, Change { stamp, database, key, write }: Change<'_>) {
        if self.end.stamp.replace(stamp) != Some(stamp) {
            self.put(&Item::Stamp(stamp));
        }
        if !self.end.key.is_some_and(|(of, start, end)| of == database && self.bytes[start..end] == *key) {
            self.put(&Item::Key(database, Blob(key)));
            self.end.key = Some((database, self.end.len - key.len(), self.end.len));
        }
        self.put(&Item::Write(write));
    }

    fn put(&mut self, item: &Item<'_>) {
        // Writing plain data to a vector cannot fail.
        self.bytes =
            postcard::serialize_with_flavor(item, std::mem::take(&mut self.bytes)).unwrap_or_default();
        self.end.len = self.bytes.len();
    }

    pub(super) fn end(&self) -> Mark {
        self.end
    }

    /// Drops the later changes. The bytes that follow are the same as if there had been none.
    pub(super) fn truncate(&mut self, end: Mark) {
        self.bytes.truncate(end.len);
        self.end = end;
    }

    pub(super) fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }
}

/// Passes each of the encoded changes to `visit`.
pub(super) fn decode<'a>(
    mut bytes: &'a [u8],
    mut visit: impl FnMut(Change<'a>) -> Outcome<()>,
) -> Outcome<()> {
    let (mut stamp, mut key) = (None, None);
    while !bytes.is_empty() {
        let (item, rest) = postcard::take_from_bytes::<Item<'a>>(bytes).map_err(|_| MALFORMED)?;
        bytes = rest;
        match item {
            Item::Stamp(next) => stamp = Some(next),
            Item::Key(database, Blob(name)) => key = Some((database, name)),
            Item::Write(write) => {
                let (stamp, (database, key)) = stamp.zip(key).ok_or(MALFORMED)?;
                visit(Change { stamp, database, key, write })?;
            }
        }
    }
    Ok(())
}
