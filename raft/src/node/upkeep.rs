//! Background tasks: maintaining the clock offset, active expiry, and detecting a failed Raft core.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use adapter::command::wall_clock;
use adapter::{Adapter, Reply, command};
use metrics::Histogram;
use tokio::time::{Instant, sleep};

use crate::apply::active_expiry;
use crate::election::leadership::Route;
use crate::error::ProposeError;
use crate::failure;
use crate::proposer::{Consensus, Proposer};
use crate::report::alarms::{Alarms, Kind};
use crate::time::aligned_tick::beat;
use crate::time::log_clock::LogClock;
use crate::types::Raft;

/// The interval between active expiry cycles.
const EXPIRE_INTERVAL: Duration = Duration::from_millis(100);
/// How often the clock offset is checked.
const OFFSET_INTERVAL: Duration = Duration::from_millis(100);
/// The maximum number of keys that one expiry command deletes.
const EXPIRE_KEYS: usize = 512;
/// On a slow disk, a command is sized to hold up other writes for this long, but has at least this many keys.
const EXPIRE_TIME: Duration = Duration::from_millis(20);
const MIN_EXPIRE_KEYS: usize = 64;
/// The delay that lets the last log lines be written before the process exits.
const EXIT_DELAY: Duration = Duration::from_millis(100);

/// Proposes the deletion of expired keys while this node is the leader. Never returns.
pub(crate) async fn expire_keys<C: Consensus>(
    adapter: Arc<dyn Adapter>,
    proposer: Arc<Proposer<C>>,
    clock: Arc<LogClock>,
    route: impl Fn() -> Route + Send,
) {
    let took = metrics::histogram!("raft_proxy_expire_duration_seconds");
    let mut slow = SlowBatches::NEW;
    loop {
        let is_due = route() == Route::Here && active_expiry::is_on();
        let more = is_due && expire_some(&*adapter, &proposer, clock.now_ms(), &mut slow, &took).await;
        if !more {
            beat(EXPIRE_INTERVAL).await;
        }
    }
}

/// Deletes one batch of expired keys. Returns whether more may be due already.
async fn expire_some<C: Consensus>(
    adapter: &dyn Adapter,
    proposer: &Arc<Proposer<C>>,
    now_ms: u64,
    slow: &mut SlowBatches,
    took: &Histogram,
) -> bool {
    let began = Instant::now();
    let is_slow = adapter.has_slow_disk();
    let limit = if is_slow { slow.limit } else { EXPIRE_KEYS };
    let due = match adapter.due_keys(now_ms, limit).await {
        Ok(due) => due,
        Err(error) => {
            tracing::warn!(%error, "expired keys cannot be looked up");
            return false;
        }
    };
    if due.is_empty() {
        return false;
    }
    let proposed = proposer.propose(command::expire_due(&due)).await;
    took.record(began.elapsed());
    if is_slow {
        slow.record(due.len(), began.elapsed());
    }
    match proposed {
        // One command deletes only some of a hash's expired fields, so more may remain.
        Ok(committed) => due.len() == limit || removed(&committed.replies) >= EXPIRE_KEYS as u64,
        // The next cycle finds the keys again.
        Err(ProposeError::ShuttingDown | ProposeError::NoLeader) => false,
        Err(error) => {
            tracing::warn!(%error, "expired keys were not removed");
            false
        }
    }
}

/// The size of expiry batches on a slow disk.
struct SlowBatches {
    limit: usize,
    /// An upper bound of the commit's round trip, which a smaller batch would not shorten.
    fastest: Duration,
}

impl SlowBatches {
    const NEW: Self = Self { limit: MIN_EXPIRE_KEYS, fastest: Duration::MAX };

    fn record(&mut self, keys: usize, took: Duration) {
        self.fastest = self.fastest.min(took);
        let factor = EXPIRE_TIME.max(self.fastest * 5 / 4).div_duration_f64(took).min(2.0);
        self.limit = ((keys as f64 * factor) as usize).clamp(MIN_EXPIRE_KEYS, EXPIRE_KEYS);
    }
}

/// How many keys and fields were removed.
fn removed(replies: &[Reply]) -> u64 {
    let count = |reply: &Reply| if let Reply::Integer(count) = reply { count.unsigned_abs() } else { 0 };
    replies.iter().map(count).sum()
}

/// Feeds the stored wall clock offset to the log clock, and corrects it while this node leads. Never returns.
pub(crate) async fn keep_offset<C: Consensus>(
    adapter: Arc<dyn Adapter>,
    proposer: Arc<Proposer<C>>,
    clock: Arc<LogClock>,
) {
    loop {
        if let Some(offset) = wall_clock::read_offset(&*adapter).await {
            clock.set_offset(offset);
        }
        // Writes wait for this entry.
        if let Some(offset_ms) = clock.better_offset()
            && proposer.propose_ahead(wall_clock::set_offset(offset_ms)).await
        {
            clock.set_offset(offset_ms);
            tracing::warn!(
                offset_ms,
                "the wall clocks have stepped: absolute times follow them, TTLs do not"
            );
        }
        beat(OFFSET_INTERVAL).await;
    }
}

/// Raises an alarm while following another server is stopped. Never returns.
pub(super) async fn watch_sources(adapter: Arc<dyn Adapter>, alarms: Arc<Alarms>) {
    loop {
        if let Ok(state) = command::follow::read(&*adapter).await {
            let stoppage = state.iter().flat_map(|state| &state.sources).find_map(|source| source.stoppage());
            alarms.set(Kind::ReplicaofStopped, stoppage);
        }
        beat(Duration::from_secs(1)).await;
    }
}

/// Exits the process if openraft's core stops unexpectedly: a restart by the supervisor is safer than continuing. A
/// panic in the core is visible only as a closed channel.
pub(super) async fn exit_on_core_failure(raft: Raft, stopping: Arc<AtomicBool>, before_exit: impl FnOnce()) {
    // Watch the server metrics, because `metrics` changes on every iteration of the core. The core drops the sender
    // when it stops, after publishing the reason.
    let (mut changes, metrics) = (raft.server_metrics(), raft.metrics());
    drop(raft);
    while changes.changed().await.is_ok() {}
    let reason = match &metrics.borrow().running_state {
        Err(fatal) => fatal.to_string(),
        Ok(()) => "its core has stopped unexpectedly".to_owned(),
    };
    if stopping.load(Ordering::Acquire) {
        return;
    }
    tracing::error!(reason, "Raft has failed and the process exits; fix the cause and restart it");
    before_exit();
    sleep(EXIT_DELAY).await;
    if !stopping.load(Ordering::Acquire) {
        failure::fail(format!("Raft has failed: {reason}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expiry_batch_follows_the_time_of_the_last_within_its_limits() {
        let mut slow = SlowBatches::NEW;
        let mut after = |(keys, halves): (usize, u32)| {
            slow.record(keys, EXPIRE_TIME / 2 * halves);
            slow.limit
        };
        assert_eq!([(64, 8), (80, 8), (100, 10)].map(&mut after), [80, 100, 100], "between distant nodes");
        assert_eq!([(200, 0), (200, 2), (200, 4), (200, 100), (300, 1)].map(after), [400, 200, 100, 64, 512]);
    }
}
