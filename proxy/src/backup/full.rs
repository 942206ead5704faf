//! The leader takes a full backup when one is due, and then deletes what has expired.

use std::sync::Arc;
use std::time::Duration;

use raft::backup::{LogError, Point};
use tokio::time::Instant;

use super::catalog::{BackupFile, Catalog};
use super::scheduler::Scheduler;
use super::{Error, Result};

/// The destination is checked this often, even if no backup is due.
const CHECK_INTERVAL: Duration = Duration::from_secs(3600);
/// The minimum time between two checks.
const MIN_PAUSE: Duration = Duration::from_millis(250);

/// Never returns.
pub(super) async fn run(scheduler: Arc<Scheduler>) {
    let (mut task, mut failures) = (FullBackups { scheduler: &scheduler, readable: None }, 0);
    loop {
        scheduler.until_leader().await;
        if crate::cluster::adoption::local_state(&scheduler.handle).await.is_ok_and(|state| state.is_some()) {
            scheduler.status.lock().backup_error = "they begin when the data is adopted".to_owned();
        } else {
            match task.round().await {
                Ok(next) => {
                    failures = 0;
                    scheduler.status.lock().backup_error.clear();
                    scheduler.pause(next.min(CHECK_INTERVAL), &scheduler.backup_wanted).await;
                }
                Err(error) => {
                    let interval = scheduler.config.interval;
                    scheduler.fail(error, |report| &mut report.backup_error, &mut failures, interval).await;
                }
            }
        }
        tokio::time::sleep(MIN_PAUSE).await;
    }
}

struct FullBackups<'a> {
    scheduler: &'a Scheduler,
    /// The last backup that this process has written or opened, with its size.
    readable: Option<(BackupFile, u64)>,
}

impl FullBackups<'_> {
    /// Returns the time until the next backup is due.
    async fn round(&mut self) -> Result<Duration> {
        let scheduler = self.scheduler;
        let mut catalog = self.own_catalog().await?;
        self.show(&catalog);
        if self.time_left(&catalog).await?.is_zero() || !self.is_usable(&catalog).await? {
            let taken = self.take(&catalog.timeline).await;
            if scheduler.in_progress.send_replace(None).is_some() && taken.is_err() {
                scheduler.backups_changed.notify_one();
            }
            let file = taken?;
            catalog = scheduler.catalog(&catalog.timeline).await?;
            self.readable = catalog.backups.iter().copied().find(|(listed, _)| *listed == file);
            self.readable.ok_or_else(|| Error::of("the destination does not list the new backup"))?;
            self.show(&catalog);
        }
        scheduler.backups_changed.notify_one();
        let (config, now_ms) = (&scheduler.config, scheduler.clock().await?.unix_ms);
        // Nothing is deleted in favour of a backup that has not been checked.
        if self.readable == catalog.backups.last().copied() {
            let expired = catalog.expired(now_ms, config.retention, config.min_backups);
            let timeline = catalog.timeline.clone();
            let deleted = scheduler.with_archive(move |archive| archive.delete(&timeline, &expired)).await;
            deleted.map_err(Error::because("expired backups cannot be deleted"))?;
        }
        self.time_left(&catalog).await
    }

    /// Returns the catalog of this cluster's timeline. If that holds a diverged history, leaves it intact and starts a
    /// new timeline.
    async fn own_catalog(&self) -> Result<Catalog> {
        let scheduler = self.scheduler;
        let current = scheduler.timelines.current().await?;
        if let Some(timeline) = &current {
            let catalog = scheduler.catalog(timeline).await?;
            // The previous leader may have added to it meanwhile.
            scheduler.catch_up().await?;
            let is_foreign = match (catalog.spans().last(), scheduler.handle.backups().source()) {
                (None, _) => false,
                (Some(span), Some(source)) => {
                    matches!(source.verify(span.end).await, Err(LogError::Diverged(_)))
                }
                (Some(span), None) => span.end.index > scheduler.handle.adapter().applied().position.index,
            };
            if !is_foreign {
                return Ok(catalog);
            }
            tracing::warn!(
                timeline,
                "the archive has writes that this cluster lacks, as after a rollback of its disks"
            );
        }
        let timeline = scheduler.timelines.begin(current).await?;
        scheduler.catalog(&timeline).await
    }

    async fn time_left(&self, catalog: &Catalog) -> Result<Duration> {
        let Some(newest) = catalog.newest() else { return Ok(Duration::ZERO) };
        let age = self.scheduler.clock().await?.unix_ms.abs_diff(newest.time_ms);
        Ok(self.scheduler.config.interval.saturating_sub(Duration::from_millis(age)))
    }

    /// Whether the newest backup opens with the current passphrase, and the log after it can be continued.
    async fn is_usable(&mut self, catalog: &Catalog) -> Result<bool> {
        let (Some(newest), Some(span)) = (catalog.backups.last().copied(), catalog.spans().pop()) else {
            return Ok(false);
        };
        if self.scheduler.lacks_entry_after(span.end.index) {
            return Ok(false);
        }
        if self.readable != Some(newest) {
            let timeline = catalog.timeline.clone();
            let opens =
                self.scheduler.with_archive(move |archive| archive.can_open(&timeline, &newest.0)).await?;
            self.readable = opens.then_some(newest);
        }
        Ok(self.readable.is_some())
    }

    /// The snapshot goes to this node's disk first, so that a slow destination does not keep it open.
    async fn take(&self, timeline: &str) -> Result<BackupFile> {
        let (handle, began) = (&self.scheduler.handle, Instant::now());
        let begun = match handle.backups().source() {
            Some(source) => {
                let (snapshot, origin) = source.replayable_snapshot().await.map_err(Error::of)?;
                let point =
                    Point::of(&origin.clone().header(snapshot.applied().clone())).map_err(Error::of)?;
                let file = BackupFile { point, time_ms: self.scheduler.clock().await?.unix_ms };
                self.scheduler.in_progress.send_replace(Some((timeline.to_owned(), file)));
                self.scheduler.backups_changed.notify_one();
                handle.backups().begin(snapshot, origin)
            }
            None => handle.begin_backup().await,
        };
        let hold = begun.map_err(Error::of)?.hold;
        let time_ms = self.scheduler.clock().await?.unix_ms;
        let snapshot = handle.backups().into_file(hold).await.map_err(Error::of)?;
        let owned = timeline.to_owned();
        let file =
            self.scheduler.with_archive(move |archive| archive.put_backup(&owned, snapshot, time_ms)).await?;
        tracing::info!(file = file.path(timeline), ms = began.elapsed().as_millis(), "a backup is stored");
        Ok(file)
    }

    fn show(&self, catalog: &Catalog) {
        let newest = catalog.backups.last().map(|(file, bytes)| (file.time_ms, file.point.index, *bytes));
        let mut report = self.scheduler.status.lock();
        (report.last_success_ms, report.last_index, report.last_bytes) = newest.unwrap_or_default();
        report.timeline.clone_from(&catalog.timeline);
    }
}
