//! A move gives way to the writers of its source.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::apply::read_view::ReadViews;

/// A rest takes this many times as long as its step, up to a limit: a slow step has probably waited for something else.
const REST_FACTOR: u32 = 3;
const MAX_REST: Duration = Duration::from_millis(250);

/// Takes a step that adds this many entries to the source's log, and rests if there were other writes meanwhile.
pub(super) async fn paced<T>(views: &ReadViews, entries: u64, step: impl Future<Output = T>) -> T {
    let (before, began) = (views.applied_index(), Instant::now());
    let outcome = step.await;
    if views.applied_index() > before + entries {
        sleep((began.elapsed() * REST_FACTOR).min(MAX_REST)).await;
    }
    outcome
}
