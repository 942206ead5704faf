//! The reply to `RAFT.SHARD STATUS`.

use adapter::shard::{Move, Ownership, ShardId, Stage, State};
use serde::{Deserialize, Serialize};

/// The shards, as one of them knows them.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Status {
    pub(crate) enabled: bool,
    /// The shard that answers.
    pub(crate) id: Option<String>,
    pub(crate) shards: Vec<ShardStatus>,
    /// `idle`, `sending`, `receiving` or `purging`.
    pub(crate) state: Option<String>,
    /// The move that the shard takes part in.
    pub(crate) current_move: Option<MoveStatus>,
    /// The last move from the shard that has ended.
    pub(crate) last_move: Option<MoveStatus>,
    /// The keys that it stores in other shards' slots.
    pub(crate) hidden_keys: u64,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ShardStatus {
    pub(crate) id: String,
    pub(crate) cluster_id: String,
    /// Ranges, as in `0-999,2000`.
    pub(crate) slots: String,
    pub(crate) slot_count: usize,
    /// The client addresses, with that of the last known leader first.
    pub(crate) nodes: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct MoveStatus {
    pub(crate) source: String,
    pub(crate) target: String,
    pub(crate) slots: String,
    /// `copying`, `frozen`, `released` or `cancelled`.
    pub(crate) stage: String,
    /// Why it was cancelled.
    pub(crate) reason: Option<String>,
}

fn name(id: ShardId) -> String {
    format!("{id:016x}")
}

/// Reads the ID of a shard as the status shows it.
pub(super) fn parse_id(name: &[u8]) -> Option<ShardId> {
    ShardId::from_str_radix(std::str::from_utf8(name).ok()?, 16).ok()
}

impl MoveStatus {
    fn new(terms: &Move, stage: &str, reason: Option<&String>) -> Self {
        let (source, target, slots) = (name(terms.id.source), name(terms.target), terms.slots.to_string());
        Self { source, target, slots, stage: stage.to_owned(), reason: reason.cloned() }
    }

    fn sent(terms: &Move, stage: &Stage) -> Self {
        match stage {
            Stage::Copying(_) => Self::new(terms, "copying", None),
            Stage::Frozen(_) => Self::new(terms, "frozen", None),
            Stage::Released(_) => Self::new(terms, "released", None),
            Stage::Cancelled(reason) => Self::new(terms, "cancelled", Some(reason)),
        }
    }
}

impl Status {
    pub(super) fn of(record: &Ownership) -> Self {
        let (state, current_move) = match &record.state {
            State::Idle => ("idle", None),
            State::Sending(terms, stage) => ("sending", Some(MoveStatus::sent(terms, stage))),
            State::Receiving(terms, receipt) => (
                "receiving",
                Some(MoveStatus::new(terms, if receipt.is_sealed { "frozen" } else { "copying" }, None)),
            ),
            State::Purging(_) => ("purging", None),
        };
        let shards = record.map.shards.iter().map(|(id, shard)| {
            let slots = record.map.slots_of(*id);
            ShardStatus {
                id: name(*id),
                cluster_id: shard.cluster_id.clone(),
                slots: slots.to_string(),
                slot_count: slots.iter().count(),
                nodes: shard.members.iter().map(|member| member.resp.clone()).collect(),
            }
        });
        Self {
            enabled: true,
            id: Some(name(record.id)),
            shards: shards.collect(),
            state: Some(state.to_owned()),
            current_move,
            last_move: record.last_sent.as_ref().map(|(terms, stage)| MoveStatus::sent(terms, stage)),
            hidden_keys: record.hidden.values().map(|(keys, _)| keys).sum(),
        }
    }
}
