//! Fetches a snapshot from a sound peer. This needs neither a leader nor a majority.
//!
//! The answer is a snapshot stream, or empty while the peer creates a snapshot that is recent enough.

use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use adapter::durable_file::LargeFile;
use http_body_util::BodyExt;
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, mpsc};
use tokio::time::{sleep, timeout};

use super::protocol::{CHUNK_BYTES, MAX_HEAD_BYTES, STALLED_AFTER};
use crate::applied_metadata::AppliedMetadata;
use crate::host::{self, blocking_io};
use crate::network::body::Outgoing;
use crate::network::pool::{Pool, read_body};
use crate::network::{path, wire};
use crate::snapshot::files::Files;
use crate::snapshot::reserve::{Reserve, ReserveCheckingWriter};
use crate::snapshot::store::verified_mark;
use crate::types::SnapshotFile;

/// The pause before a peer that creates a snapshot is asked again.
const POLL: Duration = Duration::from_millis(200);

/// The variant of [`Request::Fetch`](crate::integrity::Request::Fetch).
const FETCH: u32 = 3;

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

async fn from_peer(
    peer: &Pool,
    wanted: Wanted,
    files: &Files,
    cluster_id: Vec<u8>,
) -> Result<(AppliedMetadata, SnapshotFile), Error> {
    let file = files.incoming()?;
    while download(peer, wanted, &file).await? == 0 {
        sleep(POLL).await;
    }
    host::spawn_blocking(move || Ok((verified_mark(&file.path, &cluster_id)?, file))).await?
}

/// Writes the peer's answer to a file, durably. Returns its length.
async fn download(peer: &Pool, wanted: Wanted, file: &SnapshotFile) -> Result<u64, Error> {
    let request = peer.send(path::INTEGRITY, wire::encode(&(FETCH, wanted)).into());
    let (response, _connection) = timeout(STALLED_AFTER, request).await??;
    let (status, mut body) = (response.status(), response.into_body());
    if !status.is_success() {
        let reason = timeout(STALLED_AFTER, read_body(body, MAX_HEAD_BYTES)).await??;
        return Err(String::from_utf8_lossy(&reason).into());
    }
    let path = file.path.clone();
    let mut out =
        blocking_io(move || Ok(ReserveCheckingWriter(LargeFile::create(&path)?, Reserve::beside(&path))))
            .await?;
    while let Some(frame) = timeout(STALLED_AFTER, body.frame()).await? {
        if let Ok(data) = frame?.into_data() {
            out = blocking_io(move || out.write_all(&data).map(|()| out)).await?;
        }
    }
    Ok(blocking_io(move || out.0.finish()).await?)
}

/// A snapshot stream as the body of an answer. `suspect` is notified afterwards, so that the snapshot is checked: only
/// the receiver would notice that a file is corrupt.
pub(crate) fn body(mut stream: Box<dyn Read + Send>, suspect: Arc<Notify>) -> Outgoing {
    let (chunks, source) = mpsc::channel(2);
    let send = async move {
        loop {
            let mut chunk = Vec::with_capacity(CHUNK_BYTES);
            let read = move || {
                stream.by_ref().take(CHUNK_BYTES as u64).read_to_end(&mut chunk).map(|_| (stream, chunk))
            };
            (stream, chunk) = blocking_io(read).await?;
            if chunk.is_empty() || chunks.send_timeout(chunk.into(), STALLED_AFTER).await.is_err() {
                return io::Result::Ok(());
            }
        }
    };
    crate::spawn(async move {
        if let Err(error) = send.await {
            tracing::warn!(%error, "cannot read the snapshot that a peer has requested");
        }
        suspect.notify_one();
    });
    Outgoing::Stream { source, length: None }
}
