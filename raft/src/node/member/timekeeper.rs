//! Feeds the other members' clocks into this member's [`LogClock`].

use std::sync::Arc;
use std::time::Duration;

use adapter::command::wall_clock;

use crate::consensus::RaftConsensus;
use crate::health::HealthMonitor;
use crate::proposer::Proposer;
use crate::replica::Replica;
use crate::report::alarms::{Alarms, Kind};
use crate::time::aligned_tick::beat;
use crate::time::log_clock::{LogClock, Millis};
use crate::types::NodeId;

const INTERVAL: Duration = Duration::from_millis(100);
/// A wall clock that is this far from the median raises an alarm.
const ALARMING_SKEW: Millis = 10_000;

/// Asks for the log time after a start, and then follows the health reports.
pub(super) struct Timekeeper {
    pub(super) replica: Arc<Replica>,
    pub(super) clock: Arc<LogClock>,
    pub(super) health: Arc<HealthMonitor>,
    pub(super) alarms: Arc<Alarms>,
    pub(super) proposer: Arc<Proposer<RaftConsensus>>,
}

impl Timekeeper {
    pub(super) async fn run(self) {
        let mut leadership = self.replica.leadership.clone();
        while self.clock.is_learning() {
            tokio::select! {
                () = self.ask() => {}
                true = leadership.changed() => {}
            }
        }
        loop {
            beat(INTERVAL).await;
            self.count_voters();
            self.follow(leadership.leader());
        }
    }

    /// Asks the other members once. If that does not settle the time, waits until another attempt is due.
    async fn ask(&self) {
        let Replica { id, raft, adapter, leadership, progress, .. } = &*self.replica;
        let (leader, last) = (leadership.leader(), raft.metrics().borrow().last_log_index);
        // A leader chooses the time only after it has applied its log, which may hold a later time or another offset.
        let has_backlog = leader == Some(*id) && self.replica.applied().map(|entry| entry.index) < last;
        if let Some(offset) = wall_clock::read_offset(&**adapter).await {
            self.clock.set_offset(offset);
        }
        let has_answered = self.health.fetch_clocks(self.count_voters(), leader).await;
        // A leader that does not reply may be dead, and relayed reports of its clock may be stale.
        self.follow(leader.filter(|leader| has_answered || (leader == id && !has_backlog)));
        self.proposer.route_changed();
        if self.clock.is_learning() {
            let mut progress = progress.clone();
            let applied = progress.wait_for(|progress| progress.applied.map(|entry| entry.index) >= last);
            tokio::select! {
                () = beat(INTERVAL) => {}
                Ok(_) = applied, if has_backlog => {}
            }
        }
    }

    /// Tells the clock how many other clocks make a majority with this node's, and returns that number.
    fn count_voters(&self) -> usize {
        // A node that has no membership yet may be one of many.
        let needed =
            self.replica.leadership.voters().iter().map(|voters| voters.len() / 2).max().unwrap_or(1);
        self.clock.require(needed);
        needed
    }

    fn follow(&self, leader: Option<NodeId>) {
        let Replica { id, adapter, .. } = &*self.replica;
        self.clock.applied(adapter.applied().now_ms);
        let transit = leader.map(|leader| self.health.transit(leader)).unwrap_or_default();
        self.clock.heard(*id, leader, transit, &self.health.clocks());
        let skews = self.clock.skews(*id).members;
        let skew = skews.get(id).filter(|skew| skew.abs() >= ALARMING_SKEW);
        let skew = skew.map(|skew| format!("the wall clock differs from the others' by {} s", skew / 1000));
        self.alarms.set(Kind::ClockSkew, skew);
    }
}
