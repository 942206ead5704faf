//! Limits how many slow reads run at once.
//!
//! A slow read leaves the runtime's worker and occupies a thread of its own. Hundreds of such threads would take the
//! processors from heartbeats, the log writer and apply, and cause an election. So a slow read needs a permit, and
//! waits for it asynchronously, in order of arrival. Short reads need none.

use std::num::NonZero;
use std::sync::LazyLock;
use std::thread::available_parallelism;

use tokio::sync::{Semaphore, SemaphorePermit};

use crate::blocking;

/// One processor is left to other work, but a single long read never holds up all the others.
static PERMITS: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new((available_parallelism().map_or(1, NonZero::get) - 1).max(2)));

/// One attempt at a read, which may turn out to be slow.
#[derive(Default)]
pub struct Attempt {
    permit: Option<SemaphorePermit<'static>>,
    is_deferred: bool,
    may_wait: bool,
}

impl Attempt {
    /// An attempt that mostly waits for another process. It needs no permit, so the caller must limit their number.
    pub fn waiting() -> Self {
        Self { may_wait: true, ..Self::default() }
    }

    /// Whether the read may block, and so must not hold up commits.
    pub fn may_wait(&self) -> bool {
        self.may_wait
    }

    /// Runs the slow part of a read. Returns `None` without running it if no permit is free.
    pub fn run_slowly<T>(&mut self, read: impl FnOnce() -> Option<T>) -> Option<T> {
        if self.may_wait {
            return blocking(read);
        }
        let permit = self.permit.take().or_else(|| PERMITS.try_acquire().ok());
        self.is_deferred = permit.is_none();
        let permit = permit?;
        blocking(move || {
            let _permit = permit;
            read()
        })
    }
}

/// The result of a read, or `None` if it would have to wait for a permit.
pub fn try_read<T>(read: impl FnOnce(&mut Attempt) -> T) -> Option<T> {
    let mut attempt = Attempt::default();
    let result = read(&mut attempt);
    (!attempt.is_deferred).then_some(result)
}

/// The result of a read. If it has to wait for a permit, it starts again once it has one.
pub async fn read<T>(mut read: impl FnMut(&mut Attempt) -> T) -> T {
    if let Some(result) = try_read(&mut read) {
        return result;
    }
    // The semaphore is never closed.
    let permit = PERMITS.acquire().await.ok();
    read(&mut Attempt { permit, ..Attempt::default() })
}
