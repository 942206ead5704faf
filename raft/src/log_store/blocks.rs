//! Block-aligned buffers for direct I/O.

/// The unit of alignment and length for direct I/O.
pub(super) const BLOCK: usize = 4096;

/// A byte buffer whose address is a multiple of [`BLOCK`].
#[derive(Debug)]
pub(super) struct Blocks {
    /// The bytes before `start` are alignment padding.
    bytes: Vec<u8>,
    start: usize,
}

impl Blocks {
    pub(super) fn with_capacity(capacity: usize) -> Self {
        let mut bytes: Vec<u8> = Vec::with_capacity(capacity + 2 * BLOCK);
        let start = bytes.as_ptr().align_offset(BLOCK);
        bytes.resize(start, 0);
        Self { bytes, start }
    }

    pub(super) fn zeros(count: usize) -> Self {
        let mut blocks = Self::with_capacity(count);
        blocks.bytes.resize(blocks.start + count, 0);
        blocks
    }

    pub(super) fn len(&self) -> usize {
        self.bytes.len() - self.start
    }

    pub(super) fn extend(&mut self, more: &[u8]) {
        // Keep one spare block, so that padding the last block never reallocates.
        if self.bytes.capacity() - self.bytes.len() < more.len() + BLOCK {
            let mut larger = Self::with_capacity((self.len() + more.len()).next_power_of_two());
            larger.bytes.extend_from_slice(&self.bytes[self.start..]);
            *self = larger;
        }
        self.bytes.extend_from_slice(more);
    }

    /// Pads the buffer with zeros to a block boundary and returns it.
    pub(super) fn whole(&mut self) -> &[u8] {
        let len = self.len().next_multiple_of(BLOCK);
        self.bytes.resize(self.start + len, 0);
        &self.bytes[self.start..]
    }

    pub(super) fn as_mut(&mut self) -> &mut [u8] {
        &mut self.bytes[self.start..]
    }

    /// Converts the buffer without copying.
    pub(super) fn into_bytes(self) -> bytes::Bytes {
        bytes::Bytes::from(self.bytes).slice(self.start..)
    }

    /// Retains only `first..end`, and shrinks an oversized allocation to a capacity of `most`.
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
    fn the_buffer_stays_aligned_and_keeps_its_content_when_resized() {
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
