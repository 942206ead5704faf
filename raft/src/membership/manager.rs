//! The leader's side of [`crate::membership`]: accepts changes and drives them to completion.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use adapter::command::adoption;
use adapter::{Adapter, Batch};
use conf::Live;
use openraft::error::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{ChangeMembers, Membership};
use tokio::sync::{Mutex, Notify, watch};
use tokio::time::{Instant, sleep, timeout};

use super::change::{Change, ChangeError, View};
use super::dead::{DeadVoterDetector, Declared};
use super::lag::{Growth, is_caught_up};
use super::plan::{self, Action};
use super::sites;
use super::transfer::{Transfer, TransferMode};
use crate::applied_metadata::AppliedMetadata;
use crate::apply::Progress;
use crate::consensus::RaftConsensus;
use crate::discovery::roll::ResolvedSeeds;
use crate::election::leadership::{Leadership, Route};
use crate::types::{NodeId, Peer, Raft, TargetRole};
use crate::version;

/// The reconciliation interval while a change is in progress.
const RECONCILE_INTERVAL: Duration = Duration::from_millis(50);
/// The reconciliation interval when no change is in progress.
const IDLE: Duration = Duration::from_millis(500);
/// The pause after a step that failed.
const RETRY: Duration = Duration::from_millis(300);

type Error = RaftError<NodeId, ClientWriteError<NodeId, Peer>>;

/// Accepts membership changes one at a time and completes them, including those accepted by earlier leaders.
pub(crate) struct ConfigChangeManager {
    pub(crate) id: NodeId,
    pub(crate) raft: Raft,
    pub(crate) leadership: Leadership,
    pub(crate) adapter: Arc<dyn Adapter>,
    pub(crate) progress: watch::Receiver<Progress>,
    pub(crate) transfer: Arc<Transfer<RaftConsensus>>,
    pub(crate) config: Live,
    /// Finds dead voters, if they are to be removed.
    pub(crate) dead: DeadVoterDetector,
    /// Held while a change is checked and committed, and during each step.
    pub(crate) turn: Mutex<()>,
    pub(crate) nudged: Notify,
}

impl ConfigChangeManager {
    /// Validates a change and commits the target roles, after which any leader completes it. Returns the affected
    /// node's id. Leader only.
    pub(crate) async fn accept(&self, change: &Change) -> Result<NodeId, ChangeError> {
        let deadline = Instant::now() + self.timeout();
        let _turn = tokio::time::timeout_at(deadline, self.turn.lock()).await.map_err(|_| busy())?;
        let used = self.used(deadline).await?;
        let members = self.newest_members().await?;
        let accepted = plan::accept(change, &members, &used, |id| self.has_data(id))?;
        if let Change::Remove { id, force: false } | Change::Replace { old: id, force: false, .. } = *change {
            self.check_dispensable(id).await?;
        }
        let force = match change {
            Change::Remove { force, .. } | Change::Demote { force, .. } => *force,
            Change::Add { .. } | Change::Replace { .. } | Change::Promote { .. } | Change::Switch { .. } => {
                false
            }
        };
        if let (Some(left), Some(_), false) = (&accepted.leaves, &accepted.commit, force) {
            let alive = self.leadership.alive().await;
            plan::quorum(left, &alive).map_err(|why| {
                let remedy =
                    if matches!(change, Change::Switch { .. }) { "" } else { ". Use FORCE to override" };
                ChangeError::Refused(format!("{why}: the cluster would lose its quorum{remedy}"))
            })?;
        }
        if let Some(commit) = accepted.commit {
            tracing::info!(node = self.id, ?change, "membership change started");
            self.commit(commit).await?;
            self.nudged.notify_one();
        }
        Ok(accepted.id)
    }

    /// Fails if a node's storage has the only copy of the data.
    async fn check_dispensable(&self, id: NodeId) -> Result<(), ChangeError> {
        match adoption::read(&*self.adapter).await {
            Ok(Some(state)) if state.node == id && !state.complete => Err(ChangeError::Refused(format!(
                "only the storage of node {id} has the data, until `raft-proxy ctl adopt` completes. Use FORCE to give it up"
            ))),
            _ => Ok(()),
        }
    }

    /// The id and address of the node that a change would add, if the address must be probed first. Call on the leader,
    /// before [`Self::accept`].
    pub(crate) async fn newcomer(&self, change: &Change) -> Result<Option<(NodeId, String)>, ChangeError> {
        let (Change::Add { raft, fresh: false, force: false, .. }
        | Change::Replace { raft, force: false, .. }) = change
        else {
            return Ok(None);
        };
        let used = self.used(Instant::now() + self.timeout()).await?;
        let accepted = plan::accept(change, &self.members(), &used, |id| self.has_data(id))?;
        Ok(accepted.commit.map(|_| (accepted.id, raft.clone())))
    }

    /// How this leader sees the members.
    pub(crate) fn view(&self) -> Option<View> {
        if self.leadership.route() != Route::Here || !self.has_applied_its_term() {
            return None;
        }
        let members = self.members();
        Some(View {
            members: members.nodes().map(|(id, _)| *id).collect(),
            voters: members.voter_ids().collect(),
            pending: plan::pending(&members).map(|(_, what)| what),
        })
    }

    /// Reconciles members with their target roles whenever this node is the leader. Never returns.
    pub(crate) async fn run(self: Arc<Self>) {
        let (mut caught_up, mut growth) = (BTreeSet::new(), Growth::default());
        let (mut pause, mut progress) = (RECONCILE_INTERVAL, self.progress.clone());
        loop {
            let is_loading = progress.borrow_and_update().is_loading();
            tokio::select! {
                Ok(()) = progress.changed(), if is_loading => {}
                () = self.nudged.notified() => {}
                () = sleep(pause) => {}
            }
            pause = if is_loading { RECONCILE_INTERVAL } else { IDLE };
            if self.leadership.route() != Route::Here || !self.has_applied_its_term() {
                caught_up.clear();
                continue;
            }
            if is_loading && let Err(error) = self.raise_if_below(version::PREVIOUS).await {
                tracing::warn!(node = self.id, %error, "the cluster serves no client until its version is raised");
                pause = IDLE;
            }
            if let Some(id) = self.find_dead().await {
                let change = Change::Remove { id, force: false };
                if let Err(error) = self.accept(&change).await {
                    tracing::warn!(node = self.id, dead = id, %error, "a dead voter cannot be removed");
                }
            }
            let Ok(_turn) = self.turn.try_lock() else { continue };
            let Ok(members) = self.newest_members().await else { continue };
            let in_transit = growth.note(self.raft.metrics().borrow().last_log_index.unwrap_or(0));
            // A node that has not announced itself may be in a standby site.
            let announced = members.nodes().filter(|(_, peer)| peer.data.is_some()).map(|(id, _)| *id);
            let near: BTreeSet<NodeId> = announced.filter(|id| self.is_near(*id, in_transit)).collect();
            let step = plan::next(self.id, &members, |id| near.contains(&id) && caught_up.contains(&id));
            caught_up = near;
            let Some(step) = step else { continue };
            pause = RECONCILE_INTERVAL;
            if step == Action::Wait {
                continue;
            }
            match self.go(&step, &members).await {
                Ok(()) => self.nudged.notify_one(),
                Err(error) => {
                    tracing::warn!(node = self.id, ?step, %error, "a step of a membership change failed; retrying");
                    pause = RETRY;
                }
            }
        }
    }

    async fn go(&self, step: &Action, members: &Membership<NodeId, Peer>) -> Result<(), ChangeError> {
        match step {
            Action::Wait => Ok(()),
            Action::HandOver => self.hand_over(members).await,
            Action::Drop(id) => self.commit(ChangeMembers::RemoveNodes(BTreeSet::from([*id]))).await,
            Action::Set(peers) => self.commit(ChangeMembers::SetNodes(peers.clone())).await,
            Action::Voters(voters) => {
                let present = plan::voters(members);
                let more = voters.difference(&present).next().is_some();
                // A single removal was checked when it was requested, and may have been forced.
                let is_switch = present.difference(voters).count() > 1;
                if (more || is_switch) && members.get_joint_config().len() == 1 {
                    let alive = self.leadership.alive().await;
                    plan::quorum(voters, &alive).map_err(|why| ChangeError::Refused(why.to_string()))?;
                }
                self.commit(ChangeMembers::ReplaceAllVoters(voters.clone())).await?;
                tracing::info!(node = self.id, ?voters, "the voters have changed");
                Ok(())
            }
        }
    }

    /// Transfers leadership to a member that will remain a voter.
    async fn hand_over(&self, members: &Membership<NodeId, Peer>) -> Result<(), ChangeError> {
        let stays = |id: &NodeId| members.get_node(id).is_some_and(|peer| peer.target == TargetRole::Voter);
        let heir = self.transfer.successors().await.into_iter().find(stays);
        let heir = heir.ok_or_else(|| {
            ChangeError::Refused(format!("node {} is the leader, and no other node can take over", self.id))
        })?;
        self.transfer.run(Some(heir), self.timeout(), TransferMode::Orderly).await?;
        Ok(())
    }

    /// Records a member's addresses and labels in the membership. Leader only.
    pub(crate) async fn set_addresses(&self, id: NodeId, place: Peer) -> Result<(), ChangeError> {
        let _turn = self.turn.lock().await;
        let members = self.newest_members().await?;
        let known = members.get_node(&id).ok_or(ChangeError::NoSuchNode)?;
        if let (Some(data), Some(_)) = (known.data, place.data.filter(|data| known.data != Some(*data))) {
            return Err(ChangeError::Refused(format!(
                "node {id} is a member with the data directory {data}"
            )));
        }
        let mut place = Peer { data: known.data.or(place.data), ..place };
        if (&place.zone, &place.site) != (&known.zone, &known.site)
            && self.mark(Instant::now() + self.timeout()).await?.version < version::WITH_SITES
        {
            (place.zone, place.site) = (String::new(), String::new());
        }
        place.target = sites::target_of(id, known, &place.site, &self.config.load().node.site, &members);
        if *known == place {
            return Ok(());
        }
        if members.get_joint_config().len() > 1 {
            return Err(ChangeError::Busy("the voters are being changed".to_owned()));
        }
        tracing::info!(node = id, raft = place.raft, clients = place.resp, "recorded a member's addresses");
        self.commit(ChangeMembers::SetNodes(BTreeMap::from([(id, place)]))).await
    }

    async fn commit(&self, change: ChangeMembers<NodeId, Peer>) -> Result<(), ChangeError> {
        // A former voter remains a learner until it is dropped.
        match timeout(self.timeout(), self.raft.change_membership(change, true)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) => Err(failed(error)),
            Err(_) => Err(ChangeError::Unknown),
        }
    }

    fn timeout(&self) -> Duration {
        self.config.load().raft.request_timeout
    }

    fn members(&self) -> Membership<NodeId, Peer> {
        self.raft.server_metrics().borrow().membership_config.membership().clone()
    }

    /// The membership after openraft's core has processed all earlier requests, which may include a change that timed
    /// out. Writing back an older view would undo such a change. Fails while the membership is uncommitted: a retry
    /// would see its change as complete although it could still be lost.
    async fn newest_members(&self) -> Result<Membership<NodeId, Peer>, ChangeError> {
        let ask = self.raft.with_raft_state(|state| {
            let (newest, committed) =
                (state.membership_state.effective(), state.membership_state.committed());
            (newest.log_id() == committed.log_id()).then(|| newest.membership().clone())
        });
        match timeout(self.timeout(), ask).await {
            Ok(Ok(members)) => members.ok_or_else(busy),
            // No change has been submitted yet, so the outcome is not in doubt.
            Ok(Err(_)) | Err(_) => Err(ChangeError::NoLeader),
        }
    }

    /// A leader knows all earlier committed changes only once it has applied an entry of its own term.
    fn has_applied_its_term(&self) -> bool {
        let term = self.raft.server_metrics().borrow().vote.leader_id.term;
        self.progress.borrow().applied.is_some_and(|applied| applied.leader_id.term == term)
    }

    /// Raises the cluster version to this binary's newest, if every member supports it. Returns the cluster version.
    /// Leader only.
    pub(crate) async fn finalize(&self) -> Result<u16, ChangeError> {
        self.raise_if_below(version::newest()).await
    }

    /// The cluster's version is known only once this leader has replayed its log, so it is compared here.
    async fn raise_if_below(&self, sufficient: u16) -> Result<u16, ChangeError> {
        let deadline = Instant::now() + self.timeout();
        // The lock keeps a node from joining without having its version checked.
        let _turn = tokio::time::timeout_at(deadline, self.turn.lock()).await.map_err(|_| busy())?;
        let version = self.mark(deadline).await?.version;
        if version >= sufficient {
            return Ok(version);
        }
        let (known, members) = (self.leadership.newest_versions().await, self.members());
        let supported = members.nodes().map(|(id, peer)| (*id, &*peer.raft, known.get(id).copied()));
        let newest = version::next(version, version::newest(), supported).map_err(ChangeError::Refused)?;
        match timeout(self.timeout(), self.raft.client_write(Batch::raise(newest))).await {
            Ok(Ok(_)) => {
                tracing::info!(node = self.id, from = version, to = newest, "the cluster version was raised");
                Ok(newest)
            }
            Ok(Err(error)) => Err(failed(error)),
            Err(_) => Err(ChangeError::Unknown),
        }
    }

    /// The ids of all nodes that have ever been members.
    async fn used(&self, deadline: Instant) -> Result<BTreeSet<NodeId>, ChangeError> {
        Ok(self.mark(deadline).await?.used)
    }

    /// The applied metadata, once it covers everything committed before this leader's term.
    async fn mark(&self, deadline: Instant) -> Result<AppliedMetadata, ChangeError> {
        loop {
            if self.leadership.route() != Route::Here {
                return Err(ChangeError::NoLeader);
            }
            let applied = self.progress.borrow().applied;
            let mark = AppliedMetadata::of(&self.adapter.applied().position)
                .map_err(|error| ChangeError::Refused(error.to_string()))?;
            // A storage that is being rebuilt lags the applied index.
            if self.has_applied_its_term() && mark.applied >= applied {
                return Ok(mark);
            }
            if Instant::now() >= deadline {
                return Err(ChangeError::NoLeader);
            }
            sleep(RECONCILE_INTERVAL / 10).await;
        }
    }

    fn has_data(&self, id: NodeId) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow();
        metrics
            .replication
            .as_ref()
            .is_some_and(|replication| replication.get(&id).is_some_and(Option::is_some))
    }

    fn is_near(&self, id: NodeId, in_transit: u64) -> bool {
        self.has_data(id)
            && self.transfer.lag(id).is_ok_and(|lag| is_caught_up(lag.saturating_sub(in_transit)))
    }

    async fn find_dead(&self) -> Option<NodeId> {
        if !self.dead.is_due() {
            return None;
        }
        let members = self.members();
        let alive = self.leadership.alive().await;
        let is_busy = plan::pending(&members).is_some();
        let declared = self.declared(&members, &alive).await;
        let found = self.dead.look(&plan::voters(&members), &alive, &declared);
        found.filter(|id| !is_busy || declared.joining.contains(id))
    }

    async fn declared(&self, members: &Membership<NodeId, Peer>, alive: &BTreeSet<NodeId>) -> Declared {
        let (config, voters) = (self.config.load_full(), plan::voters(members));
        if config.cluster.size == 0 {
            return Declared::default();
        }
        let may_shrink = voters.len() > config.cluster.size && !voters.is_subset(alive);
        let roll = if may_shrink { ResolvedSeeds::resolve(&config).await.addresses } else { Vec::new() };
        let listed = members.nodes().filter(|(_, peer)| roll.contains(&peer.raft));
        let joining =
            members.nodes().filter(|(id, peer)| peer.target == TargetRole::Voter && !voters.contains(id));
        Declared {
            listed: listed.map(|(id, _)| *id).collect(),
            joining: joining.map(|(id, _)| *id).collect(),
        }
    }
}

fn busy() -> ChangeError {
    ChangeError::Busy("one of its steps is being committed".to_owned())
}

fn failed(error: Error) -> ChangeError {
    match error {
        // Not appended, or truncated.
        RaftError::APIError(ClientWriteError::ForwardToLeader(_)) => ChangeError::NoLeader,
        RaftError::APIError(ClientWriteError::ChangeMembershipError(ChangeMembershipError::InProgress(
            _,
        ))) => busy(),
        other => ChangeError::Refused(other.to_string()),
    }
}
