//! Validates a whole snapshot and collects statistics.

use std::collections::BTreeMap;
use std::io::Read;

use super::{Header, Item, SnapshotReader, Trailer};
use crate::error::StorageError;
use crate::keyspace::{Kind, MAX_DATABASES};

/// The statistics of a valid snapshot. Only the trailer counts internal keys, such as users and scripts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survey {
    /// The snapshot's header.
    pub header: Header,
    /// The number of keys of each type that occurs.
    pub keys: BTreeMap<Kind, u64>,
    /// The number of keys of each database that has any.
    pub databases: BTreeMap<u8, u64>,
    /// The number of keys that have a deadline.
    pub deadlines: u64,
    /// The uncompressed size of the records in bytes.
    pub raw_bytes: u64,
    /// The snapshot's own totals and digest.
    pub trailer: Trailer,
}

impl Survey {
    /// The number of keys in the clients' databases.
    pub fn key_count(&self) -> u64 {
        self.keys.values().sum()
    }
}

/// Reads a stream to its end and checks all of it, in the memory that a [`SnapshotReader`] needs.
pub fn survey(input: impl Read) -> Result<Survey, StorageError> {
    let mut reader = SnapshotReader::new(input)?;
    let (mut keys, mut databases, mut deadlines) = (BTreeMap::new(), BTreeMap::new(), 0);
    let mut database = 0;
    let trailer = loop {
        match reader.next_item()? {
            Item::Key { head, .. } if database < MAX_DATABASES => {
                *keys.entry(head.kind).or_insert(0) += 1;
                *databases.entry(database).or_insert(0) += 1;
                deadlines += u64::from(head.deadline.is_some());
            }
            Item::Database(number) => database = number,
            Item::End(trailer) => break trailer,
            _ => {}
        }
    };
    let (header, raw_bytes) = (reader.header().clone(), reader.raw_bytes());
    Ok(Survey { header, keys, databases, deadlines, raw_bytes, trailer })
}
