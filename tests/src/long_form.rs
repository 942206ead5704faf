//! The duration of tests under `make prove`, which sets `PROVE_SECONDS` to the time for one module.

use std::time::{Duration, Instant};

/// The time for one of a module's `parts`. Zero in the short form.
pub fn share(parts: u32) -> Duration {
    Duration::from_secs(crate::env::number("PROVE_SECONDS", 0)) / parts
}

/// Runs a round once, and then again until `duration` has passed.
pub fn repeat(duration: Duration, mut round: impl FnMut()) {
    let start = Instant::now();
    round();
    while start.elapsed() < duration {
        round();
    }
}
