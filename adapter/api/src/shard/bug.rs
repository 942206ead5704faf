//! Bugs that a simulator can switch on, to show that it finds them. See `docs/simulation.md`.

use std::cell::Cell;

thread_local! {
    static PLANTED: Cell<Option<Bug>> = const { Cell::new(None) };
}

/// A planted bug in the moves of slots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// A write passes the gate before it is proposed, and not when it is applied.
    GateOnlyAtProposal,
    /// The target serves the slots before the source has released them.
    ActivationWithoutRelease,
    /// The tail lacks the pushes to lists.
    TailMissesPrimitive,
    /// A snapshot lacks the ownership record.
    SnapshotWithoutRecord,
}

impl Bug {
    /// Switches it on for this thread. That has no effect without debug assertions.
    pub fn plant(self) {
        PLANTED.set(Some(self));
    }

    /// Whether it is switched on.
    #[inline(always)]
    pub fn is_planted(self) -> bool {
        cfg!(debug_assertions) && PLANTED.get() == Some(self)
    }
}
