//! Stored values: inline bytes, or a pointer to a remote value.

use adapter_api::error::{Outcome, StorageError};

use crate::embedded::db::schema::take_u64;
use crate::embedded::error::damaged;

/// A pointer to a remote value. Values with equal pointers are equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ValuePointer {
    /// Bytes of the value.
    pub(crate) len: u64,
    /// XXH3-128 of the value.
    pub(crate) hash: u128,
}

impl ValuePointer {
    const SIZE: usize = 24;

    /// The pointer to a value.
    pub(crate) fn of(value: &[u8]) -> Self {
        Self { len: value.len() as u64, hash: xxhash_rust::xxh3::xxh3_128(value) }
    }

    pub(crate) fn encode(self) -> [u8; Self::SIZE] {
        let mut out = [0; Self::SIZE];
        out[..8].copy_from_slice(&self.len.to_be_bytes());
        out[8..].copy_from_slice(&self.hash.to_be_bytes());
        out
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (len, hash) = bytes.split_first_chunk()?;
        Some(Self { len: u64::from_be_bytes(*len), hash: u128::from_be_bytes(hash.try_into().ok()?) })
    }
}

/// The empty payload of a record whose content is stored in rows.
pub(crate) const NO_VALUE: Value<'_> = Value::Inline(b"");

/// A string, a field's value, an element, or a chunk of a long string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Value<'a> {
    /// Stored locally.
    Inline(&'a [u8]),
    /// Stored remotely.
    Remote(ValuePointer),
}

const INLINE_TAG: u8 = 0;
const REMOTE_TAG: u8 = 1;
/// Added to the tag of a field's value where the field's deadline follows.
const TIMED_FLAG: u8 = 1 << 1;

impl<'a> Value<'a> {
    /// The encoding, for all but short strings.
    pub(crate) fn encode(self) -> Vec<u8> {
        self.encode_until(None)
    }

    /// The encoding for a field, with its deadline.
    pub(crate) fn encode_until(self, deadline: Option<u64>) -> Vec<u8> {
        let (tag, size) = match self {
            Self::Inline(bytes) => (INLINE_TAG, bytes.len()),
            Self::Remote(_) => (REMOTE_TAG, ValuePointer::SIZE),
        };
        let mut out = Vec::with_capacity(1 + size + if deadline.is_some() { 8 } else { 0 });
        match deadline {
            None => out.push(tag),
            Some(deadline) => {
                out.push(tag | TIMED_FLAG);
                out.extend_from_slice(&deadline.to_be_bytes());
            }
        }
        match self {
            Self::Inline(bytes) => out.extend_from_slice(bytes),
            Self::Remote(pointer) => out.extend_from_slice(&pointer.encode()),
        }
        out
    }

    pub(crate) fn decode(bytes: &'a [u8]) -> Outcome<Self> {
        Self::decode_timed(bytes).map(|(_, value)| value)
    }

    /// Decodes the deadline of a field, if it has one, and its value.
    #[inline(always)]
    pub(crate) fn decode_timed(bytes: &'a [u8]) -> Outcome<(Option<u64>, Self)> {
        let (tag, mut rest) = bytes.split_first().ok_or_else(|| damaged("a value"))?;
        let deadline = match tag & TIMED_FLAG {
            0 => None,
            _ => Some(take_u64(&mut rest).ok_or_else(|| damaged("the deadline of a field"))?),
        };
        let value = match tag & !TIMED_FLAG {
            INLINE_TAG => Self::Inline(rest),
            REMOTE_TAG => {
                let pointer = ValuePointer::decode(rest);
                Self::Remote(pointer.ok_or_else(|| damaged("a value pointer"))?)
            }
            _ => return Err(damaged("a value")),
        };
        Ok((deadline, value))
    }

    /// Its length in bytes.
    pub(crate) const fn len(self) -> u64 {
        match self {
            Self::Inline(bytes) => bytes.len() as u64,
            Self::Remote(pointer) => pointer.len,
        }
    }
}

/// A value in a flush batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StoredValue {
    Inline(Vec<u8>),
    /// Already remote.
    Remote,
}

impl StoredValue {
    pub(crate) fn of(value: Value<'_>) -> Self {
        match value {
            Value::Inline(bytes) => Self::Inline(bytes.to_vec()),
            Value::Remote(_) => Self::Remote,
        }
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, StorageError> {
        Ok(Self::of(Value::decode(bytes)?))
    }
}
