//! Keeps clients from an empty cluster while a member's storage may hold their data.
//!
//! An empty node surveys the members before it serves, whatever its own storage. If exactly one has unowned data, that one
//! *reserves* the cluster: it begins an adoption with the token [`RESERVATION`], and loads nothing. From then on, all
//! nodes [relay](super::relay) commands to it.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use adapter::command::adoption::{self, State};
use adapter::{Claim, LiveSource};
use raft::Handle;
use raft::health::MemberState;
use raft::status::Role;
use raft::types::NodeId;

use super::report::{Reports, claiming};
use super::{Adoption, End, RESERVATION, has_keys, local_state, propose, state};

/// The survey goes on without a member that has never answered after this long, so that a majority makes progress.
const SILENCE: Duration = Duration::from_secs(2);
/// The same for a member that is up, and may only be slow.
const SILENCE_WHILE_UP: Duration = Duration::from_secs(10);
const BUSY_INTERVAL: Duration = Duration::from_millis(50);
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// Where a client's command goes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Route {
    Cluster,
    /// The storage of this node has the data.
    Source(NodeId),
    /// The members are being asked.
    #[default]
    Unknown,
    /// Nowhere, for this reason.
    Blocked(String),
}

#[derive(Default)]
pub(crate) struct Gate {
    /// A command has been routed to the cluster, and later ones need not ask.
    is_open: AtomicBool,
    /// The route while the cluster is empty and not reserved.
    surveyed: Mutex<Route>,
}

impl Gate {
    pub(crate) fn is_open(&self) -> bool {
        self.is_open.load(Relaxed)
    }

    pub(super) fn open(&self) {
        self.is_open.store(true, Relaxed);
    }

    /// As far as this node has applied the log. `None` if its storage cannot be read.
    pub(crate) async fn route(&self, handle: &Handle) -> Option<Route> {
        // In this order, because the state of an adoption counts as a key.
        let (has_keys, state) = (has_keys(handle).await, local_state(handle).await.ok()?);
        let has_source = || handle.adapter().import_source().is_some_and(|import| import.live().is_some());
        let has_nobody_to_ask = || !has_source() && handle.status().role == Role::Standalone;
        let mut surveyed = self.surveyed.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(state) = state {
            self.is_open.store(false, Relaxed);
            return Some(Route::Source(state.node));
        }
        if has_keys || has_nobody_to_ask() {
            *surveyed = Route::Cluster;
        }
        Some(surveyed.clone())
    }
}

/// The last report of each member. One that has stopped answering keeps its claim.
#[derive(Default)]
struct Survey {
    reports: Reports,
    began: Option<Instant>,
}

/// Surveys the members while that is needed, and maintains this node's reservation. Never returns.
pub(crate) async fn run(adoption: Arc<Adoption>, handle: Handle) {
    let mut survey = Survey::default();
    loop {
        let (route, import) = (adoption.gate.route(&handle).await, handle.adapter().import_source());
        let live = import.as_ref().and_then(|import| import.live());
        let is_unowned = live.is_some_and(|live| live.claim() == Claim::Unowned);
        let is_busy = match route {
            Some(Route::Source(node)) => {
                node == handle.status().id && !live.is_some_and(LiveSource::is_relaying)
            }
            Some(Route::Cluster) => is_unowned && !adoption.gate.is_open() && !has_keys(&handle).await,
            ref other => other.is_some(),
        };
        if is_busy && let Ok(_turn) = adoption.turn.try_lock() {
            let done = match route {
                Some(Route::Source(_)) => serve_reservation(&handle, live).await,
                _ => survey.step(&adoption, &handle).await,
            };
            if let Err(error) = done {
                tracing::debug!(%error, "the cluster's reservation for an adoption is not settled");
            }
        }
        let is_stuck = matches!(route, Some(Route::Cluster));
        let pause = if is_busy && !is_stuck { BUSY_INTERVAL } else { IDLE_INTERVAL };
        let _ = tokio::time::timeout(pause, adoption.ended.notified()).await;
    }
}

impl Survey {
    async fn step(&mut self, adoption: &Adoption, handle: &Handle) -> End {
        let (status, others) = (handle.status(), handle.others());
        let knows_members =
            !others.is_empty() || matches!(status.role, Role::Leader | Role::Standalone | Role::Removed);
        if !knows_members {
            return Ok(());
        }
        let waited = self.began.get_or_insert_with(Instant::now).elapsed();
        self.reports.retain(|id, _| others.contains(id));
        self.reports.extend(adoption.reports(handle).await);
        let mut up =
            handle.health_view().members.into_iter().filter(|member| member.state == MemberState::Up);
        let is_one_slow = up.any(|member| !self.reports.contains_key(&member.id));
        let is_late = waited >= if is_one_slow { SILENCE_WHILE_UP } else { SILENCE };
        let route = judge(&self.reports, is_late || self.reports.len() > others.len());
        let surveyed = match route {
            Route::Source(node) if node == status.id => {
                propose(handle, || adoption::begin(RESERVATION, node)).await?;
                Route::Unknown
            }
            Route::Source(_) => Route::Unknown,
            other => other,
        };
        *adoption.gate.surveyed.lock().unwrap_or_else(PoisonError::into_inner) = surveyed;
        Ok(())
    }
}

/// The route of a node that has no data yet.
fn judge(reports: &Reports, is_complete: bool) -> Route {
    let (unknown, unowned) = (claiming(reports, Claim::Unknown), claiming(reports, Claim::Unowned));
    let foreign = claiming(reports, Claim::Foreign);
    match (&unknown[..], &unowned[..]) {
        _ if reports.values().any(|report| report.source.is_some()) => Route::Unknown,
        _ if reports.values().any(|report| report.has_data || report.has_served) => Route::Cluster,
        ([node, ..], _) => {
            Route::Blocked(format!("the storage of node {node} cannot be read yet, and may have data"))
        }
        _ if !foreign.is_empty() => Route::Blocked(format!(
            "the cluster is empty, but the storages of nodes {foreign:?} hold the data of other nodes; restore the \
             data directories of those, or empty the storages"
        )),
        _ if !is_complete => Route::Unknown,
        (_, []) => Route::Cluster,
        (_, [node]) => Route::Source(*node),
        _ => Route::Blocked(format!(
            "the storages of nodes {unowned:?} have data; choose one with `raft-proxy ctl adopt --node ID`"
        )),
    }
}

/// Starts to relay for this node's reservation, or ends it if the storage has been replaced by an empty one.
async fn serve_reservation(handle: &Handle, live: Option<&dyn LiveSource>) -> End {
    // Under any other token, an end entry may still be on its way.
    if !matches!(state(handle).await?, Some(State { token: RESERVATION, node, .. }) if node == handle.status().id)
    {
        return Ok(());
    }
    match live.filter(|live| live.claim() != Claim::Claimed) {
        Some(live) => live.start_relaying(),
        None => propose(handle, || adoption::abort(RESERVATION)).await?,
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::report::Report;
    use super::*;

    #[test]
    fn an_empty_cluster_is_served_only_if_no_storage_can_have_data_or_it_is_in_use() {
        use Claim::{Claimed, Foreign, Unchecked, Unknown, Unowned};
        let route = |claims: [Claim; 2], has_served, is_complete| {
            let (address, source, has_data, is_running, progress) = Default::default();
            let first =
                Report { address, claim: claims[0], source, has_data, has_served, is_running, progress };
            judge(&[(2, Report { claim: claims[1], ..first.clone() }), (1, first)].into(), is_complete)
        };
        assert_eq!(route([Claimed, Unchecked], false, true), Route::Cluster);
        assert_eq!(route([Claimed, Claimed], false, false), Route::Unknown);
        assert_eq!(route([Claimed, Unowned], false, true), Route::Source(2));
        for claims in [[Claimed, Unknown], [Unowned, Unknown], [Unowned, Unowned], [Claimed, Foreign]] {
            assert!(matches!(route(claims, false, true), Route::Blocked(_)));
            assert_eq!(route(claims, true, false), Route::Cluster);
        }
    }
}
