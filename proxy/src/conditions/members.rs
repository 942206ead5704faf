//! The conditions that follow from the members' statuses alone.

use std::time::Duration;

use raft::health::Alarm;
use raft::status::{MemberStatus, Role};
use raft::version::PREVIOUS;

use super::{Condition, kind};

/// A node that has been busy with one command for this long also fails `/readyz`.
const TOO_BUSY: Duration = Duration::from_secs(1);

pub(super) fn conditions(members: &[MemberStatus]) -> Vec<Condition> {
    let mut found = Vec::from_iter(unavailability(members).into_iter().chain(not_finalized(members)));
    for &MemberStatus { id, ref node, .. } in members {
        let Some(node) = node else {
            found.push(kind::MEMBER_DOWN.on(id, "unreachable"));
            continue;
        };
        found.extend(
            (!node.storage.ok)
                .then(|| kind::STORAGE_DOWN.on(id, format!("storage: {}", node.storage.detail))),
        );
        // A storage that stays down also raises an alarm, which has the name of the condition.
        let alarms = node.alarms.iter().filter(|alarm| node.storage.ok || alarm.name != kind::STORAGE_DOWN.0);
        found.extend(alarms.map(|alarm| {
            if alarm.is_parked() { kind::PARKED.on(id, &alarm.detail) } else { kind::ALARM.on(id, alarm) }
        }));
        found.extend(
            (node.role != Role::Standalone && node.leader.is_none())
                .then(|| kind::MEMBER_DOWN.on(id, "no leader")),
        );
        found.extend((node.role == Role::Leader && node.cluster_version < PREVIOUS).then(|| {
            let version = node.cluster_version;
            kind::LOADING
                .with(format!("commands are refused at cluster version {version}; see docs/upgrading.md"))
        }));
        found.extend((node.busy.duration() >= Some(TOO_BUSY)).then(|| kind::BUSY.on(id, node.busy)));
    }
    found
}

/// Every member runs a release with a newer cluster version.
fn not_finalized(members: &[MemberStatus]) -> Option<Condition> {
    let nodes: Vec<_> = members.iter().map(|member| member.node.as_ref()).collect::<Option<_>>()?;
    let version = nodes.iter().find(|node| node.role == Role::Leader)?.cluster_version;
    let newest = nodes.iter().map(|node| node.newest_version).min()?;
    (PREVIOUS..newest).contains(&version).then(|| {
        kind::NOT_FINALIZED.with(format!(
            "the fixes of cluster version {newest} stay off until `raft-proxy ctl version --finalize`"
        ))
    })
}

/// Why the cluster has no leader with a majority, if so.
pub(crate) fn unavailability(members: &[MemberStatus]) -> Option<Condition> {
    let nodes = || members.iter().filter_map(|member| member.node.as_ref());
    let with_role = |role| nodes().find(|node| node.role == role);
    let voters = members.iter().filter(|member| member.voter).count();
    let reachable = members.iter().filter(|member| member.voter && member.node.is_some()).count();
    if with_role(Role::Standalone).is_some() {
        None
    } else if nodes().all(|node| node.cluster_id.is_empty()) {
        Some(kind::NO_CLUSTER.with("the node belongs to no cluster"))
    } else if let (None, Some(node)) = (with_role(Role::Leader), with_role(Role::Starting)) {
        let is_parked = node.alarms.iter().any(Alarm::is_parked);
        let state = if is_parked { "parked" } else { "starting and waits for the other members" };
        Some(kind::NO_LEADER.with(format!("there is no leader: node {} is {state}", node.id)))
    } else if reachable * 2 <= voters {
        // A leader keeps its role until it hears of a successor.
        let start = if with_role(Role::Leader).is_some() { "" } else { "there is no leader; " };
        Some(
            kind::NO_QUORUM
                .with(format!("{start}{reachable} of {voters} voters are reachable: there is no majority")),
        )
    } else {
        with_role(Role::Leader).is_none().then(|| kind::NO_LEADER.with("there is no leader"))
    }
}

#[cfg(test)]
mod tests {
    use raft::status::NodeStatus;

    use super::*;
    use crate::connection::fixture::Fixture;

    #[tokio::test]
    async fn an_older_cluster_version_is_loading_or_not_finalized() {
        let node = Fixture::start().await;
        let member = node.shared.handle.members().await.remove(0);
        for (cluster_version, expected) in
            [(PREVIOUS - 1, "loading"), (PREVIOUS, "not-finalized"), (PREVIOUS + 1, "")]
        {
            let (role, leader, cluster_id) = (Role::Leader, Some(member.id), "c".to_owned());
            let status =
                NodeStatus { role, leader, cluster_id, cluster_version, ..node.shared.handle.status() };
            let members = [MemberStatus { voter: true, node: Some(status), ..member.clone() }];
            assert_eq!(String::from_iter(conditions(&members).into_iter().map(|found| found.name)), expected);
        }
    }
}
