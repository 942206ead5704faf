//! Bounds the bytes of committed entries that wait in memory for the storage.
//!
//! When the commit index advances, openraft reads all newly committed entries at once and queues them for the state
//! machine. A new leader commits its whole log in one step, and so does a follower after a restart. Both ends of the
//! queue are therefore wrapped:
//!
//! 1. Once the queue is full, [`DeferringLog`] answers that read with *placeholders*, which have only a log ID.
//! 2. [`LoadingMachine`] replaces them with the entries from the log, one bounded read at a time.
//!
//! Placeholders are never stored or replicated. openraft needs one for each index, so a follower also
//! [holds back its commit index](super::backlog).

mod announced;
mod log;
mod machine;
#[cfg(test)]
mod tests;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};

use adapter::{Adapter, Batch};
use openraft::{AnyError, EntryPayload, StorageIOError};

use self::log::DeferringLog;
use self::machine::LoadingMachine;
use crate::log_store::LogStore;
use crate::types::{Entry, LogId, StorageError};

/// The size at which the queue is full. It is more than a lagging follower usually queues.
const MAX_QUEUED_BYTES: usize = 48 << 20;

/// The payload of all placeholders. It is recognized by its address, so no entry of the log can be mistaken for one.
static PLACEHOLDER: LazyLock<Batch> = LazyLock::new(|| Batch::new(0, 0, []));

/// Wraps a log and its state machine for openraft.
pub(super) fn bounded<M>(
    log: LogStore,
    machine: M,
    storage: &Arc<dyn Adapter>,
) -> (DeferringLog, LoadingMachine<M>) {
    let queued = Arc::<QueuedBytes>::default();
    let machine = LoadingMachine::new(machine, log.reader(), Arc::clone(&queued));
    (DeferringLog::new(log, queued).announcing_to(storage), machine)
}

/// The size of the batches in the queue.
#[derive(Default)]
struct QueuedBytes(AtomicUsize);

impl QueuedBytes {
    fn is_full(&self) -> bool {
        self.0.load(Ordering::Relaxed) >= MAX_QUEUED_BYTES
    }

    fn add(&self, bytes: usize) {
        self.0.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Stops at zero: the entries that openraft replays at startup, 64 at a time, were never added.
    fn remove(&self, bytes: usize) {
        self.0.fetch_sub(bytes.min(self.0.load(Ordering::Relaxed)), Ordering::Relaxed);
    }
}

fn placeholder(log_id: LogId) -> Entry {
    Entry { log_id, payload: EntryPayload::Normal(PLACEHOLDER.clone()) }
}

fn is_placeholder(entry: &Entry) -> bool {
    matches!(&entry.payload, EntryPayload::Normal(batch) if batch.raw().as_ptr() == PLACEHOLDER.raw().as_ptr())
}

fn batch_bytes(entries: &[Entry]) -> usize {
    let size = |entry: &Entry| match &entry.payload {
        EntryPayload::Normal(batch) => batch.raw().len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    };
    entries.iter().map(size).sum()
}

fn missing(index: u64) -> StorageError {
    StorageIOError::read_log_at_index(index, AnyError::error("a committed entry is missing")).into()
}
