//! Groups of commands that wait to be proposed, bounded by bytes.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};

use adapter::CommandBuffer;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use super::group::{Group, Reserved, Totals};

/// The number and size of the groups that are queued or in flight.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pending {
    pub(crate) groups: usize,
    pub(crate) commands: usize,
    pub(crate) bytes: usize,
}

#[derive(Default)]
pub(super) struct Queue {
    waiting: Mutex<Waiting>,
    /// Notified when the queue has grown or the minimum batch size may have fallen.
    changed: Notify,
    in_flight: Arc<Totals>,
}

/// The queued groups, including cancelled ones.
#[derive(Default)]
struct Waiting {
    groups: VecDeque<Group>,
    /// The total size of the groups.
    bytes: usize,
    /// The size that the dispatch loop is waiting for.
    wanted: usize,
}

impl Waiting {
    fn insert(&mut self, index: usize, group: Group) {
        self.bytes += group.size();
        self.groups.insert(index, group);
    }

    fn pop_front(&mut self) -> Option<Group> {
        let group = self.groups.pop_front()?;
        self.bytes -= group.size();
        Some(group)
    }

    /// Whether the queue is non-empty and has reached the wanted size.
    fn is_enough(&self) -> bool {
        !self.groups.is_empty() && self.bytes >= self.wanted
    }
}

impl Queue {
    /// Adds a group without waking the dispatch loop; [`Queue::wake_dispatcher`] does that. A deferred group goes behind
    /// only those that were deferred before it.
    pub(super) fn push(&self, group: Group) {
        let mut waiting = self.lock();
        let ahead = if group.commands.keeps_place() {
            waiting.groups.iter().take_while(|ahead| ahead.commands.keeps_place()).count()
        } else {
            waiting.groups.len()
        };
        waiting.insert(ahead, group);
    }

    /// Requeues groups at the front for a retry.
    pub(super) fn put_back(&self, groups: Vec<Group>) {
        let mut waiting = self.lock();
        for group in groups.into_iter().rev() {
            waiting.insert(0, group);
        }
        drop(waiting);
        self.changed.notify_one();
    }

    /// Takes groups from the front up to the limits, and at least one regardless of its size. A deferred group is
    /// taken only as the first. Abandoned groups are dropped, because they must not take effect later.
    pub(super) fn take(&self, max_bytes: usize, max_commands: usize) -> Vec<Group> {
        let now = Instant::now();
        let mut waiting = self.lock();
        let (mut bytes, mut commands, mut taken) = (0, 0, Vec::new());
        while let Some(group) = waiting.groups.front() {
            bytes += group.size();
            commands += group.commands.count() as usize;
            if !taken.is_empty()
                && (bytes > max_bytes || commands > max_commands || group.commands.keeps_place())
            {
                break;
            }
            let Some(group) = waiting.pop_front() else { break };
            if group.is_wanted(now) && group.state.take() {
                taken.push(group);
            } else {
                bytes -= group.size();
                commands -= group.commands.count() as usize;
                group.drop_unwanted();
            }
        }
        taken
    }

    /// Takes the groups that may not be forwarded, and drops abandoned ones.
    pub(super) fn take_stranded(&self) -> Vec<Group> {
        let now = Instant::now();
        let mut waiting = self.lock();
        let (mut stranded, mut rest) = (Vec::new(), Waiting::default());
        while let Some(group) = waiting.pop_front() {
            let Some(group) = group.unless_applied() else { continue };
            if !group.is_wanted(now) || group.state.is_cancelled() {
                group.drop_unwanted();
            } else if group.may_forward() {
                rest.insert(rest.groups.len(), group);
            } else if group.state.take() {
                stranded.push(group);
            }
        }
        *waiting = rest;
        stranded
    }

    /// Waits until the queue is non-empty.
    pub(super) async fn not_empty(&self) {
        self.has(|| 0, || None).await;
    }

    /// Waits until the queue is non-empty and holds at least `bytes()`. That minimum is re-evaluated after
    /// [`Queue::wake_dispatcher`] and at the time that `until` returns.
    pub(super) async fn has(&self, bytes: impl Fn() -> usize, until: impl Fn() -> Option<Instant>) {
        loop {
            let wanted = {
                let mut waiting = self.lock();
                waiting.wanted = bytes();
                if waiting.is_enough() {
                    return;
                }
                waiting.wanted
            };
            match until() {
                // Re-evaluate after either the timeout or a notification.
                Some(until) => drop(timeout_at(until, self.changed.notified()).await),
                // The minimum has expired since `bytes` was called, and no notification will follow.
                None if bytes() < wanted => {}
                None => self.changed.notified().await,
            }
        }
    }

    /// Whether the queue is non-empty and has the size that the waiter in [`Queue::has`] wants.
    pub(super) fn is_enough(&self) -> bool {
        self.lock().is_enough()
    }

    /// Whether the queue is non-empty and holds at least `bytes`.
    pub(super) fn has_now(&self, bytes: usize) -> bool {
        let waiting = self.lock();
        !waiting.groups.is_empty() && waiting.bytes >= bytes
    }

    /// Makes the waiter in [`Queue::has`] re-evaluate its minimum. If the queue is empty, the next group triggers that.
    pub(super) fn wake_dispatcher(&self) {
        let mut waiting = self.lock();
        waiting.wanted = 0;
        if !waiting.groups.is_empty() {
            drop(waiting);
            self.changed.notify_one();
        }
    }

    /// Bytes of the groups that are queued or in flight.
    pub(super) fn bytes_in_flight(&self) -> usize {
        self.in_flight.bytes.load(Ordering::Acquire)
    }

    pub(super) fn pending(&self) -> Pending {
        // Each pending group holds one reference to the totals.
        let groups = Arc::strong_count(&self.in_flight) - 1;
        Pending {
            groups,
            commands: self.in_flight.commands.load(Ordering::Relaxed),
            bytes: self.bytes_in_flight(),
        }
    }

    /// Reserves a group's bytes within the limit `most`. A group above the limit is admitted if no other is pending.
    pub(super) fn reserve(&self, group: &CommandBuffer, most: usize) -> Option<Reserved> {
        let (bytes, commands) = (group.bytes().len(), group.count() as usize);
        let fits = |used: usize| (used == 0 || used + bytes <= most).then_some(used + bytes);
        self.in_flight.bytes.try_update(Ordering::AcqRel, Ordering::Acquire, fits).ok()?;
        self.in_flight.commands.fetch_add(commands, Ordering::Relaxed);
        Some(Reserved { bytes, commands, totals: Arc::clone(&self.in_flight) })
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    #[test]
    fn a_minimum_size_that_expires_before_its_timer_is_set_holds_up_nothing() {
        let (queue, minimum) = (Queue::default(), Cell::new(1000));
        let waiting = pin!(queue.has(|| minimum.take(), || None));
        assert!(waiting.poll(&mut Context::from_waker(Waker::noop())).is_pending());
        assert_eq!(queue.lock().wanted, 0);
    }

    #[test]
    fn a_group_is_pending_from_its_admission_to_its_end() {
        let (queue, mut group) = (Queue::default(), CommandBuffer::default());
        (0..3).for_each(|_| group.push(&[b"INCR", b"k"]));
        let (size, totals) =
            (group.bytes().len(), |Pending { groups, commands, bytes }| [groups, commands, bytes]);
        let [first, _second, rejected] = [(); 3].map(|()| queue.reserve(&group, 2 * size));
        assert!(rejected.is_none());
        assert_eq!(totals(queue.pending()), [2, 6, 2 * size]);
        drop(first);
        assert_eq!(totals(queue.pending()), [1, 3, size]);
    }
}
