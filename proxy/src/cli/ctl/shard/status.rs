//! `ctl shard status`

use indicatif::HumanBytes;
use serde_json::json;
use tabled::Tabled;

use super::shards::parse;
use crate::cli::ctl::call::{Call, table};
use crate::cli::failure::Failure;
use crate::sharding::status::{MoveStatus, ShardStatus, Status};

/// More ranges than this are only counted in the table.
const SHOWN_RANGES: usize = 4;

#[derive(Tabled)]
struct Row {
    id: String,
    state: &'static str,
    slots: usize,
    ranges: String,
    keys: String,
    size: String,
    leader: String,
}

pub(super) fn run(call: &Call<'_>) -> Result<(), Failure> {
    let status: Status = parse(&call.ask(&["RAFT.SHARD", "STATUS", "FULL"])?)?;
    if !status.enabled {
        return call.show("sharding is not enabled", json!(status));
    }
    let mut lines = vec![table(status.shards.iter().map(row))];
    for shard in &status.shards {
        let current =
            shard.answers.as_ref().and_then(|answers| answers.leader.as_ref()?.current_move.as_ref());
        if let Some(MoveStatus { source, target, slots, stage, .. }) =
            current.filter(|it| it.source == shard.id)
        {
            lines.push(format!("slots {slots} are moving from {source} to {target}: {stage}"));
        }
        if !shard.differences.is_empty() {
            lines.push(format!(
                "{} has other {} than {}",
                shard.id,
                shard.differences.join(" and "),
                status.id
            ));
        }
    }
    lines.extend(status.removed.then(|| format!("{} is removed, and can be stopped", status.id)));
    lines.extend((!status.claimed).then(|| format!("{} serves no slots until `ctl shard claim`", status.id)));
    call.show(&lines.join("\n"), json!(status))
}

fn row(shard: &ShardStatus) -> Row {
    let answers = shard.answers.clone().unwrap_or_default();
    let state = match &answers.leader {
        None => "no leader",
        Some(report) if !report.is_claimed => "unclaimed",
        Some(_) if !answers.silent.is_empty() => "degraded",
        Some(_) => "up",
    };
    let ranges = shard.slots().ranges().count();
    let (keys, size) =
        answers.leader.map(|it| (it.keys.to_string(), HumanBytes(it.bytes).to_string())).unwrap_or_default();
    Row {
        id: shard.id.clone(),
        state,
        slots: shard.slot_count,
        ranges: if ranges > SHOWN_RANGES { format!("{ranges} ranges") } else { shard.slots.clone() },
        keys,
        size,
        leader: shard.nodes.first().cloned().unwrap_or_default(),
    }
}
