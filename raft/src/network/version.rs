//! Peer protocol versions.
//!
//! Each node supports a range of versions. The handshake exchanges both ranges and selects the newest common version
//! for the life of the connection. If there is none, the connection closes and both nodes report it. A rolling upgrade
//! therefore works as long as consecutive releases have overlapping ranges.
//!
//! In builds with debug assertions, the environment variable `SPEAK_PEER_VERSIONS=4-5` emulates a node with that range.

use std::fmt;

/// The versions that this binary supports.
const SUPPORTED: Versions = Versions { oldest: 2, newest: 3 };

/// A connection's negotiated protocol version.
pub(crate) type Version = u16;

/// An inclusive range of supported versions. 0 is not a valid version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Versions {
    pub(crate) oldest: u16,
    pub(crate) newest: u16,
}

impl Versions {
    /// The versions that this binary supports.
    pub(crate) fn spoken() -> Self {
        #[cfg(debug_assertions)]
        if let Ok(range) = std::env::var("SPEAK_PEER_VERSIONS")
            && let Some((oldest, newest)) = range.split_once('-')
            && let (Ok(oldest), Ok(newest)) = (oldest.parse(), newest.parse())
        {
            return Self { oldest, newest };
        }
        SUPPORTED
    }

    /// The newest version in both ranges.
    pub(crate) fn common(self, other: Self) -> Option<Version> {
        let newest = self.newest.min(other.newest);
        let oldest = self.oldest.max(other.oldest).max(1);
        (oldest <= newest).then_some(newest)
    }
}

impl fmt::Display for Versions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { oldest, newest } = self;
        if oldest == newest {
            write!(f, "version {newest}")
        } else {
            write!(f, "versions {oldest} to {newest}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn range(oldest: u16, newest: u16) -> Versions {
        Versions { oldest, newest }
    }

    #[test]
    fn two_nodes_speak_the_newest_version_that_both_know() {
        let common = |one: Versions, other: Versions| {
            assert_eq!(one.common(other), other.common(one));
            one.common(other)
        };
        assert_eq!(common(range(1, 1), range(1, 1)), Some(1));
        assert_eq!(common(range(1, 2), range(2, 3)), Some(2));
        assert_eq!(common(range(1, 9), range(2, 3)), Some(3));
        assert_eq!(common(range(1, 2), range(3, 4)), None);
        assert_eq!(common(range(0, 0), range(0, 5)), None, "0 is no version");
        assert_eq!(common(range(5, 1), range(1, 5)), None, "an empty range");
    }

    #[test]
    fn a_range_is_displayed_in_words() {
        assert_eq!(range(2, 2).to_string(), "version 2");
        assert_eq!(range(1, 3).to_string(), "versions 1 to 3");
    }
}
