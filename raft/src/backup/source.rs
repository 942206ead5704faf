//! What backups and the log archive read from a member: its snapshots, and its committed entries.

use std::sync::{Arc, OnceLock};

use adapter::snapshot::{Header, Origin};
use adapter::{Snapshot, StorageError};
use bytes::{Bytes, BytesMut};
use openraft::RaftLogReader as _;
use tokio::sync::watch;

use super::{TakeError, Void};
use crate::applied_metadata::{AppliedMetadata, MarkError};
use crate::apply::read_view::ReadViews;
use crate::apply::{Guard, Progress};
use crate::codec::encode_entry;
use crate::history::{self, History};
use crate::log_store::LogReader;
use crate::types::Entry;

/// A place in one history of the log. Two logs that share a point have the same entries up to it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Point {
    /// The index of an entry.
    pub index: u64,
    /// The running hash of the log after that entry.
    pub hash: u64,
}

impl Point {
    /// The point at which a backup was taken. The hash is 0 for a standalone node.
    pub fn of(header: &Header) -> Result<Self, MarkError> {
        let position = &header.applied.position;
        let history = if position.mark.is_empty() { None } else { AppliedMetadata::of(position)?.history };
        Ok(Self { index: position.index, hash: history.unwrap_or(0) })
    }

    /// Advances the point over the next entry.
    #[must_use]
    pub fn after(self, entry: &Entry) -> Self {
        Self { index: entry.log_id.index, hash: history::chain(self.hash, entry) }
    }
}

/// Why the log cannot be continued from a point.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The next entry is purged or corrupt.
    #[error("this node's log cannot supply entry {0}")]
    Missing(u64),
    /// The point is not in this log's history.
    #[error("the archive has a different history than this cluster at index {0}")]
    Diverged(u64),
}

/// The parts of a member's state machine that backups use.
pub struct Source {
    pub(crate) cluster_id: Bytes,
    pub(crate) read_views: Arc<ReadViews>,
    pub(crate) log: LogReader,
    pub(crate) history: Arc<History>,
    pub(crate) progress: watch::Receiver<Progress>,
    pub(crate) guard: Arc<OnceLock<Guard>>,
}

impl Source {
    /// The commands that a replay of the entries must skip.
    pub fn voids(&self) -> Vec<Void> {
        self.guard.get().map_or_else(Vec::new, |guard| guard.ledger.voids())
    }

    /// The index of the last applied entry.
    pub fn applied(&self) -> u64 {
        self.progress.borrow().applied_index()
    }

    /// Takes a snapshot of the locally applied state, without contacting other nodes.
    pub async fn snapshot(&self) -> Result<(Box<dyn Snapshot>, Origin), TakeError> {
        let (snapshot, mark) = self.marked_snapshot().await?;
        Ok((snapshot, mark.origin(self.cluster_id.clone())))
    }

    /// Takes a local snapshot at a point from which the log can be replayed: not between the chunks of a large write.
    pub async fn replayable_snapshot(&self) -> Result<(Box<dyn Snapshot>, Origin), TakeError> {
        let mut progress = self.progress.clone();
        loop {
            progress.mark_unchanged();
            let (snapshot, mark) = self.marked_snapshot().await?;
            if mark.upload.is_none() {
                return Ok((snapshot, mark.origin(self.cluster_id.clone())));
            }
            drop(snapshot);
            progress.changed().await.map_err(|_| TakeError::Behind)?;
        }
    }

    async fn marked_snapshot(&self) -> Result<(Box<dyn Snapshot>, AppliedMetadata), TakeError> {
        let applied = self.applied();
        let snapshot = self.read_views.snapshot().await?;
        if snapshot.applied().position.index < applied {
            return Err(TakeError::Behind);
        }
        let mark = AppliedMetadata::of(&snapshot.applied().position)
            .map_err(StorageError::engine("take a snapshot"))?;
        Ok((snapshot, mark))
    }

    /// Checks that the log leads from `point` to what this node has applied. The node must be up to date.
    pub async fn verify(&self, mut point: Point) -> Result<(), LogError> {
        let start = point.index;
        loop {
            match self.history.after(point.index) {
                Some(hash) if hash == point.hash => break,
                None if point.index < self.applied() => {
                    point = self.entries_after(point.index).await?.iter().fold(point, Point::after);
                }
                _ => return Err(LogError::Diverged(start)),
            }
        }
        self.entries_after(start).await.map(drop)
    }

    /// The frames of the applied entries after `point`, about `max_bytes` at most, and the point after them.
    pub async fn read(&self, mut point: Point, max_bytes: usize) -> Result<(Bytes, Point), LogError> {
        let (mut frames, end) = (BytesMut::new(), self.applied());
        while point.index < end && frames.len() < max_bytes {
            for entry in self.entries_after(point.index).await? {
                encode_entry(&entry, &mut frames);
                point = point.after(&entry);
                if frames.len() >= max_bytes {
                    break;
                }
            }
        }
        if self.history.after(point.index).is_some_and(|hash| hash != point.hash) {
            return Err(LogError::Diverged(point.index));
        }
        Ok((frames.freeze(), point))
    }

    /// At least one entry, unless `index` is the last applied one.
    async fn entries_after(&self, index: u64) -> Result<Vec<Entry>, LogError> {
        let (first, end) = (index + 1, self.applied() + 1);
        if first >= end {
            return Ok(Vec::new());
        }
        match self.log.clone().limited_get_log_entries(first, end).await {
            Ok(entries) if !entries.is_empty() => Ok(entries),
            Ok(_) => Err(LogError::Missing(first)),
            Err(error) => {
                tracing::warn!(%error, "the log cannot be read for the archive");
                Err(LogError::Missing(first))
            }
        }
    }
}
