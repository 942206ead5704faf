//! Many commands, one entry.
//!
//! Groups of commands, one from each connection that has something to write, queue here. While as many entries as
//! allowed are under way, the next fills; and many writers wait for each other a little ([`under_way`]), as an entry of
//! one costs every node the same as one of many. A lone group leaves at once. On a follower the queue leaves as requests
//! to the leader, in the same way.
//!
//! **Who hands over.** Whoever queues a group and finds that it can leave has it leave, and all others that wait with
//! it, in its own task. What cannot leave yet is left to the loop of [`Proposer::run`].
//!
//! **Outcomes.** An attempt is applied, rejected, or has an unknown outcome. A rejected group is retried until its
//! deadline. So is one with an unknown outcome, if it has a ticket ([`crate::dedup`]). At the deadline a group is
//! reported as rejected only if every attempt was, and it is never proposed afterwards.
//!
//! **Another leader.** Nothing here waits for a leader that this node does not look to any more. The loop that hands
//! groups over leaves any wait as soon as the route may have changed ([`Proposer::route_changed`]), and
//! [`Consensus::forward`] ends when its leader is lost.
//!
//! **Order.** A connection has one group under way at a time, so groups need no order among each other.

mod group;
pub(crate) mod limits;
mod outcome;
mod queue;
mod under_way;
mod waiting;

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use adapter::CommandBuffer;
use tokio::sync::{Notify, OwnedRwLockWriteGuard, OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use self::limits::Limits;
use crate::apply::applying::Applying;
use crate::apply::committed::{Committed, LateReplies};
use crate::dedup::{Outstanding, Ticket};
use crate::election::majority::next_check;
use crate::error::ProposeError;
use crate::task::finishing::Finishing;
use crate::types::NodeId;
use group::{Group, Source};
pub(crate) use outcome::Outcome;
pub(crate) use queue::Pending;
use queue::Queue;
use under_way::UnderWay;
pub(crate) use waiting::Waiting;

/// Requests with forwarded groups that are under way at once.
const MAX_FORWARDS: usize = 4;
/// The wait before groups that were not done are proposed again; an election takes some of these.
const RETRY_PAUSE: Duration = Duration::from_millis(15);
/// A request without an answer for so long leaves its place among [`MAX_FORWARDS`] to the next one: it may have been
/// lost on its way to a leader that is well.
const SLOT_PATIENCE: Duration = Duration::from_secs(1);

/// A group of more bytes than this travels in pieces, beside all others.
pub(crate) const LARGE: usize = 2 << 20;
/// What a group may take longer for its size: the bytes that are written to every disk in a second at least, and the
/// time for each argument.
const BYTES_PER_SECOND: u64 = 4 << 20;
const FOR_AN_ARGUMENT: Duration = Duration::from_micros(50);

/// How much longer commands may take than others, for their size.
pub(crate) fn allowance(commands: &CommandBuffer) -> Duration {
    let arguments = FOR_AN_ARGUMENT.saturating_mul(u32::try_from(commands.args()).unwrap_or(u32::MAX));
    Duration::from_millis(commands.bytes().len() as u64 * 1000 / BYTES_PER_SECOND) + arguments
}

/// Where a batch goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    /// This node leads.
    Here,
    /// That node leads.
    To(NodeId),
    /// No leader is known.
    Nowhere,
}

/// What the proposer proposes to.
pub(crate) trait Consensus: Send + Sync + 'static {
    fn route(&self) -> Route;
    /// Issues tickets, where outcomes can be unknown.
    fn outstanding(&self) -> Option<&Arc<Outstanding>> {
        None
    }
    /// Whether requests end before their deadline, because this node has no majority.
    fn fails_fast(&self) -> bool {
        false
    }
    /// Whether commands take so long that they are proposed as an upload.
    fn is_long(&self, _commands: &CommandBuffer) -> bool {
        false
    }
    /// Whether the storage is busy with what takes long.
    fn busy(&self) -> Arc<Applying>;
    /// Returns when every piece of what is too large for one entry is answered. None is proposed until the answer is
    /// dropped.
    fn hold_uploads(&self) -> impl Future<Output = Option<OwnedRwLockWriteGuard<()>>> + Send;
    /// Has the groups applied next to each other as one entry. Bounded in time.
    fn submit(
        &self,
        groups: &[CommandBuffer],
        tickets: &[Option<Ticket>],
    ) -> impl Future<Output = Outcome> + Send;
    /// Has the leader propose each group before the deadline at the same place in `deadlines`; one outcome for each.
    /// Ends early when this node does not look to that leader any more.
    fn forward(
        &self,
        leader: NodeId,
        groups: &[CommandBuffer],
        tickets: &[Option<Ticket>],
        deadlines: &[Instant],
    ) -> impl Future<Output = Vec<Outcome>> + Send;
}

/// See the module. Shared by everybody who writes.
pub(crate) struct Proposer<C> {
    consensus: C,
    limits: Box<dyn Fn() -> Limits + Send + Sync>,
    queue: Queue,
    entries: Arc<Semaphore>,
    forwards: Arc<Semaphore>,
    entries_under_way: UnderWay,
    forwards_under_way: UnderWay,
    /// A retry or a change of route is due.
    changed: Notify,
    closed: AtomicBool,
}

/// While this is kept, nothing is proposed here.
pub(crate) struct Quiet {
    _entries: Option<OwnedSemaphorePermit>,
    _uploads: Option<OwnedRwLockWriteGuard<()>>,
}

impl<C: Consensus> Proposer<C> {
    /// The bounds are asked for each time, but for that of entries under way.
    pub(crate) fn new(consensus: C, limits: impl Fn() -> Limits + Send + Sync + 'static) -> Arc<Self> {
        let entries = Arc::new(Semaphore::new(limits().max_inflight_entries.max(1)));
        Arc::new(Self {
            consensus,
            limits: Box::new(limits),
            queue: Queue::default(),
            entries,
            forwards: Arc::new(Semaphore::new(MAX_FORWARDS)),
            entries_under_way: UnderWay::default(),
            forwards_under_way: UnderWay::default(),
            changed: Notify::new(),
            closed: AtomicBool::new(false),
        })
    }

    /// Proposes `commands`, here or through the leader.
    pub(crate) async fn propose(
        self: &Arc<Self>,
        commands: CommandBuffer,
    ) -> Result<Committed, ProposeError> {
        self.propose_tracked(commands, None).await
    }

    /// The same. If the outcome is unknown and this node applies the commands later, `late` receives their replies.
    pub(crate) async fn propose_tracked(
        self: &Arc<Self>,
        commands: CommandBuffer,
        late: Option<LateReplies>,
    ) -> Result<Committed, ProposeError> {
        let source = Source::Local { claim: None, is_retry: false, late };
        let answer = match self.queue(commands, (self.limits)().request_timeout, source) {
            Ok(waiting) => {
                self.leave(next_check(waiting.deadline)).await;
                waiting.answer_unless(|| self.consensus.fails_fast()).await
            }
            Err(error) => Err(error),
        };
        if answer.is_err() {
            metrics::counter!("raft_proxy_proposals_failed_total").increment(1);
        }
        answer
    }

    /// What is proposed and not yet answered.
    pub(crate) fn pending(&self) -> Pending {
        self.queue.pending()
    }

    /// Has what was queued leave, if it can, and waits for its answer, though not for longer than until `deadline`. Else
    /// whoever runs the queue is told, if there is enough for it.
    pub(crate) async fn leave(self: &Arc<Self>, deadline: Instant) {
        if !self.queue.is_enough() {
            return;
        }
        let leaving = self.next_at_once();
        // There may have been more than leaves at once.
        self.queue.look_again();
        if let Some(leaving) = leaving {
            // What is not answered by then goes on by itself.
            let _ = timeout_at(deadline, leaving).await;
        }
    }

    /// Queues what another node has forwarded: it is proposed here or not at all. Nothing leaves before
    /// [`Self::leave`].
    pub(crate) fn queue_here(
        &self,
        commands: CommandBuffer,
        ticket: Option<Ticket>,
        budget: Duration,
    ) -> Result<Waiting, ProposeError> {
        if self.consensus.route() != Route::Here {
            return Err(ProposeError::NoLeader);
        }
        self.queue(commands, budget.min((self.limits)().request_timeout), Source::Forwarded(ticket))
    }

    fn queue(
        &self,
        commands: CommandBuffer,
        budget: Duration,
        source: Source,
    ) -> Result<Waiting, ProposeError> {
        let deadline = Instant::now() + budget + allowance(&commands);
        let (sender, answer) = oneshot::channel();
        if commands.is_empty() {
            // The receiver is right here.
            let _ = sender.send(Ok(Committed::default()));
            return Ok(Waiting { answer, state: None, deadline, busy: self.consensus.busy() });
        }
        if self.closed.load(Ordering::Acquire) {
            return Err(ProposeError::ShuttingDown);
        }
        let most = (self.limits)().max_inflight_bytes;
        let _reserved = self.queue.reserve(commands.bytes().len(), most).ok_or(ProposeError::Busy)?;
        let state = Arc::default();
        self.queue.push(Group {
            is_long: commands.bytes().len() <= LARGE && self.consensus.is_long(&commands),
            commands,
            deadline,
            source,
            state: Arc::clone(&state),
            reply: sender,
            _reserved,
        });
        Ok(Waiting { answer, state: Some(state), deadline, busy: self.consensus.busy() })
    }

    /// What can leave now, on its way to its answer.
    fn next_at_once(self: &Arc<Self>) -> Option<Finishing> {
        let slot = Arc::clone(&self.entries).try_acquire_owned().ok()?;
        if !self.queue.has_now(self.enough()) {
            return None;
        }
        match self.consensus.route() {
            Route::Here => self.next_entry(Some(slot)).map(Finishing::new),
            Route::To(leader) => {
                let slot = Arc::clone(&self.forwards).try_acquire_owned().ok()?;
                self.next_forward(leader, Some(slot)).map(Finishing::new)
            }
            Route::Nowhere => None,
        }
    }

    /// What the next that leaves depends on.
    fn under_way(&self) -> &UnderWay {
        match self.consensus.route() {
            Route::To(_) => &self.forwards_under_way,
            Route::Here | Route::Nowhere => &self.entries_under_way,
        }
    }

    /// Bytes that the next has at least.
    fn enough(&self) -> usize {
        self.under_way().enough(self.queue.pending(), Instant::now()).min((self.limits)().max_batch_bytes)
    }

    /// Returns when there is enough for the next.
    async fn has_enough(&self) {
        self.queue.has(|| self.enough(), || self.under_way().until(Instant::now())).await;
    }

    /// Refuses everything new from now on.
    pub(crate) fn close(&self) {
        self.closed.store(true, Ordering::Release);
    }

    /// Waits until everything proposed is answered, or until `deadline`.
    pub(crate) async fn drain(&self, deadline: Instant) {
        while self.queue.bytes_in_flight() > 0 && Instant::now() < deadline {
            sleep(Duration::from_millis(5)).await;
        }
    }

    /// Returns when every entry that was proposed here is answered. None is proposed until the answer is dropped.
    pub(crate) async fn quiesce(&self) -> Quiet {
        let all = u32::try_from((self.limits)().max_inflight_entries.max(1)).unwrap_or(u32::MAX);
        let entries = Arc::clone(&self.entries).acquire_many_owned(all).await.ok();
        Quiet { _entries: entries, _uploads: self.consensus.hold_uploads().await }
    }

    /// Whether nothing waits or is under way.
    #[cfg(test)]
    fn is_idle(&self) -> bool {
        self.queue.bytes_in_flight() == 0
    }

    /// Tells that the leader may be another one now.
    pub(crate) fn route_changed(&self) {
        self.changed.notify_one();
    }

    /// Moves groups from the queue to where they go. For ever.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            self.queue.not_empty().await;
            match self.consensus.route() {
                Route::Here => self.propose_here().await,
                Route::To(leader) => self.pass_on(leader).await,
                Route::Nowhere => {
                    stranded_groups(self.queue.take_stranded());
                    tokio::select! {
                        () = self.changed.notified() => {}
                        () = sleep(RETRY_PAUSE) => {}
                    }
                }
            }
        }
    }

    /// Proposes the next entry; nothing if this node turns out not to lead.
    async fn propose_here(self: &Arc<Self>) {
        // No slot is kept while there is not enough: somebody else may take what waits.
        let ready = async {
            self.has_enough().await;
            free_slot(&self.entries).await
        };
        let Some(slot) = self.unless_changed(ready).await else { return };
        // It may have taken a transfer of leadership until there was one.
        if !self.queue.has_now(self.enough()) || self.consensus.route() != Route::Here {
            return;
        }
        if let Some(entry) = self.next_entry(slot) {
            tokio::spawn(entry);
        }
    }

    /// The next entry, on its way to its answer; none if nothing waits.
    fn next_entry(
        self: &Arc<Self>,
        slot: Option<OwnedSemaphorePermit>,
    ) -> Option<impl Future<Output = ()> + Send + use<C>> {
        let groups = self.take();
        if groups.is_empty() {
            return None;
        }
        let bytes = bytes_of(&groups);
        // Others neither wait for a large one nor until they are as large.
        let slot = slot.filter(|_| bytes <= LARGE);
        self.entries_under_way.begin(bytes, Instant::now());
        Some(Arc::clone(self).submit(groups, slot))
    }

    /// Sends what waits to the leader, unless it is another one by then.
    async fn pass_on(self: &Arc<Self>, leader: NodeId) {
        let ready = async {
            self.has_enough().await;
            free_slot(&self.forwards).await
        };
        let Some(slot) = self.unless_changed(ready).await else { return };
        if !self.queue.has_now(self.enough()) || self.consensus.route() != Route::To(leader) {
            return;
        }
        if let Some(request) = self.next_forward(leader, slot) {
            tokio::spawn(request);
        }
    }

    /// The next request to the leader, on its way to its answer; none if nothing waits that may be forwarded.
    fn next_forward(
        self: &Arc<Self>,
        leader: NodeId,
        slot: Option<OwnedSemaphorePermit>,
    ) -> Option<impl Future<Output = ()> + Send + use<C>> {
        let (groups, stranded) = self.take().into_iter().partition(Group::may_forward);
        stranded_groups(stranded);
        if Vec::is_empty(&groups) {
            return None;
        }
        self.forwards_under_way.begin(bytes_of(&groups), Instant::now());
        Some(Arc::clone(self).forward(leader, groups, slot))
    }

    /// Waits, but no longer than until the leader may be another one.
    async fn unless_changed<T>(&self, what: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            done = what => Some(done),
            () = self.changed.notified() => None,
        }
    }

    fn take(&self) -> Vec<Group> {
        let limits = (self.limits)();
        self.queue.take(limits.max_batch_bytes.min(LARGE), limits.max_batch_commands)
    }

    /// Takes the commands and tickets of groups for one attempt.
    fn attempt(&self, groups: &mut [Group]) -> (Vec<CommandBuffer>, Vec<Option<Ticket>>) {
        let outstanding = self.consensus.outstanding();
        groups
            .iter_mut()
            .map(|group| (std::mem::take(&mut group.commands), group.ticket(outstanding)))
            .unzip()
    }

    async fn submit(self: Arc<Self>, mut groups: Vec<Group>, slot: Option<OwnedSemaphorePermit>) {
        let bytes = bytes_of(&groups);
        let (commands, tickets) = self.attempt(&mut groups);
        let outcome = self.consensus.submit(&commands, &tickets).await;
        self.entries_under_way.end(bytes, self.queue.pending(), Instant::now());
        drop(slot);
        self.queue.look_again();
        let outcomes = outcome.fan_out(&commands, &tickets);
        self.settle(groups, commands, outcomes);
    }

    async fn forward(
        self: Arc<Self>,
        leader: NodeId,
        mut groups: Vec<Group>,
        slot: Option<OwnedSemaphorePermit>,
    ) {
        let bytes = bytes_of(&groups);
        let (commands, tickets) = self.attempt(&mut groups);
        let deadlines: Vec<Instant> = groups.iter().map(|group| group.deadline).collect();
        let outcomes = {
            let mut forwarded = pin!(self.consensus.forward(leader, &commands, &tickets, &deadlines));
            let in_time = timeout(SLOT_PATIENCE, &mut forwarded).await;
            self.forwards_under_way.end(bytes, self.queue.pending(), Instant::now());
            drop(slot);
            self.queue.look_again();
            match in_time {
                Ok(outcomes) => outcomes,
                Err(_) => forwarded.await,
            }
        };
        self.settle(groups, commands, outcomes);
    }

    /// Answers the groups, or queues them again after a pause.
    fn settle(self: &Arc<Self>, groups: Vec<Group>, commands: Vec<CommandBuffer>, outcomes: Vec<Outcome>) {
        let outcomes = outcomes.into_iter().chain(std::iter::repeat(Outcome::Unknown));
        let settle =
            |((group, commands), outcome): ((Group, _), _)| Group { commands, ..group }.settle(outcome);
        let again: Vec<Group> = groups.into_iter().zip(commands).zip(outcomes).filter_map(settle).collect();
        if !again.is_empty() {
            let proposer = Arc::clone(self);
            tokio::spawn(async move {
                sleep(RETRY_PAUSE).await;
                proposer.queue.put_back(again.into_iter().filter_map(Group::unless_applied).collect());
            });
        }
    }
}

/// A semaphore is never closed here, so there always is a permit in the end.
async fn free_slot(slots: &Arc<Semaphore>) -> Option<OwnedSemaphorePermit> {
    Arc::clone(slots).acquire_owned().await.ok()
}

fn bytes_of(groups: &[Group]) -> usize {
    groups.iter().map(Group::size).sum()
}

/// Forwarded groups on a node that does not lead any more: not done, and one hop is enough.
fn stranded_groups(groups: Vec<Group>) {
    for group in groups {
        group.answer(Err(ProposeError::NoLeader));
    }
}

#[cfg(test)]
mod tests;
