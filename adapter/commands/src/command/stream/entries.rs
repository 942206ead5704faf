//! Reading, appending, deleting and trimming stream entries.

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, Flow, Keyspace, KeyspaceMut};
use adapter_api::usage::Charge;
use bytes::Bytes;

use super::Id;
use super::records::{Head, corrupt, entry_name, id_of, pack_fields, successor, unpack_fields};
use crate::command::legacy;
use crate::command::meter;

/// An entry: its id, and its record.
pub(in crate::command) type Entry = (Id, Bytes);

/// Which entries are read.
#[derive(Clone, Copy, Debug)]
pub(in crate::command) struct Range {
    /// The inclusive lower bound.
    pub(in crate::command) from: Id,
    /// The inclusive upper bound.
    pub(in crate::command) to: Id,
    pub(in crate::command) direction: Direction,
    /// The maximum number of entries.
    pub(in crate::command) count: u64,
    /// Reading stops after the entry that brings the total size to this many bytes.
    pub(in crate::command) bytes: usize,
}

impl Range {
    /// All entries, from the first on.
    pub(in crate::command) const ALL: Self = Self {
        from: Id::MIN,
        to: Id::MAX,
        direction: Direction::Forward,
        count: u64::MAX,
        bytes: usize::MAX,
    };
}

/// Visits the entries of a range. Starts no earlier than the first live entry, to avoid the tombstones of trimmed ones.
fn visit(
    keyspace: &dyn Keyspace,
    key: &[u8],
    head: &Head,
    range: &Range,
    each: &mut dyn FnMut(Id, &[u8]) -> Flow,
) -> Outcome<()> {
    let (from, to) = (range.from.max(head.first), range.to.min(head.last));
    if head.len == 0 || from > to {
        return Ok(());
    }
    let (from, to) = (entry_name(from), successor(entry_name(to)));
    let mut failed = Ok(());
    keyspace.stream_visit(key, &from, &to, range.direction, &mut |name, record| match id_of(name) {
        Ok(id) => {
            // A visitor charges what it keeps.
            meter::release(keyspace, name.len());
            meter::release(keyspace, record.len());
            each(id, record)
        }
        Err(stop) => {
            failed = Err(stop);
            Flow::Break(())
        }
    })?;
    failed
}

/// The entries of a range.
pub(in crate::command) fn read(
    keyspace: &dyn Keyspace,
    key: &[u8],
    head: &Head,
    range: Range,
) -> Outcome<Vec<Entry>> {
    let (mut entries, mut bytes) = (Vec::new(), 0_usize);
    if range.count == 0 {
        return Ok(entries);
    }
    visit(keyspace, key, head, &range, &mut |id, record| {
        meter::hold(keyspace, record.len());
        entries.push((id, Bytes::copy_from_slice(record)));
        bytes = bytes.saturating_add(record.len());
        if entries.len() as u64 >= range.count || bytes >= range.bytes {
            Flow::Break(())
        } else {
            Flow::Continue(())
        }
    })?;
    Ok(entries)
}

/// The first id of a range, in the range's direction.
fn first_id(keyspace: &dyn Keyspace, key: &[u8], head: &Head, range: &Range) -> Outcome<Option<Id>> {
    nth_id(keyspace, key, head, range, 0)
}

/// The id that follows the first `skipped` entries of a range.
fn nth_id(
    keyspace: &dyn Keyspace,
    key: &[u8],
    head: &Head,
    range: &Range,
    skipped: u64,
) -> Outcome<Option<Id>> {
    let (mut found, mut left) = (None, skipped);
    visit(keyspace, key, head, range, &mut |id, _| {
        if left == 0 {
            found = Some(id);
            return Flow::Break(());
        }
        left -= 1;
        Flow::Continue(())
    })?;
    Ok(found)
}

/// Counts the entries of a range, ignoring `range.bytes`.
pub(super) fn count(keyspace: &dyn Keyspace, key: &[u8], head: &Head, range: &Range) -> Outcome<u64> {
    let mut count = 0;
    visit(keyspace, key, head, range, &mut |_, _| {
        count += 1;
        if count < range.count { Flow::Continue(()) } else { Flow::Break(()) }
    })?;
    Ok(count)
}

/// The ids of a range, ignoring `range.bytes`.
pub(super) fn ids(keyspace: &dyn Keyspace, key: &[u8], head: &Head, range: &Range) -> Outcome<Vec<Id>> {
    let mut ids = Vec::new();
    visit(keyspace, key, head, range, &mut |id, _| {
        meter::hold(keyspace, 0);
        ids.push(id);
        if (ids.len() as u64) < range.count { Flow::Continue(()) } else { Flow::Break(()) }
    })?;
    Ok(ids)
}

/// The id of the last entry.
pub(super) fn last_id(keyspace: &dyn Keyspace, key: &[u8], head: &Head) -> Outcome<Option<Id>> {
    first_id(keyspace, key, head, &Range { direction: Direction::Backward, ..Range::ALL })
}

/// The record of an entry.
pub(in crate::command) fn find(keyspace: &dyn Keyspace, key: &[u8], id: Id) -> Outcome<Option<Bytes>> {
    keyspace.stream_get(key, &entry_name(id))
}

/// The records of entries with ascending ids. Stops after the record that brings their size to `max_bytes`.
pub(super) fn find_many(
    keyspace: &dyn Keyspace,
    key: &[u8],
    ids: impl Iterator<Item = Id>,
    max_bytes: usize,
) -> Outcome<Vec<Option<Bytes>>> {
    let names: Vec<_> = ids.map(entry_name).collect();
    keyspace.stream_get_many(key, &names.iter().map(|name| &name[..]).collect::<Vec<_>>(), max_bytes)
}

/// Formats an entry for a reply.
pub(super) fn reply(keyspace: &dyn Keyspace, (id, record): &Entry) -> Outcome<Reply> {
    Ok(Reply::Array(vec![Reply::Bulk(id.text()), fields_reply(keyspace, record)?]))
}

/// Formats the fields and values of an entry. Short ones take far more memory here than in the record.
pub(super) fn fields_reply(keyspace: &dyn Keyspace, record: &Bytes) -> Outcome<Reply> {
    let fields = unpack_fields(record)?;
    keyspace.charge(Charge::Hold((3 + fields.len() as u64) * meter::VALUE_OVERHEAD / 2))?;
    Ok(Reply::bulks(fields))
}

/// Formats entries as an array reply.
pub(super) fn replies(keyspace: &dyn Keyspace, entries: &[Entry]) -> Outcome<Reply> {
    entries.iter().map(|entry| reply(keyspace, entry)).collect::<Outcome<_>>().map(Reply::Array)
}

/// Appends an entry, whose id must exceed the last generated id. The head is not saved.
pub(in crate::command) fn append(
    keyspace: &mut dyn KeyspaceMut,
    key: &[u8],
    head: &mut Head,
    id: Id,
    fields: &[&[u8]],
) -> Outcome<()> {
    debug_assert!(id > head.last, "ids must ascend");
    head.len += 1;
    head.added = head.added.saturating_add(1);
    head.last = id;
    if head.len == 1 {
        head.first = id;
    }
    keyspace.stream_insert(key, &entry_name(id), &pack_fields(fields))
}

/// Stores an entry without updating the head.
pub(in crate::command) fn put(
    keyspace: &mut dyn KeyspaceMut,
    key: &[u8],
    id: Id,
    fields: &[&[u8]],
) -> Outcome<()> {
    keyspace.stream_put(key, &entry_name(id), &pack_fields(fields))
}

/// Deletes an entry and returns whether it existed. `head.first` may be stale until [`find_first`] is called.
pub(super) fn delete(keyspace: &mut dyn KeyspaceMut, key: &[u8], head: &mut Head, id: Id) -> Outcome<bool> {
    if find(keyspace, key, id)?.is_none() {
        return Ok(false);
    }
    remove(keyspace, key, head, id)?;
    head.max_deleted = head.max_deleted.max(id);
    Ok(true)
}

/// Removes an entry that exists, as trimming does: it does not count as deleted.
pub(super) fn remove(keyspace: &mut dyn KeyspaceMut, key: &[u8], head: &mut Head, id: Id) -> Outcome<()> {
    head.len = head.len.checked_sub(1).ok_or_else(corrupt)?;
    keyspace.stream_remove(key, &entry_name(id))
}

/// Finds the first entry again after some were removed.
pub(super) fn find_first(keyspace: &dyn Keyspace, key: &[u8], head: &mut Head) -> Outcome<()> {
    head.first = first_id(keyspace, key, head, &Range::ALL)?.unwrap_or_default();
    Ok(())
}

/// The trimming options of XADD and XTRIM.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Trim {
    pub(super) to: TrimStrategy,
    /// The `LIMIT` of approximate (`~`) trimming, which removes whole nodes, or all entries. 0 is no limit.
    pub(super) roughly: Option<u64>,
    /// The size of the values of the entry that was just added.
    pub(super) added_bytes: Option<u64>,
}

/// The entries that trimming keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TrimStrategy {
    /// `MAXLEN`: the last N entries.
    Last(u64),
    /// `MINID`: the entries from this id on.
    From(Id),
}

/// The granularity of approximate trimming: Redis's default `stream-node-max-entries`.
pub(super) const NODE_ENTRIES: u64 = 100;
/// Redis's default `stream-node-max-bytes`.
pub(super) const NODE_BYTES: u64 = 4096;

impl Trim {
    /// The most entries that one call removes.
    pub(super) fn limit(&self) -> u64 {
        self.roughly.filter(|limit| *limit > 0).unwrap_or(u64::MAX)
    }

    /// Trims the stream and returns the number of removed entries. The head is not saved.
    pub(super) fn run(&self, keyspace: &mut dyn KeyspaceMut, key: &[u8], head: &mut Head) -> Outcome<u64> {
        let limit = self.limit();
        let excess = match self.to {
            TrimStrategy::Last(len) => head.len.saturating_sub(len).min(limit),
            TrimStrategy::From(id) if id > head.last => head.len.min(limit),
            TrimStrategy::From(id) => match id.previous() {
                Some(to) => count(keyspace, key, head, &Range { to, count: limit, ..Range::ALL })?,
                None => 0,
            },
        };
        let is_part = self.roughly.is_some() && (1..head.len).contains(&excess);
        let count = if is_part {
            round_to_nodes(head, excess, self.node_len(keyspace, key, head, excess)?)
        } else {
            excess
        };
        if count == 0 {
            return Ok(0);
        }
        let first = first_left(keyspace, key, head, count)?;
        let end = first.map_or_else(|| successor(entry_name(head.last)), entry_name);
        keyspace.stream_remove_range(key, &entry_name(head.first), &end, count)?;
        head.len -= count;
        head.first = first.unwrap_or_default();
        Ok(count)
    }

    /// The entries in a node. `XADD` judges by its own entry, which saves a read for each call.
    fn node_len(&self, keyspace: &dyn Keyspace, key: &[u8], head: &Head, excess: u64) -> Outcome<u64> {
        if legacy::trims_by_count(keyspace) {
            return Ok(NODE_ENTRIES);
        }
        let (mut count, mut bytes) = self.added_bytes.map_or((0, 0), |bytes| (1, bytes));
        if count == 0 {
            visit(keyspace, key, head, &Range::ALL, &mut |_, record| {
                (count, bytes) = (count + 1, bytes + record.len() as u64);
                if count < excess.min(NODE_ENTRIES) && bytes < NODE_BYTES {
                    Flow::Continue(())
                } else {
                    Flow::Break(())
                }
            })?;
        }
        Ok((NODE_BYTES * count / bytes.max(1)).clamp(1, NODE_ENTRIES))
    }
}

/// Rounds `excess` down so that the number of entries ever removed becomes a multiple of `node_len`.
fn round_to_nodes(head: &Head, excess: u64, node_len: u64) -> u64 {
    let gone = head.added.saturating_sub(head.len);
    (gone.saturating_add(excess) / node_len * node_len).saturating_sub(gone)
}

/// The first entry that remains after removing `count` entries, if any. Scans from the nearer end.
fn first_left(keyspace: &dyn Keyspace, key: &[u8], head: &Head, count: u64) -> Outcome<Option<Id>> {
    let left = head.len.checked_sub(count).ok_or_else(corrupt)?;
    if left == 0 {
        return Ok(None);
    }
    let found = if count < left {
        nth_id(keyspace, key, head, &Range::ALL, count)?
    } else {
        let backward = Range { direction: Direction::Backward, ..Range::ALL };
        nth_id(keyspace, key, head, &backward, left - 1)?
    };
    found.map(Some).ok_or_else(corrupt)
}
