//! The `raft` section of INFO: field names are those of RedisRaft, and of this project where RedisRaft has none.

use std::fmt::Write as _;

use raft::health::{MemberHealth, MemberState};
use raft::status::{MemberStatus, NodeStatus, Role};

use super::lines;
use crate::local_commands::diagnostics::saving::Saves;
use crate::metrics;
use crate::shared::Shared;

/// Writes the section's lines.
pub(super) async fn write(shared: &Shared, text: &mut String) {
    let status = shared.handle.status();
    let members = shared.members().await;
    let voter = members.iter().any(|member| member.id == status.id && member.voter);
    let voters = members.iter().filter(|member| member.voter).count();
    let state = match status.role {
        Role::Standalone => "standalone",
        Role::Starting => "loading",
        Role::Removed => "removed",
        _ if status.cluster_id.is_empty() => "uninitialized",
        _ => "up",
    };
    // Writing to a string cannot fail.
    let _ = write!(
        text,
        "raft_node_id:{}\r\nraft_state:{state}\r\nraft_role:{}\r\nraft_is_voting:{}\r\nraft_leader_id:{}\r\n\
         raft_current_term:{}\r\nraft_num_nodes:{}\r\nraft_num_voting_nodes:{voters}\r\n\
         raft_last_log_index:{}\r\nraft_applied_index:{}\r\nraft_snapshot_index:{}\r\nraft_purged_index:{}\r\n\
         raft_cluster_id:{}\r\nraft_cluster_version:{}\r\nraft_newest_version:{}\r\n",
        status.id,
        status.role.name(),
        yes_or_no(voter),
        status.leader.map_or_else(|| "-1".to_owned(), |leader| leader.to_string()),
        status.term,
        members.len(),
        status.last_log,
        status.applied,
        status.snapshot,
        status.purged,
        status.cluster_id,
        status.cluster_version,
        status.newest_version,
    );
    write_log(shared, &status, text);
    let view = shared.handle.health_view();
    let skew = |skew: Option<i64>| skew.map_or_else(|| "unknown".to_owned(), |skew| skew.to_string());
    let own = view.member(status.id).and_then(|member| member.clock_skew_ms);
    let _ = write!(
        text,
        "raft_log_time_ms:{}\r\nraft_log_time_skew_ms:{}\r\nraft_clock_skew_ms:{}\r\n",
        shared.handle.now_ms(),
        skew(view.log_time_skew_ms),
        skew(own),
    );
    for member in &members {
        node(member, view.member(member.id), text);
    }
}

/// Writes RedisRaft's log and snapshot fields, from the metrics.
fn write_log(shared: &Shared, status: &NodeStatus, text: &mut String) {
    shared.handle.publish_metrics();
    let registry = metrics::registry();
    let number = |name| registry.value(name) as u64;
    let (fsync, saves) = (registry.counts("raft_proxy_disk_wal_fsync_duration_seconds"), Saves::now(shared));
    let average = if fsync.count() > 0 { fsync.sum * 1e6 / fsync.count() as f64 } else { 0.0 };
    lines(
        text,
        &[
            ("raft_version", &env!("CARGO_PKG_VERSION")),
            ("raft_dbid", &status.cluster_id),
            ("raft_log_entries", &status.last_log.saturating_sub(status.purged)),
            ("raft_current_index", &status.last_log),
            ("raft_commit_index", &number("raft_proxy_proposals_committed_total").max(status.applied)),
            ("raft_last_applied_index", &status.applied),
            ("raft_file_size", &number("raft_proxy_log_bytes")),
            ("raft_fsync_count", &fsync.count()),
            ("raft_fsync_avg_microseconds", &average.round()),
            ("raft_snapshot_last_idx", &status.snapshot),
            ("raft_snapshot_size", &number("raft_proxy_snapshot_bytes")),
            ("raft_snapshot_time_secs", &saves.last_seconds.map_or(-1, |seconds| seconds as i64)),
            ("raft_snapshots_created", &saves.made),
            ("raft_snapshots_received", &number("raft_proxy_snapshot_received_total")),
            ("raft_snapshot_in_progress", &yes_or_no(saves.making.is_some())),
            ("raft_snapshot_in_progress_last_idx", &saves.making.unwrap_or(0)),
        ],
    );
}

/// Writes a `raft_node<id>` line. The address and port come from the membership; `resp` is the client address that the
/// member itself reports.
///
/// As in RedisRaft, `last_conn_secs`, `conn_errors` and `conn_oks` describe connections from this node to that member.
/// A node has none to itself.
fn node(member: &MemberStatus, health: Option<&MemberHealth>, text: &mut String) {
    let (address, port) = member.raft.rsplit_once(':').unwrap_or((&member.raft, "0"));
    let (state, resp) =
        member.node.as_ref().map_or(("unreachable", ""), |node| (node.role.name(), &*node.resp));
    let connections = health.and_then(|health| health.connections).unwrap_or_default();
    let last = connections.last_seconds.map_or(-1, |seconds| i64::try_from(seconds).unwrap_or(i64::MAX));
    let health = health.map_or(MemberState::Unknown, |health| health.state);
    let _ = write!(
        text,
        "raft_node{}:id={},state={state},voting={},addr={address},port={port},last_conn_secs={last},\
         conn_errors={},conn_oks={},resp={resp},health={health}\r\n",
        member.id,
        member.id,
        yes_or_no(member.voter),
        connections.errors,
        connections.oks,
    );
}

fn yes_or_no(yes: bool) -> &'static str {
    if yes { "yes" } else { "no" }
}
