//! An operator's changes of a shard. Each works on any member, and may be repeated after an unknown outcome.

use adapter::command::shard::{SourceStep, Step};
use adapter::shard::{Ownership, ShardId, Slots, Stage, State};

use super::remote::Remote;
use super::{Group, ShardError, local};
use crate::replica::Replica;

/// A change of this node's shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShardChange {
    /// Makes the cluster the first shard.
    Enable,
    /// Makes the only shard an ordinary cluster again.
    Disable,
    /// Adds the empty cluster that has a member at this Raft address, as a shard without slots.
    Add(String),
    /// Begins to move slots to another shard. The leader completes the move.
    Move(Slots, ShardId),
    /// Cancels the move from this shard, unless the slots are released.
    Cancel,
}

/// Makes a change. The caller must have passed a linearizable read barrier.
pub(crate) async fn change(replica: &Replica, change: ShardChange) -> Result<(), ShardError> {
    let record = || match (local::record(replica), replica.adapter.ownership()) {
        (Some(record), _) => Ok(record),
        (None, Some(record)) if record.is_enabled => Err(ShardError::Refused(
            "this node's data is a restored copy of a shard, or is being repaired".to_owned(),
        )),
        (None, _) => Err(ShardError::disabled()),
    };
    match change {
        ShardChange::Enable => local::enable(replica, false).await.map(drop),
        ShardChange::Disable => local::commit(replica, &Step::Disable).await.map(drop),
        ShardChange::Add(address) => {
            let record = record()?;
            let added = Remote::connect(replica, &address).await?.join(record.map.clone()).await?;
            if added.id == record.id {
                return Err(ShardError::Refused(format!("{address} is a member of this shard")));
            }
            replica.step(Step::Learn(added.map)).await.map(drop)
        }
        ShardChange::Move(slots, target) => {
            record()?;
            replica.step(Step::Begin(slots, target)).await.map(drop)
        }
        ShardChange::Cancel => cancel(replica, &*record()?).await,
    }
}

async fn cancel(replica: &Replica, record: &Ownership) -> Result<(), ShardError> {
    let State::Sending(terms, _) = &record.state else {
        return Err(ShardError::Refused("no slots are moving from this shard".to_owned()));
    };
    let after =
        replica.step(Step::Source(terms.id, SourceStep::Cancel("an operator has asked".to_owned()))).await?;
    match after.stage_of(terms.id) {
        Some(Stage::Cancelled(_)) => Ok(()),
        _ => Err(ShardError::Refused("the slots have already moved".to_owned())),
    }
}
