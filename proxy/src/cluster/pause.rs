//! Extends a `CLIENT PAUSE` on the leader to the writes of all members, since each of them accepts writes.
//!
//! The others pause for a short lease, which is renewed. So the pause reaches a member that restarts, and ends with the
//! node that was asked for it.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes};
use futures_util::future::join_all;

use super::respondent::{self, Topic};
use crate::clients::pause::{Pause, Paused};
use crate::shared::Shared;

const LEASE: Duration = Duration::from_secs(3);
const RENEWAL: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(1);

/// Tells the other members how long to pause, and waits for those that answer. `begins` extends this node's pause to them.
pub(crate) async fn tell(shared: &Shared, begins: bool) {
    // The lock keeps a renewal from overtaking the end.
    let mut is_shared = shared.pause.is_shared.lock().await;
    if !begins && !*is_shared {
        return;
    }
    let lease = shared.pause.left().min(LEASE);
    *is_shared = !lease.is_zero();
    let question = respondent::question(Topic::Pause, &(lease.as_millis() as u64).to_le_bytes());
    let others = shared.handle.others().into_iter();
    join_all(others.map(|member| shared.handle.ask(member, question.clone(), TIMEOUT))).await;
}

/// Follows what [`tell`] has sent.
pub(super) fn respond(pause: &Pause, mut question: Bytes) -> Option<Bytes> {
    match question.try_get_u64_le().ok()? {
        0 => pause.end(),
        ms => pause.begin(Paused::Writes, Duration::from_millis(ms).min(LEASE)),
    }
    Some(Bytes::new())
}

/// Renews the lease during a pause. Never returns.
pub(crate) async fn run(shared: Arc<Shared>) {
    let mut changes = shared.pause.changes();
    while changes.wait_for(|now| *now != Paused::Nothing).await.is_ok() {
        tokio::time::sleep(RENEWAL).await;
        tell(&shared, false).await;
    }
}
