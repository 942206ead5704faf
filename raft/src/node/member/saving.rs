//! A snapshot that holds all that was applied when somebody asked for it.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::state_machine::{Keeper, Progress};
use crate::types::Raft;

/// How long a snapshot is waited for.
const PATIENCE: Duration = Duration::from_secs(600);
/// How long until openraft is asked again, which does not listen while it makes another one.
const AGAIN: Duration = Duration::from_secs(1);

/// Whether there is one in the end. The first failed attempt ends the wait; the node goes on trying.
pub(super) async fn snapshot_all(
    raft: Raft,
    keeper: Keeper,
    mut progress: watch::Receiver<Progress>,
) -> bool {
    let (wanted, deadline) = (progress.borrow().applied, Instant::now() + PATIENCE);
    let is_there = |progress: &Progress| progress.snapshot >= wanted;
    let mut failures = keeper.retry_now();
    while !is_there(&progress.borrow()) {
        if Instant::now() > deadline || raft.trigger().snapshot().await.is_err() {
            return false;
        }
        // The sender lives as long as the member.
        tokio::select! {
            _ = timeout(AGAIN, progress.wait_for(is_there)) => {}
            _ = failures.changed() => return false,
        }
    }
    true
}
