//! The leader appends applied entries to the archive.

use std::sync::Arc;
use std::time::Duration;

use adapter::clock::unix_ms;
use raft::backup::{LogError, Point, Source};

use super::catalog::{Catalog, LogFile};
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
        if let Err(error) = session(&scheduler, &mut failures).await {
            let interval = scheduler.config.log_interval;
            scheduler.fail(error, |report| &mut report.log_error, &mut failures, interval).await;
        }
    }
}

/// Continues the archive until this node no longer leads, or the destination is to be listed again.
async fn session(scheduler: &Scheduler, failures: &mut u32) -> Result<()> {
    let source = scheduler.handle.backups().source().ok_or_else(|| Error::of("the node has stopped"))?;
    let catalog = match scheduler.timelines.current().await? {
        Some(timeline) => scheduler.catalog(&timeline).await?,
        None => Catalog::default(),
    };
    if catalog.backups.is_empty() {
        scheduler.backup_wanted.notify_one();
        scheduler.pause(BACKUP_WAIT, &scheduler.backup_stored).await;
        return Ok(());
    }
    scheduler.catch_up().await?;
    let voids = catalog.voids.clone();
    let (timeline, mut point) = (catalog.timeline.clone(), resume(scheduler, &source, catalog).await?);
    scheduler.note_archived(point.index);
    while scheduler.leads() {
        let (goal, began_ms) = (source.applied(), unix_ms());
        while point.index < goal && scheduler.leads() {
            if source.voids().iter().any(|void| !voids.contains(void)) {
                // The next session records the decision.
                return Ok(());
            }
            point = append(scheduler, &source, &timeline, point).await?;
            scheduler.note_archived(point.index);
            scheduler.status.lock().log_error.clear();
        }
        if point.index >= goal {
            let mut report = scheduler.status.lock();
            (report.caught_up_ms, report.log_error, *failures) = (began_ms, String::new(), 0);
        }
        if scheduler.pause(scheduler.config.log_interval, &scheduler.backup_stored).await {
            break;
        }
    }
    Ok(())
}

/// Returns the earliest end of the archived log from which this node can continue, so that it fills a gap if it has the
/// entries.
async fn resume(scheduler: &Scheduler, source: &Source, catalog: Catalog) -> Result<Point> {
    let spans = catalog.spans();
    for (gaps, span) in spans.iter().enumerate() {
        if scheduler.lacks_entry_after(span.end.index) {
            continue;
        }
        match source.verify(span.end).await {
            Ok(()) => {
                scheduler.status.lock().gaps = gaps;
                return Ok(span.end);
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
