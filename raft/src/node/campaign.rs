//! The election timer and pre-vote.
//!
//! openraft's own timer is disabled: it raises the term whenever a follower times out, so a node that returns from a
//! partition would depose a healthy leader. Here a node first runs a *pre-vote*. A voter denies it if the voter is the
//! leader, has a leader, or has a more up-to-date log. Only after grants from a quorum does the node trigger openraft's
//! election. A pre-vote changes no Raft state, so it affects only stability, not safety.
//!
//! The first follower to time out may lack the newest entries. So a leaderless voter campaigns immediately when it gets
//! a pre-vote or vote request from a candidate whose log is behind its own.
//!
//! A leader that has been silent for the length of a vote promise is probed once. If its port is closed or it no longer
//! leads, the voters skip the election timeout and campaign in the order of their ids. A slow or lost probe changes
//! nothing.
//!
//! A node that missed its own removal no longer receives the log. It learns of the removal from the pre-vote reply of
//! any member that has applied it, which is conclusive because ids are never reused. Learners send pre-votes only for
//! that purpose.
//!
//! Vote promises to leaders are tracked in [`crate::election::state`].

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use hyper::StatusCode;
use openraft::ServerState;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::election::leadership::Leadership;
use crate::election::majority;
use crate::election::state::Elections;
use crate::generation;
use crate::host;
use crate::log_store::LogStore;
use crate::network::message::{PreVote, PreVoteAnswer};
use crate::network::pool::CallError;
use crate::network::{path, wire};
use crate::read::index::Quorum;
use crate::read::lease::Lease;
use crate::report::alarms::Alarms;
use crate::types::{NodeId, Raft, Vote};

/// How often the election timer is checked while there is no leader.
const TICK: Duration = Duration::from_millis(20);
/// How many times a node campaigns against one lagging candidate. The first attempt can lose to the candidate's higher
/// vote in the same term; the second uses the next term.
const TRIES: u32 = 3;
/// Longer than a typical round trip between two nodes, including its two fsyncs.
const BETWEEN_TRIES: Duration = Duration::from_millis(60);
/// Staggers the nodes that react to the same candidate.
const JITTER: Duration = Duration::from_millis(20);
/// The retry delay after a denied pre-vote. It is short, because the denying node may just have heard from the leader
/// slightly later.
const ASK_AGAIN: Duration = Duration::from_millis(100);
/// How long to wait for the remaining replies after a denial.
const AFTER_DENIAL: Duration = Duration::from_millis(50);
/// The time between the campaigns of two voters whose leader is gone, in addition to an election's round trips.
const STAGGER: Duration = Duration::from_millis(100);

/// The result of a pre-vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Poll {
    Granted,
    /// At least one voter denied it, and the grants are no quorum.
    Denied,
    /// Too few voters replied.
    Unheard,
    /// This node was removed.
    Removed,
}

/// The result of an attempt to start an election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CampaignOutcome {
    /// An election has started, or there is no reason to retry early.
    Settled,
    /// The attempt was denied for now, and is retried soon.
    Denied,
    /// openraft has stopped.
    Ended,
}

/// Runs the election timer, and sends and handles pre-votes.
pub(crate) struct Campaign {
    pub(crate) id: NodeId,
    pub(crate) elections: Arc<Elections>,
    pub(crate) raft: Raft,
    pub(crate) log: LogStore,
    pub(crate) leadership: Leadership,
    /// Set while this node must not campaign, temporarily or permanently.
    pub(crate) yielding: Arc<AtomicBool>,
    pub(crate) lease: Arc<Lease>,
    pub(crate) alarms: Arc<Alarms>,
    /// Whether a node was removed, as far as this one has applied the log.
    pub(crate) has_lost: Box<dyn Fn(NodeId) -> bool + Send + Sync>,
}

impl Campaign {
    /// Handles a pre-vote request.
    pub(crate) fn answer(&self, asker: NodeId, question: &PreVote) -> PreVoteAnswer {
        let removed = (self.has_lost)(asker);
        let leads = self.raft.server_metrics().borrow().state.is_leader();
        let has_leader =
            (leads && majority::is_heard(&self.leadership, &self.lease)) || self.elections.has_leader();
        let last = self.log.last_log_id();
        if !has_leader && !removed && question.last < last {
            self.elections.lesser_candidate(question.vote);
        }
        let granted =
            !has_leader && !removed && question.last >= last && self.elections.may_vote_for(question.last);
        tracing::debug!(node = self.id, asker, granted, has_leader, removed, "a pre-vote is answered");
        PreVoteAnswer { granted, removed }
    }

    /// Runs the election timer until openraft stops.
    pub(super) async fn run(self: Arc<Self>) {
        let elections = &self.elections;
        let (mut lesser, mut leadership) = (elections.lesser_candidates(), self.leadership.clone());
        // A leader from before this node started may still hold its lease.
        let (mut vote, mut since) = (self.log.current_vote(), Instant::now());
        let (mut wait, mut not_before) = (elections.draw(), since);
        let (mut probed, mut gone) = (None, None);
        loop {
            let met = tokio::select! {
                changed = lesser.changed() => if changed.is_ok() { *lesser.borrow_and_update() } else { return },
                goes_on = leadership.changed() => if goes_on { None } else { return },
                () = sleep(self.rest()) => None,
            };
            elections.notice_silence();
            if let Some(candidate) = met {
                self.stand_against(candidate).await;
                continue;
            }
            let present = self.log.current_vote();
            if present != vote {
                (vote, since, wait) = (present, Instant::now(), elections.draw());
            }
            if !self.may_stand() && !self.is_learner() {
                continue;
            }
            // The local log may already show the removal.
            if self.is_learner() && !elections.is_removed() && (self.has_lost)(self.id) {
                self.note_removal();
            }
            let lease = if vote.is_some_and(|vote| vote.committed) {
                elections.longest_timeout()
            } else {
                Duration::ZERO
            };
            let quiet_since = elections.last_heard().map_or(since, |heard| heard.max(since));
            // A node with a slow disk or storage lets the others go first.
            let is_impaired = self.alarms.impair_leading();
            let delay = if is_impaired { elections.longest_timeout() } else { Duration::ZERO };
            if let Some(heard) = elections.last_heard().filter(|_| elections.promise_left().is_zero())
                && probed.replace(heard) != Some(heard)
                && let Some(turn) = self.probe_leader(vote).await
                && elections.leader_is_gone(heard)
            {
                (gone, not_before) = (vote, Instant::now() + turn + delay);
            }
            let is_gone = gone == vote && elections.last_heard().is_none();
            let is_due = is_gone || self.is_only_voter() || quiet_since.elapsed() >= lease + wait + delay;
            if !is_due || Instant::now() < not_before {
                continue;
            }
            wait = elections.draw();
            not_before = match self.stand().await {
                CampaignOutcome::Settled => Instant::now() + wait,
                CampaignOutcome::Denied => Instant::now() + ASK_AGAIN,
                CampaignOutcome::Ended => return,
            };
        }
    }

    /// How long the timer can sleep, unless the leader or vote changes or a lagging candidate appears.
    fn rest(&self) -> Duration {
        if self.raft.server_metrics().borrow().state.is_leader() {
            self.elections.longest_timeout()
        } else if self.is_only_voter() {
            TICK
        } else {
            Some(self.elections.promise_left()).filter(|left| !left.is_zero()).unwrap_or(TICK)
        }
    }

    /// Asks the leader of `vote` whether it still leads. If it evidently does not, returns the delay until this node's
    /// turn to campaign.
    async fn probe_leader(&self, vote: Option<Vote>) -> Option<Duration> {
        let vote = vote.filter(|vote| vote.committed && vote.leader_id.node_id != self.id)?;
        let (leader, began) = (vote.leader_id.node_id, Instant::now());
        let deadline = began + self.elections.shortest_timeout() / 2;
        let pool = self.leadership.peer(leader)?;
        let is_gone = match pool.call(path::CONFIRM, wire::encode_vote(&vote), deadline).await {
            Ok(confirmed) => confirmed[..] == [0],
            Err(CallError::NotSent { kind: Some(ErrorKind::ConnectionRefused), .. }) => true,
            // It has restarted.
            Err(CallError::Refused { status, .. }) => status == StatusCode::SERVICE_UNAVAILABLE,
            // A TCP proxy accepts connections for a dead leader, and may close old ones only when they are used.
            Err(CallError::NotSent { .. } | CallError::Lost { .. }) => {
                Instant::now() < deadline && pool.is_port_closed(deadline).await
            }
        };
        let earlier = self.leadership.voters().last()?.range(..self.id).filter(|id| **id != leader).count();
        // Even the first voter waits, so that the others have finished their probes.
        let turn = TICK / 2 + (STAGGER + 2 * began.elapsed()) * earlier as u32;
        is_gone.then(|| turn.min(self.elections.draw()))
    }

    async fn stand_against(&self, candidate: Vote) {
        sleep(JITTER.mul_f64(host::random())).await;
        for _ in 0..TRIES {
            let vote = self.log.current_vote().unwrap_or_default();
            // This node already holds a higher vote, for itself or for another candidate.
            let decided = vote.partial_cmp(&candidate).is_none_or(|order| order.is_gt());
            if decided || self.elections.has_leader() || !self.may_stand() {
                return;
            }
            tracing::info!(%candidate, "a candidate's log is behind this node's: starting a pre-vote");
            if self.stand().await == CampaignOutcome::Ended {
                return;
            }
            sleep(BETWEEN_TRIES).await;
        }
    }

    /// Runs a pre-vote, and starts an election if a quorum grants it.
    async fn stand(&self) -> CampaignOutcome {
        // While openraft is blocked on the local disk, a leader's appends may be waiting in its queue. Elections would
        // pile up there too, each with a higher term.
        let (reached, barrier) = oneshot::channel::<()>();
        self.raft.external_request(|_| reached.send(()).unwrap_or_default());
        match timeout(ASK_AGAIN, barrier).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) => return CampaignOutcome::Ended,
            Err(_) => return CampaignOutcome::Denied,
        }
        let poll = self.ask().await;
        tracing::debug!(node = self.id, result = ?poll, "a pre-vote has ended");
        match poll {
            Poll::Granted => {}
            Poll::Denied => return CampaignOutcome::Denied,
            Poll::Unheard => return CampaignOutcome::Settled,
            Poll::Removed => {
                self.note_removal();
                return CampaignOutcome::Settled;
            }
        }
        if !self.may_stand() {
            return CampaignOutcome::Settled;
        }
        match self.elections.stand_for_election(&self.raft).await {
            Ok(true) => {
                tracing::info!(node = self.id, "pre-vote succeeded: starting an election");
                CampaignOutcome::Settled
            }
            Ok(false) => CampaignOutcome::Denied,
            Err(_) => CampaignOutcome::Ended,
        }
    }

    fn note_removal(&self) {
        if !self.elections.set_removed() {
            tracing::error!(
                node = self.id,
                "this node has been removed from its cluster: stop it. To add it back, join with a new id \
                 and an empty data directory"
            );
        }
    }

    /// Sends a pre-vote to all voters. Waits only for the replies that it needs, so a hung voter cannot delay a retry.
    async fn ask(&self) -> Poll {
        let term = self.log.current_vote().map_or(0, |vote| vote.leader_id.term);
        let question = PreVote { vote: Vote::new(term + 1, self.id), last: self.log.last_log_id() };
        let (body, configs) = (wire::encode(&question), self.leadership.voters());
        let mut asking = JoinSet::new();
        let mut others: BTreeSet<NodeId> = configs.iter().flatten().copied().collect();
        others.remove(&self.id);
        let now = Instant::now;
        let deadline = now() + self.elections.shortest_timeout();
        for node in others.iter().copied() {
            let (pool, body) = (self.leadership.peer(node), body.clone());
            asking.spawn(async move {
                let answer = async { pool?.call(path::PRE_VOTE, body, deadline).await.ok() }.await;
                (node, answer.and_then(|answer| wire::decode::<PreVoteAnswer>(&answer).ok()))
            });
        }
        let mut granted = Quorum::new(configs);
        granted.grant(self.id);
        let (mut without, mut until) = (Poll::Unheard, deadline);
        loop {
            if granted.reached() {
                return Poll::Granted;
            }
            let Ok(Some(Ok((node, answer)))) = timeout_at(until, asking.join_next()).await else {
                return without;
            };
            match answer {
                Some(answer) if answer.granted => granted.grant(node),
                Some(answer) if answer.removed => return Poll::Removed,
                // The missing reply may be from a hung leader.
                Some(_) => (without, until) = (Poll::Denied, until.min(now() + AFTER_DENIAL)),
                None => {}
            }
        }
    }

    fn may_stand(&self) -> bool {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow();
        let voter = metrics.membership_config.membership().voter_ids().any(|id| id == self.id);
        let stands = matches!(metrics.state, ServerState::Follower | ServerState::Candidate);
        // The membership of an earlier generation must not elect a leader in a later one.
        let last = self.log.last_log_id().max(*metrics.membership_config.log_id());
        let is_current = generation::of_vote(metrics.vote) == generation::of_entry(last);
        voter && stands && is_current && !self.elections.is_fenced() && !self.yielding.load(Ordering::Acquire)
    }

    /// A learner never campaigns, but sends pre-votes to find out whether it was removed.
    fn is_learner(&self) -> bool {
        let state = self.raft.server_metrics().borrow().state;
        state == ServerState::Learner && !self.yielding.load(Ordering::Acquire)
    }

    fn is_only_voter(&self) -> bool {
        self.leadership.voters().iter().all(|config| config.len() == 1 && config.contains(&self.id))
    }
}

#[cfg(test)]
mod tests {
    use openraft::raft::AppendEntriesRequest;

    use super::*;
    use crate::consensus::silent_peers::SilentPeersLeader;
    use crate::network::mock;
    use crate::types::Peer;

    const TEST_TIMEOUT: Duration = Duration::from_secs(60);

    #[tokio::test]
    async fn a_lagging_candidate_is_opposed_up_to_the_last_attempt() {
        for granted_from in TRIES - 1..=TRIES + 1 {
            let (peers, address, mut requests) = mock::start_as(2, 1).await;
            let voters = [(1, Peer::default()), (2, Peer { raft: address, ..Peer::default() })];
            let node = SilentPeersLeader::of(voters.into()).await;
            let (vote, wait) = (Vote::new_committed(9, 2), node.raft.wait(Some(TEST_TIMEOUT)));
            let heartbeat =
                AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
            node.raft.append_entries(heartbeat).await.unwrap();
            wait.state(ServerState::Follower, "it steps down").await.unwrap();
            let elections = Elections::new((TEST_TIMEOUT, Duration::ZERO));
            let campaign = Campaign {
                id: 1,
                leadership: Leadership::new(1, node.raft.server_metrics(), peers, &elections),
                elections,
                raft: node.raft.clone(),
                log: node.log.clone(),
                yielding: Arc::default(),
                lease: Arc::clone(&node.lease),
                alarms: Arc::default(),
                has_lost: Box::new(|_| false),
            };
            let mut asked = 0;
            let voter = async {
                while let Some((_, respond)) = requests.recv().await {
                    asked += 1;
                    let answer = PreVoteAnswer { granted: asked >= granted_from, removed: false };
                    respond.send(wire::encode(&answer)).unwrap();
                }
            };
            tokio::select! {
                () = campaign.stand_against(Vote::new(10, 2)) => {}
                () = voter => panic!("the voter has stopped"),
            }
            if granted_from <= TRIES {
                wait.state(ServerState::Leader, "it wins").await.unwrap();
            } else {
                assert_eq!((asked, node.log.current_vote()), (TRIES, Some(vote)));
            }
        }
    }
}
