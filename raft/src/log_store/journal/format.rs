//! Encoding of journal file headers and records.

use std::path::Path;

use bytes::{Buf, BufMut};

use super::ReadError;
use crate::data_id::DataId;
use crate::log_store::append_file::ALIGNMENT;
use crate::log_store::blocks::{BLOCK, Blocks};

const HEADER_MAGIC: &[u8; 4] = b"KRJL";
const VERSION: u32 = 1;
/// A header without its checksum.
const HEADER_BYTES: usize = 4 + 4 + 16 + 8 + 8 + 8;

pub(super) const RECORD_MAGIC: &[u8; 4] = b"KRjr";
/// The length of a record header.
pub(super) const HEAD_BYTES: usize = 4 + 4 + 8 + 8 + 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) data: DataId,
    pub(super) first: u64,
    pub(super) follows: u64,
    pub(super) kept: u64,
}

impl Header {
    /// Encodes the header as the first block of a file.
    pub(super) fn encode(&self) -> Blocks {
        let mut bytes = Vec::with_capacity(HEADER_BYTES + 4);
        bytes.put_slice(HEADER_MAGIC);
        bytes.put_u32_le(VERSION);
        bytes.put_u128_le(self.data.0);
        bytes.put_u64_le(self.first);
        bytes.put_u64_le(self.follows);
        bytes.put_u64_le(self.kept);
        bytes.put_u32_le(crc32c::crc32c(&bytes));
        let mut blocks = Blocks::with_capacity(BLOCK);
        blocks.extend(&bytes);
        blocks
    }

    /// Returns `None` for a new file whose header was not written, or only in part.
    pub(super) fn decode(path: &Path, file: &[u8]) -> Result<Option<Self>, ReadError> {
        let (content, rest) = file.split_at_checked(HEADER_BYTES).unwrap_or_default();
        if rest.len() < size_of::<u32>() || content.iter().all(|byte| *byte == 0) {
            return Ok(None);
        }
        let is_whole = rest.first_chunk() == Some(&crc32c::crc32c(content).to_le_bytes());
        let mut fields = content
            .strip_prefix(HEADER_MAGIC.as_slice())
            .filter(|_| is_whole)
            .ok_or_else(|| ReadError::Header(path.to_owned()))?;
        let version = fields.get_u32_le();
        if version > VERSION {
            return Err(ReadError::Version(version));
        }
        let data = DataId(fields.get_u128_le());
        let (first, follows, kept) = (fields.get_u64_le(), fields.get_u64_le(), fields.get_u64_le());
        Ok(Some(Self { data, first, follows, kept }))
    }
}

pub(super) struct Record<'a> {
    pub(super) number: u64,
    pub(super) synced: u64,
    pub(super) content: &'a [u8],
}

impl<'a> Record<'a> {
    /// Encodes the record header.
    pub(super) fn head(&self, data: DataId) -> [u8; HEAD_BYTES] {
        let mut head = [0; HEAD_BYTES];
        let mut out = &mut head[..];
        out.put_slice(RECORD_MAGIC);
        out.put_u32_le(self.content.len() as u32);
        out.put_u64_le(self.number);
        out.put_u64_le(self.synced);
        let crc = checksum(data, &head[..HEAD_BYTES - 4], self.content);
        head[HEAD_BYTES - 4..].copy_from_slice(&crc.to_le_bytes());
        head
    }

    /// Decodes the record at the start of `bytes`, if it is complete and intact.
    pub(super) fn decode(data: DataId, bytes: &'a [u8]) -> Option<Self> {
        let (head, rest) = bytes.split_at_checked(HEAD_BYTES)?;
        let mut fields = head.strip_prefix(RECORD_MAGIC.as_slice())?;
        let length = fields.get_u32_le() as usize;
        let (number, synced, crc) = (fields.get_u64_le(), fields.get_u64_le(), fields.get_u32_le());
        let content = rest.get(..length)?;
        (checksum(data, &head[..HEAD_BYTES - 4], content) == crc).then_some(Self { number, synced, content })
    }

    /// The size of a record on disk, including its header and padding.
    pub(super) fn room(content: usize) -> usize {
        (HEAD_BYTES + content).next_multiple_of(ALIGNMENT)
    }
}

fn checksum(data: DataId, head: &[u8], content: &[u8]) -> u32 {
    let crc = crc32c::crc32c_append(crc32c::crc32c(&data.0.to_le_bytes()), head);
    crc32c::crc32c_append(crc, content)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_of_a_header_counts_as_none() {
        let mut header = Header { data: DataId(7), first: 3, follows: 2, kept: 1 }.encode();
        for length in 0..=HEADER_BYTES + 5 {
            let found = Header::decode(Path::new("journal"), &header.whole()[..length]).unwrap();
            assert_eq!(found.is_some(), length >= HEADER_BYTES + 4, "{length} bytes");
        }
    }
}
