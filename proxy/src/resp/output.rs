//! A connection's output queue. Small replies are copied into a buffer; large values are queued by reference.

use std::collections::VecDeque;
use std::io::IoSlice;

use bytes::{Buf, Bytes, BytesMut};

/// Bulk strings of at least this size are not copied.
pub(crate) const LARGE: usize = 16 * 1024;
/// At this size the buffer is sealed and a new one started, so that growth does not copy earlier replies.
const CHUNK: usize = 64 * 1024;
/// The maximum number of chunks per vectored write.
pub const SLICES: usize = 64;

/// The unsent output of a connection, in order.
#[derive(Debug, Default)]
pub struct Output {
    closed: VecDeque<Bytes>,
    closed_bytes: usize,
    /// The bytes of the first chunk that are sent.
    sent: usize,
    open: BytesMut,
}

impl Output {
    /// The open buffer at the tail of the queue, for appending a small reply.
    pub fn open(&mut self) -> &mut BytesMut {
        if self.open.len() >= CHUNK {
            self.close();
        }
        &mut self.open
    }

    /// Adds bytes without copying them.
    pub fn push(&mut self, bytes: Bytes) {
        self.close();
        self.closed_bytes += bytes.len();
        self.closed.push_back(bytes);
    }

    /// The number of unsent bytes.
    pub fn len(&self) -> usize {
        self.closed_bytes + self.open.len()
    }

    /// The bytes that are still in memory. A chunk is freed only when all of it is sent.
    pub(crate) fn memory(&self) -> usize {
        self.len() + self.sent
    }

    /// The length and capacity of the open buffer.
    pub(crate) fn open_bytes(&self) -> (usize, usize) {
        (self.open.len(), self.open.capacity())
    }

    /// The number of sealed chunks, and their size including queue overhead.
    pub fn pieces(&self) -> (usize, usize) {
        (self.closed.len(), self.closed_bytes + self.closed.len() * size_of::<Bytes>())
    }

    /// Whether all output is sent.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Fills `slices` with the next chunks to send, and returns their number.
    pub fn slices<'a>(&'a self, slices: &mut [IoSlice<'a>; SLICES]) -> usize {
        let pieces = self.closed.iter().map(|piece| &piece[..]).chain(std::iter::once(&self.open[..]));
        let mut count = 0;
        for (slot, piece) in slices.iter_mut().zip(pieces.filter(|piece| !piece.is_empty())) {
            *slot = IoSlice::new(piece);
            count += 1;
        }
        count
    }

    /// Discards the first `sent` bytes.
    pub fn advance(&mut self, mut sent: usize) {
        while let Some(piece) = self.closed.front_mut() {
            let part = sent.min(piece.len());
            piece.advance(part);
            self.closed_bytes -= part;
            sent -= part;
            if !piece.is_empty() {
                self.sent += part;
                return;
            }
            self.sent = 0;
            self.closed.pop_front();
        }
        if sent < self.open.len() {
            self.open.advance(sent);
        } else if self.open.capacity() > 4 * CHUNK {
            self.open = BytesMut::new();
        } else {
            self.open.clear();
        }
    }

    fn close(&mut self) {
        if !self.open.is_empty() {
            self.closed_bytes += self.open.len();
            self.closed.push_back(self.open.split().freeze());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_buffer_is_sealed_at_the_chunk_size() {
        for n in CHUNK - 1..=CHUNK + 1 {
            let mut output = Output::default();
            output.open().resize(n, 0);
            output.open().extend_from_slice(b"x");
            assert_eq!((output.len(), output.pieces().0), (n + 1, usize::from(n >= CHUNK)));
            output.advance(n);
            assert_eq!((output.len(), &output.open[..]), (1, &b"x"[..]));
        }
    }

    #[test]
    fn a_chunk_takes_its_memory_until_all_of_it_is_sent() {
        let mut output = Output::default();
        (0..2).for_each(|_| output.push(Bytes::from_static(b"abc")));
        let memory = [1, 1, 2, 2].map(|sent| {
            output.advance(sent);
            output.memory()
        });
        assert_eq!(memory, [6, 6, 3, 0]);
    }

    #[test]
    fn one_write_takes_a_limited_number_of_chunks() {
        for n in SLICES - 1..=SLICES + 1 {
            let mut output = Output::default();
            (0..n).for_each(|_| output.push(Bytes::from_static(b"x")));
            let count = output.slices(&mut [IoSlice::new(&[]); SLICES]);
            output.advance(count);
            assert_eq!((count, output.len()), (n.min(SLICES), n.saturating_sub(SLICES)));
        }
    }
}
