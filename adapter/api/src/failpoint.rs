//! Failpoints: named steps at which a crash must do no harm, so that a test can stop a process there.
//!
//! With debug assertions, a process whose environment sets `STOP_AT_STEP=flush-sent` or `flush-sent:3` stops itself
//! with `SIGSTOP` when it reaches the failpoint of that name for the first or the third time. Without them, this
//! compiles to nothing.
//!
//! Likewise, with `PLANT_FAULTS=1`, a logged command whose last argument is `fault:panic`, `fault:abort`,
//! `fault:overflow` or `fault:loop` fails in that way. With `SHORTEN_TIMERS=5`, each [`long_timer`] takes a fifth of its time.

use std::time::Duration;

/// The duration of a timer that a test would otherwise have to wait for.
pub fn long_timer(duration: Duration) -> Duration {
    use std::num::NonZeroU32;
    use std::sync::LazyLock;

    static DIVISOR: LazyLock<Option<NonZeroU32>> = LazyLock::new(|| {
        std::env::var("SHORTEN_TIMERS").ok().filter(|_| cfg!(debug_assertions))?.parse().ok()
    });
    duration / DIVISOR.map_or(1, NonZeroU32::get)
}

/// Marks a failpoint.
#[cfg(not(debug_assertions))]
#[inline(always)]
pub const fn reached(_step: &str) {}

/// Marks a failpoint.
#[cfg(debug_assertions)]
pub fn reached(step: &str) {
    use std::sync::OnceLock;
    use std::sync::atomic::{AtomicI64, Ordering};

    static STOP_AT: OnceLock<Option<(String, AtomicI64)>> = OnceLock::new();
    let stop_at = STOP_AT.get_or_init(|| {
        let wanted = std::env::var("STOP_AT_STEP").ok()?;
        let (step, times) = wanted.split_once(':').unwrap_or((&wanted, "1"));
        Some((step.to_owned(), AtomicI64::new(times.parse().unwrap_or(1))))
    });
    let Some((_, left)) = stop_at.as_ref().filter(|(wanted, _)| wanted == step) else { return };
    if left.fetch_sub(1, Ordering::Relaxed) == 1 {
        tracing::warn!(step, "this process stops itself");
        // Sent to this thread, which would otherwise run on until another one takes the signal.
        let stopped = nix::sys::signal::raise(nix::sys::signal::Signal::SIGSTOP);
        tracing::warn!(step, ?stopped, "this process goes on");
    }
}

/// Marks the start of a logged command.
#[cfg(not(debug_assertions))]
#[inline(always)]
pub const fn command(_args: &[&[u8]]) {}

/// Marks the start of a logged command.
#[cfg(debug_assertions)]
#[allow(clippy::panic, reason = "the planted fault")]
pub fn command(args: &[&[u8]]) {
    use std::hint::{black_box, spin_loop};
    use std::sync::LazyLock;

    fn overflow(depth: u64) -> u64 {
        if black_box(true) { black_box(overflow(depth + 1)) } else { depth }
    }

    static IS_PLANTED: LazyLock<bool> = LazyLock::new(|| std::env::var_os("PLANT_FAULTS").is_some());
    match args.last().copied().filter(|_| *IS_PLANTED) {
        Some(b"fault:panic") => panic!("a planted fault"),
        Some(b"fault:abort") => std::process::abort(),
        Some(b"fault:overflow") => _ = overflow(0),
        Some(b"fault:loop") => loop {
            spin_loop();
        },
        _ => {}
    }
}
