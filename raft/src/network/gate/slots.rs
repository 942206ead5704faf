//! Limits on authenticated peer connections.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::types::NodeId;

/// The connection limit per member. A member uses about ten, and more under heavy forwarding.
const MAX_PER_MEMBER: usize = 256;
/// The connection limit shared by all nodes that are still joining, and those of other shards.
const MAX_JOINING: usize = 1024;
/// The total connection limit, since a peer that knows the secret can claim any ID.
const MAX_ALL: usize = 4096;

/// Counts the connections that are served; cheap to clone.
#[derive(Clone, Default)]
pub(super) struct Slots(Arc<Mutex<HashMap<Option<NodeId>, usize>>>);

/// A connection's slot, released on drop.
pub(super) struct Slot {
    slots: Slots,
    of: Option<NodeId>,
}

impl Slots {
    /// Allocates a slot for a member, or for a joining node if `of` is `None`. Returns `None` at a limit.
    pub(super) fn take(&self, of: Option<NodeId>) -> Option<Slot> {
        let most = if of.is_some() { MAX_PER_MEMBER } else { MAX_JOINING };
        let mut counts = self.counts();
        let all: usize = counts.values().sum();
        let own = counts.get(&of).copied().unwrap_or(0);
        if own >= most || all >= MAX_ALL {
            return None;
        }
        counts.insert(of, own + 1);
        Some(Slot { slots: self.clone(), of })
    }

    fn counts(&self) -> MutexGuard<'_, HashMap<Option<NodeId>, usize>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut counts = self.slots.counts();
        match counts.get_mut(&self.of) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(counts.remove(&self.of)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_member_and_the_joining_nodes_have_separate_limits() {
        let slots = Slots::default();
        let mut held: Vec<Slot> = std::iter::from_fn(|| slots.take(Some(1))).collect();
        assert_eq!(held.len(), MAX_PER_MEMBER);
        let joining: Vec<Slot> = std::iter::from_fn(|| slots.take(None)).collect();
        assert_eq!(joining.len(), MAX_JOINING);
        assert!(slots.take(Some(2)).is_some());
        held.pop();
        assert!(slots.take(Some(1)).is_some());
        drop((held, joining));
        assert!(slots.counts().is_empty());
    }

    #[test]
    fn connections_are_accepted_up_to_the_total_limit() {
        let slots = Slots::default();
        let take = |number| slots.take(Some((number / MAX_PER_MEMBER) as u64));
        let mut held: Vec<Slot> = (0..=MAX_ALL).map_while(take).collect();
        assert_eq!(held.len(), MAX_ALL);
        held.pop();
        assert!(take(MAX_ALL).is_some());
    }
}
