//! A timer that nearly never runs out.

use std::pin::Pin;

use tokio::time::{Instant, Sleep, sleep_until};

/// A timer that is set again and again before it runs out. To set one costs a lock, and wakes a thread if no other timer
/// runs out as soon. So one that is set for an earlier moment, for somebody who does not wait any more, stays as it is
/// until then.
#[derive(Default)]
pub(crate) struct Alarm(Option<Pin<Box<Sleep>>>);

impl Alarm {
    /// Returns at this moment.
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
    async fn it_runs_out_at_the_moment_that_was_named_last() {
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
