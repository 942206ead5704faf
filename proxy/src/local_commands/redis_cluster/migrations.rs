//! Valkey 9's commands for moving slots. A shard takes part in one move at a time, so a call has one target.

use adapter::command::{arg, text};
use adapter::error::Outcome;
use adapter::shard::{Move, Ownership, SLOTS, ShardId, Slots, Stage, State};
use adapter::{Reply, Stop};
use raft::shard::ShardChange;

use super::map::name;
use crate::sharding::{self, moves};
use crate::shared::Shared;

const NOT_SHARDED: Stop = Stop::text("ERR sharding is not enabled; see `raft-proxy ctl shard`");

/// `CLUSTER MIGRATESLOTS SLOTSRANGE start end [start end ...] NODE node-id`
pub(super) async fn begin(shared: &Shared, args: &[&[u8]]) -> Outcome<Reply> {
    let [_, _, first, bounds @ .., word, node] = args else { return Err(text::SYNTAX) };
    if !arg::is(first, "slotsrange") || !arg::is(word, "node") || bounds.is_empty() {
        return Err(text::SYNTAX);
    }
    if bounds.iter().any(|word| arg::is(word, "node")) {
        return Err(Stop::text("ERR a shard moves slots to one node at a time"));
    }
    let slots = slots_of(bounds)?;
    moves::catch_up(shared).await?;
    let record = sharding::ownership(shared).ok_or(NOT_SHARDED)?;
    let has_node = |id: &ShardId| nodes_of(&record, *id).any(|name| name.as_bytes() == *node);
    match record.map.shards.keys().copied().find(has_node) {
        _ if slots.iter().any(|slot| !record.owns(slot)) => {
            Err(Stop::text("ERR Slots are not served by this node."))
        }
        None => Err(Stop::say(format!("ERR Invalid node name: {}", text::shown(node)))),
        Some(id) if id == record.id => Err(Stop::text("ERR Target node can not be this node.")),
        Some(id) => moves::begin(shared, slots, id).await.map(|()| Reply::OK),
    }
}

fn slots_of(bounds: &[&[u8]]) -> Outcome<Slots> {
    const INVALID: Stop = Stop::text("ERR Invalid or out of range slot");
    let slot = |text: &[u8]| u16::try_from(arg::parse_i64(text)?).ok().filter(|slot| *slot < SLOTS);
    let (pairs, []) = bounds.as_chunks::<2>() else { return Err(INVALID) };
    let mut ranges: Vec<(u16, u16)> = Vec::new();
    for [start, end] in pairs {
        let (start, end) = slot(start).zip(slot(end)).ok_or(INVALID)?;
        if start > end {
            return Err(Stop::say(format!(
                "ERR Start slot number {start} is greater than end slot number {end}."
            )));
        }
        if let Some((from, to)) = ranges.iter().find(|(from, to)| start <= *to && *from <= end) {
            return Err(Stop::say(format!(
                "ERR Slot range {start}-{end} overlaps with previous range {from}-{to}."
            )));
        }
        ranges.push((start, end));
    }
    Ok(ranges.into_iter().flat_map(|(start, end)| start..=end).collect())
}

/// The names of a shard's nodes, beginning with its leader.
fn nodes_of(record: &Ownership, id: ShardId) -> impl Iterator<Item = String> {
    let shard = record.map.shards.get(&id).into_iter();
    shard.flat_map(|shard| shard.members.iter().map(|member| name(&shard.cluster_id, &member.id.to_string())))
}

/// `CLUSTER CANCELSLOTMIGRATIONS`
pub(super) async fn cancel(shared: &Shared) -> Outcome<Reply> {
    moves::catch_up(shared).await?;
    if !sharding::ownership(shared).is_some_and(|record| matches!(record.state, State::Sending(..))) {
        return Err(Stop::text("ERR No migrations ongoing"));
    }
    moves::change(shared, ShardChange::Cancel).await.map(|()| Reply::OK)
}

/// `CLUSTER GETSLOTMIGRATIONS`: the current move, and the last one from this shard.
pub(super) async fn list(shared: &Shared) -> Outcome<Reply> {
    moves::catch_up(shared).await?;
    let Some(record) = sharding::ownership(shared) else { return Ok(Reply::Array(Vec::new())) };
    let export = |terms, stage: &Stage, has_ended| match stage {
        Stage::Copying(_) => describe(&record, terms, "snapshotting", ""),
        Stage::Frozen(_) => describe(&record, terms, "failover-paused", ""),
        Stage::Released(_) => {
            describe(&record, terms, if has_ended { "success" } else { "failover-granted" }, "")
        }
        Stage::Cancelled(reason) if reason == ShardChange::CANCELLED => {
            describe(&record, terms, "cancelled", "")
        }
        Stage::Cancelled(reason) => describe(&record, terms, "failed", reason),
    };
    let current = match &record.state {
        State::Sending(terms, stage) => Some(export(terms, stage, false)),
        State::Receiving(terms, receipt) => Some(describe(
            &record,
            terms,
            if receipt.is_sealed { "failover-requested" } else { "receiving-snapshot" },
            "",
        )),
        State::Idle | State::Purging(_) => None,
    };
    let last = record.last_sent.as_ref().map(|(terms, stage)| export(terms, stage, true));
    Ok(Reply::Array(current.into_iter().chain(last).collect()))
}

/// Only the time at which a move began is recorded.
fn describe(record: &Ownership, terms: &Move, state: &str, message: &str) -> Reply {
    let text = |text: &str| Reply::bulk(text.as_bytes());
    let leader = |id| text(&nodes_of(record, id).next().unwrap_or_default());
    let ranges =
        Vec::from_iter(terms.slots.ranges().map(|range| format!("{}-{}", range.start(), range.end())));
    let began = Reply::count(adapter::effects::unix_ms(terms.began_ms, terms.clock_offset) / 1000);
    let fields = [
        ("name", text(&name(&terms.id.source.to_string(), &terms.id.number.to_string()))),
        ("operation", text(if terms.target == record.id { "IMPORT" } else { "EXPORT" })),
        ("slot_ranges", text(&ranges.join(" "))),
        ("target_node", leader(terms.target)),
        ("source_node", leader(terms.id.source)),
        ("create_time", began.clone()),
        ("last_update_time", began.clone()),
        ("last_ack_time", began),
        ("state", text(state)),
        ("message", text(message)),
        ("cow_size", Reply::Integer(0)),
        ("remaining_repl_size", Reply::Integer(0)),
    ];
    Reply::Map(fields.into_iter().map(|(name, value)| (text(name), value)).collect())
}
