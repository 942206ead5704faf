//! Whether this node's content is an unconfirmed copy of a peer's, which is no [witness](crate::integrity::witnesses).
//!
//! The marker is an empty file in the data directory. It is durable before a peer's snapshot becomes this node's, so
//! it holds whichever way that snapshot reaches the storage. It names no source, so copies of copies need no rule.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use adapter::durable_file;

pub(crate) const MARKER: &str = "copied";

/// Identifies the last snapshot that was received.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Receipt {
    serial: u64,
    /// The storage may not have the copy before this log index. It is 0 after a start, which installs the snapshot.
    pub(crate) index: u64,
}

pub(crate) struct Provenance {
    marker: PathBuf,
    /// Counts the copies. It is locked while the marker changes, so that readers of `copy` never wait for the disk.
    serial: Mutex<u64>,
    copy: Mutex<Option<Receipt>>,
}

impl Provenance {
    /// Reads the marker beside the snapshots directory.
    pub(crate) fn beside(snapshots: &Path) -> io::Result<Self> {
        let marker = snapshots.with_file_name(MARKER);
        let copy = Mutex::new(marker.try_exists()?.then(Receipt::default));
        Ok(Self { marker, serial: Mutex::default(), copy })
    }

    pub(crate) fn unconfirmed(&self) -> Option<Receipt> {
        *lock(&self.copy)
    }

    /// Records that a peer's snapshot of `index` is about to be used. Blocking.
    pub(crate) fn note_copy(&self, index: u64) -> io::Result<Receipt> {
        let mut serial = lock(&self.serial);
        durable_file::write(&self.marker, b"")?;
        *serial += 1;
        let index = self.unconfirmed().map_or(index, |earlier| earlier.index.max(index));
        Ok(*lock(&self.copy).insert(Receipt { serial: *serial, index }))
    }

    /// Records that the content at `index` was right, unless that precedes the copy or another has arrived. Blocking.
    pub(crate) fn confirm(&self, copy: Receipt, index: u64) {
        let _serial = lock(&self.serial);
        if lock(&self.copy).take_if(|last| *last == copy && index >= copy.index).is_none() {
            return;
        }
        tracing::info!(index, "the content that this node has copied is confirmed");
        // A marker that survives only makes the next start confirm the content again.
        if let Err(error) = std::fs::remove_file(&self.marker) {
            tracing::warn!(%error, path = %self.marker.display(), "cannot remove the marker of a copy");
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_evidence_about_the_last_copy_confirms_it() {
        let dir = tempfile::tempdir().unwrap();
        let open = || Provenance::beside(&dir.path().join("snapshots")).unwrap();
        let provenance = open();
        assert_eq!(provenance.unconfirmed(), None);
        let [first, last] = [9, 7].map(|index| provenance.note_copy(index).unwrap());
        for (copy, index, is_confirmed) in [(first, 10, false), (last, 8, false), (last, 9, true)] {
            provenance.confirm(copy, index);
            assert_eq!([&provenance, &open()].map(|found| found.unconfirmed().is_none()), [is_confirmed; 2]);
        }
    }
}
