//! Writing a snapshot stream.

use std::io::{Cursor, Read, Write};

use super::block::BlockWriter;
use super::reader::read_header;
use super::{
    CHUNK_BYTES, ContentSink, DATABASE, Digest, DigestBuilder, END, Header, ITEM, Item, KeyHead, MAGIC,
    MAX_HEADER, ORDER, TIMED_ITEM, Version,
};
use crate::error::StorageError;
use crate::keyspace::Kind;

/// Writes a snapshot stream: the header at once, then the keys given to it as a [`ContentSink`], then, with
/// [`SnapshotWriter::finish`], the trailer. A stream that is not finished is refused by every reader.
pub struct SnapshotWriter<W> {
    version: Version,
    blocks: BlockWriter<W>,
    digest: DigestBuilder,
    keys: u64,
    items: u64,
    open: Option<Kind>,
}

impl<W: Write> SnapshotWriter<W> {
    /// Starts a stream.
    pub fn new(mut out: W, header: &Header) -> Result<Self, StorageError> {
        out.write_all(&encode_header(header)?).map_err(StorageError::engine("write a snapshot"))?;
        let blocks = BlockWriter::new(out)?;
        let (version, digest) = (header.version, DigestBuilder::default());
        Ok(Self { version, blocks, digest, keys: 0, items: 0, open: None })
    }

    /// Writes the trailer. Returns the flushed writer and the content digest.
    pub fn finish(mut self) -> Result<(W, Digest), StorageError> {
        if self.open.is_some() {
            return Err(misuse());
        }
        let digest = self.digest.digest();
        self.blocks.put(&[END])?;
        self.blocks.put(&self.keys.to_le_bytes())?;
        self.blocks.put(&self.items.to_le_bytes())?;
        self.blocks.put(&digest.0.to_le_bytes())?;
        Ok((self.blocks.finish()?, digest))
    }

    /// Writes a length-prefixed byte string.
    fn bytes(&mut self, bytes: &[u8]) -> Result<(), StorageError> {
        // A limit of the format is no corruption: every replica has the same item.
        let length = u32::try_from(bytes.len()).map_err(|_| StorageError::Engine {
            what: "write a snapshot",
            reason: format!("an item of {} bytes is too long", bytes.len()),
        })?;
        self.blocks.put(&length.to_le_bytes())?;
        self.blocks.put(bytes)
    }

    fn write_key(&mut self, head: KeyHead, key: &[u8]) -> Result<(), StorageError> {
        self.open = Some(head.kind);
        self.keys += 1;
        self.blocks.put(&[head.kind.code(), u8::from(head.deadline.is_some())])?;
        self.blocks.put(&head.deadline.unwrap_or_default().to_le_bytes())?;
        if self.version >= Version::WithRevisions {
            self.blocks.put(&head.revision.to_le_bytes())?;
        }
        self.bytes(key)
    }

    /// Writes an item of a collection: its tag, its byte strings, and its score or deadline.
    fn write_item(&mut self, tag: u8, strings: &[&[u8]], number: Option<u64>) -> Result<(), StorageError> {
        self.items += 1;
        self.blocks.put(&[tag])?;
        strings.iter().try_for_each(|bytes| self.bytes(bytes))?;
        number.map_or(Ok(()), |number| self.blocks.put(&number.to_le_bytes()))
    }
}

impl<W: Write> ContentSink for SnapshotWriter<W> {
    fn put(&mut self, item: Item<'_>) -> Result<(), StorageError> {
        let has_revisions = self.version >= Version::WithRevisions;
        match (item, self.open) {
            (Item::Database(database), None) if has_revisions => self.blocks.put(&[DATABASE, database]),
            (Item::Key { head, key }, None) if has_revisions || head.revision == 0 => {
                self.write_key(head, key)
            }
            (Item::Order(order), Some(Kind::Hash | Kind::Set)) if self.version >= Version::WithOrder => {
                self.blocks.put(&[ORDER, order.code()])
            }
            (Item::Chunk(chunk), Some(Kind::String)) => {
                chunk.chunks(CHUNK_BYTES).try_for_each(|chunk| self.bytes(chunk))
            }
            (Item::Element(bytes), Some(Kind::List)) | (Item::Member(bytes), Some(Kind::Set)) => {
                self.write_item(ITEM, &[bytes], None)
            }
            (Item::Scored(member, score), Some(Kind::SortedSet)) => {
                self.write_item(ITEM, &[member], Some(score.to_bits()))
            }
            (Item::Field(field, value), Some(Kind::Hash)) => self.write_item(ITEM, &[field, value], None),
            (Item::TimedField(field, value, deadline), Some(Kind::Hash)) if has_revisions => {
                self.write_item(TIMED_ITEM, &[field, value], Some(deadline))
            }
            (Item::Record(name, record), Some(kind)) if kind.has_records() => {
                self.write_item(ITEM, &[name, record], None)
            }
            (Item::EndKey, Some(kind)) => {
                self.open = None;
                if kind == Kind::String { self.bytes(b"") } else { self.blocks.put(&[0]) }
            }
            (Item::End(_), _) => Ok(()),
            _ => Err(misuse()),
        }?;
        self.digest.put(item)
    }
}

/// Replaces the header of a snapshot stream. The rest is passed through without validation.
pub fn with_header<R: Read>(mut stream: R, header: &Header) -> Result<impl Read + use<R>, StorageError> {
    read_header(&mut stream)?;
    Ok(Cursor::new(encode_header(header)?).chain(stream))
}

fn encode_header(header: &Header) -> Result<Vec<u8>, StorageError> {
    let mark = &header.applied.position.mark;
    let mut body = Vec::new();
    body.extend_from_slice(&header.applied.position.index.to_le_bytes());
    body.extend_from_slice(&header.applied.now_ms.to_le_bytes());
    for part in [mark, &header.cluster_id] {
        body.extend_from_slice(&(part.len() as u32).to_le_bytes());
        body.extend_from_slice(part);
    }
    if body.len() > MAX_HEADER {
        return Err(StorageError::Engine {
            what: "write a snapshot",
            reason: format!("a header of {} bytes is longer than {MAX_HEADER}", body.len()),
        });
    }
    let mut out = Vec::new();
    out.extend_from_slice(MAGIC);
    out.extend_from_slice(&(header.version as u16).to_le_bytes());
    out.extend_from_slice(&(body.len() as u32).to_le_bytes());
    out.extend_from_slice(&body);
    out.extend_from_slice(&crc32c::crc32c(&out).to_le_bytes());
    Ok(out)
}

fn misuse() -> StorageError {
    StorageError::Engine { what: "write a snapshot", reason: "an item does not fit its key".to_owned() }
}
