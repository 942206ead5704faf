//! A tokio runtime with a paused clock and a seeded scheduler, which runs only when it is ticked.
//!
//! turmoil cannot pause a host. So its hosts are only the machines' kernels, and each process has one of these.

#![allow(unexpected_cfgs, reason = "`tokio_unstable` is set in .cargo/config.toml")]

use std::io;

use tokio::runtime::{Builder, Runtime};

use crate::trace::TICK;

/// Whether this build can seed tokio's scheduler.
pub(crate) const IS_SEEDED: bool = cfg!(tokio_unstable);

pub(crate) fn runtime(seed: u64) -> io::Result<Runtime> {
    let mut builder = Builder::new_current_thread();
    #[cfg(tokio_unstable)]
    builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()));
    #[cfg(not(tokio_unstable))]
    let _ = seed;
    builder.enable_time().start_paused(true).build()
}

/// Runs the tasks until all are idle, and advances their clock by one tick.
pub(crate) fn tick(runtime: &Runtime) {
    runtime.block_on(async { tokio::time::sleep(TICK).await });
}
