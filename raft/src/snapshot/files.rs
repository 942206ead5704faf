//! The snapshots directory: at most one finished snapshot, and what is being written or received.
//!
//! | File | Content |
//! |---|---|
//! | `<index>-<term>.snap` | a snapshot stream |
//! | `<index>-<term>.meta` | its log id and membership; written before the stream is renamed into place |
//! | `<index>-<term>-<random>.checkpoint/` | a [checkpoint](super::checkpoints), with its log id and membership inside |
//! | `*.tmp` | being written, read or removed |
//! | `incoming-<n>` | being received |
//! | `incoming-files/` | the [files of a checkpoint](super::incoming_files) that are being received |
//!
//! All other unfinished files left by a crash are removed when the directory is opened.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use openraft::SnapshotMeta;

use super::provenance::{Provenance, Receipt};
use crate::applied_metadata::AppliedMetadata;
use crate::types::{NodeId, Peer, SnapshotFile};
use adapter::durable_file;

const STREAM: &str = "snap";
const CHECKPOINT: &str = "checkpoint";
/// The metadata file inside a checkpoint.
const CHECKPOINT_META: &str = "snapshot.meta";
const META: &str = "meta";
const INCOMING: &str = "incoming-";
const MAGIC: &[u8; 4] = b"KRS1";

pub(crate) type Meta = SnapshotMeta<NodeId, Peer>;

/// The open snapshots directory.
pub(crate) struct Files {
    pub(super) directory: PathBuf,
    received: AtomicU64,
    /// The newest snapshot, and where it is.
    current: Mutex<Option<(Meta, PathBuf)>>,
    pub(crate) provenance: Provenance,
}

/// The disk space that a snapshot takes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    /// The size of all its files.
    pub(crate) bytes: u64,
    /// The size of the files that are not shared with the engine.
    pub(crate) exclusive: u64,
}

/// Measures a snapshot. Files that are gone count as empty. Blocking.
pub(crate) fn usage(snapshot: &Path) -> Usage {
    let paths = match std::fs::read_dir(snapshot) {
        Ok(entries) => entries.flatten().map(|entry| entry.path()).collect(),
        Err(_) => vec![snapshot.to_owned()],
    };
    let mut usage = Usage::default();
    for file in paths.iter().filter_map(|path| std::fs::metadata(path).ok()) {
        usage.bytes += file.len();
        usage.exclusive += if file.nlink() == 1 { file.len() } else { 0 };
    }
    usage
}

/// Whether a finished snapshot is a checkpoint.
pub(crate) fn is_checkpoint(snapshot: &Path) -> bool {
    snapshot.extension().is_some_and(|extension| extension == CHECKPOINT)
}

/// openraft's metadata for a snapshot at this mark.
pub(crate) fn meta(mark: &AppliedMetadata) -> Meta {
    let snapshot_id =
        mark.applied.map_or("0-0".to_owned(), |id| format!("{}-{}", id.index, id.leader_id.term));
    Meta { last_log_id: mark.applied, last_membership: mark.membership.clone(), snapshot_id }
}

impl Files {
    /// Opens or creates the directory, finds the newest snapshot and removes everything else.
    pub(crate) fn open(directory: PathBuf) -> io::Result<Self> {
        durable_file::create_directory(&directory)?;
        // After a crash, the newest snapshot's directory entry may not be durable yet, and log purges rely on it.
        durable_file::sync_directory(&directory)?;
        let mut current: Option<(Meta, PathBuf)> = None;
        for path in list(&directory)? {
            let Some(description) = description(&path) else { continue };
            match read_meta(&description) {
                Ok(meta)
                    if current.as_ref().is_none_or(|(other, _)| other.last_log_id < meta.last_log_id) =>
                {
                    current = Some((meta, path));
                }
                Ok(_) => {}
                Err(error) => {
                    tracing::warn!(path = %path.display(), %error, "removing an unusable snapshot")
                }
            }
        }
        let kept = current.as_ref().map(|(_, path)| path.as_path());
        for path in
            removal_order(&directory)?.iter().filter(|path| !kept.is_some_and(|kept| is_part(path, kept)))
        {
            if path.is_file() {
                std::fs::remove_file(path)?;
            } else if has_extension(path, &[CHECKPOINT, durable_file::TEMP_EXTENSION]) {
                std::fs::remove_dir_all(retire(path)?.path.as_path())?;
            }
        }
        let provenance = Provenance::beside(&directory)?;
        Ok(Self { directory, provenance, received: AtomicU64::new(0), current: Mutex::new(current) })
    }

    /// The newest snapshot.
    pub(crate) fn newest(&self) -> Option<(Meta, SnapshotFile)> {
        let (meta, path) = self.current().clone()?;
        Some((meta, SnapshotFile { path, temporary: false }))
    }

    /// An unused name for a checkpoint that is being created.
    pub(super) fn unfinished_checkpoint(&self) -> SnapshotFile {
        scratch(&self.directory)
    }

    /// A new, empty file to receive into.
    pub(crate) fn incoming(&self) -> io::Result<SnapshotFile> {
        let number = self.received.fetch_add(1, Ordering::Relaxed);
        let path = self.directory.join(format!("{INCOMING}{number}"));
        File::create(&path)?;
        Ok(SnapshotFile { path, temporary: true })
    }

    /// A new, empty file to write a snapshot into.
    pub(crate) fn unfinished(&self, meta: &Meta) -> SnapshotFile {
        // The unique number keeps two builders from sharing a file.
        let number = self.received.fetch_add(1, Ordering::Relaxed);
        let path = self.directory.join(format!("{}-{number}", meta.snapshot_id));
        SnapshotFile { path: durable_file::unfinished(&path), temporary: true }
    }

    /// [Publishes](Self::publish) a snapshot that has come from a peer.
    pub(crate) fn publish_copy(&self, mark: &AppliedMetadata, file: SnapshotFile) -> io::Result<Receipt> {
        let receipt = self.provenance.note_copy(mark.applied.map_or(0, |applied| applied.index))?;
        self.publish(&meta(mark), file).map(|()| receipt)
    }

    /// Makes a synced file or checkpoint the newest snapshot and removes the previous one. A file older than the newest
    /// snapshot is discarded instead. A file that is not temporary is copied rather than moved.
    pub(crate) fn publish(&self, meta: &Meta, mut file: SnapshotFile) -> io::Result<()> {
        let mut current = self.current();
        let is_needless = |(current, _): &(Meta, PathBuf)| {
            current.last_log_id > meta.last_log_id
                || (current.last_log_id == meta.last_log_id && !file.temporary)
        };
        if current.as_ref().is_some_and(is_needless) {
            return Ok(());
        }
        let path = if file.path.is_dir() {
            durable_file::write(&file.path.join(CHECKPOINT_META), &encode_meta(meta)?)?;
            // A checkpoint may replace another one of the same position.
            self.directory.join(format!("{}-{:08x}.{CHECKPOINT}", meta.snapshot_id, rand::random::<u32>()))
        } else {
            let path = self.directory.join(format!("{}.{STREAM}", meta.snapshot_id));
            durable_file::write(&path.with_extension(META), &encode_meta(meta)?)?;
            path
        };
        if file.temporary {
            durable_file::rename(&file.path, &path)?;
            file.temporary = false;
        } else if file.path != path {
            let copy = self.unfinished(meta);
            std::fs::copy(&file.path, &copy.path)?;
            File::open(&copy.path)?.sync_all()?;
            durable_file::rename(&copy.path, &path)?;
        }
        adapter::failpoint::reached("snapshot-published");
        *current = Some((meta.clone(), path.clone()));
        let is_replaced =
            |other: &&PathBuf| has_extension(other, &[STREAM, META, CHECKPOINT]) && !is_part(other, &path);
        let replaced: io::Result<Vec<SnapshotFile>> =
            removal_order(&self.directory)?.iter().filter(is_replaced).map(|other| retire(other)).collect();
        // Removing gigabytes takes a while, so the lock is released first.
        drop(current);
        replaced.map(drop)
    }

    fn current(&self) -> MutexGuard<'_, Option<(Meta, PathBuf)>> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The paths in a directory.
pub(crate) fn list(directory: &Path) -> io::Result<Vec<PathBuf>> {
    std::fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect()
}

/// The paths in a directory with the metadata files last, so that a crash leaves no stream without its metadata.
fn removal_order(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = list(directory)?;
    paths.sort_by_key(|path| has_extension(path, &[META]));
    Ok(paths)
}

/// An unused name in a directory. Whatever is put there is removed on drop, or at the next start.
pub(super) fn scratch(directory: &Path) -> SnapshotFile {
    let path = directory.join(format!("{:016x}", rand::random::<u64>()));
    SnapshotFile { path: durable_file::unfinished(&path), temporary: true }
}

/// Durably renames a snapshot for removal, so that a half-removed checkpoint is never taken for a whole one.
pub(super) fn retire(path: &Path) -> io::Result<SnapshotFile> {
    let retired = scratch(path.parent().unwrap_or(path));
    durable_file::rename(path, &retired.path)?;
    Ok(retired)
}

fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    path.extension().is_some_and(|found| extensions.iter().any(|extension| found == *extension))
}

/// The path of a snapshot's metadata file; `None` if `snapshot` is not a finished snapshot.
fn description(snapshot: &Path) -> Option<PathBuf> {
    if is_checkpoint(snapshot) {
        return Some(snapshot.join(CHECKPOINT_META));
    }
    has_extension(snapshot, &[STREAM]).then(|| snapshot.with_extension(META))
}

fn is_part(path: &Path, snapshot: &Path) -> bool {
    path == snapshot || description(snapshot).is_some_and(|description| description == path)
}

/// `magic | crc u32 of the rest | postcard`
fn encode_meta(meta: &Meta) -> io::Result<Vec<u8>> {
    let body = postcard::to_vec(meta).map_err(io::Error::other)?;
    let crc = crc32c::crc32c(&body).to_le_bytes();
    Ok([MAGIC.as_slice(), &crc, &body].concat())
}

fn read_meta(path: &Path) -> io::Result<Meta> {
    let bytes = std::fs::read(path)?;
    let damaged = || io::Error::new(io::ErrorKind::InvalidData, "its description is damaged");
    let rest = bytes.strip_prefix(MAGIC.as_slice()).ok_or_else(damaged)?;
    let (crc, body) = rest.split_first_chunk::<4>().ok_or_else(damaged)?;
    if crc32c::crc32c(body) != u32::from_le_bytes(*crc) {
        return Err(damaged());
    }
    postcard::from_bytes(body).map_err(|_| damaged())
}
