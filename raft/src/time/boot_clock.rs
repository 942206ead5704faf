//! The time since the machine booted.
//!
//! Unlike [`std::time::Instant`], it advances while the machine is suspended, so a resumed leader cannot mistake an
//! expired lease for a valid one.

use std::time::Duration;

use nix::time::{ClockId, clock_gettime};

use crate::host;

/// A point in time, measured from boot.
pub(crate) type Moment = Duration;

#[cfg(any(target_os = "linux", target_os = "android"))]
const CLOCK: ClockId = ClockId::CLOCK_BOOTTIME;
#[cfg(not(any(target_os = "linux", target_os = "android")))]
const CLOCK: ClockId = ClockId::CLOCK_MONOTONIC;

/// The current time. `None` if the system lacks this clock, in which case leases and staleness bounds cannot be used.
pub(crate) fn now() -> Option<Moment> {
    match host::simulated() {
        None => clock_gettime(CLOCK).ok().map(Duration::from),
        Some(host) => Some(host.boot_time()),
    }
}

/// The current time, falling back to the monotonic clock if there is no boot clock.
pub(crate) fn best_effort() -> Moment {
    now().unwrap_or_else(|| host::process().began.elapsed())
}
