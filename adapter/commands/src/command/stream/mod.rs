//! The stream commands.
//!
//! | module | commands |
//! |---|---|
//! | [`add`] | XADD, XTRIM |
//! | [`idempotence`] | XCFGSET, XIDMPRECORD, and what `XADD … IDMP` remembers |
//! | [`range`] | XLEN, XRANGE, XREVRANGE, XSETID |
//! | [`delete`] | XDEL, XDELEX, XACKDEL |
//! | [`read`] | XREAD, XREADGROUP |
//! | [`groups`] | XGROUP |
//! | [`pending`] | XACK, XPENDING |
//! | [`claim`] | XCLAIM, XAUTOCLAIM |
//! | [`release`] | XNACK |
//! | [`idle`] | the entries that `XREADGROUP … CLAIM` takes |
//! | [`references`] | KEEPREF, DELREF and ACKED |
//! | [`info`] | XINFO |
//! | [`restore`] | RAFT.XRESTORE |
//!
//! To a storage, a stream is a sorted map of records, which [`records`] defines. [`entries`] and [`group`]
//! modify them, and [`load`] builds a stream from a RESTORE payload.
//!
//! As in Redis, consumer activity does not count as modifying the key: `WATCH`, client-side caching and revisions
//! track only the entries.

mod add;
mod claim;
mod copy;
mod delete;
pub(super) mod entries;
pub(super) mod group;
mod groups;
mod id;
pub mod idempotence;
mod idle;
mod info;
pub(super) mod load;
pub(super) mod names;
mod pending;
mod range;
mod read;
pub(super) mod records;
mod references;
mod release;
mod restore;
mod table;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod thresholds;

pub(super) use add::is_unapplied_duplicate;
pub(super) use copy::copy;
pub use id::Id;
pub(super) use read::{ReadArgs, waits};
pub(super) use records::Head;
pub(super) use table::CLAIMABLE;
pub(super) use table::COMMANDS;
