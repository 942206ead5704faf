//! The internal command `raft.reshard step`, which changes the ownership record and replies with the result.
//!
//! Every step may be repeated or delayed. One that names a move does nothing unless that move is at the right stage, so
//! its proposer learns the outcome from the record.

use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::Following;
use adapter_api::keyspace::{KeyspaceMut, MAX_DATABASES, SHARED_STATE};
use adapter_api::shard::{
    MOVING, Move, MoveId, Ownership, Reach, Shard, ShardId, SlotMap, Slots, Stage, State,
};
use adapter_api::snapshot::SliceStart;
use adapter_api::version::WITH_SHARDS;
use adapter_api::{CommandBuffer, Reply};
use serde::{Deserialize, Serialize};

use super::sizes;
use super::{SourceStep, TargetStep, purge, source, target};
use crate::command::{Call, Flags, Group, Keys, ReadBudget, Spec, adoption, follow};

const NAME: &str = "raft.reshard";

const MALFORMED: Stop = Stop::text("ERR malformed raft.reshard");
const DISABLED: Stop = Stop::text("ERR sharding is not enabled");
const UNRELATED: Stop = Stop::text("ERR the shards belong to different clusters");
const COPYING: Stop =
    Stop::text("ERR the cluster follows another server or has an unfinished import; end that first");
pub(super) const BUSY: Stop = Stop::text("ERR the shard is still busy with another move");

/// The commands of this group.
pub(in crate::command) static COMMANDS: &[Spec] = &[
    Spec::nested(NAME, 2, Group::Cluster, run).keys(Keys::None).brought_by(WITH_SHARDS).with(
        Flags::INTERNAL,
        "7.2.0",
        "O(N) where N is the size of the data that it carries",
        "Changes the slots that a shard owns",
    ),
    Spec::read(sizes::NAME, 2, Group::Cluster, sizes::read).keys(Keys::None).brought_by(WITH_SHARDS).with(
        Flags::INTERNAL.or(Flags::SLOW),
        "7.2.0",
        "O(1) for each call",
        "Returns the sizes of the next keys by slot",
    ),
];

/// A change of the ownership record. The log encodes variants by index, so their order is fixed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// Makes the cluster the only shard. The gate applies from the next log entry on.
    Enable {
        /// The new shard's ID.
        id: ShardId,
        /// Its addresses.
        shard: Shard,
        /// It is about to join another cluster, so it must have no keys.
        must_be_empty: bool,
    },
    /// Makes the only shard an ordinary cluster again.
    Disable,
    /// Makes an empty shard, which was the only one, a shard of another cluster.
    Join(SlotMap),
    /// Takes the news from another shard's map.
    Learn(SlotMap),
    /// Begins to move own slots to another shard.
    Begin(Slots, ShardId),
    /// Advances a move at its source.
    Source(MoveId, SourceStep),
    /// Begins to receive slots. The map is the source's.
    Accept(Move, SlotMap),
    /// Advances a move at its target.
    Target(MoveId, TargetStep),
    /// Deletes the next hidden keys.
    Purge,
    /// Changes nothing, and so reads the record linearizably.
    Read,
    /// Removes this shard from the cluster. It must have no slots.
    Leave,
    /// Takes this map, if the shard still has these slots. Only here does it gain or lose slots without a move.
    Claim(SlotMap, Slots),
}

impl Step {
    /// The command that applies the step.
    pub fn command(&self) -> CommandBuffer {
        let mut commands = CommandBuffer::default();
        // Writing plain data to a vector cannot fail.
        commands.push_in(Some(SHARED_STATE), &[NAME.as_bytes(), &postcard::to_vec(self).unwrap_or_default()]);
        commands
    }

    /// Reads the reply to that command: the record after the step, or `None` if sharding is not enabled.
    pub fn outcome(reply: Reply) -> Outcome<Option<Ownership>> {
        match reply {
            Reply::Bulk(record) => Ok(Some(Ownership::decode(&record)?)),
            Reply::Null => Ok(None),
            Reply::Error(text) => Err(Stop::Error(text)),
            _ => Err(MALFORMED),
        }
    }
}

fn run(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, _room: &mut ReadBudget) -> Outcome<Reply> {
    let step: Step = postcard::from_bytes(call.arg(1)).map_err(|_| MALFORMED)?;
    let before = Ownership::stored(keyspace)?;
    let after = match (step, before.clone()) {
        // A removed shard joins again under a new ID.
        (Step::Enable { must_be_empty, .. }, Some(record))
            if record.is_enabled && !(must_be_empty && record.is_removed()) =>
        {
            Some(record)
        }
        (Step::Enable { id, shard, must_be_empty }, record) => {
            if must_be_empty {
                check_empty(keyspace)?;
            }
            Some(enable(keyspace, id, shard, record)?)
        }
        (Step::Disable, Some(record)) => disable(record)?,
        (Step::Disable, None) => None,
        (step, Some(mut record)) if record.is_enabled => {
            advance(keyspace, &mut record, step)?;
            Some(record)
        }
        _ => return Err(DISABLED),
    };
    let enabled = after.as_ref().filter(|record| record.is_enabled);
    let reply = Reply::bulk_or_null(enabled.map(|record| record.encode().into()));
    if after != before {
        Ownership::store(keyspace, after)?;
    }
    // The step may have changed keys with other revisions, or the base of revisions.
    if let Some(revision) = keyspace.gate().map(|gate| gate.revision()) {
        keyspace.set_revision(revision);
    }
    Ok(reply)
}

fn enable(
    keyspace: &dyn KeyspaceMut,
    id: ShardId,
    shard: Shard,
    disabled: Option<Ownership>,
) -> Outcome<Ownership> {
    if keyspace.is_loading()? {
        return Err(adoption::LOADING);
    }
    if follow::is_copying(keyspace)? {
        return Err(COPYING);
    }
    let revision_base = disabled.map_or(0, |record| record.revision_base);
    Ok(Ownership { revision_base, ..Ownership::new(id, shard) })
}

fn disable(record: Ownership) -> Outcome<Option<Ownership>> {
    if record.map.shards.len() > 1 && !record.is_removed() {
        return Err(Stop::text("ERR the cluster has other shards; remove them first"));
    }
    if record.state != State::Idle {
        return Err(BUSY);
    }
    Ok((record.revision_base > 0).then_some(Ownership { is_enabled: false, ..record }))
}

fn advance(keyspace: &mut dyn KeyspaceMut, record: &mut Ownership, step: Step) -> Outcome<()> {
    // The later commands of an entry that enables sharding have no gate, so it must keep all slots.
    let gate = keyspace.gate().ok_or(DISABLED)?;
    gate.set_reach(Reach::Everything);
    let revision = gate.revision();
    match step {
        Step::Enable { .. } | Step::Disable | Step::Read => Ok(()),
        Step::Begin(..) | Step::Accept(..) | Step::Join(_) if follow::is_copying(keyspace)? => Err(COPYING),
        Step::Begin(..) | Step::Accept(..) if keyspace.following()? != Following::No => {
            Err(Stop::text("ERR the shard is closed to writes"))
        }
        Step::Leave => leave(record),
        Step::Claim(map, slots) => claim(keyspace, record, map, &slots),
        Step::Join(map) => join(keyspace, record, map),
        Step::Learn(map) => learn(record, &map),
        Step::Begin(slots, target) => source::begin(keyspace, record, slots, target),
        Step::Source(id, step) => source::advance(keyspace, record, id, step, revision),
        Step::Accept(terms, map) => {
            learn(record, &map).and_then(|()| target::accept(keyspace, record, terms))
        }
        Step::Target(id, step) => target::advance(keyspace, record, id, step, revision),
        Step::Purge => purge::advance(keyspace, record),
    }
}

fn join(keyspace: &dyn KeyspaceMut, record: &mut Ownership, mut map: SlotMap) -> Outcome<()> {
    let (own, known) = (record.own(), map.shards.get(&record.id));
    if own.zip(known).is_some_and(|(own, known)| own.cluster_id != known.cluster_id) {
        return Err(Stop::text("ERR the new shard is a restored copy of an existing one"));
    }
    if map.founder == record.map.founder {
        return learn(record, &map);
    }
    if record.map.shards.len() > 1 {
        return Err(UNRELATED);
    }
    check_empty(keyspace)?;
    map.shards.append(&mut record.map.shards);
    record.map = map;
    Ok(())
}

fn leave(record: &mut Ownership) -> Outcome<()> {
    if record.state != State::Idle {
        return Err(BUSY);
    }
    if !record.slots().is_empty() {
        return Err(Stop::text("ERR the shard still has slots; move them first"));
    }
    record.map.removed.insert(record.id);
    Ok(())
}

fn claim(
    keyspace: &mut dyn KeyspaceMut,
    record: &mut Ownership,
    map: SlotMap,
    before: &Slots,
) -> Outcome<()> {
    if record.state != State::Idle || record.slots() != *before {
        return Err(BUSY);
    }
    record.map = map;
    let lost: Slots = before.iter().filter(|slot| !record.owns(*slot)).collect();
    if lost.is_empty() {
        return Ok(());
    }
    record.state = State::Purging(SliceStart::default());
    source::notify_release(keyspace, &lost)
}

fn check_empty(keyspace: &dyn KeyspaceMut) -> Outcome<()> {
    if keyspace.database_sizes()?.iter().any(|size| size.database < MAX_DATABASES) {
        return Err(Stop::text("ERR the new shard is not empty; FLUSHALL deletes its data"));
    }
    Ok(())
}

fn learn(record: &mut Ownership, map: &SlotMap) -> Outcome<()> {
    if map.founder != record.map.founder {
        return Err(UNRELATED);
    }
    record.map.merge(map, record.id);
    Ok(())
}

/// Prepares for removing all keys of a database, or of all databases, including hidden ones. That ends a move which is
/// still copying, and waits for one that is being decided.
pub(in crate::command) fn before_flush(keyspace: &mut dyn KeyspaceMut, database: Option<u8>) -> Outcome<()> {
    let busy = keyspace.gate().map(|gate| Ownership::clone(&gate.ownership()));
    let Some(mut record) = busy.filter(|record| record.state != State::Idle) else { return Ok(()) };
    match &mut record.state {
        State::Sending(_, Stage::Frozen(_)) => return Err(MOVING),
        State::Sending(_, stage @ Stage::Copying(_)) => {
            source::cancel(keyspace, stage, "the source was flushed")?
        }
        State::Receiving(_, receipt) if receipt.is_sealed => return Err(MOVING),
        state @ State::Receiving(..) => *state = State::Purging(SliceStart::default()),
        State::Idle | State::Sending(..) | State::Purging(_) => {}
    }
    record.hidden.retain(|number, _| database.is_some_and(|flushed| flushed != *number));
    Ownership::store(keyspace, Some(record))
}
