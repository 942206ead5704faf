//! Registers this node's blocked clients with the leader, and again after each leader change.

use std::sync::atomic::Ordering::{Acquire, Relaxed};
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Duration;

use raft::proxies::{Leader, LeaderPlace};
use raft::types::NodeId;

use super::Blocked;
use super::message::{PeerRequest, Registration, WaiterUpdate, decode, encode};
use super::queue::LeaderTerm;
use super::waiters::Waiter;
use crate::cluster::respondent::{self, Topic};

/// How long the leader may take to acknowledge an update.
const REGISTER_TIMEOUT: Duration = Duration::from_secs(1);
/// The delay before an unacknowledged update is retried.
const PAUSE: Duration = Duration::from_millis(50);

impl Blocked {
    /// Keeps the current leader up to date. Never returns.
    pub(super) async fn register_all(self: Arc<Self>) {
        let mut leader = self.handle.proxies().leader();
        loop {
            let known = *leader.borrow_and_update();
            let leads = known.place == LeaderPlace::Here;
            {
                let _turn = self.informing();
                // Pushes do not wait for a standby site to register its clients.
                let (mut others, distant) = (self.handle.others(), self.handle.distant());
                others.retain(|member| !distant.contains(member));
                self.queue.reset(leads.then_some(LeaderTerm { term: known.term, others }));
            }
            // Wake the blocked connections, because some must follow the leader.
            self.waiters.nudge_all();
            tokio::select! {
                changed = leader.changed() => if changed.is_err() { return },
                () = self.inform(known) => {}
            }
        }
    }

    /// Sends one leader the full list of blocked clients, then incremental updates. Never returns.
    async fn inform(&self, Leader { term, place }: Leader) {
        let mut is_all = true;
        loop {
            let arrivals = self.arrivals.load(Acquire);
            let is_told = match place {
                LeaderPlace::Here => self.inform_queue(is_all),
                LeaderPlace::Member(node) => match self.take_update(term, is_all) {
                    Some(news) => self.tell(node, news).await,
                    None => true,
                },
                LeaderPlace::Nowhere => std::future::pending().await,
            };
            is_all = !is_told;
            if is_told {
                self.reported.send_replace(arrivals);
                self.news.notified().await;
            } else {
                tokio::time::sleep(PAUSE).await;
            }
        }
    }

    /// On the leader, applies pending updates to its own queue. Returns whether the queue now has all local clients.
    pub(super) fn inform_queue(&self, is_all: bool) -> bool {
        let _turn = self.informing();
        // Take the update only when leading. Otherwise it must remain pending for the remote leader.
        let told = |term| self.take_update(term, is_all).is_none_or(|news| self.queue.register(None, news));
        self.queue.term().is_some_and(told)
    }

    /// Serializes updates, so that the queue receives them in order.
    fn informing(&self) -> MutexGuard<'_, ()> {
        self.informing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the pending changes, or the full list with `is_all`. Returns `None` if there is nothing to send.
    fn take_update(&self, term: u64, is_all: bool) -> Option<WaiterUpdate> {
        let (came, gone) = self.waiters.take_update(is_all);
        if !is_all && came.is_empty() && gone.is_empty() {
            return None;
        }
        let came = came.iter().map(|waiter| registration(waiter)).collect();
        let number = self.last_news.fetch_add(1, Relaxed) + 1;
        Some(WaiterUpdate { term, process: self.process, number, is_all, came, gone })
    }

    async fn tell(&self, leader: NodeId, news: WaiterUpdate) -> bool {
        let question = respondent::question(Topic::Blocked, &encode(&PeerRequest::Wait(news)));
        let answer = self.handle.ask(leader, question, REGISTER_TIMEOUT).await;
        answer.is_ok_and(|answer| decode(&answer) == Some(true))
    }
}

fn registration(waiter: &Waiter) -> Registration {
    Registration {
        id: waiter.id,
        waited_us: u64::try_from(waiter.since.elapsed().as_micros()).unwrap_or(u64::MAX),
        database: waiter.database,
        kind: waiter.wait.kind,
        keys: waiter.wait.keys.iter().chain(&waiter.wait.group).cloned().collect(),
    }
}
