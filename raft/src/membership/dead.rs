//! Automatic removal of voters that have been unreachable for a long time. Off by default, because a node that is down
//! for maintenance can return, but a removed one cannot.
//!
//! With `cluster.size`, this is how a cluster shrinks: it keeps that many voters, and those that `cluster.join` lists.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use conf::Live;
use tokio::time::Instant;

use super::plan;
use crate::types::NodeId;

/// The interval between liveness checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Tracks how long each voter has been unreachable.
pub(crate) struct DeadVoterDetector {
    config: Live,
    silent: Mutex<Silent>,
}

/// The extra inputs of a liveness check when `cluster.size` is set. Empty otherwise.
#[derive(Default)]
pub(super) struct Declared {
    /// Members that are never removed.
    pub(super) listed: BTreeSet<NodeId>,
    /// Learners that are to become voters. A dead one is removed even if listed, since it blocks all other changes.
    pub(super) joining: BTreeSet<NodeId>,
}

#[derive(Default)]
struct Silent {
    looked: Option<Instant>,
    since: BTreeMap<NodeId, Instant>,
}

impl DeadVoterDetector {
    /// A voter is dead after `raft.remove_dead_after` without a reply. None is removed at or below
    /// `raft.remove_dead_min_voters` voters.
    pub(crate) fn new(config: Live) -> Self {
        Self { config, silent: Mutex::default() }
    }

    /// Whether a liveness check is due.
    pub(super) fn is_due(&self) -> bool {
        if self.config.load().raft.remove_dead_after.is_zero() {
            return false;
        }
        let mut silent = self.silent.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        if silent.looked.is_some_and(|looked| now - looked < CHECK_INTERVAL) {
            return false;
        }
        // This node was not the leader for a while, so it has no observations of that period.
        if silent.looked.is_some_and(|looked| now - looked > CHECK_INTERVAL * 10) {
            silent.since.clear();
        }
        silent.looked = Some(now);
        true
    }

    /// Records which members are alive. Returns a dead member to remove, provided that enough voters and a reachable
    /// majority remain.
    pub(super) fn look(
        &self,
        voters: &BTreeSet<NodeId>,
        alive: &BTreeSet<NodeId>,
        declared: &Declared,
    ) -> Option<NodeId> {
        self.look_at(Instant::now(), voters, alive, declared)
    }

    fn look_at(
        &self,
        now: Instant,
        voters: &BTreeSet<NodeId>,
        alive: &BTreeSet<NodeId>,
        declared: &Declared,
    ) -> Option<NodeId> {
        let (after, min_voters) = {
            let config = self.config.load();
            (config.raft.remove_dead_after, config.raft.remove_dead_min_voters.max(config.cluster.size))
        };
        let mut silent = self.silent.lock().unwrap_or_else(PoisonError::into_inner);
        let watched = voters | &declared.joining;
        silent.since.retain(|id, _| watched.contains(id) && !alive.contains(id));
        for id in watched.difference(alive) {
            silent.since.entry(*id).or_insert(now);
        }
        let mut dead = silent.since.iter().filter(|(_, since)| now - **since >= after).map(|(id, _)| *id);
        if let Some(joining) = dead.clone().find(|id| declared.joining.contains(id)) {
            return Some(joining);
        }
        if voters.len() <= min_voters || plan::quorum(voters, alive).is_err() {
            return None;
        }
        let dead = dead.find(|id| !declared.listed.contains(id))?;
        let left: BTreeSet<NodeId> = voters.iter().copied().filter(|id| *id != dead).collect();
        plan::quorum(&left, alive).is_ok().then_some(dead)
    }
}

#[cfg(test)]
mod tests {
    use conf::ClusterConfig;

    use super::*;

    fn after_ten_seconds(min_voters: usize) -> Live {
        let mut config = ClusterConfig::default();
        (config.raft.remove_dead_after, config.raft.remove_dead_min_voters) =
            (Duration::from_secs(10), min_voters);
        Live::new(config)
    }

    fn ids(ids: &[NodeId]) -> BTreeSet<NodeId> {
        ids.iter().copied().collect()
    }

    #[test]
    fn a_voter_is_dead_after_the_time_and_not_below_the_minimum_or_without_a_majority() {
        let start = Instant::now();
        let later = start + Duration::from_secs(10);
        let after_ten = |min, voters: &[NodeId], alive: &[NodeId]| {
            let dead = DeadVoterDetector::new(after_ten_seconds(min));
            assert_eq!(dead.look_at(start, &ids(voters), &ids(alive), &Declared::default()), None);
            dead.look_at(later, &ids(voters), &ids(alive), &Declared::default())
        };
        assert_eq!(after_ten(3, &[1, 2, 3, 4], &[1, 2, 3]), Some(4));
        assert_eq!(after_ten(4, &[1, 2, 3, 4], &[1, 2, 3]), None);
        assert_eq!(after_ten(3, &[1, 2, 3, 4], &[1, 2]), None);
        assert_eq!(after_ten(3, &[1, 2, 3, 4, 5], &[1, 2, 3]), Some(4));
        assert!(!DeadVoterDetector::new(Live::new(ClusterConfig::default())).is_due());
    }

    #[test]
    fn a_declared_size_keeps_listed_voters_and_drops_a_dead_newcomer() {
        let after_ten = |size, alive: &[NodeId], listed: &[NodeId], joining: &[NodeId]| {
            let mut config = ClusterConfig::clone(&after_ten_seconds(3).load());
            config.cluster.size = size;
            let (dead, start) = (DeadVoterDetector::new(Live::new(config)), Instant::now());
            let declared = Declared { listed: ids(listed), joining: ids(joining) };
            let look = |at| dead.look_at(at, &ids(&[1, 2, 3, 4, 5]), &ids(alive), &declared);
            assert_eq!(look(start), None);
            look(start + Duration::from_secs(10))
        };
        assert_eq!(after_ten(5, &[1, 2, 3], &[], &[]), None);
        assert_eq!(after_ten(4, &[2, 3, 4], &[1, 2, 3, 4], &[]), Some(5));
        assert_eq!(after_ten(4, &[2, 3, 4, 5], &[1, 2, 3, 4], &[]), None);
        assert_eq!(after_ten(6, &[2, 3, 4, 5], &[1, 6], &[6]), Some(6));
        assert_eq!(after_ten(6, &[2, 3, 4, 5, 6], &[1, 6], &[6]), None);
    }

    #[test]
    fn one_reply_resets_the_timer() {
        let dead = DeadVoterDetector::new(after_ten_seconds(3));
        let (start, voters) = (Instant::now(), ids(&[1, 2, 3, 4]));
        let at = |seconds, alive: &[NodeId]| {
            dead.look_at(start + Duration::from_secs(seconds), &voters, &ids(alive), &Declared::default())
        };
        assert_eq!(at(0, &[1, 2, 3]), None);
        assert_eq!(at(9, &[1, 2, 3, 4]), None);
        assert_eq!(at(11, &[1, 2, 3]), None);
        assert_eq!(at(21, &[1, 2, 3]), Some(4));
    }
}
