//! The start of a node that has died while it applied the log.
//!
//! The node replays the recorded run before Raft starts, one entry at a time. That needs no leader, because the run was
//! committed. Before an entry that has killed it repeatedly, the node *parks*: it answers operators and peers, but takes
//! no part in Raft.
//!
//! | Parking ends when | The node then |
//! |---|---|
//! | a command is voided | applies the entry without it |
//! | a peer has applied the entry | tries once more, and after another death installs that peer's snapshot |
//! | a pause has passed | tries again, because `kill -9` cannot be told from an OOM kill |
//! | an operator asks for it | tries again |

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use openraft::RaftLogReader;
use openraft::storage::RaftStateMachine;
use tokio::time::{Instant, sleep};

use super::agreement::RETRY;
use super::suspect::Suspect;
use super::{Voiding, members_of};
use crate::apply::Guard;
use crate::apply::crash::Crash;
use crate::apply::monitor::Monitor;
use crate::election::leadership::STATUS_TIMEOUT;
use crate::health::{HealthView, MemberHealth, MemberState};
use crate::log_store::LogStore;
use crate::membership::change::ChangeError;
use crate::network::message::{Pace, StatusReport};
use crate::network::pool::Pool;
use crate::network::{path, wire};
use crate::repair::{divergence, refetch};
use crate::report::alarms::Kind;
use crate::report::status::{MemberStatus, NodeStatus, Role};
use crate::snapshot::transfer::fetch::{self, Wanted};
use crate::snapshot::{attempts, files};
use crate::start_error::StartError;
use crate::state_machine::KiwiStateMachine;
use crate::types::{Members, Membership, NodeId, Peer, index_after};

/// A node parks after this many deaths on one traced entry. Two more have preceded them: the first, and one in replay.
const MAX_DEATHS: u32 = 2;
/// The pause before a parked node tries again. Each further death multiplies it.
const FIRST_PAUSE: Duration = Duration::from_secs(60);
const PAUSE_FACTOR: u32 = 4;
const LONGEST_PAUSE: Duration = Duration::from_secs(3600);

/// The state of a parked node.
pub(super) struct Parked {
    pub(super) suspect: Suspect,
    /// The newest membership in the log.
    pub(super) membership: Membership,
    term: u64,
    last_log: u64,
    cluster_version: u16,
    is_retry_requested: AtomicBool,
}

/// How long a node waits before it tries the entry again; `None` if it does not park.
fn pause(crash: &Crash) -> Option<Duration> {
    if crash.timed_out && crash.deaths > 0 {
        // The cause is certain.
        return Some(Duration::MAX);
    }
    let retries = crash.deaths.checked_sub(MAX_DEATHS)?;
    Some(FIRST_PAUSE.saturating_mul(PAUSE_FACTOR.saturating_pow(retries)).min(LONGEST_PAUSE))
}

impl Voiding {
    /// Guards a state machine that has applied nothing yet.
    pub(crate) async fn attach(
        &self,
        state_machine: &KiwiStateMachine,
        log: &LogStore,
    ) -> Result<Arc<Monitor>, StartError> {
        let (machine, data_dir) = (state_machine.machine(), self.config.load().node.data_dir.clone());
        let monitor =
            Monitor::open(self.config.clone(), &data_dir, log.last_log_id().map_or(0, |last| last.index));
        machine
            .guard
            .get_or_init(|| Guard { ledger: Arc::clone(&self.ledger), monitor: Arc::clone(&monitor) });
        self.machine.get_or_init(|| Arc::downgrade(&machine));
        // A peer may have overruled this node while it was opening.
        if let Some(fault) = divergence::noted(&data_dir)?.filter(|_| !machine.quarantine.is_active()) {
            machine.quarantine.enter(fault);
        }
        self.quarantine_if_overruled().await.map_err(StartError::raft)?;
        Ok(monitor)
    }

    /// Asks the members for the decisions that this node has missed, before it replays its log.
    pub(crate) async fn catch_up(&self, members: &Members) {
        self.exchange(self.known_members.get_or_init(|| members.clone()), None).await;
    }

    /// Takes the state machine past the place where the last process died, if there is one.
    pub(crate) async fn pass_crash(
        &self,
        monitor: &Monitor,
        state_machine: &mut KiwiStateMachine,
        log: &mut LogStore,
    ) -> Result<(), StartError> {
        if let Some(crash) = monitor.previous_crash()
            && index_after(state_machine.mark().applied) <= crash.last.index
            && !state_machine.machine().quarantine.is_suspended()
            && log.reader().log_id(crash.last.index).await.map_err(StartError::raft)? == Some(crash.last)
        {
            tracing::warn!(
                first = crash.first,
                last = crash.last.index,
                "the last process died while it applied these entries"
            );
            replay(state_machine, log, crash.first).await?;
            if let Some(pause) = pause(&crash).filter(|_| crash.voids == self.ledger.voids().len()) {
                self.park(crash, pause, state_machine, log).await?;
            }
            for index in crash.first..=crash.last.index {
                replay(state_machine, log, index + 1).await?;
            }
        }
        monitor.forget_crash();
        Ok(())
    }

    async fn park(
        &self,
        crash: Crash,
        pause: Duration,
        state_machine: &mut KiwiStateMachine,
        log: &mut LogStore,
    ) -> Result<(), StartError> {
        let Some(parked) = Parked::new(crash, state_machine, log).await? else { return Ok(()) };
        let (index, members) = (crash.last.index, members_of(&parked.membership));
        let parked = Arc::new(parked);
        self.parked.store(Some(Arc::clone(&parked)));
        let Suspect { name, user, .. } = &parked.suspect;
        tracing::error!(
            index,
            command = name,
            user,
            "this node is parked: {}; `raft-proxy ctl retry` tries again, and `raft-proxy ctl void {}` skips it",
            parked.suspect,
            parked.suspect.position()
        );
        let (began, mut failures) = (Instant::now(), 0);
        loop {
            let reports = self.exchange(&members, None).await;
            let has_applied = |id: &NodeId| reports.get(id).is_some_and(|report| report.applied >= index);
            let sources: Vec<_> = members
                .iter()
                .filter(|(id, _)| has_applied(id))
                .map(|(id, peer)| self.peers.at(*id, &peer.raft))
                .collect();
            let state = self.ledger.state();
            if state.pledges.is_empty() {
                let may_be_innocent = !sources.is_empty() && pause == FIRST_PAUSE;
                let is_due = began.elapsed() >= pause || parked.is_retry_requested.load(Ordering::Relaxed);
                if state.voids.len() != crash.voids || may_be_innocent || is_due {
                    break;
                }
                if !sources.is_empty() {
                    if self.rebuild(&crash, &sources, state_machine, log).await? {
                        break;
                    }
                    failures += 1;
                    sleep(attempts::pause(failures, Duration::ZERO)).await;
                }
            }
            sleep(RETRY).await;
        }
        self.parked.store(None);
        tracing::warn!(index, "this node is no longer parked");
        Ok(())
    }

    /// Ends the pause of this parked node.
    pub(crate) fn retry(&self) -> Result<(), ChangeError> {
        let parked = self.parked.load_full();
        let parked = parked.ok_or_else(|| ChangeError::Refused("this node is not parked".to_owned()))?;
        parked.is_retry_requested.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Installs the snapshot of a peer that has applied the entry. Returns whether there was one.
    async fn rebuild(
        &self,
        crash: &Crash,
        sources: &[Arc<Pool>],
        state_machine: &mut KiwiStateMachine,
        log: &mut LogStore,
    ) -> Result<bool, StartError> {
        let (snapshots, wanted) =
            (state_machine.machine().snapshot_store(), Wanted { index: crash.last.index, is_chosen: false });
        let fetched =
            fetch::from_any(sources, wanted, &snapshots.shared.files, &snapshots.shared.cluster_id).await;
        let Ok((mark, file)) =
            fetched.inspect_err(|error| tracing::warn!(error, "this parked node cannot be rebuilt yet"))
        else {
            return Ok(false);
        };
        let index = mark.applied.map_or(0, |applied| applied.index);
        // The snapshot may contradict a decision that was made during the transfer.
        if self.ledger.begin(index).await.len() != crash.voids {
            return Ok(false);
        }
        let file = snapshots.keep(Box::new(file)).await.map_err(StartError::raft)?;
        refetch::drop_superseded(log, mark.applied).await?;
        state_machine.install_snapshot(&files::meta(&mark), file).await.map_err(StartError::raft)?;
        tracing::warn!(index, "this node is rebuilt from a member that has applied the entry");
        Ok(true)
    }

    /// This node's status, while it is parked.
    pub(crate) fn status(&self) -> Option<NodeStatus> {
        let (parked, machine) = (self.parked.load_full()?, self.machine()?);
        let snapshot = machine.progress.borrow().snapshot;
        Some(NodeStatus {
            id: self.id,
            cluster_id: String::from_utf8_lossy(&machine.snapshots.cluster_id).into_owned(),
            role: Role::Starting,
            term: parked.term,
            last_log: parked.last_log,
            applied: parked.suspect.index.saturating_sub(1),
            snapshot: snapshot.map_or(0, |snapshot| snapshot.index),
            cluster_version: parked.cluster_version,
            alarms: vec![Kind::Parked.alarm(&parked.suspect.to_string())],
            ..NodeStatus::of_process(&self.config.load(), machine.adapter.health(), self.started)
        })
    }

    /// The view of a parked node, which probes no links.
    pub(crate) fn health_view(&self) -> Option<HealthView> {
        let own = MemberHealth {
            id: self.id,
            voter: self.parked.load_full()?.membership.voter_ids().any(|voter| voter == self.id),
            state: MemberState::Unknown,
            heard_ms: Some(0),
            clock_skew_ms: None,
            connections: None,
            alarms: self.status()?.alarms,
        };
        Some(HealthView { node: self.id, members: vec![own], ..HealthView::default() })
    }

    /// The response to [`path::STATUS`], while this node is parked.
    pub(crate) fn status_report(&self) -> Option<StatusReport> {
        Some(StatusReport {
            status: self.status()?,
            matched: None,
            leads: false,
            removed: false,
            pace: Pace::default(),
        })
    }

    /// The status of all members, while this node is parked.
    pub(crate) async fn member_statuses(&self) -> Option<Vec<MemberStatus>> {
        let membership = &self.parked.load_full()?.membership;
        let asking: Vec<_> =
            membership.nodes().map(|(id, peer)| self.member_status(membership, *id, peer)).collect();
        Some(join_all(asking).await)
    }

    async fn member_status(&self, membership: &Membership, id: NodeId, peer: &Peer) -> MemberStatus {
        let node = if id == self.id {
            self.status()
        } else {
            let answer = self
                .peers
                .at(id, &peer.raft)
                .call(path::STATUS, Vec::new(), Instant::now() + STATUS_TIMEOUT)
                .await;
            answer.ok().and_then(|answer| Some(wire::decode_status(&answer).ok()?.status))
        };
        let voter = membership.voter_ids().any(|voter| voter == id);
        MemberStatus { node, ..MemberStatus::of_peer(id, peer, voter) }
    }
}

impl Parked {
    /// Describes the state machine's next entry. `None` if it has no command.
    async fn new(
        crash: Crash,
        state_machine: &KiwiStateMachine,
        log: &LogStore,
    ) -> Result<Option<Self>, StartError> {
        let commands = state_machine.next_commands().await.map_err(StartError::raft)?;
        let Some(suspect) = commands.and_then(|(batch, numbers)| Suspect::new(crash, batch, numbers)) else {
            return Ok(None);
        };
        let (mark, last_log) = (state_machine.mark(), log.last_log_id().map_or(0, |last| last.index));
        let newest =
            log.reader().last_membership(suspect.index..last_log + 1).await.map_err(StartError::raft)?;
        let membership = newest.unwrap_or_else(|| mark.membership.membership().clone());
        let term = log.current_vote().unwrap_or_default().leader_id.term;
        Ok(Some(Self {
            suspect,
            membership,
            term,
            last_log,
            cluster_version: mark.version,
            is_retry_requested: false.into(),
        }))
    }
}

/// Applies the entries before `end`, which must be committed.
async fn replay(
    state_machine: &mut KiwiStateMachine,
    log: &mut LogStore,
    end: u64,
) -> Result<(), StartError> {
    loop {
        let next = index_after(state_machine.mark().applied);
        if next >= end {
            return Ok(());
        }
        let entries = log.limited_get_log_entries(next, end).await.map_err(StartError::raft)?;
        if entries.is_empty() {
            return Err(StartError::Raft(format!("the log lacks entry {next}")));
        }
        state_machine.apply(entries).await.map_err(StartError::raft)?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_parks_at_the_second_traced_death_or_the_first_traced_timeout() {
        let seconds = |deaths, timed_out| {
            pause(&Crash { deaths, timed_out, ..Crash::default() }).map(|pause| pause.as_secs())
        };
        assert_eq!(
            [1, 2, 3, u32::MAX].map(|deaths| seconds(deaths, false)),
            [None, Some(60), Some(240), Some(3600)]
        );
        assert_eq!([0, 1].map(|deaths| seconds(deaths, true)), [None, Some(u64::MAX)]);
    }
}
