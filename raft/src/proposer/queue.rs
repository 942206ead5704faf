//! Groups of commands that wait to be proposed, bounded by bytes.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use super::group::{Group, Reserved};

/// Groups that are not answered yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pending {
    pub(crate) groups: usize,
    pub(crate) bytes: usize,
}

#[derive(Default)]
pub(super) struct Queue {
    waiting: Mutex<Waiting>,
    /// There may be enough, or less is enough now.
    changed: Notify,
    in_flight: Arc<AtomicUsize>,
}

/// Groups that wait, the cancelled ones among them.
#[derive(Default)]
struct Waiting {
    groups: VecDeque<Group>,
    /// Of their commands.
    bytes: usize,
    /// Somebody waits for so many.
    wanted: usize,
}

impl Waiting {
    fn push_back(&mut self, group: Group) {
        self.bytes += group.size();
        self.groups.push_back(group);
    }

    fn push_front(&mut self, group: Group) {
        self.bytes += group.size();
        self.groups.push_front(group);
    }

    fn pop_front(&mut self) -> Option<Group> {
        let group = self.groups.pop_front()?;
        self.bytes -= group.size();
        Some(group)
    }

    /// Whether there is something, and so much of it as is wanted.
    fn is_enough(&self) -> bool {
        !self.groups.is_empty() && self.bytes >= self.wanted
    }
}

impl Queue {
    /// Adds a group. Nobody is told of it: that is for [`Queue::look_again`], once there is enough.
    pub(super) fn push(&self, group: Group) {
        self.lock().push_back(group);
    }

    /// Puts groups that are to be retried to the front again.
    pub(super) fn put_back(&self, groups: Vec<Group>) {
        let mut waiting = self.lock();
        for group in groups.into_iter().rev() {
            waiting.push_front(group);
        }
        drop(waiting);
        self.changed.notify_one();
    }

    /// Takes groups from the front until a bound is met; one at least, whatever its size. Those that
    /// nobody waits for any more are dropped: they must not take effect later.
    pub(super) fn take(&self, max_bytes: usize, max_commands: usize) -> Vec<Group> {
        let now = Instant::now();
        let mut waiting = self.lock();
        let (mut bytes, mut commands, mut taken) = (0, 0, Vec::new());
        while let Some(group) = waiting.groups.front() {
            bytes += group.size();
            commands += group.commands.count() as usize;
            if !taken.is_empty() && (bytes > max_bytes || commands > max_commands) {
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

    /// Takes the groups that may not be forwarded, and drops those that nobody waits for any more.
    pub(super) fn take_stranded(&self) -> Vec<Group> {
        let now = Instant::now();
        let mut waiting = self.lock();
        let (mut stranded, mut rest) = (Vec::new(), Waiting::default());
        while let Some(group) = waiting.pop_front() {
            let Some(group) = group.unless_applied() else { continue };
            if !group.is_wanted(now) || group.state.is_cancelled() {
                group.drop_unwanted();
            } else if group.may_forward() {
                rest.push_back(group);
            } else if group.state.take() {
                stranded.push(group);
            }
        }
        *waiting = rest;
        stranded
    }

    /// Returns when there is something to take.
    pub(super) async fn not_empty(&self) {
        self.has(|| 0, || None).await;
    }

    /// Returns when there is something to take, of so many bytes at least. How many may become less: see
    /// [`Queue::look_again`]; and `until` says when they do so by themselves.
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
                // Whether it is time or something has changed: it is looked at again.
                Some(until) => drop(timeout_at(until, self.changed.notified()).await),
                // The time has passed since `bytes` was asked, and no notification follows.
                None if bytes() < wanted => {}
                None => self.changed.notified().await,
            }
        }
    }

    /// Whether there is something, and so much of it as whoever waits in [`Queue::has`] wants.
    pub(super) fn is_enough(&self) -> bool {
        self.lock().is_enough()
    }

    /// Whether there is something to take, of so many bytes at least.
    pub(super) fn has_now(&self, bytes: usize) -> bool {
        let waiting = self.lock();
        !waiting.groups.is_empty() && waiting.bytes >= bytes
    }

    /// Has whoever waits in [`Queue::has`] ask again how many bytes are enough. If nothing waits, the next group does
    /// that.
    pub(super) fn look_again(&self) {
        let mut waiting = self.lock();
        waiting.wanted = 0;
        if !waiting.groups.is_empty() {
            drop(waiting);
            self.changed.notify_one();
        }
    }

    /// Bytes of groups that are not answered yet.
    pub(super) fn bytes_in_flight(&self) -> usize {
        self.in_flight.load(Ordering::Acquire)
    }

    /// What is not answered yet.
    pub(super) fn pending(&self) -> Pending {
        // Each group that is not answered holds one reference to the total.
        let groups = Arc::strong_count(&self.in_flight) - 1;
        Pending { groups, bytes: self.bytes_in_flight() }
    }

    /// A group that is larger than the bound passes when it is alone.
    pub(super) fn reserve(&self, bytes: usize, most: usize) -> Option<Reserved> {
        let fits = |used: usize| (used == 0 || used + bytes <= most).then_some(used + bytes);
        self.in_flight.fetch_update(Ordering::AcqRel, Ordering::Acquire, fits).ok()?;
        Some(Reserved { bytes, total: Arc::clone(&self.in_flight) })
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
}
