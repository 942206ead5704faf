//! Verifies a snapshot on a background thread while it is streamed to an output.

use std::io::{self, Read, Write};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;

use adapter::StorageError;
use adapter::snapshot::{Survey, survey};

/// The number of chunks that may be queued for verification.
const WAITING: usize = 4;

type Checking = JoinHandle<Result<Survey, StorageError>>;

/// The stream is not a valid snapshot, or could not be verified.
#[derive(Debug, thiserror::Error)]
pub(super) enum CheckError {
    #[error("the verification was interrupted")]
    EndedEarly,
    #[error(transparent)]
    Damaged(#[from] StorageError),
}

/// A writer that forwards and verifies a snapshot.
pub(super) struct VerifyingWriter<W> {
    output: W,
    bytes: u64,
    pieces: Option<SyncSender<Vec<u8>>>,
    checking: Option<Checking>,
}

impl<W: Write> VerifyingWriter<W> {
    pub(super) fn new(output: W) -> Self {
        let (pieces, received) = sync_channel(WAITING);
        let checking = std::thread::spawn(move || survey(ChunkReader { received, piece: Vec::new(), at: 0 }));
        Self { output, bytes: 0, pieces: Some(pieces), checking: Some(checking) }
    }

    /// Returns the snapshot's summary and size, or an error if it is truncated or corrupt.
    pub(super) fn finish(mut self) -> Result<(Survey, u64), CheckError> {
        drop(self.pieces.take());
        let ended = self.checking.take().and_then(|checking| checking.join().ok());
        let survey = ended.ok_or(CheckError::EndedEarly)??;
        Ok((survey, self.bytes))
    }
}

impl<W: Write> Write for VerifyingWriter<W> {
    fn write(&mut self, piece: &[u8]) -> io::Result<usize> {
        self.output.write_all(piece)?;
        self.bytes += piece.len() as u64;
        // The verifier exits on the first error, which `finish` reports.
        if self.pieces.as_ref().is_some_and(|pieces| pieces.send(piece.to_owned()).is_err()) {
            self.pieces = None;
        }
        Ok(piece.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }
}

/// Reads chunks from a channel, with EOF when the sender is dropped.
struct ChunkReader {
    received: Receiver<Vec<u8>>,
    piece: Vec<u8>,
    at: usize,
}

impl Read for ChunkReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.at == self.piece.len() {
            let Ok(piece) = self.received.recv() else { return Ok(0) };
            (self.piece, self.at) = (piece, 0);
        }
        let length = buffer.len().min(self.piece.len() - self.at);
        buffer[..length].copy_from_slice(&self.piece[self.at..self.at + length]);
        self.at += length;
        Ok(length)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may panic")]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_snapshot_is_forwarded_and_reported_as_corrupt() {
        let mut output = Vec::new();
        let mut checked = VerifyingWriter::new(&mut output);
        for _ in 0..100 {
            checked.write_all(&[7; 100_000]).unwrap();
        }
        assert!(checked.finish().is_err());
        assert_eq!(output.len(), 10_000_000);
    }
}
