//! The free disk space of the members.

use std::collections::{BTreeMap, BTreeSet};

use crate::types::NodeId;

/// The bytes that each member can still store.
#[derive(Default)]
pub(super) struct Headroom {
    pub(super) own: Option<u64>,
    /// What each other member has last reported, and this node's value at that time.
    others: BTreeMap<NodeId, (u64, u64)>,
}

impl Headroom {
    pub(super) fn report(&mut self, member: NodeId, bytes: Option<u64>) {
        match bytes {
            Some(bytes) => self.others.insert(member, (bytes, self.own.unwrap_or(0))),
            None => self.others.remove(&member),
        };
    }

    pub(super) fn keep(&mut self, members: &BTreeSet<NodeId>) {
        self.others.retain(|id, _| members.contains(id));
    }

    /// What the leader and a majority of each set of voters can store. A member is assumed to have written as much as
    /// this node since its report. Members that are down do not count, unless no majority is up.
    pub(super) fn of_quorum(
        &self,
        me: NodeId,
        leader: Option<NodeId>,
        configs: &[BTreeSet<NodeId>],
        is_down: impl Fn(NodeId) -> bool,
    ) -> u64 {
        let own = self.own.unwrap_or(u64::MAX);
        let of = |id: NodeId| {
            let report = self.others.get(&id).filter(|_| id != me);
            report.map_or(own, |(bytes, own_then)| bytes.saturating_sub(own_then.saturating_sub(own)))
        };
        let of_majority = |voters: &BTreeSet<NodeId>| {
            let mut all: Vec<u64> = voters.iter().filter(|id| !is_down(**id)).map(|id| of(*id)).collect();
            all.sort_unstable();
            all.get(all.len().saturating_sub(voters.len() / 2 + 1)).copied()
        };
        configs.iter().filter_map(of_majority).chain(leader.map(of)).min().unwrap_or(own)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_and_a_live_majority_decide() {
        let (mut headroom, voters) = (Headroom { own: Some(900), ..Headroom::default() }, [[1, 2, 3].into()]);
        headroom.report(2, Some(500));
        headroom.report(3, Some(70));
        assert_eq!(headroom.of_quorum(1, Some(1), &voters, |_| false), 500);
        assert_eq!(headroom.of_quorum(1, Some(3), &voters, |_| false), 70);
        assert_eq!(headroom.of_quorum(1, Some(1), &voters, |id| id == 2), 70);
        headroom.own = Some(800);
        assert_eq!(headroom.of_quorum(1, Some(1), &voters, |_| false), 400);
    }
}
