//! Reads a string in chunks.

use adapter_api::error::Outcome;
use adapter_commands::command::generic::rdb::BAD_FORMAT;
use adapter_commands::command::generic::rdb::lzf::Decompressor;
use adapter_commands::command::generic::rdb::reader::Source;

use super::output::COMMAND_BYTES;

/// Compressed bytes that are read at a time. They expand to 88 times as many at most.
pub(super) const COMPRESSED_STEP: u64 = 1024;

/// The unread part of a string.
#[derive(Debug)]
pub(super) struct LongString {
    /// The remaining bytes in the file.
    stored: u64,
    /// The remaining bytes after decompression.
    len: u64,
    decompressor: Option<Decompressor>,
}

impl LongString {
    pub(super) fn plain(len: u64) -> Self {
        Self { stored: len, len, decompressor: None }
    }

    pub(super) fn compressed(stored: u64, len: u64) -> Self {
        Self { stored, len, decompressor: Some(Decompressor::default()) }
    }

    /// The next chunk; none at the end.
    pub(super) fn next<'a>(&mut self, source: &mut impl Source<'a>) -> Outcome<Option<Vec<u8>>> {
        let mut chunk = Vec::new();
        while self.stored > 0 && chunk.len() < COMMAND_BYTES {
            let step = if self.decompressor.is_some() { COMPRESSED_STEP } else { COMMAND_BYTES as u64 };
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
