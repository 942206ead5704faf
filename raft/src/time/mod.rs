//! Clocks and timers.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`boot_clock`] | the monotonic clock for leases and staleness bounds |
//! | [`log_clock`] | the time in log entries, which decides key expiry |
//! | [`remote_clock`] | deadlines expressed in another process's clock |
//! | [`alarm`] | a cheap timer for deadlines that rarely pass |
//! | [`aligned_tick`] | shared ticks for periodic tasks |

pub(crate) mod alarm;
pub(crate) mod aligned_tick;
pub(crate) mod boot_clock;
pub(crate) mod log_clock;
pub(crate) mod remote_clock;
