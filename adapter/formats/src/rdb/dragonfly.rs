//! The types that Dragonfly adds to RDB version 9.

use std::io::Read;

use adapter_api::clock::unix_ms;
use adapter_api::error::Outcome;
use adapter_commands::command::arg::parse_i64;
use adapter_commands::command::generic::rdb::reader::Source;
use adapter_commands::command::generic::rdb::value::Item;
use adapter_commands::command::generic::rdb::{BAD_FORMAT, json};

use super::input::Input;
use super::{Commands, Failure, State};

pub(super) const VERSION: Option<u16> = Some(9);
/// The opcode of a key's flags for eviction and Memcached.
pub(super) const KEY_FLAGS: u8 = 220;
pub(super) const TYPES: std::ops::RangeInclusive<u8> = JSON..=CUCKOO;

const JSON: u8 = 30;
const TIMED_HASH: u8 = 31;
const TIMED_SET: u8 = 32;
const BLOOM: u8 = 33;
const CHUNKED_BLOOM: u8 = 34;
const COUNT_MIN: u8 = 35;
const TOP_K: u8 = 36;
const CUCKOO: u8 = 37;

/// The Unix time from which the expiry times of members count, seconds.
const EPOCH: u64 = 1_675_209_600;
const HAS_MEMCACHED_FLAGS: u32 = 2;

impl<R: Read> Commands<R> {
    pub(super) fn start_dragonfly_value(&mut self, kind: u8) -> Result<(), Failure> {
        let reason = |name: &str| format!("is a {name} of Dragonfly");
        match kind {
            JSON => {
                let document = json::parse(&self.input.string()?).map(|text| text.into_bytes().into());
                self.add_document(document)
            }
            TIMED_HASH | TIMED_SET => {
                self.state = State::Timed {
                    is_hash: kind == TIMED_HASH,
                    left: self.input.count()?,
                    is_supported: true,
                };
                Ok(())
            }
            BLOOM => {
                self.skip(reason("Bloom filter"), |input| skip_bloom(input, |input| input.string().map(drop)))
            }
            CHUNKED_BLOOM => self.skip(reason("Bloom filter"), |input| skip_bloom(input, skip_chunks)),
            COUNT_MIN => self.skip(reason("count-min sketch"), skip_count_min),
            TOP_K => self.skip(reason("top-k sketch"), skip_top_k),
            _ => self.skip(reason("cuckoo filter"), skip_cuckoo),
        }
    }

    /// `name | value, in a hash | expiry time as text, or -1`. Returns whether the member can be kept as it is.
    pub(super) fn read_timed_member(&mut self, is_hash: bool) -> Outcome<bool> {
        let name = self.input.string()?;
        let value = is_hash.then(|| self.input.string()).transpose()?;
        let deadline = match parse_i64(&self.input.string()?).ok_or(BAD_FORMAT)? {
            -1 => None,
            seconds => Some((EPOCH + u64::from(u32::try_from(seconds).map_err(|_| BAD_FORMAT)?)) * 1000),
        };
        let item = match (&value, deadline) {
            (Some(value), Some(deadline)) => Item::TimedField(&name, value, deadline),
            (Some(value), None) => Item::Field(&name, value),
            (None, Some(deadline)) => return Ok(deadline <= unix_ms()),
            (None, None) => Item::Member(&name),
        };
        self.output.add_item(item).map(|()| true)
    }

    /// `flags u32 | [Memcached's flags u32]`
    pub(super) fn skip_key_flags(&mut self) -> Outcome<()> {
        if u32::from_le_bytes(self.input.array()?) & HAS_MEMCACHED_FLAGS != 0 {
            self.input.array::<4>()?;
        }
        self.ignore("the sticky and Memcached flags of keys".to_owned());
        Ok(())
    }
}

/// Reads numbers, and returns the last.
fn last_of(input: &mut Input<impl Read>, count: usize) -> Outcome<u64> {
    (0..count).try_fold(0, |_, _| input.count())
}

/// `total length | (length | bytes)*`
fn skip_chunks(input: &mut Input<impl Read>) -> Outcome<()> {
    let mut left = input.count()?;
    while left > 0 {
        left = left.checked_sub(input.string()?.len() as u64).ok_or(BAD_FORMAT)?;
    }
    Ok(())
}

/// `number | 2 doubles | 3 numbers | count | (number | bitmap) * count`
fn skip_bloom<R: Read>(input: &mut Input<R>, bitmap: fn(&mut Input<R>) -> Outcome<()>) -> Outcome<()> {
    input.count()?;
    input.array::<16>()?;
    (0..last_of(input, 4)?).try_for_each(|_| input.count().and_then(|_| bitmap(input)))
}

/// `width | depth | number | u64 * width * depth`
fn skip_count_min(input: &mut Input<impl Read>) -> Outcome<()> {
    let counters = input.count()?.saturating_mul(input.count()?);
    input.count()?;
    (0..counters).try_for_each(|_| input.array::<8>().map(drop))
}

/// `4 numbers | double | count | (item | number) * count | counters`
fn skip_top_k(input: &mut Input<impl Read>) -> Outcome<()> {
    last_of(input, 4)?;
    input.array::<8>()?;
    (0..input.count()?).try_for_each(|_| input.string().and_then(|_| input.count()).map(drop))?;
    input.string().map(drop)
}

/// `6 numbers | count | chunks * count`
fn skip_cuckoo(input: &mut Input<impl Read>) -> Outcome<()> {
    (0..last_of(input, 7)?).try_for_each(|_| skip_chunks(input))
}
