//! Removes the values that no pointer needs any more from the [archive](super::archive).
//!
//! A pass reads the whole archive, so it begins only when a fixed share of that may be unused. Its cost is therefore
//! proportional to the changes. It runs on the write-behind worker, so no value is evicted during one of its steps.

use std::sync::atomic::Ordering;

use adapter_api::disk::is_short;
use adapter_api::error::{Outcome, StorageError};
use adapter_api::keyspace::Direction;
use rocksdb::{Snapshot, WriteBatch};
use serde::{Deserialize, Serialize};

use super::archive::{ArchiveState, PREFIX, Slot};
use super::value_ref::{Value, ValuePointer};
use crate::embedded::db::entries::Entries;
use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::schema::{Family, KeyBuf, Record, meta_key, split_member_key};
use crate::embedded::db::state::State;
use crate::embedded::db::store::Store;
use crate::embedded::error::damaged;

/// The archive may exceed the live data by one part in this many, and by [`MIN_EXCESS`].
const EXCESS_DIVISOR: u64 = 4;
const SHORT_DISK_DIVISOR: u64 = 32;
const MIN_EXCESS: u64 = 16 << 20;
/// The space that a new archive leaves for the log and for compactions.
const MIN_SPARE: u64 = 1 << 30;
/// The limits of one step.
const STEP_VALUES: usize = 4096;
const STEP_BYTES: u64 = 4 << 20;

/// The progress of a pass.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Pass {
    from: Vec<u8>,
    /// The size of the live data at the beginning, which is an estimate.
    live: u64,
    kept: u64,
    removed: u64,
}

/// Whether an archive may begin. One that cannot be completed would take the room of the next dump.
pub(crate) fn fits(live: u64, free: u64) -> bool {
    free >= live + live / EXCESS_DIVISOR + MIN_SPARE
}

fn is_due(archived: u64, live: u64, is_disk_short: impl FnOnce() -> bool) -> bool {
    let excess = archived.saturating_sub(live);
    excess > MIN_EXCESS.max(live / SHORT_DISK_DIVISOR) && (excess > live / EXCESS_DIVISOR || is_disk_short())
}

impl Store {
    /// Does one step of a pass, if one is due or running. Returns the bytes that the pass has removed, or `None` while it
    /// goes on.
    pub(crate) fn prune_archive(&self) -> Result<Option<u64>, StorageError> {
        let (Some(mut state), State { live_bytes, databases, .. }) = (self.archive.state(), self.state())
        else {
            return Ok(Some(0));
        };
        let is_disk_short = || is_short(self.free_bytes(), self.compaction_bytes());
        let mut pass = match state.pruning.take() {
            Some(pass) => pass,
            // The keys of a flushed database would still keep their values.
            None if is_due(state.bytes, live_bytes, is_disk_short) && databases.dropped().is_empty() => {
                state.bytes = 0;
                Pass { from: PREFIX.to_vec(), live: live_bytes, kept: 0, removed: 0 }
            }
            None => return Ok(Some(0)),
        };
        let mut batch = WriteBatch::default();
        if self.find_unused(&mut pass, &mut batch)? {
            return self.write_archive(batch, ArchiveState { pruning: Some(pass), ..state }).map(|()| None);
        }
        // An estimate that is too low must not start one pass after another.
        state.bytes += pass.kept.min(pass.live);
        self.write_archive(batch, state)?;
        self.archive.needs_compaction.fetch_or(pass.removed > 0, Ordering::Relaxed);
        Ok(Some(pass.removed))
    }

    /// Adds the deletes of one step to `batch`. Returns whether more values follow.
    fn find_unused(&self, pass: &mut Pass, batch: &mut WriteBatch) -> Outcome<bool> {
        let (snapshot, range) = (self.snapshot()?.0, KeyRange::from(KeyBuf::from(&pass.from[..])));
        let mut cursor = self.cursor(Some(&snapshot), Family::State, &range, Direction::Forward)?;
        let (mut count, end) = (0, pass.kept + pass.removed + STEP_BYTES);
        while let Some((key, value)) = cursor.item() {
            if count == STEP_VALUES || pass.kept + pass.removed >= end {
                pass.from = key.to_vec();
                return Ok(true);
            }
            let slot = Slot::decode(key).ok_or_else(|| damaged("the key of an archived value"))?;
            if self.pointer_at(&snapshot, slot)? == Some(ValuePointer::of(value)) {
                pass.kept += value.len() as u64;
            } else {
                pass.removed += value.len() as u64;
                batch.delete(key);
            }
            count += 1;
            cursor.advance()?;
        }
        Ok(false)
    }

    /// The pointer in a slot. An inline value counts as its pointer, which a run in progress may be about to store again.
    fn pointer_at(&self, snapshot: &Snapshot<'_>, slot: Slot<'_>) -> Outcome<Option<ValuePointer>> {
        let pointer = |value: Value<'_>| match value {
            Value::Inline(bytes) => ValuePointer::of(bytes),
            Value::Remote(pointer) => pointer,
        };
        let decode = |stored: &[u8]| Value::decode(stored).map(pointer);
        let find = |stored: &[u8]| match Record::decode(stored)? {
            (record, _) if record.version != slot.family.version_of(slot.row) => Ok(None),
            (record, value) if record.version.is_none() => Ok(Some(pointer(value))),
            (record, Value::Inline(body)) if record.is_packed => {
                let entry = Entries::of(body).with_key(split_member_key(slot.row)?.1)?;
                entry.map(|entry| decode(entry.value)).transpose()
            }
            _ => self.get(Some(snapshot), slot.family, slot.row, decode)?.transpose(),
        };
        self.get(Some(snapshot), Family::Meta, &meta_key(slot.name), find)?.unwrap_or(Ok(None))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::around;

    #[test]
    fn a_pass_is_due_above_the_allowed_excess() {
        for (live, is_short, excess) in [
            (0, false, MIN_EXCESS),
            (1 << 30, false, 1 << 28),
            (0, true, MIN_EXCESS),
            (1 << 30, true, 1 << 25),
        ] {
            let due = around(live + excess).map(|archived| is_due(archived, live, || is_short));
            assert_eq!(due, [false, false, true]);
        }
    }

    #[test]
    fn an_archive_begins_only_with_room_for_its_excess() {
        assert_eq!(around(500 + MIN_SPARE).map(|free| fits(400, free)), [false, true, true]);
    }
}
