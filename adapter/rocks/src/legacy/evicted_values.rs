//! Bringing evicted values back into the index of a standalone node.
//!
//! Kiwi does not fsync, and a standalone node has no log to rebuild from, so it evicts nothing. Older releases did.

use adapter_api::Adapter;
use adapter_api::error::StorageError;

use crate::embedded::EmbeddedAdapter;
use crate::embedded::db::store::Store;
use crate::embedded::offload::missing::RemoteCursor;
use crate::kiwi::Fetcher;

/// A pass over all keys.
#[derive(Default)]
pub(crate) struct RestorePass {
    from: RemoteCursor,
    has_found_pointers: bool,
    has_missed_values: bool,
}

/// Whether any value is only on Kiwi. Unlike a pass, this does not need a usable Kiwi.
pub(crate) fn has_evicted_values(store: &Store) -> Result<bool, StorageError> {
    let (mut values, mut next) = (Vec::new(), Some(RemoteCursor::default()));
    while let Some(from) = next.filter(|_| values.is_empty()) {
        (values, next) = store.remote_values_from(&from)?;
    }
    Ok(!values.is_empty())
}

impl RestorePass {
    /// Restores some values. Returns the rest of the work: passes repeat until one finds no pointer.
    pub(crate) async fn advance(
        mut self,
        index: &EmbeddedAdapter,
        fetcher: &Fetcher,
    ) -> Result<Option<Self>, StorageError> {
        let store = index.store();
        let (values, next) = store.remote_values_from(&self.from)?;
        self.has_found_pointers |= !values.is_empty();
        let missing = fetcher.restore(values).await;
        self.has_missed_values |= missing.map_err(|error| StorageError::Away(error.to_string()))?.is_some();
        if let Some(from) = next {
            return Ok(Some(Self { from, ..self }));
        }
        if self.has_missed_values {
            tracing::warn!(
                "some values could not be copied from Kiwi into the index; the next connection retries"
            );
            return Ok(None);
        }
        if self.has_found_pointers {
            // Also waits for a run in progress, which may store a pointer that it has read before.
            index.flush().await?;
            return Ok(Some(Self::default()));
        }
        let mut state = store.worker_state()?;
        state.extra.has_all_values = true;
        store.set_worker_state(&state)?;
        tracing::info!("the index holds all values");
        Ok(None)
    }
}
