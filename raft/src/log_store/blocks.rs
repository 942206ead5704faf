//! Bytes that are written in whole blocks, from a place in memory that a disk can read by itself.

/// What devices and file systems read and write at least.
pub(super) const BLOCK: usize = 4096;

/// Bytes that begin at a multiple of [`BLOCK`] in memory.
#[derive(Debug)]
pub(super) struct Blocks {
    /// What stands before `start` is only there to begin at the right place.
    bytes: Vec<u8>,
    start: usize,
}

impl Blocks {
    /// None yet, and room for some.
    pub(super) fn with_capacity(capacity: usize) -> Self {
        let mut bytes: Vec<u8> = Vec::with_capacity(capacity + 2 * BLOCK);
        let start = bytes.as_ptr().align_offset(BLOCK);
        bytes.resize(start, 0);
        Self { bytes, start }
    }

    /// So many zeros.
    pub(super) fn zeros(count: usize) -> Self {
        let mut blocks = Self::with_capacity(count);
        blocks.bytes.resize(blocks.start + count, 0);
        blocks
    }

    /// How many there are.
    pub(super) fn len(&self) -> usize {
        self.bytes.len() - self.start
    }

    /// Adds some.
    pub(super) fn extend(&mut self, more: &[u8]) {
        // One block stays free for what fills up the last one.
        if self.bytes.capacity() - self.bytes.len() < more.len() + BLOCK {
            let mut larger = Self::with_capacity((self.len() + more.len()).next_power_of_two());
            larger.bytes.extend_from_slice(&self.bytes[self.start..]);
            *self = larger;
        }
        self.bytes.extend_from_slice(more);
    }

    /// All of them, and zeros up to the end of a block.
    pub(super) fn whole(&mut self) -> &[u8] {
        let len = self.len().next_multiple_of(BLOCK);
        self.bytes.resize(self.start + len, 0);
        &self.bytes[self.start..]
    }

    /// All of them, to be read into.
    pub(super) fn as_mut(&mut self) -> &mut [u8] {
        &mut self.bytes[self.start..]
    }

    /// All of them, without a copy.
    pub(super) fn into_bytes(self) -> bytes::Bytes {
        bytes::Bytes::from(self.bytes).slice(self.start..)
    }

    /// Keeps those from `first` up to `end`, and no more memory than `most` for them.
    pub(super) fn keep(&mut self, first: usize, end: usize, most: usize) {
        if self.bytes.capacity() > most.max(2 * (end - first)) + 2 * BLOCK {
            let mut smaller = Self::with_capacity(most);
            smaller.bytes.extend_from_slice(&self.bytes[self.start + first..self.start + end]);
            *self = smaller;
            return;
        }
        self.bytes.copy_within(self.start + first..self.start + end, self.start);
        self.bytes.truncate(self.start + end - first);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn they_begin_at_a_block_however_many_there_are_and_keep_what_they_had() {
        let mut blocks = Blocks::with_capacity(100);
        let mut had = Vec::new();
        for count in [10, 5000, 1, 70_000, 4096, 300_000, 8] {
            let more: Vec<u8> = (0..count).map(|at| (at % 251) as u8).collect();
            blocks.extend(&more);
            had.extend_from_slice(&more);
            let (len, whole) = (blocks.len(), blocks.whole());
            assert_eq!(whole.as_ptr().align_offset(BLOCK), 0);
            assert!(whole.len() % BLOCK == 0 && whole.len() - len < BLOCK);
            assert!(whole[..len] == had && whole[len..].iter().all(|byte| *byte == 0));
            let first = len / BLOCK * BLOCK;
            blocks.keep(first, len, 64 * 1024);
            had.drain(..first);
            assert!(blocks.bytes.capacity() < 100_000 && blocks.len() == had.len());
        }
    }
}
