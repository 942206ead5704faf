//! Chooses the rows of a key that are read ahead.

use std::ops::Range;

use adapter_api::keyspace::End;

use super::window::{FIRST_WINDOW, GROWTH, Window};

/// Rounds of reading ahead in one hash. Its fields are read in any order, so more would be wasted on a large one.
pub(crate) const HASH_ROUNDS: u32 = 6;
/// Reading ahead starts with this many pops in a row from one list.
pub(crate) const STREAK: u64 = 4;
/// A walk over all content loads the first rows of this many keys at once, and looks for them among this many records.
pub(crate) const WALK_KEYS: usize = 128;
pub(crate) const WALK_RECORDS: usize = 4096;
/// The rows that a full scan examines for [`Window::FULL_SCAN`].
pub(crate) const FULL_SCAN_ROWS: usize = 32 * 1024;

/// The misses of a command or run in one list or hash.
#[derive(Default)]
pub(crate) struct MissedRows {
    /// In a list, the positions last covered and the window size.
    last: Option<(Range<u64>, u64)>,
    /// In a hash, the number of rounds with a miss.
    rounds: u32,
}

impl MissedRows {
    /// The positions before and after the missed ones. The window grows while a list is read in one direction.
    pub(crate) fn in_list(&mut self, missed: Range<u64>, limit: Window) -> [Range<u64>; 2] {
        let (before, after) = match &self.last {
            Some((last, window)) if missed.start >= last.end && missed.start - last.end < *window => {
                (0, window * GROWTH)
            }
            Some((last, window)) if missed.end <= last.start && last.start - missed.end < *window => {
                (window * GROWTH, 0)
            }
            // Both ends are being read.
            Some((_, window)) if missed.end - missed.start > *window => (window * GROWTH, window * GROWTH),
            _ => (FIRST_WINDOW, FIRST_WINDOW),
        };
        let (before, after) = (before.min(limit.count), after.min(limit.count));
        let covered = missed.start.saturating_sub(before)..missed.end.saturating_add(after);
        self.last = Some((covered.clone(), before.max(after)));
        [covered.start..missed.start, missed.end..covered.end]
    }

    /// From the second miss on, a growing part of the hash.
    pub(crate) fn in_hash(&mut self, limit: Window) -> Option<Window> {
        let earlier = self.rounds;
        self.rounds += 1;
        (1..=HASH_ROUNDS).contains(&earlier).then(|| limit.at_most(FIRST_WINDOW * GROWTH.pow(earlier)))
    }
}

/// The positions at one end of a span, once the pops from its list form a streak. `len` gives an element's average size.
pub(crate) fn for_pops(pops: u64, span: &Range<u64>, end: End, len: impl Fn() -> u64) -> Option<Range<u64>> {
    let window = (pops >= STREAK).then(|| Window::POPS.share(1, len()).at_most(pops * STREAK))?;
    let count = Some(window.count.min(span.end - span.start)).filter(|count| *count >= STREAK)?;
    Some(if end == End::Head { span.start..span.start + count } else { span.end - count..span.end })
}

/// The first rows of a key in a walk: two chunks, or about 8 KiB of rows of `len` bytes. The rest is read sequentially.
pub(crate) fn for_walk(is_chunked: bool, len: u64) -> u64 {
    if is_chunked { 2 } else { 1 + 8 * 1024 / len.max(1) }
}
