//! The format of a log file in the archive, before encryption.
//!
//! ```text
//! segment := "KIWILOG1" | zstd(hash u64 | clock offset i64 | frame*)
//! ```
//! `hash` is the running hash of the log before the first entry. The frames are those of [`raft::codec`]. An entry's
//! time less the offset is Unix time. Numbers are little-endian.

use std::io::{self, Read, Write};

use bytes::{Buf, Bytes};
use raft::backup::Point;
use raft::codec::decode_entry;
use raft::replay::time_of;
use raft::types::Entry;

use super::catalog::LogFile;
use super::{Error, Result};

const MAGIC: &[u8; 8] = b"KIWILOG1";
/// A segment ends with the entry that takes it to this size.
pub(super) const TARGET_BYTES: usize = 16 << 20;
/// The decompression limit, which exceeds `TARGET_BYTES` plus the largest entry.
const MAX_BYTES: u64 = 2 << 30;

/// Consecutive entries.
pub(crate) struct Segment {
    /// The log position before the first entry.
    pub(super) before: Point,
    pub(crate) offset_ms: i64,
    pub(crate) entries: Vec<Entry>,
}

/// The Unix time of an entry in a segment with this offset; 0 for one without commands.
pub(crate) fn unix_ms(entry: &Entry, offset_ms: i64) -> u64 {
    match time_of(entry) {
        0 => 0,
        time => time.saturating_add_signed(offset_ms.saturating_neg()),
    }
}

pub(super) fn write(mut out: impl Write, before: Point, offset_ms: i64, frames: &[u8]) -> io::Result<()> {
    out.write_all(MAGIC)?;
    let mut packed = zstd::Encoder::new(out, 1)?;
    packed.include_checksum(true)?;
    packed.write_all(&before.hash.to_le_bytes())?;
    packed.write_all(&offset_ms.to_le_bytes())?;
    packed.write_all(frames)?;
    packed.finish().map(drop)
}

impl Segment {
    /// Reads a segment, and checks that it has exactly the entries that its name promises.
    pub(super) fn read(mut input: impl Read, file: &LogFile) -> Result<Self> {
        let mut magic = [0; MAGIC.len()];
        input.read_exact(&mut magic).map_err(Error::of)?;
        if magic != *MAGIC {
            return Err(Error::of("it is not a log file of a format that this version reads"));
        }
        let mut body = Vec::new();
        zstd::Decoder::new(input)
            .and_then(|raw| raw.take(MAX_BYTES).read_to_end(&mut body))
            .map_err(Error::of)?;
        let mut body = Bytes::from(body);
        let before = Point { index: file.first - 1, hash: body.try_get_u64_le().map_err(Error::of)? };
        let offset_ms = body.try_get_i64_le().map_err(Error::of)?;
        let mut entries = Vec::new();
        while !body.is_empty() {
            entries.push(decode_entry(&mut body).map_err(Error::of)?);
        }
        let is_consecutive =
            entries.iter().zip(file.first..).all(|(entry, index)| entry.log_id.index == index);
        if !is_consecutive || entries.iter().fold(before, Point::after) != file.last {
            return Err(Error::of("its entries do not match its name"));
        }
        Ok(Self { before, offset_ms, entries })
    }

    /// Drops the entries up to an index.
    pub(super) fn skip_to(&mut self, index: u64) {
        let count = self.entries.partition_point(|entry| entry.log_id.index <= index);
        self.before = self.entries.drain(..count).fold(self.before, |point, entry| point.after(&entry));
    }
}
