//! The reply to `RAFT.SHARD STATUS`.

use std::collections::BTreeMap;

use adapter::shard::{Move, Ownership, ShardId, Slots, Stage, State};
use serde::{Deserialize, Serialize};

use super::common::PARTS;
use super::report::{self, Answers};
use crate::shared::Shared;

/// The shards, as one of them knows them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Status {
    pub(crate) enabled: bool,
    /// The shard that answers.
    pub(crate) id: String,
    /// False after a restore, until the shard has claimed its slots.
    pub(crate) claimed: bool,
    pub(crate) removed: bool,
    pub(crate) shards: Vec<ShardStatus>,
    /// `idle`, `sending`, `receiving` or `purging`.
    pub(crate) state: String,
    /// The move that the shard takes part in.
    pub(crate) current_move: Option<MoveStatus>,
    /// The last move from the shard that has ended.
    pub(crate) last_move: Option<MoveStatus>,
    /// The keys that it stores in other shards' slots.
    pub(crate) hidden_keys: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ShardStatus {
    pub(crate) id: String,
    pub(crate) cluster_id: String,
    /// Ranges, as in `0-999,2000`.
    pub(crate) slots: String,
    pub(crate) slot_count: usize,
    /// The client addresses, with that of the last known leader first.
    pub(crate) nodes: Vec<String>,
    /// Only with `FULL`, like the next field.
    pub(crate) answers: Option<Answers>,
    /// Which of `users`, `functions` and `settings` are not those of the shard that answers.
    pub(crate) differences: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MoveStatus {
    pub(crate) source: String,
    pub(crate) target: String,
    pub(crate) slots: String,
    /// `copying`, `frozen`, `released` or `cancelled`.
    pub(crate) stage: String,
    /// Why it was cancelled.
    pub(crate) reason: Option<String>,
}

pub(crate) fn name(id: ShardId) -> String {
    format!("{id:016x}")
}

/// Reads the ID of a shard as the status shows it.
pub(super) fn parse_id(name: &[u8]) -> Option<ShardId> {
    ShardId::from_str_radix(std::str::from_utf8(name).ok()?, 16).ok()
}

pub(super) fn hidden_keys(record: &Ownership) -> u64 {
    record.hidden.values().map(|(keys, _)| keys).sum()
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

    pub(super) fn current(record: &Ownership) -> Option<Self> {
        match &record.state {
            State::Sending(terms, stage) => Some(Self::sent(terms, stage)),
            State::Receiving(terms, receipt) => {
                Some(Self::new(terms, if receipt.is_sealed { "frozen" } else { "copying" }, None))
            }
            State::Idle | State::Purging(_) => None,
        }
    }
}

impl ShardStatus {
    /// No slots are the empty text, which is not valid input.
    pub(crate) fn slots(&self) -> Slots {
        self.slots.parse().unwrap_or_default()
    }
}

impl Status {
    /// What this node has applied.
    pub(crate) fn of(shared: &Shared) -> Self {
        let record = super::ownership(shared);
        record.map(|record| Self::new(shared, &record, BTreeMap::new())).unwrap_or_default()
    }

    /// The same, with what each shard answers within a second.
    pub(crate) async fn with_reports(shared: &Shared) -> Self {
        let Some(record) = super::ownership(shared) else { return Self::default() };
        Self::new(shared, &record, report::ask_all(&shared.handle, &shared.config, &record).await)
    }

    fn new(shared: &Shared, record: &Ownership, answers: BTreeMap<ShardId, Answers>) -> Self {
        let digests = |id| Some(answers.get(id)?.leader.as_ref()?.digests);
        let shards = record.map.shards.iter().map(|(id, shard)| {
            let (slots, both) = (record.map.slots_of(*id), digests(id).zip(digests(&record.id)));
            let differs = |(at, _): &(usize, _)| both.is_some_and(|(theirs, ours)| theirs[*at] != ours[*at]);
            ShardStatus {
                id: name(*id),
                cluster_id: shard.cluster_id.clone(),
                slots: slots.to_string(),
                slot_count: slots.iter().count(),
                nodes: shard.members.iter().map(|member| member.resp.clone()).collect(),
                answers: answers.get(id).cloned(),
                differences: PARTS
                    .into_iter()
                    .enumerate()
                    .filter(differs)
                    .map(|(_, part)| part.to_owned())
                    .collect(),
            }
        });
        let state = match &record.state {
            State::Idle => "idle",
            State::Sending(..) => "sending",
            State::Receiving(..) => "receiving",
            State::Purging(_) => "purging",
        };
        Self {
            enabled: true,
            id: name(record.id),
            claimed: shared.handle.has_claimed(record),
            removed: record.is_removed(),
            shards: shards.collect(),
            state: state.to_owned(),
            current_move: MoveStatus::current(record),
            last_move: record.last_sent.as_ref().map(|(terms, stage)| MoveStatus::sent(terms, stage)),
            hidden_keys: hidden_keys(record),
        }
    }

    /// The slots of the shard that answers.
    pub(crate) fn own_slots(&self) -> Slots {
        self.shards.iter().find(|shard| shard.id == self.id).map(ShardStatus::slots).unwrap_or_default()
    }
}
