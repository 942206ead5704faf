//! The steps of a move at its source.

use adapter_api::effects::Gap;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::KeyspaceMut;
use adapter_api::shard::{Counts, Handover, Move, MoveId, Ownership, ShardId, Slots, Stage, State, Verified};
use adapter_api::snapshot::SliceStart;
use serde::{Deserialize, Serialize};

use super::step::BUSY;
use super::tail::{self, Bounds};
use crate::command::{missing_keys, slot};

/// A step at the source. The log encodes variants by index, so their order is fixed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SourceStep {
    /// The target has come this far.
    Advance {
        /// It no longer needs the tail before this offset.
        synced: u64,
        /// The keys that were compared.
        verified: Verified,
    },
    /// Stops the writes to the slots, once all keys were compared.
    Freeze,
    /// Gives the frozen slots away. The target must have sealed its copy.
    Release {
        /// The offset at which it has done so, which must be the end of the tail.
        synced: u64,
        /// The keys in the copy.
        counts: Counts,
    },
    /// Keeps the slots, for this reason, unless they are released.
    Cancel(String),
    /// Ends the move. The target must have applied the decision.
    Finish,
    /// Serves released slots again. The target must have lost its copy, and never have served them as far as it knows.
    TakeBack,
}

pub(super) fn begin(
    keyspace: &mut dyn KeyspaceMut,
    record: &mut Ownership,
    slots: Slots,
    target: ShardId,
) -> Outcome<()> {
    match &record.state {
        State::Idle => {}
        State::Sending(_, Stage::Cancelled(_)) => return Err(BUSY),
        State::Sending(terms, _) if terms.slots == slots && terms.target == target => return Ok(()),
        _ => return Err(BUSY),
    }
    if target == record.id || !record.map.shards.contains_key(&target) {
        return Err(Stop::text("ERR the target is not another shard of this cluster"));
    }
    if slots.is_empty() {
        return Err(Stop::text("ERR no slots are given"));
    }
    if let Some(slot) = slots.iter().find(|slot| !record.owns(*slot)) {
        return Err(Stop::say(format!("ERR this shard does not own slot {slot}")));
    }
    // The time keeps the numbers increasing even for a shard that was restored from an old backup.
    let (began_ms, clock_offset) = (keyspace.now_ms(), keyspace.clock_offset()?);
    let number = began_ms.max(record.last_sent.as_ref().map_or(0, |(last, _)| last.id.number) + 1);
    tail::create(keyspace)?;
    let terms = Move { id: MoveId { source: record.id, number }, target, slots, began_ms, clock_offset };
    record.state = State::Sending(terms, Stage::Copying(Verified::Before(SliceStart::default())));
    Ok(())
}

/// `revision` is that of the running entry.
pub(super) fn advance(
    keyspace: &mut dyn KeyspaceMut,
    record: &mut Ownership,
    id: MoveId,
    step: SourceStep,
    revision: u64,
) -> Outcome<()> {
    let State::Sending(terms, stage) = &mut record.state else { return Ok(()) };
    if terms.id != id {
        return Ok(());
    }
    match (step, stage.clone()) {
        (SourceStep::Advance { synced, verified }, Stage::Copying(before)) => {
            tail::trim(keyspace, synced)?;
            *stage = Stage::Copying(before.max(verified));
        }
        (SourceStep::Freeze, Stage::Copying(Verified::All)) => *stage = Stage::Frozen(keyspace.now_ms()),
        (SourceStep::Release { synced, counts }, Stage::Frozen(_)) => {
            if synced != Bounds::read(keyspace)?.end {
                return cancel(keyspace, stage, "the target lacks the last changes");
            }
            let epoch = record.map.epoch() + 1;
            record.map.assign(&terms.slots, terms.target, epoch);
            record.hidden = counts;
            *stage = Stage::Released(Handover { epoch, revision, at_ms: keyspace.now_ms() });
            tail::remove(keyspace)?;
            notify_release(keyspace, &terms.slots)?;
        }
        (SourceStep::Cancel(reason), Stage::Copying(_) | Stage::Frozen(_)) => {
            cancel(keyspace, stage, &reason)?
        }
        (SourceStep::TakeBack, Stage::Released(_)) => {
            record.map.assign(&terms.slots, record.id, record.map.epoch() + 1);
            record.hidden.clear();
            *stage = Stage::Cancelled("the target has lost its copy".to_owned());
            keyspace.gathered().effects.iter_mut().for_each(|effects| effects.fail(Gap::Resharded));
        }
        (SourceStep::Finish, ended @ (Stage::Released(_) | Stage::Cancelled(_))) => {
            let is_released = matches!(ended, Stage::Released(_));
            record.last_sent = Some((terms.clone(), ended));
            record.state = if is_released { State::Purging(SliceStart::default()) } else { State::Idle };
        }
        _ => {}
    }
    Ok(())
}

pub(super) fn cancel(keyspace: &mut dyn KeyspaceMut, stage: &mut Stage, reason: &str) -> Outcome<()> {
    *stage = Stage::Cancelled(reason.to_owned());
    tail::remove(keyspace)
}

/// This shard will not see the keys change again, so everything that waits for that learns it now.
pub(super) fn notify_release(keyspace: &mut dyn KeyspaceMut, slots: &Slots) -> Outcome<()> {
    let events = keyspace.gathered();
    events.changed_all(None);
    events.effects.iter_mut().for_each(|effects| effects.fail(Gap::Resharded));
    missing_keys::remove_where(keyspace, |_, _, key| Ok(key.is_none_or(|key| slots.contains(slot::of(key)))))
}
