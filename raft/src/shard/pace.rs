//! A move gives way to the writers of its source.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::apply::read_view::ReadViews;

/// A slow step has probably waited for something else.
const MAX_REST: Duration = Duration::from_millis(250);

/// A kind of step.
#[derive(Clone, Copy)]
pub(super) struct Pace {
    /// The entries that it adds to the source's log.
    entries: u64,
    /// How many times its duration it rests afterwards.
    rest: u32,
}

impl Pace {
    /// A parcel takes CPU time and disk reads.
    pub(super) const COPY: Self = Self { entries: 0, rest: 1 };
    /// A deletion holds up all writes.
    pub(super) const PURGE: Self = Self { entries: 1, rest: 3 };

    /// Takes a step, and rests if there were other writes meanwhile.
    pub(super) async fn take<T>(self, views: &ReadViews, step: impl Future<Output = T>) -> T {
        let (before, began) = (views.applied_index(), Instant::now());
        let outcome = step.await;
        if views.applied_index() > before + self.entries {
            sleep((began.elapsed() * self.rest).min(MAX_REST)).await;
        }
        outcome
    }
}
