//! Follows the ownership record that this node has applied.

use std::sync::Arc;
use std::time::Duration;

use adapter::events::{Event, EventInterest, Listener};
use adapter::shard::{Ownership, Stage, State};
use raft::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

use crate::shared::Shared;

/// The pause of a write whose slot is throttled. The record does not show that.
const THROTTLE_PAUSE: Duration = Duration::from_millis(5);

/// Signals each change of the record.
#[derive(Default)]
pub(crate) struct RecordWatch(watch::Sender<()>);

impl Listener for RecordWatch {
    fn wants(&self) -> EventInterest {
        EventInterest::default()
    }

    fn hear(&self, events: &[Event]) {
        if events.iter().any(|event| matches!(event, Event::Slots)) {
            self.0.send_replace(());
        }
    }

    fn hear_gap(&self) {
        self.0.send_replace(());
    }
}

impl RecordWatch {
    pub(crate) fn new(handle: &Handle) -> Arc<Self> {
        let watch = Arc::<Self>::default();
        handle.adapter().listeners().add(Arc::<Self>::clone(&watch));
        watch
    }
}

/// Whether the commands for some slots wait for the decision of a move.
fn is_deciding(record: &Ownership) -> bool {
    match &record.state {
        State::Sending(_, stage) => matches!(stage, Stage::Frozen(_)),
        State::Receiving(_, receipt) => receipt.is_sealed,
        State::Idle | State::Purging(_) => false,
    }
}

/// Waits while a move is being decided. Returns false at the deadline.
pub(crate) async fn await_decision(shared: &Shared, deadline: Instant) -> bool {
    let mut changes = shared.record_watch.0.subscribe();
    let is_decided = |_: &()| super::ownership(shared).is_none_or(|record| !is_deciding(&record));
    timeout_at(deadline, async { changes.wait_for(is_decided).await.is_ok() }).await.unwrap_or(false)
}

/// Waits until a write is worth another attempt that the entry at `index` has refused, because its slot is moving.
/// Returns false at the deadline.
pub(crate) async fn await_retry(shared: &Shared, index: u64, deadline: Instant) -> bool {
    shared.handle.wait_applied(index, deadline.saturating_duration_since(Instant::now())).await;
    if super::ownership(shared)
        .is_some_and(|record| matches!(record.state, State::Sending(_, Stage::Copying(_))))
    {
        sleep(THROTTLE_PAUSE).await;
    }
    await_decision(shared, deadline).await && Instant::now() < deadline
}

/// Wakes all clients whenever the shard's slots change, so that those which wait for a key or a shard channel leave.
/// Never returns.
pub(crate) async fn wake_clients(shared: Arc<Shared>) {
    let (mut changes, mut known) = (shared.record_watch.0.subscribe(), None);
    while changes.changed().await.is_ok() {
        let served =
            super::ownership(&shared).map(|record| (record.slots(), shared.handle.has_claimed(&record)));
        if std::mem::replace(&mut known, served.clone()) != served {
            shared.clients.all().iter().for_each(|client| client.nudge());
        }
    }
}
