//! Verifies a snapshot on a background thread while it is streamed to an output.

use std::io::{self, BufRead, Cursor, Read, Write};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;

use adapter::StorageError;
use adapter::snapshot::{Survey, survey};

/// The number of chunks that may be queued for verification.
const WAITING: usize = 4;

/// A writer that forwards and verifies a snapshot.
pub(super) struct VerifyingWriter<W> {
    output: W,
    bytes: u64,
    pieces: SyncSender<Vec<u8>>,
    checking: JoinHandle<Result<Survey, StorageError>>,
}

impl<W: Write> VerifyingWriter<W> {
    pub(super) fn new(output: W) -> Self {
        let (pieces, received) = sync_channel(WAITING);
        let checking = std::thread::spawn(move || survey(ChunkReader { received, piece: Cursor::default() }));
        Self { output, bytes: 0, pieces, checking }
    }

    /// Returns the snapshot's summary and size, or an error if it is truncated or corrupt.
    pub(super) fn finish(self) -> Result<(Survey, u64), String> {
        drop(self.pieces);
        let survey = self.checking.join().map_err(|_| "the verification was interrupted")?;
        Ok((survey.map_err(|error| error.to_string())?, self.bytes))
    }
}

impl<W: Write> Write for VerifyingWriter<W> {
    fn write(&mut self, piece: &[u8]) -> io::Result<usize> {
        self.output.write_all(piece)?;
        self.bytes += piece.len() as u64;
        // The verifier exits on the first error, which `finish` reports.
        let _ = self.pieces.send(piece.to_owned());
        Ok(piece.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }
}

/// Reads chunks from a channel, with EOF when the sender is dropped.
struct ChunkReader {
    received: Receiver<Vec<u8>>,
    piece: Cursor<Vec<u8>>,
}

impl Read for ChunkReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.piece.fill_buf()?.is_empty() {
            let Ok(piece) = self.received.recv() else { return Ok(0) };
            self.piece = Cursor::new(piece);
        }
        self.piece.read(buffer)
    }
}

#[cfg(test)]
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
