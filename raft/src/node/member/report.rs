//! This member's status, and status requests to the other members.

use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::apply::applying::Applying;
use crate::election::leadership::STATUS_TIMEOUT;
use crate::election::state::Elections;
use crate::health::{HealthMonitor, RosterSource, Watched};
use crate::network::message::{Pace, StatusReport};
use crate::network::peers::Peers;
use crate::network::{path, wire};
use crate::replica::Replica;
use crate::report::alarms::Alarms;
use crate::report::status::{MemberStatus, NodeStatus, Role};
use crate::types::{NodeId, Peer, Raft};

/// The status timeout for a member that the health monitor considers down.
const DOWN_TIMEOUT: Duration = Duration::from_millis(50);

/// Collects status reports.
pub(super) struct Reporter {
    pub(super) replica: Arc<Replica>,
    pub(super) started: std::time::Instant,
    pub(super) peers: Peers,
    pub(super) elections: Arc<Elections>,
    pub(super) health: Arc<HealthMonitor>,
    pub(super) alarms: Arc<Alarms>,
    pub(super) busy: Arc<Applying>,
}

impl Reporter {
    pub(super) fn node_status(&self) -> NodeStatus {
        let progress = *self.replica.progress.borrow();
        let metrics = self.replica.raft.metrics();
        let metrics = metrics.borrow();
        let config = self.replica.config.load();
        let storage = self.replica.adapter.health();
        NodeStatus {
            id: self.replica.id,
            cluster_id: self.replica.cluster_id.clone(),
            role: if self.elections.is_removed() { Role::Removed } else { role(metrics.state) },
            // `current_term` runs ahead of the saved vote while a snapshot is installed, and a crash would lower it.
            term: metrics.vote.leader_id.term,
            leader: self.replica.leadership.leader(),
            last_log: metrics.last_log_index.unwrap_or(0),
            applied: progress.applied.map_or(0, |applied| applied.index),
            snapshot: progress.snapshot.map_or(0, |snapshot| snapshot.index),
            purged: metrics.purged.map_or(0, |purged| purged.index),
            cluster_version: self.replica.cluster_version(),
            busy: self.busy.busy(&storage),
            alarms: self.alarms.active(),
            ..NodeStatus::of_process(&config, storage, self.started)
        }
    }

    pub(super) fn status_report(&self, asker: NodeId) -> StatusReport {
        let status = self.node_status();
        let applied = self.replica.applied();
        let metrics = self.replica.raft.metrics();
        let metrics = metrics.borrow();
        let leads = metrics.state.is_leader()
            && applied.is_some_and(|applied| applied.leader_id.term == metrics.current_term);
        let matched = metrics.replication.as_ref().and_then(|replication| *replication.get(&asker)?);
        let removed = self.replica.has_removed(asker);
        let log_write = self.replica.log.durable().recent_writes().map(|writes| writes.median);
        let pace = Pace { log_write, long_run: self.busy.last_long_run() };
        StatusReport { status, matched: matched.map(|log_id| log_id.index), leads, removed, pace }
    }

    pub(super) async fn member_statuses(&self) -> Vec<MemberStatus> {
        self.ask_members(STATUS_TIMEOUT).await
    }

    /// The members as the membership describes them. Only this node has a status.
    pub(super) fn known_members(&self) -> Vec<MemberStatus> {
        let membership = self.replica.raft.server_metrics().borrow().membership_config.membership().clone();
        let voters: Vec<NodeId> = membership.voter_ids().collect();
        let member = |(&id, peer): (&NodeId, &Peer)| {
            let Peer { raft, resp, .. } = peer.clone();
            let node = (id == self.replica.id).then(|| self.node_status());
            MemberStatus { id, voter: voters.contains(&id), raft, resp, connected_ms: 0, node }
        };
        membership.nodes().map(member).collect()
    }

    /// Requests the status of all members, with `timeout` for each.
    pub(super) async fn ask_members(&self, timeout: Duration) -> Vec<MemberStatus> {
        let mut asking = JoinSet::new();
        let (mut members, others): (Vec<_>, Vec<_>) =
            self.known_members().into_iter().partition(|member| member.id == self.replica.id);
        for mut member in others {
            let id = member.id;
            let pool = self.peers.at(id, &member.raft);
            let timeout = if self.health.is_down(id) { DOWN_TIMEOUT } else { timeout };
            asking.spawn(async move {
                let answer = pool.call(path::STATUS, Vec::new(), Instant::now() + timeout).await;
                let report = answer.ok().and_then(|answer| wire::decode_status(&answer).ok());
                member.node = report.map(|report| report.status);
                member.connected_ms = pool.opened_ms();
                member
            });
        }
        members.extend(asking.join_all().await);
        members.sort_by_key(|member| member.id);
        members
    }
}

/// Supplies the health monitor with the current members.
pub(super) fn roster(raft: &Raft) -> RosterSource {
    let metrics = raft.server_metrics();
    Box::new(move || {
        let metrics = metrics.borrow();
        let membership = metrics.membership_config.membership();
        let voters: Vec<NodeId> = membership.voter_ids().collect();
        let watched = |(id, peer): (&NodeId, &crate::types::Peer)| {
            (*id, Watched { voter: voters.contains(id), raft: peer.raft.clone() })
        };
        membership.nodes().map(watched).collect()
    })
}

fn role(state: ServerState) -> Role {
    match state {
        ServerState::Leader => Role::Leader,
        ServerState::Candidate => Role::Candidate,
        ServerState::Learner => Role::Learner,
        ServerState::Follower | ServerState::Shutdown => Role::Follower,
    }
}
