//! Bounds the bytes of committed entries that wait in memory for the storage, and merges small commits that wait.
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
//!
//! openraft also applies each commit separately, however many are queued. A storage that takes longer for a run than the
//! leader's would fall behind without a limit. So [`LoadingMachine`] applies the waiting entries *ahead*, together with the
//! current ones, and keeps their replies until openraft passes them. It also splits a large commit: both kinds of run have
//! a [limit](run_limit).

mod announced;
mod log;
mod machine;
mod run_limit;
#[cfg(test)]
mod tests;

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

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
    let queued = Arc::<Queued>::default();
    let machine = LoadingMachine::new(machine, log.reader(), Arc::clone(&queued));
    (DeferringLog::new(log, queued).announcing_to(storage), machine)
}

/// What is in the queue.
#[derive(Default)]
struct Queued {
    /// The size of the batches.
    bytes: AtomicUsize,
    /// The indexes that have been queued since the last gap. A gap is a snapshot, which is queued too.
    indexes: Mutex<Range<u64>>,
}

impl Queued {
    fn is_full(&self) -> bool {
        self.bytes.load(Ordering::Relaxed) >= MAX_QUEUED_BYTES
    }

    fn add(&self, bytes: usize) {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Stops at zero: the entries that openraft replays at startup, 64 at a time, were never added.
    fn remove(&self, bytes: usize) {
        self.bytes.fetch_sub(bytes.min(self.bytes.load(Ordering::Relaxed)), Ordering::Relaxed);
    }

    fn extend(&self, added: Range<u64>) {
        let mut indexes = self.indexes.lock().unwrap_or_else(PoisonError::into_inner);
        *indexes = if indexes.end == added.start { indexes.start..added.end } else { added };
    }

    /// The number of entries that directly follow a queued one.
    fn count_after(&self, index: u64) -> u64 {
        let indexes = self.indexes.lock().unwrap_or_else(PoisonError::into_inner);
        if indexes.contains(&index) { indexes.end - index - 1 } else { 0 }
    }
}

fn placeholder(log_id: LogId) -> Entry {
    Entry { log_id, payload: EntryPayload::Normal(PLACEHOLDER.clone()) }
}

fn is_placeholder(entry: &Entry) -> bool {
    matches!(&entry.payload, EntryPayload::Normal(batch) if batch.raw().as_ptr() == PLACEHOLDER.raw().as_ptr())
}

fn batch_bytes(entries: &[Entry]) -> usize {
    entries.iter().map(crate::types::batch_bytes).sum()
}

fn missing(index: u64) -> StorageError {
    StorageIOError::read_log_at_index(index, AnyError::error("a committed entry is missing")).into()
}
