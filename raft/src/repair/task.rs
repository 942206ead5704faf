//! Rebuilds a corrupt or diverged storage from a peer, and retries until that succeeds.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::divergence;
use crate::election::leadership::STATUS_TIMEOUT;
use crate::health::alarms::Kind;
use crate::host::blocking_io;
use crate::integrity::content::Participant;
use crate::integrity::effects::Query;
use crate::integrity::quarantine::Fault;
use crate::integrity::{Request, ask};
use crate::membership::change::ChangeError;
use crate::node::member::replica::Replica;
use crate::state_machine::{SnapshotStore, attempts};
use crate::types::NodeId;

/// A fault this soon after a repair counts as a relapse. Each further one waits longer, to spare the peers.
const RELAPSE: Duration = Duration::from_secs(10);
/// The pause after a failed attempt doubles until this many have failed.
const MAX_BACKOFF_STEPS: u32 = 3;
/// A leader without a successor begins its repair after this time.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct Repair {
    pub(crate) replica: Arc<Replica>,
    pub(crate) keeper: SnapshotStore,
    pub(crate) participant: Arc<Participant>,
}

impl Repair {
    /// Takes the storage out of service, also across a restart, until it has the content of one of `sources`.
    pub(crate) async fn diverged(&self, detail: String, sources: Vec<NodeId>) {
        let (fault, data_dir) =
            (Fault::diverged(detail, sources), self.replica.config.load().node.data_dir.clone());
        let noted = fault.clone();
        if let Err(error) = blocking_io(move || divergence::note(&data_dir, &noted)).await {
            tracing::error!(%error, "cannot record that this node has diverged");
        }
        self.replica.quarantine.enter(fault);
    }

    /// Starts the rebuild that an operator has asked for.
    pub(crate) async fn request(&self, source: NodeId) -> Result<(), ChangeError> {
        if source == self.replica.id {
            return Err(ChangeError::Refused("the source must be another member".to_owned()));
        }
        self.replica.leadership.place(source).ok_or(ChangeError::NoSuchNode)?;
        let probe = Request::Effects(adapter::effect_hash::SCHEME.to_owned(), Query::Commands(0));
        if ask::<Vec<u16>>(&self.replica.leadership, [source], &probe, STATUS_TIMEOUT).await.is_empty() {
            let reason = format!("node {source} is down, runs another release, or is being rebuilt itself");
            return Err(ChangeError::Refused(reason));
        }
        self.diverged(format!("an operator has chosen the content of node {source}"), vec![source]).await;
        Ok(())
    }

    pub(crate) async fn run(self: Arc<Self>) {
        let repairs = metrics::counter!("raft_proxy_storage_repairs_total");
        metrics::counter!("raft_proxy_forwarded_reads_total").increment(0);
        let (mut repaired, mut relapses) = (None::<Instant>, 0);
        loop {
            self.replica.quarantine.until_active(true).await;
            relapses = if repaired.is_some_and(|at| at.elapsed() < RELAPSE) { relapses + 1 } else { 0 };
            if relapses > 0 {
                sleep(attempts::pause(relapses, Duration::ZERO)).await;
            }
            self.await_successor().await;
            let (mut failures, mut is_kept) = (0, false);
            while let Some(fault) = self.replica.quarantine.fault() {
                let began = Instant::now();
                if let Err(error) = self.attempt(&fault, &mut is_kept).await {
                    tracing::warn!(%error, "the storage cannot be rebuilt yet");
                    failures = MAX_BACKOFF_STEPS.min(failures + 1);
                    sleep(attempts::pause(failures, began.elapsed() / 4)).await;
                }
            }
            repaired = Some(Instant::now());
            repairs.increment(1);
            self.participant.hurry();
            // openraft learns only of the snapshots that it has asked for.
            let _ = self.replica.raft.trigger().snapshot().await;
        }
    }

    /// Gives the watchdog time to hand leadership over, so that no write in flight loses its reply to the suspension.
    async fn await_successor(&self) {
        let mut leadership = self.replica.leadership.clone();
        let handed_over =
            async { while leadership.leader() == Some(self.replica.id) && leadership.changed().await {} };
        let _ = timeout(HAND_OVER_TIMEOUT, handed_over).await;
    }

    /// `is_kept` says whether the diverged content has been saved.
    async fn attempt(&self, fault: &Fault, is_kept: &mut bool) -> Result<(), Box<dyn Error + Send + Sync>> {
        let Replica { leadership, quarantine, config, .. } = &*self.replica;
        let data_dir = config.load().node.data_dir.clone();
        if fault.kind == Kind::Diverged && !*is_kept {
            self.keeper.keep_evidence(&data_dir).await?;
            *is_kept = true;
        }
        let (mut sources, is_chosen) = quarantine.sources(leadership.others());
        sources.sort_by_key(|source| Some(*source) == leadership.leader());
        let peers: Vec<_> = sources.into_iter().filter_map(|source| leadership.peer(source)).collect();
        if self.keeper.repair(fault, &peers, is_chosen).await? {
            blocking_io(move || divergence::forget(&data_dir)).await?;
        }
        Ok(())
    }
}
