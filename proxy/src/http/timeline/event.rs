//! The events of the timeline, and how they follow from what a node observes.

use std::collections::{BTreeMap, BTreeSet};

use raft::health::{HealthView, MemberHealth, MemberState};
use raft::types::NodeId;
use serde::{Deserialize, Serialize};

/// The message of each condition, by its name.
pub(super) type Conditions = BTreeMap<String, String>;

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
    /// A condition of the whole cluster has begun.
    ConditionRaised {
        name: String,
        detail: String,
    },
    ConditionCleared {
        name: String,
    },
}

/// Turns successive observations into events. A state that has been recorded is no event, also after a restart.
#[derive(Debug, Default)]
pub(super) struct Observer {
    /// The leader and its term.
    leader: Option<(NodeId, u64)>,
    /// Whether this run has seen a leader: a starting node has not lost one.
    had_leader: bool,
    /// None until there has been a quorum, for the same reason.
    quorum: Option<bool>,
    /// Whether each member votes.
    voters: BTreeMap<NodeId, bool>,
    /// A member is assumed to be up until observed otherwise.
    states: BTreeMap<NodeId, MemberState>,
    alarms: BTreeSet<(NodeId, String)>,
    conditions: BTreeSet<String>,
}

impl Observer {
    /// Takes over the state that an event leads to.
    pub(super) fn apply(&mut self, event: &Event) {
        match event {
            Event::Leader { member, term } => self.leader = Some((*member, *term)),
            Event::LeaderLost { .. } => self.leader = None,
            Event::MemberState { member, state } => _ = self.states.insert(*member, *state),
            Event::MemberRemoved { member } => {
                self.states.remove(member);
                self.alarms.retain(|(id, _)| id != member);
            }
            Event::AlarmRaised { member, name, .. } => _ = self.alarms.insert((*member, name.clone())),
            Event::AlarmCleared { member, name } => _ = self.alarms.remove(&(*member, name.clone())),
            Event::ConditionRaised { name, .. } => _ = self.conditions.insert(name.clone()),
            Event::ConditionCleared { name } => _ = self.conditions.remove(name),
            _ => {}
        }
    }

    /// What has changed since the last call.
    pub(super) fn observe(&mut self, leader: Option<(NodeId, u64)>, view: &HealthView) -> Vec<Event> {
        let mut events = Vec::new();
        match (self.leader, leader) {
            (before, Some((member, term))) if before != leader => events.push(Event::Leader { member, term }),
            (Some((member, _)), None) if self.had_leader => events.push(Event::LeaderLost { member }),
            _ => {}
        }
        self.had_leader |= leader.is_some();
        self.observe_members(&view.members, &mut events);
        match (self.quorum, view.quorum) {
            (Some(true), false) => events.push(Event::QuorumLost),
            (Some(false), true) => events.push(Event::QuorumRestored),
            _ => {}
        }
        self.quorum = (view.quorum || self.quorum.is_some()).then_some(view.quorum);
        events.iter().for_each(|event| self.apply(event));
        events
    }

    /// Like [`Self::observe`], for the conditions.
    pub(super) fn observe_conditions(&mut self, now: &Conditions) -> Vec<Event> {
        let before = std::mem::replace(&mut self.conditions, now.keys().cloned().collect());
        let ended = before.iter().filter(|name| !now.contains_key(*name));
        let begun = now.iter().filter(|(name, _)| !before.contains(*name));
        let raised =
            begun.map(|(name, detail)| Event::ConditionRaised { name: name.clone(), detail: detail.clone() });
        ended.map(|name| Event::ConditionCleared { name: name.clone() }).chain(raised).collect()
    }

    fn observe_members(&mut self, members: &[MemberHealth], events: &mut Vec<Event>) {
        let voters = members.iter().map(|member| (member.id, member.voter)).collect();
        let mut earlier = std::mem::replace(&mut self.voters, voters);
        let is_first = earlier.is_empty();
        for &MemberHealth { id: member, voter, state, heard_ms, ref alarms, .. } in members {
            match (earlier.remove(&member), voter) {
                (None, _) if !is_first => events.push(Event::MemberAdded { member, voter }),
                (Some(false), true) => events.push(Event::MemberPromoted { member }),
                (Some(true), false) => events.push(Event::MemberDemoted { member }),
                _ => {}
            }
            if ![MemberState::Unknown, *self.states.get(&member).unwrap_or(&MemberState::Up)].contains(&state)
            {
                events.push(Event::MemberState { member, state });
            }
            for new in alarms.iter().filter(|new| !self.alarms.contains(&(member, new.name.clone()))) {
                events.push(Event::AlarmRaised {
                    member,
                    name: new.name.clone(),
                    detail: new.detail.clone(),
                });
            }
            // A member that has not reported yet may still have its alarms.
            for (_, name) in self.alarms.iter().filter(|(id, _)| *id == member && heard_ms.is_some()) {
                if alarms.iter().all(|alarm| alarm.name != *name) {
                    events.push(Event::AlarmCleared { member, name: name.clone() });
                }
            }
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
            heard_ms: Some(0),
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
            observer.observe(leader, &view(quorum, &[(1, true, Up), (2, true, other)]))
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
    fn a_restart_repeats_no_event_and_records_what_has_ended() {
        let mut faulty = view(true, &[(1, true, Up), (2, true, Up), (3, true, Dead)]);
        faulty.members[1].alarms.push(Alarm { name: "slow-disk".to_owned(), detail: String::new() });
        let closed = Conditions::from([("read-only".to_owned(), "closed".to_owned())]);
        let mut first = Observer::default();
        let recorded = [first.observe(Some((2, 5)), &faulty), first.observe_conditions(&closed)].concat();
        assert_eq!(recorded.len(), 4, "{recorded:?}");

        let mut observer = Observer::default();
        recorded.iter().for_each(|event| observer.apply(event));
        let mut starting = view(false, &[(1, true, Up), (2, true, Unknown), (3, true, Unknown)]);
        starting.members[1].heard_ms = None;
        assert_eq!(observer.observe(None, &starting), []);
        assert_eq!(observer.observe(Some((2, 5)), &faulty), []);
        assert_eq!(observer.observe_conditions(&closed), []);
        let opened = Event::ConditionCleared { name: "read-only".to_owned() };
        assert_eq!(observer.observe_conditions(&Conditions::new()), [opened]);
    }

    #[test]
    fn membership_changes_and_alarms_are_recorded() {
        let mut observer = Observer::default();
        let mut observe = |view| observer.observe(None, &view);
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
