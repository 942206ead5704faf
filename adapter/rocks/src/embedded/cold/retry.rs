//! A read that holds up commits stops at a miss, and starts again when the data is loaded.

use std::cell::RefCell;

use adapter_api::error::{Outcome, Stop};
use bytes::Bytes;

use super::hints::Hints;
use super::readers::FOR_READS;
use super::{Load, MissHandler, OnMiss};
use crate::embedded::db::store::Store;
use crate::embedded::reads::borrow_args;
use crate::planner::Call;

/// A read that has missed this often no longer starts again: its data may not fit into the caches.
const MAX_ROUNDS: u32 = 8;
/// The misses that one attempt collects.
const MAX_LOADS: usize = 1 << 16;

/// The misses of one read.
#[derive(Default)]
pub(crate) struct Misses {
    loads: RefCell<Vec<Load>>,
    rounds: u32,
}

impl MissHandler for Misses {
    fn missed(&self, loads: Vec<Load>) -> Outcome<()> {
        let mut all = self.loads.borrow_mut();
        let room = MAX_LOADS - all.len();
        all.extend(loads.into_iter().take(room));
        Err(Stop::Pending)
    }
}

impl Misses {
    /// Whether the last attempt has missed, so that its result is void.
    pub(crate) fn any(&self) -> bool {
        !self.loads.borrow().is_empty()
    }

    /// Whether the next attempt may stop at a miss.
    pub(crate) fn may_retry(&self) -> bool {
        self.rounds < MAX_ROUNDS
    }

    /// Loads what the last attempt has missed, and the first time all that its calls name.
    pub(crate) async fn load(&mut self, store: &Store, calls: &[(u8, &[Bytes])]) {
        let (missed, mut hints) = (self.loads.take(), Hints::default());
        if self.rounds == 0 {
            for (database, args) in calls {
                Call::of(*database, &borrow_args(args)).inspect(|call| hints.add_call(store, call));
            }
        }
        self.rounds += 1;
        if hints.len() > 1 || missed.len() > 1 {
            hints.load(store, &FOR_READS, missed).await;
        } else {
            FOR_READS.load(store, missed).await;
        }
    }
}

/// Repeats a read until it has no miss. Its last attempt waits for the disk. Blocking, if it misses.
pub(crate) fn until_cached<T>(store: &Store, mut read: impl FnMut(OnMiss<'_>) -> T) -> T {
    for _ in 0..MAX_ROUNDS {
        let misses = Misses::default();
        let result = read(Some(&misses));
        if !misses.any() {
            return result;
        }
        FOR_READS.load_now(store, misses.loads.take());
    }
    adapter_api::blocking(|| read(None))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::db::schema::{Family, meta_key};
    use crate::embedded::tests::{around, new_store};

    #[test]
    fn a_read_that_keeps_missing_finally_waits() {
        let (_dir, store) = new_store();
        let has_waited = around(MAX_ROUNDS).map(|mut misses| {
            until_cached(&store, |on_miss| {
                if let Some(handler) = on_miss.filter(|_| misses > 0) {
                    misses -= 1;
                    assert!(handler.missed(vec![Load::Row(Family::Meta, meta_key(b"k"))]).is_err());
                }
                on_miss.is_none()
            })
        });
        assert_eq!(has_waited, [false, true, true]);
    }
}
