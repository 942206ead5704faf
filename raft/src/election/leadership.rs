//! This node's view of the current leader, and requests to it.
//!
//! openraft reports the last leader until another is elected. [`Leadership`] reports it only while its messages arrive
//! ([`crate::election::state`]), and routes to no leader while this node is stepping down.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Duration, Instant, timeout_at};

use super::state::Elections;
use crate::network::body::Outgoing;
use crate::network::message::{Proposed, StatusReport};
use crate::network::peers::Peers;
use crate::network::pool::{CallError, Pool};
use crate::network::proxies::{Leader, LeaderPlace};
use crate::network::{path, wire};
use crate::read::index::Voters;
use crate::time::remote_clock::{Reading, RemoteClocks};
use crate::types::is_standby;
use crate::types::{LogId, NodeId, Peer, ServerMetrics};
use crate::version;

/// The timeout of a status request to a peer.
pub(crate) const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// How long to keep waiting for a reply from a node that is no longer considered the leader.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StaleLeaderTimeouts {
    /// When another node, possibly this one, has become leader.
    pub(crate) elsewhere: Duration,
    /// When there is no known leader.
    pub(crate) nowhere: Duration,
}

impl StaleLeaderTimeouts {
    /// For idempotent requests, which can be retried on any node.
    pub(crate) const NONE: Self = Self { elsewhere: Duration::ZERO, nowhere: Duration::ZERO };
    /// For membership changes: the leader may transfer leadership before it replies.
    pub(crate) const LONG: Self = Self { elsewhere: Duration::from_secs(2), nowhere: Duration::from_secs(2) };
    /// For writes: a leader replies to all of them before it transfers leadership, but the replies may still be in
    /// flight. A hung leader has been silent for longer than this by the time its successor is elected.
    pub(crate) const AFTER_TRANSFER: Duration = Duration::from_millis(300);
}

/// Where a request for the leader goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    /// This node leads.
    Here,
    /// That node leads.
    To(NodeId),
    /// No leader is known.
    Nowhere,
}

/// The current leader, according to openraft's latest metrics.
#[derive(Clone)]
pub(crate) struct Leadership {
    id: NodeId,
    metrics: watch::Receiver<ServerMetrics>,
    peers: Peers,
    /// Whether the leader has been heard from recently. openraft reports the last leader until another is elected.
    present: watch::Receiver<bool>,
    /// A leader that is silent for this long is considered lost.
    silence: Duration,
    /// This node is stepping down and accepts no new requests as leader.
    paused: Arc<AtomicBool>,
    /// This node has also stopped sending appends, so that the others elect a successor.
    withdrawn: Arc<AtomicBool>,
    fenced: Arc<AtomicBool>,
    /// Set while requests fail early for lack of a majority ([`crate::election::majority`]).
    fails_fast: Arc<AtomicBool>,
    clocks: Arc<RemoteClocks>,
    /// The cached voter sets, with the log id of their membership entry.
    voters: Arc<Mutex<(Option<LogId>, Voters)>>,
}

impl Leadership {
    pub(crate) fn new(
        id: NodeId,
        metrics: watch::Receiver<ServerMetrics>,
        peers: Peers,
        elections: &Elections,
    ) -> Self {
        Self {
            id,
            metrics,
            peers,
            present: elections.presence(),
            silence: elections.longest_timeout(),
            paused: Arc::default(),
            withdrawn: Arc::default(),
            fenced: Arc::clone(&elections.fenced),
            fails_fast: Arc::default(),
            clocks: Arc::default(),
            voters: Arc::default(),
        }
    }

    /// Borrows openraft's latest metrics. Do not call other methods or await while holding the guard: it blocks
    /// openraft's next update, which in turn blocks a second borrow, causing a deadlock.
    pub(crate) fn metrics(&self) -> watch::Ref<'_, ServerMetrics> {
        self.metrics.borrow()
    }

    /// A leader that is silent for this long is considered lost.
    pub(crate) fn silence(&self) -> Duration {
        self.silence
    }

    /// Stops accepting requests as leader until [`Self::resume`].
    pub(crate) fn pause(&self) {
        self.paused.store(true, Ordering::Release);
    }

    /// Stops this node's appends, until [`Self::resume`].
    pub(crate) fn withdraw(&self) {
        self.withdrawn.store(true, Ordering::Release);
    }

    pub(crate) fn is_withdrawn(&self) -> bool {
        self.withdrawn.load(Ordering::Acquire) || self.is_fenced()
    }

    fn is_fenced(&self) -> bool {
        self.fenced.load(Ordering::Acquire)
    }

    pub(crate) fn resume(&self) {
        self.withdrawn.store(false, Ordering::Release);
        self.paused.store(false, Ordering::Release);
    }

    /// Whether requests fail before their deadline, because this node has no majority.
    pub(crate) fn fails_fast(&self) -> bool {
        self.fails_fast.load(Ordering::Acquire)
    }

    pub(crate) fn set_fails_fast(&self, fails_fast: bool) {
        self.fails_fast.store(fails_fast, Ordering::Release);
    }

    /// Where to send requests that need the leader.
    pub(crate) fn route(&self) -> Route {
        match self.leader_place() {
            LeaderPlace::Here if self.paused.load(Ordering::Acquire) => Route::Nowhere,
            LeaderPlace::Here => Route::Here,
            LeaderPlace::Member(leader) => Route::To(leader),
            LeaderPlace::Nowhere => Route::Nowhere,
        }
    }

    /// The leader and its term. A leader that is stepping down still counts until another is elected.
    pub(crate) fn leader_of_term(&self) -> Leader {
        let term = self.metrics.borrow().vote.leader_id.term;
        Leader { term, place: self.leader_place() }
    }

    fn leader_place(&self) -> LeaderPlace {
        let (leads, named) = {
            let metrics = self.metrics.borrow();
            (metrics.state.is_leader(), metrics.current_leader)
        };
        if leads && !self.is_fenced() {
            return LeaderPlace::Here;
        }
        // openraft may briefly still report a deposed leader.
        self.present(named)
            .filter(|leader| *leader != self.id)
            .map_or(LeaderPlace::Nowhere, LeaderPlace::Member)
    }

    /// The leader, if it is this node or has been heard from recently.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.look(|_, leader| leader)
    }

    /// Calls `at` with the metrics and the current leader, under a single borrow.
    pub(crate) fn look<T>(&self, at: impl FnOnce(&ServerMetrics, Option<NodeId>) -> T) -> T {
        let metrics = self.metrics.borrow();
        at(&metrics, self.present(metrics.current_leader))
    }

    fn present(&self, named: Option<NodeId>) -> Option<NodeId> {
        // A takeover begins with the vote of node 0.
        let named = named.filter(|leader| *leader != 0);
        named.filter(|leader| (*leader == self.id || *self.present.borrow()) && !self.is_fenced())
    }

    /// Sends a request to the leader. Fails at the deadline, or once that node is no longer considered the leader.
    pub(crate) async fn ask(
        &self,
        leader: NodeId,
        question: (&'static str, impl Into<Outgoing>),
        deadline: Instant,
        timeout: StaleLeaderTimeouts,
    ) -> Result<Bytes, CallError> {
        let (path, body) = question;
        let Some(pool) = self.peer(leader) else {
            let (address, reason) = (format!("node {leader}"), "it is not a member".to_owned());
            return Err(CallError::NotSent { address, reason, kind: None });
        };
        pool.call_unless(path, body, deadline, self.lost(leader, timeout)).await
    }

    /// Converts a deadline to the leader's clock. If that clock is unknown, an empty proposal fetches a reading.
    pub(crate) async fn deadline(&self, leader: NodeId, deadline: Instant) -> Option<Reading> {
        let after = || deadline.saturating_duration_since(Instant::now());
        if let Some(known) = self.clocks.deadline(leader, after()) {
            return Some(known);
        }
        let nothing = wire::encode_groups(Reading::default(), [].into_iter(), None);
        let asked = self.ask(leader, (path::PROPOSE, nothing), deadline, StaleLeaderTimeouts::NONE).await;
        let (_, reading) = wire::decode::<Proposed>(&asked.ok()?).ok()?;
        self.clocks.heard(leader, reading);
        self.clocks.deadline(leader, after())
    }

    /// Records the clock reading in a node's reply.
    pub(crate) fn heard_clock(&self, node: NodeId, reading: Reading) {
        self.clocks.heard(node, reading);
    }

    /// Discards a node's clock reading, since the node may have restarted.
    pub(crate) fn forget_clock(&self, node: NodeId) {
        self.clocks.forget(node);
    }

    /// Completes once `leader` has not been the known leader for the applicable timeout in `timeout`.
    pub(crate) async fn lost(&self, leader: NodeId, timeout: StaleLeaderTimeouts) {
        let (mut this, mut led) = (self.clone(), Instant::now());
        loop {
            let limit = match this.route() {
                Route::To(named) if named == leader => None,
                Route::Nowhere => Some(timeout.nowhere),
                Route::Here | Route::To(_) => Some(timeout.elsewhere),
            };
            let goes_on = match limit {
                None => {
                    let goes_on = this.changed().await;
                    led = Instant::now();
                    goes_on
                }
                Some(limit) => timeout_at(led + limit, this.changed()).await.unwrap_or(false),
            };
            if !goes_on {
                return;
            }
        }
    }

    /// The connections to a member.
    pub(crate) fn peer(&self, node: NodeId) -> Option<Arc<Pool>> {
        let metrics = self.metrics.borrow();
        let peer = metrics.membership_config.membership().get_node(&node)?;
        Some(self.peers.at(node, &peer.raft))
    }

    /// A member's addresses in the membership.
    pub(crate) fn place(&self, node: NodeId) -> Option<Peer> {
        self.metrics.borrow().membership_config.membership().get_node(&node).cloned()
    }

    /// All members but this one.
    pub(crate) fn others(&self) -> Vec<NodeId> {
        let metrics = self.metrics.borrow();
        let nodes = metrics.membership_config.membership().nodes();
        nodes.map(|(id, _)| *id).filter(|id| *id != self.id).collect()
    }

    /// The members of the standby sites besides this node's own. No client waits for them. If this node has a site, they
    /// include the new learners that have not announced theirs.
    pub(crate) fn distant(&self) -> Vec<NodeId> {
        let metrics = self.metrics.borrow();
        let membership = metrics.membership_config.membership();
        let own = membership.get_node(&self.id).map_or("", |peer| &peer.site);
        let is_new = |id: NodeId, peer: &Peer| {
            !own.is_empty() && peer.data.is_none() && membership.voter_ids().all(|voter| voter != id)
        };
        let elsewhere = membership.nodes().filter(|(id, peer)| **id != self.id && peer.site != own);
        let distant = elsewhere.filter(|(id, peer)| is_new(**id, peer) || is_standby(membership, &peer.site));
        distant.map(|(id, _)| *id).collect()
    }

    pub(crate) fn voters(&self) -> Voters {
        let metrics = self.metrics.borrow();
        let membership = &metrics.membership_config;
        let mut known = self.voters.lock().unwrap_or_else(PoisonError::into_inner);
        if known.0 != *membership.log_id() {
            *known = (*membership.log_id(), Arc::new(membership.membership().get_joint_config().clone()));
        }
        Arc::clone(&known.1)
    }

    /// The members that respond to a status request, including this node.
    pub(crate) async fn alive(&self) -> BTreeSet<NodeId> {
        self.newest_versions().await.into_keys().collect()
    }

    /// The newest supported version of each member that responds, including this node.
    pub(crate) async fn newest_versions(&self) -> BTreeMap<NodeId, u16> {
        let answers =
            self.ask_all(self.others(), path::STATUS, Bytes::new(), STATUS_TIMEOUT).await.into_iter();
        let newest =
            |answer: Bytes| wire::decode_status(&answer).map_or(0, |report| report.status.newest_version);
        answers.map(|(id, answer)| (id, newest(answer))).chain([(self.id, version::newest())]).collect()
    }

    /// The status of the other members that answer in time.
    pub(crate) async fn reports(&self, timeout: Duration) -> BTreeMap<NodeId, StatusReport> {
        let answers = self.ask_all(self.others(), path::STATUS, Bytes::new(), timeout).await.into_iter();
        answers.filter_map(|(id, answer)| Some((id, wire::decode_status(&answer).ok()?))).collect()
    }

    /// The members that respond to a lightweight request in time, including this node.
    pub(crate) async fn responsive(&self, timeout: Duration) -> Vec<NodeId> {
        let vote = wire::encode_vote(&self.metrics.borrow().vote);
        let answers = self.ask_all(self.others(), path::CONFIRM, vote, timeout).await;
        answers.into_iter().map(|(id, _)| id).chain([self.id]).collect()
    }

    /// Sends a request to several members at once. Returns the answers that arrive in time.
    pub(crate) async fn ask_all(
        &self,
        members: impl IntoIterator<Item = NodeId>,
        path: &'static str,
        body: Bytes,
        timeout: Duration,
    ) -> Vec<(NodeId, Bytes)> {
        let (mut asking, deadline) = (JoinSet::new(), Instant::now() + timeout);
        for id in members {
            let (pool, body) = (self.peer(id), body.clone());
            asking.spawn(async move { Some((id, pool?.call(path, body, deadline).await.ok()?)) });
        }
        asking.join_all().await.into_iter().flatten().collect()
    }

    /// Returns when the leader, or something else about the cluster, has changed.
    pub(crate) async fn changed(&mut self) -> bool {
        tokio::select! {
            changed = self.metrics.changed() => changed.is_ok(),
            changed = self.present.changed() => changed.is_ok(),
        }
    }
}
