//! Admission of a node with an empty log to its cluster.
//!
//! Such a node is either new or has lost its data, including votes and acknowledged entries. Under its old id it could
//! then help elect a leader that lacks a committed write. So before it participates, it requests an [`Introduction`]
//! from every member:
//! - a removed node is refused, since ids are never reused;
//! - a node for which the membership records another data directory has lost its own, and is refused;
//! - a leader that has applied an entry of its term has all committed entries, provided that its quorum did not depend
//!   on this node. That is certain once a majority of the voters, excluding this node, reports no later vote. If that
//!   leader has replicated anything to this node, the node has lost data; otherwise it joins;
//! - a new cluster forms only when *every* member reports that it has never had data, and has the same initial state. A
//!   member that is still opening its data is waited for;
//! - otherwise the node waits.
//!
//! The member with the lowest id writes the first membership, with the reported data directory ids and the cluster
//! version. The others start Raft once they have received the same reports, and wait for that membership.
//!
//! The same applies to a node that was restored from a backup and has not been in a cluster since. Its log starts at
//! the backup's index instead of 0, and restoring a lost node a second time is refused.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::data_id::DataId;
use crate::election::leadership::STATUS_TIMEOUT;
use crate::host::{Bug, has_bug};
use crate::network::introductions::{Answer, Answers, ask_all};
use crate::network::message::{InitialState, Introduction, Stage};
use crate::network::peers::Peers;
use crate::start_error::StartError;
use crate::types::{Members, NodeId, Peer, Raft};
use crate::version;

const ASK_PAUSE: Duration = Duration::from_millis(100);
/// How long the first founder waits for the others to start Raft, so that they can vote in the first election.
const FOUNDERS_RUN: Duration = Duration::from_secs(1);
const NOTICE_EVERY: u32 = 50;
/// A node that waits for the first membership rechecks its admission once in this many rounds.
const RECHECK_EVERY: u32 = 5;

/// A node whose log is empty.
pub(super) struct Newcomer {
    pub(super) id: NodeId,
    pub(super) data: DataId,
    pub(super) beginning: InitialState,
    /// Whether the node may form a cluster. False if it knows that the cluster exists.
    pub(super) may_form: bool,
}

/// A node with an empty log, and the members that it asks for admission.
pub(super) struct AdmissionCheck<'a> {
    pub(super) me: Newcomer,
    pub(super) peers: &'a Peers,
    pub(super) members: &'a Members,
}

/// The members that form a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Founders {
    pub(super) data: BTreeMap<NodeId, DataId>,
    /// The newest cluster version that all of them support.
    pub(super) version: u16,
}

/// How an empty node proceeds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    /// There is no cluster yet.
    Form(Founders),
    /// A leader will bring this node up to date.
    Join,
}

impl AdmissionCheck<'_> {
    /// Polls the members until this node is admitted or refused.
    pub(super) async fn admit(&self) -> Result<Admission, StartError> {
        let mut attempt: u32 = 0;
        loop {
            let heard = self.ask().await;
            if let Some(decision) = decide(&self.me, &heard) {
                return decision;
            }
            if attempt.is_multiple_of(NOTICE_EVERY) {
                let silent = |(id, heard): (&NodeId, &Answer)| heard.given().is_none().then_some(*id);
                let waits_for: Vec<NodeId> = heard.iter().filter_map(silent).collect();
                tracing::info!(
                    members = self.members.len(),
                    ?waits_for,
                    "this node is empty: waiting for a leader, or for every member to report that it is \
                     empty too"
                );
            }
            attempt = attempt.wrapping_add(1);
            sleep(ASK_PAUSE).await;
        }
    }

    /// Writes the first membership if this node has the lowest id; otherwise waits for it.
    pub(super) async fn form(&self, raft: &Raft, founders: &Founders) -> Result<(), StartError> {
        if self.members.keys().next() == Some(&self.me.id) {
            self.wait_until_all_run().await?;
            let member = |(id, peer): (&NodeId, &Peer)| {
                let founded_at =
                    Some(founders.version).filter(|it| *id == self.me.id && *it >= version::WITH_FOUNDING);
                (*id, Peer { data: founders.data.get(id).copied(), founded_at, ..peer.clone() })
            };
            let members: Members = self.members.iter().map(member).collect();
            return match raft.initialize(members).await {
                Ok(()) => Ok(()),
                // The node already has a membership or a vote.
                Err(error) if error.api_error().is_some() => Ok(()),
                Err(error) => Err(StartError::Raft(error.to_string())),
            };
        }
        for round in 1u32.. {
            let has_begun = raft.is_initialized().await;
            if has_begun.map_err(|error| StartError::Raft(error.to_string()))? {
                break;
            }
            if round.is_multiple_of(RECHECK_EVERY) {
                let heard = self.ask().await;
                contradiction(&self.me, &heard).map_or(Ok(()), Err)?;
            }
            sleep(ASK_PAUSE).await;
        }
        Ok(())
    }

    async fn ask(&self) -> Answers {
        ask_all(self.peers, self.me.id, self.members, STATUS_TIMEOUT).await
    }

    async fn wait_until_all_run(&self) -> Result<(), StartError> {
        let deadline = Instant::now() + FOUNDERS_RUN;
        loop {
            let heard = self.ask().await;
            contradiction(&self.me, &heard).map_or(Ok(()), Err)?;
            let runs = |heard: &Answer| {
                heard.given().is_some_and(|said| !matches!(said.stage, Stage::Empty { runs: false, .. }))
            };
            if heard.values().all(runs) || Instant::now() >= deadline {
                return Ok(());
            }
            sleep(ASK_PAUSE / 4).await;
        }
    }
}

/// A reason to refuse this node that no other response can override.
fn contradiction(me: &Newcomer, heard: &Answers) -> Option<StartError> {
    let given = || heard.iter().filter_map(|(id, heard)| Some((id, heard.given()?)));
    if given().any(|(_, said)| said.asker.removed) {
        return Some(StartError::Removed { node: me.id });
    }
    if let Some((from, _)) = given().find(|(_, said)| said.asker.data.is_some_and(|data| data != me.data)) {
        let how = format!("node {from} has recorded a different data directory for it");
        return Some(StartError::Wiped { node: me.id, how });
    }
    let begins = |said: &Introduction| match &said.stage {
        Stage::Empty { beginning, .. } => Some(beginning.clone()),
        Stage::Member { .. } => None,
    };
    let other =
        given().find_map(|(id, said)| begins(said).filter(|it| *it != me.beginning).map(|it| (*id, it)));
    let (from, its) = other.filter(|_| me.may_form)?;
    Some(StartError::OtherBeginning { node: from, how: difference(&its, &me.beginning) })
}

fn difference(its: &InitialState, mine: &InitialState) -> String {
    if its.members != mine.members {
        format!("its cluster.members are {:?}, and this node's are {:?}", its.members, mine.members)
    } else if mine.origin.is_empty() {
        "it was restored from a backup, and this node was not".to_owned()
    } else if its.origin.is_empty() {
        "this node was restored from a backup, and it was not".to_owned()
    } else {
        "it was restored from another backup, or with other cluster.members".to_owned()
    }
}

fn decide(me: &Newcomer, heard: &Answers) -> Option<Result<Admission, StartError>> {
    let is_member = |said: &Introduction| matches!(said.stage, Stage::Member { .. });
    if has_bug(Bug::WipedNodeVotes) && heard.values().filter_map(Answer::given).any(is_member) {
        return Some(Ok(Admission::Join));
    }
    if let Some(error) = contradiction(me, heard) {
        return Some(Err(error));
    }
    let given = || heard.iter().filter_map(|(id, heard)| Some((*id, heard.given()?)));
    let leaders = given().filter_map(|(id, said)| match &said.stage {
        Stage::Member { leads: true, voters } => Some((id, said, voters)),
        _ => None,
    });
    // Use the latest leader: any others do not know yet that they are deposed.
    if let Some((_, leader, voters)) = leaders.max_by_key(|(_, said, _)| said.vote.leader_id) {
        if let Some(index) = leader.asker.matched {
            let how = format!("the cluster has seen its log up to index {index}");
            return Some(Err(StartError::Wiped { node: me.id, how }));
        }
        return by_quorum(me, leader, voters, heard);
    }
    let is_welcome = heard.values().any(|heard| matches!(heard, Answer::Starting | Answer::Given(_)));
    let refusal = heard.values().find_map(|heard| match heard {
        Answer::Refusal(reason) => Some(reason.clone()),
        _ => None,
    });
    if let (false, Some(reason)) = (is_welcome, refusal) {
        return Some(Err(StartError::Stranger { reason }));
    }
    let mut founders: BTreeMap<NodeId, DataId> = given()
        .filter(|(_, said)| matches!(said.stage, Stage::Empty { .. }))
        .map(|(id, said)| (id, said.data))
        .collect();
    founders.insert(me.id, me.data);
    let all_empty = me.beginning.members.iter().all(|id| founders.contains_key(id));
    let version = given().map(|(_, said)| said.newest).fold(version::newest(), u16::min);
    (me.may_form && all_empty).then_some(Ok(Admission::Form(Founders { data: founders, version })))
}

/// Admits this node once the leader certainly has a quorum without it. Returns `None` while that is unknown.
fn by_quorum(
    me: &Newcomer,
    leader: &Introduction,
    voters: &[BTreeSet<NodeId>],
    heard: &Answers,
) -> Option<Result<Admission, StartError>> {
    let knows_no_later = |id: &NodeId| {
        let said = heard.get(id).and_then(Answer::given);
        said.is_some_and(|said| said.vote.leader_id <= leader.vote.leader_id)
    };
    for config in voters.iter().filter(|config| config.contains(&me.id)) {
        let majority = config.len() / 2 + 1;
        if config.len() - 1 < majority {
            let how = "its cluster cannot commit anything without it".to_owned();
            return Some(Err(StartError::Wiped { node: me.id, how }));
        }
        if config.iter().filter(|id| **id != me.id && knows_no_later(id)).count() < majority {
            return None;
        }
    }
    Some(Ok(Admission::Join))
}

/// The id of a cluster that was not given one: 32 hex digits made from its members.
pub(super) fn cluster_id(members: &Members) -> String {
    let listed: Vec<String> = members.iter().map(|(id, peer)| format!("{id}={}", peer.raft)).collect();
    format!("{:032x}", xxhash_rust::xxh3::xxh3_128(listed.join(",").as_bytes()))
}

#[cfg(test)]
mod tests;
