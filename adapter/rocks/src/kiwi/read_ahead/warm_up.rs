//! Fills the value cache after a start, with large requests that cost Kiwi little per value.

use std::time::{Duration, Instant};

use adapter_api::blocking;

use crate::embedded::offload::missing::RemoteCursor;
use crate::kiwi::fetcher::{FetchError, Fetcher};
use crate::planner::Window;

/// The pause while Kiwi is not usable.
const RETRY: Duration = Duration::from_millis(200);

/// Fetches values in the order of the index until all are cached or the cache is mostly full.
pub(crate) async fn run(fetcher: Fetcher) {
    let mut from = Some(RemoteCursor::default());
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

/// Fetches one page of values in steps, and leaves the index and Kiwi to clients for half of the time. Returns where the
/// next page starts.
async fn page(fetcher: &Fetcher, from: &RemoteCursor) -> Result<Option<RemoteCursor>, FetchError> {
    let began = Instant::now();
    let (mut needs, next) = blocking(|| fetcher.store().remote_values_from(from))?;
    tokio::time::sleep(began.elapsed()).await;
    while !needs.is_empty() && fetcher.cache().has_room() {
        let began = Instant::now();
        let count = Window::WARM_UP.fitting(needs.iter().map(|(_, pointer)| pointer.len));
        fetcher.fetch_uncached(needs.drain(..count).collect()).await?;
        tokio::time::sleep(began.elapsed()).await;
    }
    Ok(next)
}
