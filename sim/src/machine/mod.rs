//! A simulated machine: the clocks, disk and network endpoint that outlive its processes.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`disk`] | the data directory, and how fast the disk is |
//! | [`log`] | the Raft log, with synced and unsynced changes |
//! | [`storage`] | the memory adapter, with flushed and unflushed content |

pub(crate) mod disk;
mod log;
pub(crate) mod storage;

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use raft::boxed::Boxed;
use raft::host::{Bug, Host, Process};
use raft::log_store::OpenError;
use raft::log_store::device::{Device, Recovered};
use raft::log_store::simulated::LogHost;
use tokio::io::DuplexStream;

use self::disk::Disk;
use self::storage::Ledger;
use crate::network::Kernel;
use crate::trace::Trace;

/// Unix time at the beginning of a run.
const EPOCH: Duration = Duration::from_secs(1_800_000_000);

pub(crate) struct Machine {
    pub(crate) slot: usize,
    pub(crate) trace: Arc<Trace>,
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) kernel: Kernel,
    pub(crate) disk: Arc<Disk>,
    /// The machine's uptime at the start of the run.
    pub(crate) uptime: Duration,
    pub(crate) clock_ahead_ms: AtomicI64,
    /// Whether a command that names [`storage::POISON`] kills its processes.
    pub(crate) is_vulnerable: AtomicBool,
    pub(crate) bug: Option<Bug>,
}

/// A machine as one of its processes sees it.
pub(crate) struct ProcessHost {
    pub(crate) machine: Arc<Machine>,
    pub(crate) process: Process,
    pub(crate) random: std::sync::Mutex<rand::rngs::StdRng>,
    /// Why the process has exited.
    pub(crate) exit: OnceLock<String>,
}

impl Host for ProcessHost {
    fn connect(&self, address: SocketAddr) -> Boxed<'static, io::Result<DuplexStream>> {
        self.machine.trace.record(("connect", self.machine.slot, address));
        Box::pin(self.machine.kernel.connect(address))
    }

    fn boot_time(&self) -> Duration {
        self.machine.uptime + self.machine.trace.now()
    }

    fn unix_time(&self) -> Duration {
        let ahead = self.machine.clock_ahead_ms.load(Ordering::Relaxed);
        let (now, error) = (EPOCH + self.machine.trace.now(), Duration::from_millis(ahead.unsigned_abs()));
        if ahead < 0 { now - error } else { now + error }
    }

    fn disk_access(&self) -> Boxed<'static, ()> {
        Box::pin(self.machine.disk.access())
    }

    fn process(&self) -> Process {
        self.process
    }

    fn fail(&self, reason: String) {
        self.exit.get_or_init(|| reason);
    }

    fn random(&self) -> u64 {
        rand::RngExt::random(&mut *crate::lock(&self.random))
    }

    fn bug(&self) -> Option<Bug> {
        self.machine.bug
    }
}

impl LogHost for ProcessHost {
    fn open_log(&self, path: &Path) -> Result<(Box<dyn Device>, Recovered), OpenError> {
        log::open(&self.machine.disk, path)
    }
}
