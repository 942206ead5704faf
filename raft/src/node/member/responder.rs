//! Answers peers that compare or rebuild their replica, prepare a write, or lag. A member in quarantine answers none.

use std::sync::Arc;

use adapter::effect_hash::SCHEME;
use adapter::{Adapter, CommandBuffer};
use tokio::sync::Notify;

use super::apply_lag::ApplyLag;
use super::prefetch;
use crate::host::spawn_blocking;
use crate::integrity::Request;
use crate::integrity::content::Participant;
use crate::integrity::effects::EffectLog;
use crate::integrity::guarded::{Forwarded, Guarded};
use crate::integrity::witnesses::Standing;
use crate::network::body::Outgoing;
use crate::network::wire;
use crate::node::reads::Reads;
use crate::replica::Replica;
use crate::report::alarms::{Alarms, Kind};
use crate::snapshot::store::SnapshotStore;
use crate::snapshot::transfer::fetch::{Asked, Source, Wanted};

pub(super) struct Responder {
    pub(super) replica: Arc<Replica>,
    pub(super) storage: Arc<Guarded>,
    pub(super) reads: Arc<Reads>,
    pub(super) effects: Arc<EffectLog>,
    pub(super) participant: Arc<Participant>,
    pub(super) snapshots: SnapshotStore,
    pub(super) lag: Arc<ApplyLag>,
    pub(super) alarms: Arc<Alarms>,
    /// Has the scrub check the newest snapshot.
    pub(super) suspect_snapshot: Arc<Notify>,
}

impl Responder {
    pub(super) async fn answer(&self, request: Request) -> Result<Outgoing, String> {
        self.check_storage()?;
        match request {
            Request::Effects(scheme, query) if scheme == SCHEME => Ok(self.effects.answer(query).into()),
            Request::Effects(..) => Err("it runs another release".to_owned()),
            Request::Content(pass, step) => {
                Ok(self.participant.answer(pass, step).await.ok_or("it has left the comparison")?.into())
            }
            Request::Standing => {
                let is_witness = self.snapshots.unconfirmed_copy().is_none();
                let can_be_source = self.replica.quarantine.can_be_source();
                Ok(wire::encode(&Standing { is_witness, can_be_source }).into())
            }
            Request::Lagging { node, needs } => {
                self.lag.reported(node, needs);
                Ok(Vec::new().into())
            }
            Request::Read(reads) => self.read(reads).await,
            Request::Fetch(wanted) => self.fetch(wanted, Asked::StreamOnly).await,
            Request::Prefetch { index, commands, count, now_ms } => {
                let commands = CommandBuffer::decode(&commands, count).map_err(|error| error.to_string())?;
                if self.storage.reads_wait()
                    && self.reads.wait_applied(index, prefetch::MAX_LAG).await
                    && let Some(fetching) = self.storage.prefetch(&commands, now_ms).await
                {
                    fetching.await;
                }
                Ok(Vec::new().into())
            }
        }
    }

    fn check_storage(&self) -> Result<(), String> {
        if self.storage.check() { Err("its storage is corrupt or has diverged".to_owned()) } else { Ok(()) }
    }

    async fn read(&self, reads: Forwarded) -> Result<Outgoing, String> {
        self.catch_up(reads.index).await?;
        Ok(wire::encode(&self.storage.answer(reads).await.ok_or("its storage cannot be read")?).into())
    }

    pub(super) async fn fetch(
        &self,
        Wanted { index, is_chosen }: Wanted,
        asked: Asked,
    ) -> Result<Outgoing, String> {
        self.check_storage()?;
        // Content that may be wrong must not replace another.
        if !is_chosen && self.alarms.is_raised(Kind::Diverged) {
            return Err("its content is disputed".to_owned());
        }
        self.catch_up(index).await?;
        let snapshots = self.snapshots.clone();
        match spawn_blocking(move || Source::open(&snapshots, index))
            .await
            .map_err(|error| error.to_string())?
        {
            Ok(Some(source)) => Ok(source.body(asked, Arc::clone(&self.suspect_snapshot))),
            Ok(None) if self.alarms.is_raised(Kind::SnapshotFailed) || !self.replica.adapter.health().ok => {
                Err("it cannot create a snapshot".to_owned())
            }
            Ok(None) => {
                self.replica.raft.trigger().snapshot().await.map_err(|error| error.to_string())?;
                Ok(Vec::new().into())
            }
            Err(error) => {
                self.suspect_snapshot.notify_one();
                Err(error.to_string())
            }
        }
    }

    async fn catch_up(&self, index: u64) -> Result<(), String> {
        // The sender must have time left to ask another member.
        let has_applied = self.reads.wait_applied(index, self.replica.request_timeout() / 2).await;
        has_applied.then_some(()).ok_or_else(|| format!("it has not applied index {index}"))
    }
}
