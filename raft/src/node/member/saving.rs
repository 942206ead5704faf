//! Takes a snapshot that covers everything applied at the time of the request.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use crate::apply::Progress;
use crate::replica::Replica;

/// How long to wait for the snapshot.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(600);
/// The interval between triggers. openraft ignores a trigger while it builds another snapshot.
const TRIGGER_INTERVAL: Duration = Duration::from_secs(1);

/// Waits for a snapshot of everything applied so far and returns whether it exists. The first failed attempt ends the
/// wait, although the node keeps retrying.
pub(crate) async fn snapshot_all(replica: Arc<Replica>) -> bool {
    let mut progress = replica.progress.clone();
    let (wanted, deadline) = (progress.borrow().applied, Instant::now() + SNAPSHOT_TIMEOUT);
    let is_there = |progress: &Progress| progress.snapshot >= wanted;
    let mut failures = replica.snapshots.retry_now();
    while !is_there(&progress.borrow()) {
        if Instant::now() > deadline || replica.raft.trigger().snapshot().await.is_err() {
            return false;
        }
        // The sender lives as long as the member.
        tokio::select! {
            _ = timeout(TRIGGER_INTERVAL, progress.wait_for(is_there)) => {}
            _ = failures.changed() => return false,
        }
    }
    true
}
