//! A sequence of entries in one buffer: the body of a packed collection, or a page of a tree.
//!
//! ```text
//! entry := key length varint | value length varint | key | value
//! ```

use std::ops::Range;

use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Direction, Flow};
use smallvec::SmallVec;

use crate::embedded::error::damaged;

/// The sequence is truncated.
#[derive(Debug)]
pub(crate) struct Malformed;

impl From<Malformed> for Stop {
    fn from(_: Malformed) -> Self {
        damaged("a packed collection or a page")
    }
}

/// An entry and its position in the buffer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry<'a> {
    pub(crate) key: &'a [u8],
    pub(crate) value: &'a [u8],
    pub(crate) start: usize,
    pub(crate) end: usize,
}

impl Entry<'_> {
    pub(crate) const fn span(&self) -> Range<usize> {
        self.start..self.end
    }
}

/// An iterator over the entries of a buffer.
#[derive(Clone)]
pub(crate) struct Entries<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> Entries<'a> {
    pub(crate) const fn of(bytes: &'a [u8]) -> Self {
        Self::from(bytes, 0)
    }

    /// The entries from an offset on.
    pub(crate) const fn from(bytes: &'a [u8], at: usize) -> Self {
        Self { bytes, at }
    }

    /// The first entry that satisfies the predicate.
    #[inline]
    pub(crate) fn first_where(
        self,
        mut is_wanted: impl FnMut(&Entry<'a>) -> bool,
    ) -> Result<Option<Entry<'a>>, Malformed> {
        for entry in self {
            let entry = entry?;
            if is_wanted(&entry) {
                return Ok(Some(entry));
            }
        }
        Ok(None)
    }

    /// The entry with a key.
    pub(crate) fn with_key(self, key: &[u8]) -> Result<Option<Entry<'a>>, Malformed> {
        // Names often differ only at their end.
        let last = key.last();
        self.first_where(|entry| entry.key.len() == key.len() && entry.key.last() == last && entry.key == key)
    }

    /// Visits sorted entries, which `is_before` partitions. A forward walk visits the second part, and a backward walk
    /// visits the first part in reverse.
    pub(crate) fn walk(
        self,
        direction: Direction,
        mut is_before: impl FnMut(&Entry<'a>) -> bool,
        mut visit: impl FnMut(Entry<'a>) -> Outcome<Flow>,
    ) -> Outcome<Flow> {
        let bytes = self.bytes;
        let (mut before, mut from) = (SmallVec::<usize, 128>::new(), bytes.len());
        for entry in self {
            let entry = entry?;
            if !is_before(&entry) {
                from = entry.start;
                break;
            }
            if direction == Direction::Backward {
                before.push(entry.start);
            }
        }
        let mut rest = Self::from(bytes, from);
        loop {
            let entry = match direction {
                Direction::Forward => rest.next(),
                Direction::Backward => before.pop().and_then(|at| Self::from(bytes, at).next()),
            };
            let Some(entry) = entry else { return Ok(Flow::Continue(())) };
            if visit(entry?)?.is_break() {
                return Ok(Flow::Break(()));
            }
        }
    }

    #[inline]
    fn decode(&self) -> Option<Entry<'a>> {
        let mut rest = &self.bytes[self.at..];
        let (key_len, value_len) = (take_varint(&mut rest)?, take_varint(&mut rest)?);
        let (key, rest) = rest.split_at_checked(key_len as usize)?;
        let (value, rest) = rest.split_at_checked(value_len as usize)?;
        Some(Entry { key, value, start: self.at, end: self.bytes.len() - rest.len() })
    }
}

impl<'a> Iterator for Entries<'a> {
    type Item = Result<Entry<'a>, Malformed>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if self.at >= self.bytes.len() {
            return None;
        }
        let entry = self.decode();
        self.at = entry.map_or(self.bytes.len(), |entry| entry.end);
        Some(entry.ok_or(Malformed))
    }
}

/// Appends an entry.
pub(crate) fn push(bytes: &mut Vec<u8>, key: &[u8], value: &[u8]) {
    put_varint(bytes, key.len() as u64);
    put_varint(bytes, value.len() as u64);
    bytes.extend_from_slice(key);
    bytes.extend_from_slice(value);
}

/// Replaces a span, which may be empty, by an entry.
pub(crate) fn splice(bytes: &mut Vec<u8>, span: Range<usize>, key: &[u8], value: &[u8]) {
    let end = bytes.len();
    push(bytes, key, value);
    let size = bytes.len() - end;
    if size == span.len() {
        bytes.copy_within(end.., span.start);
        bytes.truncate(end);
    } else {
        bytes[span.end..].rotate_right(size);
        bytes.drain(span);
    }
}

/// Appends a number in LEB128.
pub(crate) fn put_varint(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

/// Takes a number in LEB128 off the front.
#[inline]
pub(crate) fn take_varint(rest: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let (&byte, tail) = rest.split_first()?;
        *rest = tail;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::around;

    #[test]
    fn varints_round_trip_around_every_length_boundary() {
        for len in 1..=9_usize {
            for (number, len) in around(1_u64 << (7 * len)).into_iter().zip([len, len + 1, len + 1]) {
                let mut bytes = Vec::new();
                put_varint(&mut bytes, number);
                assert_eq!((bytes.len(), take_varint(&mut &bytes[..])), (len, Some(number)));
            }
        }
    }
}
