//! Defers commit notifications to followers.
//!
//! openraft announces each commit to every follower immediately, with an empty append. Usually an append with entries
//! follows moments later and carries the same commit index. The empty append is therefore *held*, and reported to
//! openraft as successful. It is then:
//!
//! - dropped, if another append is sent first;
//! - sent immediately, if the follower needs the commit: for a read that requested a read index, or for a client that
//!   received its reply there and may read next. A standby that lacks committed entries gets it with them instead;
//! - otherwise sent after [`MAX_HOLD_TIME`].
//!
//! For the first half of that time, small appends do not carry the new commit index either. The follower then applies
//! several entries as one run, which costs little more than one of them.
//!
//! **Safety.** An empty append carries only the leader's vote and commit index. Its response tells openraft nothing
//! about the follower's log, only that the follower is reachable, so nothing is held for a follower that did not accept
//! this leader's last append. Lease promises are recorded from real responses only. Heartbeats carry no new commit
//! index and are never held. If a held append is lost, the next heartbeat repeats it. If the leader fails before
//! sending it, the next leader's first entry conveys the commit, as it would after a slightly earlier failure: no
//! client reply depends on a follower's commit index.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use openraft::raft::AppendEntriesRequest;
use tokio::time::{Instant, sleep};

use super::encoded::EncodedEntries;
use super::follower::ReplicationTarget;
use crate::TypeConfig;
use crate::types::{LogId, NodeId, Vote, batch_bytes};

/// How long an append is held. It exceeds the usual gap between a single client's writes.
const MAX_HOLD_TIME: Duration = Duration::from_millis(5);
/// Merging runs saves nothing if the entries of an append are larger.
const SMALL_APPEND_BYTES: usize = 32 << 10;
/// The timeout for sending a held append.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The deferred commit notifications of all followers.
#[derive(Default)]
pub(crate) struct Commits(Mutex<State>);

#[derive(Default)]
struct State {
    followers: BTreeMap<NodeId, Follower>,
    /// Whether an append was held since the last poll.
    is_used: bool,
    /// Whether the polling task is running.
    is_watched: bool,
}

#[derive(Default)]
struct Follower {
    /// The vote of the last append, if the follower accepted it. `None` while an append is in flight or after a
    /// failure.
    follows: Option<Vote>,
    /// The highest commit index sent, or being sent, to the follower.
    told: Option<LogId>,
    /// The highest commit index that a client on the follower needs.
    awaited: u64,
    held: Option<Held>,
}

struct Held {
    target: ReplicationTarget,
    append: AppendEntriesRequest<TypeConfig>,
    since: Instant,
}

impl Follower {
    /// Whether the notification of this commit index may be deferred.
    fn can_wait(&self, leader: Vote, committed: u64) -> bool {
        self.is_news(leader, committed) && self.awaited <= index(self.told)
    }

    /// Whether this commit index is new to a follower that has accepted this leader's last append.
    fn is_news(&self, leader: Vote, committed: u64) -> bool {
        committed > index(self.told) && self.follows == Some(leader)
    }
}

impl Held {
    async fn send(self) {
        // A failure is harmless: the next heartbeat repeats the commit index, and openraft sees its response.
        if let Err(error) =
            self.target.append(&self.append, EncodedEntries::default(), Instant::now() + TIMEOUT).await
        {
            tracing::debug!(%error, "cannot notify a follower of a commit");
        }
    }
}

/// Whether an empty append can take over this one's commit notification, which has been held for so long.
fn may_omit_commit(append: &AppendEntriesRequest<TypeConfig>, held_for: Duration) -> bool {
    // A follower commits no further than the end of an append.
    append.entries.is_empty()
        || held_for < MAX_HOLD_TIME / 2
            && append.leader_commit <= append.prev_log_id
            && append.entries.iter().map(batch_bytes).sum::<usize>() <= SMALL_APPEND_BYTES
}

fn committed(append: &AppendEntriesRequest<TypeConfig>) -> u64 {
    index(append.leader_commit)
}

fn index(entry: Option<LogId>) -> u64 {
    entry.map_or(0, |entry| entry.index)
}

impl Commits {
    /// Holds the commit notification of an append if it can be deferred. If so, returns the commit index that the follower
    /// knows.
    pub(super) fn hold(
        self: &Arc<Self>,
        target: &ReplicationTarget,
        append: &AppendEntriesRequest<TypeConfig>,
    ) -> Option<LogId> {
        // A standby gets one append at a time, so an empty one would delay its entries by a long round trip.
        let precedes_entries = append.entries.is_empty()
            && append.prev_log_id < append.leader_commit
            && target.contact.is_standby(target.id);
        let can_wait = if precedes_entries { Follower::is_news } else { Follower::can_wait };
        let mut state = self.lock();
        let follower = state.followers.entry(target.id).or_default();
        let since = follower.held.as_ref().map_or_else(Instant::now, |held| held.since);
        if !can_wait(follower, append.vote, committed(append)) || !may_omit_commit(append, since.elapsed()) {
            return None;
        }
        let (told, append) = (follower.told?, AppendEntriesRequest { entries: Vec::new(), ..*append });
        follower.held = Some(Held { target: target.clone(), append, since });
        state.is_used = true;
        if !std::mem::replace(&mut state.is_watched, true) {
            crate::spawn(Arc::clone(self).watch());
        }
        Some(told)
    }

    /// Records that an append is being sent, and drops a held append that it supersedes.
    pub(super) fn leaves(&self, follower: NodeId, append: &AppendEntriesRequest<TypeConfig>) {
        let mut state = self.lock();
        let follower = state.followers.entry(follower).or_default();
        (follower.follows, follower.told) = (None, follower.told.max(append.leader_commit));
        if follower.held.as_ref().is_some_and(|held| committed(&held.append) <= index(follower.told)) {
            follower.held = None;
        }
    }

    /// Records whether the follower accepted the append sent with the vote `leader`.
    pub(super) fn arrived(&self, follower: NodeId, leader: Vote, is_taken: bool) {
        let mut state = self.lock();
        let follower = state.followers.entry(follower).or_default();
        if is_taken {
            follower.follows = Some(leader);
        } else {
            follower.told = None;
        }
    }

    /// Records that `node` needs to apply the committed `index`, and sends its held append if necessary.
    pub(crate) fn awaited(&self, node: NodeId, index: u64) {
        let held = {
            let mut state = self.lock();
            // This node has never replicated to `node`.
            let Some(follower) = state.followers.get_mut(&node) else { return };
            follower.awaited = follower.awaited.max(index);
            if self::index(follower.told) < index { follower.held.take() } else { None }
        };
        if let Some(held) = held {
            crate::spawn(held.send());
        }
    }

    /// Sends held appends when they are due. Exits when none have been held recently.
    async fn watch(self: Arc<Self>) {
        let mut pause = Some(MAX_HOLD_TIME);
        while let Some(time) = pause {
            sleep(time).await;
            let due;
            (due, pause) = self.lock().look(Instant::now());
            for held in due {
                crate::spawn(held.send());
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Returns the appends that are due, and the delay until the next poll, or `None` to stop polling.
    fn look(&mut self, now: Instant) -> (Vec<Held>, Option<Duration>) {
        let (mut due, mut next) = (Vec::new(), None);
        for follower in self.followers.values_mut() {
            due.extend(follower.held.take_if(|held| held.since + MAX_HOLD_TIME <= now));
            let left = follower.held.as_ref().map(|held| held.since + MAX_HOLD_TIME - now);
            next = next.into_iter().chain(left).min();
        }
        let is_used = std::mem::take(&mut self.is_used);
        let next = next.or_else(|| is_used.then_some(MAX_HOLD_TIME));
        self.is_watched = next.is_some();
        (due, next)
    }
}

#[cfg(test)]
mod tests {
    use adapter::{Batch, CommandBuffer};
    use openraft::{CommittedLeaderId, EntryPayload};

    use super::*;
    use crate::types::Entry;

    fn append(term: u64, committed: u64) -> AppendEntriesRequest<TypeConfig> {
        let committed = LogId::new(CommittedLeaderId::new(term, 1), committed);
        let (prev_log_id, entries) = (None, Vec::new());
        AppendEntriesRequest { vote: leader(term), prev_log_id, entries, leader_commit: Some(committed) }
    }

    fn leader(term: u64) -> Vote {
        Vote::new_committed(term, 1)
    }

    #[test]
    fn only_a_small_append_omits_a_recent_commit_that_precedes_its_entries() {
        let omits = |bytes: usize, prev, held_for| {
            let log_id = |index| LogId::new(CommittedLeaderId::new(3, 1), index);
            let entry = |value: usize| {
                let mut commands = CommandBuffer::default();
                commands.push(&[&vec![0; value][..]]);
                Entry {
                    log_id: log_id(prev + 1),
                    payload: EntryPayload::Normal(Batch::new(0, 0, [&commands])),
                }
            };
            let entries = vec![entry(bytes - batch_bytes(&entry(0)))];
            let append = AppendEntriesRequest { prev_log_id: Some(log_id(prev)), entries, ..append(3, 5) };
            may_omit_commit(&append, held_for)
        };
        let (half, step) = (MAX_HOLD_TIME / 2, Duration::from_micros(1));
        let sizes = [SMALL_APPEND_BYTES - 1, SMALL_APPEND_BYTES, SMALL_APPEND_BYTES + 1];
        assert_eq!(sizes.map(|bytes| omits(bytes, 5, Duration::ZERO)), [true, true, false]);
        assert_eq!([4, 5, 6].map(|prev| omits(100, prev, Duration::ZERO)), [false, true, true]);
        assert_eq!([half - step, half, half + step].map(|time| omits(100, 5, time)), [true, false, false]);
        assert!(may_omit_commit(&append(3, 5), MAX_HOLD_TIME));
    }

    #[test]
    fn a_commit_is_deferred_only_for_a_responsive_follower_without_waiters() {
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
