//! How a member leaves for a while: it answers what it has taken on, gives up leading, and closes its storage.
//!
//! Leadership goes to the follower that is furthest, by a [transfer](crate::membership::transfer).

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::Member;
use crate::membership::change::TransferError;
use crate::membership::transfer::Manner;
use crate::network::proxies::{Leader, LeaderPlace};
use crate::proposer::Route;
use crate::types::NodeId;

/// How long what is under way may take to be answered.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
/// How long one follower may take to come near enough to the end of the log to lead.
const HAND_OVER_TIMEOUT: Duration = Duration::from_millis(500);
/// How long openraft's core has to end.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

impl Member {
    /// Stops standing for election and transfers leadership. A shutdown makes one attempt.
    pub(super) async fn resign(&self) {
        self.yielding.store(true, Ordering::Release);
        if self.leadership.route() == Route::Here && !self.has_resigned.swap(true, Ordering::AcqRel) {
            self.hand_over(self.transfer.heirs().await, Manner::Orderly).await;
            if self.leadership.route() != Route::Here {
                // The proxy tells its clients of the successor next.
                let is_known = |leader: &Leader| matches!(leader.place, LeaderPlace::Member(_));
                let _ = timeout(HAND_OVER_TIMEOUT, self.proxies.leader().wait_for(is_known)).await;
            }
        }
    }

    pub(super) async fn leave(&self) {
        self.proposer.close();
        self.proposer.drain(Instant::now() + DRAIN_TIMEOUT).await;
        if self.stopping.swap(true, Ordering::AcqRel) {
            return;
        }
        self.resign().await;
        // No elections of our own any more, and nothing more to apply.
        self.raft.runtime_config().elect(false);
        match timeout(STOP_TIMEOUT, self.raft.shutdown()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!(%error, "Raft has not ended well"),
            Err(_) => tracing::warn!("Raft has not ended in time"),
        }
        self.tasks().clear();
        match self.adapter.flush().await {
            Ok(position) => tracing::info!(index = position.index, "the storage is flushed"),
            Err(error) => {
                tracing::error!(%error, "the storage could not be flushed; the log will bring it up to date")
            }
        }
        self.adapter.close().await;
    }

    /// Has one of these lead, the first that can.
    pub(super) async fn hand_over(&self, heirs: Vec<NodeId>, manner: Manner) {
        for heir in heirs {
            match self.transfer.run(Some(heir), HAND_OVER_TIMEOUT, manner).await {
                Ok(_) | Err(TransferError::Different | TransferError::NotLeader) => return,
                Err(error) => tracing::info!(heir, %error, "the next one is asked to lead"),
            }
        }
        tracing::warn!("nobody has taken over leadership in time; the others elect when this node is gone");
    }
}
