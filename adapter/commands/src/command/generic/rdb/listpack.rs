//! Listpacks, the packed encoding of Redis 7: `bytes u32 | count u16 | entry * count | 0xff`, little-endian.
//!
//! An entry is `encoding and data | back length`, the back length 1 to 5 bytes. A count of 65535 is "unknown".

use std::borrow::Cow;

use adapter_api::error::Outcome;

use super::intset::sign_extended;
use super::packed::Packed;
use super::{BAD_FORMAT, Dialect, Element, integer};
use crate::command::arg;

const HEADER: usize = 6;

/// Opens a listpack.
pub(super) fn open(blob: &[u8], dialect: Dialect) -> Outcome<Packed<'_>> {
    let (size, rest) = blob.split_first_chunk::<4>().ok_or(BAD_FORMAT)?;
    let (count, body) = rest.split_first_chunk::<2>().ok_or(BAD_FORMAT)?;
    match dialect {
        Dialect::Redis74 => Packed::open(blob, *size, *count, body, read::<false>),
        Dialect::Redis | Dialect::Redis810 | Dialect::Valkey => {
            Packed::open(blob, *size, *count, body, read::<true>)
        }
    }
}

/// If an entry's size fills its back length exactly, older servers put a zero byte in front and newer ones do not.
fn read<const MAY_BE_SHORT: bool>(rest: &[u8]) -> Outcome<(Element<'_>, &[u8])> {
    let (header, data) = layout(rest)?;
    let size = header + data;
    let entry = rest.get(..size).ok_or(BAD_FORMAT)?;
    let is_short = MAY_BE_SHORT && has_two_back_lengths(size) && rest.get(size) == Some(&0x7f);
    let behind = rest.get(size + back_length_size(size) - usize::from(is_short)..).ok_or(BAD_FORMAT)?;
    Ok((value(entry, header), behind))
}

/// The sizes of an entry's encoding and of its data.
fn layout(entry: &[u8]) -> Outcome<(usize, usize)> {
    let byte = |at: usize| entry.get(at).copied().ok_or(BAD_FORMAT);
    Ok(match byte(0)? {
        0x00..=0x7f => (1, 0),
        first @ 0x80..=0xbf => (1, usize::from(first & 0x3f)),
        0xc0..=0xdf => (1, 1),
        first @ 0xe0..=0xef => (2, usize::from(first & 0x0f) << 8 | usize::from(byte(1)?)),
        0xf0 => {
            let len = entry.get(1..).and_then(|rest| rest.first_chunk::<4>()).ok_or(BAD_FORMAT)?;
            (5, u32::from_le_bytes(*len) as usize)
        }
        first @ 0xf1..=0xf3 => (1, usize::from(first - 0xf0) + 1),
        0xf4 => (1, 8),
        _ => return Err(BAD_FORMAT),
    })
}

/// The value of a whole entry, whose encoding takes `header` bytes.
fn value(entry: &[u8], header: usize) -> Element<'_> {
    let data = &entry[header..];
    match entry[0] {
        first @ 0x00..=0x7f => integer(i64::from(first)),
        first @ 0xc0..=0xdf => {
            let bits = i16::from(first & 0x1f) << 8 | i16::from(data[0]);
            integer(i64::from((bits << 3) >> 3))
        }
        0xf1..=0xf4 => integer(sign_extended(data)),
        _ => Cow::Borrowed(data),
    }
}

const fn back_length_size(entry: usize) -> usize {
    match entry {
        0..=127 => 1,
        128..=16_382 => 2,
        16_383..=2_097_150 => 3,
        2_097_151..=268_435_454 => 4,
        _ => 5,
    }
}

/// Bytes that an empty listpack takes.
pub(in super::super) const EMPTY_SIZE: usize = HEADER + 1;

/// Bytes that an element would take in a listpack.
pub(in super::super) fn entry_size(element: &[u8]) -> usize {
    let size = match arg::parse_i64(element) {
        Some(0..=127) => 1,
        Some(-4096..=4095) => 2,
        Some(-0x8000..=0x7fff) => 3,
        Some(-0x80_0000..=0x7f_ffff) => 4,
        Some(-0x8000_0000..=0x7fff_ffff) => 5,
        Some(_) => 9,
        None => match element.len() {
            len @ 0..=63 => 1 + len,
            len @ 64..=4095 => 2 + len,
            len => 5 + len,
        },
    };
    size + back_length_size(size)
}

/// A listpack builder.
#[derive(Debug)]
pub(super) struct Listpack {
    bytes: Vec<u8>,
    count: usize,
    has_short_back_lengths: bool,
}

impl Default for Listpack {
    fn default() -> Self {
        Self::new(false)
    }
}

/// Whether the back length of an entry of this size is a byte shorter from Redis 8.8 and Valkey 9.1 on. Neither
/// reads the other's format.
pub(super) const fn has_two_back_lengths(entry: usize) -> bool {
    matches!(entry, 16_383 | 2_097_151 | 268_435_455)
}

impl Listpack {
    /// Creates an empty listpack. [`has_two_back_lengths`] explains the flag.
    pub(super) fn new(has_short_back_lengths: bool) -> Self {
        Self { bytes: vec![0; HEADER], count: 0, has_short_back_lengths }
    }

    /// Appends an element, using an integer encoding if it is a canonical integer.
    pub(super) fn push(&mut self, element: &[u8]) {
        if let Some(number) = arg::parse_i64(element) {
            return self.push_integer(number);
        }
        let start = self.bytes.len();
        match element.len() {
            len @ 0..=63 => self.bytes.push(0x80 | len as u8),
            len @ 64..=4095 => self.bytes.extend_from_slice(&(0xe000 | len as u16).to_be_bytes()),
            len => {
                self.bytes.push(0xf0);
                self.bytes.extend_from_slice(&(len as u32).to_le_bytes());
            }
        }
        self.bytes.extend_from_slice(element);
        self.end_entry(start);
    }

    /// Appends an integer in its shortest encoding.
    pub(super) fn push_integer(&mut self, number: i64) {
        let start = self.bytes.len();
        let (mark, size) = match number {
            0..=127 => (number as u8, 0),
            -4096..=4095 => (0xc0 | (number >> 8) as u8 & 0x1f, 1),
            -0x8000..=0x7fff => (0xf1, 2),
            -0x80_0000..=0x7f_ffff => (0xf2, 3),
            -0x8000_0000..=0x7fff_ffff => (0xf3, 4),
            _ => (0xf4, 8),
        };
        self.bytes.push(mark);
        self.bytes.extend_from_slice(&number.to_le_bytes()[..size]);
        self.end_entry(start);
    }

    /// Appends the back length of the entry at `start`, which allows reverse traversal.
    fn end_entry(&mut self, start: usize) {
        let len = self.bytes.len() - start;
        let is_short = self.has_short_back_lengths && has_two_back_lengths(len);
        let size = back_length_size(len) - usize::from(is_short);
        for at in (0..size).rev() {
            let mark = if at == size - 1 { 0 } else { 0x80 };
            self.bytes.push((len >> (7 * at)) as u8 & 0x7f | mark);
        }
        self.count += 1;
    }

    /// Appends the terminator, fills in the header and returns the bytes.
    pub(super) fn finish(mut self) -> Vec<u8> {
        self.bytes.push(0xff);
        let size = (self.bytes.len() as u32).to_le_bytes();
        self.bytes[..4].copy_from_slice(&size);
        // A count of 65535 means "unknown".
        self.bytes[4..HEADER].copy_from_slice(&(self.count.min(0xffff) as u16).to_le_bytes());
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Asserts that the elements round-trip, and returns the size of their listpack.
    fn round_trip(elements: &[&[u8]], has_short_back_lengths: bool) -> usize {
        let mut packed = Listpack::new(has_short_back_lengths);
        elements.iter().for_each(|element| packed.push(element));
        let blob = packed.finish();
        assert!(open(&blob, Dialect::Redis).unwrap().map(Result::unwrap).eq(elements.iter().copied()));
        blob.len()
    }

    #[test]
    fn elements_around_each_encoding_limit_round_trip() {
        let bounds = [7, 12, 15, 23, 31, 63].into_iter().flat_map(|bits| [1_i128 << bits, -1 << bits]);
        let integers = bounds.chain([0]).flat_map(|n| n - 1..=n + 1).map(|n| n.to_string().into_bytes());
        // The limits of the length header, then of the back length, which also counts that header.
        let lengths = [63, 4095, 127 - 2, 16_383 - 5, 2_097_151 - 5].into_iter().flat_map(|n| n - 1..=n + 1);
        for element in integers.chain(lengths.map(|len| vec![b'x'; len])) {
            let size = EMPTY_SIZE + 2 * entry_size(&element);
            assert_eq!(round_trip(&[&element, &element], false), size);
            let saved = 2 * usize::from(has_two_back_lengths(5 + element.len()));
            assert_eq!(round_trip(&[&element, &element], true), size - saved);
        }
    }

    #[test]
    fn counts_around_the_unknown_marker_round_trip() {
        for count in 0xfffe..=0x1_0000 {
            round_trip(&vec![&b"x"[..]; count], false);
        }
    }
}
