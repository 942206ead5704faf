//! The changes of moving keys that the target may still need.
//!
//! The tail is content of the source, in the shared state. So every replica has it, also after a restart, and a snapshot
//! holds the keys together with exactly the changes that led to them. It is a map of records, which never leave the
//! node: one for its [`Bounds`], and one for each batch, named by the offset at which that batch's changes end.

use std::collections::BTreeMap;

use adapter_api::error::{Outcome, StorageError};
use adapter_api::keyspace::{Direction, Flow, Keyspace, KeyspaceMut, Kind, SHARED_STATE, STREAM_END};
use adapter_api::shard::Bug;

use super::changes::{Change, Changes, Mark, Write};
use super::unobserved;
use crate::command::{in_database, in_database_mut};

const KEY: &[u8] = b"tail of the move";
const BOUNDS: &[u8] = &[0];
const BATCH: u8 = 2;

/// Beyond this many bytes, the moving slots refuse writes until the target catches up. Changing it needs a new cluster
/// version.
const MAX_BYTES: u64 = 64 << 20;
/// The most that one command or transaction adds. Its further keys are copied again instead. Changing it needs a new
/// cluster version.
const MAX_UNIT_BYTES: usize = 4 << 20;
/// About the smallest record.
const MIN_BATCH_BYTES: u64 = 32;

/// The offsets of the first byte that is kept, and of the next one to be added.
#[derive(Clone, Copy, Default)]
pub(super) struct Bounds {
    pub(super) start: u64,
    pub(super) end: u64,
}

impl Bounds {
    pub(super) fn read(keyspace: &dyn Keyspace) -> Outcome<Self> {
        let stored = in_database(keyspace, SHARED_STATE, || keyspace.stream_get(KEY, BOUNDS))?;
        match stored.unwrap_or_default().as_chunks::<8>() {
            ([start, end], []) => {
                Ok(Self { start: u64::from_be_bytes(*start), end: u64::from_be_bytes(*end) })
            }
            _ => Err(corrupt().into()),
        }
    }

    fn write(self, keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
        keyspace.select(SHARED_STATE);
        keyspace.records_save(KEY, Kind::Stream, 0)?;
        keyspace.stream_put(KEY, BOUNDS, [self.start, self.end].map(u64::to_be_bytes).as_flattened())
    }

    pub(super) fn is_too_long(self) -> bool {
        self.end - self.start > MAX_BYTES
    }
}

fn corrupt() -> StorageError {
    StorageError::Corrupt("the tail of a move has an unknown format".to_owned())
}

fn name(end: u64) -> Vec<u8> {
    [&[BATCH][..], &end.to_be_bytes()].concat()
}

pub(super) fn create(keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
    unobserved(keyspace, |keyspace| Bounds::default().write(keyspace))
}

pub(super) fn remove(keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
    in_database_mut(keyspace, SHARED_STATE, |keyspace| keyspace.remove(KEY).map(drop))
}

/// Drops the changes before an offset.
pub(super) fn trim(keyspace: &mut dyn KeyspaceMut, start: u64) -> Outcome<()> {
    let bounds = Bounds::read(keyspace)?;
    if start <= bounds.start || start > bounds.end {
        return Ok(());
    }
    unobserved(keyspace, |keyspace| {
        Bounds { start, ..bounds }.write(keyspace)?;
        let most = (start - bounds.start).div_ceil(MIN_BATCH_BYTES);
        keyspace.stream_remove_range(KEY, &name(bounds.start + 1), &name(start + 1), most)
    })
}

/// Visits the changes of each batch after an offset, with the offset at which they end.
pub(super) fn visit(
    keyspace: &dyn Keyspace,
    after: u64,
    mut visit: impl FnMut(u64, &[u8]) -> Outcome<Flow>,
) -> Outcome<()> {
    let mut outcome = Ok(Flow::Continue(()));
    keyspace.select(SHARED_STATE);
    keyspace.stream_visit(KEY, &name(after + 1), STREAM_END, Direction::Forward, &mut |name, changes| {
        outcome = match name.last_chunk() {
            Some(end) => visit(u64::from_be_bytes(*end), changes),
            None => Err(corrupt().into()),
        };
        outcome.as_ref().map_or(Flow::Break(()), |flow| *flow)
    })?;
    outcome.map(drop)
}

/// The changes of the running batch.
#[derive(Default)]
pub(super) struct Recording {
    changes: Changes,
    /// The number of the last command or transaction that has added any, and where its first one is.
    unit: (u64, usize),
    /// The keys that are [stale](Write::Stale), each with the place that says so.
    stale: BTreeMap<(u8, Vec<u8>), usize>,
}

impl Recording {
    /// Adds a change of the command or transaction with this number.
    pub(super) fn add(&mut self, unit: u64, change: Change<'_>) {
        if Bug::TailMissesPrimitive.is_planted() && matches!(change.write, Write::ListPush(..)) {
            return;
        }
        let len = self.changes.end().len;
        if self.unit.0 != unit {
            self.unit = (unit, len);
        }
        // The sender learns from it which other key is stale too.
        if change.destination().is_some() {
            return self.changes.push(change);
        }
        if !self.stale.is_empty() && self.stale.contains_key(&(change.database, change.key.to_vec())) {
            return;
        }
        if len.saturating_sub(self.unit.1).saturating_add(change.bytes()) <= MAX_UNIT_BYTES {
            return self.changes.push(change);
        }
        self.stale.insert((change.database, change.key.to_vec()), len);
        self.changes.push(Change { write: Write::Stale, ..change });
    }

    pub(super) fn mark(&self) -> Mark {
        self.changes.end()
    }

    pub(super) fn undo(&mut self, mark: Mark) {
        self.changes.truncate(mark);
        self.stale.retain(|_, place| *place < mark.len);
    }

    /// Appends the changes to the tail.
    pub(super) fn store(self, keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
        let changes = self.changes.into_bytes();
        if changes.is_empty() {
            return Ok(());
        }
        let mut bounds = Bounds::read(keyspace)?;
        bounds.end += changes.len() as u64;
        unobserved(keyspace, |keyspace| {
            bounds.write(keyspace)?;
            keyspace.stream_insert(KEY, &name(bounds.end), &changes)
        })
    }
}
