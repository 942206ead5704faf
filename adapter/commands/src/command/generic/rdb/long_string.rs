//! Reads a string in chunks.

use adapter_api::error::Outcome;

use super::BAD_FORMAT;
use super::lzf::Decompressor;
use super::reader::Source;

/// Every chunk but the last has at least this size.
pub const CHUNK_BYTES: usize = 256 << 10;
/// Compressed bytes that are read at a time. They expand to 88 times as many at most.
pub const COMPRESSED_STEP: u64 = 1024;

/// The unread part of a string.
#[derive(Debug)]
pub struct LongString {
    /// The remaining bytes in the file.
    stored: u64,
    /// The remaining bytes after decompression.
    len: u64,
    decompressor: Option<Decompressor>,
}

impl LongString {
    /// A string of this length.
    pub fn plain(len: u64) -> Self {
        Self { stored: len, len, decompressor: None }
    }

    /// A string that takes `stored` bytes in the file.
    pub fn compressed(stored: u64, len: u64) -> Self {
        Self { stored, len, decompressor: Some(Decompressor::default()) }
    }

    /// The next chunk; none at the end.
    pub fn next<'a>(&mut self, source: &mut impl Source<'a>) -> Outcome<Option<Vec<u8>>> {
        let mut chunk = Vec::new();
        while self.stored > 0 && chunk.len() < CHUNK_BYTES {
            let step = if self.decompressor.is_some() { COMPRESSED_STEP } else { CHUNK_BYTES as u64 };
            let bytes = source.take(step.min(self.stored))?;
            self.stored -= bytes.len() as u64;
            match &mut self.decompressor {
                Some(decompressor) => decompressor.push(&bytes, &mut chunk).ok_or(BAD_FORMAT)?,
                None => chunk = bytes.into_owned(),
            }
        }
        self.len = self.len.checked_sub(chunk.len() as u64).ok_or(BAD_FORMAT)?;
        if !chunk.is_empty() {
            return Ok(Some(chunk));
        }
        let is_complete = self.len == 0 && self.decompressor.as_ref().is_none_or(Decompressor::is_complete);
        if is_complete { Ok(None) } else { Err(BAD_FORMAT) }
    }
}
