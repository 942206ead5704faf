//! When a follower hears of a commit.
//!
//! openraft tells every follower of every commit at once, by an append without entries. Mostly entries leave for the
//! same follower a moment later, and say the same. So such an append is *held*, and openraft told that it was taken. It
//! leaves
//!
//! - not at all, if another append leaves first;
//! - at once, if somebody over there waits for the commit: a read that has asked how far it must wait, or a client that
//!   was answered there and may read next;
//! - else after [`PATIENCE`].
//!
//! **Why this is safe.** An append without entries says who leads, and what is committed. Of an answer to it openraft
//! learns nothing about the follower's log, only that it is there: therefore nothing is held for one that did not take
//! the last append from this leader. The promises that a lease rests on are counted where answers arrive, and there is
//! none to an append that is held. Heartbeats say nothing new, and are never held. A held append that is lost is
//! repeated by the next heartbeat. If the leader ends before it leaves, the next leader's first entry says it, as it
//! would if this one had ended a moment earlier: nobody was answered because of what a follower had heard.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use openraft::raft::AppendEntriesRequest;
use tokio::time::{Instant, sleep};

use super::client::Way;
use crate::TypeConfig;
use crate::types::{NodeId, Vote};

/// How long an append is held: longer than a lone client mostly takes from one write to the next.
const PATIENCE: Duration = Duration::from_millis(5);
/// How long a follower has to answer.
const TIMEOUT: Duration = Duration::from_secs(1);

/// What all followers are still to hear.
#[derive(Default)]
pub(crate) struct Commits(Mutex<State>);

#[derive(Default)]
struct State {
    followers: BTreeMap<NodeId, Follower>,
    /// Something was held since the last look.
    is_used: bool,
    /// Somebody looks.
    is_watched: bool,
}

#[derive(Default)]
struct Follower {
    /// The leader whose last append it has taken; none while there is no such answer.
    follows: Option<Vote>,
    /// The index up to which it was told of commits, or is being told.
    told: u64,
    /// Somebody there waits for this index.
    awaited: u64,
    held: Option<Held>,
}

struct Held {
    way: Way,
    append: AppendEntriesRequest<TypeConfig>,
    since: Instant,
}

impl Follower {
    /// Whether this leader may keep back that so much is committed.
    fn can_wait(&self, leader: Vote, committed: u64) -> bool {
        committed > self.told && self.awaited <= self.told && self.follows == Some(leader)
    }
}

impl Held {
    async fn send(self) {
        // Whatever becomes of it, the next heartbeat says the same, and openraft hears the answer to that.
        if let Err(error) = self.way.append(&self.append, Vec::new(), Instant::now() + TIMEOUT).await {
            tracing::debug!(%error, "cannot notify a follower of a commit");
        }
    }
}

fn committed(append: &AppendEntriesRequest<TypeConfig>) -> u64 {
    append.leader_commit.map_or(0, |committed| committed.index)
}

impl Commits {
    /// Takes over an append without entries that can wait; whether it does.
    pub(super) fn hold(self: &Arc<Self>, way: &Way, append: &AppendEntriesRequest<TypeConfig>) -> bool {
        let mut state = self.lock();
        let follower = state.followers.entry(way.target()).or_default();
        if !follower.can_wait(append.vote, committed(append)) {
            return false;
        }
        let since = follower.held.take().map_or_else(Instant::now, |held| held.since);
        follower.held = Some(Held { way: way.clone(), append: append.clone(), since });
        state.is_used = true;
        if !std::mem::replace(&mut state.is_watched, true) {
            tokio::spawn(Arc::clone(self).watch());
        }
        true
    }

    /// An append leaves for a follower.
    pub(super) fn leaves(&self, follower: NodeId, append: &AppendEntriesRequest<TypeConfig>) {
        let mut state = self.lock();
        let follower = state.followers.entry(follower).or_default();
        (follower.follows, follower.told) = (None, follower.told.max(committed(append)));
        if follower.held.as_ref().is_some_and(|held| committed(&held.append) <= follower.told) {
            follower.held = None;
        }
    }

    /// What became of it: whether the follower has taken it from the leader with this vote.
    pub(super) fn arrived(&self, follower: NodeId, leader: Vote, is_taken: bool) {
        let mut state = self.lock();
        let follower = state.followers.entry(follower).or_default();
        if is_taken {
            follower.follows = Some(leader);
        } else {
            follower.told = 0;
        }
    }

    /// Somebody on another node waits until it has applied this index, which is committed.
    pub(crate) fn awaited(&self, node: NodeId, index: u64) {
        let held = {
            let mut state = self.lock();
            // Nothing is known of nodes that this one has not led.
            let Some(follower) = state.followers.get_mut(&node) else { return };
            follower.awaited = follower.awaited.max(index);
            if follower.told < index { follower.held.take() } else { None }
        };
        if let Some(held) = held {
            tokio::spawn(held.send());
        }
    }

    /// Sends what has been held for long, until nothing is held any more.
    async fn watch(self: Arc<Self>) {
        let mut pause = Some(PATIENCE);
        while let Some(time) = pause {
            sleep(time).await;
            let due;
            (due, pause) = self.lock().look(Instant::now());
            for held in due {
                tokio::spawn(held.send());
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// What is to leave now, and when to look again; never, if nothing was held lately.
    fn look(&mut self, now: Instant) -> (Vec<Held>, Option<Duration>) {
        let (mut due, mut next) = (Vec::new(), None);
        for follower in self.followers.values_mut() {
            due.extend(follower.held.take_if(|held| held.since + PATIENCE <= now));
            let left = follower.held.as_ref().map(|held| held.since + PATIENCE - now);
            next = next.into_iter().chain(left).min();
        }
        let is_used = std::mem::take(&mut self.is_used);
        let next = next.or_else(|| is_used.then_some(PATIENCE));
        self.is_watched = next.is_some();
        (due, next)
    }
}

#[cfg(test)]
mod tests {
    use openraft::CommittedLeaderId;

    use super::*;
    use crate::types::LogId;

    fn append(term: u64, committed: u64) -> AppendEntriesRequest<TypeConfig> {
        let committed = LogId::new(CommittedLeaderId::new(term, 1), committed);
        let (prev_log_id, entries) = (None, Vec::new());
        AppendEntriesRequest { vote: leader(term), prev_log_id, entries, leader_commit: Some(committed) }
    }

    fn leader(term: u64) -> Vote {
        Vote::new_committed(term, 1)
    }

    #[test]
    fn news_waits_only_for_who_follows_and_has_nobody_that_waits_for_it() {
        let commits = Commits::default();
        let can_wait = |term, committed| {
            let mut state = commits.lock();
            state.followers.entry(2).or_default().can_wait(leader(term), committed)
        };
        assert!(!can_wait(3, 5), "it has not answered yet");
        commits.leaves(2, &append(3, 5));
        assert!(!can_wait(3, 6), "it has not answered this one yet");
        commits.arrived(2, leader(3), true);
        assert!(can_wait(3, 6));
        assert!(!can_wait(3, 5), "a heartbeat");
        assert!(!can_wait(4, 6), "another leader");
        commits.awaited(2, 5);
        assert!(can_wait(3, 6), "it knows what is waited for there");
        commits.awaited(2, 6);
        assert!(!can_wait(3, 6));
        commits.leaves(2, &append(3, 6));
        commits.arrived(2, leader(3), true);
        assert!(can_wait(3, 7));
        commits.leaves(2, &append(3, 7));
        commits.arrived(2, leader(3), false);
        assert!(!can_wait(3, 8), "it may be gone");
    }
}
