//! The clients blocked on this node.

use std::collections::{BTreeMap, HashSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use adapter::Reply;
use adapter::command::blocking::Wait;
use adapter::read_memory::Reservation;

use super::Blocked;
use crate::shared::account::Account;
use crate::users::SessionUser;

/// A client that is blocked or has just been served.
pub(super) struct Waiter {
    pub(super) id: u64,
    pub(super) database: u8,
    pub(super) wait: Wait,
    pub(super) since: Instant,
    pub(super) account: Arc<Account>,
    state: Mutex<State>,
    /// Set when a stream that the client reads may have changed.
    is_to_look: AtomicBool,
}

enum State {
    Waiting,
    /// The pop is in flight.
    Turn,
    /// The pop is in flight, and the client has disconnected.
    Abandoned,
    /// The connection has not collected the reply yet.
    Answered(Answer),
    Over,
}

/// The result of a blocking command.
pub(crate) struct Answer {
    pub(crate) reply: Reply,
    /// The log index of the pop, if it was applied.
    pub(crate) index: Option<u64>,
    pub(crate) reservation: Option<Reservation>,
}

impl Waiter {
    pub(super) fn new(id: u64, account: Arc<Account>, database: u8, wait: Wait) -> Self {
        let state = Mutex::new(State::Waiting);
        Self { id, database, wait, since: Instant::now(), account, state, is_to_look: AtomicBool::new(false) }
    }

    pub(super) fn user(&self) -> SessionUser {
        self.account.client.shown().user.clone()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Wakes the client to repeat its stream read.
    pub(super) fn look(&self) {
        if !self.is_to_look.swap(true, Ordering::AcqRel) {
            self.account.client.nudge();
        }
    }

    /// Marks the client's pop as in flight. Returns `false` unless the client was waiting.
    pub(super) fn begin_turn(&self) -> bool {
        let mut state = self.state();
        let waits = matches!(*state, State::Waiting);
        if waits {
            *state = State::Turn;
        }
        waits
    }

    /// Whether the client has disconnected during its turn.
    pub(super) fn has_left(&self) -> bool {
        matches!(*self.state(), State::Abandoned)
    }

    /// Records that the pop returned nothing.
    pub(super) fn miss(&self) {
        let mut state = self.state();
        *state = if matches!(*state, State::Turn) { State::Waiting } else { State::Over };
        drop(state);
        // A timeout or close may have been deferred during the pop.
        self.account.client.nudge();
    }

    /// Delivers the result of the pop. Returns it if the client has disconnected.
    pub(super) fn serve(&self, answer: Answer) -> Option<Answer> {
        let mut state = self.state();
        if !matches!(*state, State::Turn) {
            *state = State::Over;
            return Some(answer);
        }
        *state = State::Answered(answer);
        drop(state);
        self.account.client.nudge();
        None
    }

    /// Delivers `reply` without popping. Returns `false` unless the client was waiting.
    pub(super) fn unblock(&self, reply: Reply) -> bool {
        self.begin_turn() && self.serve(Answer { reply, index: None, reservation: None }).is_none()
    }
}

/// This node's blocked clients, in arrival order.
#[derive(Default)]
pub(super) struct Waiters(Mutex<All>);

#[derive(Default)]
struct All {
    waiting: BTreeMap<u64, Arc<Waiter>>,
    /// Clients not yet registered with the leader.
    came: Vec<u64>,
    /// Registered clients that are no longer blocked.
    gone: Vec<u64>,
}

impl Waiters {
    fn all(&self) -> MutexGuard<'_, All> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn add(&self, waiter: Waiter) -> Arc<Waiter> {
        let (waiter, mut all) = (Arc::new(waiter), self.all());
        if waiter.wait.takes() {
            all.came.push(waiter.id);
        }
        all.waiting.insert(waiter.id, Arc::clone(&waiter));
        waiter
    }

    /// Counts the blocked clients that match the predicate.
    pub(super) fn count(&self, is_one: impl Fn(&Wait) -> bool) -> usize {
        self.all().waiting.values().filter(|waiter| is_one(&waiter.wait)).count()
    }

    /// Counts the distinct keys of the blocked clients that match the predicate.
    pub(super) fn keys(&self, is_one: impl Fn(&Wait) -> bool) -> usize {
        let all = self.all();
        let waiting = all.waiting.values().filter(|waiter| is_one(&waiter.wait));
        let keys = waiting.flat_map(|waiter| waiter.wait.keys.iter().map(|key| (waiter.database, key)));
        keys.collect::<HashSet<_>>().len()
    }

    fn remove(&self, id: u64) {
        let mut all = self.all();
        if all.waiting.remove(&id).is_some_and(|waiter| !waiter.wait.takes()) {
            return;
        }
        match all.came.iter().rposition(|came| *came == id) {
            Some(place) => drop(all.came.remove(place)),
            None => all.gone.push(id),
        }
    }

    pub(super) fn get(&self, id: u64) -> Option<Arc<Waiter>> {
        self.all().waiting.get(&id).cloned()
    }

    pub(super) fn of_client(&self, client: u64) -> Option<Arc<Waiter>> {
        self.all().waiting.values().find(|waiter| waiter.account.client.id == client).cloned()
    }

    pub(super) fn len(&self) -> usize {
        self.all().waiting.len()
    }

    /// Takes the clients that blocked and unblocked since the last call. With `everybody`, returns all blocked pops.
    pub(super) fn take_update(&self, everybody: bool) -> (Vec<Arc<Waiter>>, Vec<u64>) {
        let mut all = self.all();
        let (came, gone) = (std::mem::take(&mut all.came), std::mem::take(&mut all.gone));
        if everybody {
            let takes = |waiter: &&Arc<Waiter>| waiter.wait.takes();
            return (all.waiting.values().filter(takes).cloned().collect(), Vec::new());
        }
        (came.iter().filter_map(|id| all.waiting.get(id).cloned()).collect(), gone)
    }

    /// Wakes each blocked connection to recheck whether it should stay on this node.
    pub(super) fn nudge_all(&self) {
        for waiter in self.all().waiting.values() {
            waiter.account.client.nudge();
        }
    }
}

/// A guard that keeps a client blocked until it is dropped.
pub(crate) struct Waiting {
    blocked: Arc<Blocked>,
    waiter: Arc<Waiter>,
}

impl Waiting {
    pub(super) fn new(blocked: Arc<Blocked>, waiter: Arc<Waiter>) -> Self {
        Self { blocked, waiter }
    }

    /// Takes the result, if there is one. The connection is woken when one arrives.
    pub(crate) fn answer(&self) -> Option<Answer> {
        let mut state = self.waiter.state();
        match std::mem::replace(&mut *state, State::Over) {
            State::Answered(answer) => Some(answer),
            other => {
                *state = other;
                None
            }
        }
    }

    /// Whether the client's pop is in flight or has an uncollected result.
    pub(crate) fn has_turn(&self) -> bool {
        !matches!(*self.waiter.state(), State::Waiting)
    }

    /// Whether the client's streams may have changed since the last call.
    pub(crate) fn is_to_look(&self) -> bool {
        self.waiter.is_to_look.swap(false, Ordering::AcqRel)
    }

    /// Cancels the wait. Returns `false` while a pop is in flight, because it may yet return an element.
    pub(crate) fn give_up(&self) -> bool {
        let mut state = self.waiter.state();
        let waits = matches!(*state, State::Waiting);
        if waits {
            *state = State::Over;
        }
        waits
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.blocked.waiters.remove(self.waiter.id);
        if self.waiter.wait.takes() {
            self.blocked.news.notify_one();
        } else {
            self.blocked.readers.remove(&self.waiter);
        }
        let mut state = self.waiter.state();
        let left = match *state {
            State::Turn => State::Abandoned,
            _ => State::Over,
        };
        if let State::Answered(answer) = std::mem::replace(&mut *state, left) {
            drop(state);
            self.blocked.put_back([(self.waiter.database, &self.waiter.wait, &answer.reply)]);
        }
    }
}
