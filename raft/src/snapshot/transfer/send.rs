//! The sending side of a snapshot transfer.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures_util::{Stream, StreamExt, TryStreamExt, stream};
use http_body_util::BodyExt;
use hyper::StatusCode;
use hyper::body::Incoming;
use openraft::Snapshot;
use openraft::raft::SnapshotResponse;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

use super::protocol::{
    BUSY, CHUNK_BYTES, DONE, Head, MAX_HEAD_BYTES, Offer, OfferedFile, STALLED_AFTER, UNKNOWN_LENGTH,
};
use crate::TypeConfig;
use crate::host::{blocking_io, spawn_blocking};
use crate::network::body::Outgoing;
use crate::network::pool::{CallError, Pool};
use crate::network::{path, wire};
use crate::snapshot::{checkpoints, files};
use crate::types::{NodeId, SnapshotFile, Vote};

/// The timeout of the request for the resume offset.
const OFFSET_TIMEOUT: Duration = Duration::from_secs(5);
/// Bytes at either end of a file that its seal covers.
const SEALED_END: u64 = 64 * 1024;
/// Bytes of a generated stream in one request. One part is sent while the next is generated.
pub(crate) const PART_BYTES: usize = 8 * 1024 * 1024;

/// The time at which a transfer last made progress.
#[derive(Clone)]
struct Progress(Arc<Mutex<Instant>>);

impl Progress {
    fn new() -> Self {
        Self(Arc::new(Mutex::new(Instant::now())))
    }

    fn note(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
    }

    /// Returns once there has been no progress for [`STALLED_AFTER`].
    async fn stalled(&self) {
        loop {
            let until = *self.0.lock().unwrap_or_else(PoisonError::into_inner) + STALLED_AFTER;
            if until <= Instant::now() {
                return;
            }
            sleep_until(until).await;
        }
    }
}

/// Sends a snapshot and waits until the peer has installed it.
pub(crate) async fn send(
    pool: &Pool,
    vote: Vote,
    snapshot: Snapshot<TypeConfig>,
) -> Result<SnapshotResponse<NodeId>, CallError> {
    let path = &snapshot.snapshot.path;
    let head = Head { vote, meta: snapshot.meta.clone(), bytes: UNKNOWN_LENGTH, seal: 0, from: 0 };
    if !files::is_checkpoint(path) {
        return send_file(pool, head, path).await;
    }
    // Detects an unreachable peer before thousands of files are linked.
    let head = Head { seal: checkpoint_seal(path), ..head };
    let arrived = ask_offset(pool, &head).await?;
    match send_files(pool, head.clone(), path).await? {
        Some(answer) => Ok(answer),
        None => send_checkpoint(pool, head, path, arrived).await,
    }
}

/// Sends the files of a checkpoint. Returns `None` if the peer needs the stream instead.
async fn send_files(
    pool: &Pool,
    head: Head,
    path: &Path,
) -> Result<Option<SnapshotResponse<NodeId>>, CallError> {
    let path = path.to_owned();
    let offered = blocking_io(move || offer(head, &path)).await.map_err(|error| pool.lost(error))?;
    let Some((offer, links)) = offered else { return Ok(None) };
    let answer = pool.call(path::SNAPSHOT_FILES, wire::encode(&offer), Instant::now() + STALLED_AFTER).await;
    let arrived: Option<Vec<u64>> = match answer {
        // The list of files is too long for one request.
        Err(CallError::Refused { status: StatusCode::PAYLOAD_TOO_LARGE, .. }) => None,
        answer => wire::decode(&answer?).map_err(|error| pool.lost(error))?,
    };
    let (Some(arrived), Offer { mut head, files, .. }) = (arrived, offer) else { return Ok(None) };
    if arrived.len() != files.len() || files.iter().zip(&arrived).any(|(file, have)| *have > file.bytes) {
        return Err(pool.lost("the peer reports more bytes than the snapshot has"));
    }
    head.from = arrived.iter().sum();
    let paths = Vec::from_iter(files.iter().map(|file| links.path.join(&file.name)).zip(arrived));
    let open = |(path, offset)| blocking_io(move || read_file(File::open(path)?, offset));
    let answer =
        request(pool, &head, stream::iter(paths).then(open).try_flatten(), head.bytes - head.from).await;
    // These may be the last links to gigabytes.
    drop(spawn_blocking(move || drop(links)).await);
    answer.inspect(|_| count_sent(head.bytes - head.from)).map(Some)
}

/// Describes the files of a checkpoint that has a format, and keeps them while it is replaced. Blocking.
fn offer(head: Head, checkpoint: &Path) -> io::Result<Option<(Offer, SnapshotFile)>> {
    let links = checkpoints::link(checkpoint)?;
    let Some(format) = checkpoints::format(&links.path) else { return Ok(None) };
    let mut files = Vec::new();
    for entry in std::fs::read_dir(&links.path)? {
        let entry = entry?;
        let (name, found) = (entry.file_name().to_string_lossy().into_owned(), entry.metadata()?);
        let modified = found.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
        files.push(OfferedFile { name, bytes: found.len(), modified });
    }
    // Old files are the most likely to be in the next checkpoint too.
    files.sort_by_key(|file| file.modified);
    let head = Head { bytes: files.iter().map(|file| file.bytes).sum(), seal: rand::random(), ..head };
    Ok(Some((Offer { head, format, files }, links)))
}

async fn send_file(pool: &Pool, mut head: Head, path: &Path) -> Result<SnapshotResponse<NodeId>, CallError> {
    let lost = |error: io::Error| pool.lost(error);
    let path = path.to_owned();
    let opened = blocking_io(move || {
        let mut file = File::open(path)?;
        let bytes = file.metadata()?.len();
        Ok((bytes, seal(&mut file, bytes)?, file))
    });
    let file;
    (head.bytes, head.seal, file) = opened.await.map_err(lost)?;
    head.from = ask_offset(pool, &head).await?;
    let answer =
        request(pool, &head, read_file(file, head.from).map_err(lost)?, head.bytes - head.from).await?;
    count_sent(head.bytes - head.from);
    Ok(answer)
}

/// The content of a file from `offset` on.
fn read_file(mut file: File, offset: u64) -> io::Result<impl Stream<Item = io::Result<Bytes>>> {
    file.seek(SeekFrom::Start(offset))?;
    Ok(read_chunks(file))
}

pub(super) fn read_chunks(reader: impl Read + Send + 'static) -> impl Stream<Item = io::Result<Bytes>> {
    stream::try_unfold(reader, |mut reader| {
        blocking_io(move || {
            let mut chunk = Vec::with_capacity(CHUNK_BYTES);
            let read = reader.by_ref().take(CHUNK_BYTES as u64).read_to_end(&mut chunk)?;
            Ok((read > 0).then(|| (chunk.into(), reader)))
        })
    })
}

async fn send_checkpoint(
    pool: &Pool,
    mut head: Head,
    path: &Path,
    arrived: u64,
) -> Result<SnapshotResponse<NodeId>, CallError> {
    let lost = |error: io::Error| pool.lost(error);
    let path = path.to_owned();
    let opened = spawn_blocking(move || checkpoints::stream(&path)).await;
    let mut next = read_part(opened.map_err(io::Error::from).flatten().map_err(lost)?);
    let mut end = 0;
    loop {
        let (stream, part) = next.await.map_err(io::Error::from).flatten().map_err(lost)?;
        next = read_part(stream);
        head.from = arrived.max(end);
        end += part.len() as u64;
        let is_last = part.len() < PART_BYTES;
        if end <= arrived && !is_last {
            continue;
        }
        let length = end
            .checked_sub(head.from)
            .ok_or_else(|| pool.lost("the peer reports more bytes than the snapshot has"))?;
        if is_last {
            head.bytes = end;
        }
        let unsent = &part[part.len() - length as usize..];
        let answer = request(pool, &head, copy_chunks(unsent), length).await?;
        if is_last {
            count_sent(end - arrived);
        }
        if is_last || answer.vote > head.vote {
            return Ok(answer);
        }
    }
}

fn copy_chunks(bytes: &[u8]) -> impl Stream<Item = io::Result<Bytes>> + Send {
    stream::iter(bytes.chunks(CHUNK_BYTES).map(|chunk| Ok(Bytes::copy_from_slice(chunk))))
}

/// Reads the next part of a stream in the background. Only the last part is shorter than [`PART_BYTES`].
fn read_part<R: Read + Send + 'static>(mut stream: R) -> JoinHandle<io::Result<(R, Vec<u8>)>> {
    spawn_blocking(move || {
        let mut part = Vec::with_capacity(PART_BYTES);
        stream.by_ref().take(PART_BYTES as u64).read_to_end(&mut part)?;
        Ok((stream, part))
    })
}

fn count_sent(bytes: u64) {
    metrics::counter!("raft_proxy_snapshot_sent_total").increment(1);
    metrics::counter!("raft_proxy_snapshot_sent_bytes_total").increment(bytes);
}

/// Sends one request with the `length` bytes of `content`, and aborts it if it stalls.
async fn request(
    pool: &Pool,
    head: &Head,
    content: impl Stream<Item = io::Result<Bytes>>,
    length: u64,
) -> Result<SnapshotResponse<NodeId>, CallError> {
    let progress = Progress::new();
    tokio::select! {
        answer = exchange(pool, head, content, length, &progress) => answer,
        () = progress.stalled() => Err(pool.lost("the snapshot transfer has stalled")),
    }
}

async fn exchange(
    pool: &Pool,
    head: &Head,
    content: impl Stream<Item = io::Result<Bytes>>,
    length: u64,
    progress: &Progress,
) -> Result<SnapshotResponse<NodeId>, CallError> {
    let lost = |error: io::Error| pool.lost(error);
    let first = head.prefix();
    let length = first.len() as u64 + length;

    let (chunks, source) = mpsc::channel(2);
    let body = Outgoing::Stream { source, length: Some(length) };
    let call = pool.send(path::SNAPSHOT, body);
    tokio::pin!(call);
    let pump = pump(content, first.into(), chunks, progress);
    tokio::pin!(pump);
    let mut pumping = true;
    let (response, connection) = loop {
        tokio::select! {
            response = &mut call => break response?,
            pumped = &mut pump, if pumping => {
                pumped.map_err(lost)?;
                pumping = false;
            }
        }
    };
    let status = response.status();
    let answer = read_answer(response.into_body(), progress).await.map_err(|error| pool.lost(error))?;
    let answer = pool.judge(status, answer)?;
    let answer: SnapshotResponse<NodeId> = wire::decode(&answer).map_err(|error| pool.lost(error))?;
    if head.bytes == UNKNOWN_LENGTH && answer.vote <= head.vote {
        // The peer has read the whole request, and another one follows.
        pool.give_back(connection);
    }
    Ok(answer)
}

/// Asks the receiver how many bytes of this snapshot it already has.
async fn ask_offset(pool: &Pool, head: &Head) -> Result<u64, CallError> {
    let answer =
        pool.call(path::SNAPSHOT_OFFSET, wire::encode(head), Instant::now() + OFFSET_TIMEOUT).await?;
    let have: u64 = wire::decode(&answer).map_err(|error| pool.lost(error))?;
    Ok(if have <= head.bytes { have } else { 0 })
}

/// The seal of a checkpoint, whose name is never reused.
pub(super) fn checkpoint_seal(path: &Path) -> u32 {
    crc32c::crc32c(path.as_os_str().as_encoded_bytes())
}

/// The checksum of the two ends of a file.
pub(super) fn seal(file: &mut File, bytes: u64) -> io::Result<u32> {
    let mut end = Vec::new();
    (&mut *file).take(SEALED_END).read_to_end(&mut end)?;
    let first = crc32c::crc32c(&end);
    file.seek(SeekFrom::Start(bytes.saturating_sub(SEALED_END)))?;
    end.clear();
    (&mut *file).take(SEALED_END).read_to_end(&mut end)?;
    Ok(crc32c::crc32c_append(first, &end))
}

/// Moves the content into the request's body. Ends early if the receiver no longer wants it.
async fn pump(
    content: impl Stream<Item = io::Result<Bytes>>,
    first: Bytes,
    chunks: mpsc::Sender<Bytes>,
    progress: &Progress,
) -> io::Result<()> {
    let (mut content, mut next) = (pin!(content), Some(first));
    while let Some(chunk) = next
        && chunks.send(chunk).await.is_ok()
    {
        progress.note();
        next = content.try_next().await?;
    }
    Ok(())
}

async fn read_answer(mut body: Incoming, progress: &Progress) -> Result<Bytes, hyper::Error> {
    let mut answer = BytesMut::new();
    while let Some(frame) = body.frame().await {
        progress.note();
        let Ok(data) = frame?.into_data() else { continue };
        let signs = if answer.is_empty() { data.iter().take_while(|byte| **byte == BUSY).count() } else { 0 };
        if answer.len() + data.len() <= MAX_HEAD_BYTES {
            answer.put_slice(&data[signs..]);
        }
    }
    if answer.first() == Some(&DONE) {
        answer.advance(1);
    }
    Ok(answer.freeze())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt;

    use super::*;

    #[tokio::test]
    async fn files_around_the_seal_and_chunk_limits_are_covered_to_their_last_byte() {
        for size in [SEALED_END as usize, CHUNK_BYTES].into_iter().flat_map(|limit| limit - 1..=limit + 1) {
            let (mut file, mut content) = (tempfile::tempfile().unwrap(), vec![7; size]);
            let seals = [1, 2].map(|last| {
                content[size - 1] = last;
                file.write_all_at(&content, 0).unwrap();
                file.rewind().unwrap();
                seal(&mut file, size as u64).unwrap()
            });
            assert_ne!(seals[0], seals[1]);
            let chunks: Vec<Bytes> = read_file(file, 0).unwrap().try_collect().await.unwrap();
            assert!(chunks.len() == size.div_ceil(CHUNK_BYTES) && chunks.concat() == content, "{size} bytes");
        }
    }
}
