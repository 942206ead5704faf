//! What a node looks at again and again, it looks at in the same moments.
//!
//! A task that sleeps for a tenth of a second wakes a thread ten times a second, and ten such tasks do so a hundred
//! times, each at a moment of its own. None of them needs its own moment.

use std::time::Duration;

use tokio::time::sleep;

use crate::host;

/// Sleeps until the next beat: there is one every so often since the process began, for all who name the same time or a
/// multiple of it.
pub(crate) async fn beat(every: Duration) {
    sleep(until_next(host::process().began.elapsed(), every)).await;
}

/// Never nothing, but for a time of nothing.
fn until_next(now: Duration, every: Duration) -> Duration {
    let gone = now.as_nanos().checked_rem(every.as_nanos()).unwrap_or_default();
    every - Duration::from_nanos(u64::try_from(gone).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn those_who_begin_at_different_moments_wake_at_the_same() {
        let ms = Duration::from_millis;
        assert_eq!(until_next(ms(1), ms(100)), ms(99));
        assert_eq!(until_next(ms(1099), ms(100)), ms(1));
        assert_eq!(until_next(ms(600), ms(500)), ms(400));
        assert_eq!(until_next(ms(500), ms(100)), ms(100));
        assert_eq!(until_next(ms(500), Duration::ZERO), Duration::ZERO);
    }
}
