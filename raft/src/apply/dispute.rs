//! A *dispute*: replicas differ, and no majority agrees on the content.
//!
//! Any of them may be right, so none is replaced. The leader supplies the replies to writes, so it
//! [answers all reads](crate::integrity::guarded) too. A dispute outlasts its evidence, which is gone when a peer is
//! unreachable or this node restarts.

use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;

use adapter::durable_file;

use crate::host::blocking_io;

/// Exists in the data directory during a dispute.
const MARKER: &str = "disputed";

/// Whether this node is party to a dispute.
#[derive(Debug, Default)]
pub(crate) struct Dispute {
    marker: PathBuf,
    is_open: AtomicBool,
}

impl Dispute {
    pub(crate) fn load(data_dir: &Path) -> Self {
        let marker = data_dir.join(MARKER);
        Self { is_open: marker.exists().into(), marker }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.is_open.load(SeqCst)
    }

    /// Begins or ends the dispute, also across a restart.
    pub(crate) async fn set_open(&self, is_open: bool) {
        if self.is_open.swap(is_open, SeqCst) == is_open {
            return;
        }
        let marker = self.marker.clone();
        let record =
            move || if is_open { durable_file::write(&marker, b"") } else { std::fs::remove_file(marker) };
        if let Err(error) = blocking_io(record).await {
            tracing::warn!(%error, is_open, "cannot record the state of a dispute");
        }
    }
}
