//! The steps of a move at its target.

use std::collections::BTreeSet;

use adapter_api::effects::{Gap, is_visible};
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Keyspace, KeyspaceMut, Order, Replay};
use adapter_api::shard::{Cursor, Handover, Move, MoveId, Ownership, Progress, Receipt, Slots, State};
use adapter_api::snapshot::SliceStart;
use serde::{Deserialize, Serialize};

use super::Parcel;
use super::changes::{self, MALFORMED};
use super::purge::change_hidden;
use super::shift::Shift;
use super::step::BUSY;
use crate::command::slot;

/// A move is refused if the target's clock is further behind, because the slots would pause for that long.
const MAX_LAG_MS: u64 = 1000;

/// A step at the target. The log encodes variants by index, so their order is fixed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TargetStep {
    /// Applies a parcel, if it follows the last one.
    Receive(Parcel),
    /// Promises to keep the copy, if it is complete at this offset. The source must be frozen there.
    Seal(u64),
    /// Serves the slots. The source must have released them.
    ///
    /// It does nothing until the target's clock has reached the release, so that no expired key comes back.
    Activate(Handover),
    /// Drops the copy. The source must have cancelled the move.
    Discard,
}

pub(super) fn accept(keyspace: &dyn Keyspace, record: &mut Ownership, terms: Move) -> Outcome<()> {
    if record.last_received.get(&terms.id.source).is_some_and(|last| *last >= terms.id.number) {
        return Ok(());
    }
    if record.state != State::Idle {
        return Err(BUSY);
    }
    if record.is_removed() {
        return Err(Stop::text("ERR the target has been removed"));
    }
    if terms.target != record.id || terms.slots.iter().any(|slot| record.map.owner(slot) != terms.id.source) {
        return Err(Stop::text("ERR the shards disagree about the owner of the slots"));
    }
    let shift_ms = keyspace.clock_offset()?.saturating_sub(terms.clock_offset);
    if keyspace.now_ms().saturating_add(MAX_LAG_MS) < Shift(shift_ms).time(terms.began_ms) {
        return Err(Stop::text("ERR the target's clock is more than a second behind the source's"));
    }
    record.last_received.insert(terms.id.source, terms.id.number);
    record.state =
        State::Receiving(terms, Receipt { shift_ms, progress: Progress::default(), is_sealed: false });
    Ok(())
}

/// `revision` is that of the running entry.
pub(super) fn advance(
    keyspace: &mut dyn KeyspaceMut,
    record: &mut Ownership,
    id: MoveId,
    step: TargetStep,
    revision: u64,
) -> Outcome<()> {
    if step == TargetStep::Discard {
        // `Accept` may still be on its way.
        let last = record.last_received.entry(id.source).or_default();
        *last = id.number.max(*last);
    }
    let State::Receiving(terms, receipt) = &mut record.state else { return Ok(()) };
    let (shift, progress) = (Shift(receipt.shift_ms), &receipt.progress);
    match step {
        _ if terms.id != id => {}
        TargetStep::Receive(parcel) if !receipt.is_sealed && parcel.follows(progress) => {
            let apply =
                |keyspace: &mut dyn KeyspaceMut| apply(keyspace, &parcel.changes, &terms.slots, shift);
            match change_hidden(keyspace, &mut record.hidden, apply) {
                Ok(()) => receipt.progress = parcel.progress,
                // A part may have been applied, so the parcel must not be repeated.
                Err(Stop::Error(reason)) => {
                    tracing::error!(%reason, "the copy of moving slots is dropped");
                    record.state = State::Purging(SliceStart::default());
                }
                Err(stop) => return Err(stop),
            }
        }
        TargetStep::Seal(offset) if progress.cursor == Cursor::End && progress.is_at(offset) => {
            receipt.is_sealed = true;
        }
        TargetStep::Activate(handover)
            if receipt.is_sealed && keyspace.now_ms() >= shift.time(handover.at_ms) =>
        {
            record.map.assign(&terms.slots, record.id, handover.epoch);
            record.revision_base += (handover.revision + 1).saturating_sub(revision);
            record.hidden.clear();
            record.state = State::Idle;
            keyspace.gathered().effects.iter_mut().for_each(|effects| effects.fail(Gap::Resharded));
        }
        TargetStep::Discard => record.state = State::Purging(SliceStart::default()),
        _ => {}
    }
    Ok(())
}

/// Applies changes to the keys of these slots.
fn apply(keyspace: &mut dyn KeyspaceMut, changes: &[u8], slots: &Slots, shift: Shift) -> Outcome<()> {
    // The keys that wait for a value of a remote storage. The others go on, to discover the values that they need.
    let (mut pending, mut stamp) = (BTreeSet::<(u8, &[u8])>::new(), None);
    let applied = changes::decode(changes, |change| {
        if !change.keys().all(|(database, key)| is_visible(database, key) && slots.contains(slot::of(key))) {
            return Err(MALFORMED);
        }
        if stamp.replace(change.stamp) != Some(change.stamp) {
            keyspace.set_replay(Some(Replay::At(shift.time(change.stamp.now_ms))));
            keyspace.set_revision(change.stamp.revision);
            keyspace.set_order(change.stamp.order);
        }
        let waits = change.keys().any(|key| pending.contains(&key));
        match if waits { Err(Stop::Pending) } else { change.apply(keyspace, shift) } {
            Err(Stop::Pending) => pending.extend(change.keys()),
            outcome => outcome?,
        }
        Ok(())
    });
    keyspace.set_order(Order::at_version(keyspace.cluster_version()));
    applied.and(if pending.is_empty() { Ok(()) } else { Err(Stop::Pending) })
}
