//! Fills the value cache after a start, with large requests that cost Kiwi little per value.

use std::time::{Duration, Instant};

use adapter_api::blocking;

use super::fetcher::{FetchError, Fetcher};
use crate::embedded::offload::remote::RemoteValue;

/// The bytes and the number of values per fetch. Clients' fetches wait for one of these at most.
const STEP_BYTES: u64 = 512 << 10;
const STEP_VALUES: usize = 1024;
/// The pause while Kiwi is not usable.
const RETRY: Duration = Duration::from_millis(200);

/// Fetches values in the order of the index until all are cached or the cache is mostly full.
pub(super) async fn run(fetcher: Fetcher) {
    let mut from = Some(Vec::new());
    while let Some(start) = from.as_ref().filter(|_| fetcher.cache().has_room()) {
        if !fetcher.is_usable() {
            tokio::time::sleep(RETRY).await;
            continue;
        }
        match page(&fetcher, start).await {
            Ok(next) => from = next,
            Err(error) => return tracing::info!(%error, "stopped warming the value cache"),
        }
    }
    tracing::info!(bytes = fetcher.cache().counts().2, "the value cache is warm");
}

/// Fetches the values of one page of keys, and returns where the next page starts.
async fn page(fetcher: &Fetcher, from: &[u8]) -> Result<Option<Vec<u8>>, FetchError> {
    let began = Instant::now();
    let keys = blocking(|| fetcher.store().remote_keys(from))?;
    tokio::time::sleep(began.elapsed()).await;
    let mut needs = keys.strings;
    for content in keys.contents {
        let mut after = None::<Vec<u8>>;
        while fetcher.cache().has_room() {
            let found = blocking(|| {
                fetcher.store().remote_values_near(&content, after.as_deref(), STEP_VALUES as u64, STEP_BYTES)
            })?;
            let Some(last) = found.last() else { break };
            after = Some(last.at.clone());
            needs.extend(found.into_iter().map(|entry| entry.need));
            if needs.len() >= STEP_VALUES {
                fetch(fetcher, &mut needs).await?;
            }
        }
    }
    fetch(fetcher, &mut needs).await?;

    Ok(keys.next)
}

/// Fetches in steps, and leaves Kiwi to clients for half of the time.
async fn fetch(fetcher: &Fetcher, needs: &mut Vec<RemoteValue>) -> Result<(), FetchError> {
    while !needs.is_empty() && fetcher.cache().has_room() {
        let (began, mut bytes) = (Instant::now(), 0);
        let fits = |(_, pointer): &&RemoteValue| {
            bytes += pointer.len;
            bytes <= STEP_BYTES
        };
        let count = needs.iter().take(STEP_VALUES).take_while(fits).count().max(1);
        let step = needs.drain(..count).collect();
        fetcher.fetch_uncached(step).await?;
        tokio::time::sleep(began.elapsed()).await;
    }
    Ok(())
}
