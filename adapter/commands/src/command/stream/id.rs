//! Stream entry ids: a timestamp and a sequence number, written `1526919030474-55`.

use adapter_api::error::{Outcome, Stop};
use bytes::Bytes;

use crate::command::arg;

const INVALID: Stop = Stop::text("ERR Invalid stream ID specified as stream command argument");
const INVALID_START: Stop = Stop::text("ERR invalid start ID for the interval");
const INVALID_END: Stop = Stop::text("ERR invalid end ID for the interval");
/// The maximum length of an id argument, as in Redis.
pub(super) const MAX_ID_BYTES: usize = 127;

/// The id of an entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Id {
    /// The timestamp, usually in Unix milliseconds.
    pub ms: u64,
    /// The sequence number within one timestamp.
    pub seq: u64,
}

impl Id {
    /// The smallest id, `0-0`, which no entry has.
    pub const MIN: Self = Self { ms: 0, seq: 0 };
    /// The largest id.
    pub const MAX: Self = Self { ms: u64::MAX, seq: u64::MAX };

    /// The next id; `None` for the largest.
    pub fn next(self) -> Option<Self> {
        match (self.seq.checked_add(1), self.ms.checked_add(1)) {
            (Some(seq), _) => Some(Self { seq, ..self }),
            (None, Some(ms)) => Some(Self { ms, seq: 0 }),
            (None, None) => None,
        }
    }

    /// The previous id; `None` for the smallest.
    pub fn previous(self) -> Option<Self> {
        match (self.seq.checked_sub(1), self.ms.checked_sub(1)) {
            (Some(seq), _) => Some(Self { seq, ..self }),
            (None, Some(ms)) => Some(Self { ms, seq: u64::MAX }),
            (None, None) => None,
        }
    }

    /// An order-preserving encoding.
    pub fn to_bytes(self) -> [u8; 16] {
        (u128::from(self.ms) << 64 | u128::from(self.seq)).to_be_bytes()
    }

    /// The inverse of `to_bytes`.
    pub fn from_bytes(bytes: [u8; 16]) -> Self {
        let both = u128::from_be_bytes(bytes);
        Self { ms: (both >> 64) as u64, seq: both as u64 }
    }

    /// Formats the id as `ms-seq`.
    pub fn text(self) -> Bytes {
        [itoa::Buffer::new().format(self.ms), "-", itoa::Buffer::new().format(self.seq)].concat().into()
    }
}

/// The id argument of XADD.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RequestedId {
    /// `*`
    Any,
    /// `ms-*`
    At(u64),
    /// An explicit id.
    Exactly(Id),
}

impl RequestedId {
    pub(super) fn parse(text: &[u8]) -> Outcome<Self> {
        match c_string(text) {
            b"*" => Ok(Self::Any),
            [ms @ .., b'-', b'*'] if text.len() <= MAX_ID_BYTES && !ms.contains(&b'-') => {
                number(ms).map(Self::At).ok_or(INVALID)
            }
            _ => parse(text, 0).map(Self::Exactly),
        }
    }
}

/// Parses an id; `seq` is the default sequence number.
pub(super) fn parse(text: &[u8], seq: u64) -> Outcome<Id> {
    if matches!(c_string(text), b"-" | b"+") { Err(INVALID) } else { parse_any(text, seq) }
}

/// Like `parse`, but also accepts `-` and `+` for the smallest and largest ids.
pub(super) fn parse_any(text: &[u8], seq: u64) -> Outcome<Id> {
    if text.len() > MAX_ID_BYTES {
        return Err(INVALID);
    }
    let text = c_string(text);
    let id = match (text, text.iter().position(|byte| *byte == b'-')) {
        (b"-", _) => Some(Id::MIN),
        (b"+", _) => Some(Id::MAX),
        (_, None) => number(text).map(|ms| Id { ms, seq }),
        (_, Some(at)) => number(&text[..at]).zip(number(&text[at + 1..])).map(|(ms, seq)| Id { ms, seq }),
    };
    id.ok_or(INVALID)
}

/// Parses the start of an interval. A leading `(` makes it exclusive.
pub(super) fn parse_start(text: &[u8]) -> Outcome<Id> {
    match text {
        [b'(', id @ ..] if !id.is_empty() => parse(id, 0)?.next().ok_or(INVALID_START),
        _ => parse_any(text, 0),
    }
}

/// Parses the end of an interval. A leading `(` makes it exclusive.
pub(super) fn parse_end(text: &[u8]) -> Outcome<Id> {
    match text {
        [b'(', id @ ..] if !id.is_empty() => parse(id, u64::MAX)?.previous().ok_or(INVALID_END),
        _ => parse_any(text, u64::MAX),
    }
}

/// Redis reads up to the first zero byte.
fn c_string(text: &[u8]) -> &[u8] {
    text.split(|byte| *byte == 0).next().unwrap_or_default()
}

/// Parses a number like Redis's `string2ull`: strictly first, then like C's `strtoull`, which allows leading white
/// space, signs and zeros.
fn number(text: &[u8]) -> Option<u64> {
    if let Some(number) = arg::parse_i64(text) {
        return u64::try_from(number).ok();
    }
    let is_blank = |byte: &u8| matches!(byte, b' ' | b'\t'..=b'\r');
    arg::parse_c_u64(&text[text.iter().take_while(|byte| is_blank(byte)).count()..])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(ms: u64, seq: u64) -> Id {
        Id { ms, seq }
    }

    #[test]
    fn ids_are_read_as_redis_reads_them() {
        for (text, expected) in [
            ("5-3", Some(id(5, 3))),
            ("5", Some(id(5, 7))),
            ("18446744073709551615-18446744073709551615", Some(Id::MAX)),
            (" 5-+3", Some(id(5, 3))),
            ("005-0", Some(id(5, 0))),
            ("5\0x", Some(id(5, 7))),
            ("5--03", Some(id(5, 3_u64.wrapping_neg()))),
            ("5--3", None),
            ("-5", None),
            ("5-", None),
            ("", None),
            ("-", None),
            ("+", None),
            ("5-*", None),
            ("18446744073709551616", None),
        ] {
            assert_eq!(parse(text.as_bytes(), 7).ok(), expected, "{text}");
        }
        assert_eq!((parse_any(b"-", 0).unwrap(), parse_any(b"+", 0).unwrap()), (Id::MIN, Id::MAX));
        assert_eq!(RequestedId::parse(b"5-*").unwrap(), RequestedId::At(5));
        assert!(RequestedId::parse(b"5-6-*").is_err());
    }

    #[test]
    fn exclusive_bounds_skip_their_id() {
        assert_eq!(parse_start(b"(5").unwrap(), id(5, 1));
        assert_eq!(parse_start(b"(5-18446744073709551615").unwrap(), id(6, 0));
        assert_eq!(parse_end(b"(5").unwrap(), id(5, u64::MAX - 1));
        assert_eq!(parse_end(b"(5-0").unwrap(), id(4, u64::MAX));
        assert!(parse_end(b"(0-0").is_err() && parse_start(b"(").is_err() && parse_start(b"(+").is_err());
    }

    #[test]
    fn ids_and_their_bytes_sort_alike() {
        let ids = [Id::MIN, id(0, 1), id(0, u64::MAX), id(1, 0), id(u64::MAX, 0), Id::MAX];
        for pair in ids.windows(2) {
            assert!(pair[0].to_bytes() < pair[1].to_bytes());
            assert!(pair[0].next().unwrap() <= pair[1]);
        }
        assert!(ids.into_iter().all(|id| Id::from_bytes(id.to_bytes()) == id));
    }
}
