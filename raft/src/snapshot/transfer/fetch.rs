//! Transfers a snapshot to a node that asks a sound peer for one. This needs neither a leader nor a majority.
//!
//! The previous release does not serve [`path::SNAPSHOT_FETCH`]. It asks with
//! [`Request::Fetch`](crate::integrity::Request::Fetch), and answers that with the stream alone, from its start.

use std::fs::File;
use std::io::{self, Read};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use adapter::StorageError;
use bytes::Bytes;
use futures_util::TryStreamExt;
use hyper::StatusCode;
use hyper::body::Incoming;
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep, timeout};

use super::protocol::{BUSY, DONE, Head, MAX_HEAD_BYTES, STALLED_AFTER, UNKNOWN_LENGTH};
use super::receive::{Partial, ReceiveError, have, next_chunk, read_head};
use super::send::{PART_BYTES, checkpoint_seal, read_chunks, seal};
use super::spool::Spool;
use crate::applied_metadata::AppliedMetadata;
use crate::host::{self, blocking_io};
use crate::network::body::Outgoing;
use crate::network::pool::{CallError, Connection, Pool, read_body};
use crate::network::{path, wire};
use crate::snapshot::files::{self, Files};
use crate::snapshot::store::{SnapshotStore, verified_mark};
use crate::snapshot::stream;
use crate::types::SnapshotFile;

/// The pause before a peer is asked again, while it creates a snapshot or after an interruption.
const POLL: Duration = Duration::from_millis(200);

/// The number of the variant [`Request::Fetch`](crate::integrity::Request::Fetch).
pub(crate) const FETCH_VARIANT: u32 = 3;

type Error = Box<dyn std::error::Error + Send + Sync>;

/// The snapshot that a node needs.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Wanted {
    /// Its earliest index.
    pub(crate) index: u64,
    /// A majority or an operator has chosen this peer. Otherwise one whose content is disputed refuses.
    pub(crate) is_chosen: bool,
}

/// Fetches and verifies a snapshot from the first peer that has one. The error has the reason of each peer.
pub(crate) async fn from_any(
    peers: &[Arc<Pool>],
    wanted: Wanted,
    files: &Files,
    cluster_id: &[u8],
) -> Result<(AppliedMetadata, SnapshotFile), String> {
    let mut reasons = Vec::new();
    for peer in peers {
        match from_peer(peer, wanted, files, cluster_id.to_vec()).await {
            Ok(fetched) => return Ok(fetched),
            Err(error) => reasons.push(format!("{}: {error}", peer.address())),
        }
    }
    Err(format!("no other member has supplied a snapshot ({})", reasons.join("; ")))
}

/// Resumes an interrupted transfer until it has got no further for [`STALLED_AFTER`].
async fn from_peer(
    peer: &Pool,
    wanted: Wanted,
    files: &Files,
    cluster_id: Vec<u8>,
) -> Result<(AppliedMetadata, SnapshotFile), Error> {
    let (mut partial, mut furthest, mut deadline) = (None, 0, Instant::now());
    let file = loop {
        match download(peer, wanted, files, &mut partial).await {
            Ok(Some(file)) => break file,
            Ok(None) => {}
            Err(error) => {
                let have = partial.as_ref().map_or(0, |partial| partial.spool.have);
                if have > furthest {
                    (furthest, deadline) = (have, Instant::now() + STALLED_AFTER);
                }
                if !is_interruption(&error) || Instant::now() >= deadline {
                    return Err(error);
                }
            }
        }
        sleep(POLL).await;
    };
    host::spawn_blocking(move || Ok((verified_mark(&file.path, &cluster_id)?, file))).await?
}

fn is_interruption(error: &Error) -> bool {
    use ReceiveError::{Connection, Short, Stalled};
    matches!(error.downcast_ref(), Some(Connection(_) | Short { .. } | Stalled))
        || matches!(error.downcast_ref(), Some(CallError::NotSent { .. } | CallError::Lost { .. }))
}

/// Makes one request. Returns the synced snapshot, or `None` while the peer creates one that is recent enough.
async fn download(
    peer: &Pool,
    wanted: Wanted,
    files: &Files,
    partial: &mut Option<Partial>,
) -> Result<Option<SnapshotFile>, Error> {
    let arrived = partial.as_ref().map(|partial| Head { from: partial.spool.have, ..partial.head.clone() });
    let (start, mut body, _connection) =
        match request(peer, path::SNAPSHOT_FETCH, wire::encode(&(wanted, arrived))).await? {
            Some((mut body, connection)) => (read_start(&mut body).await?, body, connection),
            None => {
                let asked = request(peer, path::INTEGRITY, wire::encode(&(FETCH_VARIANT, wanted))).await?;
                let (mut body, connection) = asked.ok_or("it serves no snapshots")?;
                let head = Head { bytes: UNKNOWN_LENGTH, ..Head::default() };
                (next_chunk(&mut body).await?.map(|rest| (head, rest)), body, connection)
            }
        };
    // A part that is not resumed is deleted first, because the disk may not have room for two.
    partial.take_if(|_| start.as_ref().is_none_or(|(head, _)| head.from == 0));
    let Some((head, rest)) = start else { return Ok(None) };
    let have = have(partial, peer.target(), &head);
    if head.from != have {
        return Err(ReceiveError::OtherOffset { have, from: head.from }.into());
    }
    let mut current = match partial.take() {
        Some(resumed) => resumed,
        None => Partial::new(peer.target(), head.clone(), Spool::of_stream(Box::new(files.incoming()?))),
    };
    current.resume();
    if let Err(error) = current.write(head.bytes, rest, &mut body, None).await {
        *partial = Some(current);
        return Err(error.into());
    }
    Ok(Some(*current.spool.finish().await?))
}

/// Returns the body of the response, or `None` if the peer does not serve the path.
async fn request(
    peer: &Pool,
    path: &'static str,
    body: Vec<u8>,
) -> Result<Option<(Incoming, Connection)>, Error> {
    let sent = timeout(STALLED_AFTER, peer.send(path, body.into())).await;
    let (response, connection) = sent.map_err(|_| ReceiveError::Stalled)??;
    match response.status() {
        StatusCode::OK => Ok(Some((response.into_body(), connection))),
        StatusCode::NOT_FOUND => Ok(None),
        _ => {
            let reason = timeout(STALLED_AFTER, read_body(response.into_body(), MAX_HEAD_BYTES)).await??;
            Err(String::from_utf8_lossy(&reason).into())
        }
    }
}

/// Reads a response up to its head. Also returns the content that was read with that.
async fn read_start(body: &mut Incoming) -> Result<Option<(Head, Bytes)>, ReceiveError> {
    while let Some(chunk) = next_chunk(body).await? {
        if let Some(done) = chunk.iter().position(|byte| *byte != BUSY) {
            return read_head(&chunk[done + 1..], body).await.map(Some);
        }
    }
    Ok(None)
}

/// How a peer has asked for a snapshot.
pub(crate) enum Asked {
    /// With the head of what has arrived, if anything has.
    Resumable(Option<Head>),
    /// As the previous release does.
    StreamOnly,
}

/// A snapshot that is open for a peer.
pub(crate) struct Source {
    head: Head,
    stream: Box<dyn Read + Send>,
}

impl Source {
    /// Opens the newest snapshot, if that includes `index`. Blocking.
    pub(crate) fn open(store: &SnapshotStore, index: u64) -> Result<Option<Self>, StorageError> {
        let newest = store.shared.files.newest();
        let newest = newest.filter(|(meta, _)| meta.last_log_id.is_some_and(|last| last.index >= index));
        let Some((meta, SnapshotFile { path, .. })) = &newest else { return Ok(None) };
        let describe = || {
            if files::is_checkpoint(path) {
                return Ok((UNKNOWN_LENGTH, checkpoint_seal(path)));
            }
            let mut file = File::open(path)?;
            let bytes = file.metadata()?.len();
            io::Result::Ok((bytes, seal(&mut file, bytes)?))
        };
        let (bytes, seal) = describe().map_err(StorageError::engine("open a snapshot"))?;
        let head = Head { meta: meta.clone(), bytes, seal, ..Head::default() };
        Ok(Some(Self { head, stream: stream::open(path, &store.shared.cluster_id)? }))
    }

    /// The body of the response. `suspect` is notified afterwards, so that the snapshot is checked: only the receiver
    /// would notice that a file is corrupt.
    pub(crate) fn body(self, asked: Asked, suspect: Arc<Notify>) -> Outgoing {
        let (chunks, source) = mpsc::channel(2);
        crate::spawn(async move {
            if let Err(error) = self.send(asked, &chunks).await {
                tracing::warn!(%error, "cannot read the snapshot that a peer has requested");
            }
            suspect.notify_one();
        });
        Outgoing::Stream { source, length: None }
    }

    /// Ends early if the peer stops reading.
    async fn send(self, asked: Asked, chunks: &mpsc::Sender<Bytes>) -> io::Result<()> {
        let Self { mut head, mut stream } = self;
        let send = |chunk: Bytes| async move { chunks.send_timeout(chunk, STALLED_AFTER).await.is_ok() };
        if let Asked::Resumable(arrived) = asked {
            let offset =
                arrived.filter(|arrived| arrived.has_content_of(&head)).map_or(0, |arrived| arrived.from);
            while head.from < offset {
                let step = (offset - head.from).min(PART_BYTES as u64);
                stream = blocking_io(move || skip(stream, step)).await?;
                head.from += step;
                if !send(Bytes::from_static(&[BUSY])).await {
                    return Ok(());
                }
            }
            if !send([&[DONE][..], &head.prefix()].concat().into()).await {
                return Ok(());
            }
        }
        let mut content = pin!(read_chunks(stream));
        while let Some(chunk) = content.try_next().await?
            && send(chunk).await
        {}
        Ok(())
    }
}

fn skip<R: Read>(mut stream: R, bytes: u64) -> io::Result<R> {
    let skipped = io::copy(&mut stream.by_ref().take(bytes), &mut io::sink())?;
    if skipped == bytes { Ok(stream) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}

#[cfg(test)]
mod tests {
    use adapter::snapshot::{Header, SnapshotWriter};
    use http_body_util::BodyExt;

    use super::*;
    use crate::network::mock;

    const WANTED: Wanted = Wanted { index: 0, is_chosen: false };

    fn snapshot() -> Vec<u8> {
        SnapshotWriter::new(Vec::new(), &Header::default()).unwrap().finish().unwrap().0
    }

    async fn answer(seal: u32, asked: Asked) -> Vec<u8> {
        let head = Head { bytes: snapshot().len() as u64, seal, ..Head::default() };
        let source = Source { head, stream: Box::new(io::Cursor::new(snapshot())) };
        source.body(asked, Arc::default()).collect().await.unwrap().to_bytes().into()
    }

    /// Fetches from a mock peer that does not serve `unknown`, and checks what has arrived.
    async fn fetch_from(unknown: &'static str, serve: impl AsyncFnOnce(mock::Requests)) {
        let (peers, address, requests) = mock::start_without(1, 2, unknown).await;
        let directory = tempfile::tempdir().unwrap();
        let files = Files::open(directory.path().join("snapshots")).unwrap();
        let peers = [peers.at(1, &address)];
        let (fetched, ()) = tokio::join!(from_any(&peers, WANTED, &files, b"c"), serve(requests));
        assert_eq!(std::fs::read(&fetched.unwrap().1.path).unwrap(), snapshot());
        assert_eq!(files::list(&files.directory).unwrap(), Vec::<std::path::PathBuf>::new());
    }

    #[tokio::test]
    async fn an_interrupted_fetch_resumes_only_the_same_snapshot() {
        const MISSING: usize = 5;
        for next_seal in [1, 2] {
            fetch_from(path::INTEGRITY, async |mut requests| {
                let mut whole = answer(1, Asked::Resumable(None)).await;
                whole.truncate(whole.len() - MISSING);
                requests.recv().await.unwrap().1.send(whole).unwrap();
                let (request, respond) = requests.recv().await.unwrap();
                let (_, arrived): (Wanted, Option<Head>) = wire::decode(&request).unwrap();
                assert_eq!(arrived.as_ref().unwrap().from as usize, snapshot().len() - MISSING);
                let rest = answer(next_seal, Asked::Resumable(arrived)).await;
                assert_eq!(rest.ends_with(&snapshot()), next_seal != 1);
                respond.send(rest).unwrap();
            })
            .await;
        }
    }

    #[tokio::test]
    async fn the_previous_release_exchanges_the_stream_alone() {
        assert_eq!(answer(1, Asked::StreamOnly).await, snapshot());
        fetch_from(path::SNAPSHOT_FETCH, async |mut requests| {
            for body in [Vec::new(), snapshot()] {
                let (request, respond) = requests.recv().await.unwrap();
                assert_eq!(request[..], [3, 0, 0]);
                respond.send(body).unwrap();
            }
        })
        .await;
    }
}
