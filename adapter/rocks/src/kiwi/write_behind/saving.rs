//! Copy-on-write for snapshot scans: before a flush changes a key that a scan has not passed, the worker saves the values
//! that the scan's snapshot points to. A flush therefore does not wait for the scan or its consumer. If saving fails, or
//! takes too long before Kiwi is emptied, a scan that will be retried is canceled.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use adapter_api::error::StorageError;

use super::worker::Worker;
use crate::embedded::db::shared_snapshot::SharedSnapshot;
use crate::embedded::db::store::Store;
use crate::embedded::offload::missing::Search;
use crate::embedded::offload::remote::RemoteValue;
use crate::embedded::offload::saved::SavedValues;
use crate::kiwi::snapshot_gate::{Saving, Scan};

/// A younger scan is awaited, because a slice of a comparison or a small dump ends sooner than its values are saved.
const MIN_AGE: Duration = Duration::from_millis(250);
/// The time that one flush spends on one scan. It defers the keys that are left.
const TURN: Duration = Duration::from_secs(1);
/// The longest that flushes wait for a retryable scan. Their pacing can delay them as long.
const MAX_BLOCKING: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(10);
/// Saved values do not take the last of the disk.
const MIN_FREE_BYTES: u64 = 64 << 20;

/// A scan for which values can be saved now.
struct Saver<'s> {
    worker: &'s Worker,
    scan: &'s Scan,
    snapshot: &'s SharedSnapshot,
    saved: &'s SavedValues,
    saving: &'s mut Saving,
}

impl Worker {
    /// Saves the values of these keys for the scans that need them. Returns the keys that must not change yet.
    pub(super) fn save_keys<'k>(
        &self,
        store: &Store,
        scans: &[Arc<Scan>],
        keys: impl Iterator<Item = &'k [u8]> + Clone,
    ) -> Result<HashSet<&'k [u8]>, StorageError> {
        let mut held = HashSet::new();
        for scan in scans {
            let (mut waiting, until) = (keys.clone().collect::<VecDeque<_>>(), Instant::now() + TURN);
            loop {
                waiting.retain(|key| scan.is_before(key));
                if waiting.is_empty() || Instant::now() >= until {
                    break;
                }
                self.save_round(store, scan, |saver| saver.save_keys(&mut waiting))?;
            }
            held.extend(waiting);
        }
        Ok(held)
    }

    /// Saves all values that the scans need. Returns whether Kiwi may be emptied.
    pub(super) fn save_all(&self, store: &Store, scans: &[Arc<Scan>]) -> Result<bool, StorageError> {
        for scan in scans {
            let until = Instant::now() + TURN;
            while !scan.is_released() && Instant::now() < until {
                self.save_round(store, scan, |saver| saver.save_next())?;
            }
            note_blocking(scan, &mut scan.saving.lock());
        }
        Ok(scans.iter().all(|scan| scan.is_released()))
    }

    /// Runs one round, or waits briefly if nothing can be saved for the scan now.
    fn save_round(
        &self,
        store: &Store,
        scan: &Scan,
        round: impl FnOnce(&mut Saver<'_>) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        let saving = &mut *scan.saving.lock();
        let age = scan.began.elapsed();
        let is_possible = can_save(age, store.free_bytes()) && !saving.has_failed;
        let Some(snapshot) = scan.snapshot.get().filter(|_| is_possible) else {
            if age >= MIN_AGE {
                note_blocking(scan, saving);
            }
            std::thread::sleep(POLL);
            return Ok(());
        };
        // The scan of a replaced generation fails at its next fetch.
        if !std::ptr::eq(snapshot.store(), store) {
            scan.release();
            return Ok(());
        }
        let saved = match scan.saved.get() {
            Some(saved) => Ok(saved),
            None => SavedValues::create(store).map(|saved| scan.saved.get_or_init(|| saved)),
        };
        match saved.and_then(|saved| round(&mut Saver { worker: self, scan, snapshot, saved, saving })) {
            Ok(()) => {}
            Err(error @ StorageError::Away(_)) => return Err(error),
            Err(error) => {
                tracing::warn!(%error, "cannot save old values, so changes wait for a snapshot to pass them");
                saving.has_failed = true;
            }
        }
        Ok(())
    }
}

fn can_save(age: Duration, free_bytes: u64) -> bool {
    age >= MIN_AGE && free_bytes >= MIN_FREE_BYTES
}

/// Records that a flush waits for this scan, and cancels the scan if that has lasted too long.
fn note_blocking(scan: &Scan, saving: &mut Saving) {
    let blocked = saving.blocking_since.get_or_insert_with(Instant::now).elapsed();
    if !scan.is_released() && must_cancel(scan.is_retryable.load(Ordering::Relaxed), blocked) {
        scan.cancel();
    }
}

fn must_cancel(is_retryable: bool, blocked: Duration) -> bool {
    is_retryable && blocked >= MAX_BLOCKING
}

impl Saver<'_> {
    /// Saves one round from the front of `waiting`. A key with more values goes to the back, so that it delays no others.
    /// A failure changes nothing.
    fn save_keys(&mut self, waiting: &mut VecDeque<&[u8]>) -> Result<(), StorageError> {
        let (mut round, mut complete, mut unfinished, mut taken) =
            (Search::of_one_round(), Vec::new(), None, 0);
        for &key in waiting.iter() {
            taken += 1;
            if self.saved.is_complete(key)? {
                continue;
            }
            let before = round.len();
            let within = self.saving.unfinished.get(key);
            if let Some(end) = round.add_key(self.snapshot, key, within)? {
                unfinished = Some((key, end));
                break;
            }
            // A key without remote values needs no mark.
            if within.is_some() || round.len() > before {
                complete.push(key);
            }
            if round.is_full() {
                break;
            }
        }
        self.save(round.into_values(), &complete)?;
        waiting.drain(..taken);
        complete.iter().for_each(|key| drop(self.saving.unfinished.remove(*key)));
        if let Some((key, end)) = unfinished {
            self.saving.unfinished.insert(key.to_vec(), end);
            waiting.push_back(key);
        }
        Ok(())
    }

    /// Saves the next round of all values, and releases the scan after the last.
    fn save_next(&mut self) -> Result<(), StorageError> {
        let (mut needs, next) =
            self.snapshot.store().remote_values_at(self.snapshot.rows(), &self.saving.cursor)?;
        needs.retain(|(id, _)| self.scan.is_before(&id.key));
        self.save(needs, &[])?;
        match next {
            Some(next) => self.saving.cursor = next,
            None => self.scan.release(),
        }
        Ok(())
    }

    /// A value that Kiwi lacks is saved already, or lost. The scan reports a loss when it gets there.
    fn save(&self, needs: Vec<RemoteValue>, complete: &[&[u8]]) -> Result<(), StorageError> {
        let Worker { runtime, fetcher, .. } = self.worker;
        let found = runtime.block_on(fetcher.unhurried().fetch_uncached(needs))?;
        let values = found.into_iter().filter_map(|(need, value)| Some((need, value?)));
        self.saved.add(&values.collect::<Vec<_>>(), complete)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::around;

    #[test]
    fn values_are_saved_for_an_older_scan_while_the_disk_has_room() {
        let ages = around(MIN_AGE.as_nanos() as u64).map(Duration::from_nanos);
        assert_eq!(ages.map(|age| can_save(age, u64::MAX)), [false, true, true]);
        assert_eq!(around(MIN_FREE_BYTES).map(|free| can_save(MIN_AGE, free)), [false, true, true]);
    }

    #[test]
    fn only_a_retryable_scan_is_canceled_after_blocking_flushes() {
        let times = around(MAX_BLOCKING.as_nanos() as u64).map(Duration::from_nanos);
        assert_eq!(times.map(|blocked| must_cancel(true, blocked)), [false, true, true]);
        assert!(!must_cancel(false, Duration::MAX));
    }
}
