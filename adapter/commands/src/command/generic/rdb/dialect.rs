//! Which server's numbering a payload or a file follows.
//!
//! Redis and Valkey share RDB versions up to 11. After that, they give different meanings to the same numbers.

use super::{NEWEST_VERSION, types};
use crate::command::legacy::payloads::{has_one_dialect, predates_rdb_15};

/// The RDB version of Redis 8.10.
pub const NEWEST_REDIS: u16 = 15;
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
    /// Redis 8.10, which adds hash templates.
    Redis810,
}

impl Dialect {
    /// The dialect of an RDB version, if a cluster of that version reads it.
    pub fn of(version: u16, cluster_version: u16) -> Option<Self> {
        match version {
            _ if has_one_dialect(cluster_version) => (version <= NEWEST_VERSION).then_some(Self::Redis74),
            ..NEWEST_REDIS => Some(Self::Redis),
            NEWEST_REDIS if !predates_rdb_15(cluster_version) => Some(Self::Redis810),
            VALKEY => Some(Self::Valkey),
            _ => None,
        }
    }

    /// Whether it has the numbers of Redis 8.
    pub fn is_redis_8(self) -> bool {
        matches!(self, Self::Redis | Self::Redis810)
    }

    /// Whether this is the number of a core type that can be read.
    pub fn has_type(self, kind: u8) -> bool {
        let last = match self {
            Self::Redis74 => types::HASH_LISTPACK_TIMED,
            Self::Redis810 if types::HASH_TEMPLATES.contains(&kind) => return true,
            Self::Redis | Self::Redis810 => types::STREAM_5,
            Self::Valkey => types::VALKEY_HASH_TIMED,
        };
        let first_packed = if self == Self::Redis74 { types::LIST_ZIPLIST } else { types::HASH_ZIPMAP };
        kind <= types::ZSET_2 || (first_packed..=last).contains(&kind)
    }
}
