//! The control block that `shim.c` maps.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

const PATTERN_BYTES: usize = 256;
const PATTERNS_OFFSET: usize = 16;

/// Stops a node after a file operation.
///
/// The patterns are extended globs for `OPERATION PATH OFFSET`, such as `write data/log/segment-* 0`.
#[derive(Clone, Copy, Debug)]
pub struct Trigger {
    /// The first operation that counts.
    pub first: &'static str,
    /// The later operations that count.
    pub counted: &'static str,
    /// The node stops after this many operations.
    pub count: u32,
}

/// The numeric fields, by their offsets.
#[derive(Clone, Copy)]
pub(super) enum Field {
    SyncMicroseconds = 0,
    Hangs = 4,
    IgnoresSyncs = 8,
    Countdown = 12,
}

pub(super) struct Control(File);

impl Control {
    pub(super) fn create(path: &Path) -> Self {
        fs::write(path, [0; PATTERNS_OFFSET + 2 * PATTERN_BYTES]).unwrap();
        Self(File::options().write(true).open(path).unwrap())
    }

    pub(super) fn set(&self, field: Field, value: u32) {
        self.0.write_all_at(&value.to_ne_bytes(), field as u64).unwrap();
    }

    pub(super) fn arm(&self, Trigger { first, counted, count }: Trigger) {
        let patterns = format!("{first:\0<PATTERN_BYTES$}{counted:\0<PATTERN_BYTES$}");
        self.0.write_all_at(patterns.as_bytes(), PATTERNS_OFFSET as u64).unwrap();
        self.set(Field::Countdown, count);
    }
}
