//! The events of the timeline, and how they follow from what a node observes.

use std::collections::BTreeMap;

use raft::health::{HealthView, MemberHealth, MemberState};
use raft::types::NodeId;
use serde::{Deserialize, Serialize};

/// A change that this node has observed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(super) enum Event {
    /// This node has started. It knows nothing of the time during which it was down.
    Started,
    Leader {
        member: NodeId,
        term: u64,
    },
    LeaderLost {
        member: NodeId,
    },
    QuorumLost,
    QuorumRestored,
    MemberAdded {
        member: NodeId,
        voter: bool,
    },
    MemberRemoved {
        member: NodeId,
    },
    MemberPromoted {
        member: NodeId,
    },
    MemberDemoted {
        member: NodeId,
    },
    MemberState {
        member: NodeId,
        state: MemberState,
    },
    AlarmRaised {
        member: NodeId,
        name: String,
        detail: String,
    },
    AlarmCleared {
        member: NodeId,
        name: String,
    },
}

/// Turns successive observations into events.
#[derive(Debug, Default)]
pub(super) struct Observer {
    /// The leader and its term.
    leader: Option<(NodeId, u64)>,
    /// None until there has been a quorum: a starting node has not lost one.
    quorum: Option<bool>,
    members: BTreeMap<NodeId, MemberHealth>,
}

impl Observer {
    /// What has changed since the last call.
    pub(super) fn observe(&mut self, leader: Option<(NodeId, u64)>, view: HealthView) -> Vec<Event> {
        let mut events = Vec::new();
        match (std::mem::replace(&mut self.leader, leader), leader) {
            (before, Some((member, term))) if before != leader => events.push(Event::Leader { member, term }),
            (Some((member, _)), None) => events.push(Event::LeaderLost { member }),
            _ => {}
        }
        self.observe_members(view.members, &mut events);
        match (self.quorum, view.quorum) {
            (Some(true), false) => events.push(Event::QuorumLost),
            (Some(false), true) => events.push(Event::QuorumRestored),
            _ => {}
        }
        self.quorum = (view.quorum || self.quorum.is_some()).then_some(view.quorum);
        events
    }

    fn observe_members(&mut self, members: Vec<MemberHealth>, events: &mut Vec<Event>) {
        let mut earlier = std::mem::take(&mut self.members);
        let is_first = earlier.is_empty();
        for mut now in members {
            let (member, before) = (now.id, earlier.remove(&now.id));
            match (before.as_ref().map(|before| before.voter), now.voter) {
                (None, voter) if !is_first => events.push(Event::MemberAdded { member, voter }),
                (Some(false), true) => events.push(Event::MemberPromoted { member }),
                (Some(true), false) => events.push(Event::MemberDemoted { member }),
                _ => {}
            }
            // A member is assumed to be up until observed otherwise.
            let (state, alarms) =
                before.map_or((MemberState::Up, Vec::new()), |before| (before.state, before.alarms));
            if now.state == MemberState::Unknown {
                now.state = state;
            } else if now.state != state {
                events.push(Event::MemberState { member, state: now.state });
            }
            for alarm in now.alarms.iter().filter(|new| alarms.iter().all(|old| old.name != new.name)) {
                let (name, detail) = (alarm.name.clone(), alarm.detail.clone());
                events.push(Event::AlarmRaised { member, name, detail });
            }
            for alarm in alarms.into_iter().filter(|old| now.alarms.iter().all(|new| old.name != new.name)) {
                events.push(Event::AlarmCleared { member, name: alarm.name });
            }
            self.members.insert(member, now);
        }
        events.extend(earlier.into_keys().map(|member| Event::MemberRemoved { member }));
    }
}

#[cfg(test)]
mod tests {
    use MemberState::{Dead, Unknown, Up};
    use raft::health::Alarm;

    use super::*;

    fn view(quorum: bool, members: &[(NodeId, bool, MemberState)]) -> HealthView {
        let member = |&(id, voter, state): &(NodeId, bool, MemberState)| MemberHealth {
            id,
            voter,
            state,
            heard_ms: None,
            clock_skew_ms: None,
            connections: None,
            alarms: Vec::new(),
        };
        HealthView { quorum, members: members.iter().map(member).collect(), ..HealthView::default() }
    }

    #[test]
    fn startup_is_not_an_outage_and_an_outage_is_recorded_once() {
        let mut observer = Observer::default();
        let mut observe = |leader, quorum, other| {
            observer.observe(leader, view(quorum, &[(1, true, Up), (2, true, other)]))
        };
        assert_eq!(observe(None, false, Unknown), []);
        assert_eq!(observe(Some((2, 1)), true, Up), [Event::Leader { member: 2, term: 1 }]);
        assert_eq!(observe(Some((2, 1)), true, Up), []);
        let dead = Event::MemberState { member: 2, state: Dead };
        assert_eq!(observe(None, false, Dead), [Event::LeaderLost { member: 2 }, dead, Event::QuorumLost]);
        assert_eq!(observe(None, false, Unknown), []);
        assert_eq!(observe(None, false, Dead), []);
        assert_eq!(
            observe(None, true, Up),
            [Event::MemberState { member: 2, state: Up }, Event::QuorumRestored]
        );
        assert_eq!(observe(Some((2, 2)), true, Up), [Event::Leader { member: 2, term: 2 }]);
        assert_eq!(observe(Some((2, 3)), true, Up), [Event::Leader { member: 2, term: 3 }]);
    }

    #[test]
    fn membership_changes_and_alarms_are_recorded() {
        let mut observer = Observer::default();
        let mut observe = |view| observer.observe(None, view);
        let alarmed = |detail: &str| {
            let mut view = view(true, &[(2, true, Up)]);
            view.members[0].alarms.push(Alarm { name: "slow-disk".to_owned(), detail: detail.to_owned() });
            view
        };
        assert_eq!(observe(view(true, &[(1, true, Up)])), []);
        let added = Event::MemberAdded { member: 2, voter: false };
        assert_eq!(observe(view(true, &[(1, true, Up), (2, false, Unknown)])), [added]);
        let swapped = [Event::MemberDemoted { member: 1 }, Event::MemberPromoted { member: 2 }];
        assert_eq!(observe(view(true, &[(1, false, Up), (2, true, Up)])), swapped);
        let name = || "slow-disk".to_owned();
        let raised = Event::AlarmRaised { member: 2, name: name(), detail: "100 ms".to_owned() };
        assert_eq!(observe(alarmed("100 ms")), [raised, Event::MemberRemoved { member: 1 }]);
        assert_eq!(observe(alarmed("200 ms")), []);
        assert_eq!(observe(view(true, &[(2, true, Up)])), [Event::AlarmCleared { member: 2, name: name() }]);
    }
}
