//! The clients that wait at this node.

use std::collections::{BTreeMap, HashSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use adapter::Reply;
use adapter::command::blocking::Wait;

use super::Blocked;
use crate::clients::Client;
use crate::users::Who;

/// A client that waits, or has just been served.
pub(super) struct Waiter {
    pub(super) id: u64,
    pub(super) database: u8,
    pub(super) wait: Wait,
    pub(super) since: Instant,
    client: Arc<Client>,
    state: Mutex<State>,
    /// What it reads may have changed.
    is_to_look: AtomicBool,
}

enum State {
    Waiting,
    /// Its call is being made.
    Turn,
    /// Its call is being made, and the client has gone.
    Abandoned,
    /// Not taken by the connection yet.
    Answered(Answer),
    Over,
}

/// What a client has got that has waited.
#[derive(Debug)]
pub(crate) struct Answer {
    /// The reply.
    pub(crate) reply: Reply,
    /// The index of the log entry that holds its call; none if there is none.
    pub(crate) index: Option<u64>,
}

impl Waiter {
    pub(super) fn new(id: u64, client: Arc<Client>, database: u8, wait: Wait) -> Self {
        let state = Mutex::new(State::Waiting);
        Self { id, database, wait, since: Instant::now(), client, state, is_to_look: AtomicBool::new(false) }
    }

    /// Who waits.
    pub(super) fn user(&self) -> Who {
        self.client.shown().user.clone()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What it reads may have changed.
    pub(super) fn look(&self) {
        if !self.is_to_look.swap(true, Ordering::AcqRel) {
            self.client.nudge();
        }
    }

    /// Begins its turn, if it waits.
    pub(super) fn begin_turn(&self) -> bool {
        let mut state = self.state();
        let waits = matches!(*state, State::Waiting);
        if waits {
            *state = State::Turn;
        }
        waits
    }

    /// Its turn has ended without anything for it.
    pub(super) fn miss(&self) {
        let mut state = self.state();
        *state = if matches!(*state, State::Turn) { State::Waiting } else { State::Over };
        drop(state);
        // It may have to go.
        self.client.nudge();
    }

    /// Its turn has ended with an answer; gives that back if the client has gone.
    pub(super) fn serve(&self, answer: Answer) -> Option<Answer> {
        let mut state = self.state();
        if !matches!(*state, State::Turn) {
            *state = State::Over;
            return Some(answer);
        }
        *state = State::Answered(answer);
        drop(state);
        self.client.nudge();
        None
    }

    /// Answers it without a turn, if it waits.
    pub(super) fn unblock(&self, reply: Reply) -> bool {
        self.begin_turn() && self.serve(Answer { reply, index: None }).is_none()
    }
}

/// All of them, in the order in which they came.
#[derive(Default)]
pub(super) struct Waiters(Mutex<All>);

#[derive(Default)]
struct All {
    waiting: BTreeMap<u64, Arc<Waiter>>,
    /// Those that the leader has not been told of yet.
    came: Vec<u64>,
    /// Those that it has been told of, and that wait no longer.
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

    /// How many of them there are of a kind.
    pub(super) fn count(&self, is_one: impl Fn(&Wait) -> bool) -> usize {
        self.all().waiting.values().filter(|waiter| is_one(&waiter.wait)).count()
    }

    /// For how many keys those of a kind wait.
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
        self.all().waiting.values().find(|waiter| waiter.client.id == client).cloned()
    }

    pub(super) fn len(&self) -> usize {
        self.all().waiting.len()
    }

    /// Those who have come since the last call, and who have gone; with `everybody`, all that wait.
    pub(super) fn take_news(&self, everybody: bool) -> (Vec<Arc<Waiter>>, Vec<u64>) {
        let mut all = self.all();
        let (came, gone) = (std::mem::take(&mut all.came), std::mem::take(&mut all.gone));
        if everybody {
            let takes = |waiter: &&Arc<Waiter>| waiter.wait.takes();
            return (all.waiting.values().filter(takes).cloned().collect(), Vec::new());
        }
        (came.iter().filter_map(|id| all.waiting.get(id).cloned()).collect(), gone)
    }

    /// Has each connection look again whether it should wait here.
    pub(super) fn nudge_all(&self) {
        for waiter in self.all().waiting.values() {
            waiter.client.nudge();
        }
    }
}

/// A client waits until this is dropped.
pub(crate) struct Waiting {
    blocked: Arc<Blocked>,
    waiter: Arc<Waiter>,
}

impl Waiting {
    pub(super) fn new(blocked: Arc<Blocked>, waiter: Arc<Waiter>) -> Self {
        Self { blocked, waiter }
    }

    /// The answer, once there is one. The client is told whenever it may pay to look.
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

    /// Whether the client's call is being made, or has an answer that was not taken yet.
    pub(crate) fn has_turn(&self) -> bool {
        !matches!(*self.waiter.state(), State::Waiting)
    }

    /// Whether what the client reads may have changed since it was asked last.
    pub(crate) fn is_to_look(&self) -> bool {
        self.waiter.is_to_look.swap(false, Ordering::AcqRel)
    }

    /// Ends the wait; false while the client's turn is on, which ends soon, perhaps with an answer.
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
