//! Sharding: every command runs behind a gate, and slots move between shards through both logs.
//!
//! | Module | Contents |
//! |---|---|
//! | `rules` | what Redis Cluster refuses, whichever shard owns the slots |
//! | `gated` | the keyspace that checks every key, hides foreign ones, and records the changes of moving ones |
//! | `step` | the internal command that changes the [ownership record](Ownership) |
//! | `source`, `target`, `purge` | the steps of a move |
//! | `changes` | write primitives as bytes |
//! | `tail` | the changes that the source keeps for the target |
//! | `sender`, `key_copy` | turn a snapshot of the source into parcels for the target |
//! | `digest` | compares the copy with its source |
//! | `shift` | converts between the log times of two shards |
//! | `sizes` | measures the data of each slot |
//!
//! # A move
//!
//! | Source | Target | Then |
//! |---|---|---|
//! | `Begin` | `Accept` | The source records the changes of the moving keys. |
//! | `Advance` | `Receive` | The target has hidden copies of more keys, and more of their changes. |
//! | `Freeze` | `Receive` | The source refuses writes. The target has all changes. |
//! | | `Seal` | The target may no longer drop its copy. |
//! | `Release` | `Activate` | The target serves the slots. |
//! | `Finish`, `Purge` | | The source deletes its copy. |
//!
//! Two shards never own one slot: the source's log accepts only the first of `Release` and `Cancel`, and `Activate` is
//! sent only after `Release` is committed. After `Cancel` come `Discard` and `Purge` at the target, and `Finish`.

mod changes;
mod digest;
mod gated;
mod key_copy;
mod purge;
mod rules;
mod sender;
mod shift;
mod sizes;
mod source;
mod step;
mod tail;
mod target;

use std::sync::Arc;

use adapter_api::Batch;
use adapter_api::effects::is_visible;
use adapter_api::error::{Outcome, Stop, StorageError};
use adapter_api::keyspace::{DatabaseKey, Keyspace, KeyspaceMut, MAX_DATABASES, Replay};
use adapter_api::shard::{self, Gate, Ownership, Reach, Stage, State};
pub use digest::Comparison;
use gated::Gated;
pub(super) use rules::script_error;
pub use rules::{common_slot, names_with_slots, slot_of};
pub use sender::{Limits, Parcel, Sender};
pub use sizes::{Size, Sizes, sizes};
pub use source::SourceStep;
pub use step::Step;
pub(super) use step::{COMMANDS, before_flush};
pub use target::TargetStep;

use super::{Group, Handler, Spec, adoption, eviction, follow, generic, slot};

/// [`due_keys`] gives up after this many keys that the shard may not remove.
const MAX_SKIPPED_KEYS: usize = 1 << 16;

const NO_ADOPTION: Stop = Stop::text("ERR a shard cannot adopt a storage's data");
const NO_CLUSTER: Stop = Stop::text("ERR Can not run script on cluster, 'no-cluster' flag is set.");

/// Whether an error is the gate's. The command, script or transaction must then change nothing.
pub(super) fn is_refusal(stop: &Stop) -> bool {
    matches!(stop, Stop::Error(text) if shard::is_refusal(text))
}

/// Runs the commands of a batch, behind a gate if the cluster is a shard.
pub(super) fn gate_batch<T>(
    keyspace: &mut dyn KeyspaceMut,
    batch: &Batch,
    work: impl FnOnce(&mut dyn KeyspaceMut) -> Result<T, StorageError>,
) -> Result<T, StorageError> {
    let Some(ownership) = keyspace.ownership()? else { return work(keyspace) };
    keyspace.set_revision(ownership.revision(batch.revision()));
    if !ownership.is_enabled {
        return work(keyspace);
    }
    let gate = gate_for_writes(keyspace, ownership, batch.revision())?;
    let mut gated = Gated::new(keyspace, gate);
    let result = work(&mut gated)?;
    gated.finish()?;
    Ok(result)
}

/// Runs a read outside the log, behind a gate if the cluster is a shard.
pub(super) fn gate_read<T>(
    keyspace: &dyn Keyspace,
    work: impl FnOnce(&dyn Keyspace) -> Outcome<T>,
) -> Outcome<T> {
    match keyspace.ownership()?.filter(|ownership| ownership.is_enabled) {
        Some(ownership) => work(&Gated::new(keyspace, Gate::new(ownership, 0, false))),
        None => work(keyspace),
    }
}

fn gate_for_writes(keyspace: &dyn Keyspace, ownership: Arc<Ownership>, index: u64) -> Outcome<Gate> {
    let is_copying = matches!(ownership.state, State::Sending(_, Stage::Copying(_)));
    Ok(Gate::new(ownership, index, is_copying && tail::Bounds::read(keyspace)?.is_too_long()))
}

/// Checks the keys that a command names before it runs, so that it is never refused halfway.
#[inline]
pub(super) fn admit(keyspace: &dyn Keyspace, spec: &Spec, args: &[&[u8]]) -> Outcome<()> {
    let Some(gate) = keyspace.gate().filter(|gate| !gate.is_loading()) else { return Ok(()) };
    // A wrapper leaves the check to its command. `RAFT.ONCE` thus repeats a stored reply even after the slot has moved.
    let is_wrapper = matches!(spec.handler, Handler::Nested(_)) && spec.group != Group::Scripting;
    let is_upkeep = matches!(spec.name, generic::EXPIRE_DUE | eviction::EVICT);
    let spans_slots = is_upkeep || !is_wrapper && !spec.has_keys() && spec.group != Group::PubSub;
    gate.set_reach(if spans_slots { Reach::OwnSlots } else { Reach::OneSlot });
    match spec.name {
        adoption::NAME => return Err(NO_ADOPTION),
        follow::CHANGE | follow::REPLACE if gate.ownership().state != State::Idle => return Err(step::BUSY),
        follow::CHANGE | follow::REPLACE => gate.begin_loading(),
        _ => {}
    }
    if is_wrapper || is_upkeep || keyspace.selected() >= MAX_DATABASES {
        return Ok(());
    }
    slot_of(spec, args)?.map_or(Ok(()), |slot| gate.enter(slot, matches!(spec.handler, Handler::Write(_))))
}

/// Applies the flags of the script that is about to run.
pub(super) fn admit_script(keyspace: &dyn Keyspace, flags: script::Flags) -> Outcome<()> {
    match keyspace.gate() {
        Some(_) if flags.no_cluster => return Err(NO_CLUSTER),
        Some(gate) if flags.allow_cross_slot_keys => gate.set_reach(Reach::OwnSlots),
        _ => {}
    }
    Ok(())
}

/// Checks a command that a script calls. The gate sees its keys as it uses them.
pub(super) fn admit_call(keyspace: &dyn Keyspace, spec: &Spec, args: &[&[u8]]) -> Outcome<()> {
    let Some(gate) = keyspace.gate() else { return Ok(()) };
    rules::check_options(spec, args)?;
    // Shard channels never reach a keyspace, and a move does not delay their messages.
    if spec.group != Group::PubSub {
        return Ok(());
    }
    slot_of(spec, args)?.map_or(Ok(()), |slot| gate.enter(slot, false))
}

/// Whether expiry or eviction may remove a key of the selected database now.
pub(super) fn may_remove(keyspace: &dyn Keyspace, key: &[u8]) -> bool {
    keyspace.gate().is_none_or(|gate| is_open(gate, keyspace.selected(), key, true))
}

fn is_open(gate: &Gate, database: u8, key: &[u8], writes: bool) -> bool {
    !is_visible(database, key) || gate.enter(slot::of(key), writes).is_ok()
}

/// [`Keyspace::due_keys`] for a storage's own view, without the keys that a shard may not remove now.
pub fn due_keys(keyspace: &dyn Keyspace, now_ms: u64, limit: usize) -> Outcome<Vec<DatabaseKey>> {
    let Some(ownership) = keyspace.ownership()? else { return keyspace.due_keys(now_ms, limit) };
    let gate = gate_for_writes(keyspace, ownership, 0)?;
    gate.set_reach(Reach::OwnSlots);
    due_behind(&gate, keyspace, now_ms, limit)
}

fn due_behind(
    gate: &Gate,
    keyspace: &(impl Keyspace + ?Sized),
    now_ms: u64,
    limit: usize,
) -> Outcome<Vec<DatabaseKey>> {
    let mut wanted = limit;
    loop {
        let mut due = keyspace.due_keys(now_ms, wanted)?;
        let listed = due.len();
        due.retain(|due| is_open(gate, due.database, &due.key, true));
        if listed < wanted || due.len() >= limit || listed - due.len() >= MAX_SKIPPED_KEYS {
            due.truncate(limit);
            return Ok(due);
        }
        wanted = wanted.saturating_mul(4);
    }
}

/// Makes changes that no client, replica or statistic learns of. Nothing has expired for them.
fn unobserved<T>(
    keyspace: &mut dyn KeyspaceMut,
    work: impl FnOnce(&mut dyn KeyspaceMut) -> Outcome<T>,
) -> Outcome<T> {
    let selected = keyspace.selected();
    // This also completes the effects of earlier commands, so it comes first.
    keyspace.set_replay(Some(Replay::Epoch));
    let events = std::mem::take(keyspace.gathered());
    let outcome = work(keyspace);
    *keyspace.gathered() = events;
    keyspace.set_replay(None);
    keyspace.select(selected);
    outcome
}
