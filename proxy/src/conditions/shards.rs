//! The conditions that concern this shard's place among the others.

use super::{Condition, kind};
use crate::sharding::status::{ShardStatus, Status};

pub(super) fn conditions(status: &Status) -> Vec<Condition> {
    if status.enabled && !status.claimed {
        return vec![kind::UNCLAIMED.with("this shard was restored or replaced, and serves no slots")];
    }
    let others = status.shards.iter().filter(|shard| shard.id != status.id && !status.removed);
    others.flat_map(of_other).collect()
}

fn of_other(shard: &ShardStatus) -> Vec<Condition> {
    let (id, mut found) = (&shard.id, Vec::new());
    let Some(answers) = &shard.answers else { return found };
    // Clients do not notice the loss of a shard without slots.
    let down = if shard.slot_count > 0 { kind::SHARD_DOWN } else { kind::SHARD_DEGRADED };
    match &answers.leader {
        None => found.push(down.with(format!("shard {id} has no leader, or cannot be reached"))),
        Some(report) if !report.is_claimed => {
            found.push(down.with(format!("shard {id} has not claimed its slots")))
        }
        Some(_) => found.extend(
            answers
                .silent
                .iter()
                .map(|node| kind::SHARD_DEGRADED.with(format!("node {node} of shard {id} is unreachable"))),
        ),
    }
    if !shard.differences.is_empty() {
        let parts = shard.differences.join(" and ");
        found.push(kind::SHARDS_DIFFER.with(format!("shard {id} has other {parts} than this one")));
    }
    found
}
