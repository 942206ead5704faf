//! A filter's chain of sub-filters: their sizes, how the chain grows, and which bits an item has.
//!
//! All of this decides the results of log entries. Logarithms come from `libm`, so they are the same on every machine.

use std::f64::consts::LN_2;
use std::hash::Hasher;

use adapter_api::Stop;
use adapter_api::error::Outcome;
use adapter_api::keyspace::Kind;
use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;

use crate::command::murmur;

/// The limit on the bitmaps of one filter.
pub(crate) const MAX_BYTES: u64 = 512 << 20;
/// The limit on its sub-filters.
pub(crate) const MAX_LINKS: usize = 2048;
/// The smallest error rate needs 1,075.
const MAX_HASHES: u32 = 1100;

pub(in crate::command) const TOO_LARGE: Stop =
    Stop::text("ERR a Bloom filter has at most 512 MiB and 2048 sub-filters");
const FULL: Stop = Stop::text("ERR non scaling filter is full");
const NO_ERROR_LEFT: Stop = Stop::text("ERR false positive degrades to 0 on scale out");

/// Redis's option bits. Without the first, the size of a bitmap is a power of two.
pub(super) const NO_ROUNDING: u32 = 1;
pub(super) const HASH_64: u32 = 4;
pub(super) const NON_SCALING: u32 = 8;

const SEED_64: u64 = 0xc6a4_a793_5bd1_e995;
const SEED_32: u32 = 0x9747_b28c;
/// The square of ln 2 to 15 digits, which reproduces the bits per item in Redis's dumps.
const LN_2_SQUARED: f64 = 0.480_453_013_918_201;
const LARGEST_PRIME: u64 = u64::MAX - 58;

/// Which server's rules a filter follows. The order of the variants is stored.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(in crate::command) enum Layout {
    Redis { options: u32 },
    Valkey { error: f64, tightening: f64, is_seed_random: bool, seed: [u8; 32] },
}

/// A sub-filter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(in crate::command) struct Link {
    pub(in crate::command) capacity: u64,
    pub(in crate::command) items: u64,
    pub(in crate::command) hashes: u32,
    pub(in crate::command) bytes: u64,
    pub(in crate::command) bits: u64,
    /// This and the following fields are 0 in Valkey's layout.
    pub(in crate::command) error: f64,
    pub(in crate::command) bits_per_item: f64,
    /// Unless it is 0, two to this power replaces `bits` as the modulus.
    pub(in crate::command) exponent: u8,
}

impl Link {
    fn modulus(&self) -> u64 {
        if self.exponent == 0 { self.bits } else { 1_u64.checked_shl(self.exponent.into()).unwrap_or(0) }
    }

    fn of_redis(capacity: u64, error: f64, options: u32) -> Self {
        let bits_per_item = -libm::log(error) / LN_2_SQUARED;
        // The upper bound prevents an overflow. Such a link is refused later.
        let needed = (capacity as f64 * bits_per_item).clamp(1.0, 16.0 * MAX_BYTES as f64);
        let (mut bits, mut exponent, mut spare) = (needed as u64, 0, 0);
        if options & NO_ROUNDING == 0 {
            exponent = bits.ilog2() as u8 + 1;
            bits = 1 << exponent;
            spare = (libm::floor(bits as f64 - needed) / bits_per_item) as u64;
        }
        let (bits, hashes) = (bits.next_multiple_of(64), libm::ceil(LN_2 * bits_per_item) as u32);
        Self {
            capacity: capacity.saturating_add(spare),
            items: 0,
            hashes,
            bytes: bits / 8,
            bits,
            error,
            bits_per_item,
            exponent,
        }
    }

    fn of_valkey(capacity: u64, error: f64) -> Self {
        let bytes = libm::ceil(capacity as f64 * libm::log(error) / (-8.0 * (LN_2 * LN_2))) as u64;
        let bits = bytes.saturating_mul(8);
        let hashes = (libm::round(bits as f64 / capacity as f64 * LN_2) as u32).max(1);
        Self { capacity, hashes, bytes, bits, ..Self::default() }
    }
}

/// Everything about a filter except its bits.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Chain {
    pub(in crate::command) layout: Layout,
    pub(in crate::command) expansion: u32,
    pub(in crate::command) links: Vec<Link>,
}

impl Chain {
    pub(super) fn new(layout: Layout, expansion: u32, capacity: u64, error: f64) -> Outcome<Self> {
        let mut chain = Self { layout, expansion, links: Vec::new() };
        // Redis keeps the sum of all error rates below the requested one.
        let is_halved = chain.kind() == Kind::RedisBloom && chain.is_scaling();
        chain.push(capacity, if is_halved { error / 2.0 } else { error })?;
        Ok(chain)
    }

    /// The stored form, which is also the argument of `RAFT.BFRESTORE key HEAD`.
    pub fn encode(&self) -> Vec<u8> {
        // Writing plain data to a vector cannot fail.
        postcard::to_vec(self).unwrap_or_default()
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        // No field takes more than twice its size. This bounds the allocation for a client's input.
        let bytes = Some(bytes).filter(|bytes| bytes.len() <= 2 * MAX_LINKS * size_of::<Link>())?;
        postcard::from_bytes(bytes).ok().filter(Self::is_valid)
    }

    /// Whether it is within the limits, and every probe stays inside its bitmap.
    pub(in crate::command) fn is_valid(&self) -> bool {
        let is_valid = |link: &Link| {
            (1..=MAX_HASHES).contains(&link.hashes)
                && (1..=link.bytes.saturating_mul(8)).contains(&link.modulus())
                && link.capacity > 0
                && (self.kind() == Kind::ValkeyBloom || is_ratio(link.error))
        };
        let has_valid_options = match self.layout {
            Layout::Redis { .. } => self.expansion > 0 || !self.is_scaling(),
            Layout::Valkey { error, tightening, .. } => is_ratio(error) && is_ratio(tightening),
        };
        has_valid_options
            && (1..=MAX_LINKS).contains(&self.links.len())
            && self.bytes() <= MAX_BYTES
            && self.links.iter().all(is_valid)
    }

    pub(in crate::command) const fn kind(&self) -> Kind {
        match self.layout {
            Layout::Redis { .. } => Kind::RedisBloom,
            Layout::Valkey { .. } => Kind::ValkeyBloom,
        }
    }

    pub(super) const fn is_scaling(&self) -> bool {
        match self.layout {
            Layout::Redis { options } => options & NON_SCALING == 0,
            Layout::Valkey { .. } => self.expansion > 0,
        }
    }

    /// The size of all bitmaps.
    pub(in crate::command) fn bytes(&self) -> u64 {
        self.sum(|link| link.bytes)
    }

    pub(in crate::command) fn sum(&self, field: fn(&Link) -> u64) -> u64 {
        self.links.iter().map(field).fold(0, u64::saturating_add)
    }

    /// The links, newest first, each with the offset of its bitmap in the concatenation of all.
    pub(super) fn placed(&self) -> impl Iterator<Item = (u64, &Link)> {
        self.links.iter().rev().scan(self.bytes(), |offset, link| {
            *offset -= link.bytes;
            Some((*offset, link))
        })
    }

    /// Counts a new item in the last link, after adding a link if that is full. A failure changes nothing.
    pub(super) fn count_item(&mut self) -> Outcome<()> {
        if self.links.last().is_some_and(|last| last.items >= last.capacity) {
            self.grow()?;
        }
        if let Some(last) = self.links.last_mut() {
            last.items += 1;
        }
        Ok(())
    }

    /// The capacity at which it stops growing.
    pub(super) fn max_capacity(&self) -> u64 {
        let mut chain = self.clone();
        while chain.grow().is_ok() {}
        chain.sum(|link| link.capacity)
    }

    fn grow(&mut self) -> Outcome<()> {
        let last = self.links.last().filter(|_| self.is_scaling()).ok_or(FULL)?;
        let error = match self.layout {
            Layout::Redis { .. } => last.error / 2.0,
            Layout::Valkey { error, tightening, .. } => {
                error * libm::pow(tightening, self.links.len() as f64)
            }
        };
        self.push(last.capacity.saturating_mul(self.expansion.into()), error)
    }

    fn push(&mut self, capacity: u64, error: f64) -> Outcome<()> {
        // Valkey would not load such a filter.
        if !is_ratio(error) || self.kind() == Kind::ValkeyBloom && error <= f64::MIN_POSITIVE {
            return Err(NO_ERROR_LEFT);
        }
        let link = match self.layout {
            Layout::Redis { options } => Link::of_redis(capacity, error, options),
            Layout::Valkey { .. } => Link::of_valkey(capacity, error),
        };
        if self.links.len() >= MAX_LINKS || self.bytes().saturating_add(link.bytes) > MAX_BYTES {
            return Err(TOO_LARGE);
        }
        self.links.push(link);
        Ok(())
    }

    /// The two hashes from which all probes of an item follow.
    pub(super) fn hash(&self, item: &[u8]) -> [u64; 2] {
        match self.layout {
            Layout::Redis { options } if options & HASH_64 == 0 => {
                let first = murmur::hash32(item, SEED_32);
                [first, murmur::hash32(item, first)].map(u64::from)
            }
            Layout::Redis { .. } => {
                let first = murmur::hash64(item, SEED_64);
                [first, murmur::hash64(item, first)]
            }
            Layout::Valkey { seed, .. } => [0, 1].map(|half| {
                let mut hasher = SipHasher13::new_with_key(&seed.as_chunks().0[half]);
                hasher.write(&(item.len() as u64).to_le_bytes());
                hasher.write(item);
                hasher.finish()
            }),
        }
    }

    /// The bits of an item in one [placed](Self::placed) link.
    pub(super) fn probes(
        &self,
        (offset, link): (u64, &Link),
        [first, second]: [u64; 2],
    ) -> impl Iterator<Item = u64> + use<> {
        let (is_valkey, modulus) = (self.kind() == Kind::ValkeyBloom, link.modulus());
        (0..u64::from(link.hashes)).map(move |number| {
            let hash = match (first.wrapping_add(number.wrapping_mul(second)), number) {
                (_, 1) if is_valkey => second,
                (hash, 2..) if is_valkey => hash % LARGEST_PRIME,
                (hash, _) => hash,
            };
            8 * offset + hash % modulus
        })
    }
}

/// Whether a number is strictly between 0 and 1.
pub(super) fn is_ratio(number: f64) -> bool {
    number > 0.0 && number < 1.0
}
