//! When a run misses, the data of the following commands is loaded too: those of the run, and those of the entries that
//! wait behind it. While runs keep finding cold data, the loads of an entry start as soon as it is announced, so they overlap
//! those of the run before it. A run that never misses does not look ahead.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Receiver;

use adapter_api::error::Outcome;
use adapter_api::{Batch, Run, blocking};
use parking_lot::Mutex;

use super::hints::Hints;
use super::readers::FOR_RUNS;
use super::{Load, MissHandler};
use crate::embedded::db::store::Store;
use crate::planner::Window;

/// The limit on the size of the waiting batches. It matters while nothing is applied.
const MAX_WAITING_BYTES: usize = 48 << 20;
/// The most batches whose loads start early. They share one window.
const MAX_STARTED: usize = 8;

/// Announced batches that are not applied yet.
#[derive(Default)]
pub(crate) struct Waiting {
    queue: Mutex<Queue>,
    /// Whether the latest run has needed data from the disk.
    is_cold: AtomicBool,
}

#[derive(Default)]
struct Queue {
    /// The log indexes of those whose loads have started. Each then tells whether it has read from a slow disk.
    started: VecDeque<(u64, Receiver<bool>)>,
    /// The later ones, with their log indexes.
    batches: VecDeque<(u64, Batch)>,
    bytes: usize,
    /// The index of the last batch that a lookahead has taken.
    taken: u64,
}

impl Queue {
    fn pop_up_to(&mut self, last: u64) -> Option<(u64, Batch)> {
        let popped = self.batches.pop_front_if(|(index, _)| *index <= last)?;
        self.bytes -= popped.1.raw().len();
        Some(popped)
    }
}

impl Drop for Queue {
    /// The loads keep the store open.
    fn drop(&mut self) {
        for (_, ended) in &self.started {
            let _ = ended.recv();
        }
    }
}

impl Waiting {
    pub(crate) fn push(&self, store: &Arc<Store>, index: u64, batch: &Batch) {
        let mut queue = self.queue.lock();
        if self.is_cold.load(Ordering::Relaxed)
            && queue.batches.is_empty()
            && queue.started.len() < MAX_STARTED
        {
            let (store, batch) = (Arc::clone(store), batch.clone());
            let ended = FOR_RUNS.spawn(move || {
                let mut hints = Hints::default();
                hints.add_batch(&store, &batch);
                let share = Window::hints(store.block_cache_bytes) / MAX_STARTED;
                hints.take(share).load_now(&store, &FOR_RUNS, Vec::new()) && store.disk.is_slow()
            });
            queue.started.push_back((index, ended));
        } else if queue.bytes + batch.raw().len() <= MAX_WAITING_BYTES {
            queue.bytes += batch.raw().len();
            queue.batches.push_back((index, batch.clone()));
        }
    }

    fn take(&self) -> Option<Batch> {
        let mut queue = self.queue.lock();
        let (index, batch) = queue.pop_up_to(u64::MAX)?;
        queue.taken = index;
        Some(batch)
    }

    /// Waits for the loads that have started up to an index. Returns whether there were any.
    fn finish_up_to(&self, last: u64) -> bool {
        let next = || self.queue.lock().started.pop_front_if(|(index, _)| *index <= last);
        std::iter::from_fn(next).filter(|(_, ended)| blocking(|| ended.recv()) == Ok(true)).count() > 0
    }
}

/// The miss handler of one run.
pub(crate) struct Lookahead<'a> {
    store: &'a Store,
    batches: &'a [Batch],
    /// The first of them whose hints have not been collected.
    next: Cell<usize>,
    /// The one that is being applied.
    current: Cell<usize>,
    /// Taken by its first use, so that misses without a hint do not drive the loads ever further ahead.
    waiting: Cell<Option<&'a Waiting>>,
    hints: RefCell<Hints>,
    is_cold: &'a AtomicBool,
}

impl<'a> Lookahead<'a> {
    /// Waits for the loads that have started for the run.
    pub(crate) fn new(store: &'a Store, run: &'a Run, waiting: &'a Waiting) -> Self {
        waiting.is_cold.store(waiting.finish_up_to(run.position.index), Ordering::Relaxed);
        let mut queue = waiting.queue.lock();
        while queue.pop_up_to(run.position.index).is_some() {}
        Self {
            store,
            batches: &run.batches,
            next: Cell::new(0),
            current: Cell::new(0),
            waiting: Cell::new((queue.taken <= run.position.index).then_some(waiting)),
            hints: RefCell::default(),
            is_cold: &waiting.is_cold,
        }
    }

    /// Call it before the batch with this number is applied.
    pub(crate) fn reach(&self, number: usize) {
        self.current.set(number);
        if number >= self.next.get() {
            self.next.set(number);
            self.hints.take();
        }
    }

    fn next_window(&self) -> Hints {
        // The last window reaches beyond this batch, so the miss had no hint.
        if self.next.get() > self.current.get() + 1 {
            return Hints::default();
        }
        let window = Window::hints(self.store.block_cache_bytes);
        let (mut hints, mut waiting) = (self.hints.borrow_mut(), None);
        while hints.len() < window && !hints.is_full() {
            let own = self.batches.get(self.next.get()).cloned();
            match own {
                Some(_) => self.next.set(self.next.get() + 1),
                None => waiting = waiting.or(self.waiting.take()),
            }
            let Some(batch) = own.or_else(|| waiting?.take()) else { break };
            hints.add_batch(self.store, &batch);
        }
        Hints::take(&mut hints, window)
    }
}

impl MissHandler for Lookahead<'_> {
    fn missed(&self, loads: Vec<Load>) -> Outcome<()> {
        self.is_cold.store(true, Ordering::Relaxed);
        blocking(|| self.next_window().load_now(self.store, &FOR_RUNS, loads));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use adapter_api::{CommandBuffer, Position};

    use super::*;
    use crate::embedded::tests::{around, new_store};
    use crate::planner::CACHE_PER_HINT;

    const WINDOW: usize = Window::HINTS.count as usize;

    fn batch(keys: usize) -> Batch {
        let mut commands = CommandBuffer::default();
        (0..keys).for_each(|_| commands.push(&[b"INCR", b"k"]));
        Batch::new(0, 0, [&commands])
    }

    fn windows(store: &Store, waiting: &Waiting, index: u64, keys: usize) -> [usize; 2] {
        let run = Run { batches: vec![batch(keys)], position: Position { index, ..Position::default() } };
        let lookahead = Lookahead::new(store, &run, waiting);
        [(); 2].map(|()| lookahead.next_window().len())
    }

    #[test]
    fn a_large_batch_is_loaded_one_window_at_a_time() {
        let (_dir, store) = new_store();
        let sizes = around(WINDOW).map(|keys| windows(&store, &Waiting::default(), 1, keys));
        assert_eq!(sizes, [[WINDOW - 1, 0], [WINDOW, 0], [WINDOW, 1]]);
    }

    #[test]
    fn a_long_run_loads_no_more_ahead_than_the_cache_holds() {
        let ((_dir, mut store), waiting) = (new_store(), Waiting::default());
        store.block_cache_bytes = 25 * CACHE_PER_HINT;
        let run = Run { batches: vec![batch(10); 9], ..Run::default() };
        let lookahead = Lookahead::new(&store, &run, &waiting);
        let sizes = [0, 0, 1, 2, 3].map(|number| {
            lookahead.reach(number);
            lookahead.next_window().len()
        });
        assert_eq!(sizes, [25, 0, 0, 25, 0]);
    }

    #[test]
    fn loads_stay_within_one_window_of_the_applied_entry() {
        let ((_dir, store), waiting, last) = (new_store(), Waiting::default(), WINDOW as u64);
        let store = store.share();
        (1..=3 * last).for_each(|index| waiting.push(&store, index, &batch(1)));
        let sizes = [1, 2, last - 1, last].map(|index| windows(&store, &waiting, index, 1));
        assert_eq!(sizes, [[WINDOW, 0], [1, 0], [1, 0], [WINDOW, 0]]);
    }

    #[test]
    fn loads_start_early_for_a_few_entries_and_only_while_they_find_cold_data() {
        let (_dir, store) = new_store();
        let store = store.share();
        for count in around(MAX_STARTED) {
            let waiting = Waiting::default();
            let counts = || {
                let queue = waiting.queue.lock();
                [queue.started.len(), queue.batches.len()]
            };
            Lookahead::new(&store, &Run::default(), &waiting).missed(Vec::new()).unwrap();
            (1..=count as u64).for_each(|index| waiting.push(&store, index, &batch(1)));
            assert_eq!(counts(), [count.min(MAX_STARTED), count.saturating_sub(MAX_STARTED)]);
            windows(&store, &waiting, count as u64, 1);
            waiting.push(&store, count as u64 + 1, &batch(1));
            assert_eq!(counts(), [0, 1]);
        }
    }
}
