//! How members decide to void a command, without a leader.
//!
//! 1. A parked member asks all others, and refuses if one has applied the entry. It saves the command.
//! 2. Members *pledge*, durably, not to apply the entry. One that has begun it cannot pledge.
//! 3. The pledges of a majority of the voters are the commit point. Any member that counts them records the decision.
//! 4. Every exchange spreads the decisions. A member that had applied the command goes into quarantine.
//!
//! Each pledged member repeats steps 2 and 3, so a request survives its coordinator. It withdraws once so many voters
//! have applied the entry that no majority can pledge.
//!
//! A pledged member exchanges no votes, entries or content with anyone, and one that has decisions does so only with
//! peers that have confirmed them. Every majority contains such a member. So from the commit point on, a member that does
//! not know the decision can neither commit, nor confirm a read, nor pass its content to one that does.
//!
//! A member takes no decision or proposal from an earlier [generation](crate::generation), whose entries may not be its own.
//! The sender's generation follows each message, where the previous release ignores it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::{Voiding, members_of};
use crate::host;
use crate::membership::change::ChangeError;
use crate::network::{path, wire};
use crate::repair::overruled;
use crate::types::{Members, Membership, NodeId, Peer};
use crate::voided::decision::{Void, VoidTarget, Voided};
use crate::voided::ledger::{Proposal, State};

/// How long a member has to answer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// How long an operator's request waits for the pledges.
const DECISION_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause between two rounds.
pub(super) const RETRY: Duration = Duration::from_millis(250);

const UNDECIDED: &str =
    "the outcome is not known yet; the members will settle it when a majority is reachable";

/// A request to [`path::VOID`]. New variants go at the end.
#[derive(Serialize, Deserialize)]
enum Request {
    /// Exchanges reports, and may ask for a pledge.
    Exchange(Report, Option<Proposal>),
    /// An operator's request, forwarded to a parked member.
    Void { target: VoidTarget, force: bool },
}

/// Where a member stands.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Report {
    voids: BTreeSet<Void>,
    pledges: Vec<Void>,
    is_overruled: bool,
    /// The last entry in its content.
    pub(super) applied: u64,
    begun: u64,
    /// The entry before which it is parked.
    parked: Option<u64>,
}

impl Report {
    /// Whether both members have the same decisions in effect.
    fn matches(&self, other: &Self) -> bool {
        self.voids == other.voids && !self.is_overruled && !other.is_overruled
    }
}

type Reports = BTreeMap<NodeId, Report>;

impl Voiding {
    /// Handles a peer's request.
    pub(crate) async fn answer(&self, sender: NodeId, body: &[u8]) -> io::Result<Vec<u8>> {
        let (request, generation) = decode(body).map_err(io::Error::other)?;
        Ok(match request {
            Request::Exchange(report, proposal) => {
                self.learn(sender, &report, generation).await?;
                if let Some(proposal) = proposal.filter(|_| generation >= self.generation()) {
                    self.ledger.update(|state| state.pledge(proposal, self.begun())).await?;
                }
                wire::encode(&(self.report(), self.generation()))
            }
            Request::Void { target, force } => {
                wire::encode(&(self.coordinate(target, force).await, self.generation()))
            }
        })
    }

    /// Handles an operator's request, on any member.
    pub(crate) async fn void(&self, target: VoidTarget, force: bool) -> Result<Voided, ChangeError> {
        if self.report().parked == Some(target.index) {
            return self.coordinate(target, force).await;
        }
        let members = self.members();
        let reports = self.exchange(&members, None).await;
        refuse_if_applied(&reports, target.index)?;
        let is_parked =
            |id: &NodeId| reports.get(id).is_some_and(|report| report.parked == Some(target.index));
        let parked = members.iter().find(|(id, _)| is_parked(id)).ok_or_else(|| not_parked(target.index))?;
        let answer = self.call(parked, &Request::Void { target, force }, 3 * DECISION_TIMEOUT).await;
        answer.map_or_else(|| Err(ChangeError::GoesOn(UNDECIDED.to_owned())), |(outcome, _)| outcome)
    }

    async fn coordinate(&self, target: VoidTarget, force: bool) -> Result<Voided, ChangeError> {
        let parked = self.parked.load_full().filter(|parked| parked.suspect.index == target.index);
        let parked = parked.ok_or_else(|| not_parked(target.index))?;
        let void = parked.suspect.select(target.selection).map_err(ChangeError::Refused)?;
        let (proposal, members) =
            (Proposal { void, membership: parked.membership.clone() }, members_of(&parked.membership));
        check(&proposal, &self.exchange(&members, None).await, force)?;

        let unwritable = |error| {
            ChangeError::Refused(format!("node {} cannot write to its data directory: {error}", self.id))
        };
        let data_dir = self.config.load().node.data_dir.clone();
        let path =
            host::blocking_io(move || parked.suspect.save(void, &data_dir)).await.map_err(unwritable)?;
        tracing::warn!(position = %void, path = %path.display(), "the command to void is saved");
        self.ledger.update(|state| state.pledge(proposal, self.begun())).await.map_err(unwritable)?;

        // `run` collects the other pledges.
        let settled =
            tokio::time::timeout(DECISION_TIMEOUT, self.ledger.until(|state| !state.is_pledged(void))).await;
        settled.map_err(|_| ChangeError::GoesOn(UNDECIDED.to_owned()))?;
        if !self.ledger.voids().contains(&void) {
            return Err(ChangeError::Refused(format!("a member has begun entry {} meanwhile", void.index)));
        }
        let reports = self.exchange(&members, None).await;
        let absent = members.into_keys().filter(|id| !reports.contains_key(id)).collect();
        Ok(Voided { void, node: self.id, path: path.display().to_string(), absent })
    }

    /// Settles this node's pledges, and tells its decisions to every present and future member. Never returns.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut told = BTreeMap::new();
        loop {
            self.ledger.until(|state| *state != State::default()).await;
            if let Err(error) = self.settle().await {
                tracing::warn!(%error, "cannot record a decision about a voided command");
            }
            let (own, mut members) = (self.report(), self.members());
            members.retain(|id, _| told.get(id) != Some(&own.voids.len()) || !self.ledger.agrees_with(*id));
            let reports = self.exchange(&members, None).await;
            told.extend(
                reports
                    .iter()
                    .filter(|(_, report)| report.matches(&own))
                    .map(|(id, _)| (*id, own.voids.len())),
            );
            sleep(RETRY).await;
        }
    }

    async fn settle(&self) -> io::Result<()> {
        for proposal in self.ledger.state().pledges {
            let (void, members) = (proposal.void, members_of(&proposal.membership));
            let has_applied = |report: &Report| report.applied >= void.index && !report.voids.contains(&void);
            let mut reports = self.exchange(&members, None).await;
            if !reports.values().any(has_applied) {
                reports = self.exchange(&members, Some(proposal.clone())).await;
            }
            if is_majority(&proposal.membership, |id| {
                reports.get(id).is_some_and(|report| report.pledges.contains(&void))
            }) {
                self.ledger.update(|state| state.adopt(void, self.begun())).await?;
            } else if !is_majority(&proposal.membership, |id| !reports.get(id).is_some_and(has_applied)) {
                tracing::warn!(position = %void, "the command is not voided, because other members have applied it");
                self.ledger.update(|state| state.pledges.retain(|pledge| pledge.void != void)).await?;
            }
        }
        self.quarantine_if_overruled().await
    }

    /// Exchanges reports with the members. Returns those that arrive in time, and this node's.
    pub(super) async fn exchange(&self, members: &Members, proposal: Option<Proposal>) -> Reports {
        let request = Request::Exchange(self.report(), proposal);
        let others: Vec<_> = members.iter().filter(|(id, _)| **id != self.id).collect();
        let calls: Vec<_> = others.iter().map(|member| self.exchange_with(*member, &request)).collect();
        let answers = join_all(calls).await;
        answers.into_iter().flatten().chain([(self.id, self.report())]).collect()
    }

    async fn exchange_with(&self, member: (&NodeId, &Peer), request: &Request) -> Option<(NodeId, Report)> {
        let (report, generation) = self.call(member, request, REQUEST_TIMEOUT).await?;
        let learned = self.learn(*member.0, &report, generation).await;
        learned
            .inspect_err(|error| tracing::warn!(%error, "cannot record a decision about a voided command"))
            .ok()?;
        Some((*member.0, report))
    }

    async fn call<T: DeserializeOwned>(
        &self,
        (id, peer): (&NodeId, &Peer),
        request: &Request,
        timeout: Duration,
    ) -> Option<(T, u64)> {
        let pool = self.peers.at(*id, &peer.raft);
        let body = wire::encode(&(request, self.generation()));
        decode(&pool.call(path::VOID, body, Instant::now() + timeout).await.ok()?).ok()
    }

    async fn learn(&self, peer: NodeId, report: &Report, generation: u64) -> io::Result<()> {
        let merge = |state: &mut State| {
            if generation >= self.generation() {
                report.voids.iter().for_each(|void| state.adopt(*void, self.begun()));
            }
            if !state.voids.is_empty() && state.voids == report.voids && !report.is_overruled {
                state.informed.insert(peer);
            }
        };
        self.ledger.update(merge).await?;
        self.quarantine_if_overruled().await
    }

    /// Hands a storage that has applied a voided command over to the repair.
    pub(super) async fn quarantine_if_overruled(&self) -> io::Result<()> {
        let _turn = self.quarantining.lock().await;
        let Some(index) = self.ledger.state().overruled.filter(|index| *index <= self.applied()) else {
            return Ok(());
        };
        let fault = overruled::note(self.config.load().node.data_dir.clone(), index).await?;
        if let Some(machine) = self.machine() {
            machine.quarantine.enter(fault);
        }
        self.ledger.update(|state| state.overruled = None).await
    }

    fn begun(&self) -> u64 {
        self.ledger.begun().max(self.applied())
    }

    fn report(&self) -> Report {
        // Read first, so that the decisions include all with which these entries were applied.
        let (applied, begun) = (self.applied(), self.begun());
        let State { voids, pledges, overruled, .. } = self.ledger.state();
        Report {
            voids,
            pledges: pledges.iter().map(|pledge| pledge.void).collect(),
            is_overruled: overruled.is_some(),
            applied,
            begun,
            parked: self.parked.load().as_ref().map(|parked| parked.suspect.index),
        }
    }
}

/// A message, and the generation of its sender.
fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<(T, u64), wire::Malformed> {
    wire::decode(body).or_else(|_| Ok((wire::decode(body)?, 0)))
}

/// Refuses a proposal that would undo an applied command, or may do so without the operator's consent.
fn check(
    Proposal { void, membership }: &Proposal,
    reports: &Reports,
    force: bool,
) -> Result<(), ChangeError> {
    refuse_if_applied(reports, void.index)?;
    let can_pledge = |id: &NodeId| reports.get(id).is_some_and(|report| report.begun < void.index);
    let missing: Vec<NodeId> = membership.nodes().map(|(id, _)| *id).filter(|id| !can_pledge(id)).collect();
    let advice = if !is_majority(membership, can_pledge) {
        "a majority of the voters is needed"
    } else if missing.is_empty() || force {
        return Ok(());
    } else {
        "wait for them, or use FORCE (--force) to void the command even if they have applied it"
    };
    Err(ChangeError::Refused(format!(
        "the nodes {missing:?} are down or are executing entry {}: {advice}",
        void.index
    )))
}

fn refuse_if_applied(reports: &Reports, index: u64) -> Result<(), ChangeError> {
    let Some((id, report)) = reports.iter().find(|(_, report)| report.applied >= index) else {
        return Ok(());
    };
    Err(ChangeError::Refused(match report.voids.iter().find(|void| void.index == index) {
        Some(void) => format!("{void} is voided already, and the rest of its entry is applied"),
        None => format!(
            "node {id} has applied entry {index}; members that cannot apply it are rebuilt from that node"
        ),
    }))
}

fn not_parked(index: u64) -> ChangeError {
    ChangeError::Refused(format!("no reachable member is parked before entry {index}"))
}

/// Whether the selected voters are a majority, in both sets during joint consensus.
fn is_majority(membership: &Membership, is_selected: impl Fn(&NodeId) -> bool) -> bool {
    let is_most =
        |voters: &BTreeSet<NodeId>| 2 * voters.iter().filter(|id| is_selected(id)).count() > voters.len();
    membership.get_joint_config().iter().all(is_most)
}
