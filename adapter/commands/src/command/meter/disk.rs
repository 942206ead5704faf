//! Keeps concurrent commands from each claiming the same free disk space.
//!
//! The log keeps a running total of the writes that took a notable share of the free space. A command carries its disk
//! limit as a ceiling for that total, so writes that were applied after the space was measured count against it.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Keyspace, KeyspaceMut, SHARED_STATE};
use adapter_api::usage::Usage;
use adapter_api::{Adapter, Reply};
use bytes::Bytes;

use crate::command::{in_database, in_database_mut};

/// The sorted set whose only score is the total.
pub(in crate::command) const TOTAL: &[u8] = b"large writes";
/// A command may always write this much. The disk reserve covers it.
const MIN_LIMIT: u64 = 1 << 20;
/// A write is notable above `MIN_LIMIT` and one part in this many of its limit.
const PARTS: u64 = 32;

/// Reads the total.
pub fn total(keyspace: &dyn Keyspace) -> Outcome<u64> {
    Ok(in_database(keyspace, SHARED_STATE, || keyspace.zset_score(TOTAL, b""))?
        .map_or(0, |total| total as u64))
}

/// Reads the total that a storage has applied; `None` if the read fails.
pub async fn applied_total(storage: &dyn Adapter) -> Option<u64> {
    match storage.read(SHARED_STATE, [b"ZSCORE", TOTAL, b""].map(Bytes::from_static).into(), 0).await.reply {
        Reply::Double(total) => Some(total as u64),
        Reply::Null => Some(0),
        _ => None,
    }
}

/// Converts the ceiling in logged limits to the bytes that may be written.
pub fn limits_at(total: u64, mut logged: Usage) -> Usage {
    logged.disk = logged.disk.saturating_sub(total).max(MIN_LIMIT);
    logged
}

pub(in crate::command) fn is_notable(bytes: u64, limit: u64) -> bool {
    bytes > MIN_LIMIT.max(limit / PARTS)
}

pub(in crate::command) fn set_total(keyspace: &mut dyn KeyspaceMut, total: u64) -> Outcome<()> {
    in_database_mut(keyspace, SHARED_STATE, |keyspace| keyspace.zset_put(TOTAL, b"", total as f64).map(drop))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_is_notable_only_above_both_thresholds() {
        for (limit, threshold) in [(0, MIN_LIMIT), (2 * PARTS * MIN_LIMIT, 2 * MIN_LIMIT)] {
            assert_eq!([threshold, threshold + 1].map(|bytes| is_notable(bytes, limit)), [false, true]);
        }
    }
}
