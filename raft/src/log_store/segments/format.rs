//! The segment file format.
//!
//! ```text
//! file    := header, padded to 4096 bytes | record*
//! header  := "KRSG" | length u16 | Header (postcard) | CRC-32C of the preceding fields
//! record  := salt u64 | length u32 | crc u32 | synced u64 | content | zeros up to a multiple of 8
//! content := State (postcard) | entry frame*
//! ```
//! Numbers are little-endian. A header fits into one sector, so it is replaced atomically. A record's `crc` is the
//! CRC-32C of its offset, its length, `synced` and its content.

use std::io;

use bytes::{Buf, BufMut};
use serde::{Deserialize, Serialize};

use crate::data_id::DataId;
use crate::log_store::append_file::ALIGNMENT;
use crate::log_store::blocks::{BLOCK, Blocks};
use crate::types::{LogId, Vote};

const MAGIC: &[u8; 4] = b"KRSG";
/// The unit that a disk writes atomically.
pub(super) const SECTOR: usize = 512;
/// The bytes before a record's content.
pub(super) const HEAD_BYTES: usize = 8 + 4 + 4 + 8;
/// The maximum number of points in a segment's sparse index. More would not fit in a header.
const MAX_INDEX_POINTS: u64 = 32;

/// Everything about the log except its entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct State {
    pub(crate) vote: Option<Vote>,
    pub(crate) committed: Option<LogId>,
    pub(crate) purged: Option<LogId>,
    /// The index after the last entry.
    pub(crate) end: u64,
}

impl State {
    /// The first index that is not purged.
    pub(crate) fn start(&self) -> u64 {
        self.purged.map_or(0, |purged| purged.index + 1)
    }
}

/// The sparse index of a segment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Layout {
    /// Where its last record ends; 0 if it has none.
    pub(super) bytes: u64,
    /// The offsets of selected records, including the first, each with the number of the segment's entries before it.
    pub(super) points: Vec<(u64, u64)>,
}

impl Layout {
    /// Notes a record that lies at `from..to` in a file whose records all begin before `size`.
    pub(super) fn add(&mut self, from: u64, to: u64, entries_before: u64, size: u64) {
        if self.points.last().is_none_or(|(last, _)| from >= last + size.div_ceil(MAX_INDEX_POINTS)) {
            self.points.push((from, entries_before));
        }
        self.bytes = to;
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Header {
    pub(super) data: DataId,
    /// Counts the log's segments, from 1.
    pub(super) sequence: u64,
    /// A random number that tells this segment's records from those of the file's earlier uses.
    pub(super) salt: u64,
    /// The state before the first record. Its `end` is the index of the segment's first entry.
    pub(super) state: State,
    /// The sparse index of the previous segment.
    pub(super) previous: Layout,
    /// Set once the next segment exists.
    pub(super) has_successor: bool,
}

impl Header {
    /// Encodes the header as the first block of a file.
    pub(super) fn encode(&self) -> io::Result<Blocks> {
        let body = postcard::to_vec(self).map_err(io::Error::other)?;
        let mut bytes = MAGIC.to_vec();
        bytes.put_u16_le(body.len() as u16);
        bytes.put_slice(&body);
        bytes.put_u32_le(crc32c::crc32c(&bytes));
        if bytes.len() > SECTOR {
            return Err(io::Error::other("a segment's header does not fit into a sector"));
        }
        let mut blocks = Blocks::with_capacity(BLOCK);
        blocks.extend(&bytes);
        Ok(blocks)
    }

    /// Decodes the start of a file. Returns `None` if it is corrupt.
    pub(super) fn decode(sector: &[u8]) -> Option<Self> {
        let mut rest = sector.strip_prefix(MAGIC.as_slice())?;
        let length = usize::from(rest.try_get_u16_le().ok()?);
        let (body, mut rest) = rest.split_at_checked(length)?;
        let covered = &sector[..sector.len() - rest.len()];
        (rest.try_get_u32_le().ok()? == crc32c::crc32c(covered)).then(|| postcard::from_bytes(body).ok())?
    }
}

/// A record that has passed its checksum.
pub(super) struct Record<'a> {
    /// The file was durable up to this offset when the record was written.
    pub(super) synced: u64,
    /// The log state after this record.
    pub(super) state: State,
    pub(super) frames: &'a [u8],
    /// The record's size on disk, including its header and padding.
    pub(super) room: usize,
}

impl<'a> Record<'a> {
    /// Encodes the header of a record at `offset` whose content is the concatenation of `content`.
    pub(super) fn head(
        salt: u64,
        offset: u64,
        synced: u64,
        content: &[&[u8]],
    ) -> io::Result<[u8; HEAD_BYTES]> {
        let length = u32::try_from(content.iter().map(|part| part.len()).sum::<usize>());
        let length = length.map_err(|_| io::Error::other("a record cannot exceed 4 GiB"))?;
        let mut head = [0; HEAD_BYTES];
        let mut out = &mut head[..];
        out.put_u64_le(salt);
        out.put_u32_le(length);
        out.put_u32_le(checksum(offset, length, synced, content));
        out.put_u64_le(synced);
        Ok(head)
    }

    /// The record at the start of `bytes`, which are from `offset` in the file, if an intact one is there.
    pub(super) fn decode(salt: u64, offset: u64, bytes: &'a [u8]) -> Option<Self> {
        let (mut head, rest) = bytes.split_at_checked(HEAD_BYTES)?;
        if head.get_u64_le() != salt {
            return None;
        }
        let (length, crc, synced) = (head.get_u32_le(), head.get_u32_le(), head.get_u64_le());
        let content = rest.get(..length as usize)?;
        if checksum(offset, length, synced, &[content]) != crc {
            return None;
        }
        let (state, frames) = postcard::take_from_bytes(content).ok()?;
        Some(Self { synced, state, frames, room: (HEAD_BYTES + content.len()).next_multiple_of(ALIGNMENT) })
    }
}

fn checksum(offset: u64, length: u32, synced: u64, content: &[&[u8]]) -> u32 {
    let numbers = [offset, length.into(), synced].map(u64::to_le_bytes);
    content.iter().fold(crc32c::crc32c(numbers.as_flattened()), |crc, part| crc32c::crc32c_append(crc, part))
}

#[cfg(test)]
mod tests {
    use openraft::CommittedLeaderId;

    use super::*;

    #[test]
    fn the_largest_header_fits_into_a_sector_and_every_flipped_bit_is_noticed() {
        let (most, size) = (u64::MAX, 1 << 30);
        let id = Some(LogId::new(CommittedLeaderId::new(most, most), most));
        let mut previous = Layout::default();
        for offset in (BLOCK as u64..size).step_by(BLOCK) {
            previous.add(offset, most, offset, size);
        }
        assert_eq!(previous.points.len() as u64, MAX_INDEX_POINTS);
        let state =
            State { vote: Some(Vote::new_committed(most, most)), committed: id, purged: id, end: most };
        let header = Header {
            data: DataId(u128::MAX),
            sequence: most,
            salt: most,
            state,
            previous,
            has_successor: true,
        };
        let mut encoded = header.encode().unwrap();
        let length = encoded.len();
        let mut sector = encoded.whole()[..SECTOR].to_vec();
        assert_eq!(Header::decode(&sector), Some(header));
        for bit in 0..length * 8 {
            sector[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Header::decode(&sector), None, "bit {bit}");
            sector[bit / 8] ^= 1 << (bit % 8);
        }
    }
}
