//! Counts the disks that hold a log entry, for WAIT and WAITAOF.
//!
//! The leader knows how far each follower's durable log matches its own. Other nodes ask the leader, unless the commit
//! itself proves enough. It replies once enough followers have the entry. Without a leader, a node counts only itself.

use std::time::Duration;

use conf::Durability;
use tokio::time::{Instant, sleep, timeout_at};

use crate::election::leadership::{Route, StaleLeaderTimeouts};
use crate::network::message::Replicated;
use crate::network::{path, wire};
use crate::node::reads::Reads;
use crate::replica::Replica;

/// The maximum wait per request to the leader, since the leader may change meanwhile.
const ASK_FOR: Duration = Duration::from_secs(1);
/// Extra time for the leader's reply to arrive.
const TRAVEL: Duration = Duration::from_millis(500);
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// The interval for polling the local log's durable index.
const SYNC_PAUSE: Duration = Duration::from_millis(2);

/// Waits up to `timeout` for `wanted` members besides the leader to have a committed entry. Returns how many are
/// known to have it.
pub(crate) async fn acknowledged(replica: &Replica, index: u64, wanted: usize, timeout: Duration) -> usize {
    let deadline = Instant::now() + timeout;
    let mut known = 0;
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        let heard = match replica.leadership.route() {
            Route::Here => Some(wait_for_followers(replica, index, wanted, left.min(ASK_FOR)).await),
            Route::To(_) if index > 0 && wanted.max(1) <= per_commit(replica) => Some(per_commit(replica)),
            Route::To(leader) => ask_leader(replica, leader, index, wanted, left.min(ASK_FOR)).await,
            Route::Nowhere => None,
        };
        // A committed entry stays on a disk across leader changes, so the count never decreases.
        known = known.max(heard.unwrap_or_else(|| usize::from(is_follower_with(replica, index))));
        if known >= wanted || Instant::now() >= deadline {
            return known;
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// How many members besides the leader are part of every majority.
pub(crate) fn per_commit(replica: &Replica) -> usize {
    replica.leadership.voters().iter().map(|config| config.len() / 2).min().unwrap_or(0)
}

/// Serves another node's [`acknowledged`]. Returns `None` if this node is not the leader.
pub(super) async fn replicated_here(replica: &Replica, question: Replicated) -> Option<u32> {
    if replica.leadership.route() != Route::Here {
        return None;
    }
    let budget = Duration::from_millis(question.budget_ms.into()).min(ASK_FOR);
    let wanted = usize::try_from(question.wanted).unwrap_or(usize::MAX);
    u32::try_from(wait_for_followers(replica, question.index, wanted, budget).await).ok()
}

async fn wait_for_followers(replica: &Replica, index: u64, wanted: usize, timeout: Duration) -> usize {
    let mut metrics = replica.raft.data_metrics();
    let mut known = 0;
    // Returns early if openraft stops.
    let _ = tokio::time::timeout(timeout, async {
        loop {
            known = known.max(followers_with(replica, index, &metrics.borrow_and_update()));
            if known >= wanted || metrics.changed().await.is_err() {
                return;
            }
        }
    })
    .await;
    known
}

fn followers_with(replica: &Replica, index: u64, metrics: &openraft::metrics::RaftDataMetrics<u64>) -> usize {
    let Some(replication) = &metrics.replication else { return 0 };
    let has = |matched: &Option<crate::types::LogId>| matched.is_some_and(|matched| matched.index >= index);
    replication.iter().filter(|(node, matched)| **node != replica.id && has(matched)).count()
}

/// Whether this node's copy of a committed entry counts as one replica when the leader is unreachable. With two or
/// more voters, some node other than the leader must have the entry.
fn is_follower_with(replica: &Replica, index: u64) -> bool {
    per_commit(replica) > 0 && is_synced(replica, index)
}

async fn ask_leader(
    replica: &Replica,
    leader: u64,
    index: u64,
    wanted: usize,
    timeout: Duration,
) -> Option<usize> {
    let question = Replicated {
        index,
        wanted: u32::try_from(wanted).unwrap_or(u32::MAX),
        budget_ms: u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX),
    };
    let deadline = Instant::now() + timeout + TRAVEL;
    let question = (path::REPLICATED, wire::encode(&question));
    let answer = replica.leadership.ask(leader, question, deadline, StaleLeaderTimeouts::NONE).await.ok()?;
    let count = wire::decode::<Option<u32>>(&answer).ok()??;
    usize::try_from(count).ok()
}

/// Waits up to `timeout` for a committed entry to be synced to the local disk. Returns whether it is.
pub(crate) async fn synced(replica: &Replica, reads: &Reads, index: u64, timeout: Duration) -> bool {
    let deadline = Instant::now() + timeout;
    if replica.config.load().raft.durability != Durability::Fsync {
        return false;
    }
    let waited = timeout_at(deadline, async {
        reads.wait_applied(index, timeout).await;
        while !is_synced(replica, index) {
            sleep(SYNC_PAUSE).await;
        }
    });
    waited.await.is_ok()
}

/// Whether a committed entry is on the local disk. It must also be applied, because the log may hold a different,
/// uncommitted entry at an unapplied index.
fn is_synced(replica: &Replica, index: u64) -> bool {
    replica.config.load().raft.durability == Durability::Fsync
        && replica.applied_index() >= index
        && replica.log.durable_upto() >= index
}
