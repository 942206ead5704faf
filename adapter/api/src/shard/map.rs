//! The owner of every slot. For the slots of other shards it is only a routing hint.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{SLOTS, Slots};

/// The random number that identifies a shard.
pub type ShardId = u64;

/// How to reach a shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    /// The shard raises it with every change of the other fields.
    pub version: u64,
    /// The ID of its Raft group.
    pub cluster_id: String,
    /// The generation of that group, which rises when a standby site takes over.
    pub generation: u64,
    /// Its members, with the leader first. Clients are redirected to that one.
    pub members: Vec<Member>,
}

/// A node of a shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Its node ID.
    pub id: u64,
    /// `host:port` for clients; empty until the node has announced it.
    pub resp: String,
    /// `host:port` of its Raft listener.
    pub raft: String,
    /// Whether its site has no voters. No command waits for such a node.
    pub is_standby: bool,
}

/// The owner of a slot. Every move raises the epoch, so the highest one is the most recent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Owner {
    epoch: u64,
    shard: ShardId,
}

/// All shards and their slots. It has no gaps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotMap {
    /// The ID of the first shard, which tells the maps of unrelated clusters apart.
    pub founder: ShardId,
    /// The shards, including those without slots.
    pub shards: BTreeMap<ShardId, Shard>,
    /// The shards that have been removed. Only such a shard's own map still has its entry.
    pub removed: BTreeSet<ShardId>,
    /// The first slot of each run with the same owner, ascending from 0.
    runs: Vec<(u16, Owner)>,
}

impl SlotMap {
    /// The map of a single shard.
    pub fn new(id: ShardId, shard: Shard) -> Self {
        let runs = vec![(0, Owner { epoch: 1, shard: id })];
        Self { founder: id, shards: [(id, shard)].into(), removed: BTreeSet::new(), runs }
    }

    /// The shard that owns a slot.
    pub fn owner(&self, slot: u16) -> ShardId {
        self.entry(slot).shard
    }

    /// The slots of a shard.
    pub fn slots_of(&self, shard: ShardId) -> Slots {
        let mut runs = self.runs.clone();
        runs.dedup_by_key(|(_, owner)| owner.shard);
        let ends = runs.iter().skip(1).map(|(first, _)| *first).chain([SLOTS]);
        let own = runs.iter().zip(ends).filter(|((_, owner), _)| owner.shard == shard);
        Slots { ranges: own.map(|((first, _), end)| (*first, end.saturating_sub(1))).collect() }
    }

    /// The epoch in which a slot got its owner.
    pub fn epoch_of(&self, slot: u16) -> u64 {
        self.entry(slot).epoch
    }

    /// The highest epoch of any slot.
    pub fn epoch(&self) -> u64 {
        self.runs.iter().map(|(_, owner)| owner.epoch).max().unwrap_or_default()
    }

    /// Gives slots to a shard.
    pub fn assign(&mut self, slots: &Slots, shard: ShardId, epoch: u64) {
        self.rewrite(|slot, owner| if slots.contains(slot) { Owner { epoch, shard } } else { owner });
    }

    /// Gives each slot the owner and the epoch that `decide` returns for it.
    pub fn assign_each(&mut self, mut decide: impl FnMut(u16) -> (ShardId, u64)) {
        self.rewrite(|slot, _| {
            let (shard, epoch) = decide(slot);
            Owner { epoch, shard }
        });
    }

    /// Takes what is newer in another shard's map. The shard `own` neither gains nor loses a slot by that.
    pub fn merge(&mut self, other: &Self, own: ShardId) {
        for (id, shard) in &other.shards {
            if self.shards.get(id).is_none_or(|known| known.version < shard.version) {
                self.shards.insert(*id, shard.clone());
            }
        }
        self.removed.extend(&other.removed);
        self.shards.retain(|id, _| *id == own || !self.removed.contains(id));
        if self.runs == other.runs {
            return;
        }
        self.rewrite(|slot, known| {
            let told = other.entry(slot);
            if told.epoch > known.epoch && known.shard != own && told.shard != own { told } else { known }
        });
    }

    fn entry(&self, slot: u16) -> Owner {
        let after = self.runs.partition_point(|(first, _)| *first <= slot);
        self.runs[..after].last().map_or_else(Owner::default, |(_, owner)| *owner)
    }

    fn rewrite(&mut self, mut change: impl FnMut(u16, Owner) -> Owner) {
        let mut runs: Vec<_> = (0..SLOTS).map(|slot| (slot, change(slot, self.entry(slot)))).collect();
        runs.dedup_by_key(|(_, owner)| *owner);
        runs.shrink_to_fit();
        self.runs = runs;
    }
}
