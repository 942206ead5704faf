//! Decides how long the allocator keeps freed memory, from the memory budget (`node.cache_memory`).
//!
//! Reusing freed memory saves page faults. But each thread takes whole pages for each size that it allocates, and those
//! made of freed memory are resident from the start. Dozens of disk readers can so hold more than all caches together.

use std::time::Duration;

use crate::allocator::{keep_freed_memory, purge};
use crate::metrics::resident_bytes;

/// Below this budget, transparent huge pages and freed memory take too large a part of it.
const LARGE_BUDGET: u64 = 2 << 30;
/// How long the allocator keeps freed memory from that budget on, as Redis's does.
const LONG_MS: u16 = 10_000;
const SHORT_MS: u16 = 1000;
/// The time while the budget is exceeded. With zero, every large buffer would be faulted in anew, which multiplies the
/// CPU time of commands on large values.
const BRIEF_MS: u16 = 10;
/// Beyond this share of the available memory, nothing is kept despite that cost: the kernel might end the process.
const CRITICAL_PERCENT: u64 = 75;
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Lets the allocator trade memory for speed, unless the budget is small. In that case, it switches transparent huge pages
/// off for this process: the allocator asks for them, and one used byte then keeps 2 MiB resident.
pub(crate) fn tune_allocator(budget: Option<u64>) {
    keep_freed_memory(milliseconds_to_keep(budget, None, 0));
    #[cfg(target_os = "linux")]
    if is_small(budget)
        && let Err(error) = nix::sys::prctl::set_thp_disable(true)
    {
        tracing::warn!(%error, "transparent huge pages stay on; the node may exceed its memory budget");
    }
}

/// Returns freed memory when its time is up, which is sooner while the process exceeds its budget.
pub(crate) async fn enforce(budget: Option<u64>, available: Option<u64>) {
    loop {
        keep_freed_memory(milliseconds_to_keep(budget, available, resident_bytes()));
        tokio::time::sleep(CHECK_INTERVAL).await;
        purge(false).await;
    }
}

fn is_small(budget: Option<u64>) -> bool {
    budget.is_some_and(|budget| budget < LARGE_BUDGET)
}

fn milliseconds_to_keep(budget: Option<u64>, available: Option<u64>, resident: u64) -> u16 {
    let is_critical = available.is_some_and(|available| resident > available / 100 * CRITICAL_PERCENT);
    match budget {
        Some(budget) if resident > budget && is_critical => 0,
        Some(budget) if resident > budget => BRIEF_MS,
        _ if is_small(budget) => SHORT_MS,
        _ => LONG_MS,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn little_is_kept_above_the_budget() {
        for (budget, usual) in [(300 << 20, SHORT_MS), (LARGE_BUDGET, LONG_MS)] {
            let times = [budget - 1, budget, budget + 1]
                .map(|resident| milliseconds_to_keep(Some(budget), None, resident));
            assert_eq!(times, [usual, usual, BRIEF_MS]);
        }
        assert_eq!(milliseconds_to_keep(None, Some(1), u64::MAX), LONG_MS);
    }

    #[test]
    fn nothing_is_kept_above_the_budget_and_near_the_limit() {
        let times =
            |budget| [749, 750, 751].map(|resident| milliseconds_to_keep(Some(budget), Some(1000), resident));
        assert_eq!(times(600), [BRIEF_MS, BRIEF_MS, 0]);
        assert_eq!(times(900), [SHORT_MS; 3]);
    }

    #[tokio::test(start_paused = true)]
    #[cfg(target_os = "linux")]
    async fn the_allocator_saves_memory_with_a_small_or_exceeded_budget() {
        use nix::sys::prctl::{get_thp_disable, set_thp_disable};
        let milliseconds = || mimalloc::option_get(mimalloc::sys::mi_option_purge_delay);
        for (budget, is_disabled) in (LARGE_BUDGET - 1..).zip([true, false, false]) {
            assert_eq!(set_thp_disable(false), Ok(()));
            tune_allocator(Some(budget));
            assert_eq!(get_thp_disable(), Ok(is_disabled), "{budget}");
            assert_eq!(milliseconds(), if is_disabled { 1000 } else { 10_000 });
        }
        for (budget, available, expected) in [(1, None, 10), (1, Some(1), 0), (u64::MAX, None, 10_000)] {
            assert!(tokio::time::timeout(CHECK_INTERVAL, enforce(Some(budget), available)).await.is_err());
            assert_eq!(milliseconds(), expected);
        }
    }
}
