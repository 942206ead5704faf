//! Bringing evicted values back into the index of a standalone node.
//!
//! Kiwi does not fsync, and a standalone node has no log to rebuild from, so it evicts nothing. Earlier versions did.

use adapter_api::Adapter;
use adapter_api::error::StorageError;

use super::error::FlushError;
use super::worker::Worker;
use crate::embedded::db::store::Store;
use crate::kiwi::fetcher::FetchError;

/// A pass over all keys.
#[derive(Default)]
pub(super) struct RestorePass {
    from: Vec<u8>,
    has_found_pointers: bool,
    has_missed_values: bool,
}

/// Whether any value is only on Kiwi. Unlike a pass, this does not need a usable Kiwi.
pub(super) fn has_evicted_values(store: &Store) -> Result<bool, StorageError> {
    let mut next = Some(Vec::new());
    while let Some(from) = next {
        let page = store.remote_keys(&from)?;
        if !page.strings.is_empty() || !page.contents.is_empty() {
            return Ok(true);
        }
        next = page.next;
    }
    Ok(false)
}

impl Worker {
    /// Restores the values of some keys. Returns the rest of the work: passes repeat until one finds no pointer.
    pub(super) fn restore_some(
        &self,
        store: &Store,
        mut pass: RestorePass,
    ) -> Result<Option<RestorePass>, FlushError> {
        let page = store.remote_keys(&pass.from)?;
        pass.has_found_pointers |= !page.strings.is_empty() || !page.contents.is_empty();
        let missing = self.runtime.block_on(async {
            let string = self.fetcher.restore(page.strings).await?;
            Ok(string.or(self.fetcher.fetch_all(page.contents).await?))
        });
        let missing = missing.map_err(|error: FetchError| StorageError::Away(error.to_string()))?;
        pass.has_missed_values |= missing.is_some();
        if let Some(from) = page.next {
            return Ok(Some(RestorePass { from, ..pass }));
        }
        if pass.has_missed_values {
            tracing::warn!(
                "some values could not be copied from Kiwi into the index; the next connection retries"
            );
            return Ok(None);
        }
        if pass.has_found_pointers {
            // Also waits for a run in progress, which may store a pointer that it has read before.
            self.runtime.block_on(self.index.flush())?;
            return Ok(Some(RestorePass::default()));
        }
        let mut state = store.worker_state()?;
        state.extra.has_all_values = true;
        store.set_worker_state(&state)?;
        tracing::info!("the index holds all values");
        Ok(None)
    }
}
