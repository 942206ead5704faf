//! A page of the record cache. An entry's place is its key in the meta column family.
//!
//! ```text
//! entry := hash u32 | length of the place u32 | length of the record u32 | place | record
//! ```
//! Two reserved record lengths mark a deleted key and a superseded entry.

/// The size of an entry's header in bytes.
const HEAD: usize = 12;
/// The record length that marks a deleted key.
const REMOVED: u32 = u32::MAX;
/// The record length that marks a superseded entry.
const SUPERSEDED: u32 = u32::MAX - 1;

/// A fixed-capacity buffer of consecutive entries.
#[derive(Clone, Default)]
pub(super) struct Page {
    bytes: Vec<u8>,
}

/// A decoded entry.
pub(super) struct Entry<'p> {
    /// The hash of `place`, as stored in the index.
    pub(super) hash: u32,
    /// The key in the meta column family.
    pub(super) place: &'p [u8],
    /// Its record; none if it has been removed.
    pub(super) record: Option<&'p [u8]>,
}

impl Page {
    /// Creates an empty page with this capacity.
    pub(super) fn with_room(bytes: usize) -> Self {
        Self { bytes: Vec::with_capacity(bytes) }
    }

    /// The encoded size of an entry.
    pub(super) fn room(place: &[u8], record: Option<&[u8]>) -> usize {
        HEAD + place.len() + record.map_or(0, <[u8]>::len)
    }

    /// Whether `bytes` more bytes fit.
    pub(super) fn has_room(&self, bytes: usize) -> bool {
        self.bytes.len() + bytes <= self.bytes.capacity()
    }

    /// The capacity in bytes.
    pub(super) fn size(&self) -> usize {
        self.bytes.capacity()
    }

    /// The bytes in use.
    pub(super) fn len(&self) -> usize {
        self.bytes.len()
    }

    pub(super) fn clear(&mut self) {
        self.bytes.clear();
    }

    /// Appends an entry and returns its offset.
    pub(super) fn add(&mut self, hash: u32, place: &[u8], record: Option<&[u8]>) -> u32 {
        let at = self.bytes.len() as u32;
        let length = record.map_or(REMOVED, |record| record.len() as u32);
        for number in [hash, place.len() as u32, length] {
            self.bytes.extend_from_slice(&number.to_le_bytes());
        }
        self.bytes.extend_from_slice(place);
        self.bytes.extend_from_slice(record.unwrap_or_default());
        at
    }

    /// A header field of the entry at `at`.
    fn number(&self, at: u32, which: usize) -> u32 {
        let from = at as usize + 4 * which;
        self.bytes[from..].first_chunk().map_or(0, |bytes| u32::from_le_bytes(*bytes))
    }

    /// The key of the entry at `at`.
    pub(super) fn place(&self, at: u32) -> &[u8] {
        let from = at as usize + HEAD;
        &self.bytes[from..from + self.number(at, 1) as usize]
    }

    /// Loads the start of the entry at `at` into the CPU cache.
    pub(super) fn touch(&self, at: u32) -> u8 {
        // A short entry spans up to four cache lines.
        let line = |line: usize| self.bytes[(at as usize + 64 * line).min(self.bytes.len() - 1)];
        line(0) ^ line(1) ^ line(2) ^ line(3)
    }

    /// The record of the entry at `at`.
    pub(super) fn record(&self, at: u32) -> Option<&[u8]> {
        let length = self.number(at, 2);
        if length >= SUPERSEDED {
            return None;
        }
        let from = at as usize + HEAD + self.number(at, 1) as usize;
        Some(&self.bytes[from..from + length as usize])
    }

    /// Overwrites the record of the entry at `at` if the lengths match. Returns whether they did.
    pub(super) fn write_over(&mut self, at: u32, record: Option<&[u8]>) -> bool {
        let Some(record) = record.filter(|record| record.len() as u32 == self.number(at, 2)) else {
            return false;
        };
        let from = at as usize + HEAD + self.number(at, 1) as usize;
        self.bytes[from..from + record.len()].copy_from_slice(record);
        true
    }

    /// Marks the entry at `at` as superseded.
    pub(super) fn discard(&mut self, at: u32) {
        // Add the record's length to the key's, so that iteration still skips the whole entry.
        let place = (Self::room(self.place(at), self.record(at)) - HEAD) as u32;
        let from = at as usize + 4;
        self.bytes[from..from + 4].copy_from_slice(&place.to_le_bytes());
        self.bytes[from + 4..from + 8].copy_from_slice(&SUPERSEDED.to_le_bytes());
    }

    /// The entries that are not superseded, with their offsets.
    pub(super) fn entries(&self) -> impl Iterator<Item = (u32, Entry<'_>)> {
        let mut next = 0;
        std::iter::from_fn(move || {
            while (next as usize) < self.bytes.len() {
                let at = next;
                let (place, record) = (self.place(at), self.record(at));
                next += Self::room(place, record) as u32;
                if self.number(at, 2) != SUPERSEDED {
                    return Some((at, Entry { hash: self.number(at, 0), place, record }));
                }
            }
            None
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn iteration_keeps_insertion_order_and_skips_superseded_entries() {
        let mut page = Page::with_room(1000);
        let first = page.add(1, b"first", Some(b"one"));
        let second = page.add(2, b"second", None);
        let third = page.add(3, b"third", Some(b""));
        assert_eq!((page.place(first), page.record(first)), (&b"first"[..], Some(&b"one"[..])));
        assert_eq!((page.place(second), page.record(second)), (&b"second"[..], None));
        assert!(page.write_over(first, Some(b"ONE")));
        assert!(!page.write_over(first, Some(b"longer")));
        assert!(!page.write_over(first, None));
        assert!(!page.write_over(second, Some(b"x")));
        let all = |page: &Page| {
            let entries = page.entries().map(|(at, entry)| (at, entry.hash, entry.place.to_vec()));
            entries.collect::<Vec<_>>()
        };
        let whole =
            [(first, 1, b"first".to_vec()), (second, 2, b"second".to_vec()), (third, 3, b"third".to_vec())];
        assert_eq!(all(&page), whole);
        assert_eq!(page.record(first), Some(&b"ONE"[..]));
        page.discard(first);
        assert_eq!(all(&page), whole[1..]);
        page.discard(second);
        assert_eq!(all(&page), whole[2..]);
        assert!(page.has_room(1000 - page.len()) && !page.has_room(1001 - page.len()));
    }
}
