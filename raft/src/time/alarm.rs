//! A cheap timer for deadlines that rarely expire.

use std::pin::Pin;

use tokio::time::{Instant, Sleep, sleep_until};

/// A timer that is usually rearmed before it fires. Resetting a tokio timer takes a lock, and wakes a thread if it
/// becomes the earliest. So an earlier, abandoned deadline is left in place and extended only when it fires.
#[derive(Default)]
pub(crate) struct Alarm(Option<Pin<Box<Sleep>>>);

impl Alarm {
    /// Sleeps until `moment`.
    pub(crate) async fn at(&mut self, moment: Instant) {
        let timer = self.0.get_or_insert_with(|| Box::pin(sleep_until(moment)));
        if timer.is_elapsed() || timer.deadline() > moment {
            timer.as_mut().reset(moment);
        }
        loop {
            timer.as_mut().await;
            if timer.deadline() >= moment {
                return;
            }
            timer.as_mut().reset(moment);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn the_timer_fires_at_the_most_recently_set_deadline() {
        let (mut alarm, began) = (Alarm::default(), Instant::now());
        let after = |ms| began + Duration::from_millis(ms);
        for given_up in [10, 15, 12] {
            let _ = timeout(Duration::from_millis(2), alarm.at(after(given_up))).await;
        }
        for moment in [20, 21, 21, 50, 40] {
            alarm.at(after(moment)).await;
            assert!(began.elapsed() >= Duration::from_millis(moment), "{moment}");
        }
    }
}
