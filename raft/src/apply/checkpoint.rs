//! The content between two runs: now, for a backup, or when a certain index is reached, to compare replicas.
//!
//! Whoever applies holds the turn, ends a run at every index that [`Checkpointer::is_awaited`], and tells with
//! [`Checkpointer::reached`] how far it is. So the digest at an index is that of exactly this index, also under load.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use adapter::snapshot::{Digest, Origin};
use adapter::{Adapter, Snapshot, StorageError};
use tokio::sync::{OwnedMutexGuard, oneshot};
use tokio::time::timeout;

use crate::host;
use crate::integrity::quarantine::Quarantine;

/// The most indices that are awaited at once.
pub const MOST_AWAITED: usize = 16;

/// Why there is no digest at an index.
#[derive(Debug, thiserror::Error)]
pub enum DigestError {
    /// The node has moved on.
    #[error("this node has already applied index {applied}; request a later index")]
    Passed {
        /// How far it is.
        applied: u64,
    },
    /// The node has not come that far in time.
    #[error("this node has applied up to index {applied}, not yet {index}")]
    Late {
        /// How far it is.
        applied: u64,
        /// What was asked for.
        index: u64,
    },
    /// The bound is reached.
    #[error("digests at {MOST_AWAITED} indices are already pending")]
    Busy,
    /// The storage failed.
    #[error("{0}")]
    Storage(#[from] StorageError),
}

/// The content at an index that was waited for.
type Pinned = Result<Box<dyn Snapshot>, DigestError>;

struct Awaited {
    index: u64,
    tell: oneshot::Sender<Pinned>,
}

/// Takes snapshots of an adapter's content while nothing is being applied.
pub struct Checkpointer {
    adapter: Arc<dyn Adapter>,
    turn: Arc<tokio::sync::Mutex<()>>,
    awaited: Mutex<Vec<Awaited>>,
    quarantine: Arc<Quarantine>,
}

impl Checkpointer {
    /// `turn` is held by whoever changes the adapter.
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

    /// A snapshot of the present content.
    pub async fn snapshot(&self) -> Result<Box<dyn Snapshot>, StorageError> {
        let _turn = self.turn().await;
        self.take()
    }

    /// The digest of the content at exactly this index, which is waited for.
    pub async fn digest_at(&self, index: u64, patience: Duration) -> Result<Digest, DigestError> {
        let Ok(Ok(pinned)) = timeout(patience, self.pin(index).await?).await else {
            return Err(DigestError::Late { applied: self.applied(), index });
        };
        let snapshot = pinned?;
        let digest = host::spawn_blocking(move || snapshot.write(Origin::anywhere(), &mut io::sink())).await;
        Ok(digest.map_err(StorageError::engine("compute a digest"))??)
    }

    /// Has a snapshot taken when the storage is at this index, which may be now.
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
        if awaited.len() >= MOST_AWAITED {
            return Err(DigestError::Busy);
        }

        awaited.push(Awaited { index, tell });
        Ok(told)
    }

    /// Whether somebody waits for this index.
    pub fn is_awaited(&self, index: u64) -> bool {
        self.awaited().iter().any(|awaited| awaited.index == index)
    }

    /// Tells those who wait that the storage is at this index. The caller holds the turn.
    pub fn reached(&self, applied: u64) {
        let mut awaited = self.awaited();
        for Awaited { index, tell } in awaited.extract_if(.., |awaited| awaited.index <= applied) {
            let answer = if index == applied {
                self.take().map_err(DigestError::from)
            } else {
                Err(DigestError::Passed { applied })
            };
            // Whoever has waited may be gone.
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
