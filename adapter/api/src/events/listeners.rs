//! Delivers the events of a storage to its listeners.

use std::sync::atomic::{AtomicBool, Ordering, fence};
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use super::{Event, EventBuffer, Listener};
use crate::activity::Activity;
use crate::effect_hash::BatchHash;
use crate::effects::{Effects, Gap};

/// The event listeners of a storage.
#[derive(Default)]
pub struct Listeners {
    all: RwLock<Vec<Arc<dyn Listener>>>,
    activity: Activity,
    hashes_effects: AtomicBool,
    /// The hashes of the last run.
    hashes: Mutex<Option<Vec<BatchHash>>>,
    is_replaying: AtomicBool,
}

impl Listeners {
    /// Adds a listener, which receives the events of every run that starts later.
    pub fn add(&self, listener: Arc<dyn Listener>) {
        self.all.write().unwrap_or_else(PoisonError::into_inner).push(listener);
    }

    /// The storage's activity counters.
    pub fn activity(&self) -> &Activity {
        &self.activity
    }

    /// Sets whether the effects of later runs are [hashed](crate::effect_hash).
    pub fn hash_effects(&self, is_on: bool) {
        self.hashes_effects.store(is_on, Ordering::Relaxed);
    }

    /// Takes the hashes of the last run, one for each batch. `None` if it was not hashed.
    pub fn take_hashes(&self) -> Option<Vec<BatchHash>> {
        self.hashes.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// Sets whether later runs are a replay. Their events are dropped, so that no message is delivered twice.
    pub fn set_replaying(&self, is_replaying: bool) {
        self.is_replaying.store(is_replaying, Ordering::Relaxed);
    }

    /// Reports that reads now see the log up to `index`, without its events: any key or user may have changed.
    pub fn skipped_to(&self, index: u64) {
        self.each(|listener| {
            if listener.effects_limit().is_some() {
                listener.hear_effects(index, &Err(Gap::Replaced));
            }
            if listener.wants().changes {
                listener.hear(&[Event::ChangedAll(None)]);
            }
            listener.hear(&[Event::Users]);
            listener.hear_gap();
        });
    }

    /// Creates the event buffer for a run, with the kinds of events that the listeners want.
    pub fn begin(&self) -> EventBuffer {
        let wants = self.each(|listener| listener.wants());
        EventBuffer {
            changes: wants.iter().any(|wants| wants.changes),
            notifications: wants.iter().any(|wants| wants.notifications),
            effects: self.effects_limit().map(|limit| Box::new(Effects::new(limit))),
            hashes: self.hashes_effects.load(Ordering::Relaxed).then(Vec::new),
            ..EventBuffer::default()
        }
    }

    /// The size limit of a run's effects; `None` if no listener wants them.
    pub fn effects_limit(&self) -> Option<usize> {
        let all = self.all.read().unwrap_or_else(PoisonError::into_inner);
        all.iter().filter_map(|listener| listener.effects_limit()).max()
    }

    /// Delivers the effects of a committed run, if there are any.
    pub fn deliver_effects(&self, gathered: &mut EventBuffer, index: u64) {
        *self.hashes.lock().unwrap_or_else(PoisonError::into_inner) = gathered.hashes.take();
        let Some(effects) = gathered.effects.take().map(|effects| effects.finish()) else { return };
        if !effects.as_ref().is_ok_and(|commands| commands.bytes().is_empty()) {
            self.each(|listener| listener.hear_effects(index, &effects));
        }
    }

    /// Delivers the events of a run whose effects are already visible. If changes were not recorded, a listener that
    /// subscribed during the run may have read stale data, so it receives `ChangedAll`.
    pub fn deliver(&self, gathered: &EventBuffer) {
        if self.is_replaying.load(Ordering::Relaxed) {
            return;
        }
        self.activity.add(gathered.sum);
        gathered.calls.iter().for_each(|calls| calls.deliver());
        if gathered.has_missed {
            // The fence ensures that either the subscription is seen here, or the subscriber reads the new data.
            fence(Ordering::SeqCst);
            self.each(|listener| {
                if listener.wants().changes {
                    listener.hear(&[Event::ChangedAll(None)]);
                }
            });
        }
        if !gathered.events.is_empty() {
            self.each(|listener| listener.hear(&gathered.events));
        }
    }

    /// Reports that a snapshot at this log index has replaced all content.
    pub fn replaced(&self, index: u64) {
        let mut events = self.begin();
        events.replaced();
        self.deliver_effects(&mut events, index);
        self.deliver(&events);
        self.each(|listener| listener.hear_gap());
    }

    fn each<T>(&self, ask: impl FnMut(&Arc<dyn Listener>) -> T) -> Vec<T> {
        self.all.read().unwrap_or_else(PoisonError::into_inner).iter().map(ask).collect()
    }
}
