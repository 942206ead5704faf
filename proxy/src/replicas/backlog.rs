//! The end of the stream that was sent to a replica.

use std::collections::VecDeque;

#[derive(Default)]
pub(super) struct Backlog {
    bytes: VecDeque<u8>,
    /// The length of the whole stream.
    pub(super) offset: u64,
}

impl Backlog {
    /// Appends to the stream, and keeps its last `limit` bytes.
    pub(super) fn push(&mut self, bytes: &[u8], limit: usize) {
        self.offset += bytes.len() as u64;
        let kept = &bytes[bytes.len().saturating_sub(limit)..];
        self.bytes.drain(..(self.bytes.len() + kept.len()).saturating_sub(limit));
        self.bytes.extend(kept);
    }

    /// The stream after this offset, if all of that is kept.
    pub(super) fn after(&self, offset: u64) -> Option<Vec<u8>> {
        let missed = usize::try_from(self.offset.checked_sub(offset)?).ok()?;
        Some(self.bytes.range(self.bytes.len().checked_sub(missed)?..).copied().collect())
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn it_serves_exactly_the_last_bytes() {
        for parts in [&["abcdef"][..], &["ab", "cdef"], &["abc", "def"], &["a", "bcdef"]] {
            let mut backlog = super::Backlog::default();
            parts.iter().for_each(|part| backlog.push(part.as_bytes(), 4));
            let expected = [None, Some("cdef"), Some("def"), Some(""), None].map(|rest| rest.map(Vec::from));
            assert_eq!([1, 2, 3, 6, 7].map(|offset| backlog.after(offset)), expected);
        }
    }
}
