//! The limits that this node logs with the commands of its clients.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use adapter::command::meter::disk;
use adapter::usage::Usage;
use tokio::time::timeout;

use super::Shared;

/// How long a write waits for the storage to return the total. It then uses the last one, which only lowers its limit.
const READ_TIMEOUT: Duration = Duration::from_millis(20);

/// The [total of large writes](disk), as of a measurement of the free space.
#[derive(Default)]
pub(super) struct LargeWrites {
    headroom: AtomicU64,
    total: AtomicU64,
}

impl Shared {
    /// The limits of a command that is proposed now.
    pub(crate) async fn command_limits(&self) -> Usage {
        let (headroom, known) = (self.handle.disk_headroom(), &self.large_writes);
        if known.headroom.load(Relaxed) != headroom {
            let read = Box::pin(timeout(READ_TIMEOUT, disk::applied_total(self.handle.adapter())));
            if let Ok(Some(total)) = read.await {
                known.total.store(total, Relaxed);
            }
            known.headroom.store(headroom, Relaxed);
        }
        self.known_command_limits()
    }

    /// The limits as of the last call of [`Self::command_limits`].
    pub(crate) fn known_command_limits(&self) -> Usage {
        let (config, known) = (self.config.load(), &self.large_writes);
        // The other half covers the age of the measurement, and the source of a copy on Kiwi.
        let ceiling = known.total.load(Relaxed).saturating_add(known.headroom.load(Relaxed) / 2);
        Usage::new(config.limits.command_memory, config.limits.command_work, ceiling)
    }
}
