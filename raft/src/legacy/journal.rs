//! The write-ahead journal of log format 3: two files that were used alternately. A record is a RocksDB write batch.
//!
//! ```text
//! file   := header, padded to 4096 bytes | record*
//! header := "KRJL" | version u32 | data id u128 | first u64 | follows u64 | kept u64 | CRC-32C of the preceding fields
//! record := "KRjr" | length u32 | number u64 | synced u64 | CRC-32C of the data id, preceding fields and content
//!           | content | zeros up to a multiple of 8
//! ```
//! Little-endian. `first` is the number of the file's first record, and `follows` that of the record before it. Records
//! up to `kept` are in the database. `synced` is the last record that was durable when this one was written. An invalid
//! record that another record's `synced` covers is corrupt. Otherwise it is a torn tail.

use std::io::ErrorKind;
use std::path::Path;

use bytes::Buf;

use crate::data_id::DataId;
use crate::log_store::OpenError;

const FIRST_RECORD: usize = 4096;
const ALIGNMENT: usize = 8;
/// A header without its checksum.
const HEADER_BYTES: usize = 4 + 4 + 16 + 8 + 8 + 8;
/// The bytes before a record's content.
const HEAD_BYTES: usize = 4 + 4 + 8 + 8 + 4;

struct JournalFile {
    first: u64,
    follows: u64,
    kept: u64,
    bytes: Vec<u8>,
}

struct Record<'a> {
    number: u64,
    synced: u64,
    content: &'a [u8],
}

impl JournalFile {
    /// Returns `None` for a file that is missing, or whose header was not written completely.
    fn read(directory: &Path, name: &str, expected: DataId) -> Result<Option<Self>, OpenError> {
        let bytes = match std::fs::read(directory.join(name)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            read => read.map_err(|error| OpenError::from_io(directory, &error))?,
        };
        let (header, rest) = bytes.split_at_checked(HEADER_BYTES).unwrap_or_default();
        let Some(crc) = rest.first_chunk().filter(|_| header.iter().any(|byte| *byte != 0)) else {
            return Ok(None);
        };
        let fields =
            header.strip_prefix(b"KRJL\x01\0\0\0").filter(|_| *crc == crc32c::crc32c(header).to_le_bytes());
        let mut fields = fields
            .ok_or_else(|| OpenError::damaged(directory, format!("the header of {name} is damaged")))?;
        let found = DataId(fields.get_u128_le());
        if found != expected {
            return Err(OpenError::Foreign { path: directory.to_owned(), found: Some(found), expected });
        }
        let (first, follows, kept) = (fields.get_u64_le(), fields.get_u64_le(), fields.get_u64_le());
        Ok(Some(Self { first, follows, kept, bytes }))
    }

    /// The record at an offset, if it is complete and intact.
    fn record(&self, data: DataId, offset: usize) -> Option<Record<'_>> {
        let (head, rest) = self.bytes.get(offset..)?.split_at_checked(HEAD_BYTES)?;
        let mut fields = head.strip_prefix(b"KRjr")?;
        let content = rest.get(..fields.get_u32_le() as usize)?;
        let (number, synced, crc) = (fields.get_u64_le(), fields.get_u64_le(), fields.get_u32_le());
        let covered = [&data.0.to_le_bytes(), &head[..HEAD_BYTES - 4], content];
        (covered.into_iter().fold(0, crc32c::crc32c_append) == crc).then_some(Record {
            number,
            synced,
            content,
        })
    }
}

/// Calls `each`, in order, for every record that is not known to be in the database.
pub(super) fn replay(
    directory: &Path,
    data: DataId,
    mut each: impl FnMut(&[u8]) -> Result<(), OpenError>,
) -> Result<(), OpenError> {
    let damaged =
        |number: u64| OpenError::damaged(directory, format!("record {number:#x} of its journal is damaged"));
    let mut files = Vec::new();
    for name in ["journal-0", "journal-1"] {
        files.extend(JournalFile::read(directory, name, data)?);
    }
    // A file without records has the same `first` as its successor, so `follows` breaks the tie.
    files.sort_by_key(|file| (file.first, file.follows));
    let kept = files.last().ok_or_else(|| OpenError::damaged(directory, "its journal is missing"))?.kept;
    let mut last = kept;
    for file in &files {
        if last < file.follows {
            return Err(damaged(last + 1));
        }
        let (mut next, mut offset) = (file.first, FIRST_RECORD);
        while let Some(record) = file.record(data, offset).filter(|record| record.number == next) {
            if next > kept {
                each(record.content)?;
            }
            next += 1;
            offset += (HEAD_BYTES + record.content.len()).next_multiple_of(ALIGNMENT);
        }
        last = last.max(next - 1);
    }
    let mut records = files.iter().flat_map(|file| {
        (FIRST_RECORD..file.bytes.len()).step_by(ALIGNMENT).filter_map(|offset| file.record(data, offset))
    });
    if records.any(|record| record.synced > last) { Err(damaged(last + 1)) } else { Ok(()) }
}
