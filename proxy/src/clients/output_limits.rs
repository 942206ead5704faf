//! `client-output-buffer-limit`: closes a client that reaches the hard limit, or stays at the soft limit for too long.
//!
//! Both the connection and any task that queues output for it check the limits. A timer is needed only while the client
//! is over its soft limit, and its connection already sleeps with one then.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use conf::{ClusterConfig, Live, OutputLimit};
use metrics::Counter;
use raft::listener::LogLimiter;

/// The minimum interval between log lines about disconnected clients.
const CLOSINGS_EVERY: Duration = Duration::from_secs(1);

/// The configured limits and the disconnection counters, shared by all clients.
#[derive(Debug)]
pub(super) struct OutputLimits {
    config: Live,
    /// Clients that were closed.
    closed: AtomicU64,
    closings: Counter,
    quiet: LogLimiter,
}

impl OutputLimits {
    pub(super) fn new(config: Live) -> Self {
        Self {
            config,
            closed: AtomicU64::new(0),
            closings: metrics::counter!("raft_proxy_output_limit_disconnections_total"),
            quiet: LogLimiter::new(CLOSINGS_EVERY),
        }
    }

    pub(super) fn closed(&self) -> u64 {
        self.closed.load(Relaxed)
    }

    pub(super) fn reset_closed(&self) {
        self.closed.store(0, Relaxed);
    }

    /// Counts and logs a disconnection.
    pub(super) fn close(&self, id: u64, unread: usize) {
        self.closed.fetch_add(1, Relaxed);
        self.closings.increment(1);
        if let Some(untold) = self.quiet.line() {
            tracing::warn!(
                client = id,
                unread,
                untold,
                "a client was disconnected: its output buffer exceeds limits.client_output"
            );
        }
    }
}

impl Default for OutputLimits {
    fn default() -> Self {
        Self::new(Live::new(ClusterConfig::default()))
    }
}

/// One client's limit class and soft limit state.
#[derive(Debug, Default)]
pub(super) struct OutputLimitState {
    pub(super) is_subscriber: AtomicBool,
    pub(super) is_monitor: AtomicBool,
    pub(super) is_replica: AtomicBool,
    /// The bytes of effects that are queued for a replica.
    pub(super) backlog: AtomicUsize,
    /// Since when the client has been continuously over its soft limit.
    over_since: Mutex<Option<Instant>>,
    is_over: AtomicBool,
}

impl OutputLimitState {
    /// Whether a client with `bytes` of pending output must be closed.
    pub(super) fn exceeds(&self, limits: &OutputLimits, bytes: usize) -> bool {
        if bytes == 0 && !self.is_over.load(Relaxed) {
            return false;
        }
        let (bytes, limit) = (bytes as u64, self.limit(limits));
        if limit.hard > 0 && bytes >= limit.hard {
            return true;
        }
        let is_over = limit.soft > 0 && bytes >= limit.soft;
        if !is_over && !self.is_over.load(Relaxed) {
            return false;
        }
        let mut since = self.over_since.lock().unwrap_or_else(PoisonError::into_inner);
        self.is_over.store(is_over, Relaxed);
        *since = is_over.then(|| since.unwrap_or_else(Instant::now));
        since.is_some_and(|since| since.elapsed() > limit.patience)
    }

    /// When to recheck a client that is over its soft limit.
    pub(super) fn look_at(&self, limits: &OutputLimits) -> Option<Instant> {
        if !self.is_over.load(Relaxed) {
            return None;
        }
        let since = *self.over_since.lock().unwrap_or_else(PoisonError::into_inner);
        // Just past the deadline, because the comparison is strict.
        since.map(|since| since + self.limit(limits).patience + Duration::from_millis(1))
    }

    fn limit(&self, limits: &OutputLimits) -> OutputLimit {
        let limits = limits.config.load().limits.client_output;
        if self.is_replica.load(Relaxed) {
            return limits.replica;
        }
        // Like a subscriber, a monitor does not control how much it is sent.
        let is_sent_more = self.is_subscriber.load(Relaxed) || self.is_monitor.load(Relaxed);
        if is_sent_more { limits.pubsub } else { limits.normal }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hard_limit_applies_at_once_and_soft_limit_after_a_delay() {
        let limit = OutputLimit { hard: 100, soft: 10, patience: Duration::ZERO };
        let mut config = ClusterConfig::default();
        config.limits.client_output.pubsub = limit;
        let limits = OutputLimits::new(Live::new(config));
        let client = OutputLimitState::default();
        assert!(!client.exceeds(&limits, usize::MAX), "there is no limit for normal clients");
        client.is_subscriber.store(true, Relaxed);
        assert!(!client.exceeds(&limits, 9) && client.exceeds(&limits, 100));
        assert_eq!(client.look_at(&limits), None);
        client.exceeds(&limits, 10);
        let first = client.look_at(&limits);
        assert!(first.is_some());
        std::thread::sleep(Duration::from_millis(2));
        assert!(client.exceeds(&limits, 10), "the patience is over");
        assert_eq!(client.look_at(&limits), first);
        assert!(!client.exceeds(&limits, 9));
        assert_eq!(client.look_at(&limits), None);
    }
}
