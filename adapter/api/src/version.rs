//! Every version gate: the cluster version from which a format may be written, or a command behaves in a new way.
//!
//! A log entry is replayed with the behavior of its own version, so a gate never changes after its release. The version
//! that introduced a command is in that command's row of the command table.

pub use crate::legacy::*;

/// The first version, which is assumed for positions and logs that record none.
pub const FIRST: u16 = 1;

/// The newest version of the previous release, which is the oldest that a node serves clients at.
pub const PREVIOUS: u16 = 7;

/// The newest implemented version.
pub const CURRENT: u16 = 8;

// Version 8.

/// The commands of a script are charged only by the meter of commands.
pub const WITH_SINGLE_METER: u16 = 8;
/// The first entry of a log names the version at which it begins.
pub const WITH_FOUNDING: u16 = 8;
/// A scope can say that its commands were deferred before.
pub const WITH_KEPT_PLACES: u16 = 8;
/// A scope can limit its replies to the memory that their node has reserved, and so can a forwarded read.
/// Scopes can be chained, and the reads among them count.
pub const WITH_RESERVED_REPLIES: u16 = 8;
/// Scripts can iterate over tables with objects as keys, and are charged for all work inside Lua. A large Lua heap counts
/// as memory of the command.
pub const WITH_OBJECT_KEYS: u16 = 8;
/// The picks of `SPOP` with a count are independent of each other.
pub const WITH_INDEPENDENT_POPS: u16 = 8;
/// A write is charged for the records and pages that it rewrites, whatever its command.
pub const WITH_CHARGED_REWRITES: u16 = 8;
/// A transaction is rolled back as a whole if it exceeds a limit, and voided as a whole.
pub const WITH_WHOLE_REFUSALS: u16 = 8;
/// A command is not charged memory for what it reads and discards.
pub const WITH_FREE_DISCARDS: u16 = 8;
/// An edit of a few elements in a list takes bounded memory.
pub const WITH_BOUNDED_SHIFTS: u16 = 8;
/// A large JSON document is stored as a tree.
pub const WITH_JSON_TREES: u16 = 8;
/// `XREADGROUP` returns a consumer's whole history.
pub const WITH_WHOLE_HISTORY: u16 = 8;
/// The delivery and activity times of streams are Unix times in commands and payloads, instead of log times.
pub const WITH_UNIX_DELIVERY_TIMES: u16 = 8;
/// `OBJECT IDLETIME` is an error instead of 0.
pub const WITH_UNKNOWN_IDLE_TIME: u16 = 8;
/// `VSIM … FILTER` reads strings that are not Unicode, such as those with half a surrogate pair.
pub const WITH_BINARY_ATTRIBUTES: u16 = 8;
/// A full synchronization keeps the old data until it is complete, and a source records its origin. `RAFT.IMPORT`.
pub const WITH_KEPT_COPY: u16 = 8;
/// The commands of a followed server have the limits of a client's.
pub const WITH_METERED_SOURCES: u16 = 8;
/// In a log entry too, `KEYS`, `SCAN` and `RANDOMKEY` find only the keys of their user.
pub const WITH_OWN_KEYS: u16 = 8;
/// `DUMP` keeps a stream's idempotent producers and released entries, and marks values that servers pack differently.
pub const WITH_WHOLE_STREAM_DUMPS: u16 = 8;
/// A cluster can be a shard: the ownership record, and the steps that change it.
pub const WITH_SHARDS: u16 = 8;
/// The membership holds each member's zone and site, and a site can take over.
pub const WITH_SITES: u16 = 8;
