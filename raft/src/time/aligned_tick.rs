//! Periodic tasks share aligned ticks, so that an idle node wakes less often.
//!
//! Ten tasks that each sleep for 100 ms wake a thread a hundred times per second. Aligned, they wake it ten times.

use std::time::Duration;

use tokio::time::sleep;

use crate::host;

/// Sleeps until the next multiple of `every` since the process started. Tasks with the same period, or multiples of it,
/// wake together.
pub(crate) async fn beat(every: Duration) {
    sleep(until_next(host::process().began.elapsed(), every)).await;
}

/// The time until the next tick, which is zero only if `every` is.
fn until_next(now: Duration, every: Duration) -> Duration {
    let gone = now.as_nanos().checked_rem(every.as_nanos()).unwrap_or_default();
    every - Duration::from_nanos(u64::try_from(gone).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_are_aligned_regardless_of_the_start_time() {
        let ms = Duration::from_millis;
        assert_eq!(until_next(ms(1), ms(100)), ms(99));
        assert_eq!(until_next(ms(1099), ms(100)), ms(1));
        assert_eq!(until_next(ms(600), ms(500)), ms(400));
        assert_eq!(until_next(ms(500), ms(100)), ms(100));
        assert_eq!(until_next(ms(500), Duration::ZERO), Duration::ZERO);
    }
}
