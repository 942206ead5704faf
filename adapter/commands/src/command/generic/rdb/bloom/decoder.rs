//! Reads a Bloom filter in bounded memory.

use adapter_api::error::Outcome;
use adapter_api::keyspace::Kind;
use bytes::Buf;

use super::{Part, VALKEY_HEADER};
use crate::command::bloom::chain::{Chain, Layout, Link, MAX_BYTES, MAX_LINKS};
use crate::command::generic::rdb::BAD_FORMAT;
use crate::command::generic::rdb::long_string::LongString;
use crate::command::generic::rdb::module::{END, ModuleType, STRING, double, number};
use crate::command::generic::rdb::reader::{Source, StringHeader};

type Visitor<'v> = dyn FnMut(Part<'_>) -> Outcome<()> + 'v;

/// Reads a value part by part.
#[derive(Debug)]
pub struct Decoder {
    pub(super) chain: Chain,
    links: usize,
    /// The unread part of the last link's bitmap.
    bitmap: Option<LongString>,
    offset: u64,
}

impl Decoder {
    /// Reads what follows the module id and precedes the links. Returns `None` for another module type.
    pub fn open<'a>(module: &ModuleType, source: &mut impl Source<'a>) -> Outcome<Option<Self>> {
        let (links, layout, expansion) = if (&*module.name, module.encoding) == (Kind::RedisBloom.name(), 4) {
            number(source)?;
            (small(source)?, Layout::Redis { options: small(source)? }, small(source)?)
        } else if (&*module.name, module.encoding) == (Kind::ValkeyBloom.name(), 1) {
            let (links, expansion, error, tightening) =
                (small(source)?, small(source)?, double(source)?, double(source)?);
            (
                links,
                Layout::Valkey { error, tightening, is_seed_random: number(source)? != 0, seed: [0; 32] },
                expansion,
            )
        } else {
            return Ok(None);
        };
        let chain = Chain { layout, expansion, links: Vec::new() };
        if links > MAX_LINKS {
            Err(BAD_FORMAT)
        } else {
            Ok(Some(Self { chain, links, bitmap: None, offset: 0 }))
        }
    }

    /// Whether the filter exceeds the limit. The rest of it can be read, but yields no parts.
    pub fn is_too_large(&self) -> bool {
        self.chain.bytes() > MAX_BYTES
    }

    /// Visits the next parts, and returns whether there are more. The last part is the complete head.
    pub fn step<'a>(&mut self, source: &mut impl Source<'a>, each: &mut Visitor<'_>) -> Outcome<bool> {
        match self.bitmap.as_mut().map(|bitmap| bitmap.next(source)).transpose()? {
            Some(Some(chunk)) => self.visit_bits(&chunk, each)?,
            Some(None) => self.end_link(source)?,
            None if self.chain.links.len() < self.links => self.begin_link(source, each)?,
            None if source.count()? == END => return self.visit_head(each).map(|()| false),
            None => return Err(BAD_FORMAT),
        }
        Ok(true)
    }

    fn begin_link<'a>(&mut self, source: &mut impl Source<'a>, each: &mut Visitor<'_>) -> Outcome<()> {
        let is_redis = self.chain.kind() == Kind::RedisBloom;
        let stated = if is_redis {
            read_redis_link(source)?
        } else {
            read_valkey_link(source, self.chain.links.len() + 1 == self.links)?
        };
        let (len, chunk) = self.begin_bitmap(source)?;
        let mut chunk = &chunk[..];
        let link = if is_redis {
            Link { bytes: len, ..stated }
        } else {
            let link = open_valkey_bitmap(&mut self.chain, &mut chunk, len).ok_or(BAD_FORMAT)?;
            Link { capacity: stated.capacity, items: stated.items, ..link }
        };
        self.chain.links.push(link);
        self.visit_head(each)?;
        self.visit_bits(chunk, each)
    }

    /// Returns the length of the string, and its first chunk.
    fn begin_bitmap<'a>(&mut self, source: &mut impl Source<'a>) -> Outcome<(u64, Vec<u8>)> {
        let (len, string) = match (source.count()?, source.string_header()?) {
            (STRING, StringHeader::Plain { len }) => (len, LongString::plain(len)),
            (STRING, StringHeader::Compressed { stored, len }) => (len, LongString::compressed(stored, len)),
            (STRING, integer) => {
                self.bitmap = Some(LongString::plain(0));
                return source.string_after(integer).map(|digits| (digits.len() as u64, digits.into_owned()));
            }
            _ => return Err(BAD_FORMAT),
        };
        Ok((len, self.bitmap.insert(string).next(source)?.ok_or(BAD_FORMAT)?))
    }

    fn end_link<'a>(&mut self, source: &mut impl Source<'a>) -> Outcome<()> {
        self.bitmap = None;
        if self.chain.kind() == Kind::RedisBloom {
            self.chain.links.last_mut().ok_or(BAD_FORMAT)?.items = number(source)?;
        }
        Ok(())
    }

    fn visit_head(&self, each: &mut Visitor<'_>) -> Outcome<()> {
        if self.is_too_large() {
            return Ok(());
        }
        if self.chain.is_valid() { each(Part::Head(self.chain.clone())) } else { Err(BAD_FORMAT) }
    }

    fn visit_bits(&mut self, bytes: &[u8], each: &mut Visitor<'_>) -> Outcome<()> {
        let offset = self.offset;
        self.offset += bytes.len() as u64;
        if self.is_too_large() || bytes.iter().all(|byte| *byte == 0) {
            Ok(())
        } else {
            each(Part::Bits(offset, bytes))
        }
    }
}

fn read_redis_link<'a>(source: &mut impl Source<'a>) -> Outcome<Link> {
    Ok(Link {
        capacity: number(source)?,
        error: double(source)?,
        hashes: small(source)?,
        bits_per_item: double(source)?,
        bits: number(source)?,
        exponent: small(source)?,
        ..Link::default()
    })
}

/// All links but the last are full.
fn read_valkey_link<'a>(source: &mut impl Source<'a>, is_last: bool) -> Outcome<Link> {
    let capacity = number(source)?;
    Ok(Link { capacity, items: if is_last { number(source)? } else { capacity }, ..Link::default() })
}

/// Takes the header from the start of a bitmap of `len` bytes. The first sets the chain's seed, which all must share. The
/// link's capacity is a placeholder.
pub(in crate::command) fn open_valkey_bitmap(
    chain: &mut Chain,
    bitmap: &mut &[u8],
    len: u64,
) -> Option<Link> {
    let mut header = bitmap.split_off(..VALKEY_HEADER as usize)?.strip_prefix(&[1])?;
    let (bytes, hashes) = (header.get_u64_le(), header.get_u32_le());
    let Layout::Valkey { seed, .. } = &mut chain.layout else { return None };
    if chain.links.is_empty() {
        seed.copy_from_slice(header);
    }
    let link = Link { capacity: 1, hashes, bytes, bits: bytes.checked_mul(8)?, ..Link::default() };
    (seed == header && bytes + VALKEY_HEADER == len).then_some(link)
}

fn small<'a, T: TryFrom<u64>>(source: &mut impl Source<'a>) -> Outcome<T> {
    number(source)?.try_into().map_err(|_| BAD_FORMAT)
}
