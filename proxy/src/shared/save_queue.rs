//! The snapshots that clients request in the background.

use std::sync::Arc;

use raft::Handle;
use tokio::sync::Mutex;

/// At most one snapshot runs, and one waits.
#[derive(Debug, Default)]
pub(crate) struct SaveQueue {
    running: Arc<Mutex<()>>,
    waiting: Arc<Mutex<()>>,
}

impl SaveQueue {
    /// Ensures that a snapshot starts after this call.
    pub(crate) fn request(&self, handle: Handle) {
        let Ok(waiting) = Arc::clone(&self.waiting).try_lock_owned() else { return };
        let running = Arc::clone(&self.running);
        raft::spawn(async move {
            let _running = running.lock().await;
            drop(waiting);
            if !handle.save().await {
                tracing::warn!("the snapshot that a client requested was not created");
            }
        });
    }
}
