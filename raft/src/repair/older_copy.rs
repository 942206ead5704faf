//! Checks a restarting node's log against what the other members know about it.
//!
//! In an older copy of a whole data directory, log, storage and identity are consistent. But the leader knows the node's
//! match index, and the membership records its data directory id. Members are asked once, with a short timeout, so that
//! unreachable ones do not block a restart. A leader that was not reached sends the match index with its first append
//! ([`crate::replication::matched`]). If no member knows more, as when all restart together, an older copy passes this
//! check, and [`super::copy`] holds it back. A disk that was rolled back passes both; [`super::conflict`] detects any
//! conflicting history that results.

use std::time::Duration;

use crate::data_id::DataId;
use crate::network::introductions::{Answers, ask_all};
use crate::network::message::Stage;
use crate::network::peers::Peers;
use crate::start_error::StartError;
use crate::types::{LogId, Members, NodeId, Vote};

/// How long a member has to answer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Describes a log that is shorter than the leader's match index for it.
pub(crate) fn longer_log(leader: NodeId, seen: u64, end: u64) -> String {
    format!("the leader, node {leader}, has seen its log up to index {seen}, but it ends at {end}")
}

/// A restarting node with a non-empty log.
pub(crate) struct Returning {
    pub(crate) id: NodeId,
    pub(crate) data: DataId,
    pub(crate) last: Option<LogId>,
    pub(crate) vote: Vote,
}

impl Returning {
    /// Queries the members, and fails if one shows that this node has lost data.
    pub(crate) async fn check(&self, peers: &Peers, members: &Members) -> Result<(), StartError> {
        let heard = ask_all(peers, self.id, members, REQUEST_TIMEOUT).await;
        self.missing(&heard).map_or(Ok(()), |how| Err(StartError::OlderCopy { node: self.id, how }))
    }

    /// Describes the evidence that this node has lost data, if there is any.
    fn missing(&self, heard: &Answers) -> Option<String> {
        let given = || heard.iter().filter_map(|(id, heard)| Some((id, heard.given()?)));
        if let Some((from, _)) =
            given().find(|(_, said)| said.asker.data.is_some_and(|data| data != self.data))
        {
            return Some(format!("node {from} has recorded a different data directory for this node"));
        }
        // Ignore deposed leaders, whose match index may include entries that a successor has truncated.
        let leads = |stage: &Stage| matches!(stage, Stage::Member { leads: true, .. });
        let present =
            given().filter(|(_, said)| leads(&said.stage) && said.vote.leader_id >= self.vote.leader_id);
        let end = self.last.map_or(0, |last| last.index);
        let matched = present.filter_map(|(from, said)| Some((from, said.asker.matched?)));
        let (from, index) = matched.max_by_key(|(_, index)| *index).filter(|(_, index)| *index > end)?;
        Some(longer_log(*from, index, end))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use openraft::CommittedLeaderId;

    use super::*;
    use crate::network::introductions::Answer;
    use crate::network::message::{Introduction, RequesterInfo};

    fn returning(term: u64, index: u64) -> Returning {
        let last = Some(LogId::new(CommittedLeaderId::new(term, 2), index));
        Returning { id: 1, data: DataId(1), last, vote: Vote::new(term, 2) }
    }

    fn heard(term: u64, leads: bool, asker: RequesterInfo) -> Answers {
        let stage = Stage::Member { leads, voters: vec![BTreeSet::from([1, 2, 3])] };
        let said = Introduction {
            data: DataId(2),
            vote: Vote::new_committed(term, 2),
            stage,
            asker,
            standing: None,
            newest: crate::version::CURRENT,
        };
        Answers::from([(2, Answer::Given(said)), (3, Answer::Nothing)])
    }

    fn matched(index: u64) -> RequesterInfo {
        RequesterInfo { matched: Some(index), ..RequesterInfo::default() }
    }

    #[test]
    fn a_log_that_is_shorter_than_its_leader_knows_is_an_older_copy() {
        assert_eq!(returning(4, 9).missing(&heard(4, true, matched(9))), None);
        assert_eq!(
            returning(4, 9).missing(&heard(5, true, matched(10))).as_deref(),
            Some("the leader, node 2, has seen its log up to index 10, but it ends at 9")
        );
    }

    #[test]
    fn match_indexes_of_deposed_leaders_and_followers_are_ignored() {
        assert_eq!(returning(6, 9).missing(&heard(5, true, matched(10))), None);
        assert_eq!(returning(4, 9).missing(&heard(5, false, matched(10))), None);
    }

    #[test]
    fn a_data_directory_that_differs_from_the_membership_is_rejected() {
        let other = RequesterInfo { data: Some(DataId(9)), ..RequesterInfo::default() };
        assert_eq!(
            returning(4, 9).missing(&heard(4, false, other)).as_deref(),
            Some("node 2 has recorded a different data directory for this node")
        );
        let same = RequesterInfo { data: Some(DataId(1)), ..RequesterInfo::default() };
        assert_eq!(returning(4, 9).missing(&heard(4, false, same)), None);
    }
}
