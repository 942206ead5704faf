//! Clients blocked in `XREAD`. They consume nothing, so the leader need not order them: each repeats its read when a
//! key changes on its own node.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicBool, Ordering, fence};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use adapter::DatabaseKey;
use adapter::events::{Event, EventInterest, Listener};

use super::waiters::Waiter;

/// Blocked readers by key, then by id.
type ByKey = HashMap<DatabaseKey, BTreeMap<u64, Arc<Waiter>>>;

/// The clients blocked in `XREAD` on this node.
#[derive(Default)]
pub(super) struct Readers {
    by_key: Mutex<ByKey>,
    /// Whether any reader is blocked. Checked before each batch of log entries is applied.
    has_any: AtomicBool,
}

impl Readers {
    fn by_key(&self) -> MutexGuard<'_, ByKey> {
        self.by_key.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers a client, which is then woken by every change to its keys.
    pub(super) fn add(&self, waiter: &Arc<Waiter>) {
        let mut by_key = self.by_key();
        for key in keys(waiter) {
            by_key.entry(key).or_default().insert(waiter.id, Arc::clone(waiter));
        }
        self.has_any.store(true, Ordering::Release);
        drop(by_key);
        // Pairs with `Listeners::deliver`: a concurrent write is either visible to the next read or reported as an event.
        fence(Ordering::SeqCst);
    }

    pub(super) fn remove(&self, waiter: &Waiter) {
        let mut by_key = self.by_key();
        for key in keys(waiter) {
            if let Some(waiting) = by_key.get_mut(&key) {
                waiting.remove(&waiter.id);
                if waiting.is_empty() {
                    by_key.remove(&key);
                }
            }
        }
        self.has_any.store(!by_key.is_empty(), Ordering::Release);
    }
}

fn keys(waiter: &Waiter) -> impl Iterator<Item = DatabaseKey> {
    let database = waiter.database;
    waiter.wait.keys.iter().map(move |key| DatabaseKey { database, key: key.clone() })
}

impl Listener for Readers {
    fn wants(&self) -> EventInterest {
        EventInterest { changes: self.has_any.load(Ordering::Acquire), ..EventInterest::default() }
    }

    fn hear(&self, events: &[Event]) {
        let by_key = self.by_key();
        for event in events {
            match event {
                Event::Changed(key) => {
                    by_key.get(key).into_iter().flat_map(BTreeMap::values).for_each(|waiter| waiter.look());
                }
                Event::ChangedAll(_) => {
                    by_key.values().flat_map(BTreeMap::values).for_each(|waiter| waiter.look());
                }
                _ => {}
            }
        }
    }
}
