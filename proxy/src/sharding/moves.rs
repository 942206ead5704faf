//! Changes of the shard that need more than one of its steps.

use adapter::Stop;
use adapter::command::shard::{self, Sizes};
use adapter::error::Outcome;
use adapter::shard::{ShardId, Slots, State};
use conf::Consistency;
use indicatif::HumanBytes;
use raft::shard::{ShardChange, ShardError};

use super::common::Common;
use super::report;
use crate::local_commands::info::databases;
use crate::resp::errors::RespError;
use crate::shared::Shared;

pub(super) const DISABLED: Stop = Stop::text("ERR sharding is not enabled");

pub(crate) async fn catch_up(shared: &Shared) -> Outcome<()> {
    shared.handle.read_barrier(Consistency::Linearizable, 0).await.map_err(|error| error.stop())
}

/// Makes a change, and waits until this node has applied it.
pub(crate) async fn change(shared: &Shared, change: ShardChange) -> Outcome<()> {
    catch_up(shared).await?;
    shared.handle.change_shard(change).await.map_err(|error| match error {
        ShardError::Refused(reason) => Stop::say(format!("ERR {reason}")),
        ShardError::Unavailable(reason) => Stop::say(format!("TIMEOUT repeat the command: {reason}")),
    })?;
    catch_up(shared).await
}

pub(super) async fn sizes(shared: &Shared) -> Outcome<Sizes> {
    let numbers = databases(shared).await.into_iter().filter_map(|[number, ..]| u8::try_from(number).ok());
    shard::sizes(shared.handle.adapter(), numbers.collect()).await
}

/// Begins a move, if the target has room for it.
pub(crate) async fn begin(shared: &Shared, slots: Slots, target: ShardId) -> Outcome<()> {
    catch_up(shared).await?;
    let record = super::ownership(shared).ok_or(DISABLED)?;
    // The step refuses the other cases, or repeats its answer.
    if record.state == State::Idle && record.others().any(|(id, _)| id == target) {
        let answers = report::ask(&shared.handle, &shared.config, &record, target).await;
        let free = answers.leader.ok_or(Stop::text("CLUSTERDOWN the target has no leader"))?.free_bytes;
        if shared.handle.adapter().live_bytes().is_none_or(|all| all > free) {
            let sizes = sizes(shared).await?;
            let bytes: u64 = slots.iter().filter_map(|slot| sizes.get(&slot)).map(|size| size.bytes).sum();
            if bytes > free {
                let [bytes, free] = [bytes, free].map(HumanBytes);
                return Err(Stop::say(format!(
                    "ERR the slots have {bytes}, but the target's disks or its maxmemory have room for only {free}"
                )));
            }
        }
    }
    change(shared, ShardChange::Move(slots, target)).await
}

/// Copies this shard's users, functions and settings to the others, or only to those without slots.
pub(super) async fn share_common(shared: &Shared, only_if_new: bool) -> Outcome<()> {
    catch_up(shared).await?;
    let (record, common) = (super::ownership(shared).ok_or(DISABLED)?, Common::of(&shared.handle).await?);
    let mut outcome = Ok(());
    for (id, _) in record.others().filter(|(id, _)| !only_if_new || record.map.slots_of(*id).is_empty()) {
        outcome = outcome.and(common.send(&shared.handle, id).await);
    }
    outcome
}
