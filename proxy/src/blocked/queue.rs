//! The leader's queue of the blocked clients of all nodes.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering, fence};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use adapter::DatabaseKey;
use adapter::events::{Event, EventInterest, Listener};
use adapter::keyspace::Kind;
use raft::types::NodeId;
use tokio::sync::Notify;
use tokio::time::timeout_at;

use super::available::{AvailableElements, Wanted};
use super::barrier::{BlockedKeys, KeyHash, key_hash};
use super::message::{Registration, Turn, WaiterUpdate};

/// A blocked client's node (`None` for this node) and its id on that node.
type WaiterId = (Option<NodeId>, u64);

/// The maximum number of clients that a key is offered to at once.
const MAX_OFFERS: usize = 128;

/// How long a new leader waits for the other nodes to register their blocked clients, so that it does not serve its own
/// ahead of older ones. The wait is bounded because a node that is down never registers.
const GRACE: Duration = Duration::from_millis(250);

/// Blocked clients by key, oldest first. Empty unless this node is the leader.
#[derive(Default)]
pub(super) struct Queue {
    inner: Mutex<Inner>,
    /// Lets writers check for blocked clients without taking the lock.
    has_waiters: AtomicBool,
    /// Notified when a key may be ready.
    ready: Notify,
    /// Notified when another node registers its blocked clients.
    told: Notify,
    /// Notified when a key has been processed.
    looked: Notify,
}

#[derive(Default)]
struct Inner {
    /// The term in which this node leads.
    leads: Option<u64>,
    /// For each node, the process id and sequence number of its latest update.
    processes: HashMap<Option<NodeId>, (u64, u64)>,
    waiters: HashMap<WaiterId, Queued>,
    /// The clients blocked on each key, in arrival order.
    by_key: HashMap<DatabaseKey, BTreeMap<(Instant, WaiterId), Wanted>>,
    /// Keys that may have elements, in the order in which they became ready.
    ready: VecDeque<DatabaseKey>,
    /// The keys of `ready`, for membership tests.
    is_ready: HashSet<DatabaseKey>,
    /// Keys that are being processed.
    served: HashSet<DatabaseKey>,
    /// Unresponsive nodes.
    away: HashSet<Option<NodeId>>,
    /// The nodes of a standby site. Their clients come after all others, and no other client waits for their pops.
    distant: Vec<NodeId>,
    /// Nodes that have not registered their blocked clients yet, and the deadline for doing so.
    awaited: Option<(HashSet<NodeId>, Instant)>,
}

struct Queued {
    since: Instant,
    keys: Vec<DatabaseKey>,
    /// The client has an outstanding offer for one of its keys.
    is_offered: bool,
    /// The offered pop shares a log entry with a push, so it needs none of the existing elements.
    is_claimed: bool,
}

/// The term and peers of a new leader.
#[derive(Debug, Default)]
pub(super) struct LeaderTerm {
    pub(super) term: u64,
    pub(super) others: Vec<NodeId>,
}

/// Blocked clients of one node that may pop now.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Offer {
    pub(super) node: Option<NodeId>,
    pub(super) process: u64,
    pub(super) ids: Vec<u64>,
}

impl Queue {
    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether no client is blocked. Checked before each batch of log entries is applied.
    pub(super) fn is_empty(&self) -> bool {
        !self.has_waiters.load(Ordering::Acquire)
    }

    /// Empties the queue. A leader then accepts registrations, but makes no offers until all other nodes have
    /// registered or the grace period has passed.
    pub(super) fn reset(&self, leads: Option<LeaderTerm>) {
        let awaited =
            leads.as_ref().map(|lead| (lead.others.iter().copied().collect(), Instant::now() + GRACE));
        let mut inner = self.inner();
        *inner = Inner { leads: leads.map(|lead| lead.term), awaited, ..Inner::default() };
        self.has_waiters.store(false, Ordering::Release);
    }

    /// The term for which the queue accepts registrations, or `None` if this node is not the leader.
    pub(super) fn term(&self) -> Option<u64> {
        self.inner().leads
    }

    /// Waits until all nodes have registered their blocked clients or the grace period has passed.
    pub(super) async fn opened(&self) {
        loop {
            let Some(until) = self.inner().awaits_until() else { return };
            let _ = timeout_at(until.into(), self.told.notified()).await;
        }
    }

    /// Applies a node's update. Returns `false` if the node must resend its full list of blocked clients.
    pub(super) fn register(&self, node: Option<NodeId>, news: WaiterUpdate) -> bool {
        let WaiterUpdate { term, process, number, is_all, came, gone } = news;
        let mut inner = self.inner();
        let known = inner.processes.get(&node).copied();
        let last = known.filter(|(known, _)| *known == process).map(|(_, number)| number);
        // A peer may learn of this node's new term first. The pending reset would then discard its update.
        if inner.leads != Some(term) || (last.is_none() && !is_all) {
            return false;
        }
        if last.is_some_and(|last| number <= last) {
            // A stale update: the sender timed out and has sent a newer one.
            return true;
        }
        inner.processes.insert(node, (process, number));
        if let (Some(node), Some((awaited, _))) = (node, &mut inner.awaited) {
            awaited.remove(&node);
            self.told.notify_one();
        }
        if is_all {
            inner.forget_node(node);
        }
        for id in gone {
            inner.remove((node, id));
        }
        for registration in came {
            inner.add(node, registration);
        }
        self.has_waiters.store(!inner.waiters.is_empty(), Ordering::Release);
        drop(inner);
        // Pairs with `Listeners::deliver`: a concurrent push is either visible now or reported as an event.
        fence(Ordering::SeqCst);
        self.ready.notify_one();
        self.try_node_again(node);
        true
    }

    /// Marks `key` as ready if a client is blocked on it.
    pub(super) fn changed(&self, key: &DatabaseKey) {
        let mut inner = self.inner();
        if inner.by_key.contains_key(key) {
            inner.mark_ready(key.clone());
            self.ready.notify_one();
        }
    }

    /// Marks every awaited key of a database as ready. `None` means all databases.
    pub(super) fn changed_all(&self, database: Option<u8>) {
        let mut inner = self.inner();
        let is_meant = |key: &&DatabaseKey| database.is_none_or(|database| key.database == database);
        let keys: Vec<_> = inner.by_key.keys().filter(is_meant).cloned().collect();
        keys.into_iter().for_each(|key| inner.mark_ready(key));
        self.ready.notify_one();
    }

    /// Waits for a ready key that is not already being processed.
    pub(super) async fn next_key(&self) -> DatabaseKey {
        loop {
            if let Some(key) = self.inner().take_ready() {
                return key;
            }
            self.ready.notified().await;
        }
    }

    /// Notes which nodes are in a standby site.
    pub(super) fn set_distant(&self, nodes: Vec<NodeId>) {
        self.inner().distant = nodes;
    }

    /// Offers the available elements of `key` to the oldest blocked clients that can pop them.
    pub(super) fn offer(&self, key: &DatabaseKey, mut stock: AvailableElements) -> Vec<Offer> {
        let mut guard = self.inner();
        let inner = &mut *guard;
        let Some(waiting) = inner.by_key.get(key) else { return Vec::new() };
        let mut offers: Vec<Offer> = Vec::new();
        let mut offered = 0;
        let of_site = |is_distant: bool| {
            let distant = &inner.distant;
            waiting.iter().filter(move |((_, id), _)| is_among(distant, id) == is_distant)
        };
        let standby = (!inner.distant.is_empty()).then(|| of_site(true)).into_iter().flatten();
        for ((_, id @ (node, number)), wanted) in of_site(false).chain(standby) {
            if offered == MAX_OFFERS {
                break;
            }
            let Some(queued) = inner.waiters.get_mut(id) else { continue };
            if queued.is_offered || inner.away.contains(node) || !stock.take_for(wanted) {
                continue;
            }
            (queued.is_offered, queued.is_claimed) = (true, false);
            offered += 1;
            match offers.last_mut() {
                Some(last) if last.node == *node => last.ids.push(*number),
                _ => {
                    let (process, _) = inner.processes.get(node).copied().unwrap_or_default();
                    offers.push(Offer { node: *node, process, ids: vec![*number] });
                }
            }
        }
        offers
    }

    /// Reserves up to `count` local clients for elements about to be pushed to `key`. Stops at the first client of
    /// another node, to keep FIFO order. For a stream, reserves one client per consumer group.
    pub(super) fn claim(&self, key: &DatabaseKey, kind: Kind, count: usize) -> Vec<u64> {
        let mut guard = self.inner();
        let inner = &mut *guard;
        let (mut claimed, mut groups) = (Vec::new(), HashSet::new());
        let Some(waiting) = inner.by_key.get(key).filter(|_| inner.awaits_until().is_none()) else {
            return claimed;
        };
        for ((_, id @ (node, number)), wanted) in waiting {
            let Some(queued) = inner.waiters.get_mut(id).filter(|_| !is_among(&inner.distant, id)) else {
                continue;
            };
            // A later client must not pop an existing element that is already offered to this one.
            let is_taking = queued.is_offered && !queued.is_claimed;
            if claimed.len() == count || node.is_some() || is_taking {
                break;
            }
            let is_free = !queued.is_offered && wanted.kind == kind;
            if is_free && (wanted.group.is_none() || groups.insert(&wanted.group)) {
                (queued.is_offered, queued.is_claimed) = (true, true);
                claimed.push(*number);
            }
        }
        claimed
    }

    /// Records the outcome of an offer. `None` marks the node as unresponsive, and its clients stay queued.
    pub(super) fn settle(&self, key: &DatabaseKey, offer: &Offer, turns: Option<&[Turn]>) {
        let mut inner = self.inner();
        if turns.is_none() {
            inner.away.insert(offer.node);
        }
        for (place, number) in offer.ids.iter().enumerate() {
            let id = (offer.node, *number);
            match turns.and_then(|turns| turns.get(place)).copied().unwrap_or(Turn::Busy) {
                Turn::Served | Turn::Gone => inner.remove(id),
                Turn::Missed | Turn::Busy => inner.take_back(id, key),
            }
        }
        self.has_waiters.store(!inner.waiters.is_empty(), Ordering::Release);
        self.ready.notify_one();
    }

    /// Finishes processing `key`. With `again`, marks it as ready once more.
    pub(super) fn done(&self, key: DatabaseKey, again: bool) {
        let mut inner = self.inner();
        inner.served.remove(&key);
        if again && inner.by_key.contains_key(&key) {
            inner.mark_ready(key);
        }
        drop(inner);
        self.ready.notify_one();
        self.looked.notify_waiters();
    }

    /// The keys on which clients of the active site are blocked.
    pub(super) fn awaited(&self) -> BlockedKeys {
        let inner = self.inner();
        let keys = inner.by_key.keys().filter(|key| inner.distant.is_empty() || inner.oldest(key).is_some());
        BlockedKeys::of(keys.map(|key| &key.key[..]))
    }

    /// Returns when no client that was blocked on these keys at `since` is due a turn.
    pub(super) async fn handed_over(&self, keys: &[KeyHash], since: Instant) {
        loop {
            let looked = self.looked.notified();
            if !self.inner().is_handing_over(keys, since) {
                return;
            }
            looked.await;
        }
    }

    /// Resumes offers to a node that was marked as unresponsive.
    pub(super) fn try_node_again(&self, node: Option<NodeId>) {
        if self.inner().away.remove(&node) {
            self.changed_all(None);
        }
    }
}

fn is_among(nodes: &[NodeId], (node, _): &WaiterId) -> bool {
    node.is_some_and(|node| nodes.contains(&node))
}

impl Listener for Queue {
    fn wants(&self) -> EventInterest {
        EventInterest { changes: !self.is_empty(), ..EventInterest::default() }
    }

    fn hear(&self, events: &[Event]) {
        for event in events {
            match event {
                Event::Changed(key) => self.changed(key),
                Event::ChangedAll(database) => self.changed_all(*database),
                _ => {}
            }
        }
    }
}

impl Inner {
    fn is_handing_over(&self, keys: &[KeyHash], since: Instant) -> bool {
        let active =
            self.is_ready.iter().chain(&self.served).filter(|key| keys.contains(&key_hash(&key.key)));
        active.filter_map(|key| self.oldest(key)).any(|came| came <= since)
    }

    /// Since when the first client of the active site has been blocked on a key.
    fn oldest(&self, key: &DatabaseKey) -> Option<Instant> {
        self.by_key.get(key)?.keys().find(|(_, id)| !is_among(&self.distant, id)).map(|(came, _)| *came)
    }

    /// The end of the grace period, while it lasts and some node has not registered.
    fn awaits_until(&self) -> Option<Instant> {
        let (nodes, until) = self.awaited.as_ref()?;
        (!nodes.is_empty() && Instant::now() < *until).then_some(*until)
    }

    fn add(&mut self, node: Option<NodeId>, registration: Registration) {
        let Registration { id: number, waited_us, database, kind, mut keys } = registration;
        let group = if kind == Kind::Stream { keys.pop() } else { None };
        let wanted = Wanted { kind, group };
        let now = Instant::now();
        let since = now.checked_sub(Duration::from_micros(waited_us)).unwrap_or(now);
        let id = (node, number);
        self.remove(id);
        let keys: Vec<_> = keys.into_iter().map(|key| DatabaseKey { database, key }).collect();
        for key in &keys {
            self.by_key.entry(key.clone()).or_default().insert((since, id), wanted.clone());
            self.mark_ready(key.clone());
        }
        self.waiters.insert(id, Queued { since, keys, is_offered: false, is_claimed: false });
    }

    fn remove(&mut self, id: WaiterId) {
        let Some(Queued { since, keys, .. }) = self.waiters.remove(&id) else { return };
        for key in keys {
            if let Some(waiting) = self.by_key.get_mut(&key) {
                waiting.remove(&(since, id));
                if waiting.is_empty() {
                    self.by_key.remove(&key);
                }
            }
        }
    }

    fn forget_node(&mut self, node: Option<NodeId>) {
        let ids: Vec<_> = self.waiters.keys().filter(|(of, _)| *of == node).copied().collect();
        ids.into_iter().for_each(|id| self.remove(id));
    }

    fn mark_ready(&mut self, key: DatabaseKey) {
        if self.is_ready.insert(key.clone()) {
            self.ready.push_back(key);
        }
    }

    fn take_ready(&mut self) -> Option<DatabaseKey> {
        let place = self.ready.iter().position(|key| !self.served.contains(key))?;
        let key = self.ready.remove(place)?;
        self.is_ready.remove(&key);
        self.served.insert(key.clone());
        Some(key)
    }

    /// Withdraws a client's offer, and rechecks its other keys, where it was skipped in the meantime.
    fn take_back(&mut self, id: WaiterId, at: &DatabaseKey) {
        let Some(queued) = self.waiters.get_mut(&id) else { return };
        queued.is_offered = false;
        let others: Vec<_> = queued.keys.iter().filter(|key| *key != at).cloned().collect();
        others.into_iter().for_each(|key| self.mark_ready(key));
    }
}

#[cfg(test)]
mod tests;
