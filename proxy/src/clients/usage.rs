//! The memory usage of one connection.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};

/// A client that uses less memory than this is never throttled.
pub(crate) const LARGE: usize = 64 * 1024;
/// The fixed overhead of a connection: its task, state and registry entry.
const BASE_OVERHEAD: usize = 3 * 1024;

/// A snapshot of a connection's memory usage, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct MemoryUsage {
    /// Requests that are unparsed or running.
    pub(crate) query: usize,
    /// Free space in the input buffer.
    pub(crate) query_free: usize,
    /// The arguments of running commands, or of a partially received one.
    pub(crate) arguments: usize,
    /// All input memory: the buffers and the argument offsets.
    pub(crate) input: usize,
    /// Reply bytes in the open output buffer.
    pub(crate) reply: usize,
    /// The capacity of the open output buffer.
    pub(crate) reply_capacity: usize,
    /// The number of output chunks queued ahead of the open buffer.
    pub(crate) pieces: usize,
    /// The total size of the queued output chunks.
    pub(crate) piece_bytes: usize,
    /// The part of the first chunk that is sent. It is freed only with the rest.
    pub(crate) sent: usize,
    /// Commands queued since `MULTI`.
    pub(crate) transaction: usize,
    /// The names of subscribed channels and patterns.
    pub(crate) subscriptions: usize,
    /// Push messages still in the mailbox.
    pub(crate) pushes: usize,
}

impl MemoryUsage {
    /// The connection's total memory usage.
    pub(crate) fn total(&self) -> usize {
        BASE_OVERHEAD
            + self.input
            + self.reply_capacity
            + self.piece_bytes
            + self.sent
            + self.transaction
            + self.subscriptions
            + self.pushes
    }

    /// Bytes not yet sent to the client.
    pub(crate) fn unsent(&self) -> usize {
        self.reply + self.piece_bytes + self.pushes
    }

    /// Returns a copy with an updated mailbox size.
    pub(crate) fn with_pushes(self, pushes: usize) -> Self {
        Self { pushes, ..self }
    }
}

/// A connection's memory usage, readable by other tasks.
#[derive(Debug, Default)]
pub(crate) struct Usage {
    query: AtomicUsize,
    query_free: AtomicUsize,
    arguments: AtomicUsize,
    input: AtomicUsize,
    reply: AtomicUsize,
    reply_capacity: AtomicUsize,
    pieces: AtomicUsize,
    piece_bytes: AtomicUsize,
    sent: AtomicUsize,
    transaction: AtomicUsize,
    subscriptions: AtomicUsize,
    pushes: AtomicUsize,
    /// This client's share of the total.
    pub(super) counted: AtomicUsize,
    /// Its share of the memory exempt from eviction, while its commands run or it reads replies.
    pub(super) moving: AtomicUsize,
    /// Its share of the memory of clients that are being evicted.
    pub(super) leaving: AtomicUsize,
    /// Its share of the large [replies](super::replies).
    pub(super) output: AtomicUsize,
    /// The age of the connection when that output last moved.
    pub(super) moved_ms: AtomicU64,
    /// A command is running instead of sending, so it is not the client that holds up the output.
    pub(crate) is_busy: AtomicBool,
    /// `CLIENT NO-EVICT`.
    pub(crate) no_evict: AtomicBool,
}

impl Usage {
    /// The last published usage.
    pub(crate) fn holdings(&self) -> MemoryUsage {
        MemoryUsage {
            query: self.query.load(Relaxed),
            query_free: self.query_free.load(Relaxed),
            arguments: self.arguments.load(Relaxed),
            input: self.input.load(Relaxed),
            reply: self.reply.load(Relaxed),
            reply_capacity: self.reply_capacity.load(Relaxed),
            pieces: self.pieces.load(Relaxed),
            piece_bytes: self.piece_bytes.load(Relaxed),
            sent: self.sent.load(Relaxed),
            transaction: self.transaction.load(Relaxed),
            subscriptions: self.subscriptions.load(Relaxed),
            pushes: self.pushes.load(Relaxed),
        }
    }

    /// Unsent bytes in the output buffers, excluding the mailbox.
    pub(super) fn unsent(&self) -> usize {
        self.reply.load(Relaxed) + self.piece_bytes.load(Relaxed)
    }

    /// Whether the client uses enough memory to be throttled.
    pub(crate) fn is_large(&self) -> bool {
        self.counted.load(Relaxed) >= LARGE
    }

    /// Publishes the current usage.
    pub(super) fn show(&self, holdings: &MemoryUsage) {
        self.query.store(holdings.query, Relaxed);
        self.query_free.store(holdings.query_free, Relaxed);
        self.arguments.store(holdings.arguments, Relaxed);
        self.input.store(holdings.input, Relaxed);
        self.reply.store(holdings.reply, Relaxed);
        self.reply_capacity.store(holdings.reply_capacity, Relaxed);
        self.pieces.store(holdings.pieces, Relaxed);
        self.piece_bytes.store(holdings.piece_bytes, Relaxed);
        self.sent.store(holdings.sent, Relaxed);
        self.transaction.store(holdings.transaction, Relaxed);
        self.subscriptions.store(holdings.subscriptions, Relaxed);
        self.pushes.store(holdings.pushes, Relaxed);
    }
}
