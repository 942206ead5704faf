//! Rebuilds a storage in [quarantine](crate::apply::quarantine) from a peer's snapshot and this node's own log.
//!
//! Nothing is replaced before the snapshot is here and verified. The state machine keeps advancing meanwhile, and waits
//! only for the last part of the replay. After a crash the storage is either the old one or merely behind.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use adapter::{StorageError, failpoint};

use super::evidence;
use crate::apply::quarantine::Fault;
use crate::host;
use crate::network::pool::Pool;
use crate::snapshot::transfer::fetch::{self, Wanted};
use crate::state_machine::machine::Machine;
use crate::state_machine::rebuild::{RebuildError, Replay};
use crate::types::LogId;

impl Machine {
    /// Keeps the content of the suspended storage in the data directory, if it can be read.
    pub(super) async fn keep_evidence(self: &Arc<Self>, data_dir: &Path) -> Result<(), RebuildError> {
        let turn = Arc::clone(&self.turn).lock_owned().await;
        let (shared, data_dir) = (Arc::clone(self), data_dir.to_owned());
        let kept = host::spawn_blocking(move || {
            let content = shared.adapter.snapshot()?;
            drop(turn);
            evidence::keep(content, &data_dir, shared.snapshots.cluster_id.clone())
        });
        match kept.await.map_err(StorageError::engine("keep its content"))? {
            Ok(path) => {
                tracing::warn!(path = %path.display(), "the diverged content is kept as a backup file")
            }
            Err(error @ (StorageError::Corrupt(_) | StorageError::Lost(_))) => {
                tracing::warn!(%error, "the diverged content cannot be kept");
            }
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// Makes one attempt. Returns whether the quarantine has ended; another fault may have replaced this one.
    pub(super) async fn repair(
        self: &Arc<Self>,
        fault: &Fault,
        peers: &[Arc<Pool>],
        is_chosen: bool,
    ) -> Result<bool, RebuildError> {
        let shared = &**self;
        let wanted = Wanted { index: shared.watermark.index(), is_chosen };
        let fetched =
            fetch::from_any(peers, wanted, &shared.snapshots.files, &shared.snapshots.cluster_id).await;
        let (mark, file) = fetched.map_err(RebuildError::Fetch)?;
        shared.quarantine.suspend();
        // openraft must not find a snapshot that is ahead of what it knows to be committed.
        self.until_applied(mark.applied).await;
        let (turn, machine) = (shared.turn.lock().await, Arc::clone(self));
        let fetched_index = mark.applied.map_or(0, |applied| applied.index);
        let published = host::blocking_io(move || machine.snapshots.files.publish_copy(&mark, file)).await;
        let copy = published.map_err(StorageError::io("keep a snapshot"))?;
        drop(turn);
        failpoint::reached("repair-fetched");
        let (mut replay, mut last_lag) = (Replay::begin(shared).await?, u64::MAX);
        failpoint::reached("repair-installed");
        loop {
            self.until_applied(replay.applied()).await;
            let index = |id: Option<LogId>| id.map_or(0, |id| id.index);
            let lag = index(self.applied()).saturating_sub(index(replay.applied()));
            // Block the state machine once the replay stops catching up with it.
            let turn = if lag >= last_lag { Some(shared.turn.lock().await) } else { None };
            last_lag = lag;
            replay.advance_to(self.applied()).await?;
            if turn.is_some() && replay.applied() == self.applied() {
                shared.restored.store(0, Ordering::Release);
                replay.finish();
                if is_chosen && fault.settles_dispute {
                    self.snapshot_store().confirm_copy(copy, fetched_index).await;
                }
                return Ok(shared.quarantine.lift(fault));
            }
        }
    }

    fn applied(&self) -> Option<LogId> {
        self.progress.borrow().applied
    }

    async fn until_applied(&self, entry: Option<LogId>) {
        // Cannot fail: `self` owns the sender.
        let _ = self.progress.subscribe().wait_for(|progress| progress.applied >= entry).await;
    }
}
