//! Answers peers that compare or rebuild their replica, prepare a write, or lag. A member in quarantine answers none.

use std::sync::Arc;

use adapter::CommandBuffer;
use adapter::effect_hash::SCHEME;
use adapter::read_memory::{Refused, Reservation};
use tokio::sync::Notify;

use super::apply_lag::ApplyLag;
use super::prefetch;
use crate::host::spawn_blocking;
use crate::integrity::Request;
use crate::integrity::guarded::{Answered, Forwarded};
use crate::integrity::witnesses::Standing;
use crate::network::body::Outgoing;
use crate::network::wire;
use crate::node::reads::Reads;
use crate::replica::Replica;
use crate::report::alarms::Kind;
use crate::snapshot::transfer::fetch::{Asked, Source, Wanted};

pub(super) struct Responder {
    pub(super) replica: Arc<Replica>,
    pub(super) reads: Arc<Reads>,
    pub(super) lag: Arc<ApplyLag>,
    /// Has the scrub check the newest snapshot.
    pub(super) suspect_snapshot: Arc<Notify>,
}

impl Responder {
    pub(super) async fn answer(&self, request: Request) -> Result<Outgoing, String> {
        self.check_storage()?;
        let Replica { machine, participant, snapshots, quarantine, adapter, .. } = &*self.replica;
        match request {
            Request::Effects(scheme, query) if scheme == SCHEME => Ok(machine.effects.answer(query).into()),
            Request::Effects(..) => Err("it runs another release".to_owned()),
            Request::Content(pass, step) => {
                Ok(participant.answer(pass, step).await.ok_or("it has left the comparison")?.into())
            }
            Request::Standing => {
                let is_witness = snapshots.unconfirmed_copy().is_none();
                let can_be_source = quarantine.can_be_source();
                Ok(wire::encode(&Standing { is_witness, can_be_source }).into())
            }
            Request::Lagging { node, needs } => {
                self.lag.reported(node, needs);
                Ok(Vec::new().into())
            }
            Request::Read(reads) => Ok(wire::encode(&self.read(reads).await?).into()),
            Request::ReadWithin(reads, bytes) => {
                let answer = match Reservation::fixed(bytes).run(self.read(reads)).await {
                    Ok((answered, _)) => Ok(answered?),
                    Err(Refused(needed)) => Err(needed),
                };
                Ok(wire::encode(&answer).into())
            }
            Request::Fetch(wanted) => self.fetch(wanted, Asked::StreamOnly).await,
            Request::Prefetch { index, commands, count, now_ms } => {
                let commands = CommandBuffer::decode(&commands, count).map_err(|error| error.to_string())?;
                if adapter.reads_wait()
                    && self.reads.wait_applied(index, prefetch::MAX_LAG).await
                    && let Some(fetching) = adapter.prefetch(&commands, now_ms).await
                {
                    fetching.await;
                }
                Ok(Vec::new().into())
            }
        }
    }

    fn check_storage(&self) -> Result<(), String> {
        if self.replica.guarded.check() {
            Err("its storage is corrupt or has diverged".to_owned())
        } else {
            Ok(())
        }
    }

    async fn read(&self, reads: Forwarded) -> Result<Answered, String> {
        self.catch_up(reads.index).await?;
        Ok(self.replica.guarded.answer(reads).await.ok_or("its storage cannot be read")?)
    }

    pub(super) async fn fetch(
        &self,
        Wanted { index, is_chosen }: Wanted,
        asked: Asked,
    ) -> Result<Outgoing, String> {
        self.check_storage()?;
        let Replica { raft, adapter, alarms, .. } = &*self.replica;
        // Content that may be wrong must not replace another.
        if !is_chosen && alarms.is_raised(Kind::Diverged) {
            return Err("its content is disputed".to_owned());
        }
        self.catch_up(index).await?;
        let snapshots = self.replica.snapshots.clone();
        match spawn_blocking(move || Source::open(&snapshots, index))
            .await
            .map_err(|error| error.to_string())?
        {
            Ok(Some(source)) => Ok(source.body(asked, Arc::clone(&self.suspect_snapshot))),
            Ok(None) if alarms.is_raised(Kind::SnapshotFailed) || !adapter.health().ok => {
                Err("it cannot create a snapshot".to_owned())
            }
            Ok(None) => {
                raft.trigger().snapshot().await.map_err(|error| error.to_string())?;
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
