//! Finds the pending entries that have been idle longest, for `XREADGROUP … CLAIM`.
//!
//! Pending entries are stored by id, so this reads all of a group's. An index by time would slow every delivery down.

use std::collections::BTreeMap;

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::keyspace::Keyspace;

use super::pending::group_of;
use super::records::{Group, Pending};
use super::{Id, entries, group};
use crate::command::{Call, meter};

/// Pending entries per page of the scan.
pub(super) const PAGE: u64 = 1024;

/// Up to `count` entries that are still in the stream and have been idle for `least_idle` milliseconds: the released ones
/// in the order of their release, then the others by delivery time and id.
pub(super) fn longest(
    keyspace: &dyn Keyspace,
    key: &[u8],
    group: &Group,
    least_idle: u64,
    count: u64,
) -> Outcome<Vec<(Id, Pending)>> {
    let Some(latest) = keyspace.now_ms().checked_sub(least_idle) else { return Ok(Vec::new()) };
    let (mut best, mut next) = (BTreeMap::new(), Some(Id::MIN));
    while let Some(from) = next {
        let page = meter::transient(keyspace, || group::page(keyspace, key, group, from, PAGE))?;
        next = page.last().filter(|_| page.len() as u64 == PAGE).and_then(|(id, _)| id.next());
        for (id, pending) in page {
            let is_owned = pending.owner().is_some();
            let rank = (is_owned, if is_owned { pending.delivered } else { pending.consumer }, id);
            let is_full = best.len() as u64 >= count;
            let has_place = !is_full || best.last_key_value().is_some_and(|(last, _)| rank < *last);
            let find = || meter::transient(keyspace, || entries::find(keyspace, key, id));
            if has_place && pending.delivered <= latest && find()?.is_some() {
                if is_full {
                    best.pop_last();
                } else {
                    meter::hold_result(keyspace, 0);
                }
                best.insert(rank, (id, pending));
            }
        }
    }
    Ok(best.into_values().collect())
}

/// `raft.claimable key group min-idle-time`: the milliseconds until an entry can be claimed; null if none is pending.
pub(super) fn claimable(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let (group, least_idle) = (group_of(keyspace, call)?, call.int(3)?.unsigned_abs());
    let oldest = longest(keyspace, call.key(), &group, 0, 1)?.pop();
    let due = oldest.map(|(_, pending)| pending.delivered.saturating_add(least_idle));
    Ok(due.map_or(Reply::Null, |due| Reply::count(due.saturating_sub(keyspace.now_ms()))))
}
