//! The leader appends applied entries to the archive.

use std::sync::Arc;
use std::time::Duration;

use adapter::clock::unix_ms;
use raft::backup::{LogError, Point, Source};

use super::catalog::{Catalog, LogFile, Span};
use super::scheduler::Scheduler;
use super::segment::TARGET_BYTES;
use super::{Error, Result};

/// How long to wait for a first backup before looking for one again.
const BACKUP_WAIT: Duration = Duration::from_secs(10);

/// Never returns.
pub(super) async fn run(scheduler: Arc<Scheduler>) {
    let mut failures = 0;
    loop {
        scheduler.until_leader().await;
        let mut backup = scheduler.in_progress.subscribe();
        if let Err(error) = session(&scheduler, &mut failures).await {
            let interval = scheduler.config.log_interval;
            tokio::select! {
                biased;
                () = scheduler.fail(error, |report| &mut report.log_error, &mut failures, interval) => {}
                _ = backup.changed() => {}
            }
        }
    }
}

/// Continues the archive until this node no longer leads, or the destination is to be listed again.
async fn session(scheduler: &Scheduler, failures: &mut u32) -> Result<()> {
    let source = scheduler.handle.backups().source().ok_or_else(|| Error::of("the node has stopped"))?;
    // Read before the listing, so that a backup which ends meanwhile is in one of the two.
    let in_progress = scheduler.in_progress.borrow().clone();
    let mut catalog = match scheduler.timelines.current().await? {
        Some(timeline) => scheduler.catalog(&timeline).await?,
        None => Catalog::default(),
    };
    // The log after a backup is archived from its start, because it may not be kept until its end.
    let unfinished = in_progress.filter(|(timeline, _)| *timeline == catalog.timeline).map(|(_, file)| file);
    catalog.backups.extend(unfinished.map(|file| (file, 0)));
    catalog.backups.sort();
    if catalog.backups.is_empty() {
        scheduler.backup_wanted.notify_one();
        scheduler.pause(BACKUP_WAIT, &scheduler.backups_changed).await;
        return Ok(());
    }
    scheduler.catch_up().await?;
    let voids = catalog.voids.clone();
    let (timeline, span) = (catalog.timeline.clone(), resume(scheduler, &source, catalog).await?);
    // The status counts only what can be restored.
    let (mut point, is_restorable) = (span.end, Some(span.from) != unfinished);
    let note =
        |index| if is_restorable { scheduler.note_archived(index) } else { scheduler.release_log(index) };
    note(point.index);
    while scheduler.leads() {
        let (goal, began_ms) = (source.applied(), unix_ms());
        while point.index < goal && scheduler.leads() {
            if source.voids().iter().any(|void| !voids.contains(void)) {
                // The next session records the decision.
                return Ok(());
            }
            point = append(scheduler, &source, &timeline, point).await?;
            note(point.index);
            scheduler.status.lock().log_error.clear();
        }
        if point.index >= goal && is_restorable {
            let mut report = scheduler.status.lock();
            (report.caught_up_ms, report.log_error, *failures) = (began_ms, String::new(), 0);
        }
        let has_changed = tokio::select! {
            biased;
            has_changed = scheduler.pause(scheduler.config.log_interval, &scheduler.backups_changed) => has_changed,
            () = scheduler.until_purge_waits() => false,
        };
        if has_changed {
            break;
        }
    }
    Ok(())
}

/// Returns the earliest span of the archived log that this node can continue, so that it fills a gap if it has the
/// entries.
async fn resume(scheduler: &Scheduler, source: &Source, catalog: Catalog) -> Result<Span> {
    let spans = catalog.spans();
    for (gaps, span) in spans.iter().enumerate() {
        if scheduler.lacks_entry_after(span.end.index) {
            continue;
        }
        match source.verify(span.end).await {
            Ok(()) => {
                scheduler.status.lock().gaps = gaps;
                return Ok(*span);
            }
            Err(LogError::Missing(index)) => scheduler.note_missing(index),
            Err(LogError::Diverged(_)) => {}
        }
    }
    scheduler.backup_wanted.notify_one();
    let end = spans.last().map_or(0, |span| span.end.index);
    Err(Error(format!(
        "the archived log cannot be continued after entry {end}; it resumes after a new backup"
    )))
}

/// Stores one segment, and returns its end.
async fn append(scheduler: &Scheduler, source: &Source, timeline: &str, before: Point) -> Result<Point> {
    let (frames, last) = source.read(before, TARGET_BYTES).await.map_err(|error| {
        if let LogError::Missing(index) = error {
            scheduler.note_missing(index);
        }
        Error::of(error)
    })?;
    let clock = scheduler.clock().await?;
    let path = LogFile { first: before.index + 1, last, time_ms: clock.unix_ms }.path(timeline);
    scheduler
        .with_archive(move |archive| archive.put_segment(&path, before, clock.offset_ms, &frames))
        .await?;
    Ok(last)
}
