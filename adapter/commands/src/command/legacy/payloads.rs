//! The RDB payloads that `DUMP` wrote and `RESTORE` accepted at earlier cluster versions.

use adapter_api::version::{
    FIRST, WITH_BLOOM_FILTERS, WITH_DIALECTS, WITH_RDB_12, WITH_RDB_15, WITH_WHOLE_STREAM_DUMPS,
};

use crate::command::generic::rdb::{Dialect, stream, types};

/// The RDB version of Redis 7.2, the newest that was read before cluster version 4.
const REDIS_7_2: u16 = 11;

/// The cluster version that a payload needs before it enters the log. What version 5 has added is decided when the
/// entry is applied, because older logs hold such payloads together with their rejection.
pub(in crate::command) fn version_of(payload: &[u8]) -> u16 {
    let is_new_type = payload
        .first()
        .is_some_and(|kind| (types::HASH_TIMED_EARLY..=types::HASH_LISTPACK_TIMED).contains(kind));
    let is_new_type = is_new_type || stream::is_stream(payload, Dialect::Redis74);
    let footer = payload.split_last_chunk::<8>().and_then(|(checked, _)| checked.last_chunk::<2>());
    let is_new_version = footer.is_some_and(|version| u16::from_le_bytes(*version) > REDIS_7_2);
    if is_new_type || is_new_version { WITH_RDB_12 } else { FIRST }
}

/// Every payload is read as [`Dialect::Redis74`].
pub(in crate::command) fn has_one_dialect(version: u16) -> bool {
    version < WITH_DIALECTS
}

/// The payloads of Redis 8.10 and the documents of RedisJSON 1 are rejected.
pub(in crate::command) fn predates_rdb_15(version: u16) -> bool {
    version < WITH_RDB_15
}

/// Bloom filters are rejected.
pub(in crate::command) fn lacks_bloom_filters(version: u16) -> bool {
    version < WITH_BLOOM_FILTERS
}

/// `DUMP` writes every stream as Redis 7.0 does.
pub(in crate::command) fn dumps_streams_for_redis_7(version: u16) -> bool {
    version < WITH_WHOLE_STREAM_DUMPS
}
