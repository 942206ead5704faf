//! Steps down as leader, for a shutdown or because this node is unfit to lead.
//!
//! Leadership goes to the most up-to-date follower, by a [transfer](crate::membership::transfer).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::timeout;

use crate::election::leadership::Route;
use crate::membership::change::TransferError;
use crate::membership::transfer::TransferMode;
use crate::network::proxies::{Leader, LeaderPlace};
use crate::replica::Replica;
use crate::types::NodeId;

/// How long one follower may take to catch up enough to lead.
const HAND_OVER_TIMEOUT: Duration = Duration::from_millis(500);

/// Whether this member still wants to lead.
pub(crate) struct Resignation {
    replica: Arc<Replica>,
    /// A shutdown has begun.
    pub(super) stopping: Arc<AtomicBool>,
    /// This member does not stand for election, temporarily or for good.
    pub(super) yielding: Arc<AtomicBool>,
    /// A shutdown has made its one attempt to transfer leadership.
    has_resigned: AtomicBool,
}

impl Resignation {
    pub(super) fn new(replica: Arc<Replica>) -> Self {
        Self {
            replica,
            stopping: Arc::default(),
            yielding: Arc::default(),
            has_resigned: AtomicBool::new(false),
        }
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire)
    }

    /// Records that a shutdown has begun. Returns `false` if one had begun already.
    pub(super) fn begin_stopping(&self) -> bool {
        !self.stopping.swap(true, Ordering::AcqRel)
    }

    pub(crate) fn stop_campaigning(&self) {
        self.yielding.store(true, Ordering::Release);
    }

    /// Stops standing for election and transfers leadership. A shutdown makes one attempt.
    pub(crate) async fn resign(&self) {
        self.stop_campaigning();
        if self.replica.leadership.route() == Route::Here && !self.has_resigned.swap(true, Ordering::AcqRel) {
            self.hand_over(self.replica.transfer.successors().await, TransferMode::Orderly).await;
            if self.replica.leadership.route() != Route::Here {
                // Wait for the successor, which the proxy announces to its clients next.
                let is_known = |leader: &Leader| matches!(leader.place, LeaderPlace::Member(_));
                let _ = timeout(HAND_OVER_TIMEOUT, self.replica.proxies.leader().wait_for(is_known)).await;
            }
        }
    }

    /// Transfers leadership to one of `successors`. This node may stand for election again afterwards.
    pub(super) async fn yield_to(&self, successors: Vec<NodeId>, reason: &str) {
        if !successors.is_empty() {
            self.step_down(reason, self.hand_over(successors, TransferMode::Forced)).await;
        }
    }

    /// Lets the others elect a successor without this node, which may stand for election again afterwards.
    pub(super) async fn withdraw(&self, reason: &str) {
        let withdrawal = async {
            if let Err(error) = self.replica.transfer.withdraw().await {
                tracing::info!(%error, "this node has heard of no successor");
            }
        };
        self.step_down(reason, withdrawal).await;
    }

    async fn step_down(&self, reason: &str, procedure: impl Future<Output = ()>) {
        if self.replica.leadership.route() != Route::Here || self.is_stopping() {
            return;
        }
        tracing::warn!(reason, "this node is giving up leadership because it holds up writes");
        let was_yielding = self.yielding.swap(true, Ordering::AcqRel);
        procedure.await;
        if !was_yielding && !self.is_stopping() {
            self.yielding.store(false, Ordering::Release);
        }
    }

    /// Transfers leadership to the first of `successors` that can take it.
    async fn hand_over(&self, successors: Vec<NodeId>, manner: TransferMode) {
        for heir in successors {
            match self.replica.transfer.run(Some(heir), HAND_OVER_TIMEOUT, manner).await {
                Ok(_) | Err(TransferError::Different | TransferError::NotLeader) => return,
                Err(error) => {
                    tracing::info!(heir, %error, "leadership transfer failed; trying the next follower")
                }
            }
        }
        tracing::warn!(
            "no follower took over leadership in time; the others will hold an election after this node exits"
        );
    }
}
