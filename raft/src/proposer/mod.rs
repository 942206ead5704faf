//! Batches the commands of many connections into one log entry.
//!
//! Each writing connection queues one group of commands. While the maximum number of entries is in flight, the next
//! batch fills. Under concurrency a batch also lingers briefly ([`in_flight`]), because the overhead of an entry does
//! not depend on its number of commands. A lone group is dispatched immediately. A follower batches its requests to the
//! leader in the same way.
//!
//! **Dispatch.** If a batch is ready when a task queues a group, that task dispatches the whole batch itself. Otherwise
//! the loop in [`Proposer::run`] does so later.
//!
//! **Outcomes.** An attempt is applied, rejected, or has an unknown outcome. A rejected group is retried until its
//! deadline. So is one with an unknown outcome, if it has a ticket ([`crate::dedup`]). At the deadline a group is
//! reported as rejected only if every attempt was, and it is never proposed afterwards.
//!
//! **Leader changes.** Nothing here waits for a former leader. The dispatch loop wakes whenever the route may have
//! changed ([`Proposer::route_changed`]), and [`Consensus::forward`] returns when its leader is lost.
//!
//! **Order.** A connection has one group in flight at a time, so the order among groups matters only for fairness.

mod group;
mod in_flight;
pub(crate) mod limits;
mod outcome;
mod pacer;
mod queue;
pub(crate) mod throttle;
mod waiting;

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use adapter::CommandBuffer;
use group::{Group, Source};
use in_flight::{InFlight, PAUSED, PERMITS_PER_SLOT};
pub(crate) use outcome::Outcome;
pub(crate) use queue::Pending;
use queue::Queue;
use tokio::sync::{Notify, OwnedRwLockWriteGuard, OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, sleep, timeout, timeout_at};
pub(crate) use waiting::Waiting;

use self::limits::Limits;
use crate::apply::applying::Applying;
use crate::committed::{Committed, LateReplies};
use crate::dedup::{Outstanding, Ticket};
use crate::election::leadership::Route;
use crate::election::majority::next_check;
use crate::error::ProposeError;
use crate::task::finishing::SpawnOnDrop;
use crate::types::NodeId;

/// The maximum number of concurrent forwarding requests.
const MAX_FORWARDS: usize = 4;
/// The delay before a group is retried. An election spans several retries.
const RETRY_PAUSE: Duration = Duration::from_millis(15);
/// A forwarding request releases its slot among [`MAX_FORWARDS`] after this long without a reply, since it may have
/// been lost on the way to a healthy leader.
const SLOT_TIMEOUT: Duration = Duration::from_secs(1);

/// A group of more bytes is proposed in chunks, concurrently with other entries.
pub(crate) const LARGE: usize = 2 << 20;
/// The minimum write throughput assumed when extending a group's timeout for its size.
const BYTES_PER_SECOND: u64 = 4 << 20;
const TIME_PER_ARGUMENT: Duration = Duration::from_micros(50);

/// The extra timeout for commands, based on their bytes and number of arguments.
pub(crate) fn allowance(commands: &CommandBuffer) -> Duration {
    let arguments = TIME_PER_ARGUMENT.saturating_mul(u32::try_from(commands.args()).unwrap_or(u32::MAX));
    Duration::from_millis(commands.bytes().len() as u64 * 1000 / BYTES_PER_SECOND) + arguments
}

/// The backend that commits or forwards the proposer's batches.
pub(crate) trait Consensus: Send + Sync + 'static {
    fn route(&self) -> Route;
    /// Whether the queue must wait although there is a route, because a wall clock has stepped.
    fn holds_writes(&self, _leads: bool) -> bool {
        false
    }
    /// Issues tickets, where outcomes can be unknown.
    fn outstanding(&self) -> Option<&Arc<Outstanding>> {
        None
    }
    /// Whether requests fail before their deadline, because this node has no majority.
    fn fails_fast(&self) -> bool {
        false
    }
    /// Whether commands take so long that they are proposed as an upload.
    fn is_long(&self, _commands: &CommandBuffer) -> bool {
        false
    }
    /// Tracks whether the storage is applying a long-running command.
    fn busy(&self) -> Arc<Applying>;
    /// Waits for all in-flight upload chunks, and blocks new ones until the returned guard is dropped.
    fn hold_uploads(&self) -> impl Future<Output = Option<OwnedRwLockWriteGuard<()>>> + Send {
        std::future::ready(None)
    }
    /// Commits and applies the groups as one entry. Returns within a bounded time.
    fn submit(
        &self,
        groups: &[CommandBuffer],
        tickets: &[Option<Ticket>],
    ) -> impl Future<Output = Outcome> + Send;
    /// Forwards the groups to `leader`, each with its deadline in `deadlines`, and returns one outcome per group.
    /// Returns early if the leader changes or is lost.
    fn forward(
        &self,
        leader: NodeId,
        groups: &[CommandBuffer],
        tickets: &[Option<Ticket>],
        deadlines: &[Instant],
    ) -> impl Future<Output = Vec<Outcome>> + Send;
}

/// Queues, batches and retries writes. Shared by all connections.
pub(crate) struct Proposer<C> {
    consensus: C,
    limits: Box<dyn Fn() -> Limits + Send + Sync>,
    queue: Queue,
    entries: Arc<Semaphore>,
    forwards: Arc<Semaphore>,
    entries_in_flight: InFlight,
    forwards_in_flight: InFlight,
    /// A retry or a change of route is due.
    changed: Notify,
    closed: AtomicBool,
    pub(crate) throttle: Arc<throttle::Throttle>,
}

/// Blocks local proposals while it is held.
pub(crate) struct QuiesceGuard {
    _entries: Option<OwnedSemaphorePermit>,
    _uploads: Option<OwnedRwLockWriteGuard<()>>,
}

impl<C: Consensus> Proposer<C> {
    /// `limits` is called on each use, except that `max_inflight_entries` is fixed at creation.
    pub(crate) fn new(consensus: C, limits: impl Fn() -> Limits + Send + Sync + 'static) -> Arc<Self> {
        let entries = slots(limits().max_inflight_entries.max(1));
        Arc::new(Self {
            consensus,
            limits: Box::new(limits),
            queue: Queue::default(),
            entries,
            forwards: slots(MAX_FORWARDS),
            entries_in_flight: InFlight::default(),
            forwards_in_flight: InFlight::default(),
            changed: Notify::new(),
            closed: AtomicBool::new(false),
            throttle: Arc::default(),
        })
    }

    /// Proposes `commands`, here or through the leader.
    pub(crate) async fn propose(
        self: &Arc<Self>,
        commands: CommandBuffer,
    ) -> Result<Committed, ProposeError> {
        self.propose_tracked(commands, None).await
    }

    /// Like `propose`. If the outcome is unknown and this node applies the commands later, `late` receives their replies.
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

    /// Proposes `commands` past the queue, even while that is held. Makes one attempt, and only on the leader. Returns
    /// whether they were applied.
    pub(crate) async fn propose_ahead(&self, commands: CommandBuffer) -> bool {
        let _slot = free_slot(&self.entries, &self.entries_in_flight).await;
        !self.closed.load(Ordering::Acquire)
            && self.consensus.route() == Route::Here
            && matches!(self.consensus.submit(&[commands], &[None]).await, Outcome::Done(_))
    }

    /// Where the queue may be dispatched to now.
    fn route(&self) -> Route {
        let route = self.consensus.route();
        if self.consensus.holds_writes(route == Route::Here) { Route::Nowhere } else { route }
    }

    /// The groups that are queued or in flight.
    pub(crate) fn pending(&self) -> Pending {
        self.queue.pending()
    }

    /// Dispatches the next batch in the calling task if it is ready, and drives it until `deadline` at most. Otherwise
    /// wakes the dispatch loop, provided that enough is queued.
    pub(crate) async fn leave(self: &Arc<Self>, deadline: Instant) {
        if !self.queue.is_enough() {
            return;
        }
        let leaving = self.next_at_once();
        // The queue may hold more than one batch.
        self.queue.wake_dispatcher();
        if let Some(leaving) = leaving {
            // After the deadline, the batch continues in its own task.
            let _ = timeout_at(deadline, leaving).await;
        }
    }

    /// Queues a group that another node has forwarded; it is never forwarded again. Call [`Self::leave`] afterwards to
    /// dispatch it.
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
            // Cannot fail: the receiver is still in scope.
            let _ = sender.send(Ok(Committed::default()));
            return Ok(Waiting { answer, state: None, deadline, busy: self.consensus.busy() });
        }
        if self.closed.load(Ordering::Acquire) {
            return Err(ProposeError::ShuttingDown);
        }
        let most = (self.limits)().max_inflight_bytes;
        let _reserved = self.queue.reserve(&commands, most).ok_or(ProposeError::Busy)?;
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

    /// Takes the next batch if it can be dispatched without waiting, and returns the future that completes it.
    fn next_at_once(self: &Arc<Self>) -> Option<SpawnOnDrop> {
        let slot = Arc::clone(&self.entries).try_acquire_many_owned(self.entries_in_flight.permits()).ok()?;
        if !self.queue.has_now(self.enough()) {
            return None;
        }
        match self.route() {
            Route::Here => self.next_entry(Some(slot)).map(SpawnOnDrop::new),
            Route::To(leader) => {
                let slot = Arc::clone(&self.forwards)
                    .try_acquire_many_owned(self.forwards_in_flight.permits())
                    .ok()?;
                self.next_forward(leader, Some(slot)).map(SpawnOnDrop::new)
            }
            Route::Nowhere => None,
        }
    }

    /// The in-flight tracker of the current route.
    fn in_flight(&self) -> &InFlight {
        match self.consensus.route() {
            Route::To(_) => &self.forwards_in_flight,
            Route::Here | Route::Nowhere => &self.entries_in_flight,
        }
    }

    /// The minimum size of the next batch in bytes.
    fn enough(&self) -> usize {
        match self.in_flight().enough(self.queue.pending(), Instant::now()) {
            PAUSED => PAUSED,
            bytes => bytes.min((self.limits)().max_batch_bytes),
        }
    }

    /// Waits until the queue holds the minimum batch size.
    async fn has_enough(&self) {
        self.queue.has(|| self.enough(), || self.in_flight().until(Instant::now())).await;
    }

    /// Rejects all new proposals.
    pub(crate) fn close(&self) {
        self.closed.store(true, Ordering::Release);
    }

    /// Waits until all proposals have completed, or until `deadline`.
    pub(crate) async fn drain(&self, deadline: Instant) {
        while self.queue.bytes_in_flight() > 0 && Instant::now() < deadline {
            sleep(Duration::from_millis(5)).await;
        }
    }

    /// Waits for all locally proposed entries, and blocks new ones until the returned guard is dropped.
    pub(crate) async fn quiesce(&self) -> QuiesceGuard {
        let all = u32::try_from((self.limits)().max_inflight_entries.max(1)).unwrap_or(u32::MAX);
        let entries = Arc::clone(&self.entries).acquire_many_owned(all * PERMITS_PER_SLOT).await.ok();
        QuiesceGuard { _entries: entries, _uploads: self.consensus.hold_uploads().await }
    }

    /// Whether no group is queued or in flight.
    #[cfg(test)]
    fn is_idle(&self) -> bool {
        self.queue.bytes_in_flight() == 0
    }

    /// Sets the network's round-trip times to a quorum and to the leader, where they call for pipelining.
    pub(crate) fn set_round_trips(&self, quorum: Option<Duration>, leader: Option<Duration>) {
        let concurrency = (self.limits)().max_inflight_entries;
        self.entries_in_flight.set_transit(quorum, concurrency);
        // The leader's round trip to a quorum is assumed to be like this node's.
        self.forwards_in_flight
            .set_transit(leader.into_iter().chain(quorum).reduce(|a, b| a + b), concurrency);
        self.queue.wake_dispatcher();
    }

    /// Signals that the leader may have changed.
    pub(crate) fn route_changed(&self) {
        self.changed.notify_one();
    }

    /// The dispatch loop, which proposes or forwards queued groups. Never returns.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            self.queue.not_empty().await;
            match self.route() {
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

    /// Proposes the next entry, unless this node has lost leadership meanwhile.
    async fn propose_here(self: &Arc<Self>) {
        // Hold no slot while the batch fills, so that a submitter can dispatch it.
        let ready = async {
            self.has_enough().await;
            free_slot(&self.entries, &self.entries_in_flight).await
        };
        let Some(slot) = self.unless_changed(ready).await else { return };
        // The wait for a slot may have spanned a leadership transfer.
        if !self.queue.has_now(self.enough()) || self.route() != Route::Here {
            return;
        }
        if let Some(entry) = self.next_entry(slot) {
            crate::spawn(entry);
        }
    }

    /// Takes the next batch and returns the future that proposes it; `None` if the queue is empty.
    fn next_entry(
        self: &Arc<Self>,
        slot: Option<OwnedSemaphorePermit>,
    ) -> Option<impl Future<Output = ()> + Send + use<C>> {
        let groups = self.take();
        if groups.is_empty() {
            return None;
        }
        let bytes = bytes_of(&groups);
        // A large group neither holds a slot nor raises the minimum batch size.
        let slot = slot.filter(|_| bytes <= LARGE);
        self.entries_in_flight.begin(bytes, Instant::now());
        Some(Arc::clone(self).submit(groups, slot))
    }

    /// Forwards the next batch to `leader`, unless the leader changes first.
    async fn pass_on(self: &Arc<Self>, leader: NodeId) {
        let ready = async {
            self.has_enough().await;
            free_slot(&self.forwards, &self.forwards_in_flight).await
        };
        let Some(slot) = self.unless_changed(ready).await else { return };
        if !self.queue.has_now(self.enough()) || self.route() != Route::To(leader) {
            return;
        }
        if let Some(request) = self.next_forward(leader, slot) {
            crate::spawn(request);
        }
    }

    /// Takes the next batch and returns the future that forwards it; `None` if no group may be forwarded.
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
        self.forwards_in_flight.begin(bytes_of(&groups), Instant::now());
        Some(Arc::clone(self).forward(leader, groups, slot))
    }

    /// Awaits `what`, or returns `None` once the leader may have changed.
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
        let (bytes, began) = (bytes_of(&groups), Instant::now());
        let (commands, tickets) = self.attempt(&mut groups);
        let outcome = self.consensus.submit(&commands, &tickets).await;
        self.entries_in_flight.record_latency(bytes, began.elapsed());
        if let Some(delay) = self.throttle.delay() {
            sleep(delay).await;
        }
        self.entries_in_flight.end(bytes, self.queue.pending(), Instant::now());
        drop(slot);
        self.queue.wake_dispatcher();
        let outcomes = outcome.fan_out(&commands, &tickets);
        self.settle(groups, commands, outcomes);
    }

    async fn forward(
        self: Arc<Self>,
        leader: NodeId,
        mut groups: Vec<Group>,
        slot: Option<OwnedSemaphorePermit>,
    ) {
        let (bytes, began) = (bytes_of(&groups), Instant::now());
        let (commands, tickets) = self.attempt(&mut groups);
        let deadlines: Vec<Instant> = groups.iter().map(|group| group.deadline).collect();
        let outcomes = {
            let mut forwarded = pin!(self.consensus.forward(leader, &commands, &tickets, &deadlines));
            let in_time = timeout(SLOT_TIMEOUT, &mut forwarded).await;
            self.forwards_in_flight.record_latency(bytes, began.elapsed());
            self.forwards_in_flight.end(bytes, self.queue.pending(), Instant::now());
            drop(slot);
            self.queue.wake_dispatcher();
            match in_time {
                Ok(outcomes) => outcomes,
                Err(_) => forwarded.await,
            }
        };
        self.settle(groups, commands, outcomes);
    }

    /// Completes each group, or requeues it after a delay.
    fn settle(self: &Arc<Self>, groups: Vec<Group>, commands: Vec<CommandBuffer>, outcomes: Vec<Outcome>) {
        let outcomes = outcomes.into_iter().chain(std::iter::repeat(Outcome::Unknown));
        let settle =
            |((group, commands), outcome): ((Group, _), _)| Group { commands, ..group }.settle(outcome);
        let again: Vec<Group> = groups.into_iter().zip(commands).zip(outcomes).filter_map(settle).collect();
        if !again.is_empty() {
            let proposer = Arc::clone(self);
            crate::spawn(async move {
                sleep(RETRY_PAUSE).await;
                proposer.queue.put_back(again.into_iter().filter_map(Group::unless_applied).collect());
            });
        }
    }
}

fn slots(count: usize) -> Arc<Semaphore> {
    Arc::new(Semaphore::new(count * PERMITS_PER_SLOT as usize))
}

/// Acquires a slot. The semaphores are never closed, so this always returns `Some`.
async fn free_slot(slots: &Arc<Semaphore>, in_flight: &InFlight) -> Option<OwnedSemaphorePermit> {
    Arc::clone(slots).acquire_many_owned(in_flight.permits()).await.ok()
}

fn bytes_of(groups: &[Group]) -> usize {
    groups.iter().map(Group::size).sum()
}

/// Rejects groups that were forwarded to this node, which is no longer the leader. They are limited to one hop.
fn stranded_groups(groups: Vec<Group>) {
    for group in groups {
        group.answer(Err(ProposeError::NoLeader));
    }
}

#[cfg(test)]
mod tests;
