//! What commands did at earlier cluster versions. A log entry is replayed with the behavior of its own version.
//!
//! | Module | Contents |
//! |---|---|
//! | here | one predicate for each small difference; all are false at the current version |
//! | [`clustered_pops`] | the picks of `SPOP` that shared a seek |
//! | [`errors`] | the earlier wording of errors |
//! | [`payloads`] | the RDB payloads that `RESTORE` accepted |
//! | [`scripts`] | the calls, the cache and the Lua prices of older scripts |
//! | [`script_meter`] | the second meter of scripts |

pub(super) mod clustered_pops;
mod errors;
pub(super) mod payloads;
#[cfg(test)]
mod released_costs;
mod script_meter;
pub(super) mod scripts;

use adapter_api::keyspace::Keyspace;
use adapter_api::version::{self, FIRST};
pub(super) use errors::worded;
pub(super) use script_meter::ScriptMeter;

use super::{Group, Spec, scan};

/// The cluster version that introduced a group of commands.
pub(super) const fn version_of_group(group: Group) -> u16 {
    match group {
        Group::Bloom => version::WITH_BLOOM_FILTERS,
        Group::Geo => version::WITH_GEO,
        Group::HyperLogLog => version::WITH_HYPERLOGLOG,
        Group::Json => version::WITH_JSON,
        Group::Stream => version::WITH_STREAMS,
        Group::VectorSet => version::WITH_VECTOR_SETS,
        _ => FIRST,
    }
}

/// The first cluster version at which a call may enter the log or a script. Later options are not considered: handlers
/// reject those themselves.
pub fn version_of(spec: &Spec, args: &[&[u8]]) -> u16 {
    let of_arguments = match spec.name {
        "restore" => args.get(3).map_or(FIRST, |payload| payloads::version_of(payload)),
        "hscan" if scan::has_no_values(args) => version::WITH_NO_VALUES,
        _ => FIRST,
    };
    spec.version.max(of_arguments)
}

/// The options and checks of Redis 7.4, Redis 8 and Valkey 9 do not exist.
pub(super) fn predates_redis_8(keyspace: &(impl Keyspace + ?Sized)) -> bool {
    keyspace.cluster_version() < version::WITH_REDIS_8
}

/// Entries have no limits, and commands no meter.
pub(super) fn is_unmetered(version: u16) -> bool {
    version < version::WITH_METER
}

/// Common writes are not charged for the records that they rewrite, and removals not for the leaves of a sorted set. Each
/// command or script of an entry changes its first collections for free.
pub(super) fn has_free_rewrites(version: u16) -> bool {
    version < version::WITH_CHARGED_REWRITES
}

/// In a transaction, only the command that exceeds a limit fails.
pub(super) fn refuses_single_commands(version: u16) -> bool {
    version < version::WITH_WHOLE_REFUSALS
}

/// Scans of hashes and of pending entries are charged memory for what they discard.
pub(super) fn holds_discarded(version: u16) -> bool {
    version < version::WITH_FREE_DISCARDS
}

/// Every JSON document is stored as chunks of its text.
pub(super) fn lacks_json_trees(keyspace: &dyn Keyspace) -> bool {
    keyspace.cluster_version() < version::WITH_JSON_TREES
}

/// An edit in a list is charged for shifting all elements up to the nearer end.
pub(super) fn shifts_in_full(version: u16) -> bool {
    version < version::WITH_BOUNDED_SHIFTS
}

/// `RAFT.ONCE` stores an `OOM` or `LOADING` error like any other reply.
pub(super) fn stores_rejections(version: u16) -> bool {
    version < version::WITH_RETRYABLE_REJECTIONS
}

/// `RAFT.IF` rejects a script that is wrapped with its limits.
pub(super) fn rejects_conditional_scripts(version: u16) -> bool {
    version < version::WITH_CONDITIONAL_SCRIPT_LIMITS
}

/// An adoption blocks and discards the internal databases too, and checks only the selected one for data.
pub(super) fn adopts_offline(keyspace: &(impl Keyspace + ?Sized)) -> bool {
    keyspace.cluster_version() < version::WITH_LIVE_ADOPTION
}

/// Vector sets can be neither restored nor adopted.
pub(super) fn lacks_vector_sets(version: u16) -> bool {
    version < version::WITH_VECTOR_SETS
}

/// There is no registry of watched keys that are missing.
pub(super) fn lacks_missing_key_watches(version: u16) -> bool {
    version < version::WITH_MISSING_KEY_WATCHES
}

/// An ACL rule for a category does not revoke an earlier `+command|first-argument`.
pub(crate) fn keeps_revoked_first_args(version: u16) -> bool {
    version < version::WITH_REVOKED_FIRST_ARGS
}

/// A scan cursor has all its digits, and is not accepted in Lua's notation.
pub(super) fn has_exact_cursors(version: u16) -> bool {
    version < version::WITH_LUA_CURSORS
}

/// JSON paths compare single values, allow no blank after `$`, and are not type-checked.
pub(super) fn has_unchecked_paths(version: u16) -> bool {
    version < version::WITH_CHECKED_PATHS
}

/// `VSIM … FILTER` parses all attributes of an element.
pub(super) fn parses_all_attributes(version: u16) -> bool {
    version < version::WITH_LAZY_ATTRIBUTES
}

/// `VSIM … FILTER` finds nothing in or after a string that has escapes and is not Unicode.
pub(super) fn has_unicode_attributes(version: u16) -> bool {
    version < version::WITH_BINARY_ATTRIBUTES
}

/// `XREADGROUP` returns as little of a consumer's history as of new entries.
pub(super) fn truncates_history(keyspace: &dyn Keyspace) -> bool {
    keyspace.cluster_version() < version::WITH_WHOLE_HISTORY
}

/// The delivery and activity times of streams ignore the clock offset.
pub(super) fn has_raw_delivery_times(keyspace: &dyn Keyspace) -> bool {
    keyspace.cluster_version() < version::WITH_UNIX_DELIVERY_TIMES
}

/// `KEYS`, `SCAN` and `RANDOMKEY` in a script ignore its user's key patterns.
pub(super) fn finds_foreign_keys(version: u16) -> bool {
    version < version::WITH_OWN_KEYS
}

/// `OBJECT IDLETIME` returns 0.
pub(super) fn has_zero_idle_time(keyspace: &dyn Keyspace) -> bool {
    keyspace.cluster_version() < version::WITH_UNKNOWN_IDLE_TIME
}

/// Approximate trimming of a stream ignores the size of its entries.
pub(super) fn trims_by_count(keyspace: &dyn Keyspace) -> bool {
    keyspace.cluster_version() < version::WITH_SIZED_TRIMMING
}

/// `ENTRIESREAD` may exceed the entries that were added.
pub(super) fn has_unbounded_entries_read(keyspace: &dyn Keyspace) -> bool {
    keyspace.cluster_version() < version::WITH_BOUNDED_ENTRIES_READ
}

/// `LCS` is not charged for filling its table.
pub(super) fn has_free_lcs_table(keyspace: &dyn Keyspace) -> bool {
    keyspace.cluster_version() < version::WITH_LCS_COST
}

/// A script's intersections look up each member, and its `BITPOS` begins with a full read.
pub(super) fn searches_in_full(keyspace: &dyn Keyspace) -> bool {
    keyspace.metered_version().is_some_and(|version| version < version::WITH_CHEAPER_SEARCHES)
}

/// A script reads pending entries only in full pages.
pub(super) fn reads_full_pages(keyspace: &dyn Keyspace) -> bool {
    keyspace.metered_version().is_some_and(|version| version < version::WITH_SHORT_PAGES)
}
