//! A standby site begins a new [generation] without the consent of the active one.
//!
//! 1. **Survey.** No majority of the voters may be reachable, and a majority of the site must be.
//! 2. **Promise.** That majority stores the generation's first vote, after which their logs no longer grow. A member
//!    promises each generation once, so only one takeover gets it.
//! 3. **Begin.** The member with the longest log appends a membership in which the site's members are the voters. They
//!    [follow](super::fence) it and elect it as usual.
//!
//! The first promise fences the old site wherever it is heard. An interrupted takeover is repeated with a later generation.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use adapter::command::wall_clock;
use adapter::failpoint;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use openraft::{EntryPayload, RaftLogReader};
use serde::{Deserialize, Serialize};

use super::peer::{Request, Standing};
use super::{Sites, check_version};
use crate::election::majority::is_quorum;
use crate::election::state::giving_way;
use crate::generation;
use crate::membership::change::ChangeError;
use crate::membership::sites::{members_of, with_voters};
use crate::state_machine::replay::time_of;
use crate::types::Vote;
use crate::types::{Entry, LogId, Membership, NodeId, index_after};

/// How long a member may take for a step, which includes a sync of its log.
const STEP_TIMEOUT: Duration = Duration::from_secs(3);

/// What a takeover keeps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "kebab-case")]
pub enum Takeover {
    /// The site is already the active one.
    Active,
    /// The voters have a reachable majority, so there is no takeover. A switch loses nothing.
    NotNeeded,
    /// The site has the log up to this entry.
    Keeps {
        /// The member that has it.
        node: NodeId,
        /// The entry's index.
        index: u64,
        /// The Unix time of the last write up to there, in milliseconds.
        time_ms: u64,
    },
}

fn refused<T>(reason: String) -> Result<T, ChangeError> {
    Err(ChangeError::Refused(reason))
}

fn stopped(error: impl ToString) -> ChangeError {
    ChangeError::Refused(error.to_string())
}

/// The most advanced member of a site, if a majority of its `voters` is among those that are `heard`.
fn best_of(
    site: &str,
    voters: &BTreeSet<NodeId>,
    mut heard: BTreeMap<NodeId, Standing>,
) -> Result<(NodeId, u64, u64), ChangeError> {
    heard.retain(|_, standing| !standing.is_fenced);
    let (ready, all) = (heard.len(), voters.len());
    match heard.into_iter().max_by_key(|(_, standing)| standing.last) {
        Some((node, Standing { last: Some(last), written_ms, .. })) if ready * 2 > all => {
            Ok((node, last.index, written_ms))
        }
        _ => refused(format!("{ready} of the {all} nodes of site {site} can take part, and a majority must")),
    }
}

impl Sites {
    /// Says what a takeover would keep. With `confirmed`, the index that it must keep, carries it out.
    pub(crate) async fn take_over(
        &self,
        site: &str,
        confirmed: Option<u64>,
    ) -> Result<Takeover, ChangeError> {
        check_version(&self.replica)?;
        let heard = self.exchange().await;
        let newest = heard.values().map(|standing| standing.generation.number).max().unwrap_or(0);
        let histories = heard.values().filter_map(|it| Some((it, it.generation.history.as_ref()?)));
        let latest = histories.max_by_key(|(it, _)| (it.generation.number, !it.is_fenced, it.last));
        let members = latest.map_or_else(|| self.known_members(), |(_, history)| history.membership.clone());
        let voters = members_of(site, &members)?;

        // A member that still waits for the entries of a new generation will vote in it.
        let has_begun = latest.is_some_and(|(it, _)| it.is_in(newest));
        let taking_part = heard.iter().filter(|(_, it)| !it.is_fenced && it.generation.number == newest);
        if has_begun && is_quorum(members.get_joint_config(), &Vec::from_iter(taking_part.map(|(id, _)| *id)))
        {
            let is_active = members.voter_ids().all(|id| voters.contains(&id));
            return Ok(if is_active { Takeover::Active } else { Takeover::NotNeeded });
        }
        let there = || members.nodes().filter(|(id, _)| voters.contains(id));
        let mut best = best_of(site, &voters, self.ask_all(there(), &Request::Preview, STEP_TIMEOUT).await)?;
        if let Some(confirmed) = confirmed {
            let check = |best: (NodeId, u64, u64)| match best {
                (_, index, _) if index < confirmed => refused(format!(
                    "the reachable nodes of site {site} have the log only up to index {index}, not {confirmed}"
                )),
                _ => Ok(best),
            };
            check(best)?;
            let sites = BTreeSet::from_iter(members.nodes().map(|(_, peer)| &*peer.site));
            let number = generation::next(newest, sites.range(..site).count());
            let promised = self.ask_all(there(), &Request::Promise(number), STEP_TIMEOUT).await;
            best = check(best_of(site, &voters, promised)?)?;
            failpoint::reached("takeover-promised");
            let peer = members.get_node(&best.0).ok_or(ChangeError::NoSuchNode)?;
            self.ask(best.0, peer, &Request::Begin(number, site.to_owned()), STEP_TIMEOUT).await?;
        }
        let (node, index, time_ms) = best;
        Ok(Takeover::Keeps { node, index, time_ms })
    }

    pub(super) async fn promise(&self, number: u64) -> Result<(), ChangeError> {
        let _turn = self.turn.lock().await;
        if self.replica.elections.is_fenced() || self.replica.generation() >= number {
            return refused("another takeover has begun".to_owned());
        }
        self.vote_in(number).await
    }

    /// Stores the first vote of a generation. The leaders of earlier ones can append nothing afterwards.
    pub(super) async fn vote_in(&self, number: u64) -> Result<(), ChangeError> {
        let request = giving_way(generation::first_vote(number));
        self.replica.raft.append_entries(request).await.map(drop).map_err(stopped)
    }

    pub(super) async fn begin(&self, number: u64, site: &str) -> Result<(), ChangeError> {
        let _turn = self.turn.lock().await;
        let replica = &self.replica;
        let state =
            replica.raft.with_raft_state(|state| state.membership_state.effective().membership().clone());
        let (members, last) = (state.await.map_err(stopped)?, replica.last_entry());
        let (vote, voters) = (generation::first_vote(number), members_of(site, &members)?);
        if replica.vote() != vote || generation::of_entry(last) == number || replica.elections.is_fenced() {
            return refused("another takeover has begun".to_owned());
        }
        let membership = Membership::new(vec![voters.clone()], with_voters(&voters, &members));
        let log_id = LogId::new(vote.leader_id, index_after(last));
        let entries = vec![Entry { log_id, payload: EntryPayload::Membership(membership) }];
        // Only a leader appends. This one is no node, so an election follows.
        let vote = Vote { committed: true, ..vote };
        let request = AppendEntriesRequest { vote, prev_log_id: last, entries, leader_commit: None };
        if replica.raft.append_entries(request).await.map_err(stopped)? != AppendEntriesResponse::Success {
            return refused("the node's log has changed; try again".to_owned());
        }
        tracing::warn!(site, generation = number, index = log_id.index, "this site takes over");
        Ok(())
    }

    /// The Unix time of the last write in the log.
    pub(super) async fn written_ms(&self) -> Result<u64, ChangeError> {
        let (replica, mut log) = (&self.replica, self.replica.log.reader());
        let applied = replica.adapter.applied();
        let mut time = applied.now_ms;
        for index in (applied.position.index + 1..index_after(replica.log.last_log_id())).rev() {
            let entries = log.try_get_log_entries(index..=index).await.map_err(stopped)?;
            if let Some(written @ 1..) = entries.first().map(time_of) {
                time = written;
                break;
            }
        }
        Ok(time.saturating_add_signed(self.clock_offset().await.saturating_neg()))
    }

    /// How far the log time is ahead of Unix time, in milliseconds.
    pub(super) async fn clock_offset(&self) -> i64 {
        wall_clock::read_offset(&*self.replica.machine.adapter).await.unwrap_or(0)
    }
}
