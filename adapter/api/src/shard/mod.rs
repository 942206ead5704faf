//! The slots that a shard owns. A shard is one Raft group, and its log is the only authority for its own slots.
//!
//! | Module | Contents |
//! |---|---|
//! | `slots` | a set of slots |
//! | `map` | the owner of every slot, as far as a shard knows |
//! | `ownership` | the record in the shared state, with the move in progress |
//! | `gate` | decides whether a command may use a slot |
//! | `bug` | what the simulator plants |
//!
//! `command::shard` changes the record, and puts every command behind the gate. The stored types are encoded with
//! postcard, so the order of their fields and variants is fixed.

mod bug;
mod gate;
mod map;
mod ownership;
mod slots;

pub use bug::Bug;
pub use gate::{CROSS_SLOT, Gate, MOVING, Reach, is_moving, is_refusal};
pub use map::{Member, Shard, ShardId, SlotMap};
pub use ownership::{
    Counts, Cursor, Handover, Move, MoveId, Ownership, Progress, Receipt, Stage, State, Verified,
};
pub use slots::{InvalidSlots, SLOTS, Slots};
