//! Whether this node's disk, storage or links are much slower than the others'.
//!
//! Every verdict is a comparison. A long command or an overloaded disk that slows all nodes alike is no fault of one
//! node, and another leader would not help.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::election::majority::is_quorum;
use crate::health::HealthView;
use crate::network::message::Pace;
use crate::types::NodeId;

/// A storage that has applied nothing for this long is compared with the others.
pub(super) const STALLED_AFTER: Duration = Duration::from_millis(2500);
/// A log whose last writes all took this long is compared with the others.
pub(super) const SLOW_WRITE: Duration = Duration::from_millis(100);
/// A node is at fault if it takes this many times as long as another.
const FACTOR: u32 = 4;

/// Entries that are committed and wait for the storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Wait {
    /// The applied index, which has not changed.
    applied: u64,
    /// The committed index when the wait began.
    committed: u64,
    /// Summed over the checks, so that a pause of the whole process does not count.
    pub(super) lasted: Duration,
}

impl Wait {
    /// The wait at a check that comes `interval` after the one that found `before`.
    pub(super) fn next(
        before: Option<Self>,
        applied: u64,
        committed: u64,
        interval: Duration,
    ) -> Option<Self> {
        match before {
            Some(wait) if wait.applied == applied => Some(Self { lasted: wait.lasted + interval, ..wait }),
            _ => (committed > applied).then_some(Self { applied, committed, lasted: Duration::ZERO }),
        }
    }

    /// Whether a peer with this applied index and pace has applied the same entries much faster.
    pub(super) fn is_outrun_by(&self, applied: u64, pace: Pace) -> bool {
        let during_wait = pace.long_run.filter(|(_, ago)| *ago <= self.lasted + STALLED_AFTER);
        let took = during_wait.map(|(took, _)| took).unwrap_or_default();
        applied >= self.committed && self.lasted >= STALLED_AFTER + took * FACTOR
    }
}

/// Whether a peer writes its log much faster than this node, whose fastest recent write took `own`.
pub(super) fn writes_faster(own: Duration, pace: Pace) -> bool {
    pace.log_write.is_some_and(|theirs| theirs * FACTOR <= own)
}

/// How long `node` takes to hear from a quorum, with these round trips to other members; none if it reaches no quorum.
pub(super) fn quorum_round_trip(
    configs: &[BTreeSet<NodeId>],
    node: NodeId,
    mut round_trips: Vec<(NodeId, Duration)>,
) -> Option<Duration> {
    round_trips.push((node, Duration::ZERO));
    round_trips.sort_by_key(|(_, round_trip)| *round_trip);
    let nodes: Vec<NodeId> = round_trips.iter().map(|(node, _)| *node).collect();
    (0..nodes.len()).find(|last| is_quorum(configs, &nodes[..=*last])).map(|last| round_trips[last].1)
}

/// The other voters without alarms that reach a quorum without this node, within `limit` and much faster than `own`.
pub(super) fn better_connected(
    configs: &[BTreeSet<NodeId>],
    own: Duration,
    limit: Duration,
    view: &HealthView,
) -> Vec<NodeId> {
    let is_faster = |peer: &NodeId| {
        let links = view.links.iter().filter(|link| link.from == *peer && link.to != view.node);
        let round_trips =
            links.filter_map(|link| Some((link.to, Duration::from_micros(link.round_trip_us?))));
        quorum_round_trip(configs, *peer, round_trips.collect())
            .is_some_and(|theirs| theirs < limit && theirs * FACTOR <= own)
    };
    let peers = view.members.iter().filter(|member| member.id != view.node);
    let peers = peers.filter(|member| member.voter && member.alarms.is_empty());
    peers.map(|member| member.id).filter(is_faster).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::{LinkHealth, LinkState, MemberHealth, MemberState};

    const SECOND: Duration = Duration::from_secs(1);

    fn waited(seconds: u32) -> Wait {
        (0..=seconds).fold(None, |wait, _| Wait::next(wait, 10, 12, SECOND)).unwrap()
    }

    #[test]
    fn any_progress_restarts_the_wait() {
        assert_eq!(waited(9).lasted, SECOND * 9);
        assert_eq!(Wait::next(Some(waited(9)), 11, 12, SECOND).unwrap().lasted, Duration::ZERO);
        assert_eq!(Wait::next(Some(waited(9)), 12, 12, SECOND), None);
    }

    #[test]
    fn a_command_that_is_long_everywhere_is_no_stall() {
        let ran =
            |took: u32, ago: u32| Pace { long_run: Some((SECOND * took, SECOND * ago)), log_write: None };
        assert!(!waited(2).is_outrun_by(12, Pace::default()));
        assert!(waited(3).is_outrun_by(12, Pace::default()));
        assert!(!waited(60).is_outrun_by(11, Pace::default()), "the peer is still busy with it");
        assert!(!waited(12).is_outrun_by(12, ran(3, 9)));
        assert!(waited(15).is_outrun_by(12, ran(3, 12)));
        assert!(waited(3).is_outrun_by(12, ran(30, 600)), "that was another command");
    }

    #[test]
    fn a_quorum_is_as_far_as_its_farthest_member() {
        let five = [BTreeSet::from([1, 2, 3, 4, 5])];
        let took = |seconds: &[(NodeId, u32)]| {
            quorum_round_trip(&five, 1, seconds.iter().map(|(node, n)| (*node, SECOND * *n)).collect())
        };
        assert_eq!(took(&[(2, 9), (3, 1), (4, 2), (5, 9)]), Some(SECOND * 2));
        assert_eq!(took(&[(2, 9), (3, 1), (6, 1)]), Some(SECOND * 9), "a learner does not count");
        assert_eq!(took(&[(3, 1)]), None);
    }

    #[test]
    fn links_are_slow_only_compared_with_much_faster_ones() {
        let better = |own_ms: u64, between_peers_ms: Option<u64>| {
            let link = |(from, to)| {
                // The followers' reports on the leader may predate the fault.
                let millis = if to == 1 { Some(1) } else { between_peers_ms };
                let round_trip_us = millis.map(|millis| millis * 1000);
                LinkHealth { from, to, state: LinkState::Up, round_trip_us, fault: None }
            };
            let member = |id| MemberHealth {
                id,
                voter: true,
                state: MemberState::Up,
                heard_ms: None,
                clock_skew_ms: None,
                connections: None,
                alarms: Vec::new(),
            };
            let (members, links) = ([1, 2, 3].map(member), [(2, 1), (2, 3), (3, 1), (3, 2)].map(link));
            let view =
                HealthView { node: 1, members: members.into(), links: links.into(), ..Default::default() };
            let (own, limit) = (Duration::from_millis(own_ms), Duration::from_millis(150));
            better_connected(&[BTreeSet::from([1, 2, 3])], own, limit, &view)
        };
        assert_eq!([better(300, Some(2)), better(600, Some(100))], [[2, 3], [2, 3]]);
        assert!(better(300, Some(100)).is_empty(), "not much faster");
        assert!(better(2000, Some(200)).is_empty(), "too slow to lead");
        assert!(better(300, None).is_empty(), "no quorum without this node");
    }

    #[test]
    fn a_disk_is_slow_only_compared_with_a_much_faster_one() {
        let faster = |millis: Option<u64>| {
            let pace = Pace { log_write: millis.map(Duration::from_millis), long_run: None };
            writes_faster(Duration::from_millis(450), pace)
        };
        assert_eq!([Some(2), Some(200), None].map(faster), [true, false, false]);
    }

    #[test]
    fn slowness_around_the_factor_and_the_stall_time() {
        let around = |time: Duration| [time - Duration::from_nanos(1), time, time + Duration::from_nanos(1)];
        let pace = Pace { log_write: Some(SECOND), long_run: None };
        assert_eq!(around(SECOND * FACTOR).map(|own| writes_faster(own, pace)), [false, true, true]);
        let is_stalled = |lasted| Wait { lasted, ..waited(0) }.is_outrun_by(12, pace);
        assert_eq!(around(STALLED_AFTER).map(is_stalled), [false, true, true]);
    }
}
