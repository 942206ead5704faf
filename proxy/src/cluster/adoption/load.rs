//! Commits the chunks of one attempt as numbered loads.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use adapter::command::adoption::{self, Op};
use adapter::{ImportError, Loader};
use async_trait::async_trait;
use raft::Handle;
use raft::Room;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::{AdoptionError, End, RETRY, commit};

/// A load entry is proposed once it reaches this size.
const LOAD_BYTES: usize = 512 * 1024;
/// The loads that are read ahead of the one in flight.
const QUEUED_LOADS: usize = 16;
/// The longest wait for members that lag.
const CATCH_UP: Duration = Duration::from_secs(600);

pub(super) struct Loads<'a> {
    handle: &'a Handle,
    token: u64,
    /// `limits.max_data_bytes`
    max_bytes: u64,
    count: AtomicU64,
}

impl<'a> Loads<'a> {
    pub(super) fn new(handle: &'a Handle, token: u64, max_bytes: u64) -> Self {
        Self { handle, token, max_bytes, count: AtomicU64::new(0) }
    }

    pub(super) fn count(&self) -> u64 {
        self.count.load(Relaxed)
    }

    /// Returns when this node has applied all chunks.
    async fn commit_all(&self, chunks: mpsc::Receiver<Op>) -> End {
        let (sender, mut loads) = mpsc::channel::<Vec<Op>>(QUEUED_LOADS);
        let committing = async move {
            let mut index = 0;
            while let Some(ops) = loads.recv().await {
                let bytes = self.handle.adapter().live_bytes().unwrap_or(0);
                check_room(self.handle, self.max_bytes, bytes)
                    .map_err(|reason| AdoptionError::Command(reason.to_owned()))?;
                index = commit(self.handle, || adoption::load(self.token, self.count(), &ops)).await?;
                self.count.fetch_add(1, Relaxed);
            }
            super::wait_applied(self.handle, index).await;
            Ok(())
        };
        tokio::join!(committing, group(chunks, sender)).0
    }
}

/// Fails if the disks are full, or if `bytes` of data exceed a limit other than 0.
pub(super) fn check_room(handle: &Handle, max_bytes: u64, bytes: u64) -> Result<(), &'static str> {
    if handle.room() != Room::Enough {
        Err("the disks have no room for the data; add space")
    } else if max_bytes > 0 && bytes > max_bytes {
        Err("the data exceeds maxmemory (limits.max_data_bytes); raise that")
    } else {
        Ok(())
    }
}

async fn group(mut chunks: mpsc::Receiver<Op>, loads: mpsc::Sender<Vec<Op>>) {
    loop {
        let (mut ops, mut bytes) = (Vec::new(), 0);
        while bytes < LOAD_BYTES
            && let Some(chunk) = chunks.recv().await
        {
            bytes += chunk.size();
            ops.push(chunk);
        }
        if ops.is_empty() || loads.send(ops).await.is_err() {
            return;
        }
    }
}

#[async_trait]
impl Loader for Loads<'_> {
    async fn load(&self, chunks: mpsc::Receiver<Op>) -> Result<(), ImportError> {
        self.commit_all(chunks).await.map_err(|error| ImportError::NothingToImport(error.to_string()))
    }

    async fn wait_for_members(&self) {
        let (goal, began) = (self.handle.status().applied, Instant::now());
        while began.elapsed() < CATCH_UP
            && self
                .handle
                .members()
                .await
                .iter()
                .flat_map(|member| &member.node)
                .any(|node| node.applied < goal)
        {
            sleep(RETRY).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::connection::fixture::Fixture;

    #[tokio::test]
    async fn load_is_proposed_when_it_reaches_the_size_limit() {
        for n in LOAD_BYTES - 1..=LOAD_BYTES + 1 {
            let node = Fixture::start().await;
            let (handle, key) = (&node.shared.handle, Bytes::from_static(b"k"));
            commit(handle, || adoption::begin(1, 1)).await.unwrap();
            let (new, chunk) =
                (Op::New(key.clone()), |size| Op::Elements(key.clone(), vec![vec![0; size].into()]));
            let size = n - new.size() - chunk(0).size();
            let (sender, chunks) = mpsc::channel(3);
            for op in [new, chunk(size), chunk(1)] {
                sender.send(op).await.unwrap();
            }
            drop(sender);
            let loader = Loads::new(handle, 1, 0);
            loader.commit_all(chunks).await.unwrap();
            let loads = loader.count();
            assert_eq!(loads, if n < LOAD_BYTES { 1 } else { 2 }, "{n}");
            commit(handle, || adoption::end(1, loads)).await.unwrap();
        }
    }
}
