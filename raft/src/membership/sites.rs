//! The membership changes that concern sites.
//!
//! A switch sets all target roles at once. The leader then adds the new site's nodes to the voters, hands over to one of
//! them, and that one removes the old site's. These are ordinary changes of Raft, so nothing is lost.

use std::collections::BTreeMap;

use openraft::ChangeMembers;

use super::change::ChangeError;
use super::plan::{self, Accepted, Action, Voters, refused};
use crate::types::{Members, Membership, NodeId, Peer, TargetRole, is_standby};

/// The members of a site, unless it has none.
pub(crate) fn members_of(site: &str, members: &Membership) -> Result<Voters, ChangeError> {
    let there =
        members.nodes().filter(|(_, peer)| peer.site == site && !site.is_empty() && !is_leaving(peer));
    let there: Voters = there.map(|(id, _)| *id).collect();
    if there.is_empty() { refused(format!("no member has the node.site {site:?}")) } else { Ok(there) }
}

fn is_leaving(peer: &Peer) -> bool {
    matches!(peer.target, TargetRole::Gone | TargetRole::ReplacedBy(_))
}

/// All members, with the target roles that make `voters` the only voters.
pub(crate) fn with_voters(voters: &Voters, members: &Membership) -> Members {
    let target = |id, peer: &Peer| match peer.target {
        _ if voters.contains(id) => TargetRole::Voter,
        TargetRole::Voter => TargetRole::Learner,
        other => other,
    };
    members.nodes().map(|(id, peer)| (*id, Peer { target: target(id, peer), ..peer.clone() })).collect()
}

/// Checks a switch. It may replace one that has not completed.
pub(super) fn switch(site: &str, members: &Membership) -> Result<Accepted, ChangeError> {
    let voters = members_of(site, members)?;
    for (id, peer) in members.nodes() {
        if is_leaving(peer) || peer.data.is_none() {
            return Err(ChangeError::Busy(format!("node {id} is joining or leaving")));
        }
        if peer.site.is_empty() && peer.target == TargetRole::Voter {
            return refused(format!("node {id} has no node.site, so there would be no way back"));
        }
    }
    let mut changed: BTreeMap<NodeId, Peer> = with_voters(&voters, members);
    changed.retain(|id, peer| members.get_node(id) != Some(peer));
    let commit = (!changed.is_empty()).then_some(ChangeMembers::SetNodes(changed));
    Ok(Accepted { id: voters.first().copied().unwrap_or_default(), commit, leaves: Some(voters) })
}

/// The next step while voters are being demoted; `None` if there are none.
pub(super) fn next(me: NodeId, members: &Membership, caught_up: impl Fn(NodeId) -> bool) -> Option<Action> {
    let voters = plan::voters(members);
    let with =
        |role| Voters::from_iter(members.nodes().filter(|(_, peer)| peer.target == role).map(|(id, _)| *id));
    let (wanted, demoted) = (with(TargetRole::Voter), &with(TargetRole::Learner) & &voters);
    if demoted.is_empty() {
        return None;
    }
    let ready = wanted.iter().copied().filter(|id| voters.contains(id) || caught_up(*id)).collect();
    Some(if !wanted.is_subset(&voters) {
        plan::quorum(&wanted, &ready).map_or(Action::Wait, |()| Action::Voters(&voters | &wanted))
    } else if demoted.contains(&me) {
        Action::HandOver
    } else {
        Action::Voters(&voters - &demoted)
    })
}

/// The target role of a member that has announced its site to a leader in `leader_site`. A new node of a standby site
/// stays a learner, unless it is to replace a voter.
pub(super) fn target_of(
    id: NodeId,
    known: &Peer,
    site: &str,
    leader_site: &str,
    members: &Membership,
) -> TargetRole {
    let voters = plan::voters(members);
    let is_new = known.target == TargetRole::Voter && known.site.is_empty() && !voters.contains(&id);
    let replaces_voter = plan::replaces(id, members).is_some_and(|old| voters.contains(&old));
    if is_new && !replaces_voter && site != leader_site && is_standby(members, site) {
        TargetRole::Learner
    } else {
        known.target
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data_id::DataId;

    /// Nodes 1 to 3 are in site `a`, and 4 to 6 in site `b`.
    fn members(voters: &[NodeId], active: &str) -> Membership {
        let peer = |id| {
            let site = if id <= 3 { "a" } else { "b" };
            let target = if site == active { TargetRole::Voter } else { TargetRole::Learner };
            (id, Peer { site: site.to_owned(), target, data: Some(DataId(7)), ..Peer::default() })
        };
        Membership::new(vec![voters.iter().copied().collect()], Members::from_iter((1..=6).map(peer)))
    }

    #[test]
    fn a_switch_adds_the_new_voters_before_it_removes_the_old() {
        let (begun, both) = (members(&[1, 2, 3], "b"), members(&[1, 2, 3, 4, 5, 6], "b"));
        assert_eq!(plan::next(1, &begun, |id| id == 4), Some(Action::Wait));
        assert_eq!(plan::next(1, &begun, |id| id >= 5), Some(Action::Voters((1..=6).collect())));
        assert_eq!(plan::next(1, &both, |_| true), Some(Action::HandOver));
        assert_eq!(plan::next(5, &both, |_| true), Some(Action::Voters((4..=6).collect())));
        assert_eq!(plan::next(5, &members(&[4, 5, 6], "b"), |_| true), None);
    }

    #[test]
    fn a_switch_can_be_repeated_and_reversed() {
        let begun = members(&[1, 2, 3], "b");
        assert_eq!(switch("b", &begun).unwrap().commit, None);
        assert!(switch("a", &begun).unwrap().commit.is_some());
        assert!(matches!(switch("c", &begun), Err(ChangeError::Refused(_))));
    }

    #[test]
    fn only_a_new_node_of_another_site_stays_a_learner() {
        let (settled, new) = (members(&[1, 2, 3], "a"), Peer::default());
        let target = |site| target_of(7, &new, site, "a", &settled);
        assert_eq!([target(""), target("a")], [TargetRole::Voter; 2]);
        assert_eq!([target("b"), target("c")], [TargetRole::Learner; 2]);
        let begun = members(&[1, 2, 3], "b");
        assert_eq!(target_of(4, begun.get_node(&4).unwrap(), "b", "a", &begun), TargetRole::Voter);
    }
}
