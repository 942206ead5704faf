//! The disk space that the next snapshot needs, if it is a full dump.
//!
//! Only a new dump frees the last one and the log. If clients could fill its space, their deletions would free nothing.

use std::io::{self, Write};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

/// The measurements from which that space is estimated.
#[derive(Debug, Default)]
pub(crate) struct NextDump {
    is_needed: AtomicBool,
    snapshot_bytes: AtomicU64,
    /// All bytes that were appended to the log, and those of them that the newest snapshot covers.
    appended: AtomicU64,
    covered: AtomicU64,
    /// The part of the dump that is on disk already.
    written: AtomicU64,
}

impl NextDump {
    pub(crate) fn note_snapshot(&self, bytes: u64, next_is_checkpoint: bool, covered: u64) {
        self.covered.store(covered, Relaxed);
        self.is_needed.store(!next_is_checkpoint, Relaxed);
        self.snapshot_bytes.store(bytes, Relaxed);
    }

    pub(crate) fn note_log(&self, appended: u64) {
        self.appended.store(appended, Relaxed);
    }

    /// Counts what is written to `out` as part of the dump, until the returned writer is dropped.
    pub(crate) fn count<W>(&self, out: W) -> Counted<'_, W> {
        Counted(out, &self.written)
    }

    /// The bytes still to be written. The first call of `live_bytes` scans the storage, so it waits until the dump is a
    /// considerable part of the `free` bytes.
    pub(super) fn bytes(&self, free: u64, live_bytes: impl FnOnce() -> Option<u64>) -> u64 {
        let log = self.appended.load(Relaxed).saturating_sub(self.covered.load(Relaxed));
        let grown = self.snapshot_bytes.load(Relaxed) + log;
        if !self.is_needed.load(Relaxed) || grown < free / 4 {
            return 0;
        }
        grown.min(live_bytes().unwrap_or(0)).saturating_sub(self.written.load(Relaxed))
    }
}

/// The writer of a dump.
pub(crate) struct Counted<'a, W>(W, &'a AtomicU64);

impl<W> Counted<'_, W> {
    pub(crate) const fn get_ref(&self) -> &W {
        &self.0
    }
}

impl<W: Write> Write for Counted<'_, W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.0.write(bytes)?;
        self.1.fetch_add(count as u64, Relaxed);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl<W> Drop for Counted<'_, W> {
    fn drop(&mut self) {
        self.1.store(0, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dump_needs_the_smaller_estimate_less_what_is_written() {
        let dump = NextDump::default();
        dump.note_snapshot(70, false, 200);
        dump.note_log(230);
        assert_eq!([99, 100, 101].map(|live| dump.bytes(0, || Some(live))), [99, 100, 100]);
        assert_eq!([400, 404].map(|free| dump.bytes(free, || Some(500))), [100, 0]);
        let mut out = dump.count(io::sink());
        out.write_all(&[0; 40]).unwrap();
        assert_eq!(dump.bytes(0, || Some(500)), 60);
        drop(out);
        assert_eq!(dump.bytes(0, || Some(500)), 100);
        dump.note_snapshot(70, true, 200);
        assert_eq!(dump.bytes(0, || Some(500)), 0);
    }
}
