//! Has the members fetch a write's values from their external storages before the write is proposed.
//!
//! A value that is fetched at apply time delays all later entries on that node. Here only the write's own client waits.

use std::time::Duration;

use adapter::CommandBuffer;
use bytes::Bytes;
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::apply::applying::MAX_RUN_WAIT;
use crate::integrity::{Request, ask};
use crate::replica::Replica;

/// A member that lags by more than this does not prefetch.
pub(super) const MAX_LAG: Duration = Duration::from_millis(100);
/// The peers may take this much more than twice as long as this node.
const PEER_GRACE: Duration = Duration::from_secs(1);

/// Returns when the reachable members are ready to apply the commands, or have had enough time.
pub(super) async fn prefetch(replica: &Replica, commands: &CommandBuffer) {
    let (began, now_ms) = (Instant::now(), replica.clock.now_ms());
    let Some(local) = replica.adapter.prefetch(commands, now_ms).await else { return };
    let request = Request::Prefetch {
        index: replica.applied_index(),
        commands: Bytes::copy_from_slice(commands.bytes()),
        count: commands.count(),
        now_ms,
    };
    let (leadership, mut peers) = (replica.leadership.clone(), replica.leadership.others());
    let distant = leadership.distant();
    peers.retain(|peer| !replica.health.is_down(*peer) && !distant.contains(peer));
    // A task of its own, because the local work may block this one.
    let remote = crate::spawn(async move { ask::<()>(&leadership, peers, &request, MAX_RUN_WAIT).await });
    let remote = AbortOnDropHandle::new(remote);
    local.await;
    // A member that is late fetches the rest when it applies the entry.
    let _ = timeout(began.elapsed() + PEER_GRACE, remote).await;
}
