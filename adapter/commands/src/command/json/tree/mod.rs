//! The format of a large document, in which a command reads and writes only the records on its path.
//!
//! Each array or object of more than [`MAX_INLINE`] bytes is a *node*. Its *items* are the compact text of its elements, or
//! of its `"name":value` members, each followed by [`END`]. An item whose value is a node has [`REFERENCE`] and the node's
//! id in decimal instead. Compact text contains neither byte.
//!
//! | Record | Name | Content |
//! |---|---|---|
//! | header | that of the first chunk | [`HEADER`] and a [`Header`] |
//! | node | its id | a [`Node`] |
//! | page | its id | items, or links to other pages; see [`sequence`] |
//! | bucket | its node's id and a number | the positions of some members; see [`names`] |
//!
//! The records are replicated content, so changing their layout requires a new cluster version.

mod names;
mod sequence;
mod split;
#[cfg(test)]
mod tests;
mod window;

use adapter_api::error::Outcome;
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use self::names::Names;
use self::sequence::Sequence;
pub(super) use self::window::{Omitted, Part, Window};
use super::budget::{MAX_BYTES, MAX_DEPTH};
use super::records::{Records, chunk_name, corrupt};

/// The longest array or object that stays in the text of its parent, in bytes.
pub(super) const MAX_INLINE: usize = 16 * 1024;
const HEADER: u8 = 0;
const REFERENCE: u8 = 1;
const END: u8 = b'\n';

fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(value).unwrap_or_default()
}

fn decode<T: DeserializeOwned>(record: &[u8]) -> Outcome<T> {
    postcard::from_bytes(record).map_err(|_| corrupt())
}

/// The root of a tree, and the size of its document.
#[derive(Serialize, Deserialize)]
pub(super) struct Header {
    root: u64,
    last_id: u64,
    /// Of the compact text.
    pub(super) bytes: usize,
    pub(super) values: usize,
}

impl Header {
    /// Returns `None` if the document is not a tree.
    pub(super) fn read(records: &mut Records<'_>) -> Outcome<Option<Self>> {
        let Some(record) = records.get(&chunk_name(0))? else { return Ok(None) };
        let Some(encoded) = record.strip_prefix(&[HEADER]) else { return Ok(None) };
        let header: Self = decode(encoded)?;
        records.last_id = records.last_id.max(header.last_id);
        Ok(Some(header))
    }

    fn write(&mut self, records: &mut Records<'_>) {
        self.last_id = records.last_id;
        records.put(chunk_name(0), [vec![HEADER], encode(self)].concat());
    }
}

/// Whether a document with this compact text is stored as a tree.
pub(super) fn suits(text: &[u8]) -> bool {
    text.len() > MAX_INLINE && matches!(text.first(), Some(b'[' | b'{'))
}

/// Builds the tree of a text that [`suits`].
pub(super) fn build(records: &mut Records<'_>, text: &[u8]) -> Outcome<()> {
    let (items, values) = split::items(records, text)?;
    let root = Node::create(records, text.starts_with(b"{"), &items)?;
    Header { root, last_id: 0, bytes: text.len(), values }.write(records);
    Ok(())
}

/// The compact text of a document in either format.
pub(super) fn text(records: &mut Records<'_>) -> Outcome<Vec<u8>> {
    records.read_all()?;
    let Some(header) = Header::read(records)? else {
        return Ok(records.stored.values().map(|chunk| &chunk[..]).collect::<Vec<_>>().concat());
    };
    let (root, mut text) =
        (Node::read(records, header.root)?, Vec::with_capacity(header.bytes.min(MAX_BYTES)));
    let pages = root.items.pages(records, Records::by_id)?;
    root.write_text(records, &pages, 0, &mut text)?;
    Ok(text)
}

/// A large array or object.
#[derive(Serialize, Deserialize)]
struct Node {
    items: Sequence,
    /// Only an object has them.
    names: Option<Names>,
}

impl Node {
    fn read(records: &mut Records<'_>, id: u64) -> Outcome<Self> {
        decode(&records.by_id(id)?)
    }

    /// Returns the id of a new node.
    fn create(records: &mut Records<'_>, is_object: bool, items: &[u8]) -> Outcome<u64> {
        let mut node = Self { items: Sequence::default(), names: is_object.then(|| Names::for_items(items)) };
        node.items.splice(records, 0, false, items)?;
        let id = records.add(encode(&node));
        if let Some(names) = node.names {
            names.fill(records, id, items);
        }
        Ok(id)
    }

    /// Appends the compact text of the node, as if it had only the items in `pages`.
    fn write_text(
        &self,
        records: &mut Records<'_>,
        pages: &[Bytes],
        depth: usize,
        text: &mut Vec<u8>,
    ) -> Outcome<()> {
        let [open, close] = if self.names.is_some() { *b"{}" } else { *b"[]" };
        text.push(open);
        for page in pages {
            for (plain, reference) in runs(page) {
                text.extend(plain.iter().map(|byte| if *byte == END { b',' } else { *byte }));
                if let Some(id) = reference {
                    let child = Self::read(records, id)?;
                    let pages = child.items.pages(records, Records::by_id)?;
                    child.write_text(records, &pages, deeper(depth)?, text)?;
                }
            }
        }
        text.pop_if(|last| *last == b',');
        text.push(close);
        Ok(())
    }
}

/// Removes the nodes that items refer to.
fn remove_nodes(records: &mut Records<'_>, items: &[u8], depth: usize) -> Outcome<()> {
    for id in references(items) {
        let node: Node = decode(&records.take(id)?)?;
        node.names.map_or(Ok(()), |names| names.clear(records, id))?;
        for page in node.items.pages(records, Records::take)? {
            remove_nodes(records, &page, deeper(depth)?)?;
        }
    }
    Ok(())
}

/// Ends the recursion in a corrupt tree.
fn deeper(depth: usize) -> Outcome<usize> {
    if depth < MAX_DEPTH { Ok(depth + 1) } else { Err(corrupt()) }
}

/// Splits items into runs of plain text, each with the reference that follows it.
fn runs(mut items: &[u8]) -> impl Iterator<Item = (&[u8], Option<u64>)> {
    std::iter::from_fn(move || {
        let Some(at) = memchr::memchr(REFERENCE, items) else {
            return (!items.is_empty()).then(|| (std::mem::take(&mut items), None));
        };
        let (plain, mut id) = (&items[..at], 0u64);
        items = &items[at + 1..];
        while let [digit @ b'0'..=b'9', rest @ ..] = items {
            (id, items) = (id.wrapping_mul(10).wrapping_add((digit - b'0').into()), rest);
        }
        Some((plain, Some(id)))
    })
}

fn references(items: &[u8]) -> impl Iterator<Item = u64> {
    runs(items).filter_map(|(_, reference)| reference)
}

/// The range of each item, with its [`END`].
fn item_ranges(items: &[u8]) -> impl Iterator<Item = std::ops::Range<usize>> {
    memchr::memchr_iter(END, items).scan(0, |start, end| Some(std::mem::replace(start, end + 1)..end + 1))
}
