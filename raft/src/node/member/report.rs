//! This member's status, and status requests to the other members.

use std::time::Duration;

use openraft::ServerState;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::health::{RosterSource, Watched};
use crate::network::message::{Pace, StatusReport};
use crate::network::{path, wire};
use crate::replica::Replica;
use crate::report::status::{MemberStatus, NodeStatus, Role};
use crate::types::{NodeId, Peer, Raft};

/// The status timeout for a member that the health monitor considers down.
const DOWN_TIMEOUT: Duration = Duration::from_millis(50);

pub(crate) fn node_status(replica: &Replica) -> NodeStatus {
    let progress = *replica.progress.borrow();
    let metrics = replica.raft.metrics();
    let metrics = metrics.borrow();
    let config = replica.config.load();
    let storage = replica.adapter.health();
    NodeStatus {
        id: replica.id,
        cluster_id: replica.cluster_id.clone(),
        role: match metrics.state {
            _ if replica.elections.is_removed() => Role::Removed,
            _ if replica.elections.is_fenced() => Role::Learner,
            state => role(state),
        },
        // `current_term` runs ahead of the saved vote while a snapshot is installed, and a crash would lower it.
        term: metrics.vote.leader_id.term,
        leader: replica.leadership.leader(),
        last_log: metrics.last_log_index.unwrap_or(0),
        applied: progress.applied.map_or(0, |applied| applied.index),
        snapshot: progress.snapshot.map_or(0, |snapshot| snapshot.index),
        purged: metrics.purged.map_or(0, |purged| purged.index),
        cluster_version: replica.cluster_version(),
        busy: replica.machine.busy.busy(&storage),
        alarms: replica.alarms.active(),
        ..NodeStatus::of_process(&config, storage, replica.started)
    }
}

pub(super) fn status_report(replica: &Replica, asker: NodeId) -> StatusReport {
    let status = node_status(replica);
    let applied = replica.applied();
    let metrics = replica.raft.metrics();
    let metrics = metrics.borrow();
    let leads = metrics.state.is_leader()
        && applied.is_some_and(|applied| applied.leader_id.term == metrics.current_term);
    let matched = metrics.replication.as_ref().and_then(|replication| *replication.get(&asker)?);
    let removed = replica.has_removed(asker);
    let log_write = replica.log.durable().recent_writes().map(|writes| writes.median);
    let pace = Pace { log_write, long_run: replica.machine.busy.last_long_run() };
    StatusReport { status, matched: matched.map(|log_id| log_id.index), leads, removed, pace }
}

/// The members as the membership describes them. Only this node has a status.
pub(crate) fn known_members(replica: &Replica) -> Vec<MemberStatus> {
    let membership = replica.raft.server_metrics().borrow().membership_config.membership().clone();
    let voters: Vec<NodeId> = membership.voter_ids().collect();
    let member = |(&id, peer): (&NodeId, &Peer)| {
        let node = (id == replica.id).then(|| node_status(replica));
        MemberStatus { node, ..MemberStatus::of_peer(id, peer, voters.contains(&id)) }
    };
    membership.nodes().map(member).collect()
}

/// Requests the status of all members, with `timeout` for each.
pub(crate) async fn ask_members(replica: &Replica, timeout: Duration) -> Vec<MemberStatus> {
    let mut asking = JoinSet::new();
    let (mut members, others): (Vec<_>, Vec<_>) =
        known_members(replica).into_iter().partition(|member| member.id == replica.id);
    for mut member in others {
        let id = member.id;
        let pool = replica.peers.at(id, &member.raft);
        let timeout = if replica.health.is_down(id) { DOWN_TIMEOUT } else { timeout };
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
