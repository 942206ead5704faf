//! Decodes the RDB primitives: lengths, strings and scores.

use std::borrow::Cow;

use adapter_api::error::Outcome;

use super::{BAD_FORMAT, Element, integer, lzf};
use crate::command::arg;

/// A length, or the encoding of a string in its place.
pub enum Length {
    /// An ordinary length.
    Plain(u64),
    /// The code of a special string encoding.
    Encoded(u8),
}

/// What precedes the bytes of a string.
pub enum StringHeader {
    /// The bytes follow uncompressed.
    Plain {
        /// Their number.
        len: u64,
    },
    /// The bytes follow compressed with LZF.
    Compressed {
        /// The compressed size.
        stored: u64,
        /// The uncompressed size.
        len: u64,
    },
    /// The string is this integer in decimal; no bytes follow.
    Integer(i64),
}

/// Where encoded data comes from: a payload in memory, or a file.
pub trait Source<'a> {
    /// The next `N` bytes.
    fn array<const N: usize>(&mut self) -> Outcome<[u8; N]>;

    /// The next `len` bytes.
    fn take(&mut self, len: u64) -> Outcome<Element<'a>>;

    /// Reads one byte.
    fn byte(&mut self) -> Outcome<u8> {
        Ok(self.array::<1>()?[0])
    }

    /// Reads a length, or the code of a string encoding.
    fn length(&mut self) -> Outcome<Length> {
        let first = self.byte()?;
        Ok(match first >> 6 {
            0 => Length::Plain(u64::from(first)),
            1 => Length::Plain(u64::from(first & 0x3f) << 8 | u64::from(self.byte()?)),
            2 if first == 0x80 => Length::Plain(u64::from(u32::from_be_bytes(self.array()?))),
            2 if first == 0x81 => Length::Plain(u64::from_be_bytes(self.array()?)),
            3 => Length::Encoded(first & 0x3f),
            _ => return Err(BAD_FORMAT),
        })
    }

    /// A count of elements or nodes. It is untrusted and must not size an allocation.
    fn count(&mut self) -> Outcome<u64> {
        match self.length()? {
            Length::Plain(count) => Ok(count),
            Length::Encoded(_) => Err(BAD_FORMAT),
        }
    }

    /// A string, in any of its encodings.
    fn string(&mut self) -> Outcome<Element<'a>> {
        let header = self.string_header()?;
        self.string_after(header)
    }

    /// Reads the header that precedes a string.
    fn string_header(&mut self) -> Outcome<StringHeader> {
        Ok(match self.length()? {
            Length::Plain(len) => StringHeader::Plain { len },
            Length::Encoded(0) => StringHeader::Integer(i8::from_le_bytes(self.array()?).into()),
            Length::Encoded(1) => StringHeader::Integer(i16::from_le_bytes(self.array()?).into()),
            Length::Encoded(2) => StringHeader::Integer(i32::from_le_bytes(self.array()?).into()),
            Length::Encoded(3) => StringHeader::Compressed { stored: self.count()?, len: self.count()? },
            Length::Encoded(_) => return Err(BAD_FORMAT),
        })
    }

    /// The string whose header was just read.
    fn string_after(&mut self, header: StringHeader) -> Outcome<Element<'a>> {
        match header {
            StringHeader::Plain { len } => self.take(len),
            StringHeader::Compressed { stored, len } => {
                lzf::decompress(&self.take(stored)?, len).map(Cow::Owned).ok_or(BAD_FORMAT)
            }
            StringHeader::Integer(value) => Ok(integer(value)),
        }
    }

    /// A time, Unix milliseconds.
    fn time(&mut self) -> Outcome<u64> {
        Ok(u64::from_le_bytes(self.array()?))
    }

    /// A score as eight bytes.
    fn binary_score(&mut self) -> Outcome<f64> {
        Ok(f64::from_le_bytes(self.array()?))
    }

    /// A score as text with a one-byte length. Lengths 253 to 255 mean NaN, +inf and -inf.
    fn text_score(&mut self) -> Outcome<f64> {
        match self.byte()? {
            253 => Err(BAD_FORMAT),
            254 => Ok(f64::INFINITY),
            255 => Ok(f64::NEG_INFINITY),
            len => parse_score(&self.take(u64::from(len))?),
        }
    }
}

/// A cursor over an in-memory payload.
#[derive(Debug)]
pub(in super::super) struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    pub(in super::super) fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    pub(in super::super) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// The unread bytes.
    pub(super) fn rest(&self) -> &'a [u8] {
        self.rest
    }
}

impl<'a> Source<'a> for Reader<'a> {
    fn array<const N: usize>(&mut self) -> Outcome<[u8; N]> {
        let (array, rest) = self.rest.split_first_chunk().ok_or(BAD_FORMAT)?;
        self.rest = rest;
        Ok(*array)
    }

    fn take(&mut self, len: u64) -> Outcome<Element<'a>> {
        let len = usize::try_from(len).map_err(|_| BAD_FORMAT)?;
        let (taken, rest) = self.rest.split_at_checked(len).ok_or(BAD_FORMAT)?;
        self.rest = rest;
        Ok(Cow::Borrowed(taken))
    }
}

/// A score as text.
pub(in super::super) fn parse_score(text: &[u8]) -> Outcome<f64> {
    arg::parse_f64(text).ok_or(BAD_FORMAT)
}
