//! Reads a node's snapshot and storage from disk, to find corruption before anything needs them.

use std::io::{self, Read};
use std::path::Path;

use adapter::StorageError;
use adapter::snapshot::survey;

use super::snapshot_store::SnapshotStore;
use super::{checkpoints, files, stream};

/// A reader that reports the size of each read to a callback.
struct Paced<R, P>(R, P);

impl<R: Read, P: FnMut(usize)> Read for Paced<R, P> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).inspect(|bytes| (self.1)(*bytes))
    }
}

impl SnapshotStore {
    /// Reads the newest snapshot and describes any corruption. Blocking.
    pub(crate) fn verify_snapshot(&self, pace: impl FnMut(usize)) -> Option<String> {
        let (_, snapshot) = self.shared.files.newest()?;
        let read = stream::open(&snapshot.path, &self.shared.cluster_id)
            .and_then(|stream| survey(Paced(stream, pace)));
        // A snapshot that was replaced during the read may have lost its files.
        let is_newest = self.shared.files.newest().is_some_and(|(_, newest)| newest.path == snapshot.path);
        corrupt(read.err().filter(|_| is_newest)?, Some(&snapshot.path))
    }

    /// Reads the storage's files and describes any corruption. Prefers a checkpoint, which bypasses the storage's caches.
    /// Blocking.
    pub(crate) fn verify_storage(&self, mut pace: impl FnMut(usize)) -> Option<String> {
        if !self.shared.can_checkpoint {
            return corrupt(self.shared.adapter.scrub(&mut pace).err()?, None);
        }
        let copy = self.shared.files.unfinished_checkpoint();
        let read = self.shared.adapter.checkpoint(&copy.path).and_then(|_| {
            let stream = checkpoints::set_cluster_id(&copy.path, &self.shared.cluster_id)
                .and_then(|()| checkpoints::stream(&copy.path));
            survey(Paced(stream.map_err(StorageError::engine("open a checkpoint"))?, pace))
        });
        corrupt(read.err()?, None)
    }
}

/// Returns the error's message if it indicates corruption rather than a transient read failure.
fn corrupt(error: StorageError, snapshot: Option<&Path>) -> Option<String> {
    let text = error.to_string();
    // The stream of a checkpoint is generated, so only the engine can find it corrupt.
    let is_file = snapshot.is_some_and(|path| !files::is_checkpoint(path) && path.is_file());
    if matches!(error, StorageError::Corrupt(_)) || is_file && matches!(error, StorageError::Malformed { .. })
    {
        return Some(text);
    }
    tracing::warn!(%error, "the scrub could not read some files");
    None
}
