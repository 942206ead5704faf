//! Rebuilds a corrupt or diverged storage from a peer, and retries until that succeeds.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::divergence;
use super::from_self::OwnFiles;
use crate::apply::quarantine::Fault;
use crate::election::leadership::STATUS_TIMEOUT;
use crate::host::blocking_io;
use crate::integrity::witnesses::Standing;
use crate::integrity::{Request, ask};
use crate::membership::change::ChangeError;
use crate::replica::Replica;
use crate::report::alarms::Kind;
use crate::snapshot::attempts;
use crate::types::NodeId;

/// A fault this soon after a repair counts as a relapse. Each further one waits longer, to spare the peers.
const RELAPSE: Duration = Duration::from_secs(10);
/// The pause after a failed attempt doubles until this many have failed.
const MAX_BACKOFF_STEPS: u32 = 3;
/// A leader without a successor begins its repair after this time.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause before a source that is deciding about its own rebuild is asked again.
const ASK_AGAIN: Duration = Duration::from_millis(20);

/// Starts a rebuild from the majority that has outvoted this node. Returns false if none of them can be the source.
pub(crate) async fn outvoted(replica: &Replica, detail: String, by: Vec<NodeId>) -> bool {
    let _deciding = replica.quarantine.begin_deciding().await;
    replica.quarantine.is_suspended() || begin(replica, Fault::diverged(detail, by)).await
}

/// Starts the rebuild that an operator has asked for.
pub(crate) async fn request(replica: &Replica, source: NodeId) -> Result<(), ChangeError> {
    if source == replica.id {
        return Err(ChangeError::Refused("the source must be another member".to_owned()));
    }
    replica.leadership.place(source).ok_or(ChangeError::NoSuchNode)?;
    let _deciding = replica.quarantine.begin_deciding().await;
    let fault = Fault::diverged(format!("an operator has chosen the content of node {source}"), vec![source]);
    if begin(replica, Fault { settles_dispute: replica.quarantine.is_in_dispute(), ..fault }).await {
        return Ok(());
    }
    let reason = format!("node {source} is down or is being rebuilt itself");
    Err(ChangeError::Refused(reason))
}

/// Takes the storage out of service, also across a restart, until it has the content of one of the fault's sources.
/// Returns false, and does nothing, if none is available.
///
/// The caller has stopped being a source before this asks. So rebuilds cannot wait for each other in a cycle: the
/// last of its members to stop would have found no source.
async fn begin(replica: &Replica, fault: Fault) -> bool {
    if !has_source(replica, &fault.sources).await {
        return false;
    }
    let (noted, data_dir) = (fault.clone(), replica.config.load().node.data_dir.clone());
    if let Err(error) = blocking_io(move || divergence::note(&data_dir, &noted)).await {
        tracing::error!(%error, "cannot record that this node has diverged");
    }
    replica.quarantine.enter(fault);
    true
}

/// Waits only for the decisions of higher ids, so that a cycle is refused in part and not as a whole.
async fn has_source(replica: &Replica, sources: &[NodeId]) -> bool {
    let Replica { id, leadership, .. } = replica;
    let deadline = Instant::now() + 2 * STATUS_TIMEOUT;
    loop {
        let answers = ask::<Standing>(leadership, sources.to_vec(), &Request::Standing, STATUS_TIMEOUT).await;
        let is_available = answers.values().any(|standing| standing.can_be_source);
        if is_available || answers.keys().all(|source| source < id) || Instant::now() >= deadline {
            return is_available;
        }
        sleep(ASK_AGAIN).await;
    }
}

pub(crate) async fn run(replica: Arc<Replica>) {
    let repairs = metrics::counter!("raft_proxy_storage_repairs_total");
    metrics::counter!("raft_proxy_forwarded_reads_total").increment(0);
    let (mut repaired, mut relapses) = (None::<Instant>, 0);
    loop {
        replica.quarantine.until_active(true).await;
        relapses = if repaired.is_some_and(|at| at.elapsed() < RELAPSE) { relapses + 1 } else { 0 };
        if relapses > 0 {
            sleep(attempts::pause(relapses, Duration::ZERO)).await;
        }
        await_successor(&replica).await;
        let (mut failures, mut is_kept) = (0, false);
        let mut own = OwnFiles::new(replica.config.load().node.data_dir.clone());
        while let Some(fault) = replica.quarantine.fault() {
            let began = Instant::now();
            if let Err(error) = attempt(&replica, &fault, &mut is_kept).await
                && !own.rebuild(&replica.machine, &fault).await
            {
                tracing::warn!(%error, "the storage cannot be rebuilt yet");
                failures = MAX_BACKOFF_STEPS.min(failures + 1);
                sleep(attempts::pause(failures, began.elapsed() / 4)).await;
            }
        }
        repaired = Some(Instant::now());
        repairs.increment(1);
        replica.participant.hurry();
        // openraft learns only of the snapshots that it has asked for.
        let _ = replica.raft.trigger().snapshot().await;
    }
}

/// Gives the watchdog time to hand leadership over, so that no write in flight loses its reply to the suspension.
async fn await_successor(replica: &Replica) {
    let mut leadership = replica.leadership.clone();
    let handed_over =
        async { while leadership.leader() == Some(replica.id) && leadership.changed().await {} };
    let _ = timeout(HAND_OVER_TIMEOUT, handed_over).await;
}

/// `is_kept` says whether the diverged content has been saved.
async fn attempt(
    replica: &Replica,
    fault: &Fault,
    is_kept: &mut bool,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let Replica { leadership, quarantine, config, .. } = replica;
    let data_dir = config.load().node.data_dir.clone();
    if fault.kind == Kind::Diverged && !*is_kept {
        replica.machine.keep_evidence(&data_dir).await?;
        *is_kept = true;
    }
    let (mut sources, is_chosen) = quarantine.sources(leadership.others());
    sources.sort_by_key(|source| Some(*source) == leadership.leader());
    let peers: Vec<_> = sources.into_iter().filter_map(|source| leadership.peer(source)).collect();
    if replica.machine.repair(fault, &peers, is_chosen).await? {
        blocking_io(move || divergence::forget(&data_dir)).await?;
    }
    Ok(())
}
