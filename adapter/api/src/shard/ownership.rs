//! The ownership record. It is content, so every snapshot and backup has it.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Shard, ShardId, SlotMap, Slots};
use crate::error::{Outcome, StorageError};
use crate::keyspace::{Flow, Keyspace, KeyspaceMut, Point, SHARED_STATE};
use crate::snapshot::SliceStart;

/// The sorted set in [`SHARED_STATE`] whose only member is the record. Reading it never waits for a Kiwi server.
const KEY: &[u8] = b"ownership";

/// What a shard owns. A cluster that has never been sharded has no such record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ownership {
    /// This shard.
    pub id: ShardId,
    /// False once sharding is disabled. The record then remains only for `revision_base`.
    pub is_enabled: bool,
    /// The owners of all slots.
    pub map: SlotMap,
    /// The move in progress. A shard takes part in one at a time.
    pub state: State,
    /// The stored keys in slots that this shard does not own.
    pub hidden: Counts,
    /// What is added to a log index to give a revision. It keeps revisions increasing when keys come from another log.
    pub revision_base: u64,
    /// The number of the last move from each shard, so that a delayed request cannot begin an older one.
    pub last_received: BTreeMap<ShardId, u64>,
    /// The last move from this shard that has ended, and how.
    pub last_sent: Option<(Move, Stage)>,
}

/// For each database, the number of keys and of those with a deadline.
pub type Counts = BTreeMap<u8, (u64, u64)>;

/// A shard's part in a move.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    /// It has none.
    Idle,
    /// It is the source.
    Sending(Move, Stage),
    /// It is the target.
    Receiving(Move, Receipt),
    /// It deletes its hidden keys, and has come this far.
    Purging(SliceStart),
}

/// Identifies a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveId {
    /// The shard that gives the slots away.
    pub source: ShardId,
    /// It increases with each move of that shard.
    pub number: u64,
}

/// The terms of a move.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    /// Its ID.
    pub id: MoveId,
    /// The shard that receives the slots.
    pub target: ShardId,
    /// The slots.
    pub slots: Slots,
    /// The source's log time when the move began.
    pub began_ms: u64,
    /// The source's [clock offset](Keyspace::clock_offset) at that time.
    pub clock_offset: i64,
}

/// How far a move is at its source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    /// The source serves the slots, and records their changes.
    Copying(Verified),
    /// Since this log time, the source serves only reads.
    Frozen(u64),
    /// The slots belong to the target. This is final.
    Released(Handover),
    /// The slots stay with the source, for this reason. This is final.
    Cancelled(String),
}

/// The keys whose digests were equal on the source and the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Verified {
    /// Those before this position.
    Before(SliceStart),
    /// All of them.
    All,
}

/// The source's state when it released the slots.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handover {
    /// The new epoch of the slots.
    pub epoch: u64,
    /// No key of the source has had a higher revision.
    pub revision: u64,
    /// Its log time.
    pub at_ms: u64,
}

/// How far a move is at its target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    /// How many milliseconds the target's log time is ahead of the source's.
    pub shift_ms: i64,
    /// What has arrived.
    pub progress: Progress,
    /// The copy is complete. The target then keeps it until it learns the source's decision.
    pub is_sealed: bool,
}

/// What the target has received. Any leader of the source can continue from it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The number of parcels.
    pub parcels: u64,
    /// The random number of the last parcel's sender.
    pub sender: u64,
    /// The keys that were copied.
    pub cursor: Cursor,
    /// The cursor's own key is incomplete.
    pub is_cut: bool,
    /// The offset in the source's tail at which the copied keys were last equal to the source's.
    pub synced: u64,
    /// The offset up to which the tail has been applied.
    pub applied: u64,
}

impl Progress {
    /// Whether all copied keys are as the source had them at this offset.
    pub fn is_at(&self, offset: u64) -> bool {
        self.synced == offset && self.applied == offset && !self.is_cut
    }
}

/// A position in the order of all keys: by database, then in hash order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cursor {
    /// Before the first key.
    #[default]
    Start,
    /// After this key of this database.
    After(u8, Bytes),
    /// After the last key.
    End,
}

impl Cursor {
    /// Whether a key is before the cursor.
    pub fn has_passed(&self, database: u8, key: &[u8]) -> bool {
        match self {
            Self::Start => false,
            Self::After(of, last) => (database, Point::of(key), key) <= (*of, Point::of(last), &last[..]),
            Self::End => true,
        }
    }
}

impl Ownership {
    /// The record of a single shard with all slots.
    pub fn new(id: ShardId, shard: Shard) -> Self {
        Self {
            id,
            is_enabled: true,
            map: SlotMap::new(id, shard),
            state: State::Idle,
            hidden: Counts::new(),
            revision_base: 0,
            last_received: BTreeMap::new(),
            last_sent: None,
        }
    }

    /// This shard's entry in the map.
    pub fn own(&self) -> Option<&Shard> {
        self.map.shards.get(&self.id)
    }

    /// The slots of this shard.
    pub fn slots(&self) -> Slots {
        self.map.slots_of(self.id)
    }

    /// The other shards.
    pub fn others(&self) -> impl Iterator<Item = (ShardId, &Shard)> {
        self.map.shards.iter().map(|(id, shard)| (*id, shard)).filter(|(id, _)| *id != self.id)
    }

    /// Whether this shard has been removed. It then only redirects.
    pub fn is_removed(&self) -> bool {
        self.map.removed.contains(&self.id)
    }

    /// Whether this Raft group may serve the shard's slots. One that was restored, recovered or taken over has another ID
    /// or generation, and may have missed a release. A group that the others have replaced or given up may not either.
    pub fn is_claimed_by(&self, cluster_id: &str, generation: u64) -> bool {
        self.own().is_some_and(|own| own.cluster_id == cluster_id && own.generation == generation)
            && (!self.is_removed() || self.slots().is_empty())
    }

    /// Whether the storage may have keys in the slots of other shards. After a claim, they are not counted.
    pub fn hides_keys(&self) -> bool {
        !self.hidden.is_empty() || matches!(self.state, State::Purging(_))
    }

    /// Whether a key of the shared state is the record.
    pub fn is_key(database: u8, key: &[u8]) -> bool {
        database == SHARED_STATE && key == KEY
    }

    /// The stage of the current or the last move from this shard, if it has this ID.
    pub fn stage_of(&self, id: MoveId) -> Option<&Stage> {
        match (&self.state, &self.last_sent) {
            (State::Sending(terms, stage), _) | (_, Some((terms, stage))) if terms.id == id => Some(stage),
            _ => None,
        }
    }

    /// Whether this shard owns a slot.
    pub fn owns(&self, slot: u16) -> bool {
        self.map.owner(slot) == self.id
    }

    /// The revision of the log entry with this index. 0 stands for no revision, and stays.
    pub fn revision(&self, index: u64) -> u64 {
        if index == 0 { 0 } else { index.saturating_add(self.revision_base) }
    }

    /// Looks up the stored record, without any cache.
    pub fn stored(keyspace: &(impl Keyspace + ?Sized)) -> Outcome<Option<Self>> {
        let (selected, mut found) = (keyspace.selected(), None);
        keyspace.select(SHARED_STATE);
        let visited = keyspace.zset_visit(KEY, Point(0), &mut |_, member, _| {
            found = Some(Self::decode(member));
            Flow::Break(())
        });
        keyspace.select(selected);
        visited?;
        Ok(found.transpose()?)
    }

    /// Replaces the stored record, or removes it.
    pub fn store(keyspace: &mut dyn KeyspaceMut, record: Option<Self>) -> Outcome<()> {
        let selected = keyspace.selected();
        keyspace.select(SHARED_STATE);
        let stored = keyspace.remove(KEY).and_then(|_| match &record {
            Some(record) => keyspace.zset_put(KEY, &record.encode(), 0.0).map(drop),
            None => Ok(()),
        });
        keyspace.select(selected);
        keyspace.gathered().slots_changed();
        stored.map(|()| keyspace.note_ownership(record.map(Arc::new)))
    }

    /// The stored form.
    pub fn encode(&self) -> Vec<u8> {
        // Writing plain data to a vector cannot fail.
        postcard::to_vec(self).unwrap_or_default()
    }

    /// Reads the stored form.
    pub fn decode(bytes: &[u8]) -> Result<Self, StorageError> {
        postcard::from_bytes(bytes)
            .map_err(|error| StorageError::Corrupt(format!("the ownership record: {error}")))
    }
}
