//! Proposes a batch that is too large for one entry in chunks.

use std::collections::VecDeque;
use std::sync::Arc;

use adapter::{Batch, CommandBuffer};
use tokio::sync::OwnedRwLockReadGuard;
use tokio::time::{Duration, sleep};

use super::RaftConsensus;
use crate::election::leadership::Route;
use crate::host;
use crate::proposer::Outcome;
use crate::task::boxed::Boxed;

/// The chunk size in bytes, small enough for every node to persist quickly.
const CHUNK_BYTES: usize = 1 << 20;
/// The maximum number of chunks that are proposed but not yet applied.
const MAX_CHUNKS_IN_FLIGHT: usize = 4;

/// The polling interval while a leadership transfer is in progress.
const TRANSFER_PAUSE: Duration = Duration::from_millis(10);

impl RaftConsensus {
    /// Proposes the chunks of a batch, a few at a time. Once all are applied and the storage has finished its
    /// speculative work, proposes the final entry that executes the batch. Any failure before that entry is proposed is
    /// a definite rejection.
    pub(super) async fn upload(
        &self,
        groups: &[CommandBuffer],
        label: Option<Vec<u8>>,
        extra_time: Duration,
    ) -> Outcome {
        let _turn = self.uploading.lock().await;
        let total = groups.iter().map(|group| group.bytes().len() as u64).sum();
        let count = groups.iter().map(CommandBuffer::count).sum();
        let (upload, mut offset, mut in_flight) = (host::random(), 0, VecDeque::new());
        let chunks = groups.iter().flat_map(|group| group.bytes().chunks(CHUNK_BYTES));
        for chunk in chunks.map(Some).chain([None; MAX_CHUNKS_IN_FLIGHT]) {
            if in_flight.len() == MAX_CHUNKS_IN_FLIGHT || chunk.is_none() {
                let oldest: Option<Boxed<'_, Outcome>> = in_flight.pop_front();
                let Some(oldest) = oldest else { continue };
                if !matches!(oldest.await, Outcome::Done(_)) {
                    drop(in_flight);
                    return self.give_up(upload).await;
                }
            }
            if let Some(chunk) = chunk {
                let Some(held) = self.may_propose(&mut in_flight).await else {
                    return self.give_up(upload).await;
                };
                let batch = Batch::piece(upload, total, offset, chunk);
                offset += chunk.len() as u64;
                let begun = self.begin(batch, Duration::ZERO).await;
                in_flight.push_back(Box::pin(async move {
                    let outcome = begun.await;
                    drop(held);
                    outcome
                }));
            }
        }
        self.means.machine.busy.speculation_ended().await;
        let Some(held) = self.may_propose(&mut in_flight).await else {
            return self.give_up(upload).await;
        };
        let last = Batch::last(self.now_ms(), host::random(), count, upload, total);
        let last = label.map(|label| last.wrap(&label)).unwrap_or(last);
        let outcome = self.begin(last, extra_time).await.await;
        drop(held);
        match outcome {
            // Another node was leader in between, so the chunks were discarded.
            Outcome::Done(done) if done.replies.is_empty() => Outcome::NotDone,
            outcome => outcome,
        }
    }

    /// Tells the nodes to discard the chunks of an upload. After a leader change they do so on their own.
    async fn give_up(&self, upload: u64) -> Outcome {
        if self.leadership.route() == Route::Here {
            // A failure is harmless: the next upload also discards the chunks.
            let _ = self.begin(Batch::last(0, 0, 0, upload, 0), Duration::ZERO).await.await;
        }
        Outcome::NotDone
    }

    /// Waits for any leadership transfer to finish and returns the guard to hold while proposing a chunk. A transfer
    /// starts only after all proposals complete, and blocks new ones. Returns `None` if this node is no longer the
    /// leader or a chunk has failed.
    async fn may_propose(
        &self,
        in_flight: &mut VecDeque<Boxed<'_, Outcome>>,
    ) -> Option<OwnedRwLockReadGuard<()>> {
        loop {
            if self.leadership.route() == Route::Here
                && let Ok(held) = Arc::clone(&self.chunks).try_read_owned()
                && self.leadership.route() == Route::Here
            {
                return Some(held);
            }
            while let Some(oldest) = in_flight.pop_front() {
                if !matches!(oldest.await, Outcome::Done(_)) {
                    return None;
                }
            }
            if !self.leadership.metrics().state.is_leader() {
                return None;
            }
            sleep(TRANSFER_PAUSE).await;
        }
    }
}
