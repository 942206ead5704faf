//! An operator's changes of a shard. Each works on any member, and may be repeated after an unknown outcome.

use adapter::command::shard::{SourceStep, Step};
use adapter::shard::{Ownership, ShardId, Slots, Stage, State};
use futures_util::future::join_all;

use super::claim::Claim;
use super::remote::{Remote, addresses_of};
use super::task::MAP_INTERVAL;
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
    /// Removes a shard without slots, which may be this one.
    Remove(ShardId),
    /// Decides the slots of this shard after a restore, or after the loss of others.
    Claim(Claim),
}

impl ShardChange {
    /// The reason that [`Self::Cancel`] records.
    pub const CANCELLED: &str = "an operator has asked";
}

/// Makes a change. The caller must have passed a linearizable read barrier.
pub(crate) async fn change(replica: &Replica, change: ShardChange) -> Result<(), ShardError> {
    let record = || match local::record(replica) {
        Some(record) if replica.has_claimed(&record) => Ok(record),
        Some(_) => Err(ShardError::Refused("the shard has not claimed its slots".to_owned())),
        None if replica.quarantine.is_active() => {
            Err(ShardError::unavailable("this node's data is being repaired"))
        }
        None => Err(ShardError::disabled()),
    };
    match change {
        ShardChange::Enable => local::enable(replica, false).await.map(drop),
        ShardChange::Disable => {
            local::record(replica).map(|_| record()).transpose()?;
            local::commit(replica, &Step::Disable).await.map(drop)
        }
        ShardChange::Remove(id) => remove(replica, &*record()?, id).await,
        ShardChange::Claim(claim) => claim.run(replica).await,
        ShardChange::Add(address) => {
            let record = record()?;
            if record.is_removed() {
                return Err(ShardError::Refused("this shard has been removed".to_owned()));
            }
            let added = Remote::connect(replica, &address).await?.join(record.map.clone()).await?;
            if added.id == record.id {
                return Err(ShardError::Refused(format!("{address} is a member of this shard")));
            }
            let record = replica.step(Step::Learn(added.map)).await?;
            // The next command may go to any shard. One that fails to answer learns it from the next exchange of maps.
            let others = record.others().map(|(id, shard)| Remote::new(replica, id, addresses_of(shard)));
            let tell = async |other: Remote| other.exchange(record.map.clone(), MAP_INTERVAL).await;
            join_all(others.map(tell)).await;
            Ok(())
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
        replica.step(Step::Source(terms.id, SourceStep::Cancel(ShardChange::CANCELLED.to_owned()))).await?;
    match after.stage_of(terms.id) {
        Some(Stage::Cancelled(_)) => Ok(()),
        _ => Err(ShardError::Refused("the slots have already moved".to_owned())),
    }
}

async fn remove(replica: &Replica, record: &Ownership, id: ShardId) -> Result<(), ShardError> {
    if id == record.id {
        // The others learn it from the next exchange of maps.
        return replica.step(Step::Leave).await.map(drop);
    }
    let Some(shard) = record.map.shards.get(&id) else {
        let unknown = || ShardError::Refused("there is no such shard".to_owned());
        return record.map.removed.contains(&id).then_some(()).ok_or_else(unknown);
    };
    let left = Remote::new(replica, id, addresses_of(shard)).step(Step::Leave).await?;
    replica.step(Step::Learn(left.map)).await.map(drop)
}
