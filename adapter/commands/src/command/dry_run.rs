//! Runs commands whose effects are discarded, to find the values that they read.

use std::cell::Cell;

use adapter_api::{Batch, KeyspaceMut, StorageError};

use super::run_batch;

/// A dry run gets this fraction of a script's instructions, so that it adds little to the time of an endless script.
const BUDGET_DIVISOR: u64 = 10;

thread_local! {
    static IS_ACTIVE: Cell<bool> = const { Cell::new(false) };
}

/// Like [`run_batch`], but scripts neither log nor report their calls. The caller must discard the keyspace.
pub fn dry_run(
    keyspace: &mut dyn KeyspaceMut,
    batch: &Batch,
    keep_looking: impl Fn() -> bool,
) -> Result<(), StorageError> {
    IS_ACTIVE.set(true);
    let replies = run_batch(keyspace, batch, keep_looking);
    IS_ACTIVE.set(false);
    replies.map(drop)
}

/// Whether this thread is in a dry run.
pub(super) fn is_active() -> bool {
    IS_ACTIVE.get()
}

/// The instructions that a script with this limit may run on this thread.
pub(super) fn budget(instructions: u64) -> u64 {
    if is_active() { instructions / BUDGET_DIVISOR } else { instructions }
}
