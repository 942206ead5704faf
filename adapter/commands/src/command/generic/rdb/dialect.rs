//! Which server's numbering a payload or a file follows.
//!
//! Redis and Valkey share RDB versions up to 11. After that, they give different meanings to the same numbers.

use adapter_api::version::WITH_DIALECTS;

use super::{NEWEST_VERSION, types};

/// The RDB version of Redis 8.8.
pub const NEWEST_REDIS: u16 = 14;
/// The RDB version of Valkey 9.0 and 9.1.
pub const VALKEY: u16 = 80;

/// The meaning of type numbers and opcodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// Exactly what cluster version 4 accepted. Its log entries must replay to the same result.
    Redis74,
    /// Redis up to 8.8, and Valkey up to 8.
    Redis,
    /// Valkey 9.
    Valkey,
}

impl Dialect {
    /// The dialect of an RDB version, if a cluster of that version reads it.
    pub fn of(version: u16, cluster_version: u16) -> Option<Self> {
        match version {
            _ if cluster_version < WITH_DIALECTS => (version <= NEWEST_VERSION).then_some(Self::Redis74),
            ..=NEWEST_REDIS => Some(Self::Redis),
            VALKEY => Some(Self::Valkey),
            _ => None,
        }
    }

    /// Whether this is the number of a core type that can be read.
    pub(super) fn has_type(self, kind: u8) -> bool {
        let last = match self {
            Self::Redis74 => types::HASH_LISTPACK_TIMED,
            Self::Redis => types::STREAM_5,
            Self::Valkey => types::VALKEY_HASH_TIMED,
        };
        let first_packed = if self == Self::Redis74 { types::LIST_ZIPLIST } else { types::HASH_ZIPMAP };
        kind <= types::ZSET_2 || (first_packed..=last).contains(&kind)
    }
}
