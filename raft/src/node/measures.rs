//! Metrics that are updated as events happen. Those sampled on each scrape are in `member/metrics.rs`.

use std::sync::atomic::{AtomicU64, Ordering};

use metrics::{Counter, Histogram};
use tokio::time::Instant;

use crate::read::index::Index;
use crate::types::NodeId;

/// Metrics of read index rounds.
pub(super) struct RoundMeasures {
    rounds: Counter,
    failed: Counter,
    duration: Histogram,
}

impl RoundMeasures {
    pub(super) fn new() -> Self {
        Self {
            rounds: metrics::counter!("raft_proxy_read_index_rounds_total"),
            failed: metrics::counter!("raft_proxy_read_index_failed_total"),
            duration: metrics::histogram!("raft_proxy_read_index_duration_seconds"),
        }
    }

    /// Runs a round, and counts it.
    pub(super) async fn round(&self, round: impl Future<Output = Index>) -> Index {
        let began = Instant::now();
        let index = round.await;
        self.rounds.increment(1);
        self.duration.record(began.elapsed());
        if index.is_err() {
            self.failed.increment(1);
        }
        index
    }
}

/// Counts the leader changes that this node has seen.
#[derive(Default)]
pub(super) struct LeaderChanges {
    seen: AtomicU64,
    last: AtomicU64,
}

impl LeaderChanges {
    pub(super) fn count(&self) -> u64 {
        self.seen.load(Ordering::Acquire)
    }

    /// Records the current leader. Node ids start at 1, so the initial 0 matches none.
    pub(super) fn see(&self, leader: Option<NodeId>) {
        if let Some(leader) = leader
            && self.last.swap(leader, Ordering::AcqRel) != leader
        {
            self.seen.fetch_add(1, Ordering::AcqRel);
        }
    }
}
