//! Derives log events from openraft's metrics and the storage's health. [`crate::report::logger`] describes the events.

mod transition;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use adapter::Health;
use openraft::metrics::RaftDataMetrics;

use crate::replica::Replica;
use crate::report::logger::{RaftLogger, place, tell};
use crate::report::observer::{self, Observed};
use crate::time::aligned_tick::beat;
use crate::types::NodeId;
use transition::{Seen, Transition, transitions};

/// The polling interval for frequently changing metrics. A follower is reported after lagging in two consecutive polls.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl RaftLogger {
    /// Logs changes in openraft's metrics and the storage's health until openraft stops.
    pub(crate) async fn watch(self, replica: Arc<Replica>) {
        tokio::select! { () = self.watch_standing(&replica) => {}, () = self.watch_progress(&replica) => {} }
    }

    async fn watch_standing(self, replica: &Replica) {
        let (mut leadership, data) = (replica.leadership.clone(), replica.raft.data_metrics());
        let mut before = Seen::by(&leadership);
        while leadership.changed().await {
            let now = Seen::by(&leadership);
            let last_log = data.borrow().last_log.map_or(0, |last| last.index);
            for transition in transitions(&before, &now) {
                self.transition(transition, last_log);
            }
            before = now;
        }
    }

    fn transition(self, transition: Transition, last_log: u64) {
        let node = self.node;
        match transition {
            Transition::ElectionStarted { term } => {
                tell!(info, "election_started", node, term, last_log, "this node started an election");
            }
            Transition::ElectionWon { term } => {
                tell!(info, "election_won", node, term, last_log, "this node is the leader");
            }
            Transition::ElectionLost { term } => {
                tell!(info, "election_lost", node, term, last_log, "this node was not elected");
            }
            Transition::SteppedDown { term } => {
                tell!(warn, "stepped_down", node, term, last_log, "this node is no longer the leader");
            }
            Transition::TermChanged { term } => {
                tell!(info, "term_changed", node, term, last_log, "a new term started");
            }
            Transition::LeaderChanged { term, leader, previous } => {
                tell!(info, "leader_changed", node, term, last_log, "a leader was elected", leader, previous);
            }
            Transition::LeaderLost { term, previous } => {
                tell!(warn, "leader_lost", node, term, last_log, "there is no leader", previous);
            }
            Transition::MembershipChanged { log_id, voters, learners, joint } => {
                let (term, index) = place(log_id);
                observer::tell(Observed::Members { voters: &voters, learners: &learners, term, index });
                tell!(
                    info, "membership_changed", node, term, index, "the cluster membership changed",
                    voters = ?voters, learners = ?learners, joint
                );
            }
        }
    }

    async fn watch_progress(self, replica: &Replica) {
        let (server, data) = (replica.raft.server_metrics(), replica.raft.data_metrics());
        let mut purged = data.borrow().purged;
        let (mut lagging, mut suspects) = (BTreeSet::new(), BTreeSet::new());
        let mut was_ok = true;
        // openraft drops the sender when it stops.
        while data.has_changed().is_ok() {
            beat(POLL_INTERVAL).await;
            let term = server.borrow().vote.leader_id().term;
            let data = data.borrow().clone();
            let last_log = data.last_log.map_or(0, |last| last.index);
            if data.purged > purged {
                purged = data.purged;
                let (term, index) = place(purged);
                tell!(info, "log_purged", self.node, term, index, "the log was purged up to this index");
            }
            let bound = replica.config.load().log.lagging_entries;
            self.followers(&data, bound, term, &mut lagging, &mut suspects);
            let Health { ok, detail, .. } = replica.adapter.health();
            if ok != was_ok {
                was_ok = ok;
                let node = self.node;
                if ok {
                    tell!(info, "storage_ok", node, term, last_log, "the storage is available", detail);
                } else {
                    tell!(warn, "storage_failed", node, term, last_log, "the storage is unavailable", detail);
                }
            }
        }
    }

    /// Logs followers that start or stop lagging. A follower has caught up when it lags by at most half of `bound`.
    fn followers(
        self,
        data: &RaftDataMetrics<NodeId>,
        bound: u64,
        term: u64,
        lagging: &mut BTreeSet<NodeId>,
        suspects: &mut BTreeSet<NodeId>,
    ) {
        let last = data.last_log.map_or(0, |last| last.index);
        let mut seen = BTreeSet::new();
        for (follower, matched) in data.replication.iter().flatten().filter(|(id, _)| **id != self.node) {
            seen.insert(*follower);
            let index = matched.map_or(0, |matched| matched.index);
            let (follower, lag, node) = (*follower, last.saturating_sub(index), self.node);
            if lag >= bound && !lagging.contains(&follower) && !suspects.insert(follower) {
                lagging.insert(follower);
                tell!(warn, "follower_lagging", node, term, index, "a follower is far behind", follower, lag);
            }
            if lag < bound {
                suspects.remove(&follower);
            }
            if lag <= bound / 2 && lagging.remove(&follower) {
                tell!(
                    info,
                    "follower_caught_up",
                    node,
                    term,
                    index,
                    "a follower has caught up",
                    follower,
                    lag
                );
            }
        }
        // Forget former followers, which is all of them if this node is no longer the leader.
        lagging.retain(|follower| seen.contains(follower));
        suspects.retain(|follower| seen.contains(follower));
    }
}
