//! Publishes a member's metrics. Frequent events are counted where they happen; the rest is read here on each scrape.
//! Names follow etcd and TiKV where those have an equivalent.

use super::report::node_status;
use crate::health::{LinkState, MemberState};
use crate::replica::Replica;
use crate::report::alarms::Kind;
use crate::types::NodeId;

pub(crate) fn publish(replica: &Replica, leader_changes: u64) {
    let gauge = |name: &'static str, value: f64| metrics::gauge!(name).set(value);
    let count = |name: &'static str, value: u64| metrics::counter!(name).absolute(value);
    let flag = |name: &'static str, value: bool| gauge(name, f64::from(u8::from(value)));
    let status = node_status(replica);
    flag("raft_proxy_has_leader", status.leader.is_some());
    flag("raft_proxy_is_leader", status.leader == Some(replica.id));
    count("raft_proxy_leader_changes_seen_total", leader_changes);
    gauge("raft_proxy_term", status.term as f64);
    count("raft_proxy_proposals_committed_total", replica.log.committed().map_or(0, |last| last.index));
    count("raft_proxy_proposals_applied_total", status.applied);
    gauge("raft_proxy_log_last_index", status.last_log as f64);
    gauge("raft_proxy_log_purged_index", status.purged as f64);
    gauge("raft_proxy_snapshot_index", status.snapshot as f64);
    gauge("raft_proxy_log_bytes", replica.log.log_bytes() as f64);
    // Register these counters, so that they are exported before their first event.
    metrics::counter!("raft_proxy_proposals_failed_total").increment(0);
    metrics::counter!("raft_proxy_proposals_retried_total").increment(0);
    metrics::counter!("raft_proxy_scrubs_total").increment(0);
    let pending = replica.proposer.pending();
    gauge("raft_proxy_proposals_pending", pending.groups as f64);
    gauge("raft_proxy_proposals_pending_bytes", pending.bytes as f64);
    gauge(
        "raft_proxy_proposal_delay_seconds",
        replica.proposer.throttle.delay().unwrap_or_default().as_secs_f64(),
    );
    for kind in Kind::ALL {
        metrics::gauge!("raft_proxy_alarm", "name" => kind.name())
            .set(u8::from(replica.alarms.is_raised(kind)));
    }
    set_health_metrics(replica);
}

fn set_health_metrics(replica: &Replica) {
    let view = replica.health.view();
    metrics::gauge!("raft_proxy_has_quorum").set(u8::from(view.quorum));
    for link in &view.links {
        let works = matches!(link.state, LinkState::Up | LinkState::Slow | LinkState::OneWay);
        let ends = [("from", link.from.to_string()), ("to", link.to.to_string())];
        metrics::gauge!("raft_proxy_network_link_up", &ends).set(u8::from(works));
    }
    for state in MemberState::ALL {
        let members = view.members.iter().filter(|member| member.state == state).count();
        metrics::gauge!("raft_proxy_members", "state" => state.name()).set(members as f64);
    }
    for member in &view.members {
        if let Some(skew) = member.clock_skew_ms {
            let member = member.id.to_string();
            metrics::gauge!("raft_proxy_clock_skew_seconds", "member" => member).set(skew as f64 / 1000.0);
        }
    }
    metrics::gauge!("raft_proxy_log_time_skew_seconds")
        .set(view.log_time_skew_ms.unwrap_or_default() as f64 / 1000.0);
    let others = view.members.iter().map(|member| member.id).filter(|id| *id != replica.id);
    set_replication_metrics(replica, others);
}

/// Publishes each other member's replication lag, which is zero unless this node is the leader.
fn set_replication_metrics(replica: &Replica, others: impl Iterator<Item = NodeId>) {
    let metrics = replica.raft.metrics();
    let (replication, last) = {
        let metrics = metrics.borrow();
        (metrics.replication.clone(), metrics.last_log_index.unwrap_or(0))
    };
    for id in others {
        let matched = replication.as_ref().map(|known| known.get(&id).copied().flatten());
        let lag = matched.map_or(0, |matched| last.saturating_sub(matched.map_or(0, |at| at.index)));
        metrics::gauge!("raft_proxy_replication_lag_entries", "to" => id.to_string()).set(lag as f64);
    }
}
