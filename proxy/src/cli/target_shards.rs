//! The shards into which `import` and `migrate` copy. Each gets the keys of its own slots.

use adapter::shard::Slots;

use super::failure::Failure;
use crate::resp::client::{Client, Value};
use crate::sharding::status::Status;

/// A shard that has slots.
pub(super) struct TargetShard {
    pub(super) nodes: Vec<String>,
    /// `None` if it has all.
    pub(super) slots: Option<Slots>,
}

/// The shards of a cluster; none unless it is sharded. A user who may not ask gets the refusals of the one shard later.
pub(super) fn of(client: &mut Client) -> Result<Vec<TargetShard>, Failure> {
    let Value::Text(json) = client.call(&["RAFT.SHARD", "STATUS", "FULL"])? else { return Ok(Vec::new()) };
    let status: Status = serde_json::from_slice(&json).map_err(Failure::because("cannot read the shards"))?;
    let mut shards = Vec::new();
    for shard in status.shards.into_iter().filter(|shard| shard.slot_count > 0) {
        let report = shard.answers.as_ref().and_then(|answers| answers.leader.as_ref());
        if report.is_some_and(|report| report.current_move.is_some() || !report.is_claimed) {
            return Err(Failure::Failed(format!(
                "shard {} takes part in a move, or has not claimed its slots",
                shard.id
            )));
        }
        let slots = Some(shard.slots()).filter(|slots| *slots != Slots::all());
        let own = (shard.id == status.id).then(|| client.address().to_owned());
        shards.push(TargetShard { nodes: own.into_iter().chain(shard.nodes).collect(), slots });
    }
    Ok(shards)
}

/// Fails if slots have moved since `before` was read.
pub(super) fn check_unchanged(client: &mut Client, before: &[Option<Slots>]) -> Result<(), Failure> {
    let now = Vec::from_iter(of(client)?.into_iter().map(|shard| shard.slots));
    if now.iter().flatten().eq(before.iter().flatten()) {
        return Ok(());
    }
    Err(Failure::Failed("slots of the target have moved; run the command again".to_owned()))
}
