//! The key and the value of a row in memory. Short ones are inline, so a search or a scan follows no pointer.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::hash::{Hash, Hasher};
use std::ops::Deref;

const SHORT_KEY: usize = 38;
const SHORT_VALUE: usize = 15;

/// The key of a row. It orders as its bytes do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RowKey {
    /// The length, and the bytes padded with zeros.
    Short(u8, [u8; SHORT_KEY]),
    Long(Box<[u8]>),
}

impl RowKey {
    #[inline]
    pub(crate) fn of(bytes: &[u8]) -> Self {
        padded(bytes).map_or_else(|| Self::Long(bytes.into()), |(len, bytes)| Self::Short(len, bytes))
    }

    #[inline]
    pub(crate) fn bytes(&self) -> &[u8] {
        match self {
            Self::Short(len, bytes) => &bytes[..usize::from(*len)],
            Self::Long(bytes) => bytes,
        }
    }

    /// The first 16 bytes, padded with zeros. Keys with different prefixes order as these do.
    pub(super) fn prefix(&self) -> u128 {
        match self {
            Self::Short(_, bytes) => word(bytes, 0),
            Self::Long(bytes) => word(bytes, 0),
        }
    }
}

impl Borrow<[u8]> for RowKey {
    #[inline]
    fn borrow(&self) -> &[u8] {
        self.bytes()
    }
}

#[inline]
fn padded<const N: usize>(bytes: &[u8]) -> Option<(u8, [u8; N])> {
    let mut padded = [0; N];
    padded.get_mut(..bytes.len())?.copy_from_slice(bytes);
    Some((bytes.len() as u8, padded))
}

impl Ord for RowKey {
    /// The first 32 bytes usually decide. Only that test is inlined into the searches of maps.
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        if let (Self::Short(_, left), Self::Short(_, right)) = (self, other)
            && let Some(at) = [0, 16].into_iter().find(|at| word(left, *at) != word(right, *at))
        {
            return word(left, at).cmp(&word(right, at));
        }
        compare_whole(self, other)
    }
}

#[inline]
fn word(key: &[u8], at: usize) -> u128 {
    key[at..].first_chunk().map_or(0, |word| u128::from_be_bytes(*word))
}

#[inline(never)]
fn compare_whole(left: &RowKey, right: &RowKey) -> Ordering {
    let (RowKey::Short(left_len, left), RowKey::Short(right_len, right)) = (left, right) else {
        return compare(left.bytes(), right.bytes());
    };
    // The caller has found the first words equal.
    (word(left, SHORT_KEY - 16), left_len).cmp(&(word(right, SHORT_KEY - 16), right_len))
}

impl PartialOrd for RowKey {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Hash for RowKey {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.bytes().hash(state);
    }
}

/// Compares bytes. Keys begin with numbers or hashes, so the first words usually decide without a call of `memcmp`.
#[inline]
pub(crate) fn compare(mut left: &[u8], mut right: &[u8]) -> Ordering {
    for _ in 0..2 {
        let (Some((one, left_rest)), Some((other, right_rest))) =
            (left.split_first_chunk(), right.split_first_chunk())
        else {
            // Fewer than eight bytes, as in most separators of a tree.
            return left.iter().cmp(right);
        };
        match u64::from_be_bytes(*one).cmp(&u64::from_be_bytes(*other)) {
            Ordering::Equal => (left, right) = (left_rest, right_rest),
            decided => return decided,
        }
    }
    left.cmp(right)
}

/// The value of a row.
#[derive(Clone, Debug)]
pub(crate) enum RowValue {
    Short(u8, [u8; SHORT_VALUE]),
    Long(Vec<u8>),
}

impl RowValue {
    /// Memory outside of the value itself, bytes.
    pub(crate) fn allocated(&self) -> usize {
        match self {
            Self::Short(..) => 0,
            Self::Long(bytes) => bytes.capacity(),
        }
    }

    /// Changes it in place.
    pub(crate) fn edit<T>(&mut self, change: impl FnOnce(&mut Vec<u8>) -> T) -> T {
        if let Self::Long(bytes) = self {
            return change(bytes);
        }
        let mut bytes = self.to_vec();
        let result = change(&mut bytes);
        *self = Self::Long(bytes);
        result
    }
}

impl From<Vec<u8>> for RowValue {
    #[inline]
    fn from(bytes: Vec<u8>) -> Self {
        padded(&bytes).map_or(Self::Long(bytes), |(len, bytes)| Self::Short(len, bytes))
    }
}

impl Deref for RowValue {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match self {
            Self::Short(len, bytes) => &bytes[..usize::from(*len)],
            Self::Long(bytes) => bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn keys_order_as_their_bytes(common in vec(0..2u8, 0..42), one in vec(0..2u8, 0..4), other in vec(0..2u8, 0..4)) {
            let (left, right) = ([&common[..], &one].concat(), [&common[..], &other].concat());
            let (left_key, right_key) = (RowKey::of(&left), RowKey::of(&right));
            prop_assert_eq!(left_key.bytes(), &left[..]);
            prop_assert_eq!(left_key.cmp(&right_key), left.cmp(&right));
            prop_assert_eq!(compare(&left, &right), left.cmp(&right));
            prop_assert_eq!(left_key == right_key, left == right);
        }
    }
}
