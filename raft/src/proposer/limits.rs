//! The proposer's batch and concurrency limits.

use std::time::Duration;

use conf::Live;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// The maximum number of entries in flight.
    pub(crate) max_inflight_entries: usize,
    /// A batch is closed at this size. A larger group is proposed alone.
    pub(crate) max_batch_bytes: usize,
    /// A batch is closed at this many commands.
    pub(crate) max_batch_commands: usize,
    /// The maximum total bytes of queued and in-flight groups.
    pub(crate) max_inflight_bytes: usize,
    /// How long a group may take.
    pub(crate) request_timeout: Duration,
}

/// Returns a function that reads the current limits from the configuration.
pub(crate) fn limits(
    config: &Live,
    max_inflight_entries: usize,
) -> impl Fn() -> Limits + Send + Sync + 'static {
    let config = config.clone();
    move || {
        let config = config.load();
        Limits {
            max_inflight_entries,
            max_batch_bytes: config.raft.max_batch_bytes,
            max_batch_commands: config.raft.max_batch_commands,
            max_inflight_bytes: config.limits.max_inflight_bytes,
            request_timeout: config.raft.request_timeout,
        }
    }
}
