//! The leader's loop that offers the elements of ready keys to blocked clients.

use std::sync::Arc;
use std::time::Duration;

use adapter::command::text::WRONG_TYPE;
use adapter::keyspace::Kind;
use adapter::{DatabaseKey, Reply};
use bytes::Bytes;
use futures_util::future::join_all;

use super::Blocked;
use super::available::AvailableElements;
use super::message::{PeerRequest, Turn, decode, encode};
use super::queue::Offer;
use crate::cluster::respondent::{self, Topic};

/// How long a node may take to run its clients' pops before other clients are served. A late pop is safe: it goes
/// through the log, so no element is delivered twice.
const POP_TIMEOUT: Duration = Duration::from_secs(1);
/// The delay before an unresponsive node is retried.
const NODE_RETRY_DELAY: Duration = Duration::from_millis(500);
/// The delay before a key is rechecked when no client could pop its elements.
const PAUSE: Duration = Duration::from_millis(20);

impl Blocked {
    /// Serves ready keys in the order in which they became ready. Never returns.
    pub(super) async fn serve_all(self: Arc<Self>) {
        loop {
            let key = self.queue.next_key().await;
            self.queue.opened().await;
            let distant = self.handle.distant();
            self.queue.set_distant(distant.clone());
            let Some(stock) = self.stock(&key).await else {
                // The storage read failed. Offer nothing, and retry after a delay.
                raft::spawn(Arc::clone(&self).hand_over(key, Vec::new()));
                continue;
            };
            let mut offers = self.queue.offer(&key, stock);
            for offer in offers.extract_if(.., |offer| offer.node.is_some_and(|node| distant.contains(&node)))
            {
                // The key stays open for other clients meanwhile.
                let (this, key) = (Arc::clone(&self), key.clone());
                raft::spawn(async move {
                    this.run_offers(&key, &[offer]).await;
                    this.queue.changed(&key);
                });
            }
            if offers.is_empty() {
                self.queue.done(key, false);
            } else {
                raft::spawn(Arc::clone(&self).hand_over(key, offers));
            }
        }
    }

    /// Lets the selected clients pop from `key`, then queues the key for another check.
    async fn hand_over(self: Arc<Self>, key: DatabaseKey, offers: Vec<Offer>) {
        self.run_offers(&key, &offers).await;
        self.queue.done(key, true);
    }

    async fn run_offers(self: &Arc<Self>, key: &DatabaseKey, offers: &[Offer]) {
        let turns = join_all(offers.iter().map(|offer| self.give_turns(key, offer))).await;
        let mut has_served = false;
        for (offer, turns) in offers.iter().zip(&turns) {
            has_served |= turns.iter().flatten().any(|turn| matches!(turn, Turn::Served | Turn::Gone));
            self.queue.settle(key, offer, turns.as_deref());
            if turns.is_none() {
                self.try_again_later(offer);
            }
        }
        if !has_served {
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn give_turns(self: &Arc<Self>, key: &DatabaseKey, offer: &Offer) -> Option<Vec<Turn>> {
        let Some(node) = offer.node else { return Some(self.take_turn(key, &offer.ids).await) };
        let question = PeerRequest::Turn { process: offer.process, key: key.into(), ids: offer.ids.clone() };
        let question = respondent::question(Topic::Blocked, &encode(&question));
        let answer = self.handle.ask(node, question, POP_TIMEOUT).await.ok()?;
        decode(&answer)
    }

    /// Counts the elements available at `key`. Returns `None` if the storage read fails.
    async fn stock(&self, key: &DatabaseKey) -> Option<AvailableElements> {
        let looks = [("LLEN", Kind::List), ("ZCARD", Kind::SortedSet), ("raft.unread", Kind::Stream)];
        for (command, kind) in looks {
            let call = vec![Bytes::from_static(command.as_bytes()), key.key.clone()];
            match self.handle.adapter().read(key.database, call, 0).await.reply {
                Reply::Integer(count) => {
                    return Some(AvailableElements::Elements(kind, count.unsigned_abs()));
                }
                Reply::Map(groups) => return Some(AvailableElements::of_groups(groups)),
                error if error == Reply::from(WRONG_TYPE) => {}
                _ => return None,
            }
        }
        Some(AvailableElements::Elements(Kind::List, 0))
    }

    fn try_again_later(self: &Arc<Self>, offer: &Offer) {
        let (this, node) = (Arc::downgrade(self), offer.node);
        raft::spawn(async move {
            tokio::time::sleep(NODE_RETRY_DELAY).await;
            if let Some(this) = this.upgrade() {
                this.queue.try_node_again(node);
            }
        });
    }
}
