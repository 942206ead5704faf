//! The records of a Bloom filter.
//!
//! | Name | Value |
//! |---|---|
//! | 1 | the [`Chain`], in postcard |
//! | 1, page number as a big-endian u32 | a page of the concatenated bitmaps, without its trailing zeros |
//!
//! A page that has never had a bit set is not stored.

use std::collections::btree_map::{BTreeMap, Entry};
use std::ops::Range;

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, Flow, Keyspace, KeyspaceMut, STREAM_ENTRY};
use adapter_api::usage::Charge;
use adapter_api::{Stop, StorageError};
use bytes::Bytes;

use super::chain::Chain;
use crate::command::meter;
use crate::command::text::WRONG_TYPE;

/// Each bit of a new item rewrites one page, so pages are small.
pub(in crate::command) const PAGE: u64 = 256;
pub(in crate::command) const HEAD: &[u8] = &[STREAM_ENTRY];

/// A record, or a part of a dump.
#[derive(Debug)]
pub enum Part<'a> {
    /// It precedes the bits that it describes. A dump may repeat it with more sub-filters or other counts.
    Head(Chain),
    /// Bytes of the concatenated bitmaps, from this offset on.
    Bits(u64, &'a [u8]),
}

impl<'a> Part<'a> {
    /// Decodes the record with this name.
    pub fn decode(name: &[u8], stored: &'a [u8]) -> Outcome<Self> {
        match *name {
            [STREAM_ENTRY, a, b, c, d] => {
                Ok(Self::Bits(u64::from(u32::from_be_bytes([a, b, c, d])) * PAGE, stored))
            }
            _ => Chain::decode(stored).map(Self::Head).ok_or_else(corrupt),
        }
    }
}

/// A page with unsaved changes.
struct Page {
    bytes: [u8; PAGE as usize],
    is_stored: bool,
}

/// A filter that a command works on. Nothing is written before [`Self::save`].
pub(in crate::command) struct Filter<'k> {
    key: &'k [u8],
    pub(in crate::command) chain: Chain,
    /// The number of stored records; 0 for a new key.
    records: u64,
    changed: BTreeMap<u64, Box<Page>>,
}

impl<'k> Filter<'k> {
    pub(in crate::command) fn find(keyspace: &dyn Keyspace, key: &'k [u8]) -> Outcome<Option<Self>> {
        let Some(meta) = keyspace.meta(key)? else { return Ok(None) };
        if !meta.kind.is_bloom_filter() {
            return Err(WRONG_TYPE);
        }
        let chain =
            keyspace.stream_get(key, HEAD)?.and_then(|head| Chain::decode(&head)).ok_or_else(corrupt)?;
        Ok(Some(Self { records: meta.len, ..Self::new(key, chain) }))
    }

    /// A filter for a key that does not exist.
    pub(in crate::command) const fn new(key: &'k [u8], chain: Chain) -> Self {
        Self { key, chain, records: 0, changed: BTreeMap::new() }
    }

    pub(super) const fn is_new(&self) -> bool {
        self.records == 0
    }

    pub(super) fn contains(&self, keyspace: &dyn Keyspace, hash: [u64; 2]) -> Outcome<bool> {
        'links: for link in self.chain.placed() {
            for bit in self.chain.probes(link, hash) {
                keyspace.charge(Charge::Work(PAGE))?;
                if self.byte(keyspace, bit / 8)? & 1 << (bit % 8) == 0 {
                    continue 'links;
                }
            }
            return Ok(true);
        }
        Ok(false)
    }

    /// Sets the bits of an item in the last sub-filter.
    pub(super) fn set(&mut self, keyspace: &dyn Keyspace, hash: [u64; 2]) -> Outcome<()> {
        let last = self.chain.placed().next().ok_or_else(corrupt)?;
        for bit in self.chain.probes(last, hash) {
            keyspace.charge(Charge::Work(PAGE))?;
            self.page(keyspace, bit / 8 / PAGE)?[(bit / 8 % PAGE) as usize] |= 1 << (bit % 8);
        }
        Ok(())
    }

    /// Overwrites bytes of the concatenated bitmaps.
    pub(in crate::command) fn write(
        &mut self,
        keyspace: &dyn Keyspace,
        mut offset: u64,
        mut bytes: &[u8],
    ) -> Outcome<()> {
        while !bytes.is_empty() {
            let page = &mut self.page(keyspace, offset / PAGE)?[(offset % PAGE) as usize..];
            let (part, rest) = bytes.split_at(page.len().min(bytes.len()));
            page[..part.len()].copy_from_slice(part);
            (offset, bytes) = (offset + part.len() as u64, rest);
        }
        Ok(())
    }

    /// Reads stored bytes of the concatenated bitmaps.
    pub(in crate::command) fn read(&self, keyspace: &dyn Keyspace, range: Range<u64>) -> Outcome<Vec<u8>> {
        let (first, end) = (range.start / PAGE, range.end.div_ceil(PAGE));
        keyspace.count_work((end - first) * PAGE);
        keyspace.charge(Charge::Hold((end - first) * PAGE))?;
        meter::stream(keyspace)?;
        let mut bytes = vec![0; ((end - first) * PAGE) as usize];
        keyspace.stream_visit(
            self.key,
            &page_name(first),
            &page_name(end),
            Direction::Forward,
            &mut |name, stored| {
                if let Ok(Part::Bits(offset, stored)) = Part::decode(name, stored) {
                    copy_prefix(&mut bytes[(offset - first * PAGE) as usize..], stored);
                }
                Flow::Continue(())
            },
        )?;
        bytes.truncate((range.end - first * PAGE) as usize);
        bytes.drain(..(range.start % PAGE) as usize);
        Ok(bytes)
    }

    /// Writes the changed pages, and then the head. Redis replicas depend on that order: see `effects::streams`.
    pub(in crate::command) fn save(&mut self, keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
        self.save_pages(keyspace)?;
        keyspace.stream_put(self.key, HEAD, &self.chain.encode())
    }

    /// Like [`Self::save`], if the stored head is up to date.
    pub(in crate::command) fn save_pages(&mut self, keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
        let mut pages = std::mem::take(&mut self.changed);
        pages.retain(|_, page| page.is_stored || page.bytes != [0; PAGE as usize]);
        self.records = self.records.max(1) + pages.values().filter(|page| !page.is_stored).count() as u64;
        keyspace.records_save(self.key, self.chain.kind(), self.records)?;
        // Each page is freed as the storage takes it over.
        for (number, page) in pages {
            let Page { bytes, is_stored } = *page;
            keyspace.charge(Charge::Release(PAGE))?;
            let bytes = &bytes[..=bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0)];
            if is_stored {
                keyspace.stream_put(self.key, &page_name(number), bytes)?;
            } else {
                keyspace.stream_insert(self.key, &page_name(number), bytes)?;
            }
        }
        Ok(())
    }

    fn byte(&self, keyspace: &dyn Keyspace, offset: u64) -> Outcome<u8> {
        let (number, at) = (offset / PAGE, (offset % PAGE) as usize);
        Ok(match self.changed.get(&number) {
            Some(page) => page.bytes[at],
            None if self.is_new() => 0,
            None => {
                stored_page(keyspace, self.key, number)?.and_then(|page| page.get(at).copied()).unwrap_or(0)
            }
        })
    }

    fn page(&mut self, keyspace: &dyn Keyspace, number: u64) -> Outcome<&mut [u8]> {
        let page = match self.changed.entry(number) {
            Entry::Occupied(page) => page.into_mut(),
            Entry::Vacant(place) => {
                keyspace.charge(Charge::Hold(PAGE))?;
                let stored = if self.records == 0 { None } else { stored_page(keyspace, self.key, number)? };
                let mut page = Page { bytes: [0; PAGE as usize], is_stored: stored.is_some() };
                copy_prefix(&mut page.bytes, &stored.unwrap_or_default());
                place.insert(Box::new(page))
            }
        };
        Ok(&mut page.bytes)
    }
}

/// Reads a page that the caller does not keep.
fn stored_page(keyspace: &dyn Keyspace, key: &[u8], number: u64) -> Outcome<Option<Bytes>> {
    Ok(keyspace.stream_get(key, &page_name(number))?.inspect(|page| meter::release(keyspace, page.len())))
}

fn copy_prefix(to: &mut [u8], from: &[u8]) {
    let len = to.len().min(from.len());
    to[..len].copy_from_slice(&from[..len]);
}

fn page_name(number: u64) -> [u8; 5] {
    let [a, b, c, d] = (number as u32).to_be_bytes();
    [STREAM_ENTRY, a, b, c, d]
}

pub(in crate::command) fn corrupt() -> Stop {
    StorageError::Corrupt("a record of a Bloom filter".to_owned()).into()
}
