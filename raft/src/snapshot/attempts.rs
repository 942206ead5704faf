//! Retries of snapshot work that has failed, for example on a full disk. The log still holds every entry, so the node
//! keeps serving.

use std::time::Duration;

use adapter::Backoff;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(60);
/// The pause is at least this many times as long as the failed attempt, which bounds the share of time spent failing.
const DUTY: u32 = 4;

/// The pause after this many failures in a row, the last of which took `took`.
pub(crate) fn pause(failures: u32, took: Duration) -> Duration {
    Backoff::new(FIRST_PAUSE, LONGEST_PAUSE).after(failures).max(took * DUTY)
}

/// Connects the snapshot builder with clients that wait for a snapshot.
#[derive(Debug, Default)]
pub(crate) struct Attempts {
    failed: watch::Sender<()>,
    hurried: Notify,
    /// Changes whenever a snapshot was made, also at an unchanged position.
    pub(super) made: watch::Sender<()>,
}

impl Attempts {
    /// Reports a failure, and waits until the next attempt is due or asked for.
    pub(super) async fn failed(&self, pause: Duration) {
        let hurried = self.hurried.notified();
        self.failed.send_replace(());
        let _ = timeout(pause, hurried).await;
    }

    /// Ends a pause. The receiver changes at the next failure.
    pub(super) fn retry_now(&self) -> watch::Receiver<()> {
        let failures = self.failed.subscribe();
        self.hurried.notify_waiters();
        failures
    }
}
