//! The machine that a node runs on: the real one, or a simulated [`Host`].
//!
//! | Seam | Use this | Instead of |
//! |---|---|---|
//! | sockets | [`socket`] | `tokio::net` |
//! | time | `tokio::time::Instant`, [`unix_time`], [`crate::time::boot_clock`] | `std::time` |
//! | the log's files | [`crate::log_store::simulated`] | |
//! | blocking work | [`spawn_blocking`] | `tokio::task::spawn_blocking`, `tokio::fs` |
//! | state of the process | [`process`], [`crate::failure`] | statics |
//! | randomness and order | [`random`], `BTreeMap` | `rand::random`, iterating over a `HashMap` |
//!
//! A simulator selects the host for the current thread with [`enter`]. Without debug assertions, [`simulated`] is
//! constant `None`, so release builds contain neither the simulated branches nor the [planted bugs](Bug).

mod bug;
pub(crate) mod socket;

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use rand::distr::{Distribution, StandardUniform};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::io::DuplexStream;
use tokio::task::JoinHandle;
use tokio::time::Instant;

pub use self::bug::Bug;
pub use self::socket::PeerListener;
use crate::task::boxed::Boxed;

/// Whether this build can run on a simulated host.
pub const CAN_SIMULATE: bool = cfg!(debug_assertions);

thread_local! {
    static CURRENT: RefCell<Option<Arc<dyn Host>>> = const { RefCell::new(None) };
}

/// A simulated machine, as one process on it sees it. The process's monotonic clock is that of its tokio runtime.
pub trait Host: Send + Sync {
    /// Opens a connection to another machine.
    fn connect(&self, address: SocketAddr) -> Boxed<'static, io::Result<DuplexStream>>;

    /// The time since the machine booted, including suspension.
    fn boot_time(&self) -> Duration;

    /// The wall clock.
    fn unix_time(&self) -> Duration;

    /// Completes when the disk is ready for one blocking task.
    fn disk_access(&self) -> Boxed<'static, ()>;

    /// The identity of this process.
    fn process(&self) -> Process;

    /// Terminates this process with a fatal error.
    fn fail(&self, reason: String);

    /// The next random number.
    fn random(&self) -> u64;

    /// The bug that is switched on, if any.
    fn bug(&self) -> Option<Bug>;
}

/// What distinguishes one start of a node from the next.
#[derive(Clone, Copy, Debug)]
pub struct Process {
    /// A random number.
    pub id: u64,
    /// The origin of periodic ticks.
    pub began: Instant,
}

/// Runs `work` on a simulated host. Has no effect unless [`CAN_SIMULATE`].
pub fn enter<T>(host: Arc<dyn Host>, work: impl FnOnce() -> T) -> T {
    let outer = CURRENT.replace(Some(host));
    let result = work();
    CURRENT.set(outer);
    result
}

/// The simulated host of the current thread.
#[inline(always)]
pub(crate) fn simulated() -> Option<Arc<dyn Host>> {
    if CAN_SIMULATE { CURRENT.try_with(|current| current.borrow().clone()).ok().flatten() } else { None }
}

/// Whether a simulator has switched this bug on.
#[inline(always)]
pub(crate) fn has_bug(bug: Bug) -> bool {
    simulated().is_some_and(|host| host.bug() == Some(bug))
}

/// Unix time by the wall clock.
pub(crate) fn unix_time() -> Duration {
    simulated().map_or_else(adapter::clock::unix_time, |host| host.unix_time())
}

/// Unix time by the wall clock, in milliseconds.
pub(crate) fn unix_ms() -> u64 {
    u64::try_from(unix_time().as_millis()).unwrap_or(u64::MAX)
}

/// The identity of this process.
pub(crate) fn process() -> Process {
    static REAL: LazyLock<Process> = LazyLock::new(|| Process { id: rand::random(), began: Instant::now() });
    simulated().map_or_else(|| *REAL, |host| host.process())
}

/// A random value that may influence what the node does. Not for secrets.
pub(crate) fn random<T>() -> T
where
    StandardUniform: Distribution<T>,
{
    simulated().map_or_else(rand::random, |host| StdRng::seed_from_u64(host.random()).random())
}

/// Runs work that blocks on the disk. A simulated host has no threads, and runs it in a task.
pub(crate) fn spawn_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    spawn_boxed(Box::new(work))
}

/// Compiled once for each result type, instead of once for each caller.
fn spawn_boxed<T: Send + 'static>(work: Box<dyn FnOnce() -> T + Send>) -> JoinHandle<T> {
    let Some(host) = simulated() else { return tokio::task::spawn_blocking(work) };
    crate::spawn(async move {
        host.disk_access().await;
        work()
    })
}

/// Like `spawn_blocking`, for work that returns an I/O result.
pub(crate) async fn blocking_io<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    spawn_blocking(work).await?
}
