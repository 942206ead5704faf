//! A snapshot that is a checkpoint of the storage: a directory of hard links to its files.
//!
//! The snapshot stream is generated from it on demand, by a thread that runs a few blocks ahead of the reader, and is
//! never stored. The same checkpoint always gives the same bytes.

use std::fs;
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use adapter::{StorageError, durable_file, open_checkpoint};
use bytes::{Buf, Bytes};

use super::files;
use super::shared::Snapshots;
use crate::applied_metadata::AppliedMetadata;
use crate::types::SnapshotFile;

/// The file in a checkpoint that names its cluster.
const CLUSTER_ID: &str = "cluster.id";
/// The file that names its format, if other nodes can use its files.
const FORMAT: &str = "format";
/// How many writes the generating thread may run ahead of the reader. Each is at most one block of the stream.
const QUEUED_WRITES: usize = 8;

/// The id of the cluster that a checkpoint belongs to.
pub(super) fn cluster_id(checkpoint: &Path) -> io::Result<Vec<u8>> {
    fs::read(checkpoint.join(CLUSTER_ID))
}

/// Durably sets a checkpoint's cluster ID.
pub(crate) fn set_cluster_id(checkpoint: &Path, cluster_id: &[u8]) -> io::Result<()> {
    durable_file::write(&checkpoint.join(CLUSTER_ID), cluster_id)
}

/// The [format](adapter::Adapter::checkpoint_format) of a checkpoint, if it has one.
pub(crate) fn format(checkpoint: &Path) -> Option<String> {
    fs::read_to_string(checkpoint.join(FORMAT)).ok()
}

/// Durably records the cluster and the format in a new checkpoint.
pub(super) fn label(checkpoint: &Path, shared: &Snapshots) -> io::Result<()> {
    if let Some(format) = shared.adapter.checkpoint_format() {
        durable_file::write(&checkpoint.join(FORMAT), format.as_bytes())?;
    }
    set_cluster_id(checkpoint, &shared.cluster_id)
}

/// The snapshot stream of a checkpoint. It stays readable when the checkpoint is replaced. Blocking, as are its reads.
pub(crate) fn stream(checkpoint: &Path) -> io::Result<impl Read + Send + use<>> {
    let links = link(checkpoint)?;
    let (sender, chunks) = sync_channel(QUEUED_WRITES);
    std::thread::Builder::new().name("snapshot".to_owned()).spawn(move || {
        let mut out = Sending(sender);
        if let Err(error) = generate(&links.path, &mut out) {
            // The send fails if the error was caused by the reader being dropped.
            let _ = out.0.send(Err(error));
        }
        // Remove the links before the reader sees the end of the stream.
        drop(links);
    })?;
    Ok(Generated { chunks, current: Bytes::new() })
}

/// Links a checkpoint's files into a temporary directory. A checkpoint is renamed before it is removed, so this
/// either gets all files or fails.
pub(crate) fn link(checkpoint: &Path) -> io::Result<SnapshotFile> {
    let paths = files::list(checkpoint)?;
    let links = files::scratch(checkpoint.parent().unwrap_or(checkpoint));
    fs::create_dir(&links.path)?;
    for path in paths {
        fs::hard_link(&path, links.path.join(path.file_name().unwrap_or_default()))?;
    }
    Ok(links)
}

fn generate(checkpoint: &Path, out: &mut Sending) -> Result<(), StorageError> {
    let cluster_id = cluster_id(checkpoint).map_err(StorageError::engine("open a checkpoint"))?;
    let content = open_checkpoint(checkpoint)?;
    let mark = AppliedMetadata::of(&content.applied().position)
        .map_err(StorageError::engine("open a checkpoint"))?;
    content.write(mark.origin(cluster_id.into()), out).map(drop)
}

struct Sending(SyncSender<Result<Bytes, StorageError>>);

impl Write for Sending {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.send(Ok(Bytes::copy_from_slice(bytes))).map_err(|_| io::ErrorKind::BrokenPipe)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct Generated {
    chunks: Receiver<Result<Bytes, StorageError>>,
    current: Bytes,
}

impl Read for Generated {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.current.is_empty() {
            let Ok(chunk) = self.chunks.recv() else { return Ok(0) };
            self.current = chunk.map_err(io::Error::other)?;
        }
        let count = buffer.len().min(self.current.len());
        self.current.copy_to_slice(&mut buffer[..count]);
        Ok(count)
    }
}
