//! Converts a snapshot for a replica, as fast as the replica reads it.
//!
//! The snapshot is that of a backup: the storage writes it to a file without waiting for its reader.

use std::io::{self, BufWriter, Read, Write};
use std::time::Duration;

use adapter::effects::Encoded;
use adapter::export::{self, Plan, Scope, StreamFormat, Target};
use bytes::{Buf, Bytes};
use raft::backup::{Backups, MAX_BACKUP_CHUNK_BYTES, StartedBackup, TakeError};
use tokio::sync::mpsc;
use tokio::task::JoinError;
use tokio_util::task::AbortOnDropHandle;

/// The size of the chunks of the RDB file.
const CHUNK: usize = 128 * 1024;
/// A snapshot that is not read is dropped, so it is read this often while the replica is slow.
const REFRESH: Duration = Duration::from_secs(10);

/// The parts of a transfer, in the order in which they are sent.
pub(crate) enum Part {
    /// The size of the RDB file.
    Size(u64),
    /// The next chunk of the RDB file.
    File(Bytes),
    /// Stream entries and field deadlines that the file could not hold.
    Commands(Encoded),
    /// Nothing follows.
    End(Result<(), Error>),
}

/// Why a transfer failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Snapshot(#[from] TakeError),
    #[error(transparent)]
    Export(#[from] export::Error),
    #[error(transparent)]
    Thread(#[from] JoinError),
}

/// A conversion in the background. Dropping it cancels the conversion and the snapshot.
pub(crate) struct Transfer {
    parts: mpsc::Receiver<Part>,
    _task: AbortOnDropHandle<()>,
}

impl Transfer {
    /// With `is_followed`, commands may follow the file.
    pub(crate) fn start(
        backups: Backups,
        snapshot: StartedBackup,
        (target, scope): (Target, Scope),
        is_followed: bool,
    ) -> Self {
        let (sender, parts) = mpsc::channel(2);
        let task = raft::spawn(async move {
            let source = Source { backups, snapshot };
            let result = source.convert((target, scope), is_followed, &sender).await;
            drop(source);
            // The connection may be gone.
            let _ = sender.send(Part::End(result)).await;
        });
        Self { parts, _task: AbortOnDropHandle::new(task) }
    }

    /// Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<Part> {
        self.parts.recv().await
    }
}

struct Source {
    backups: Backups,
    snapshot: StartedBackup,
}

impl Source {
    async fn convert(
        &self,
        (target, scope): (Target, Scope),
        is_followed: bool,
        parts: &mpsc::Sender<Part>,
    ) -> Result<(), Error> {
        let mut plan = self.pass(move |input| Plan::new(input, target, scope)).await?;
        // A raft-proxy reads both packings.
        let defers_streams =
            is_followed && target != Target::RaftProxy && plan.summary().version_specific_streams > 0;
        plan.check_streams(target.name(), target.stream_format())?;
        let format = plan.needed_stream_format();
        if defers_streams || format > StreamFormat::Redis70 || plan.has_hidden_keys() {
            plan = self.pass(move |input| plan.revise(input, format, defers_streams)).await?;
        }
        let output = Output(parts.clone());
        let write = move |input| {
            output.send(Part::Size(plan.summary().bytes))?;
            plan.write(input, &mut BufWriter::with_capacity(CHUNK, output)).map(|()| plan)
        };
        let mut plan = self.pass(write).await?;
        if defers_streams {
            let output = Output(parts.clone());
            let send = move |commands| output.send(Part::Commands(commands));
            plan = self.pass(move |input| plan.stream_entries(input, send).map(|()| plan)).await?;
        }
        if is_followed && !target.has_field_deadlines() && plan.summary().field_ttls > 0 {
            let output = Output(parts.clone());
            self.pass(move |input| {
                plan.field_deadlines(input, |commands| output.send(Part::Commands(commands)))
            })
            .await?;
        }
        Ok(())
    }

    /// Feeds the whole snapshot to work on a thread that may block.
    async fn pass<T: Send + 'static>(
        &self,
        work: impl FnOnce(Input) -> Result<T, export::Error> + Send + 'static,
    ) -> Result<T, Error> {
        let (sender, chunks) = mpsc::channel(1);
        let mut worker = tokio::task::spawn_blocking(|| work(Input { chunks, chunk: Bytes::new() }));
        let (mut sender, mut offset) = (Some(sender), 0);
        loop {
            let piece = self.backups.read(&self.snapshot.name, offset, MAX_BACKUP_CHUNK_BYTES).await?;
            if piece.length == Some(offset) {
                sender = None;
            }
            tokio::select! {
                result = &mut worker => return Ok(result??),
                Some(permit) = async { sender.as_ref()?.reserve().await.ok() } => {
                    offset += piece.bytes.len() as u64;
                    permit.send(piece.bytes);
                }
                () = tokio::time::sleep(REFRESH) => {}
            }
        }
    }
}

struct Input {
    chunks: mpsc::Receiver<Bytes>,
    chunk: Bytes,
}

impl Read for Input {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() {
            let Some(chunk) = self.chunks.blocking_recv() else { return Ok(0) };
            self.chunk = chunk;
        }
        let count = buffer.len().min(self.chunk.len());
        self.chunk.copy_to_slice(&mut buffer[..count]);
        Ok(count)
    }
}

struct Output(mpsc::Sender<Part>);

impl Output {
    fn send(&self, part: Part) -> io::Result<()> {
        self.0.blocking_send(part).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let bytes = &bytes[..bytes.len().min(CHUNK)];
        self.send(Part::File(Bytes::copy_from_slice(bytes))).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_is_split_only_above_the_chunk_limit() {
        let content = b"1234567".repeat(CHUNK / 7 + 1);
        for length in CHUNK - 1..=CHUNK + 1 {
            let (sender, mut parts) = mpsc::channel(4);
            Output(sender).write_all(&content[..length]).unwrap();
            for chunk in content[..length].chunks(CHUNK) {
                assert!(matches!(parts.try_recv(), Ok(Part::File(bytes)) if bytes == chunk));
            }
            assert!(parts.is_empty());
        }
    }
}
