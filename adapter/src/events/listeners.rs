//! Delivers the events of a storage to its listeners.

use std::sync::atomic::{AtomicBool, Ordering, fence};
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use super::{Event, Gathered, Listener};
use crate::activity::Activity;
use crate::effect_hash::BatchHash;
use crate::effects::{Effects, Gap};

/// Those who listen to a storage.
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
    /// Adds one, who hears of every run that begins from now on.
    pub fn add(&self, listener: Arc<dyn Listener>) {
        self.all.write().unwrap_or_else(PoisonError::into_inner).push(listener);
    }

    /// How much the runs have done.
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
        });
    }

    /// What is gathered of a run that begins.
    pub(crate) fn begin(&self) -> Gathered {
        let wants = self.each(|listener| listener.wants());
        Gathered {
            changes: wants.iter().any(|wants| wants.changes),
            notifications: wants.iter().any(|wants| wants.notifications),
            effects: self.effects_limit().map(|limit| Box::new(Effects::new(limit))),
            hashes: self.hashes_effects.load(Ordering::Relaxed).then(Vec::new),
            ..Gathered::default()
        }
    }

    /// How many bytes of effects a run gathers, or none if no listener wants them.
    pub(crate) fn effects_limit(&self) -> Option<usize> {
        let all = self.all.read().unwrap_or_else(PoisonError::into_inner);
        all.iter().filter_map(|listener| listener.effects_limit()).max()
    }

    /// Hands over the effects of a committed run, if there are any.
    pub(crate) fn tell_effects(&self, gathered: &mut Gathered, index: u64) {
        *self.hashes.lock().unwrap_or_else(PoisonError::into_inner) = gathered.hashes.take();
        let Some(effects) = gathered.effects.take().map(|effects| effects.finish()) else { return };
        if !effects.as_ref().is_ok_and(|commands| commands.bytes().is_empty()) {
            self.each(|listener| listener.hear_effects(index, &effects));
        }
    }

    /// Tells what was gathered. The effects can be read already. Who has come to wait for changes since the run began may
    /// have read what was there before it, and is told that anything may have changed.
    pub(crate) fn tell(&self, gathered: &Gathered) {
        if self.is_replaying.load(Ordering::Relaxed) {
            return;
        }
        self.activity.add(gathered.sum);
        gathered.calls.iter().for_each(|calls| calls.deliver());
        if gathered.has_missed {
            // Either it is seen here, or it reads what is there now.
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

    fn each<T>(&self, ask: impl FnMut(&Arc<dyn Listener>) -> T) -> Vec<T> {
        self.all.read().unwrap_or_else(PoisonError::into_inner).iter().map(ask).collect()
    }
}
