//! Bounds write amplification. Kiwi rewrites a whole list for `LPUSH`, and a whole string for `SETRANGE`.
//!
//! Such a request waits until it is paid for, and later changes of its key join it. Credit comes from time and from the
//! bytes that clients write, and is shared equally by the waiting keys.

use std::collections::HashMap;
use std::time::{Duration, Instant};

/// The credit per second, and per byte that clients write.
const BYTES_PER_SECOND: f64 = (1 << 20) as f64;
const AMPLIFICATION: u64 = 4;
/// Rewrites up to this size are not charged.
const FREE_BYTES: u64 = 64 << 10;
/// The most credit that is saved while no key waits.
const MAX_SAVINGS: u64 = 4 << 20;
/// A key that no flush has asked about for this long was deleted or replaced.
const FORGET_AFTER: Duration = Duration::from_secs(60);

struct Waiter {
    cost: u64,
    credit: u64,
    asked_at: Instant,
}

/// The keys that wait for a rewrite, and their credit in bytes.
pub(crate) struct RewriteBudget {
    waiters: HashMap<Vec<u8>, Waiter>,
    savings: u64,
    updated_at: Instant,
    /// Set for a shutdown or a detach, which need all changes on Kiwi.
    pub(super) is_unlimited: bool,
}

impl RewriteBudget {
    pub(super) fn new(now: Instant) -> Self {
        Self { waiters: HashMap::new(), savings: MAX_SAVINGS, updated_at: now, is_unlimited: false }
    }

    /// Distributes the credit for the time since the last call, in which clients wrote `written` bytes.
    pub(super) fn earn(&mut self, now: Instant, written: u64) {
        let elapsed = now - std::mem::replace(&mut self.updated_at, now);
        let mut credit =
            self.savings + (elapsed.as_secs_f64() * BYTES_PER_SECOND) as u64 + written * AMPLIFICATION;
        self.waiters.retain(|_, waiter| now - waiter.asked_at <= FORGET_AFTER);
        let unpaid = self.waiters.values().filter(|waiter| waiter.credit < waiter.cost).count();
        let share = credit / unpaid.max(1) as u64;
        for waiter in self.waiters.values_mut().filter(|waiter| waiter.credit < waiter.cost) {
            waiter.credit += share;
            credit -= share;
        }
        self.savings = credit.min(MAX_SAVINGS);
    }

    /// Whether Kiwi may write `cost` bytes for a key now. If so, they are charged.
    pub(super) fn admit(&mut self, key: &[u8], cost: u64) -> bool {
        let credit = self.waiters.remove(key).map_or(0, |waiter| waiter.credit);
        if cost <= FREE_BYTES || self.is_unlimited {
            return true;
        }
        let left = (credit + self.savings).checked_sub(cost);
        match left {
            Some(left) => self.savings = left.min(MAX_SAVINGS),
            None => {
                self.waiters.insert(key.to_vec(), Waiter { cost, credit, asked_at: self.updated_at });
            }
        }
        left.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::around;

    fn exhausted(now: Instant) -> RewriteBudget {
        RewriteBudget { savings: 0, ..RewriteBudget::new(now) }
    }

    #[test]
    fn only_small_rewrites_and_savings_need_no_wait() {
        let now = Instant::now();
        assert_eq!(around(FREE_BYTES).map(|cost| exhausted(now).admit(b"k", cost)), [true, true, false]);
        let after_a_rest = |cost| {
            let mut budget = exhausted(now);
            budget.earn(now + FORGET_AFTER, 0);
            budget.admit(b"k", cost)
        };
        assert_eq!(around(MAX_SAVINGS).map(after_a_rest), [true, true, false]);
    }

    #[test]
    fn all_keys_share_one_rate_and_a_large_one_does_not_starve() {
        for written in [0, 1 << 20] {
            let began = Instant::now();
            let (mut budget, mut spent) = (exhausted(began), [0; 3]);
            for tick in 1..=10_000 {
                budget.earn(began + Duration::from_millis(100) * tick, written / 10);
                for (key, cost) in [1 << 20, 3 << 20, 30 << 20].into_iter().enumerate() {
                    spent[key] += cost * u64::from(budget.admit(&[key as u8], cost));
                }
            }
            let limit = 1000 * (BYTES_PER_SECOND as u64 + written * AMPLIFICATION);
            assert!(spent.iter().sum::<u64>() <= limit, "{spent:?}");
            assert!(spent.iter().all(|bytes| *bytes > limit / 4), "{spent:?}");
        }
    }

    #[test]
    fn a_key_that_is_gone_is_forgotten() {
        let now = Instant::now();
        let mut budget = exhausted(now);
        assert!(!budget.admit(b"k", 1 << 40));
        for (elapsed, waiters) in [(FORGET_AFTER, 1), (FORGET_AFTER + Duration::from_nanos(1), 0)] {
            budget.earn(now + elapsed, 0);
            assert_eq!(budget.waiters.len(), waiters);
        }
    }
}
