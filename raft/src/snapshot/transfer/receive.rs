//! Receives snapshots, one at a time. [`crate::snapshot::transfer`] describes the protocol.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use openraft::Snapshot;
use openraft::raft::SnapshotResponse;
use tokio::sync::{Mutex, mpsc};
use tokio::time::{Instant, sleep, timeout};

use super::protocol::{
    BUSY, DONE, Head, KEEP_ALIVE_INTERVAL, MAX_HEAD_BYTES, Offer, STALLED_AFTER, UNKNOWN_LENGTH,
};
use super::spool::Spool;
use crate::error::OtherHistory;
use crate::host::{blocking_io, spawn_blocking};
use crate::network::body::Outgoing;
use crate::network::wire;
use crate::report::alarms::{Alarms, Kind};
use crate::report::logger::RaftLogger;
use crate::snapshot::incoming_files::IncomingFiles;
use crate::snapshot::store::SnapshotStore;
use crate::types::{LogId, NodeId, Raft, SnapshotFile, Vote};

/// A partial snapshot is discarded after this long without progress.
const KEPT_FOR: Duration = Duration::from_secs(600);
/// Health shows a transfer that has lasted this long.
const SHOWN_AFTER: Duration = Duration::from_secs(2);

/// The node that a leader sends its snapshot to.
pub(crate) trait Recipient: Send + Sync + 'static {
    fn raft(&self) -> &Raft;
    /// The current vote, read without a round trip to openraft's core.
    fn vote(&self) -> Vote;
    /// Fails and stops the node if any of the leader's `entries` conflicts with a locally committed entry.
    fn check_history(
        &self,
        leader: Vote,
        entries: &mut dyn Iterator<Item = LogId>,
    ) -> Result<(), OtherHistory>;
    fn alarms(&self) -> &Alarms;
    fn snapshots(&self) -> &SnapshotStore;
    /// Where the files of a checkpoint are received, if the storage can use any.
    fn incoming_files(&self) -> Option<IncomingFiles>;
}

/// Why a snapshot was not received.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReceiveError {
    #[error(transparent)]
    Malformed(#[from] wire::Malformed),
    #[error(transparent)]
    History(#[from] OtherHistory),
    #[error("another snapshot is being received")]
    Busy,
    #[error("the snapshot cannot be written: {0}")]
    File(#[from] std::io::Error),
    #[error("the snapshot ends after {have} of {expected} bytes")]
    Short { have: u64, expected: u64 },
    #[error("{have} bytes of this snapshot were received, but the transfer resumes at {from}")]
    OtherOffset { have: u64, from: u64 },
    #[error("the snapshot transfer has stalled")]
    Stalled,
    #[error("the connection failed: {0}")]
    Connection(#[from] hyper::Error),
}

impl ReceiveError {
    /// Raises an alarm if this node is at fault.
    pub(crate) fn report(&self, node: &dyn Recipient) {
        if matches!(self, Self::File(_)) {
            node.alarms().raise(Kind::CatchUpFailed, self);
        }
    }
}

/// A partially received snapshot.
pub(super) struct Partial {
    sender: NodeId,
    /// The head with which the transfer began.
    pub(super) head: Head,
    pub(super) spool: Spool,
    /// The offset at which the sender last resumed.
    resumed_at: u64,
    began: Instant,
    moved: Instant,
}

/// The current or interrupted snapshot transfer, if any.
#[derive(Default)]
pub(crate) struct Receiving {
    partial: Mutex<Option<Partial>>,
    /// The last snapshot was unusable. Its files may be corrupt, or of another version of the storage.
    needs_stream: Arc<AtomicBool>,
}

impl Receiving {
    /// Returns the number of bytes received of each offered file, or `None` to ask for the stream.
    pub(crate) async fn offered(
        &self,
        sender: NodeId,
        node: &dyn Recipient,
        Offer { head, format, files }: Offer,
    ) -> Result<Option<Vec<u64>>, ReceiveError> {
        let is_wanted = head.vote >= node.vote() && !self.needs_stream.load(Ordering::Acquire);
        let Some(incoming) = node.incoming_files().filter(|incoming| is_wanted && incoming.format == format)
        else {
            return Ok(None);
        };
        let mut partial = self.partial.try_lock().map_err(|_| ReceiveError::Busy)?;
        *partial = None;
        let (spool, arrived) = blocking_io(move || {
            let arrived = incoming.accept(sender, &files)?;
            Ok((Spool::of_files(incoming, &files, &arrived), arrived))
        })
        .await?;
        partial.insert(Partial::new(sender, head, spool)).resume();
        Ok(Some(arrived))
    }

    /// Returns the number of bytes received of the snapshot that `request` describes.
    pub(crate) fn offset(&self, sender: NodeId, request: &[u8]) -> Result<Outgoing, ReceiveError> {
        let head: Head = wire::decode(request)?;
        let mut partial = self.partial.try_lock().map_err(|_| ReceiveError::Busy)?;
        let from = have(&partial, sender, &head);
        if let Some(partial) = partial.as_mut().filter(|_| from > 0) {
            partial.resume();
        }
        Ok(wire::encode(&from).into())
    }

    /// Writes the snapshot in a request body to disk and starts installing it. Returns the response body, which ends
    /// with the installation, and whether this node still accepts the sender as leader.
    pub(crate) async fn receive(
        &self,
        sender: NodeId,
        node: Arc<dyn Recipient>,
        mut body: Incoming,
    ) -> Result<(Outgoing, bool), ReceiveError> {
        let current = node.vote();
        let mut partial = self.partial.try_lock().map_err(|_| ReceiveError::Busy)?;
        let (head, rest) = read_head(&[], &mut body).await?;
        if head.vote < current {
            return Ok((finished(&SnapshotResponse::new(current)), false));
        }
        if head.meta.last_log_id.is_some_and(|last| last.leader_id > head.vote.leader_id) {
            return Err(wire::Malformed("a snapshot that is newer than its vote".to_owned()).into());
        }
        node.check_history(head.vote, &mut head.meta.last_log_id.into_iter())?;
        let have = have(&partial, sender, &head);
        let is_offered =
            partial.as_ref().is_some_and(|known| known.is_of(sender, &head) && known.spool.has_files());
        let is_new = head.from == 0 && !is_offered;
        if !is_new && head.from != have {
            return Err(ReceiveError::OtherOffset { have, from: head.from });
        }
        if is_new {
            // Delete any earlier partial snapshot first, because the disk may not have room for both.
            *partial = None;
            discard_files(&*node).await;
            *partial =
                Some(Partial::new(sender, head.clone(), Spool::of_stream(node.snapshots().incoming()?)));
        }
        if let Some(partial) = partial.as_mut() {
            partial.write(head.bytes, rest, &mut body, Some(node.alarms())).await?;
        }
        if head.bytes == UNKNOWN_LENGTH {
            let current = node.vote();
            return Ok((finished(&SnapshotResponse::new(current)), head.vote >= current));
        }
        let Some(Partial { spool, resumed_at, .. }) = partial.take() else { return Err(ReceiveError::Busy) };
        let file = spool.finish().await?;
        metrics::counter!("raft_proxy_snapshot_received_total").increment(1);
        metrics::counter!("raft_proxy_snapshot_received_bytes_total").increment(head.bytes - resumed_at);
        RaftLogger::of(node.raft()).snapshot_received(head.meta.last_log_id, head.bytes);
        // A new leader may have been elected during the transfer.
        let is_led = head.vote >= node.vote();
        Ok((install(node, head, file, Arc::clone(&self.needs_stream)), is_led))
    }

    /// Periodically discards an abandoned partial snapshot. Never returns.
    pub(crate) async fn forget<'n>(
        &self,
        node: impl Fn() -> Option<&'n dyn Recipient>,
    ) -> std::convert::Infallible {
        // An earlier process may have left files.
        sleep(KEPT_FOR).await;
        loop {
            if let Some(node) = node()
                && let Ok(mut partial) = self.partial.try_lock()
                && partial.as_ref().is_none_or(|partial| partial.moved.elapsed() > KEPT_FOR)
            {
                *partial = None;
                discard_files(node).await;
            }
            sleep(KEPT_FOR / 10).await;
        }
    }
}

pub(super) fn have(partial: &Option<Partial>, sender: NodeId, head: &Head) -> u64 {
    partial.as_ref().filter(|partial| partial.is_of(sender, head)).map_or(0, |partial| partial.spool.have)
}

/// Removes the files that have arrived of a checkpoint.
async fn discard_files(node: &dyn Recipient) {
    if let Some(incoming) = node.incoming_files() {
        drop(spawn_blocking(move || incoming.discard()).await);
    }
}

impl Partial {
    pub(super) fn new(sender: NodeId, head: Head, spool: Spool) -> Self {
        Self { sender, head, spool, resumed_at: 0, began: Instant::now(), moved: Instant::now() }
    }

    /// Only the same content from the same sender is resumed.
    fn is_of(&self, sender: NodeId, head: &Head) -> bool {
        self.sender == sender && self.head.has_content_of(head)
    }

    pub(super) fn resume(&mut self) {
        (self.resumed_at, self.moved) = (self.spool.have, Instant::now());
        if self.resumed_at > 0 {
            let snapshot = &self.head.meta.snapshot_id;
            tracing::info!(%snapshot, from = self.resumed_at, "resuming a snapshot transfer");
        }
    }

    /// Writes a body that belongs to a stream of `expected` bytes. The written data is kept if the transfer
    /// fails or is cancelled. `alarms` show the progress.
    pub(super) async fn write(
        &mut self,
        expected: u64,
        rest: Bytes,
        body: &mut Incoming,
        alarms: Option<&Alarms>,
    ) -> Result<(), ReceiveError> {
        let mut next = Some(rest);
        while let Some(data) = next {
            let have = self.spool.have + data.len() as u64;
            if have > expected {
                return Err(wire::Malformed("a snapshot longer than its header declares".to_owned()).into());
            }
            self.spool.write(data).await?;
            self.moved = Instant::now();
            if let Some(alarms) = alarms.filter(|_| self.began.elapsed() >= SHOWN_AFTER) {
                let total = if expected == UNKNOWN_LENGTH {
                    String::new()
                } else {
                    format!(" of {}", expected >> 20)
                };
                alarms.show_progress(format_args!("{}{total} MiB of a snapshot have arrived", have >> 20));
            }
            next = next_chunk(body).await?;
        }
        if expected == UNKNOWN_LENGTH {
            return Ok(());
        }
        if self.spool.have != expected {
            return Err(ReceiveError::Short { have: self.spool.have, expected });
        }
        Ok(())
    }
}

/// Stores and installs the snapshot in a task. The returned body carries keep-alive bytes until that finishes.
fn install(
    node: Arc<dyn Recipient>,
    head: Head,
    file: Box<SnapshotFile>,
    has_failed: Arc<AtomicBool>,
) -> Outgoing {
    let (signs, source) = mpsc::channel(1);
    crate::spawn(async move {
        let install = async {
            let snapshot = node.snapshots().keep(file).await.map_err(|error| error.to_string())?;
            let snapshot = Snapshot { meta: head.meta, snapshot };
            let installed = node.raft().install_full_snapshot(head.vote, snapshot).await;
            installed.map_err(|error| error.to_string())
        };
        tokio::pin!(install);
        let installed = loop {
            match timeout(KEEP_ALIVE_INTERVAL, &mut install).await {
                Ok(installed) => break installed,
                Err(_) => {
                    node.alarms().show_progress(format_args!(
                        "a snapshot of {} MiB is being installed",
                        head.bytes >> 20
                    ));
                    // The installation continues even if the sender has disconnected.
                    drop(signs.try_send(Bytes::from_static(&[BUSY])));
                }
            }
        };
        node.alarms().clear(Kind::CatchingUp);
        has_failed.store(installed.is_err(), Ordering::Release);
        match installed {
            Ok(response) => {
                node.alarms().clear(Kind::CatchUpFailed);
                drop(signs.send(done(&response)).await);
            }
            Err(error) => {
                tracing::error!(error, "a snapshot could not be installed");
                node.alarms().raise(Kind::CatchUpFailed, error);
            }
        }
    });
    Outgoing::Stream { source, length: None }
}

fn done(response: &SnapshotResponse<NodeId>) -> Bytes {
    let mut answer = vec![DONE];
    answer.extend(wire::encode(response));
    Bytes::from(answer)
}

fn finished(response: &SnapshotResponse<NodeId>) -> Outgoing {
    done(response).into()
}

pub(super) async fn next_chunk(body: &mut Incoming) -> Result<Option<Bytes>, ReceiveError> {
    loop {
        match timeout(STALLED_AFTER, body.frame()).await.map_err(|_| ReceiveError::Stalled)? {
            None => return Ok(None),
            Some(frame) => {
                if let Ok(data) = frame?.into_data() {
                    return Ok(Some(data));
                }
            }
        }
    }
}

/// Reads the rest of the header that begins with `start`, and also returns any file data that was read with it.
pub(super) async fn read_head(start: &[u8], body: &mut Incoming) -> Result<(Head, Bytes), ReceiveError> {
    let mut start = BytesMut::from(start);
    loop {
        if let Some(length) = start.first_chunk::<4>() {
            let length = u32::from_le_bytes(*length) as usize;
            if length > MAX_HEAD_BYTES {
                return Err(wire::Malformed(format!("a snapshot header of {length} bytes")).into());
            }
            if start.len() >= 4 + length {
                let head = wire::decode(&start[4..4 + length])?;
                start.advance(4 + length);
                return Ok((head, start.freeze()));
            }
        }
        match next_chunk(body).await? {
            Some(data) => start.extend_from_slice(&data),
            None => return Err(wire::Malformed("a snapshot without a header".to_owned()).into()),
        }
    }
}
