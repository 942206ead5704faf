//! The progress of a long operation, for the storage's health.

use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use adapter_api::ImportProgress;
use parking_lot::Mutex;

/// What is running, and how much it has processed.
#[derive(Debug, Default)]
pub(super) struct Progress {
    activity: Mutex<Option<&'static str>>,
    keys: AtomicU64,
    bytes: AtomicU64,
    total_keys: AtomicU64,
}

/// Ends an activity when dropped.
pub(super) struct Running<'p>(&'p Progress);

impl Progress {
    /// Starts counting from zero.
    pub(super) fn begin(&self, activity: &'static str) -> Running<'_> {
        self.restart(activity, 0);
        Running(self)
    }

    /// Starts the next step of what is running. `total_keys` is 0 if it is unknown.
    pub(super) fn restart(&self, activity: &'static str, total_keys: u64) {
        self.total_keys.store(total_keys, Relaxed);
        self.keys.store(0, Relaxed);
        self.bytes.store(0, Relaxed);
        *self.activity.lock() = Some(activity);
    }

    pub(super) fn current(&self) -> Option<ImportProgress> {
        let step = (*self.activity.lock())?.to_owned();
        let [keys, total_keys, bytes] =
            [&self.keys, &self.total_keys, &self.bytes].map(|count| count.load(Relaxed));
        Some(ImportProgress { step, keys, total_keys, bytes })
    }

    pub(super) fn add_key(&self) {
        self.keys.fetch_add(1, Relaxed);
    }

    pub(super) fn add_bytes(&self, bytes: usize) {
        self.bytes.fetch_add(bytes as u64, Relaxed);
    }

    /// A sentence for operators, while an activity is running.
    pub(super) fn sentence(&self) -> Option<String> {
        let activity = (*self.activity.lock())?;
        Some(match (self.keys.load(Relaxed), self.bytes.load(Relaxed)) {
            (keys, 0) => format!("{activity}: {keys} keys so far"),
            (0, bytes) => format!("{activity}: {bytes} bytes so far"),
            (keys, bytes) => format!("{activity}: {keys} keys, {bytes} bytes so far"),
        })
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        *self.0.activity.lock() = None;
    }
}

/// A reader that adds its bytes to a progress.
pub(super) struct CountingReader<R>(pub(super) R, pub(super) Arc<Progress>);

impl<R: Read> Read for CountingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).inspect(|bytes| self.1.add_bytes(*bytes))
    }
}
