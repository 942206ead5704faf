//! The order in which a hash or a set returns all of its elements.
//!
//! Applications rely on the order of Redis's compact encodings, so small collections keep it here, within the default
//! limits of Redis 7.2. The order is replicated state: scripts can observe it, and snapshots and digests include it.

use super::Kind;
use crate::version::WITH_ORDER;

/// `hash-max-listpack-entries`
pub const HASH_LISTPACK_ENTRIES: u64 = 512;
/// `set-max-intset-entries`
pub const INTSET_ENTRIES: u64 = 512;
/// `set-max-listpack-entries`, `zset-max-listpack-entries`
pub const SET_LISTPACK_ENTRIES: u64 = 128;
/// `set-max-listpack-value`, `zset-max-listpack-value`, `hash-max-listpack-value`
pub const LISTPACK_VALUE: usize = 64;

/// The iteration order of a whole hash or set. A collection only ever moves towards [`Order::Hash`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Order {
    /// By [`Point`](super::Point).
    #[default]
    Hash,
    /// In the order of insertion, like a listpack.
    Insertion,
    /// By value, like an intset, while a set holds only integers. Any other element switches it to insertion order.
    Natural,
}

impl Order {
    /// The order of new collections at a cluster version.
    pub const fn at_version(version: u16) -> Self {
        if version >= WITH_ORDER { Self::Natural } else { Self::Hash }
    }

    /// The stable code used in stored records and snapshots.
    pub const fn code(self) -> u8 {
        match self {
            Self::Hash => 0,
            Self::Insertion => 1,
            Self::Natural => 2,
        }
    }

    /// The order with this code.
    pub const fn from_code(code: u8) -> Option<Self> {
        match code {
            0 => Some(Self::Hash),
            1 => Some(Self::Insertion),
            2 => Some(Self::Natural),
            _ => None,
        }
    }

    /// The order after an element is written. `len` is the length with that element.
    pub fn after(self, kind: Kind, len: u64, name: &[u8], value: &[u8]) -> Self {
        let is_short = name.len() <= LISTPACK_VALUE && value.len() <= LISTPACK_VALUE;
        match (self, kind) {
            (Self::Hash, _) => Self::Hash,
            (Self::Natural, Kind::Set) if len <= INTSET_ENTRIES && parse_i64(name).is_some() => Self::Natural,
            (_, Kind::Set) if is_short && len <= SET_LISTPACK_ENTRIES => Self::Insertion,
            (_, Kind::Hash) if is_short && len <= HASH_LISTPACK_ENTRIES => Self::Insertion,
            _ => Self::Hash,
        }
    }

    /// Whether a new element goes before an existing one.
    pub fn goes_before(self, new: &[u8], existing: &[u8]) -> bool {
        if self != Self::Natural {
            return false;
        }
        // Integers are canonical, so the longer text has the greater magnitude.
        let magnitude = new.len().cmp(&existing.len()).then_with(|| new.cmp(existing));
        match (new.starts_with(b"-"), existing.starts_with(b"-")) {
            (false, false) => magnitude.is_lt(),
            (true, true) => magnitude.is_gt(),
            (is_negative, _) => is_negative,
        }
    }
}

/// Parses a 64-bit integer as strictly as Redis: no `+`, leading zero or whitespace.
pub fn parse_i64(bytes: &[u8]) -> Option<i64> {
    // Nineteen digits cannot overflow.
    let magnitude = |digits: &[u8]| match digits {
        [b'1'..=b'9', ..] if digits.len() <= 19 => digits.iter().try_fold(0, |sum: u64, digit| {
            digit.is_ascii_digit().then(|| sum * 10 + u64::from(digit - b'0'))
        }),
        _ => None,
    };
    match bytes {
        b"0" => Some(0),
        [b'-', digits @ ..] => 0_i64.checked_sub_unsigned(magnitude(digits)?),
        digits => magnitude(digits)?.try_into().ok(),
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn a_collection_keeps_its_order_up_to_each_redis_limit() {
        for (kind, name, limit, kept) in [
            (Kind::Hash, b"f", HASH_LISTPACK_ENTRIES, Order::Insertion),
            (Kind::Set, b"m", SET_LISTPACK_ENTRIES, Order::Insertion),
            (Kind::Set, b"1", INTSET_ENTRIES, Order::Natural),
        ] {
            assert_eq!(
                [limit - 1, limit, limit + 1].map(|len| Order::Natural.after(kind, len, name, b"")),
                [kept, kept, Order::Hash]
            );
        }
        for long in [LISTPACK_VALUE - 1, LISTPACK_VALUE, LISTPACK_VALUE + 1].map(|len| vec![b'x'; len]) {
            let order = if long.len() <= LISTPACK_VALUE { Order::Insertion } else { Order::Hash };
            assert_eq!(Order::Natural.after(Kind::Set, 1, &long, b""), order);
            assert_eq!(Order::Natural.after(Kind::Hash, 1, b"f", &long), order);
        }
    }
}
