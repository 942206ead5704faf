//! Read views of the content between apply runs: immediately for a backup, or at a given index to compare replicas.
//!
//! The apply task holds the `turn` lock, ends a run at every index for which [`ReadViews::is_awaited`] is true, and
//! reports its progress with [`ReadViews::reached`]. A digest therefore matches its index exactly, even under load.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use adapter::snapshot::{Digest, Origin};
use adapter::{Adapter, Snapshot, StorageError};
use tokio::sync::{OwnedMutexGuard, oneshot};

use super::quarantine::Quarantine;
use crate::host;

/// The maximum number of pending digest requests.
pub const MAX_PENDING_DIGESTS: usize = 16;

/// Why there is no digest at an index.
#[derive(Debug, thiserror::Error)]
pub enum DigestError {
    /// The node has already applied a later index.
    #[error("this node has already applied index {applied}; request a later index")]
    Passed {
        /// The last applied index.
        applied: u64,
    },
    /// The node did not reach the index before the timeout.
    #[error("this node has applied up to index {applied}, not yet {index}")]
    Late {
        /// The last applied index.
        applied: u64,
        /// The requested index.
        index: u64,
    },
    /// Too many digest requests are pending.
    #[error("digests at {MAX_PENDING_DIGESTS} indices are already pending")]
    Busy,
    /// The storage failed.
    #[error("{0}")]
    Storage(#[from] StorageError),
}

/// The snapshot taken at a requested index.
type Pinned = Result<Box<dyn Snapshot>, DigestError>;

struct Awaited {
    index: u64,
    tell: oneshot::Sender<Pinned>,
}

/// Takes snapshots of an adapter's content while nothing is being applied.
pub struct ReadViews {
    adapter: Arc<dyn Adapter>,
    turn: Arc<tokio::sync::Mutex<()>>,
    awaited: Mutex<Vec<Awaited>>,
    quarantine: Arc<Quarantine>,
}

impl ReadViews {
    /// Every task that modifies the adapter must hold `turn`.
    pub fn new(adapter: Arc<dyn Adapter>, turn: Arc<tokio::sync::Mutex<()>>) -> Self {
        Self { adapter, turn, awaited: Mutex::default(), quarantine: Arc::default() }
    }

    /// Refuses snapshots while the storage is suspended.
    pub(crate) fn guarded_by(self, quarantine: Arc<Quarantine>) -> Self {
        Self { quarantine, ..self }
    }

    /// Nothing else changes the adapter while this is held.
    pub async fn turn(&self) -> OwnedMutexGuard<()> {
        Arc::clone(&self.turn).lock_owned().await
    }

    /// Takes a snapshot of the current data.
    pub async fn snapshot(&self) -> Result<Box<dyn Snapshot>, StorageError> {
        let _turn = self.turn().await;
        self.take()
    }

    /// Waits until `index` is applied and returns the digest of the data at exactly that index.
    pub async fn digest_at(&self, index: u64, timeout: Duration) -> Result<Digest, DigestError> {
        let Ok(Ok(pinned)) = tokio::time::timeout(timeout, self.pin(index).await?).await else {
            return Err(DigestError::Late { applied: self.applied(), index });
        };
        let snapshot = pinned?;
        let digest = host::spawn_blocking(move || snapshot.write(Origin::anywhere(), &mut io::sink())).await;
        Ok(digest.map_err(StorageError::engine("compute a digest"))??)
    }

    /// Requests a snapshot at `index`. It is taken immediately if that is the applied index.
    pub(crate) async fn pin(&self, index: u64) -> Result<oneshot::Receiver<Pinned>, DigestError> {
        let _turn = self.turn().await;
        let applied = self.applied();
        if applied > index {
            return Err(DigestError::Passed { applied });
        }
        let (tell, told) = oneshot::channel();
        if applied == index {
            drop(tell.send(Ok(self.take()?)));
            return Ok(told);
        }
        let mut awaited = self.awaited();
        awaited.retain(|awaited| !awaited.tell.is_closed());
        if awaited.len() >= MAX_PENDING_DIGESTS {
            return Err(DigestError::Busy);
        }

        awaited.push(Awaited { index, tell });
        Ok(told)
    }

    pub(crate) fn applied_index(&self) -> u64 {
        self.adapter.applied().position.index
    }

    /// Whether a snapshot has been requested at `index`.
    pub(crate) fn is_awaited(&self, index: u64) -> bool {
        self.awaited().iter().any(|awaited| awaited.index == index)
    }

    /// Completes the requests for indexes up to `applied`. The caller must hold the `turn` lock.
    pub fn reached(&self, applied: u64) {
        let mut awaited = self.awaited();
        for Awaited { index, tell } in awaited.extract_if(.., |awaited| awaited.index <= applied) {
            let answer = if index == applied {
                self.take().map_err(DigestError::from)
            } else {
                Err(DigestError::Passed { applied })
            };
            // The requester may have timed out.
            let _ = tell.send(answer);
        }
    }

    fn take(&self) -> Result<Box<dyn Snapshot>, StorageError> {
        if self.quarantine.is_suspended() {
            return Err(StorageError::Away("it is being rebuilt".to_owned()));
        }
        self.adapter.snapshot()
    }

    fn applied(&self) -> u64 {
        self.adapter.applied().position.index
    }

    fn awaited(&self) -> MutexGuard<'_, Vec<Awaited>> {
        self.awaited.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use adapter::memory::MemoryAdapter;

    use super::*;

    #[tokio::test]
    async fn digest_requests_are_accepted_up_to_the_limit() {
        let read_views = ReadViews::new(Arc::new(MemoryAdapter::new()), Arc::default());
        let mut pending = Vec::new();
        for index in 1..=MAX_PENDING_DIGESTS as u64 {
            pending.push(read_views.pin(index).await.unwrap());
        }
        assert!(matches!(read_views.pin(99).await, Err(DigestError::Busy)));
        pending.pop();
        assert!(read_views.pin(99).await.is_ok());
    }
}
