//! A queue of bytes that overflows to unlinked files. A source drops a replica that reads too slowly, and the log takes
//! data more slowly than the network delivers it.

use std::fs::File;
use std::io::{self, BufRead, Read};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{Receiver, Sender, channel};

use bytes::{Buf, Bytes};

use crate::resp::client::closed;

/// Once this many bytes are queued, further bytes go to disk.
const MEMORY_BYTES: u64 = 8 << 20;
/// The smallest write to a file.
const CHUNK_BYTES: usize = 256 << 10;
/// The size at which a new file is started. A file is freed once all of it is read.
const FILE_BYTES: u64 = 64 << 20;

enum Chunk {
    Memory(Vec<u8>),
    File { file: Arc<File>, offset: u64, len: usize },
}

pub(super) struct Writer {
    chunks: Sender<io::Result<Chunk>>,
    /// Bytes in `chunks`.
    queued: Arc<AtomicU64>,
    /// Bytes that wait for more to fill a chunk.
    tail: Vec<u8>,
    /// The file that is written, and its length.
    file: Option<(Arc<File>, u64)>,
    directory: PathBuf,
    disk_bytes: u64,
}

pub(super) struct Reader {
    chunks: Receiver<io::Result<Chunk>>,
    queued: Arc<AtomicU64>,
    current: Bytes,
}

/// A spool that keeps about `disk_bytes` at most in `directory`.
pub(super) fn new(directory: PathBuf, disk_bytes: u64) -> (Writer, Reader) {
    let ((sender, chunks), queued) = (channel(), Arc::<AtomicU64>::default());
    let reader = Reader { chunks, queued: Arc::clone(&queued), current: Bytes::new() };
    (Writer { chunks: sender, queued, tail: Vec::new(), file: None, directory, disk_bytes }, reader)
}

impl Writer {
    pub(super) fn has_room(&self) -> bool {
        self.queued.load(Relaxed) < MEMORY_BYTES + self.disk_bytes
    }

    /// Appends bytes. While no input arrives, call it periodically with an empty slice to flush the tail.
    pub(super) fn push(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.tail.extend_from_slice(bytes);
        let len = self.tail.len();
        let chunk = if len > 0 && self.queued.load(Relaxed) < MEMORY_BYTES {
            self.file = None;
            Chunk::Memory(std::mem::take(&mut self.tail))
        } else if len >= CHUNK_BYTES && self.disk_bytes > 0 {
            self.write_tail().map_err(|error| io::Error::other(format!("cannot buffer on disk: {error}")))?
        } else {
            return Ok(());
        };
        self.queued.fetch_add(len as u64, Relaxed);
        self.chunks.send(Ok(chunk)).map_err(|_| closed())
    }

    fn write_tail(&mut self) -> io::Result<Chunk> {
        let (file, offset) = match self.file.take() {
            Some((file, length)) if length < FILE_BYTES => (file, length),
            _ => (Arc::new(tempfile::tempfile_in(&self.directory)?), 0),
        };
        file.write_all_at(&self.tail, offset)?;
        let len = self.tail.len();
        self.tail.clear();
        self.file = Some((Arc::clone(&file), offset + len as u64));
        Ok(Chunk::File { file, offset, len })
    }

    /// The reader gets the error after everything that was pushed.
    pub(super) fn fail(self, error: io::Error) {
        self.queued.fetch_add(self.tail.len() as u64, Relaxed);
        // The reader may have gone.
        let _ = self.chunks.send(Ok(Chunk::Memory(self.tail)));
        let _ = self.chunks.send(Err(error));
    }
}

impl Reader {
    /// Whether the next read would wait.
    pub(super) fn is_idle(&self) -> bool {
        self.current.is_empty() && self.queued.load(Relaxed) == 0
    }
}

impl BufRead for Reader {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.current.is_empty() {
            self.current = match self.chunks.recv().map_err(|_| closed())?? {
                Chunk::Memory(bytes) => bytes.into(),
                Chunk::File { file, offset, len } => {
                    let mut bytes = vec![0; len];
                    file.read_exact_at(&mut bytes, offset)?;
                    bytes.into()
                }
            };
            self.queued.fetch_sub(self.current.len() as u64, Relaxed);
        }
        Ok(&self.current)
    }

    fn consume(&mut self, amount: usize) {
        self.current.advance(amount);
    }
}

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if buffer.is_empty() {
            return Ok(0);
        }
        let read = self.fill_buf()?.read(buffer)?;
        self.consume(read);
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_keep_their_order_through_memory_and_disk() {
        let directory = tempfile::tempdir().unwrap();
        let (mut writer, mut reader) = new(directory.path().to_owned(), 2 << 20);
        let (mut written, mut read) = (Vec::new(), vec![0; 3 << 20]);
        for round in 0..2 {
            while writer.has_room() {
                let piece = vec![(written.len() % 251) as u8; 70_001];
                writer.push(&piece).unwrap();
                written.extend(piece);
            }
            assert!(writer.file.is_some());
            if round == 0 {
                reader.read_exact(&mut read).unwrap();
            }
        }
        writer.fail(io::Error::other("the end"));
        assert_eq!(reader.read_to_end(&mut read).unwrap_err().to_string(), "the end");
        assert!(read == written && reader.is_idle());
    }

    #[test]
    fn bytes_spill_to_disk_from_the_memory_and_chunk_limits_on() {
        let directory = tempfile::tempdir().unwrap();
        for queued in MEMORY_BYTES - 1..=MEMORY_BYTES + 1 {
            for length in CHUNK_BYTES - 1..=CHUNK_BYTES + 1 {
                let (mut writer, mut reader) = new(directory.path().to_owned(), 1);
                writer.push(&vec![0; queued as usize]).unwrap();
                assert_eq!(writer.has_room(), queued <= MEMORY_BYTES);
                let chunk = vec![1; length];
                writer.push(&chunk).unwrap();
                assert_eq!(writer.file.is_some(), queued >= MEMORY_BYTES && length >= CHUNK_BYTES);
                assert_eq!(reader.fill_buf().unwrap().len() as u64, queued);
                reader.consume(queued as usize);
                writer.push(&[]).unwrap();
                drop(writer);
                assert!(reader.fill_buf().unwrap() == chunk);
            }
        }
    }

    #[test]
    fn a_new_file_starts_at_the_file_limit() {
        let directory = tempfile::tempdir().unwrap();
        for length in FILE_BYTES - 1..=FILE_BYTES + 1 {
            let (mut writer, mut reader) = new(directory.path().to_owned(), 2 * FILE_BYTES);
            // A sparse file stands in for the earlier chunks.
            writer.file = Some((Arc::new(tempfile::tempfile_in(&directory).unwrap()), length));
            writer.queued.store(MEMORY_BYTES, Relaxed);
            let chunk = vec![1; CHUNK_BYTES];
            writer.push(&chunk).unwrap();
            assert_eq!(writer.file.unwrap().1 == CHUNK_BYTES as u64, length >= FILE_BYTES);
            assert!(reader.fill_buf().unwrap() == chunk);
        }
    }
}
