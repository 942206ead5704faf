//! Bounds the memory, work and disk space of every command.
//!
//! A command runs on a [keyspace](Limited) that charges each primitive to a [`Meter`] and fails once a limit is exceeded.
//! The command is then rolled back. Only logical sizes are counted, so all storages stop at the same point. Changing a
//! price therefore needs a new cluster version, and so does changing the primitives that a command calls.
//!
//! A faster algorithm needs no version if it runs below the meter. Add a keyspace method whose default is the present
//! algorithm, and charge it exactly what that costs, as for `set_remove_all` and `copy_in_bulk`.
//!
//! Everything that a command reads counts as held until it ends. The functions here correct that for a command that
//! streams, and declare allocations and loops that its reads do not show. They do nothing without a meter.
//!
//! | Module | Contents |
//! |---|---|
//! | `counters` | the usage of one command or script |
//! | `budget` | what is left for a transaction, and running a command within that |
//! | [`disk`] | the disk limit of concurrent commands |
//! | `reads`, `writes` | the price of each primitive |

mod budget;
mod counters;
pub mod disk;
mod reads;
mod writes;

use adapter_api::error::Outcome;
use adapter_api::keyspace::Keyspace;
use adapter_api::usage::Charge;
pub use budget::limit_reads;
pub(super) use budget::{Budget, Metering, ReplyBudget};
pub(super) use counters::{Meter, Written};
pub(super) use reads::Limited;

use super::legacy;

/// The memory of a value beyond its bytes: its allocation, and its slots in a collection and in a reply.
pub(super) const VALUE_OVERHEAD: u64 = 96;
/// The bytes that one step of work processes.
const STEP_BYTES: u64 = 256;

/// Declares that the command keeps none of the elements that it visits, except those that it [holds](hold).
pub(super) fn stream(keyspace: &dyn Keyspace) -> Outcome<()> {
    keyspace.charge(Charge::KeepOneIn(u64::MAX))
}

/// Declares that a visitor keeps a value of this length. The visit fails if that exceeds the limit.
pub(super) fn hold(keyspace: &dyn Keyspace, len: usize) {
    // The meter remembers a failure.
    let _ = keyspace.charge(Charge::Hold(VALUE_OVERHEAD + len as u64));
}

/// Declares that a value of this length was dropped.
pub(super) fn release(keyspace: &(impl Keyspace + ?Sized), len: usize) {
    let _ = keyspace.charge(Charge::Release(VALUE_OVERHEAD + len as u64));
}

/// Like [`release`], for a value that older entries stay charged for.
pub(super) fn discard(keyspace: &dyn Keyspace, len: usize) {
    if !legacy::holds_discarded(keyspace.cluster_version()) {
        release(keyspace, len);
    }
}

/// Runs reads of a bounded size, such as one page of a search, whose result the command drops before it reads the next.
pub(super) fn transient<T>(keyspace: &dyn Keyspace, read: impl FnOnce() -> Outcome<T>) -> Outcome<T> {
    if legacy::holds_discarded(keyspace.cluster_version()) {
        return read();
    }
    keyspace.charge(Charge::BeginTransient)?;
    let found = read()?;
    keyspace.charge(Charge::EndTransient).map(|()| found)
}

/// Declares that the command keeps this many bytes after a [`transient`] read.
pub(super) fn hold_result(keyspace: &dyn Keyspace, len: usize) {
    if !legacy::holds_discarded(keyspace.cluster_version()) {
        hold(keyspace, len);
    }
}

/// Returns `is_kept`, and releases the value if it is false. For the predicate of a filter.
pub(super) fn retain(keyspace: &dyn Keyspace, value: &[u8], is_kept: bool) -> bool {
    if !is_kept {
        release(keyspace, value.len());
    }
    is_kept
}

/// Declares that a value was appended to a buffer, so that only its bytes are kept.
pub(super) fn pack(keyspace: &dyn Keyspace) {
    const LENGTH_PREFIX: u64 = 16;
    let _ = keyspace.charge(Charge::Release(VALUE_OVERHEAD - LENGTH_PREFIX));
}
