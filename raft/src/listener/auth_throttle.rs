//! Throttles authentication from addresses that recently sent a wrong password or proof. The delay blocks neither the
//! node nor other addresses.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::slots::origin;

/// The delay added per failure, and the maximum delay. The maximum is short because legitimate clients at the same
/// address are delayed too.
const DELAY: (Duration, Duration) = (Duration::from_millis(25), Duration::from_millis(250));
/// An address's failure count drops by one per interval of this length.
const DECAY_INTERVAL: Duration = Duration::from_secs(2);
/// The maximum number of tracked addresses. A new address evicts the one whose failures expire first.
const MAX_REMEMBERED: usize = 1024;

/// The recent authentication failures of one address.
#[derive(Clone, Copy, Debug)]
struct Failures {
    count: u32,
    at: Instant,
}

impl Failures {
    fn left(self, now: Instant) -> u32 {
        let forgotten = now.saturating_duration_since(self.at).as_millis() / DECAY_INTERVAL.as_millis();
        self.count.saturating_sub(u32::try_from(forgotten).unwrap_or(u32::MAX))
    }
}

/// Delays authentication attempts by source address. An IPv6 /64 network counts as one address.
#[derive(Debug, Default)]
pub struct AuthThrottle(Mutex<HashMap<IpAddr, Failures>>);

impl AuthThrottle {
    /// Sleeps for the address's current delay. Call this before checking its credentials.
    pub async fn wait(&self, address: IpAddr) {
        let delay = self.delay(address);
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
    }

    /// The current delay for an address.
    pub fn delay(&self, address: IpAddr) -> Duration {
        self.delay_at(address, Instant::now())
    }

    /// Records an authentication failure.
    pub fn failed(&self, address: IpAddr) {
        self.failed_at(address, Instant::now());
    }

    fn delay_at(&self, address: IpAddr, now: Instant) -> Duration {
        let (step, longest) = DELAY;
        let failures = self.failures().get(&origin(address)).map_or(0, |failures| failures.left(now));
        step.saturating_mul(failures).min(longest)
    }

    fn failed_at(&self, address: IpAddr, now: Instant) {
        let (step, longest) = DELAY;
        let most = u32::try_from(longest.as_millis() / step.as_millis()).unwrap_or(u32::MAX);
        let (mut all, origin) = (self.failures(), origin(address));
        if all.len() >= MAX_REMEMBERED && !all.contains_key(&origin) {
            all.retain(|_, failures| failures.left(now) > 0);
            let first = all.iter().min_by_key(|(_, failures)| (failures.left(now), failures.at));
            if let Some(first) = first.map(|(first, _)| *first).filter(|_| all.len() >= MAX_REMEMBERED) {
                all.remove(&first);
            }
        }
        let failures = all.entry(origin).or_insert(Failures { count: 0, at: now });
        *failures = Failures { count: (failures.left(now) + 1).min(most), at: now };
    }

    fn failures(&self) -> MutexGuard<'_, HashMap<IpAddr, Failures>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_grows_with_each_failure_and_decays_over_time() {
        let (guesses, start) = (AuthThrottle::default(), Instant::now());
        let (bad, good) = ([10, 0, 0, 1].into(), [10, 0, 0, 2].into());
        for _ in 0..3 {
            guesses.failed_at(bad, start);
        }
        assert_eq!(guesses.delay_at(bad, start), DELAY.0 * 3);
        assert_eq!(guesses.delay_at(good, start), Duration::ZERO);
        for _ in 0..100 {
            guesses.failed_at(bad, start);
        }
        assert_eq!(guesses.delay_at(bad, start), DELAY.1, "who knows better comes through");
        assert_eq!(guesses.delay_at(bad, start + DECAY_INTERVAL * 10), Duration::ZERO);
    }

    #[test]
    fn the_table_is_bounded_and_keeps_the_worst_offender() {
        let (guesses, start) = (AuthThrottle::default(), Instant::now());
        let address = |number: u32| std::net::Ipv4Addr::from_bits(number).into();
        for _ in 0..5 {
            guesses.failed_at(address(0), start);
        }
        for number in 1..=2 * MAX_REMEMBERED as u32 {
            guesses.failed_at(address(number), start);
        }
        assert_eq!(guesses.failures().len(), MAX_REMEMBERED);
        assert_eq!(guesses.delay_at(address(0), start), DELAY.0 * 5);
    }

    #[test]
    fn the_oldest_address_is_evicted_only_above_the_limit() {
        let (throttle, start) = (AuthThrottle::default(), Instant::now());
        let address = |number: usize| std::net::Ipv4Addr::from_bits(number as u32).into();
        for count in 1..=MAX_REMEMBERED + 1 {
            let now = start + Duration::from_micros(count as u64);
            throttle.failed_at(address(count), now);
            assert_eq!(throttle.delay_at(address(count), now), DELAY.0);
            assert_eq!(throttle.delay_at(address(1), now).is_zero(), count > MAX_REMEMBERED);
        }
    }
}
