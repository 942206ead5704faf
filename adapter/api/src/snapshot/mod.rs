//! The engine-neutral snapshot stream, which is also the backup file, and the content digest.
//!
//! ```text
//! stream  := magic "KIWISNAP" | version u16 | length u32 | header | crc u32      (crc: of all preceding bytes)
//! header  := index u64 | now_ms u64 | length u32 | mark | length u32 | cluster id
//! blocks  := (raw length u32 | zstd length u32 | crc u32 | zstd data)*, then one with both lengths 0, then EOF
//! records := (key | 0xfe database u8)* | 0xff | keys u64 | items u64 | digest u128   (split anywhere into blocks)
//! key     := type u8 | has deadline u8 | deadline u64 | revision u64 | length u32 | key | items
//!            (version 1 has no revision)
//! items   := string: (length u32 | bytes)*, then the length 0
//!            others: (1 u8 | item)*, then 0 u8; hash: also 2 u8 | field, value, deadline u64
//!            a hash or a set with an order of its own begins with 3 u8 | order u8   (from version 3 on)
//! item    := list: element   set: member   sorted set: member, score u64 (IEEE 754 bits)   hash: field, value
//!            any other type: name, record   (each byte string is prefixed with its length u32)
//! ```
//!
//! All numbers are little-endian, and CRCs are CRC-32C (Castagnoli). A block holds at most 1 MiB before compression.
//! Its CRC covers its sequence number, both lengths and the compressed bytes, so lost or reordered blocks are detected.
//!
//! Keys come in any order, once per database. A key belongs to the most recently selected database, initially 0. Other
//! databases require cluster version 3, and streams and field deadlines require cluster version 4. They need no new
//! format version, because older releases already reject the position in such a snapshot's header.
//!
//! [`SnapshotWriter`] and [`SnapshotReader`] buffer one block, and the reader also one item: strings are streamed in
//! chunks, and collections item by item. [`walk`], [`load_into`] and [`digest_keyspace`] connect them to any
//! [`Keyspace`](crate::Keyspace).

mod block;
mod digest;
mod keyspace;
mod reader;
mod slice;
mod survey;
mod transfer;
mod writer;

use bytes::Bytes;

pub use block::BlockWriter;
pub use digest::DigestBuilder;
pub use keyspace::KeyspaceSnapshot;
pub use reader::{Item, SnapshotReader, read_header};
pub use slice::{KeyDigest, MAX_NAME_BYTES, MAX_SLICE_KEYS, MAX_SLICE_WEIGHT, Slice, SliceStart};
pub use survey::{Survey, survey};
pub use transfer::{digest_keyspace, load_into, walk, walk_key};
pub use writer::{SnapshotWriter, with_header};

pub use crate::position::Digest;

use crate::error::StorageError;
use crate::keyspace::Kind;
use crate::position::Applied;

/// The header of a snapshot stream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Header {
    /// The format version.
    pub version: Version,
    /// The opaque id of the source cluster, or empty if there is none.
    pub cluster_id: Bytes,
    /// The position and the time of the data.
    pub applied: Applied,
}

/// A version of the snapshot format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Version {
    /// Keys have no revision.
    #[default]
    First = 1,
    /// Every key has its revision.
    WithRevisions = 2,
    /// Small hashes and sets have their order.
    WithOrder = 3,
}

impl Version {
    /// The newest version, which can represent all content.
    pub const NEWEST: Self = Self::WithOrder;

    fn of(number: u16) -> Option<Self> {
        [Self::First, Self::WithRevisions, Self::WithOrder]
            .into_iter()
            .find(|version| *version as u16 == number)
    }
}

/// The header fields that the caller supplies when it writes a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Origin {
    /// The format version. `First` is valid only if no key has a revision.
    pub version: Version,
    /// The opaque id of the source cluster, or empty if there is none.
    pub cluster_id: Bytes,
}

impl Origin {
    /// The newest format, without a cluster id.
    pub fn anywhere() -> Self {
        Self { version: Version::NEWEST, cluster_id: Bytes::new() }
    }

    /// The header for a snapshot taken at `applied`.
    pub fn header(self, applied: Applied) -> Header {
        Header { version: self.version, cluster_id: self.cluster_id, applied }
    }
}

/// The totals and digest at the end of a snapshot stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Trailer {
    /// The number of keys.
    pub keys: u64,
    /// The number of elements, members and fields of all keys; a string counts none.
    pub items: u64,
    /// The digest of the content.
    pub digest: Digest,
}

/// The metadata that precedes a key's content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyHead {
    /// The type of its value.
    pub kind: Kind,
    /// When it expires, Unix milliseconds.
    pub deadline: Option<u64>,
    /// The index of the log entry that last changed the key, or 0 if the change predates revision tracking.
    pub revision: u64,
}

/// A consumer of a keyspace's content, such as a snapshot writer or a digest.
///
/// Keys belong to database 0 until [`Item::Database`] selects another. Databases may come in any order, and repeat.
///
/// Each key has an [`Item::Key`], the items of its type, and an [`Item::EndKey`]. List elements and string chunks come in
/// order, and records in the order of their names. Fields and members come once each, in any order unless they follow an
/// [`Item::Order`].
pub trait ContentSink {
    /// Takes the next item. [`Item::End`] is no content, and is ignored.
    fn put(&mut self, item: Item<'_>) -> Result<(), StorageError>;

    /// Starts a key.
    fn begin_key(&mut self, head: &KeyHead, key: &[u8]) -> Result<(), StorageError> {
        self.put(Item::Key { head: *head, key })
    }
    /// The next chunk of a string.
    fn string_chunk(&mut self, chunk: &[u8]) -> Result<(), StorageError> {
        self.put(Item::Chunk(chunk))
    }
    /// Ends a key.
    fn end_key(&mut self) -> Result<(), StorageError> {
        self.put(Item::EndKey)
    }
}

const MAGIC: &[u8; 8] = b"KIWISNAP";
/// Bytes in front of the header: magic, version, length.
pub const PREFIX: usize = MAGIC.len() + 2 + 4;
/// The maximum header length in bytes.
pub const MAX_HEADER: usize = 1 << 20;
/// The maximum length of a string chunk in bytes.
pub const CHUNK_BYTES: usize = 256 << 10;
/// The longest key, field, member, element or record, bytes: any length that the format and RocksDB can represent. The
/// limit on arguments does not apply, because a record holds many of them, and a script can build longer ones.
pub const MAX_ITEM: usize = u32::MAX as usize;
/// The tag of a collection item.
const ITEM: u8 = 1;
/// The tag of a hash field with a deadline.
const TIMED_ITEM: u8 = 2;
/// The tag of a collection's order.
const ORDER: u8 = 3;
/// A reserved type code, followed by the database number of subsequent keys.
const DATABASE: u8 = 0xfe;
/// A reserved type code, followed by the trailer.
const END: u8 = 0xff;

fn malformed(reason: impl Into<String>) -> StorageError {
    StorageError::Malformed { what: "snapshot", reason: reason.into() }
}
