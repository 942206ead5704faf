//! Decides whether a command may use a slot, from the record that the command's own keyspace holds.
//!
//! | The slot | Reads | Writes |
//! |---|---|---|
//! | is owned | run | run |
//! | is frozen, or the target lags too far | run | [`MOVING`] |
//! | is sealed here, and not yet active | [`MOVING`] | [`MOVING`] |
//! | is another shard's | `MOVED` | `MOVED` |
//!
//! Reads of a frozen slot are linearizable: the target accepts a write only after the release is committed, and a read
//! that begins later sees the release.

use std::cell::{Cell, Ref, RefCell};
use std::sync::Arc;

use super::Bug;
use super::{Ownership, Stage, State};
use crate::error::{Outcome, Stop};

const CROSS_SLOT_TEXT: &str = "CROSSSLOT Keys in request don't hash to the same slot";
const MOVING_TEXT: &str = "TRYAGAIN the slot is moving to another shard";
const FOREIGN_KEY_TEXT: &str = "ERR the command uses a key that another shard owns";

/// Refuses a command, script or transaction with keys in several slots.
pub const CROSS_SLOT: Stop = Stop::text(CROSS_SLOT_TEXT);
/// Refuses a command that can run, here or elsewhere, once a move has advanced.
pub const MOVING: Stop = Stop::text(MOVING_TEXT);

/// Whether an error is one of the gate's. The command, script or transaction has then changed nothing.
pub fn is_refusal(error: &str) -> bool {
    error.starts_with("MOVED ") || [CROSS_SLOT_TEXT, MOVING_TEXT, FOREIGN_KEY_TEXT].contains(&error)
}

/// Whether an error is [`MOVING`].
pub fn is_moving(stop: &Stop) -> bool {
    matches!(stop, Stop::Error(text) if text == MOVING_TEXT)
}

/// The keys that the running command may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Those of one slot. The first key of the command or transaction determines it.
    OneSlot,
    /// Those of any slot that the shard serves.
    OwnSlots,
    /// Hidden ones too. Only the steps of a move have this reach.
    Everything,
}

/// The gate of one batch, or of one read.
#[derive(Debug)]
pub struct Gate {
    ownership: RefCell<Arc<Ownership>>,
    index: u64,
    is_throttled: bool,
    slot: Cell<Option<u16>>,
    reach: Cell<Reach>,
    /// The running command loads the data of another server.
    is_loading: Cell<bool>,
    units: Cell<u64>,
}

impl Gate {
    /// `index` is that of the log entry, or 0 for a read. `is_throttled` stops writes to the slots that are being copied.
    pub fn new(ownership: Arc<Ownership>, index: u64, is_throttled: bool) -> Self {
        Self {
            ownership: RefCell::new(ownership),
            index,
            is_throttled,
            slot: Cell::new(None),
            reach: Cell::new(Reach::OneSlot),
            is_loading: Cell::new(false),
            units: Cell::new(0),
        }
    }

    /// The record. It must not be held while the record is replaced.
    pub fn ownership(&self) -> Ref<'_, Arc<Ownership>> {
        self.ownership.borrow()
    }

    /// Follows a change of the stored record.
    pub fn set_ownership(&self, ownership: Arc<Ownership>) {
        self.ownership.replace(ownership);
    }

    /// The revision that changes get now.
    pub fn revision(&self) -> u64 {
        self.ownership().revision(self.index)
    }

    /// Begins the next command or transaction.
    pub fn begin_unit(&self) {
        self.slot.set(None);
        self.reach.set(Reach::OneSlot);
        self.is_loading.set(false);
        self.units.update(|units| units + 1);
    }

    /// Lets the rest of the running command use all own slots, because it carries the commands of another server.
    pub fn begin_loading(&self) {
        self.is_loading.set(true);
        self.reach.set(Reach::OwnSlots);
    }

    /// Whether the running command has [begun to load](Self::begin_loading).
    pub fn is_loading(&self) -> bool {
        self.is_loading.get()
    }

    /// How many commands and transactions have begun.
    pub fn units(&self) -> u64 {
        self.units.get()
    }

    /// The reach of the running command.
    pub fn reach(&self) -> Reach {
        self.reach.get()
    }

    /// Sets the reach of the running command.
    pub fn set_reach(&self, reach: Reach) {
        self.reach.set(reach);
    }

    /// Fails unless the running command may read a slot or, with `writes`, change it.
    pub fn enter(&self, slot: u16, writes: bool) -> Outcome<()> {
        let (ownership, reach) = (self.ownership(), self.reach.get());
        let is_skipped = Bug::GateOnlyAtProposal.is_planted() && self.index != 0;
        if reach == Reach::Everything || !ownership.is_enabled || is_skipped {
            return Ok(());
        }
        if reach == Reach::OneSlot {
            if self.slot.get().is_some_and(|first| first != slot) {
                return Err(CROSS_SLOT);
            }
            self.slot.set(Some(slot));
        }
        let waits = match &ownership.state {
            State::Sending(terms, Stage::Copying(_)) => {
                writes && self.is_throttled && terms.slots.contains(slot)
            }
            State::Sending(terms, Stage::Frozen(_)) => writes && terms.slots.contains(slot),
            // A redirect to the source could come straight back.
            State::Receiving(terms, receipt) => receipt.is_sealed && terms.slots.contains(slot),
            _ => false,
        };
        match (waits, ownership.owns(slot), reach) {
            (true, ..) => Err(MOVING),
            (false, true, _) => Ok(()),
            (false, false, Reach::OneSlot) => Err(moved(&ownership, slot)),
            // The other shard would refuse the command's other keys.
            (false, false, _) => Err(Stop::text(FOREIGN_KEY_TEXT)),
        }
    }
}

/// Redis writes IPv6 addresses without brackets.
fn moved(ownership: &Ownership, slot: u16) -> Stop {
    let owner = ownership.map.shards.get(&ownership.map.owner(slot));
    let address =
        owner.and_then(|shard| shard.members.iter().map(|member| &member.resp).find(|it| !it.is_empty()));
    address.map_or(MOVING, |address| Stop::say(format!("MOVED {slot} {}", address.replace(['[', ']'], ""))))
}
