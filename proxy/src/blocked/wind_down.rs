//! Before a node shuts down, it stops popping and lets workers acknowledge the jobs that they have just received.
//!
//! Celery, for one, records a popped job in a second command, and loses the job if its connection closes in between.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// How long clients are served after the last pop.
const GRACE: Duration = Duration::from_secs(1);

/// Delays shutdown until a grace period after the last pop.
#[derive(Default)]
pub(crate) struct WindDown {
    has_begun: AtomicBool,
    last_pop: Mutex<Option<Instant>>,
}

impl WindDown {
    /// Whether blocking pops are held until their connections close.
    pub(crate) fn has_begun(&self) -> bool {
        self.has_begun.load(SeqCst)
    }

    /// Whether a pop may be proposed now. If so, a shutdown that begins at the same moment waits for it.
    pub(crate) fn admit_pop(&self) -> bool {
        let mut last_pop = self.last_pop.lock().unwrap_or_else(PoisonError::into_inner);
        let is_admitted = !self.has_begun();
        if is_admitted {
            *last_pop = Some(Instant::now());
        }
        is_admitted
    }

    /// Restarts the grace period. Called when a pop is proposed and when it completes.
    pub(super) fn note_pop(&self) {
        *self.last_pop.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }

    /// Stops new pops, and waits out the grace period after the last one.
    pub(crate) async fn run(&self) {
        self.has_begun.store(true, SeqCst);
        let end = || self.last_pop.lock().unwrap_or_else(PoisonError::into_inner).map(|last| last + GRACE);
        while let Some(end) = end().filter(|end| *end > Instant::now()) {
            sleep_until(end).await;
        }
    }
}
