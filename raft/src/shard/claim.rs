//! A shard that was restored, recovered or taken over may have missed a release, so it serves nothing until it has asked all the others.
//!
//! 1. Read the committed record of every shard that is not given up.
//! 2. End each move that involves a shard which does not serve. Its source's record decides.
//! 3. Leave each slot with the serving shard that has it. Give the others to the newest copy.
//!
//! A slot of which no shard has a copy is *lost*. It is served again, empty, only if the operator accepts that.

use std::collections::{BTreeMap, BTreeSet};

use adapter::command::shard::{SourceStep, Step, TargetStep};
use adapter::shard::{Move, Ownership, Shard, ShardId, SlotMap, Slots, Stage, State};
use futures_util::future::join_all;

use super::remote::{Remote, addresses_of};
use super::{Group, ShardError, local};
use crate::replica::Replica;

/// A claim raises the version of the shard's entry by this much, so that the group which it replaces never catches up.
const VERSION_STEP: u64 = 1 << 32;

/// The terms of a claim.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Claim {
    /// A Raft address of each other shard that is no longer where the map has it.
    pub addresses: Vec<String>,
    /// The shards that are given up.
    pub without: BTreeSet<ShardId>,
    /// Whether lost slots are served again.
    pub accepts_loss: bool,
}

/// A shard that has answered.
struct Part {
    /// `None` for this shard.
    remote: Option<Remote>,
    record: Ownership,
    serves: bool,
}

impl Part {
    async fn at(replica: &Replica, address: &str) -> Result<Self, ShardError> {
        let mut remote = Remote::connect(replica, address).await?;
        let (serves, record) = remote.identify().await?;
        remote.id = record.id;
        Ok(Self { remote: Some(remote), serves, record })
    }

    /// The shard with this ID, if it answers at one of the entry's addresses.
    async fn find(replica: &Replica, id: ShardId, entry: &Shard) -> Option<Self> {
        let parts = join_all(addresses_of(entry).into_iter().map(|address| Self::at(replica, address))).await;
        parts.into_iter().flatten().find(|part| part.record.id == id)
    }
}

struct Survey<'a> {
    replica: &'a Replica,
    own: ShardId,
    parts: BTreeMap<ShardId, Part>,
}

fn refused<T>(reason: String) -> Result<T, ShardError> {
    Err(ShardError::Refused(reason))
}

impl Claim {
    pub(super) async fn run(self, replica: &Replica) -> Result<(), ShardError> {
        let mut survey = Survey::take(replica, &self).await?;
        survey.check_original().await?;
        for terms in survey.stranded_moves() {
            survey.end(&terms).await?;
        }
        let (record, mut map) = (&survey.parts[&survey.own].record, survey.merged(&self));
        if record.state != State::Idle {
            return Err(ShardError::unavailable("the shard is still busy with a move"));
        }
        let lost = survey.decide(&mut map)?;
        if !lost.is_empty() && !self.accepts_loss {
            return refused(format!(
                "no shard has the data of slots {lost}; restore later backups, or accept the loss"
            ));
        }
        let version = map.shards.get(&record.id).map_or(0, |own| own.version) + VERSION_STEP;
        map.shards.insert(record.id, local::describe(replica, version));
        replica.step(Step::Claim(map, record.slots())).await.map(drop)
    }
}

impl<'a> Survey<'a> {
    async fn take(replica: &'a Replica, claim: &Claim) -> Result<Self, ShardError> {
        let record = replica.step(Step::Read).await?;
        let (own, founder) = (record.id, record.map.founder);
        let part = Part { remote: None, serves: replica.has_claimed(&record), record };
        let mut survey = Self { replica, own, parts: [(own, part)].into() };
        for address in &claim.addresses {
            let part = Part::at(replica, address).await?;
            if part.record.map.founder != founder {
                return refused(format!("{address} is a shard of another cluster"));
            }
            if survey.parts.insert(part.record.id, part).is_some() {
                return refused(format!("the shard of {address} is given twice"));
            }
        }
        loop {
            let map = survey.merged(claim);
            if let Some(id) = survey.parts.keys().find(|id| map.removed.contains(id)) {
                return refused(format!("shard {id:016x} answers, but is removed or given up"));
            }
            let Some((id, entry)) = map.shards.iter().find(|(id, _)| !survey.parts.contains_key(id)) else {
                return Ok(survey);
            };
            let Some(part) = Part::find(replica, *id, entry).await else {
                return refused(format!(
                    "shard {id:016x} does not answer; name its new address, or give it up"
                ));
            };
            survey.parts.insert(*id, part);
        }
    }

    /// The newest entries of all shards that are not given up.
    fn merged(&self, claim: &Claim) -> SlotMap {
        let mut map = self.parts[&self.own].record.map.clone();
        map.removed.extend(&claim.without);
        self.parts.values().for_each(|part| map.merge(&part.record.map, self.own));
        map
    }

    /// Fails if another group still is this shard. A copy that knows no other shard takes nothing from it.
    async fn check_original(&self) -> Result<(), ShardError> {
        let others = self.parts.values().filter(|part| part.remote.is_some());
        let entries = others.filter_map(|part| part.record.map.shards.get(&self.own));
        let newest = entries.max_by_key(|entry| entry.version);
        if let Some(entry) = newest.filter(|entry| entry.cluster_id != self.replica.cluster_id)
            && Part::find(self.replica, self.own, entry).await.is_some_and(|part| part.serves)
        {
            return refused(format!(
                "the cluster {} still serves this shard; stop it first",
                entry.cluster_id
            ));
        }
        Ok(())
    }

    fn serves(&self, id: ShardId) -> bool {
        self.parts.get(&id).is_some_and(|part| part.serves)
    }

    /// The moves that cannot end by themselves. One may be listed twice.
    fn stranded_moves(&self) -> Vec<Move> {
        let moves = self.parts.values().filter_map(|part| match &part.record.state {
            State::Sending(terms, _) | State::Receiving(terms, _) => Some(terms),
            State::Idle | State::Purging(_) => None,
        });
        moves.filter(|terms| !self.serves(terms.id.source) || !self.serves(terms.target)).cloned().collect()
    }

    /// Returns `None` if the shard is given up.
    async fn step(&mut self, id: ShardId, step: Step) -> Result<Option<&Ownership>, ShardError> {
        let Some(part) = self.parts.get_mut(&id) else { return Ok(None) };
        let group: &dyn Group = part.remote.as_ref().map_or(self.replica, |remote| remote);
        part.record = group.step(step).await?;
        Ok(Some(&part.record))
    }

    async fn end(&mut self, terms: &Move) -> Result<(), ShardError> {
        let (id, source, target) = (terms.id, terms.id.source, terms.target);
        let cancel = SourceStep::Cancel("a shard was restored or given up".to_owned());
        let stage = self.step(source, Step::Source(id, cancel)).await?.and_then(|record| record.stage_of(id));
        let handover = if let Some(Stage::Released(handover)) = stage { Some(*handover) } else { None };
        if let Some(handover) = handover
            && let Some(record) = self.step(target, Step::Target(id, TargetStep::Activate(handover))).await?
            && matches!(&record.state, State::Receiving(terms, receipt) if terms.id == id && receipt.is_sealed)
        {
            return Err(ShardError::unavailable(
                "the target's clock has not reached the time of the release",
            ));
        }
        self.step(target, Step::Target(id, TargetStep::Discard)).await?;
        if let Some(handover) = handover {
            // The other shards may have learned of the release, but the target only by serving the slots.
            let knows_later_owner = |Part { record, .. }: &Part| {
                let later = handover.epoch + u64::from(record.id != target);
                terms.slots.iter().any(|slot| record.map.epoch_of(slot) >= later)
            };
            if !self.parts.values().any(knows_later_owner) {
                self.step(source, Step::Source(id, SourceStep::TakeBack)).await?;
            }
        }
        self.step(source, Step::Source(id, SourceStep::Finish)).await.map(drop)
    }

    /// Assigns all slots, and returns the lost ones that this shard gets.
    fn decide(&self, map: &mut SlotMap) -> Result<Slots, ShardError> {
        let raised = self.parts.values().map(|part| part.record.map.epoch()).max().unwrap_or_default() + 1;
        // All claims agree on it, so no two of them take the slots of a shard that is given up.
        let heir = self.parts.keys().next().copied().unwrap_or(self.own);
        let (mut lost, mut has_orphans) = (Vec::new(), false);
        map.assign_each(|slot| {
            let maps = self.parts.values().map(|part| &part.record.map);
            let (epoch, newest) =
                maps.map(|map| (map.epoch_of(slot), map.owner(slot))).max().unwrap_or_default();
            if self.serves(newest) {
                return (newest, epoch);
            }
            let holders = self.parts.values().filter(|part| part.record.owns(slot));
            if let Some(holder) = holders.max_by_key(|part| (part.serves, part.record.map.epoch_of(slot))) {
                return (holder.record.id, raised);
            }
            let owner = if self.parts.contains_key(&newest) { newest } else { heir };
            has_orphans |= owner != newest && owner != self.own;
            lost.extend((owner == self.own).then_some(slot));
            (owner, raised)
        });
        if has_orphans {
            return refused(format!(
                "shard {heir:016x} must claim first, because it gets the slots of those given up"
            ));
        }
        Ok(lost.into_iter().collect())
    }
}
