//! Applies a run that the storage may commit in several parts, because its effects are large.

use adapter::effect_hash::BatchHash;
use adapter::{Adapter, Reply, Run, StorageError};

/// The results of a run, one for each batch.
pub(crate) struct AppliedRun {
    pub(crate) replies: Vec<Vec<Reply>>,
    /// `None` if the effects were not hashed.
    pub(crate) hashes: Option<Vec<BatchHash>>,
}

/// Calls `apply` with the index of the first unapplied batch until none is left. After an error, some parts may have
/// been committed.
pub(crate) async fn apply_all<F: Future<Output = Result<Vec<Vec<Reply>>, StorageError>>>(
    adapter: &dyn Adapter,
    run: &Run,
    mut apply: impl FnMut(usize) -> F,
) -> Result<AppliedRun, StorageError> {
    let replies = apply(0).await?;
    let mut all = AppliedRun { replies, hashes: adapter.listeners().take_hashes() };
    let mut start = 0;
    while let Some(last) = run.batches.get(start..all.replies.len()).and_then(<[_]>::last)
        && last.end_position().is_some()
    {
        start = all.replies.len();
        all.replies.extend(apply(start).await?);
        all.hashes = all.hashes.zip(adapter.listeners().take_hashes()).map(|(mut hashes, more)| {
            hashes.extend(more);
            hashes
        });
    }
    Ok(all)
}

/// The run from the batch at `start` on.
pub(crate) fn rest(run: &Run, start: usize) -> Run {
    Run { batches: run.batches[start..].to_vec(), position: run.position.clone() }
}
