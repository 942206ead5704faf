//! This node's contact with leaders and candidates, and the vote promises that it has made.
//!
//! **Promises.** A node that accepts a leader's append promises not to vote for any other node, itself included, for a
//! while. The leader lease ([`crate::read::lease`]) depends on that. openraft honours the promise in vote requests and
//! in its own timer. Every other election trigger must go through [`Elections::stand_for_election`], which enforces it.
//! Only a leader that has revoked its lease to step down may release its followers from the promise.
//!
//! **Presence.** A silent leader counts as present for the maximum election timeout, which can outlast the promise. In
//! between, evidence that it is gone ends its presence.
//!
//! [`crate::node::campaign`] decides when to start an election.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use openraft::CommittedLeaderId;
use openraft::error::RaftError;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::host;
use crate::types::{LogId, NodeId, Raft, Vote};

/// An index that no log ever reaches.
const NOWHERE: u64 = u64::MAX / 2;

/// Builds an append that only delivers a vote. Its `prev_log_id` matches no log, so openraft stores the vote and
/// rejects the rest. Only a leader may send an append that can succeed.
pub(crate) fn giving_way(vote: Vote) -> AppendEntriesRequest<crate::TypeConfig> {
    let nowhere = LogId::new(CommittedLeaderId::new(vote.leader_id.term, vote.leader_id.node_id), NOWHERE);
    AppendEntriesRequest { vote, prev_log_id: Some(nowhere), entries: Vec::new(), leader_commit: None }
}

/// Election state derived from the messages of leaders and candidates.
pub(crate) struct Elections {
    /// The minimum and maximum election timeout.
    timeout: (Duration, Duration),
    /// How long a promise lasts. It is openraft's leader lease on followers.
    promise: Duration,
    started: Instant,
    heard: Mutex<LeaderContact>,
    /// Publishes whether a leader has been heard from recently.
    present: watch::Sender<bool>,
    /// The last candidate whose log was shorter than this node's.
    lesser: watch::Sender<Option<Vote>>,
    removed: AtomicBool,
    /// Set for good once another site has [taken over](crate::site::fence).
    pub(super) fenced: Arc<AtomicBool>,
    /// The newest generation that is known to continue this node's log.
    admitted: AtomicU64,
}

#[derive(Default)]
struct LeaderContact {
    /// When the last append from a leader was accepted.
    at: Option<Instant>,
    /// The number of candidacies started.
    stood: u64,
    /// The number of candidacies in progress that openraft may not have seen yet.
    standing: u32,
    /// How many vote requests are being decided.
    ballots: u32,
    /// When a vote was last granted.
    voted: Option<Instant>,
    trust: Trust,
}

/// What a node can rely on in elections. Only a [copied data directory](crate::repair::copy) limits that.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Trust {
    /// It may have forgotten votes and entries, so it neither votes, campaigns nor follows a leader.
    Nothing,
    /// It follows leaders, and votes for candidates whose log ends here or later.
    LogsFrom(Option<LogId>),
    /// Its own vote and log are complete.
    #[default]
    OwnLog,
}

/// A vote request that is being decided: see [`Elections::ballot`].
pub(crate) struct Ballot<'a>(&'a Elections);

impl Ballot<'_> {
    pub(crate) fn end(self, is_granted: bool) {
        if is_granted {
            self.0.heard().voted = Some(Instant::now());
        }
    }
}

impl Drop for Ballot<'_> {
    fn drop(&mut self) {
        self.0.heard().ballots -= 1;
    }
}

/// Marks a candidacy as in progress until openraft has been notified.
struct CandidacyGuard<'a>(&'a Elections);

impl Drop for CandidacyGuard<'_> {
    fn drop(&mut self) {
        self.0.heard().standing -= 1;
    }
}

/// The candidacy count from before an append was passed to openraft, for [`Elections::leader_heard`]. `None` if a
/// candidacy was in progress.
pub(crate) struct PendingAppend(Option<u64>);

impl Elections {
    /// A short promise allows a faster failover, and a long one gives a longer lease.
    pub(crate) fn configured(raft: &conf::Raft) -> Arc<Self> {
        let timeout = (raft.election_timeout_min, raft.election_timeout_max);
        Self::with_promise(timeout, if raft.lease_reads { timeout.1 } else { timeout.0 })
    }

    /// `timeout` is the minimum and the maximum election timeout.
    #[cfg(test)]
    pub(crate) fn new(timeout: (Duration, Duration)) -> Arc<Self> {
        Self::with_promise(timeout, timeout.1)
    }

    fn with_promise(timeout: (Duration, Duration), promise: Duration) -> Arc<Self> {
        let started = Instant::now();
        // A promise made to a leader before a restart still holds.
        let heard = Mutex::new(LeaderContact { at: Some(started), ..LeaderContact::default() });
        let (present, lesser) = (watch::Sender::new(true), watch::Sender::default());
        let (removed, fenced, admitted) = Default::default();
        Arc::new(Self { timeout, promise, started, heard, present, lesser, removed, fenced, admitted })
    }

    pub(crate) fn trust(&self) -> Trust {
        self.heard().trust
    }

    pub(crate) fn set_trust(&self, trust: Trust) {
        self.heard().trust = trust;
    }

    /// Whether a candidate whose log ends at `last` has all that this node may have forgotten.
    pub(crate) fn may_vote_for(&self, last: Option<LogId>) -> bool {
        match self.trust() {
            Trust::Nothing => false,
            Trust::LogsFrom(floor) => last >= floor,
            Trust::OwnLog => true,
        }
    }

    /// Raises the vote of node `me` from `own` to one that it may have granted and forgotten.
    pub(crate) async fn adopt(
        &self,
        raft: &Raft,
        me: NodeId,
        own: Vote,
        mut vote: Vote,
    ) -> Result<(), RaftError<NodeId>> {
        if vote.leader_id.node_id == me {
            // openraft would lead with a vote for this node, so take the next higher one.
            vote = Vote::new(vote.leader_id.term, me.saturating_add(1));
        }
        if !vote.committed {
            // Under such a vote, openraft would not honour a promise from before the restart.
            tokio::time::sleep(self.promise_left()).await;
        }
        if vote > own {
            raft.append_entries(giving_way(vote)).await?;
        }
        Ok(())
    }

    /// Call before passing an append to openraft.
    pub(crate) fn taking(&self) -> PendingAppend {
        let heard = self.heard();
        PendingAppend((heard.standing == 0).then_some(heard.stood))
    }

    /// Records an accepted append and returns how long this node promises not to vote for another. That is zero if a
    /// candidacy overlapped the append, because openraft may process the candidacy afterwards.
    pub(crate) fn leader_heard(&self, taking: &PendingAppend) -> Duration {
        self.removed.store(false, Ordering::Release);
        let mut heard = self.heard();
        heard.at = Some(Instant::now());
        self.present.send_if_modified(|present| !std::mem::replace(present, true));
        let is_undisturbed = heard.standing == 0 && taking.0 == Some(heard.stood);
        if is_undisturbed { self.promise } else { Duration::ZERO }
    }

    /// Cancels the promises made up to `followed_at`, because that leader has revoked its lease. A later promise is
    /// kept, since it may be to another leader.
    fn release(&self, followed_at: Instant) {
        let mut heard = self.heard();
        if heard.at.is_some_and(|at| at <= followed_at) {
            heard.at = None;
            self.present.send_if_modified(|present| std::mem::replace(present, false));
        }
    }

    /// How long a promise lasts.
    pub(crate) fn promise(&self) -> Duration {
        self.promise
    }

    /// Whether a promise from before a restart may outlast the one that openraft enforces now.
    pub(crate) fn has_inherited_promise(&self) -> bool {
        (self.promise..self.timeout.1).contains(&self.started.elapsed())
    }

    /// How much longer this node is bound by its promises.
    pub(crate) fn promise_left(&self) -> Duration {
        let until = self.last_heard().map(|at| (at + self.promise).max(self.started + self.timeout.1));
        until.map_or(Duration::ZERO, |until| until.saturating_duration_since(Instant::now()))
    }

    /// Ends the presence of the leader that was last heard at `heard`, unless a promise still holds: a firewall can make
    /// a running leader look dead. Returns whether there is no leader now.
    pub(crate) fn leader_is_gone(&self, heard: Instant) -> bool {
        if self.promise_left().is_zero() {
            self.release(heard);
        }
        self.last_heard().is_none()
    }

    /// The minimum election timeout.
    pub(crate) fn shortest_timeout(&self) -> Duration {
        self.timeout.0
    }

    /// The maximum election timeout, which is also how long a silent leader is still reported.
    pub(crate) fn longest_timeout(&self) -> Duration {
        self.timeout.1
    }

    /// Watches whether a leader is present.
    pub(crate) fn presence(&self) -> watch::Receiver<bool> {
        self.present.subscribe()
    }

    /// Marks the leader as absent if it has been silent for too long.
    pub(crate) fn notice_silence(&self) {
        let heard = self.heard();
        if self.lease_left(&heard).is_zero() {
            self.present.send_if_modified(|present| std::mem::replace(present, false));
        }
    }

    /// Votes in advance for the candidate of `vote`, at the request of the outgoing leader, whose vote is `gives_up`
    /// and whose lease is revoked. Returns false if this node already follows another leader.
    ///
    /// `current` returns this node's persisted vote. The call counts as a candidacy, so that no promise is made to a
    /// leader whose append openraft processes first.
    pub(crate) async fn give_way(
        &self,
        raft: &Raft,
        current: impl Fn() -> Vote,
        gives_up: Vote,
        vote: Vote,
    ) -> Result<bool, RaftError<NodeId>> {
        let (standing, before) = (self.begin(&mut self.heard()), Instant::now());
        if current() != gives_up || vote.committed || vote <= gives_up {
            return Ok(false);
        }
        let answer = raft.append_entries(giving_way(vote)).await?;
        let given = !matches!(answer, AppendEntriesResponse::HigherVote(_));
        if given {
            self.release(before);
        }
        drop(standing);
        Ok(given)
    }

    /// Starts an election at the request of the outgoing leader with vote `gives_up`, cancelling the promise to it. The
    /// candidacy starts before `current` is read, so a late append from that leader cannot block it.
    pub(crate) async fn take_over(
        &self,
        raft: &Raft,
        current: impl Fn() -> Vote,
        gives_up: Vote,
    ) -> Result<(), openraft::error::Fatal<NodeId>> {
        let (_standing, before) = (self.begin(&mut self.heard()), Instant::now());
        if current() != gives_up || self.trust() == Trust::Nothing {
            return self.stand_for_election(raft).await.map(drop);
        }
        self.release(before);
        raft.trigger().elect().await
    }

    fn begin(&self, heard: &mut LeaderContact) -> CandidacyGuard<'_> {
        heard.stood += 1;
        heard.standing += 1;
        CandidacyGuard(self)
    }

    /// Call before passing a vote request to openraft. The node starts no election meanwhile, nor for an election
    /// timeout after a grant: its higher term would depose the candidate just as it wins.
    pub(crate) fn ballot(&self) -> Ballot<'_> {
        self.heard().ballots += 1;
        Ballot(self)
    }

    /// Starts a candidacy, unless the node has promised a leader not to, backs another candidate, or may lack entries.
    fn try_begin(&self) -> Option<CandidacyGuard<'_>> {
        let mut heard = self.heard();
        let backs_another = heard.ballots > 0 || heard.voted.is_some_and(|at| at.elapsed() < self.timeout.0);
        let may_stand = self.lease_left(&heard).is_zero() && !backs_another && heard.trust == Trust::OwnLog;
        (may_stand && !self.is_fenced()).then(|| self.begin(&mut heard))
    }

    /// Starts an election if allowed, and returns whether it did. An error means that openraft has stopped.
    pub(crate) async fn stand_for_election(
        &self,
        raft: &Raft,
    ) -> Result<bool, openraft::error::Fatal<NodeId>> {
        let Some(standing) = self.try_begin() else { return Ok(false) };
        // openraft ignores the trigger on a leader or a learner.
        let told = raft.trigger().elect().await;
        drop(standing);
        told.map(|()| true)
    }

    /// When the last append from a leader was accepted.
    pub(crate) fn last_heard(&self) -> Option<Instant> {
        self.heard().at
    }

    /// The candidate with this vote has a shorter log than this node.
    pub(crate) fn lesser_candidate(&self, vote: Vote) {
        self.lesser.send_replace(Some(vote));
    }

    /// Watches for candidates whose logs are shorter than this node's.
    pub(crate) fn lesser_candidates(&self) -> watch::Receiver<Option<Vote>> {
        self.lesser.subscribe()
    }

    /// Records that this node was removed from the cluster. Returns whether that was already known.
    pub(crate) fn set_removed(&self) -> bool {
        self.removed.swap(true, Ordering::AcqRel)
    }

    /// Whether this node is known to have been removed from the cluster.
    pub(crate) fn is_removed(&self) -> bool {
        self.removed.load(Ordering::Acquire)
    }

    /// Takes this node out of Raft. Returns whether it already was.
    pub(crate) fn fence(&self) -> bool {
        let was_fenced = self.fenced.swap(true, Ordering::AcqRel);
        if !was_fenced {
            // This wakes the tasks that follow the leader.
            self.present.send_replace(false);
        }
        was_fenced
    }

    pub(crate) fn is_fenced(&self) -> bool {
        self.fenced.load(Ordering::Acquire)
    }

    /// Lets this node follow the leaders of a generation.
    pub(crate) fn admit(&self, generation: u64) {
        self.admitted.fetch_max(generation, Ordering::AcqRel);
    }

    pub(crate) fn admitted(&self) -> u64 {
        self.admitted.load(Ordering::Acquire)
    }

    pub(crate) fn has_leader(&self) -> bool {
        self.lease_left(&self.heard()) > Duration::ZERO
    }

    fn lease_left(&self, heard: &LeaderContact) -> Duration {
        heard.at.map_or(Duration::ZERO, |at| self.timeout.1.saturating_sub(at.elapsed()))
    }

    fn heard(&self) -> MutexGuard<'_, LeaderContact> {
        self.heard.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A random election timeout.
    pub(crate) fn draw(&self) -> Duration {
        let (least, most) = self.timeout;
        least + most.saturating_sub(least).mul_f64(host::random())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_append_that_overlaps_a_candidacy_gets_no_promise() {
        let elections = Elections::new((Duration::from_millis(500), Duration::from_secs(1)));
        assert_eq!(elections.leader_heard(&elections.taking()), Duration::from_secs(1));
        let before = elections.taking();
        let standing = elections.begin(&mut elections.heard());
        let during = elections.taking();
        assert_eq!(elections.leader_heard(&during), Duration::ZERO, "it was standing all the time");
        drop(standing);
        assert_eq!(elections.leader_heard(&before), Duration::ZERO, "it has begun to stand");
        assert_eq!(elections.leader_heard(&during), Duration::ZERO, "it has ceased to stand");
        assert_eq!(elections.leader_heard(&elections.taking()), Duration::from_secs(1));
    }

    #[test]
    fn a_restarted_node_honours_a_possible_earlier_promise() {
        let elections = Elections::new((Duration::from_millis(20), Duration::from_millis(40)));
        assert!(elections.has_leader());
        std::thread::sleep(Duration::from_millis(60));
        assert!(!elections.has_leader());
        let presence = elections.presence();
        assert!(*presence.borrow());
        elections.notice_silence();
        assert!(!*presence.borrow());
        elections.leader_heard(&elections.taking());
        assert!(*presence.borrow());
    }

    #[tokio::test(start_paused = true)]
    async fn evidence_of_a_dead_leader_never_shortens_a_promise() {
        let ms = Duration::from_millis;
        for (lease_reads, promise) in [(false, ms(400)), (true, ms(600))] {
            let elections = Elections::configured(&conf::Raft { lease_reads, ..conf::Raft::default() });
            // The first promise is that of the previous process, whose options are unknown.
            for (lasts, is_inherited) in [(ms(600), !lease_reads), (promise, false)] {
                let heard = Instant::now();
                tokio::time::advance(lasts - ms(1)).await;
                assert!(!elections.leader_is_gone(heard) && elections.try_begin().is_none());
                assert_eq!(elections.has_inherited_promise(), is_inherited);
                tokio::time::advance(ms(1)).await;
                assert!(elections.leader_is_gone(heard) && elections.try_begin().is_some());
                assert_eq!(elections.leader_heard(&elections.taking()), promise);
            }
        }
    }

    #[test]
    fn a_node_that_votes_for_another_starts_no_election() {
        let elections = Elections::new((Duration::from_secs(60), Duration::from_secs(60)));
        elections.release(Instant::now());
        let ballot = elections.ballot();
        assert!(elections.try_begin().is_none(), "it may be granting its vote");
        ballot.end(false);
        assert!(elections.try_begin().is_some());
        elections.ballot().end(true);
        assert!(elections.try_begin().is_none());
    }

    #[test]
    fn a_copy_votes_only_for_logs_that_reach_its_floor_and_does_not_campaign() {
        let elections = Elections::new((Duration::ZERO, Duration::ZERO));
        let entry = |index| Some(LogId::new(CommittedLeaderId::new(2, 1), index));
        for (trust, votes) in [
            (Trust::Nothing, [false, false]),
            (Trust::LogsFrom(entry(5)), [false, true]),
            (Trust::OwnLog, [true, true]),
        ] {
            elections.set_trust(trust);
            assert_eq!([4, 5].map(|index| elections.may_vote_for(entry(index))), votes, "{trust:?}");
            assert_eq!(elections.try_begin().is_some(), trust == Trust::OwnLog);
        }
    }

    #[test]
    fn a_promise_made_after_the_leader_stepped_down_is_kept() {
        let elections = Elections::new((Duration::from_millis(500), Duration::from_secs(1)));
        let before = Instant::now();
        elections.leader_heard(&elections.taking());
        elections.release(before);
        assert!(elections.has_leader(), "it may be another leader's append");
        elections.release(Instant::now());
        assert!(!elections.has_leader());
    }
}
