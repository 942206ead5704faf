//! Argument parsing with the strictness and error messages of Redis.

pub use crate::command::number::parse_f64;
use crate::command::{Call, text};
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Keyspace, Kind, Meta};

pub use adapter_api::keyspace::MAX_STRING;
pub use adapter_api::keyspace::order::parse_i64;

impl<'a> Call<'a> {
    /// The key of a command with one key: the first argument.
    pub fn key(&self) -> &'a [u8] {
        self.args[1]
    }

    /// The argument at an index that the arity guarantees.
    pub fn arg(&self, index: usize) -> &'a [u8] {
        self.args[index]
    }

    /// The arguments from `index` onward; empty if there are fewer.
    pub fn from(&self, index: usize) -> &'a [&'a [u8]] {
        self.args.get(index..).unwrap_or_default()
    }

    /// The argument at an index as a 64-bit integer.
    pub fn int(&self, index: usize) -> Outcome<i64> {
        int(self.args[index])
    }
}

/// Parses digits with an optional sign, like C's `strtoul`: a negative number wraps around.
pub(crate) fn parse_c_u64(bytes: &[u8]) -> Option<u64> {
    let (is_negative, digits) = match bytes {
        [b'-', digits @ ..] => (true, digits),
        [b'+', digits @ ..] => (false, digits),
        digits => (false, digits),
    };
    let digits = Some(digits).filter(|digits| digits.iter().all(u8::is_ascii_digit))?;
    let number: u64 = std::str::from_utf8(digits).ok()?.parse().ok()?;
    Some(if is_negative { number.wrapping_neg() } else { number })
}

/// An argument as a 64-bit integer, or `ERR value is not an integer or out of range`.
pub fn int(bytes: &[u8]) -> Outcome<i64> {
    parse_i64(bytes).ok_or(text::NOT_INTEGER)
}

/// An argument as a double, or `ERR value is not a valid float`.
pub fn float(bytes: &[u8]) -> Outcome<f64> {
    parse_f64(bytes).ok_or(text::NOT_FLOAT)
}

/// Parses an integer that is at least `least`, or fails with `text`.
pub fn int_at_least(bytes: &[u8], least: i64, text: &'static str) -> Outcome<i64> {
    parse_i64(bytes).filter(|value| *value >= least).ok_or(Stop::text(text))
}

/// Whether an argument is the given option, in any case. `option` is written in upper or lower case.
pub fn is(bytes: &[u8], option: &str) -> bool {
    bytes.eq_ignore_ascii_case(option.as_bytes())
}

/// Returns a key's metadata, or `WRONGTYPE` if the key exists and is not of `kind`.
pub(crate) fn meta_of(keyspace: &(impl Keyspace + ?Sized), key: &[u8], kind: Kind) -> Outcome<Option<Meta>> {
    let meta = keyspace.meta(key)?;
    match meta {
        Some(found) if found.kind != kind => Err(text::WRONG_TYPE),
        _ => Ok(meta),
    }
}

/// Converts inclusive `start stop` indices to a half-open range within `len`, as Redis does. Negative indices count
/// from the end. Returns `None` for an empty range.
pub(crate) fn index_range(start: i64, stop: i64, len: u64) -> Option<(u64, u64)> {
    let len = i64::try_from(len).ok()?;
    let from_end = |index: i64| if index < 0 { index.saturating_add(len) } else { index };
    let start = from_end(start).max(0);
    let stop = from_end(stop).min(len - 1);
    (start <= stop && start < len).then(|| (start as u64, stop as u64 + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_are_read_strictly() {
        assert_eq!(parse_i64(b"-9223372036854775808"), Some(i64::MIN));
        assert_eq!(parse_i64(b"0"), Some(0));
        for bad in [
            &b""[..],
            b"-",
            b"-0",
            b"007",
            b"+1",
            b" 1",
            b"1 ",
            b"9223372036854775808",
            b"-9223372036854775809",
            b"18446744073709551617",
            b"1.0",
        ] {
            assert_eq!(parse_i64(bad), None, "{bad:?}");
        }
    }

    #[test]
    fn ranges_are_clipped_as_redis_clips_them() {
        assert_eq!(index_range(0, -1, 3), Some((0, 3)));
        assert_eq!(index_range(-100, 100, 3), Some((0, 3)));
        assert_eq!(index_range(2, 1, 3), None);
        assert_eq!(index_range(3, 5, 3), None);
        assert_eq!(index_range(0, -4, 3), None);
        assert_eq!(index_range(0, 0, 0), None);
    }
}
