//! When a run misses, the data of the following commands is loaded too: those of the run, and those of the entries that
//! wait behind it. A run that never misses does not look ahead.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use adapter_api::error::Outcome;
use adapter_api::{Batch, Run, blocking};

use super::hints::Hints;
use super::readers::FOR_RUNS;
use super::{Load, MissHandler};
use crate::embedded::db::store::Store;

/// The most hints that one miss loads.
const WINDOW: usize = 1024;
/// The block cache that each hint needs, so that its block stays there until it is used.
const CACHE_PER_HINT: usize = 8 * 1024;
/// The limit on the size of the waiting batches. It matters while nothing is applied.
const MAX_WAITING_BYTES: usize = 48 << 20;

/// Committed batches that are not applied yet and whose data has not been loaded.
#[derive(Default)]
pub(crate) struct Waiting(Mutex<Queue>);

#[derive(Default)]
struct Queue {
    /// With their log indexes.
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

impl Waiting {
    pub(crate) fn push(&self, index: u64, batch: &Batch) {
        let mut queue = self.lock();
        if queue.bytes + batch.raw().len() <= MAX_WAITING_BYTES {
            queue.bytes += batch.raw().len();
            queue.batches.push_back((index, batch.clone()));
        }
    }

    fn take(&self) -> Option<Batch> {
        let mut queue = self.lock();
        let (index, batch) = queue.pop_up_to(u64::MAX)?;
        queue.taken = index;
        Some(batch)
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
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
}

impl<'a> Lookahead<'a> {
    pub(crate) fn new(store: &'a Store, run: &'a Run, waiting: &'a Waiting) -> Self {
        let mut queue = waiting.lock();
        while queue.pop_up_to(run.position.index).is_some() {}
        let waiting = Cell::new((queue.taken <= run.position.index).then_some(waiting));
        Self {
            store,
            batches: &run.batches,
            next: Cell::new(0),
            current: Cell::new(0),
            waiting,
            hints: RefCell::default(),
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
        let window = (self.store.block_cache_bytes / CACHE_PER_HINT).min(WINDOW);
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
        blocking(|| self.next_window().load_now(self.store, &FOR_RUNS, loads));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use adapter_api::{CommandBuffer, Position};

    use super::*;
    use crate::embedded::tests::{around, new_store};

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
        (1..=3 * last).for_each(|index| waiting.push(index, &batch(1)));
        let sizes = [1, 2, last - 1, last].map(|index| windows(&store, &waiting, index, 1));
        assert_eq!(sizes, [[WINDOW, 0], [1, 0], [1, 0], [WINDOW, 0]]);
    }
}
