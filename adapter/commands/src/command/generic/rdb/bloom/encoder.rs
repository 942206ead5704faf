//! Writes a Bloom filter in bounded memory, however large the gaps between its stored pages are.

use adapter_api::error::Outcome;
use adapter_api::keyspace::Kind;

use super::VALKEY_HEADER;
use crate::command::bloom::chain::{Chain, Layout, Link};
use crate::command::bloom::records::corrupt;
use crate::command::generic::rdb::long_string::CHUNK_BYTES;
use crate::command::generic::rdb::module::{END, STRING, put_double, put_numbers};
use crate::command::generic::rdb::writer::put_length;

/// The name `MBbloom--` and encoding 4.
const REDIS_ID: u64 = 0x3016_e5a2_89be_f804;
/// The name `bloomfltr` and encoding 1.
const VALKEY_ID: u64 = 0x6e5a_2899_f96d_ac01;

/// Writes a value from its module id on. After each input, call [`Self::write`] until it returns false.
#[derive(Debug)]
pub struct Encoder {
    chain: Chain,
    /// The link that is being written, and how much of its bitmap is written.
    link: usize,
    written: u64,
    /// The end of the input so far, in the concatenated bitmaps.
    received: u64,
    /// What is still to be written of the input: zeros, and then bytes.
    zeros: u64,
    bytes: Vec<u8>,
}

impl Encoder {
    /// Starts a filter.
    pub const fn new(chain: Chain) -> Self {
        Self { chain, link: 0, written: 0, received: 0, zeros: 0, bytes: Vec::new() }
    }

    /// Adds bytes that come after all earlier ones.
    pub fn add(&mut self, offset: u64, bytes: &[u8]) -> Outcome<()> {
        self.zeros = offset.checked_sub(self.received).ok_or_else(corrupt)?;
        self.received = offset + bytes.len() as u64;
        bytes.clone_into(&mut self.bytes);
        Ok(())
    }

    /// Adds the zeros after the last bytes.
    pub fn end(&mut self) -> Outcome<()> {
        self.add(self.chain.bytes(), &[])
    }

    /// Writes a part of the input. Returns false if nothing was left.
    pub fn write(&mut self, out: &mut Vec<u8>) -> bool {
        let has_input = self.zeros > 0 || !self.bytes.is_empty();
        let Some(link) = self.chain.links.get(self.link).filter(|_| has_input) else { return false };
        if self.written == 0 {
            self.begin_link(link, out);
        }
        let room = (link.bytes - self.written).min(CHUNK_BYTES as u64);
        let zeros = self.zeros.min(room);
        let copied = self.bytes.len().min((room - zeros) as usize);
        out.resize(out.len() + zeros as usize, 0);
        out.extend(self.bytes.drain(..copied));
        self.zeros -= zeros;
        self.written += zeros + copied as u64;
        if self.written == link.bytes {
            self.end_link(link, out);
            (self.link, self.written) = (self.link + 1, 0);
        }
        true
    }

    fn begin_value(&self, out: &mut Vec<u8>) {
        let (links, expansion) = (self.chain.links.len() as u64, self.chain.expansion.into());
        match self.chain.layout {
            Layout::Redis { options } => {
                put_length(out, REDIS_ID);
                put_numbers(out, [self.chain.sum(|link| link.items), links, options.into(), expansion]);
            }
            Layout::Valkey { error, tightening, is_seed_random, .. } => {
                put_length(out, VALKEY_ID);
                put_numbers(out, [links, expansion]);
                put_double(out, error);
                put_double(out, tightening);
                put_numbers(out, [is_seed_random.into()]);
            }
        }
    }

    fn begin_link(&self, link: &Link, out: &mut Vec<u8>) {
        if self.link == 0 {
            self.begin_value(out);
        }
        put_numbers(out, [link.capacity]);
        if let Layout::Valkey { seed, .. } = self.chain.layout {
            put_numbers(out, self.is_last_link().then_some(link.items));
            put_length(out, STRING);
            put_length(out, VALKEY_HEADER + link.bytes);
            return out
                .extend([&[1][..], &link.bytes.to_le_bytes(), &link.hashes.to_le_bytes(), &seed].concat());
        }
        put_double(out, link.error);
        put_numbers(out, [link.hashes.into()]);
        put_double(out, link.bits_per_item);
        put_numbers(out, [link.bits, link.exponent.into()]);
        put_length(out, STRING);
        put_length(out, link.bytes);
    }

    fn end_link(&self, link: &Link, out: &mut Vec<u8>) {
        put_numbers(out, (self.chain.kind() == Kind::RedisBloom).then_some(link.items));
        if self.is_last_link() {
            put_length(out, END);
        }
    }

    const fn is_last_link(&self) -> bool {
        self.link + 1 == self.chain.links.len()
    }
}
