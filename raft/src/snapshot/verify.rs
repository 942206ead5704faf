//! Reads a node's snapshot and storage from disk, to find corruption before anything needs them.

use std::io::{self, Read};
use std::path::Path;

use adapter::snapshot::survey;
use adapter::{StorageError, open_checkpoint};

use super::store::SnapshotStore;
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
        if !self.shared.has_checkpoints() {
            return corrupt(self.shared.adapter.scrub(&mut pace).err()?, None);
        }
        let read = self.shared.link_files().and_then(|(_, copy)| {
            let stream =
                checkpoints::stream(&copy.path).map_err(StorageError::engine("open a checkpoint"))?;
            survey(Paced(stream, pace))
        });
        corrupt(read.err()?, None)
    }

    /// Whether [`Self::verify_shared_files`] covers both the storage and the snapshot.
    pub(crate) fn shares_files(&self) -> bool {
        self.shared.uses_checkpoints()
            && self.shared.files.newest().is_none_or(|(_, snapshot)| files::is_checkpoint(&snapshot.path))
    }

    /// Reads each file of the storage once, and describes any corruption. These files then replace the snapshot, so that
    /// its own need not be read. Blocking.
    pub(crate) fn verify_shared_files(&self, mut pace: impl FnMut(usize) + Send) -> Option<String> {
        let (shared, epoch) = (&self.shared, self.shared.quarantine.epoch());
        let read = shared.link_files().and_then(|(mark, copy)| {
            open_checkpoint(&copy.path)?.verify(Some(&mut pace))?;
            shared.files.newest().map_or(Ok(()), |_| shared.renew(&mark, copy, epoch))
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
