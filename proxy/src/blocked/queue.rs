//! The leader's queue of all clients that wait, on whichever node.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering, fence};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use adapter::DatabaseKey;
use adapter::events::{Event, Listener, Wants};
use adapter::keyspace::Kind;
use raft::types::NodeId;
use tokio::sync::Notify;
use tokio::time::timeout_at;

use super::barrier::{Awaited, KeyHash, key_hash};
use super::message::{News, Registration, Turn};
use super::stock::{Stock, Wanted};

/// A client that waits: the node (none for this one), and its id there.
type WaiterId = (Option<NodeId>, u64);

/// Turns that are given at once for one key.
const MOST_TURNS: usize = 128;

/// How long a new leader waits to hear from the others who waits there. Without that it would serve its own clients before
/// those who have waited longer. Who is gone is not heard of at all.
const GRACE: Duration = Duration::from_millis(250);

/// See the module.
#[derive(Default)]
pub(super) struct Queue {
    inner: Mutex<Inner>,
    /// Somebody is in it.
    has_waiters: AtomicBool,
    /// Keys are to be looked at.
    ready: Notify,
    /// A node has told who waits there.
    told: Notify,
    /// A look at a key has ended.
    looked: Notify,
}

#[derive(Default)]
struct Inner {
    /// The term in which this node leads.
    leads: Option<u64>,
    /// The process that was last heard of, of each node, and the number of its last news.
    processes: HashMap<Option<NodeId>, (u64, u64)>,
    waiters: HashMap<WaiterId, Queued>,
    /// Those who wait for each key, in the order in which they came.
    by_key: HashMap<DatabaseKey, BTreeMap<(Instant, WaiterId), Wanted>>,
    /// Keys that may have something, in the order in which they came to.
    ready: VecDeque<DatabaseKey>,
    /// The same, to look them up.
    is_ready: HashSet<DatabaseKey>,
    /// Keys that are being looked at.
    served: HashSet<DatabaseKey>,
    /// Nodes that do not answer.
    away: HashSet<Option<NodeId>>,
    /// Nodes that have not told yet who waits there, and until when that is waited for.
    awaited: Option<(HashSet<NodeId>, Instant)>,
}

struct Queued {
    since: Instant,
    keys: Vec<DatabaseKey>,
    /// It is its turn at one of the keys.
    is_offered: bool,
    /// That turn is in the entry of a write: it takes nothing that was there before.
    is_claimed: bool,
}

/// What there is to know of a leader's beginning.
#[derive(Debug, Default)]
pub(super) struct Lead {
    pub(super) term: u64,
    pub(super) others: Vec<NodeId>,
}

/// Clients of one node whose turn it is.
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

    /// Whether nobody is in it. Asked before each run of the log.
    pub(super) fn is_empty(&self) -> bool {
        !self.has_waiters.load(Ordering::Acquire)
    }

    /// Begins anew, with nobody in it. If this node leads, others may come; nobody has a turn before the other nodes have
    /// told who waits there, or have had the time for it.
    pub(super) fn reset(&self, leads: Option<Lead>) {
        let awaited =
            leads.as_ref().map(|lead| (lead.others.iter().copied().collect(), Instant::now() + GRACE));
        let mut inner = self.inner();
        *inner = Inner { leads: leads.map(|lead| lead.term), awaited, ..Inner::default() };
        self.has_waiters.store(false, Ordering::Release);
    }

    /// The term in which this node leads, and others may come; none if it does not.
    pub(super) fn term(&self) -> Option<u64> {
        self.inner().leads
    }

    /// Waits until turns can be given.
    pub(super) async fn opened(&self) {
        loop {
            let Some(until) = self.inner().awaits_until() else { return };
            // Whoever tells something wakes it.
            let _ = timeout_at(until.into(), self.told.notified()).await;
        }
    }

    /// Takes in who has come to wait at a node, and who has gone. False if not all who wait there are known then.
    pub(super) fn register(&self, node: Option<NodeId>, news: News) -> bool {
        let News { term, process, number, is_all, came, gone } = news;
        let mut inner = self.inner();
        let known = inner.processes.get(&node).copied();
        let last = known.filter(|(known, _)| *known == process).map(|(_, number)| number);
        // Another node may know sooner than this task that this node leads again: what it told now would be forgotten.
        if inner.leads != Some(term) || (last.is_none() && !is_all) {
            return false;
        }
        if last.is_some_and(|last| number <= last) {
            // Its sender has not waited for the answer, and has told more since.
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
        // What they wait for may be there already. Either that is seen now, or it is told: `Listeners::tell`.
        fence(Ordering::SeqCst);
        self.ready.notify_one();
        self.try_node_again(node);
        true
    }

    /// A key has changed.
    pub(super) fn changed(&self, key: &DatabaseKey) {
        let mut inner = self.inner();
        if inner.by_key.contains_key(key) {
            inner.look_at(key.clone());
            self.ready.notify_one();
        }
    }

    /// Any key of a database may have changed, or of all.
    pub(super) fn changed_all(&self, database: Option<u8>) {
        let mut inner = self.inner();
        let is_meant = |key: &&DatabaseKey| database.is_none_or(|database| key.database == database);
        let keys: Vec<_> = inner.by_key.keys().filter(is_meant).cloned().collect();
        keys.into_iter().for_each(|key| inner.look_at(key));
        self.ready.notify_one();
    }

    /// Waits for a key that may have something, and that nobody looks at.
    pub(super) async fn next_key(&self) -> DatabaseKey {
        loop {
            if let Some(key) = self.inner().take_ready() {
                return key;
            }
            self.ready.notified().await;
        }
    }

    /// Gives the turn to the first who wait for a key and can take something of what it has.
    pub(super) fn offer(&self, key: &DatabaseKey, mut stock: Stock) -> Vec<Offer> {
        let mut guard = self.inner();
        let inner = &mut *guard;
        let Some(waiting) = inner.by_key.get(key) else { return Vec::new() };
        let mut offers: Vec<Offer> = Vec::new();
        let mut offered = 0;
        for ((_, id @ (node, number)), wanted) in waiting {
            if offered == MOST_TURNS {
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

    /// Gives clients of this node their turn at a key that is about to get so many elements: those who wait in front of
    /// all clients of other nodes. Of each group that reads a stream it is one.
    pub(super) fn claim(&self, key: &DatabaseKey, kind: Kind, count: usize) -> Vec<u64> {
        let mut guard = self.inner();
        let inner = &mut *guard;
        let (mut claimed, mut groups) = (Vec::new(), HashSet::new());
        let Some(waiting) = inner.by_key.get(key).filter(|_| inner.awaits_until().is_none()) else {
            return claimed;
        };
        for ((_, id @ (node, number)), wanted) in waiting {
            let Some(queued) = inner.waiters.get_mut(id) else { continue };
            // Who takes what is there already must not find it taken by somebody who came later.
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

    /// Takes note of what became of the turns; no answer counts as none of them being there now.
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

    /// Nobody looks at a key any more; `again`: it is to be looked at once more.
    pub(super) fn done(&self, key: DatabaseKey, again: bool) {
        let mut inner = self.inner();
        inner.served.remove(&key);
        if again && inner.by_key.contains_key(&key) {
            inner.look_at(key);
        }
        drop(inner);
        self.ready.notify_one();
        self.looked.notify_waiters();
    }

    /// The keys on which clients are blocked.
    pub(super) fn awaited(&self) -> Awaited {
        Awaited::of(self.inner().by_key.keys().map(|key| &key.key[..]))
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

    /// A node that did not answer is asked again.
    pub(super) fn try_node_again(&self, node: Option<NodeId>) {
        if self.inner().away.remove(&node) {
            self.changed_all(None);
        }
    }
}

impl Listener for Queue {
    fn wants(&self) -> Wants {
        Wants { changes: !self.is_empty(), ..Wants::default() }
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
        active.filter_map(|key| self.by_key.get(key)?.keys().next()).any(|(came, _)| *came <= since)
    }

    /// Until when other nodes may tell who waits there, if they have not all done so.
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
            self.look_at(key.clone());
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

    fn look_at(&mut self, key: DatabaseKey) {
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

    /// A client waits on. While it was its turn at one key, it was passed over at the others.
    fn take_back(&mut self, id: WaiterId, at: &DatabaseKey) {
        let Some(queued) = self.waiters.get_mut(&id) else { return };
        queued.is_offered = false;
        let others: Vec<_> = queued.keys.iter().filter(|key| *key != at).cloned().collect();
        others.into_iter().for_each(|key| self.look_at(key));
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test stops at the first surprise")]
mod tests;
