//! Fatal errors. After its storage or log has failed, a node could return wrong results, so the process exits with a
//! failure code and its supervisor restarts it.
//!
//! A process runs one node, so the failure state is global.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use tokio::sync::Notify;

use crate::host;

/// The time allowed for a graceful exit, which a hung disk could block forever.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

static REASON: OnceLock<String> = OnceLock::new();
static FAILED: Notify = Notify::const_new();
static RESTARTS: AtomicBool = AtomicBool::new(false);

/// Reports a fatal error. The task waiting in [`failed`] exits the process; if it has not done so after ten seconds,
/// the process is aborted. Only the first reason is kept.
pub fn fail(reason: impl Into<String>) {
    if let Some(host) = host::simulated() {
        return host.fail(reason.into());
    }
    if REASON.set(reason.into()).is_err() {
        return;
    }
    FAILED.notify_waiters();
    thread::spawn(|| {
        thread::sleep(EXIT_TIMEOUT);
        std::process::abort();
    });
}

/// Like [`fail`], but the process then starts anew by itself.
pub(crate) fn restart(reason: &str) {
    RESTARTS.store(host::simulated().is_none() && !has_failed(), Ordering::Release);
    fail(reason);
}

/// Whether the process should start anew instead of exiting.
pub fn wants_restart() -> bool {
    RESTARTS.load(Ordering::Acquire)
}

/// Whether the node has failed and must no longer reply.
pub fn has_failed() -> bool {
    REASON.get().is_some()
}

/// Waits for a fatal error and returns its reason.
pub async fn failed() -> &'static str {
    loop {
        let rung = FAILED.notified();
        if let Some(reason) = REASON.get() {
            return reason;
        }
        rung.await;
    }
}
