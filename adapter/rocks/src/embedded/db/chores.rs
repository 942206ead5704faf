//! Work that commands leave to the [upkeep](crate::embedded::upkeep) thread.

use std::collections::BTreeSet;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::Thread;
use std::time::Duration;

use parking_lot::Mutex;

use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::rows::AllEffects;
use crate::embedded::db::schema::{Family, KeyBuf};

/// A scan that steps over no more tombstones than this, beyond the rows it returns, is not counted.
const TOLERATED: u64 = 8;
/// The minimum number of tombstones that scans must skip before a range is compacted.
const MIN_SKIPPED_TOMBSTONES: u64 = 50_000;
/// The approximate time to skip one tombstone.
const STEP: Duration = Duration::from_nanos(200);
/// This many deletes in a family are a burst.
const BURST: u64 = 16_384;
/// A burst has ended when fewer deletes than this occur between two polls.
const TRICKLE: u64 = 256;
/// The maximum number of collections queued for conversion. A dropped request is repeated by the collection's next
/// command.
const MAX_CONVERSIONS: usize = 1024;

/// Pending compaction and conversion requests, and the counters that trigger them.
#[derive(Default)]
pub(crate) struct MaintenanceQueue {
    /// Tombstones that scans have stepped over since the last compaction.
    waste: AtomicU64,
    /// The duration of the last scan-triggered compaction, in units of `STEP`.
    compaction_cost: AtomicU64,
    requests: Mutex<Requests>,
    worker: OnceLock<Thread>,
}

#[derive(Default)]
struct Requests {
    compaction: Option<(Family, KeyRange)>,
    deletes: [Deletes; Family::ALL.len()],
    conversions: BTreeSet<Vec<u8>>,
}

/// The deletes in a family since its last burst ended.
#[derive(Default)]
pub(crate) struct Deletes {
    pub(crate) count: u64,
    /// `count` at the last poll.
    seen: u64,
    /// The least and the greatest key.
    ends: Option<(KeyBuf, KeyBuf)>,
}

impl Deletes {
    fn add(&mut self, count: u64, first: &[u8], last: &[u8]) {
        self.count += count;
        let ends = self.ends.get_or_insert_with(|| (KeyBuf::from(first), KeyBuf::from(last)));
        if first < ends.0.as_slice() {
            ends.0 = KeyBuf::from(first);
        }
        if last > ends.1.as_slice() {
            ends.1 = KeyBuf::from(last);
        }
    }

    /// The least and the greatest deleted key.
    pub(crate) fn ends(&self) -> Option<(&[u8], &[u8])> {
        self.ends.as_ref().map(|(first, last)| (first.as_slice(), last.as_slice()))
    }
}

impl MaintenanceQueue {
    /// Registers the thread to unpark when a request arrives.
    pub(crate) fn set_worker(&self, worker: &Thread) {
        self.worker.get_or_init(|| worker.clone()).unpark();
    }

    /// Counts tombstones that a scan stepped over. Once scans have lost as much time as the last compaction took, the
    /// range of this one is compacted. So compaction never costs much more than it saves.
    pub(crate) fn note_waste(&self, steps: u64, passed: impl FnOnce() -> (Family, KeyRange)) {
        if steps <= TOLERATED {
            return;
        }
        let waste = self.waste.fetch_add(steps, Ordering::Relaxed) + steps;
        if waste >= self.compaction_cost.load(Ordering::Relaxed).max(MIN_SKIPPED_TOMBSTONES) {
            self.requests.lock().compaction.get_or_insert_with(passed);
            self.wake();
        }
    }

    /// The range to compact. It stays requested until [`Self::compacted`].
    pub(crate) fn compaction(&self) -> Option<(Family, KeyRange)> {
        self.requests.lock().compaction.clone()
    }

    pub(crate) fn compacted(&self, took: Duration) {
        self.compaction_cost.store((took.as_nanos() / STEP.as_nanos()) as u64, Ordering::Relaxed);
        self.waste.store(0, Ordering::Relaxed);
        self.requests.lock().compaction = None;
    }

    /// Counts the deletes of a run. Pages, chunks and deadlines are left out, because no scan has to skip their
    /// tombstones.
    pub(crate) fn note_deletes(&self, effects: &AllEffects) {
        for family in [Family::Meta, Family::Fields, Family::Members, Family::Scores, Family::Elements] {
            let mut deleted =
                effects[family as usize].unordered().filter(|(_, effect)| effect.value.is_none());
            let Some((any, _)) = deleted.next() else { continue };
            let (count, first, last) = deleted.fold((1, any, any), |(count, first, last), (key, _)| {
                (count + 1, first.min(key), last.max(key))
            });
            let deletes = &mut self.requests.lock().deletes[family as usize];
            let was_burst = deletes.count >= BURST;
            deletes.add(count, first.bytes(), last.bytes());
            if deletes.count >= BURST && !was_burst {
                self.wake();
            }
        }
    }

    /// Whether a burst of deletes is in progress.
    pub(crate) fn has_burst(&self) -> bool {
        self.requests.lock().deletes.iter().any(|deletes| deletes.count >= BURST)
    }

    /// Takes the bursts that have ended since the last call.
    pub(crate) fn take_ended_bursts(&self) -> Vec<(Family, Deletes)> {
        let mut ended = Vec::new();
        for (family, deletes) in Family::ALL.into_iter().zip(&mut self.requests.lock().deletes) {
            let recent = deletes.count - std::mem::replace(&mut deletes.seen, deletes.count);
            if deletes.count >= BURST && recent < TRICKLE {
                ended.push((family, std::mem::take(deletes)));
            }
        }
        ended
    }

    /// Requests that a collection is packed, or that the scores of a sorted set move from rows into a tree.
    pub(crate) fn request_conversion(&self, name: &[u8]) {
        let conversions = &mut self.requests.lock().conversions;
        if conversions.len() < MAX_CONVERSIONS && !conversions.contains(name) {
            conversions.insert(name.to_vec());
            self.wake();
        }
    }

    /// The collection to convert next. It stays requested until [`Self::converted`].
    pub(crate) fn conversion(&self) -> Option<Vec<u8>> {
        self.requests.lock().conversions.first().cloned()
    }

    pub(crate) fn converted(&self, name: &[u8]) {
        self.requests.lock().conversions.remove(name);
    }

    pub(super) fn wake(&self) {
        self.worker.get().into_iter().for_each(Thread::unpark);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::db::effects::{Effect, Effects};
    use crate::embedded::tests::{around, effects};

    #[test]
    fn skipped_tombstones_trigger_a_compaction_from_their_thresholds() {
        let compacts = |earlier, steps| {
            let chores = MaintenanceQueue { waste: AtomicU64::new(earlier), ..MaintenanceQueue::default() };
            chores.note_waste(steps, || (Family::Meta, KeyRange::from(KeyBuf::new())));
            chores.compaction().is_some()
        };
        assert_eq!(
            around(TOLERATED).map(|steps| compacts(MIN_SKIPPED_TOMBSTONES, steps)),
            [false, false, true]
        );
        assert_eq!(around(MIN_SKIPPED_TOMBSTONES).map(|steps| compacts(0, steps)), [false, true, true]);
    }

    #[test]
    fn a_burst_of_deletes_starts_and_ends_at_its_thresholds() {
        let ended = |first: u64, second: u64| {
            let chores = MaintenanceQueue::default();
            chores.note_deletes(&effects(Family::Meta, first as usize, None));
            assert_eq!(chores.has_burst(), first >= BURST);
            assert!(chores.take_ended_bursts().is_empty());
            chores.note_deletes(&effects(Family::Meta, second as usize, None));
            chores.take_ended_bursts().len()
        };
        assert_eq!(around(BURST).map(|count| ended(count, 0)), [0, 1, 1]);
        assert_eq!(around(TRICKLE).map(|count| ended(BURST, count)), [1, 0, 0]);
    }

    #[test]
    fn a_burst_spans_its_least_and_greatest_key_in_any_order_of_deletes() {
        let (chores, mut run) =
            (MaintenanceQueue::default(), Family::ALL.map(|family| Effects::for_writes(family, 0)));
        for (key, value) in
            [(b"c", None), (b"e", None), (b"a", Some(Vec::new().into())), (b"b", None), (b"d", None)]
        {
            run[Family::Members as usize].apply(key, Effect { value, is_new: false, mark: 0 });
        }
        chores.note_deletes(&run);
        let deletes = &chores.requests.lock().deletes[Family::Members as usize];
        assert_eq!((deletes.count, deletes.ends()), (4, Some((&b"b"[..], &b"e"[..]))));
    }

    #[test]
    fn conversions_beyond_the_queue_limit_are_dropped() {
        for count in around(MAX_CONVERSIONS) {
            let chores = MaintenanceQueue::default();
            (0..count).for_each(|name| chores.request_conversion(&name.to_be_bytes()));
            let queued = std::iter::from_fn(|| chores.conversion().inspect(|name| chores.converted(name)));
            assert_eq!(queued.count(), count.min(MAX_CONVERSIONS));
        }
    }
}
