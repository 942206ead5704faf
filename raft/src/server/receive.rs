//! Receives snapshots, one at a time. [`crate::network::snapshot`] describes the protocol.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::time::Duration;

use adapter::durable_file::WriteBack;
use bytes::{Buf, Bytes, BytesMut};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use openraft::Snapshot;
use openraft::raft::SnapshotResponse;
use tokio::sync::{Mutex, mpsc};
use tokio::time::{Instant, sleep, timeout};

use super::inbound::{Inbound, OtherHistory};
use crate::health::alarms::{Alarms, Kind};
use crate::host::blocking_io;
use crate::network::body::Outgoing;
use crate::network::snapshot::protocol::{
    BUSY, DONE, Head, KEEP_ALIVE_INTERVAL, MAX_HEAD_BYTES, STALLED_AFTER, UNKNOWN_LENGTH,
};
use crate::network::wire;
use crate::report::logger::RaftLogger;
use crate::state_machine::reserve::Reserve;
use crate::types::{LogId, NodeId, SnapshotFile};

/// A partial snapshot is discarded after this long without progress.
const KEPT_FOR: Duration = Duration::from_secs(600);
/// Health shows a transfer that has lasted this long.
const SHOWN_AFTER: Duration = Duration::from_secs(2);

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

/// Identifies a transfer, so that only the same file from the same sender is resumed.
#[derive(PartialEq)]
struct Identity {
    sender: NodeId,
    last_log_id: Option<LogId>,
    snapshot_id: String,
    seal: u32,
}

impl Identity {
    fn of(sender: NodeId, head: &Head) -> Self {
        Self {
            sender,
            last_log_id: head.meta.last_log_id,
            snapshot_id: head.meta.snapshot_id.clone(),
            seal: head.seal,
        }
    }
}

/// A partially received snapshot.
struct Partial {
    identity: Identity,
    file: Box<SnapshotFile>,
    /// Bytes that are in the file.
    have: u64,
    /// The offset at which the sender last resumed.
    resumed_at: u64,
    began: Instant,
    moved: Instant,
}

/// The current or interrupted snapshot transfer, if any.
#[derive(Default)]
pub(crate) struct Receiving(Mutex<Option<Partial>>);

impl Receiving {
    /// Returns the number of bytes received of the snapshot that `request` describes.
    pub(crate) fn offset(&self, sender: NodeId, request: &[u8]) -> Result<Outgoing, ReceiveError> {
        let head: Head = wire::decode(request)?;
        let mut partial = self.0.try_lock().map_err(|_| ReceiveError::Busy)?;
        let from = have(&partial, &Identity::of(sender, &head));
        if let Some(partial) = partial.as_mut().filter(|_| from > 0) {
            (partial.resumed_at, partial.moved) = (from, Instant::now());
            tracing::info!(snapshot = %head.meta.snapshot_id, from, "resuming a snapshot transfer");
        }
        Ok(wire::encode(&from).into())
    }

    /// Writes the snapshot in a request body to a file and starts installing it. Returns the response body, which ends
    /// with the installation, and whether this node still accepts the sender as leader.
    pub(crate) async fn receive(
        &self,
        sender: NodeId,
        node: &Arc<dyn Inbound>,
        mut body: Incoming,
    ) -> Result<(Outgoing, bool), ReceiveError> {
        let current = node.vote();
        let mut partial = self.0.try_lock().map_err(|_| ReceiveError::Busy)?;
        let (head, rest) = read_head(&mut body).await?;
        if head.vote < current {
            return Ok((finished(&SnapshotResponse::new(current)), false));
        }
        if head.meta.last_log_id.is_some_and(|last| last.leader_id > head.vote.leader_id) {
            return Err(wire::Malformed("a snapshot that is newer than its vote".to_owned()).into());
        }
        node.check_history(head.vote, &mut head.meta.last_log_id.into_iter())?;
        let identity = Identity::of(sender, &head);
        let have = have(&partial, &identity);
        if head.from != 0 && head.from != have {
            return Err(ReceiveError::OtherOffset { have, from: head.from });
        }
        if head.from == 0 {
            // Delete any earlier partial snapshot first, because the disk may not have room for both.
            *partial = None;
            let file = node.incoming_snapshot()?;
            *partial = Some(Partial {
                identity,
                file,
                have: 0,
                resumed_at: 0,
                began: Instant::now(),
                moved: Instant::now(),
            });
        }
        if let Some(partial) = partial.as_mut() {
            partial.write(head.bytes, rest, &mut body, node.alarms()).await?;
        }
        if head.bytes == UNKNOWN_LENGTH {
            let current = node.vote();
            return Ok((finished(&SnapshotResponse::new(current)), head.vote >= current));
        }
        let Some(Partial { file, resumed_at, .. }) = partial.take() else { return Err(ReceiveError::Busy) };
        metrics::counter!("raft_proxy_snapshot_received_total").increment(1);
        metrics::counter!("raft_proxy_snapshot_received_bytes_total").increment(head.bytes - resumed_at);
        RaftLogger::of(node.raft()).snapshot_received(head.meta.last_log_id, head.bytes);
        // A new leader may have been elected during the transfer.
        let is_led = head.vote >= node.vote();
        Ok((install(Arc::clone(node), head, file), is_led))
    }

    /// Periodically discards an abandoned partial snapshot. Never returns.
    pub(crate) async fn forget(&self) -> std::convert::Infallible {
        loop {
            sleep(KEPT_FOR / 10).await;
            if let Ok(mut partial) = self.0.try_lock()
                && partial.as_ref().is_some_and(|partial| partial.moved.elapsed() > KEPT_FOR)
            {
                *partial = None;
            }
        }
    }
}

fn have(partial: &Option<Partial>, identity: &Identity) -> u64 {
    partial.as_ref().filter(|partial| partial.identity == *identity).map_or(0, |partial| partial.have)
}

impl Partial {
    /// Writes a request body that belongs to a stream of `expected` bytes. The written data is kept if the transfer
    /// fails or is cancelled.
    async fn write(
        &mut self,
        expected: u64,
        rest: Bytes,
        body: &mut Incoming,
        alarms: &Alarms,
    ) -> Result<(), ReceiveError> {
        let path = self.file.path.clone();
        let mut file = blocking_io(move || File::options().write(true).open(path)).await?;
        let (mut next, mut write_back) = (Some(rest), WriteBack::behind(self.have));
        let mut reserve = Reserve::beside(&self.file.path);
        while let Some(data) = next {
            let have = self.have + data.len() as u64;
            if have > expected {
                return Err(wire::Malformed("a snapshot longer than its header declares".to_owned()).into());
            }
            reserve.admit(data.len())?;
            // A write in flight when its transfer was interrupted may have gone past `have`. It wrote the same bytes as
            // this one.
            let offset = self.have;
            file = blocking_io(move || file.write_all_at(&data, offset).map(|()| file)).await?;
            write_back.reached(&file, have);
            (self.have, self.moved) = (have, Instant::now());
            if self.began.elapsed() >= SHOWN_AFTER {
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
        if self.have != expected {
            return Err(ReceiveError::Short { have: self.have, expected });
        }
        blocking_io(move || file.sync_all()).await?;
        Ok(())
    }
}

/// Stores and installs the snapshot in a task. The returned body carries keep-alive bytes until that finishes.
fn install(node: Arc<dyn Inbound>, head: Head, file: Box<SnapshotFile>) -> Outgoing {
    let (signs, source) = mpsc::channel(1);
    crate::spawn(async move {
        let install = async {
            let snapshot = node.keep_snapshot(file).await.map_err(|error| error.to_string())?;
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

async fn next_chunk(body: &mut Incoming) -> Result<Option<Bytes>, ReceiveError> {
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

/// Reads the header, and also returns any file data that was read with it.
async fn read_head(body: &mut Incoming) -> Result<(Head, Bytes), ReceiveError> {
    let mut start = BytesMut::new();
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
