//! Snapshots that a client downloads in chunks.
//!
//! Each snapshot is written at disk speed to an unnamed temporary file, which disappears with its last handle even if
//! the process crashes. The client reads the file as it grows, so a slow client does not stall the storage and only one
//! chunk is in memory. A snapshot is discarded when its [`Hold`] is dropped, which happens when the client disconnects,
//! or when it has not been read for [`IDLE`].

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use adapter::snapshot::Origin;
use adapter::{Snapshot, StorageError};
use bytes::Bytes;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use super::source::Source;
use super::unconfirmed::Unconfirmed;
use crate::error::ReadError;
use crate::log_store::{LogHold, LogStore};
use crate::snapshot::reserve::Reserve;

/// The maximum number of concurrent snapshot downloads.
pub const MAX_DOWNLOADS: usize = 4;
/// A snapshot that is not read for this long is discarded.
pub const IDLE: Duration = Duration::from_secs(60);
/// How long a read waits for unwritten bytes before it returns an empty chunk.
const READ_WAIT: Duration = Duration::from_secs(1);
/// The maximum chunk size in bytes.
pub const MAX_BACKUP_CHUNK_BYTES: u64 = 1 << 20;
const BUFFER: usize = 256 * 1024;

/// Why a snapshot could not be taken or read.
#[derive(Debug, thiserror::Error)]
pub enum TakeError {
    /// The node could not make sure that it is up to date.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The storage is older than what reads have already observed, because it is being rebuilt after losing data.
    #[error("the storage is being rebuilt; retry later, or use another node")]
    Behind,
    /// Too many snapshots are being read.
    #[error("{MAX_DOWNLOADS} snapshots are already being read")]
    Busy,
    /// No snapshot has this name: it never existed, timed out, or was released.
    #[error(
        "there is no such snapshot; its connection was closed, or it was not read for {} seconds",
        IDLE.as_secs()
    )]
    Unknown,
    /// The requested offset is past the end of the snapshot.
    #[error("the offset is past the end of the snapshot")]
    Beyond,
    /// Writing the snapshot failed.
    #[error("the snapshot cannot be written: {0}")]
    NotWritten(Arc<StorageError>),
    /// Creating or reading the snapshot file failed.
    #[error("the snapshot's file: {0}")]
    File(#[from] io::Error),
}

impl From<StorageError> for TakeError {
    fn from(error: StorageError) -> Self {
        Self::NotWritten(Arc::new(error))
    }
}

/// A snapshot that is being written and can already be read.
pub struct StartedBackup {
    /// The name that identifies the snapshot in reads.
    pub name: String,
    /// The index of the last log entry included in the snapshot.
    pub index: u64,
    /// Keeps the snapshot available until dropped.
    pub hold: Hold,
}

/// Discards a snapshot when dropped.
pub struct Hold {
    name: String,
    backups: Weak<Inner>,
}

impl Hold {
    /// The snapshot's name.
    pub fn name(&self) -> &str {
        &self.name
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        if let Some(backups) = self.backups.upgrade() {
            // The snapshot may already have been discarded.
            drop(Backups(backups).end(&self.name));
        }
    }
}

/// A chunk of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Piece {
    /// The data. Empty at the end of the snapshot, or if the range is not written yet.
    pub bytes: Bytes,
    /// The length of the whole snapshot, once it is known.
    pub length: Option<u64>,
}

/// The progress of writing a snapshot.
#[derive(Clone, Default)]
struct Written {
    bytes: u64,
    end: Option<Result<(), Arc<StorageError>>>,
}

struct Download {
    file: File,
    written: watch::Sender<Written>,
    given_up: AtomicBool,
    asked: Mutex<Instant>,
}

/// The snapshots that are being read. Cheap to clone.
#[derive(Clone)]
pub struct Backups(Arc<Inner>);

struct Inner {
    directory: PathBuf,
    taken: Mutex<HashMap<String, Arc<Download>>>,
    source: Mutex<Weak<Source>>,
    log_hold: Option<Arc<LogHold>>,
}

impl Backups {
    /// Creates a registry that keeps its temporary files in `directory`.
    pub fn new(directory: &Path) -> Self {
        Self::archiving(directory, None)
    }

    /// Like `new`, for a node whose log is retained until `log_hold` releases it.
    pub(crate) fn archiving(directory: &Path, log_hold: Option<Arc<LogHold>>) -> Self {
        let (taken, source) = Default::default();
        Self(Arc::new(Inner { directory: directory.to_owned(), taken, source, log_hold }))
    }

    /// Connects the backups to a member's data, which has just been opened.
    pub(crate) fn attach(&self, log: &mut LogStore, source: Weak<Source>) {
        if let Some(hold) = &self.0.log_hold {
            log.set_hold(Arc::clone(hold));
        }
        *self.0.source.lock().unwrap_or_else(PoisonError::into_inner) = source;
    }

    /// Starts writing a snapshot in the background and returns immediately. Must be called on a Tokio runtime.
    pub fn begin(&self, snapshot: Box<dyn Snapshot>, origin: Origin) -> Result<StartedBackup, TakeError> {
        let taken = Arc::new(Download {
            file: tempfile::tempfile_in(&self.0.directory)?,
            written: watch::Sender::default(),
            given_up: AtomicBool::new(false),
            asked: Mutex::new(Instant::now()),
        });
        let name = format!("{:016x}", rand::random::<u64>());
        {
            let mut all = self.taken();
            if all.len() >= MAX_DOWNLOADS {
                return Err(TakeError::Busy);
            }
            all.insert(name.clone(), Arc::clone(&taken));
        }
        let hold = Hold { name: name.clone(), backups: Arc::downgrade(&self.0) };
        let begun = StartedBackup { name: name.clone(), index: snapshot.applied().position.index, hold };
        crate::spawn(self.clone().discard_when_idle(name, Arc::downgrade(&taken)));
        let reserve = Reserve::beside(&self.0.directory);
        tokio::task::spawn_blocking(move || {
            let written = write(ProgressWriter(&taken, reserve), snapshot, origin);
            if let Err(error) = &written {
                tracing::warn!(%error, "a snapshot for a backup could not be written");
            }
            taken.written.send_modify(|state| state.end = Some(written.map_err(Arc::new)));
        });
        Ok(begun)
    }

    /// This member's backup source. `None` on a standalone node, or before the state machine is open.
    pub fn source(&self) -> Option<Arc<Source>> {
        self.0.source.lock().unwrap_or_else(PoisonError::into_inner).upgrade()
    }

    /// Begins a snapshot of what this member has applied, labelled as taken without a quorum.
    pub async fn begin_without_quorum(&self) -> Result<StartedBackup, TakeError> {
        let source = self.source().filter(|source| source.applied() > 0).ok_or(ReadError::NoCluster)?;
        let (snapshot, origin) = source.snapshot().await?;
        self.begin(Box::new(Unconfirmed(snapshot)), origin)
    }

    /// Waits until a snapshot is written, and takes its file, which no longer counts towards [`MAX_DOWNLOADS`].
    pub async fn into_file(&self, hold: Hold) -> Result<File, TakeError> {
        let taken = self.taken().remove(hold.name()).ok_or(TakeError::Unknown)?;
        let mut written = taken.written.subscribe();
        let end = written.wait_for(|written| written.end.is_some()).await.ok().and_then(|at| at.end.clone());
        end.ok_or(TakeError::Unknown)?.map_err(TakeError::NotWritten)?;
        Ok(taken.file.try_clone()?)
    }

    /// Reads a chunk, waiting up to a second for it to be written.
    pub async fn read(&self, name: &str, offset: u64, length: u64) -> Result<Piece, TakeError> {
        let taken = self.taken().get(name).cloned().ok_or(TakeError::Unknown)?;
        taken.note();
        let mut written = taken.written.subscribe();
        let further = written.wait_for(|written| written.bytes > offset || written.end.is_some());
        // A timeout is not an error: return the bytes that are available.
        drop(timeout(READ_WAIT, further).await);
        let Written { bytes, end } = written.borrow().clone();
        let whole = match end {
            Some(Ok(())) => Some(bytes),
            Some(Err(error)) => return Err(TakeError::NotWritten(error)),
            None => None,
        };
        if offset > bytes {
            return Err(TakeError::Beyond);
        }
        let length = length.min(bytes - offset).min(MAX_BACKUP_CHUNK_BYTES);
        let read = tokio::task::spawn_blocking(move || {
            let mut piece = vec![0; length as usize];
            taken.file.read_exact_at(&mut piece, offset).map(|()| piece)
        });
        let piece = read.await.map_err(io::Error::from)??;
        Ok(Piece { bytes: piece.into(), length: whole })
    }

    /// Discards a snapshot.
    pub fn end(&self, name: &str) -> Result<(), TakeError> {
        let taken = self.taken().remove(name).ok_or(TakeError::Unknown)?;
        taken.given_up.store(true, Ordering::Relaxed);
        Ok(())
    }

    async fn discard_when_idle(self, name: String, taken: Weak<Download>) {
        // The upgrade fails once the snapshot has been dropped.
        while let Some(until) = taken.upgrade().map(|taken| *taken.asked() + IDLE) {
            if !self.taken().contains_key(&name) {
                return;
            }
            if until <= Instant::now() {
                tracing::warn!(name, "discarding a backup snapshot that is no longer being read");
                // The snapshot may have been discarded concurrently.
                drop(self.end(&name));
                return;
            }
            sleep_until(until).await;
        }
    }

    fn taken(&self) -> MutexGuard<'_, HashMap<String, Arc<Download>>> {
        self.0.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Download {
    fn note(&self) {
        *self.asked() = Instant::now();
    }

    fn asked(&self) -> MutexGuard<'_, Instant> {
        self.asked.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn write(out: ProgressWriter<'_>, snapshot: Box<dyn Snapshot>, origin: Origin) -> Result<(), StorageError> {
    let mut out = BufWriter::with_capacity(BUFFER, out);
    snapshot.write(origin, &mut out)?;
    out.flush().map_err(StorageError::engine("write a snapshot"))
}

/// Writes to the snapshot file and publishes the progress to the reader.
struct ProgressWriter<'a>(&'a Download, Reserve);

impl Write for ProgressWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.0.given_up.load(Ordering::Relaxed) {
            return Err(io::Error::other("the reader has disconnected"));
        }
        self.1.admit(bytes.len())?;
        let count = (&self.0.file).write(bytes)?;
        self.0.written.send_modify(|written| written.bytes += count as u64);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use adapter::Applied;
    use adapter::snapshot::{Digest, SnapshotWriter};

    use super::*;

    /// A snapshot whose stream is the given bytes.
    struct Fixed(Applied, Vec<u8>);

    impl Snapshot for Fixed {
        fn applied(&self) -> &Applied {
            &self.0
        }

        fn write(
            self: Box<Self>,
            origin: Origin,
            out: &mut (dyn Write + Send),
        ) -> Result<Digest, StorageError> {
            out.write_all(&self.1).map_err(StorageError::engine("write a snapshot"))?;
            Ok(SnapshotWriter::new(io::sink(), &origin.header(self.0))?.finish()?.1)
        }
    }

    fn begin(backups: &Backups, bytes: u64) -> Result<StartedBackup, TakeError> {
        backups.begin(Box::new(Fixed(Applied::default(), vec![7; bytes as usize])), Origin::anywhere())
    }

    #[tokio::test]
    async fn downloads_are_accepted_up_to_the_limit() {
        let directory = tempfile::tempdir().unwrap();
        let backups = Backups::new(directory.path());
        let mut open: Vec<_> = (0..MAX_DOWNLOADS).map(|_| begin(&backups, 1).unwrap()).collect();
        assert!(matches!(begin(&backups, 1), Err(TakeError::Busy)));
        open.pop();
        assert!(begin(&backups, 1).is_ok());
    }

    #[tokio::test]
    async fn a_snapshot_around_the_chunk_limit_is_read_completely() {
        let directory = tempfile::tempdir().unwrap();
        let backups = Backups::new(directory.path());
        for size in MAX_BACKUP_CHUNK_BYTES - 1..=MAX_BACKUP_CHUNK_BYTES + 1 {
            let backup = begin(&backups, size).unwrap();
            let mut written = backups.taken()[&backup.name].written.subscribe();
            written.wait_for(|written| written.end.is_some()).await.unwrap();
            let first = size.min(MAX_BACKUP_CHUNK_BYTES);
            for (offset, expected) in [(0, first), (first, size - first), (size, 0)] {
                let chunk = backups.read(&backup.name, offset, size).await.unwrap();
                assert_eq!((chunk.bytes.len() as u64, chunk.length), (expected, Some(size)));
            }
            assert!(matches!(backups.read(&backup.name, size + 1, 1).await, Err(TakeError::Beyond)));
        }
    }
}
