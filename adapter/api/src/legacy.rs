//! The gates that every serving cluster has passed. Old log entries and old data still depend on them.

// Version 3.

/// Keys have revisions.
pub const WITH_REVISIONS: u16 = 3;

// Version 4.

/// Users are stored in the log.
pub const WITH_USERS: u16 = 4;
/// `RESTORE` accepts RDB version 12, streams and expiring hash fields.
pub const WITH_RDB_12: u16 = 4;
/// The geo commands exist.
pub const WITH_GEO: u16 = 4;
/// Hash fields can expire.
pub const WITH_FIELD_EXPIRY: u16 = 4;
/// The HyperLogLog commands exist.
pub const WITH_HYPERLOGLOG: u16 = 4;
/// `HSCAN` accepts `NOVALUES`.
pub const WITH_NO_VALUES: u16 = 4;
/// `FCALL` ignores the case of a function name.
pub const WITH_CASELESS_FUNCTIONS: u16 = 4;
/// `ZSCAN` in a script returns a small sorted set in score order.
pub const WITH_ORDERED_ZSCAN: u16 = 4;
/// `SORT` in a script does not depend on the stored order of a set.
pub const WITH_SCRIPT_SORT: u16 = 4;
/// Scripts may call `WAIT`.
pub const WITH_WAIT: u16 = 4;
/// Scripts may call all blocking commands. In a script they return at once.
pub const WITH_ALL_BLOCKING: u16 = 4;
/// Testing for a hash field is not charged for the size of its value.
pub const WITH_CHEAP_FIELD_LOOKUP: u16 = 4;
/// `MIGRATE` and its counterpart `RESTORE-ASKING` exist.
pub const WITH_MIGRATE: u16 = 4;
/// Streams exist.
pub const WITH_STREAMS: u16 = 4;

// Version 5.

/// Writes carry tickets and are deduplicated.
pub const WITH_TICKETS: u16 = 5;
/// The log holds subscription counts, cluster-wide settings, and the clock and usage of scripts.
pub const WITH_SHARED_STATE: u16 = 5;
/// The position holds a running hash of the log.
pub const WITH_HISTORY: u16 = 5;
/// Small hashes and sets keep their order, and the engine writes its extended format.
pub const WITH_ORDER: u16 = 5;
/// Keys may be evicted.
pub const WITH_EVICTION: u16 = 5;
/// A cluster can follow a Redis with `REPLICAOF`.
pub const WITH_REPLICAOF: u16 = 5;
/// `RESTORE` reads the payloads of Redis 8 and Valkey 9.
pub const WITH_DIALECTS: u16 = 5;
/// The JSON type exists.
pub const WITH_JSON: u16 = 5;
/// The commands and options of Redis 8 and Valkey 9 exist.
pub const WITH_REDIS_8: u16 = 5;
/// Errors in log entries have their current wording.
pub const WITH_REWORDED_ERRORS: u16 = 5;
/// Scripts are charged for long strings and lists by the operations that use them.
pub const WITH_CURRENT_PRICES: u16 = 5;
/// Sorted set rank lookups have a fixed cost, however the storage implements them.
pub const WITH_RANKS: u16 = 5;
/// An ACL rule may name the Sentinel commands.
pub const WITH_SENTINEL: u16 = 5;
/// Scripts read no more pending entries than they need.
pub const WITH_SHORT_PAGES: u16 = 5;
/// `raft.xrestore` exists.
pub const WITH_XRESTORE: u16 = 5;

// Version 6.

/// The reads of a script that is rerun count once against the limit on replies.
pub const WITH_UNCOUNTED_ATTEMPTS: u16 = 6;
/// A read-only script in `RAFT.IF` runs with the limits of the proposing node.
pub const WITH_CONDITIONAL_SCRIPT_LIMITS: u16 = 6;
/// Vector sets exist.
pub const WITH_VECTOR_SETS: u16 = 6;
/// `RESTORE` reads the payloads of Redis 8.10, and the documents of RedisJSON 1.
pub const WITH_RDB_15: u16 = 6;
/// `cjson` can mark arrays with a metatable.
pub const WITH_ARRAY_METATABLE: u16 = 6;
/// Bloom filters exist.
pub const WITH_BLOOM_FILTERS: u16 = 6;
/// `WATCH` notices a missing key that is created and deleted again.
pub const WITH_MISSING_KEY_WATCHES: u16 = 6;
/// `EVAL_RO` caches its script.
pub const WITH_CACHED_READ_SCRIPTS: u16 = 6;
/// JSON paths may compare several values and have a blank after `$`, and their functions are type-checked.
pub const WITH_CHECKED_PATHS: u16 = 6;
/// `ENTRIESREAD` is limited to the entries that were added.
pub const WITH_BOUNDED_ENTRIES_READ: u16 = 6;
/// Scripts are charged for the table that `LCS` fills.
pub const WITH_LCS_COST: u16 = 6;
/// An ACL rule that denies a category also revokes the first arguments that were allowed for its commands.
pub const WITH_REVOKED_FIRST_ARGS: u16 = 6;
/// A command that is rejected with `OOM` or `LOADING` in the log does not use its `RAFT.ONCE` sequence number.
pub const WITH_RETRYABLE_REJECTIONS: u16 = 6;

// Version 7.

/// Each command is metered against the limits in its entry, and is rolled back if it exceeds one.
pub const WITH_METER: u16 = 7;
/// Clients are served during an adoption, which leaves users and settings usable.
pub const WITH_LIVE_ADOPTION: u16 = 7;
/// `RAFT.CLUSTER READONLY`.
pub const WITH_READ_ONLY: u16 = 7;
/// A scan cursor survives Lua's conversion of a number to a string.
pub const WITH_LUA_CURSORS: u16 = 7;
/// `VSIM … FILTER` parses only the attributes that it names.
pub const WITH_LAZY_ATTRIBUTES: u16 = 7;
/// Approximate trimming of a stream depends on the size of its entries.
pub const WITH_SIZED_TRIMMING: u16 = 7;
/// `SPOP` takes several members from each seek.
pub const WITH_CLUSTERED_POPS: u16 = 7;
/// `RAFT.FOLLOW REPLACE`.
pub const WITH_KEY_REPLACEMENT: u16 = 7;
/// The embedded engine may store a list in several spans of positions.
pub const WITH_SPLICED_LISTS: u16 = 7;
/// Scripts may intersect sets by scans, and `BITPOS` begins with a short read.
pub const WITH_CHEAPER_SEARCHES: u16 = 7;
