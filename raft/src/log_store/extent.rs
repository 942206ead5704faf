//! The extent file: a high-water mark of the log, stored outside the log's directory.
//!
//! A log that has lost its last record looks like one whose last write was interrupted by a crash, and an emptied
//! directory looks like a new one. So after each log sync, the synced end index and the vote are recorded here. The
//! record is a lower bound: it is raised *after* the log is written, and durably lowered *before* a truncation. A log
//! that ends earlier or has an older vote has lost data or is an old copy.
//!
//! Only a truncation waits for this file to be synced. A write to the page cache survives a process crash, the common
//! case, and costs one system call per log sync. A power failure can roll the file back, typically by up to half a
//! minute, and log data lost within that window is not detected here.
//!
//! ```text
//! file := slot, padded to 512 bytes | slot
//! slot := magic | version u32 | data id u128 | sequence u64 | end u64
//!         | has a vote u8 | term u64 | node u64 | committed u8 | CRC-32C of the preceding fields
//! ```
//! Little-endian. The slots are written alternately. The intact slot with the higher sequence number is current.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use bytes::{Buf, BufMut};
use openraft::LeaderId;

use crate::data_id::DataId;
use crate::disk_space;
use crate::types::Vote;
use adapter::durable_file;

const MAGIC: &[u8; 4] = b"KREX";
const VERSION: u32 = 1;
const SLOT_BYTES: usize = 512;
/// A slot without its padding and its checksum.
const CONTENT_BYTES: usize = 4 + 4 + 16 + 8 + 8 + 1 + 8 + 8 + 1;

/// A log's high-water mark.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct HighWaterMark {
    /// One past the last entry's index.
    pub(super) end: u64,
    pub(super) vote: Option<Vote>,
}

impl HighWaterMark {
    /// Whether both the end index and the vote are at least those of `other`.
    pub(super) fn covers(&self, other: &Self) -> bool {
        // A node's vote never decreases.
        let leader = |reach: &Self| reach.vote.map(|vote| vote.leader_id);
        let has_vote = leader(self) >= leader(other);
        self.end >= other.end && has_vote
    }
}

/// The decoded content of a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Found {
    pub(super) data: DataId,
    pub(super) reach: HighWaterMark,
    sequence: u64,
}

/// Why the extent file cannot be read.
#[derive(Debug)]
pub(super) enum ReadError {
    Io(io::Error),
    Damaged,
    Version(u32),
}

/// The open extent file.
#[derive(Debug)]
pub(super) struct Extent {
    file: File,
    data: DataId,
    sequence: u64,
    reach: HighWaterMark,
}

impl Extent {
    /// Reads the current slot. Returns `None` if the file does not exist.
    pub(super) fn read(path: &Path) -> Result<Option<Found>, ReadError> {
        let bytes = match std::fs::read(path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(ReadError::Io(error)),
        };
        let slots: Vec<_> = bytes.chunks(SLOT_BYTES).take(2).map(decode).collect();
        let newest = slots.iter().flatten().max_by_key(|found| found.sequence);
        match newest {
            Some(found) => Ok(Some(*found)),
            None => Err(slots.into_iter().find_map(Result::err).unwrap_or(ReadError::Damaged)),
        }
    }

    /// Durably creates or replaces the file.
    pub(super) fn create(path: &Path, data: DataId, reach: HighWaterMark) -> io::Result<Self> {
        let mut bytes = encode(&Found { data, reach, sequence: 1 }).to_vec();
        // The second slot is invalid until its first write.
        bytes.resize(2 * SLOT_BYTES, 0);
        durable_file::write(path, &bytes)?;
        Self::open(path, Found { data, reach, sequence: 1 })
    }

    /// Opens an existing file for writing, given its current slot.
    pub(super) fn open(path: &Path, Found { data, reach, sequence }: Found) -> io::Result<Self> {
        let file = File::options().write(true).open(path)?;
        Ok(Self { file, data, sequence, reach })
    }

    /// The recorded high-water mark.
    pub(super) fn reach(&self) -> HighWaterMark {
        self.reach
    }

    /// Records a high-water mark without syncing it.
    pub(super) fn set(&mut self, reach: HighWaterMark) -> io::Result<()> {
        if reach == self.reach {
            return Ok(());
        }
        let sequence = self.sequence + 1;
        let slot = encode(&Found { data: self.data, reach, sequence });
        let at = if sequence.is_multiple_of(2) { SLOT_BYTES as u64 } else { 0 };
        disk_space::retry(|| self.file.write_all_at(&slot, at))?;
        (self.sequence, self.reach) = (sequence, reach);
        Ok(())
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }
}

/// The extent file's path in a data directory.
pub(super) fn path(data_dir: &Path) -> PathBuf {
    data_dir.join(crate::identity::EXTENT_FILE)
}

fn encode(found: &Found) -> [u8; CONTENT_BYTES + 4] {
    let mut bytes = [0; CONTENT_BYTES + 4];
    let HighWaterMark { end, vote } = found.reach;
    let (term, node, committed) =
        vote.map_or((0, 0, false), |vote| (vote.leader_id.term, vote.leader_id.node_id, vote.committed));
    let mut out = &mut bytes[..];
    out.put_slice(MAGIC);
    out.put_u32_le(VERSION);
    out.put_u128_le(found.data.0);
    out.put_u64_le(found.sequence);
    out.put_u64_le(end);
    out.put_u8(u8::from(vote.is_some()));
    out.put_u64_le(term);
    out.put_u64_le(node);
    out.put_u8(u8::from(committed));
    let crc = crc32c::crc32c(&bytes[..CONTENT_BYTES]);
    bytes[CONTENT_BYTES..].copy_from_slice(&crc.to_le_bytes());
    bytes
}

fn decode(slot: &[u8]) -> Result<Found, ReadError> {
    let (content, rest) = slot.split_at_checked(CONTENT_BYTES).ok_or(ReadError::Damaged)?;
    let mut fields = content.strip_prefix(MAGIC.as_slice()).ok_or(ReadError::Damaged)?;
    let version = fields.get_u32_le();
    if version > VERSION {
        return Err(ReadError::Version(version));
    }
    if rest.first_chunk() != Some(&crc32c::crc32c(content).to_le_bytes()) {
        return Err(ReadError::Damaged);
    }
    let (data, sequence, end) = (DataId(fields.get_u128_le()), fields.get_u64_le(), fields.get_u64_le());
    let (has_vote, term, node, committed) =
        (fields.get_u8() == 1, fields.get_u64_le(), fields.get_u64_le(), fields.get_u8() == 1);
    let vote = has_vote.then(|| Vote { leader_id: LeaderId::new(term, node), committed });
    Ok(Found { data, reach: HighWaterMark { end, vote }, sequence })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reach(end: u64) -> HighWaterMark {
        HighWaterMark { end, vote: Some(Vote::new_committed(7, 2)) }
    }

    #[test]
    fn the_latest_slot_is_read_and_a_torn_slot_falls_back_to_the_previous_one() {
        let directory = tempfile::tempdir().unwrap();
        let path = path(directory.path());
        assert!(Extent::read(&path).unwrap().is_none());
        let mut extent = Extent::create(&path, DataId(5), HighWaterMark::default()).unwrap();
        for end in 1..=6 {
            extent.set(reach(end)).unwrap();
            let found = Extent::read(&path).unwrap().unwrap();
            assert_eq!((found.data, found.reach), (DataId(5), reach(end)));
        }
        let mut bytes = std::fs::read(&path).unwrap();
        // The seventh write is in the first slot.
        bytes[30] ^= 1;
        std::fs::write(&path, &bytes).unwrap();
        assert_eq!(Extent::read(&path).unwrap().unwrap().reach, reach(5));
        bytes[SLOT_BYTES + 30] ^= 1;
        std::fs::write(&path, &bytes).unwrap();
        assert!(matches!(Extent::read(&path), Err(ReadError::Damaged)));
        std::fs::write(&path, b"").unwrap();
        assert!(matches!(Extent::read(&path), Err(ReadError::Damaged)));
    }

    #[test]
    fn a_file_of_version_1_is_read() {
        // Byte by byte: data id 5, sequence 3, end 9, vote 7 of node 2, committed.
        let mut slot = b"KREX\x01\0\0\0".to_vec();
        slot.extend([[5].as_slice(), &[0; 15], &[3], &[0; 7], &[9], &[0; 7], &[1, 7], &[0; 7]].concat());
        slot.extend([[2].as_slice(), &[0; 7], &[1]].concat());
        slot.extend(crc32c::crc32c(&slot).to_le_bytes());
        let found = decode(&slot).unwrap();
        assert_eq!(found, Found { data: DataId(5), reach: reach(9), sequence: 3 });
        assert_eq!(encode(&found).as_slice(), slot);
        slot[4] = 2;
        assert!(matches!(decode(&slot), Err(ReadError::Version(2))));
    }

    #[test]
    fn covering_requires_that_neither_end_nor_vote_is_lower() {
        let vote = |term| Some(Vote::new(term, 1));
        let was = HighWaterMark { end: 10, vote: vote(3) };
        assert!(HighWaterMark { end: 10, vote: vote(3) }.covers(&was));
        assert!(HighWaterMark { end: 12, vote: vote(4) }.covers(&was));
        assert!(!HighWaterMark { end: 9, vote: vote(4) }.covers(&was));
        assert!(!HighWaterMark { end: 10, vote: vote(2) }.covers(&was));
        assert!(!HighWaterMark { end: 10, vote: None }.covers(&was));
        assert!(HighWaterMark { end: 10, vote: None }.covers(&HighWaterMark { end: 10, vote: None }));
    }
}
