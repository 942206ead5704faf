//! When the free space is measured: at intervals, and sooner while fast writes could overrun the reserve in one.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use tokio::sync::Notify;

use super::INTERVAL;
use crate::time::aligned_tick::beat;

/// A measurement is due when one part in this many of the reserve has been written. The log and the storage each take
/// that much space.
const PARTS: u64 = 16;
/// The least that is written between two early measurements, bytes.
const MIN_BYTES: u64 = 1 << 20;

#[derive(Debug, Default)]
pub(crate) struct Schedule {
    /// What may be written before the next measurement, bytes.
    allowance: AtomicU64,
    due: Notify,
}

impl Schedule {
    /// Call it at each measurement.
    pub(super) fn restart(&self, reserve: u64) {
        self.allowance.store((reserve / PARTS).max(MIN_BYTES), Relaxed);
    }

    pub(super) fn note_write(&self, bytes: u64) {
        let spend = |left: u64| (left > 0).then(|| left.saturating_sub(bytes));
        if self.allowance.try_update(Relaxed, Relaxed, spend).is_ok_and(|left| left <= bytes) {
            self.due.notify_one();
        }
    }

    /// Returns when the next measurement is due.
    pub(crate) async fn wait(&self) {
        tokio::select! {
            biased;
            () = self.due.notified() => {}
            () = beat(INTERVAL) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_measurement_is_due_once_the_allowance_is_written() {
        for (reserve, allowance) in [(0, MIN_BYTES), (PARTS * (MIN_BYTES + 1), MIN_BYTES + 1)] {
            let schedule = Schedule::default();
            schedule.restart(reserve);
            let due = [allowance - 1, 1, 1].map(|bytes| {
                schedule.note_write(bytes);
                std::pin::pin!(schedule.due.notified()).enable()
            });
            assert_eq!(due, [false, true, false]);
        }
    }
}
