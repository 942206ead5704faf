//! What a node on a [copied](super::stamp) data directory must learn before it takes part in Raft.
//!
//! The copy may lack votes that the node has granted, and entries that it has acknowledged. Each of those is also on the
//! candidate or leader concerned. So the other members can give an upper bound of both, the [`Floor`]:
//! - **A leader** that has applied an entry of its term holds all committed entries. No later one was elected if a
//!   majority of the voters reports no later vote. That majority excludes this node and other copies.
//! - **All voters** together hold the latest vote and the newest log. They are the voters of that log's membership.
//!
//! The node adopts the floor's vote. From then on it follows leaders, and votes for candidates whose log reaches the
//! floor. Once its own log does, it is an ordinary member.

use std::collections::BTreeSet;

use openraft::CommittedLeaderId;

use crate::election::majority::is_quorum;
use crate::network::introductions::Answers;
use crate::network::message::{Introduction, Stage, Standing};
use crate::types::{LogId, NodeId, Vote};

/// An upper bound of what a node may have forgotten.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Floor {
    pub(crate) vote: Vote,
    /// A log that ends here or later holds every entry that was committed with this node's help.
    pub(crate) last: Option<LogId>,
}

/// The floor of node `me`, or else the voters that it has not heard.
pub(crate) fn floor(me: NodeId, own: &Standing, heard: &Answers) -> Result<Floor, BTreeSet<NodeId>> {
    by_leader(heard).map_or_else(|| by_all_voters(me, own, heard), Ok)
}

fn given(heard: &Answers) -> impl Iterator<Item = (NodeId, &Introduction)> {
    heard.iter().filter_map(|(id, heard)| Some((*id, heard.given()?)))
}

fn by_leader(heard: &Answers) -> Option<Floor> {
    let leaders = given(heard).filter_map(|(_, said)| match &said.stage {
        Stage::Member { leads: true, voters } => Some((said, voters)),
        _ => None,
    });
    let (leader, voters) = leaders.max_by_key(|(said, _)| said.vote.leader_id)?;
    let id = leader.vote.leader_id;
    let agrees = |said: &Introduction| {
        let is_copy = said.standing.as_ref().is_some_and(|standing| standing.is_copy);
        matches!(said.stage, Stage::Member { .. }) && !is_copy && said.vote.leader_id <= id
    };
    let agreeing: Vec<NodeId> = given(heard).filter(|(_, said)| agrees(said)).map(|(id, _)| id).collect();
    // An entry of the leader's term follows all that earlier leaders have committed.
    let last = LogId::new(CommittedLeaderId::new(id.term, id.node_id), leader.asker.matched.unwrap_or(0));
    is_quorum(voters, &agreeing).then_some(Floor { vote: leader.vote, last: Some(last) })
}

fn by_all_voters(me: NodeId, own: &Standing, heard: &Answers) -> Result<Floor, BTreeSet<NodeId>> {
    let standing = |id: &NodeId| heard.get(id)?.given()?.standing.as_deref();
    let newest = heard.keys().filter_map(standing).max_by_key(|standing| standing.last);
    let newest = newest.filter(|newest| newest.last > own.last).unwrap_or(own);
    let mut voters: BTreeSet<NodeId> = newest.membership.voter_ids().collect();
    if voters.is_empty() {
        voters.extend(heard.keys());
    }
    voters.retain(|id| *id != me && standing(id).is_none());
    let vote = given(heard).map(|(_, said)| said.vote).max_by_key(|vote| (vote.leader_id, vote.committed));
    if voters.is_empty() {
        Ok(Floor { vote: vote.unwrap_or_default(), last: newest.last })
    } else {
        Err(voters)
    }
}

#[cfg(test)]
mod tests {
    use openraft::Membership;

    use super::*;
    use crate::data_id::DataId;
    use crate::network::introductions::Answer;
    use crate::network::message::RequesterInfo;
    use crate::types::{Members, Peer};

    fn entry(term: u64, index: u64) -> Option<LogId> {
        Some(LogId::new(CommittedLeaderId::new(term, 2), index))
    }

    fn standing(voters: u64, last: Option<LogId>) -> Standing {
        let members: Members = (1..=voters).map(|id| (id, Peer::default())).collect();
        Standing { last, membership: Membership::new(vec![(1..=voters).collect()], members), is_copy: false }
    }

    /// A member with a vote for node 2.
    fn member(voters: u64, term: u64, index: u64, leads: bool) -> Introduction {
        Introduction {
            data: DataId(0),
            vote: Vote::new_committed(term, 2),
            stage: Stage::Member { leads, voters: vec![(1..=voters).collect()] },
            asker: RequesterInfo { matched: leads.then_some(7), ..RequesterInfo::default() },
            standing: Some(standing(voters, entry(term, index)).into()),
            newest: crate::version::CURRENT,
        }
    }

    /// Node 1, whose log ends at term 3 and index 5, has heard the nodes from 2 on.
    fn floor_of(voters: u64, said: &[Introduction]) -> Result<Floor, Vec<NodeId>> {
        let heard = (2..).zip(said.iter().cloned().map(Answer::Given)).collect();
        floor(1, &standing(voters, entry(3, 5)), &heard).map_err(Vec::from_iter)
    }

    fn at(term: u64, index: u64) -> Result<Floor, Vec<NodeId>> {
        Ok(Floor { vote: Vote::new_committed(term, 2), last: entry(term, index) })
    }

    #[test]
    fn without_a_leader_all_voters_are_needed_and_the_newest_log_counts() {
        let (lagging, complete) = (member(3, 3, 4, false), member(3, 4, 9, false));
        assert_eq!(floor_of(3, std::slice::from_ref(&lagging)), Err(vec![3]));
        assert_eq!(floor_of(3, &[lagging.clone(), complete]), at(4, 9));
        assert_eq!(floor_of(3, &[lagging.clone(), lagging]), at(3, 5));
        assert_eq!(floor_of(1, &[]), Ok(Floor { vote: Vote::default(), last: entry(3, 5) }));
    }

    #[test]
    fn voters_that_were_added_after_the_copy_are_needed_too() {
        assert_eq!(floor_of(3, &[member(3, 3, 5, false), member(5, 4, 9, false)]), Err(vec![4, 5]));
    }

    #[test]
    fn a_leader_counts_with_a_majority_that_excludes_copies_and_later_votes() {
        let (leader, follower) = (member(5, 4, 9, true), member(5, 4, 8, false));
        let with = |third| floor_of(5, &[leader.clone(), follower.clone(), third]);
        assert_eq!(floor_of(5, &[leader.clone(), follower.clone()]), Err(vec![4, 5]));
        assert_eq!(with(follower.clone()), at(4, 7));
        assert_eq!(with(Introduction { standing: None, ..follower.clone() }), at(4, 7), "an older release");
        assert_eq!(with(member(5, 5, 9, false)), Err(vec![5]));
        let copy = Some(Standing { is_copy: true, ..standing(5, entry(4, 8)) }.into());
        assert_eq!(with(Introduction { standing: copy, ..follower.clone() }), Err(vec![5]));
    }
}
