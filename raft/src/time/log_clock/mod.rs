//! The log time: the timestamp in log entries, which decides key expiry.
//!
//! A wall clock can step at any time. If the log time followed it, a clock set one hour ahead would expire every lock
//! at once, and then nothing for an hour, because the log time never decreases. So the log time advances with the
//! leader's *monotonic* clock and is only slewed towards the members' wall clocks, by at most 0.5% of the elapsed time
//! ([`STEERING`]). That exceeds the drift of a disciplined clock, and is small enough to keep TTLs accurate.
//!
//! The reference is the *lower median* of the recently reported wall clocks, including this node's. One wrong clock of
//! three is thus ignored, and of two clocks the earlier one wins, which expires fewer keys.
//!
//! A node that has just started does not know the current log time. It queries the other members and prefers the
//! leader's reply. It does not wait for periodic reports: the wall clocks may step meanwhile, and a report may have sat
//! in a socket while the process was paused. Without a reply from the leader, it takes the latest time that any member
//! knows, and keeps asking for [`LEARNING`], because the first value may come from such a stale report.
//!
//! If no member knows the log time because all have just started, the leader takes the median wall clock, but never
//! less than the time already in the log. This is the only jump of the log time, so it requires the clocks of a
//! majority. Until a member has those, its strong reads wait and its weak reads use the time of its last entry. It
//! proposes nothing until it has the log time.
//!
//! A difference of [`STEP`] or more, as after a step of the wall clocks, becomes the *offset*
//! ([`adapter::command::wall_clock`]). Commands add it to Unix times, and the log time is slewed towards the wall
//! clocks plus the offset. A write must not run with an offset that is known to be wrong. So a member whose own clock
//! steps holds its writes until it has exchanged readings with the others, and the leader holds them until it has stored
//! the new offset.
//!
//! Followers track the log time from the leader's reports, for their reads and in case they become leader. A delayed
//! report understates the time, so a report that is ahead of the local estimate is adopted immediately. One that is
//! behind counts only by its excess over the round-trip time, and only if all reports are behind for [`PERSISTENCE`].

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use crate::host::{self, Bug, has_bug};
use crate::time::boot_clock;
use crate::types::NodeId;

/// The log time is slewed by at most `1 / STEERING` of the elapsed monotonic time.
const STEERING: u32 = 200;
/// All of the leader's reports must be behind the local estimate for this long before the highest of them is adopted.
const PERSISTENCE: Duration = Duration::from_secs(3);
/// How long a node that has the log time only from other followers keeps asking for a later one.
const LEARNING: Duration = Duration::from_secs(3);
/// The clock skew at which a warning is logged.
const SKEW: Millis = 1000;
/// The difference between the log time and the wall clocks at which the offset is changed.
const STEP: Millis = 200;
/// The longest delay assumed for a report that has no log time to measure it by.
const MAX_TRANSIT: Millis = 1000;

/// Milliseconds, ahead if positive.
pub(crate) type Millis = i64;

/// The clock readings that a node reports to its peers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClockReport {
    /// Its wall clock, Unix time.
    pub(crate) wall: Duration,
    /// Its estimate of the log time, if it has one.
    pub(crate) log: Option<Duration>,
}

impl ClockReport {
    /// The readings advanced by the report's age.
    pub(crate) fn aged(self, age: Duration) -> Self {
        Self { wall: self.wall + age, log: self.log.map(|log| log + age) }
    }
}

/// Both clocks of this machine at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Now {
    monotonic: Duration,
    wall: Duration,
}

impl Now {
    /// Constant until the wall clock steps.
    fn boot_time(self) -> Millis {
        ahead(self.wall, self.monotonic)
    }

    fn read() -> Self {
        Self { monotonic: boot_clock::best_effort(), wall: host::unix_time() }
    }
}

/// The log's time at a moment of the monotonic clock.
#[derive(Clone, Copy, Debug)]
struct Anchor {
    log: Duration,
    at: Duration,
}

/// Another member's wall clock.
#[derive(Clone, Copy, Debug)]
struct Other {
    wall: Anchor,
    /// How far its estimate of the log time was ahead of its wall clock. A delay of the report does not change that.
    offset: Option<Millis>,
}

/// A run of leader reports that are behind the local estimate.
#[derive(Clone, Copy, Debug)]
struct Behind {
    since: Duration,
    best: Anchor,
}

/// This node's estimate of the log time.
pub(crate) struct LogClock(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The latest time that is in the log, or was given to a batch.
    floor: Duration,
    /// `None` until the log time is known.
    anchor: Option<Anchor>,
    /// Until this monotonic time, any member's report may move the anchor forward.
    learning_until: Duration,
    /// Set while the leader's reports are behind the anchor: since when, and the highest of them.
    behind: Option<Behind>,
    /// How long the leader's reports may be in transit.
    transit: Duration,
    /// The last reported wall clock of each other member.
    others: BTreeMap<NodeId, Other>,
    /// [`Now::boot_time`] when this member last compared its wall clock with the others'.
    compared: Option<Millis>,
    /// How far the log's time is meant to be ahead of the wall clocks.
    offset: Millis,
    /// How many other members' clocks must be known before the median is trusted.
    needed: usize,
    /// The last skew warned about, by member. The key `None` is the log time.
    warned: BTreeMap<Option<NodeId>, Millis>,
}

/// Clock skews, for operators.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Skews {
    /// How far each member's wall clock is ahead of the median.
    pub(crate) members: BTreeMap<NodeId, Millis>,
    /// How far the log time, less its offset, is ahead of the median, if known.
    pub(crate) log: Option<Millis>,
}

impl LogClock {
    /// Creates a clock that never reads less than `applied_ms`, the time of the last applied entry.
    pub(crate) fn new(applied_ms: u64) -> Arc<Self> {
        let floor = Duration::from_millis(applied_ms);
        Arc::new(Self(Mutex::new(State { floor, ..State::default() })))
    }

    /// Like `new`, for a cluster member, which does not trust its own wall clock alone.
    pub(crate) fn of_member(applied_ms: u64) -> Arc<Self> {
        let clock = Self::new(applied_ms);
        clock.require(1);
        clock
    }

    /// Sets the offset read from the storage.
    pub(crate) fn set_offset(&self, offset: Millis) {
        let (mut state, now) = (self.lock(), Now::read());
        if state.offset != offset {
            // Re-anchor to keep the slew accumulated so far.
            let log = state.reading(now);
            state.anchor = state.anchor.map(|_| Anchor { log, at: now.monotonic });
            state.offset = offset;
        }
    }

    /// The offset that the leader should propose, if the present one is wrong.
    pub(crate) fn better_offset(&self) -> Option<Millis> {
        self.lock().better_offset(Now::read())
    }

    /// Whether this member's wall clock has stepped since [`Self::compare`].
    pub(crate) fn has_stepped(&self) -> bool {
        self.lock().has_stepped(Now::read())
    }

    /// Runs `exchange`, which must pass the other members' current readings to [`Self::heard`].
    pub(crate) async fn compare(&self, exchange: impl Future<Output = ()>) {
        let before = Now::read();
        exchange.await;
        self.lock().compared = Some(before.boot_time());
    }

    /// Whether writes must wait, because the offset may be wrong. Only the leader can store another.
    pub(crate) fn holds_writes(&self, leads: bool) -> bool {
        let (state, now) = (self.lock(), Now::read());
        state.has_stepped(now) || (leads && state.better_offset(now).is_some())
    }

    /// This many other clocks make a majority with this node's.
    pub(crate) fn require(&self, others: usize) {
        self.lock().needed = others;
    }

    /// Whether this node should still ask the other members for the log's time.
    pub(crate) fn is_learning(&self) -> bool {
        self.lock().is_learning(Now::read())
    }

    /// Whether this node has the log's time, or enough wall clocks to estimate it.
    pub(crate) fn is_known(&self) -> bool {
        self.lock().is_known()
    }

    /// Whether this node may timestamp a batch. A sole voter needs no other clock.
    pub(crate) fn may_propose(&self) -> bool {
        let state = self.lock();
        state.anchor.is_some() || state.needed == 0
    }

    /// The timestamp of the next batch. Leader only.
    pub(crate) fn next_ms(&self) -> u64 {
        if has_bug(Bug::ExpiryByWallClock) {
            return host::unix_ms();
        }
        self.lock().next(Now::read())
    }

    /// This node's current estimate of the log time.
    pub(crate) fn now_ms(&self) -> u64 {
        millis(self.lock().reading(Now::read()))
    }

    /// Records the timestamp of an applied batch.
    pub(crate) fn applied(&self, applied_ms: u64) {
        self.lock().applied(Duration::from_millis(applied_ms), Now::read());
    }

    /// Records the other members' current clock readings. The leader's may lag by `transit`.
    pub(crate) fn heard(
        &self,
        me: NodeId,
        leader: Option<NodeId>,
        transit: Duration,
        clocks: &BTreeMap<NodeId, ClockReport>,
    ) {
        let now = Now::read();
        let mut state = self.lock();
        state.transit = transit;
        state.heard(me, leader, clocks, now);
        state.warn(me, now);
    }

    /// This node's current clock readings.
    pub(crate) fn report(&self) -> ClockReport {
        let (state, now) = (self.lock(), Now::read());
        ClockReport { wall: now.wall, log: state.anchor.map(|_| state.reading(now)) }
    }

    pub(crate) fn skews(&self, me: NodeId) -> Skews {
        self.lock().skews(me, Now::read())
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Anchor {
    fn aged(self, now: Now) -> Duration {
        self.log + now.monotonic.saturating_sub(self.at)
    }
}

impl State {
    /// The lower median of the known wall clocks.
    fn wall(&self, now: Now) -> Duration {
        let mut walls: SmallVec<Duration, 8> =
            self.others.values().map(|other| other.wall.aged(now)).collect();
        walls.push(now.wall);
        walls.sort_unstable();
        walls[(walls.len() - 1) / 2]
    }

    /// Whether the log's time is known, or enough wall clocks to choose it.
    fn is_known(&self) -> bool {
        self.anchor.is_some() || self.others.len() >= self.needed
    }

    fn is_learning(&self, now: Now) -> bool {
        self.anchor.is_none() || now.monotonic < self.learning_until
    }

    fn reading(&self, now: Now) -> Duration {
        let wall = self.wall(now);
        let reading = match self.anchor {
            // The clocks may have been corrected since the offset was chosen, and keys must not expire early.
            None if self.is_known() => shifted(wall, self.offset.min(0)),
            None => self.floor,
            Some(anchor) => {
                let by_pace = anchor.aged(now);
                let steering = now.monotonic.saturating_sub(anchor.at) / STEERING;
                shifted(wall, self.offset).clamp(by_pace - steering, by_pace + steering)
            }
        };
        reading.max(self.floor)
    }

    fn has_stepped(&self, now: Now) -> bool {
        self.compared.is_some_and(|before| now.boot_time().abs_diff(before) >= STEP.unsigned_abs() / 2)
    }

    /// The offset that each clock calls for, in ascending order.
    ///
    /// A delayed report overstates it, and a member whose log time lags understates it. Of the values in between, the one
    /// nearest to the present offset counts, so that a slow link is not taken for a step.
    fn offsets(&self, now: Now) -> SmallVec<Millis, 8> {
        let log = self.reading(now);
        let own = ahead(log, now.wall);
        let nearest = |other: &Other| {
            let most = ahead(log, other.wall.aged(now));
            let least = other.offset.unwrap_or(own.max(most.saturating_sub(MAX_TRANSIT)));
            self.offset.max(least).min(most)
        };
        let mut offsets: SmallVec<_, _> = self.others.values().map(nearest).chain([own]).collect();
        offsets.sort_unstable();
        offsets
    }

    fn better_offset(&self, now: Now) -> Option<Millis> {
        let offsets = self.offsets(now);
        // That of the lower median of the wall clocks.
        let found = offsets[offsets.len() / 2];
        let step = found.abs_diff(self.offset);
        let is_majority =
            offsets.iter().filter(|offset| offset.abs_diff(found) < step / 2).count() > self.needed;
        (is_majority && step >= STEP.unsigned_abs()).then_some(if found.abs() < STEP / 4 { 0 } else { found })
    }

    fn next(&mut self, now: Now) -> u64 {
        let log = self.reading(now);
        self.floor = log;
        self.anchor = Some(Anchor { log, at: now.monotonic });
        self.learning_until = Duration::ZERO;
        millis(log)
    }

    fn applied(&mut self, log: Duration, now: Now) {
        // Entries carry whole milliseconds.
        if log > self.floor {
            self.floor = log;
        }
        if let Some(anchor) = &mut self.anchor
            && log > anchor.aged(now)
        {
            *anchor = Anchor { log, at: now.monotonic };
        }
    }

    fn heard(
        &mut self,
        me: NodeId,
        leader: Option<NodeId>,
        clocks: &BTreeMap<NodeId, ClockReport>,
        now: Now,
    ) {
        let others = clocks.iter().filter(|(id, _)| **id != me);
        let other = |said: &ClockReport| Other {
            wall: Anchor { log: said.wall, at: now.monotonic },
            offset: said.log.map(|log| ahead(log, said.wall)),
        };
        let others: BTreeMap<_, _> = others.map(|(id, said)| (*id, other(said))).collect();
        // Until there is an anchor, keep the last majority of clocks, since there is no other reference.
        if self.anchor.is_some() || others.len() >= self.needed.min(self.others.len()) {
            self.others = others;
        }
        if let Some(log) = leader.filter(|id| *id != me).and_then(|id| clocks.get(&id)?.log) {
            self.follow(Anchor { log: log.max(self.floor), at: now.monotonic }, now);
            self.learning_until = Duration::ZERO;
        } else if self.is_learning(now) {
            let known = clocks.iter().filter(|(id, _)| **id != me).filter_map(|(_, said)| said.log);
            if let Some(latest) = known.max() {
                self.learn(latest.max(self.floor), now);
            }
            if leader == Some(me) && self.is_known() {
                self.next(now);
            }
        }
    }

    /// Takes a time that another follower knows, unless this node knows a later one.
    fn learn(&mut self, log: Duration, now: Now) {
        if self.anchor.is_none() {
            self.learning_until = now.monotonic + LEARNING;
        }
        if self.anchor.is_none_or(|anchor| log >= anchor.aged(now)) {
            self.anchor = Some(Anchor { log, at: now.monotonic });
        }
    }

    /// Updates the anchor from the leader's reported log time.
    fn follow(&mut self, said: Anchor, now: Now) {
        if self.anchor.is_none_or(|anchor| said.log >= anchor.aged(now)) {
            (self.anchor, self.behind) = (Some(said), None);
            return;
        }
        let said = Anchor { log: said.log + self.transit, ..said };
        if self.anchor.is_some_and(|anchor| said.log >= anchor.aged(now)) {
            self.behind = None;
            return;
        }
        let behind = self.behind.get_or_insert(Behind { since: now.monotonic, best: said });
        if said.log >= behind.best.aged(now) {
            behind.best = said;
        }
        if now.monotonic.saturating_sub(behind.since) >= PERSISTENCE {
            (self.anchor, self.behind) = (Some(behind.best), None);
        }
    }

    fn skews(&self, me: NodeId, now: Now) -> Skews {
        let wall = self.wall(now);
        let mut members: BTreeMap<NodeId, Millis> =
            self.others.iter().map(|(id, other)| (*id, ahead(other.wall.aged(now), wall))).collect();
        members.insert(me, ahead(now.wall, wall));
        Skews { members, log: self.anchor.map(|_| ahead(self.reading(now), shifted(wall, self.offset))) }
    }

    /// Logs skews that have appeared, grown or cleared.
    fn warn(&mut self, me: NodeId, now: Now) {
        let Skews { members, log } = self.skews(me, now);
        let mut skews: BTreeMap<Option<NodeId>, Millis> =
            members.into_iter().map(|(id, skew)| (Some(id), skew)).collect();
        skews.insert(None, log.unwrap_or_default());
        self.warned.retain(|whose, _| skews.contains_key(whose));
        for (whose, ahead_ms) in skews {
            let said = self.warned.get(&whose).copied();
            // Warn again only when the skew has doubled.
            let is_news = ahead_ms.abs() >= SKEW && said.is_none_or(|said| ahead_ms.abs() > 2 * said.abs());
            let is_over = said.is_some() && ahead_ms.abs() < SKEW / 2;
            match (whose, is_news, is_over) {
                (Some(member), true, _) => {
                    tracing::warn!(member, ahead_ms, "a member's wall clock differs from the others'");
                }
                (None, true, _) => tracing::warn!(
                    ahead_ms,
                    "the log time differs from the wall clocks: EXPIREAT and PEXPIREAT are off by the same \
                     amount"
                ),
                (Some(member), _, true) => {
                    tracing::info!(member, ahead_ms, "a member's wall clock agrees with the others' again");
                }
                (None, _, true) => {
                    tracing::info!(ahead_ms, "the log time agrees with the wall clocks again")
                }
                _ => {}
            }
            if is_news {
                self.warned.insert(whose, ahead_ms);
            } else if is_over {
                self.warned.remove(&whose);
            }
        }
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

fn shifted(time: Duration, by: Millis) -> Duration {
    let shift = Duration::from_millis(by.unsigned_abs());
    if by < 0 { time.saturating_sub(shift) } else { time.saturating_add(shift) }
}

fn ahead(of: Duration, than: Duration) -> Millis {
    let millis = |time: Duration| i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
    millis(of).saturating_sub(millis(than))
}

#[cfg(test)]
mod tests;
