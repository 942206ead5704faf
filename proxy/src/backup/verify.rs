//! The leader restores the newest backup into a scratch engine, to show that it can be restored.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use adapter::clock::unix_ms;
use conf::ClusterConfig;
use nix::sys::statvfs::statvfs;

use super::scheduler::Scheduler;
use super::{Error, Result};

/// The scratch engine's directory, in the data directory.
const SCRATCH: &str = "restore-check";
/// The size of each of its caches.
const CACHE_BYTES: usize = 16 << 20;
/// A check needs this many times the size of the data in free space, so that it cannot fill the disk.
const SPACE_FACTOR: u64 = 3;
const TICK: Duration = Duration::from_secs(1);
/// A failed check is repeated after this long at most.
const RETRY: Duration = Duration::from_secs(3600);

/// Never returns.
pub(super) async fn run(scheduler: Arc<Scheduler>, data_dir: PathBuf) {
    let interval = scheduler.config.verify_interval;
    loop {
        let scratch = data_dir.join(SCRATCH);
        // A crash leaves one too. If it cannot be removed, the next check reports that it exists.
        let _ = tokio::task::spawn_blocking(|| std::fs::remove_dir_all(scratch)).await;
        scheduler.until_leader().await;
        let report = scheduler.status.report();
        let pause = if report.verify_error.is_empty() { interval } else { interval.min(RETRY) };
        if report.last_success_ms == 0
            || Duration::from_millis(unix_ms().abs_diff(report.verify_attempt_ms)) < pause
        {
            tokio::time::sleep(TICK).await;
            continue;
        }
        let checked = check(&scheduler, &report.timeline, &data_dir).await;
        let mut report = scheduler.status.lock();
        report.verify_attempt_ms = unix_ms();
        match checked {
            Ok(()) => (report.verified_ms, report.verify_error) = (unix_ms(), String::new()),
            Err(error) => {
                tracing::warn!(%error, "the test restore of the newest backup has failed");
                report.verify_error = error.0.replace(char::is_control, " ");
            }
        }
    }
}

async fn check(scheduler: &Scheduler, timeline: &str, data_dir: &Path) -> Result<()> {
    let (file, bytes) =
        scheduler.catalog(timeline).await?.backups.pop().ok_or_else(|| Error::of("there is no backup"))?;
    let (disk, needed) = (
        statvfs(data_dir).map_err(Error::of)?,
        SPACE_FACTOR * bytes.max(scheduler.handle.adapter().data_bytes()),
    );
    if disk.blocks_available() * disk.fragment_size() < needed {
        return Err(Error(format!("the check needs {} MiB of free disk space", needed.div_ceil(1 << 20))));
    }
    let mut config = ClusterConfig::default();
    config.node.data_dir = data_dir.join(SCRATCH);
    let storage = &mut config.storage;
    [storage.block_cache_bytes, storage.record_cache_bytes, storage.write_buffer_bytes] = [CACHE_BYTES; 3];
    let (path, runtime) = (file.path(timeline), tokio::runtime::Handle::current());
    let restored = scheduler.with_archive(move |archive| {
        let stream = archive.read(&path)?;
        std::fs::create_dir(&config.node.data_dir).map_err(Error::because(SCRATCH))?;
        let storage = adapter::open(&config).map_err(Error::because(SCRATCH))?;
        // The installation verifies the checksums and the digest.
        let installed = runtime.block_on(storage.install(stream));
        runtime.block_on(storage.close());
        installed.map(drop).map_err(Error::because(path))
    });
    restored.await
}
