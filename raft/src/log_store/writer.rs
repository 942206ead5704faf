//! The log's writer thread. It writes all queued jobs as one batch with one sync (group commit).
//!
//! The code is async so that a simulated host can run it as a task. In a thread it blocks, and never yields.

use std::io;
use std::sync::mpsc::RecvTimeoutError;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use conf::Durability;
use openraft::storage::LogFlushed;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::core::Core;
use super::device::{Change, Device, DiskError, DiskResult};
use super::extent::HighWaterMark;
use super::queue::{self, Receiver, Sender};
use super::window;
use crate::disk_space::{DiskSpace, Room};
use crate::host::{self, Bug, has_bug};
use crate::types::{Entry, LogId, Vote};
use crate::{TypeConfig, failure};

/// A batch is closed once its entries reach this size. Remaining jobs go into the next batch.
pub(super) const MAX_BATCH_BYTES: usize = 32 * 1024 * 1024;

/// The committed log ID is written on its own if no other write has carried it within this time.
const COMMITTED_ALONE_AFTER: Duration = Duration::from_millis(10);

/// Receives the result of a write once it is durable.
pub(super) type Done = oneshot::Sender<io::Result<()>>;

/// One write. They take effect in the order in which they are sent.
pub(super) enum Job {
    /// Adds entries.
    Append {
        entries: Vec<Entry>,
        /// The append's number in the window.
        ticket: u64,
        /// When the append was submitted.
        came: Instant,
        /// openraft's callback. `None` if the append was already reported as complete.
        flushed: Option<LogFlushed<TypeConfig>>,
    },
    /// Sets the vote; always synced.
    Vote(Vote, Done),
    /// The committed log ID in the window has changed. It is stored with the next write, and nothing waits for it.
    Committed,
    /// Removes the entries from this index on.
    Truncate(u64, Done),
    /// Removes the entries up to and including this one.
    Purge(LogId, Done),
}

/// The handle of the writer thread. Dropping it writes all queued jobs and joins the thread.
pub(super) struct Writer {
    // The queue needs no bound: apart from a leader's own appends, openraft waits for each write before the next.
    jobs: Mutex<Option<Sender<Job>>>,
    thread: Option<JoinHandle<()>>,
    space: Arc<DiskSpace>,
}

impl Writer {
    /// Starts the thread.
    pub(super) fn start(shared: Arc<Core>) -> io::Result<Self> {
        let is_simulated = host::simulated().is_some();
        let (jobs, queue) = if is_simulated { queue::for_task() } else { queue::for_thread() };
        let (written, committed) = (shared.extent().reach(), shared.window().committed);
        let space = Arc::clone(&shared.space);
        let state =
            Thread { shared, queue, written, committed, attends: false, unsynced: false, failure: None };
        let thread = if is_simulated {
            crate::spawn(state.run());
            None
        } else {
            let run = move || {
                state.shared.space.serve_thread();
                futures_executor::block_on(state.run());
            };
            Some(std::thread::Builder::new().name("raft-log".to_owned()).spawn(run)?)
        };
        Ok(Self { jobs: Mutex::new(Some(jobs)), thread, space })
    }

    /// Queues a job. If the thread has exited, the job's completion sender is dropped, which notifies the waiter.
    pub(super) fn send(&self, job: Job) {
        if let Some(jobs) = self.jobs.lock().unwrap_or_else(PoisonError::into_inner).as_ref() {
            jobs.send(job);
        }
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.jobs.lock().unwrap_or_else(PoisonError::into_inner).take();
        self.space.close();
        if let Some(thread) = self.thread.take() {
            // The panic hook has already reported any panic.
            let _ = thread.join();
        }
    }
}

struct Thread {
    shared: Arc<Core>,
    queue: Receiver<Job>,
    /// The end index and vote written so far, synced or not.
    written: HighWaterMark,
    /// The committed log id that was written last.
    committed: Option<LogId>,
    /// Whether to poll for a new committed log ID without being notified. Set after each write, because a commit
    /// usually follows.
    attends: bool,
    /// Whether [`Self::committed`] is written and not synced.
    unsynced: bool,
    /// The first failure. What a disk holds after a failed sync is unknown, and a second sync that succeeds proves
    /// nothing: from then on every write fails.
    failure: Option<DiskError>,
}

impl Thread {
    async fn run(mut self) {
        loop {
            self.shared.durable.set_working(false);
            let next = self.queue.recv(self.attends.then_some(COMMITTED_ALONE_AFTER)).await;
            self.shared.durable.set_working(true);
            match next {
                Ok(Job::Committed) => self.attends = true,
                Ok(job) => self.write(job).await,
                Err(RecvTimeoutError::Timeout) => self.persist_committed().await,
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        self.persist_committed().await;
        if self.failure.is_none()
            && let Err(error) = self.shared.extent().sync()
        {
            tracing::warn!(%error, "cannot sync the extent file of the Raft log");
        }
    }

    /// Writes this job and the queued ones as one batch, then completes them.
    async fn write(&mut self, first: Job) {
        let mut jobs = vec![first];
        let mut bytes = jobs.iter().map(bytes).sum::<usize>();
        while bytes < MAX_BATCH_BYTES
            && let Some(job) = self.queue.try_recv()
        {
            bytes += self::bytes(&job);
            jobs.push(job);
        }
        let result = match &self.failure {
            Some(failure) => Err(failure.clone()),
            None => self.commit(&jobs).await,
        };
        if let Err(failure) = &result {
            self.fail(failure);
        }
        for job in jobs {
            self.finish(job, &result);
        }
    }

    /// Writes the jobs.
    async fn commit(&mut self, jobs: &[Job]) -> DiskResult<()> {
        let mut changes: Vec<Change<'_>> = jobs.iter().filter_map(change).collect();
        let (mut reach, mut least) = (self.written, self.written.end);
        for job in jobs {
            reach = reached(reach, job);
            least = least.min(reach.end);
        }
        let committed = self.shared.window().attend();
        self.attends = true;
        let is_news = committed != self.committed;
        changes.extend(committed.filter(|_| is_news).map(Change::Committed));
        // Lower the extent before truncating, so that the log is never shorter than its recorded extent.
        let known = self.shared.extent().reach();
        if least < known.end {
            self.extend(HighWaterMark { end: least, ..known }, true)?;
        }
        let sync = jobs.iter().any(|job| match job {
            Job::Append { .. } if has_bug(Bug::AckBeforeSync) => false,
            Job::Vote(..) if has_bug(Bug::VoteNotSynced) => false,
            Job::Append { .. } => self.shared.options.durability == Durability::Fsync,
            Job::Committed => false,
            Job::Vote(..) | Job::Truncate(..) | Job::Purge(..) => true,
        });
        let began = Instant::now();
        let disk = &*self.shared.disk;
        self.shared.durable.during(async { completed(disk, disk.write(&changes, sync)).await }).await?;
        self.written = reach;
        if sync {
            self.shared.timing.synced(began.elapsed());
            self.extend(reach, false)?;
        }
        self.shared.counters.written(sync);
        // A sync covers everything written before it.
        self.unsynced = !sync && (self.unsynced || is_news);
        self.committed = committed;
        Ok(())
    }

    /// Records the synced end index and vote in the extent file.
    fn extend(&self, reach: HighWaterMark, sync: bool) -> DiskResult<()> {
        let mut extent = self.shared.extent();
        let set = extent.set(reach).and_then(|()| if sync { extent.sync() } else { Ok(()) });
        set.map_err(|error| DiskError::Extent(error.to_string()))
    }

    fn finish(&self, job: Job, result: &DiskResult<()>) {
        let told = || result.clone().map_err(io::Error::other);
        match job {
            Job::Append { ticket, came, flushed, .. } => {
                if result.is_ok() {
                    self.shared.change_window(|window| window.set_durable(ticket));
                }
                self.shared.timing.appended(came);
                match (flushed, result) {
                    (Some(flushed), _) => flushed.log_io_completed(told()),
                    (None, Ok(())) => {}
                    (None, Err(failure)) => {
                        failure::fail(format!("the Raft log cannot be written: {failure}"))
                    }
                }
            }
            Job::Purge(_, done) => {
                self.shared.disk.keep_spare_files(self.shared.space.room() == Room::Enough);
                // Readers no longer see the entries, so a failure only delays freeing their space.
                if result.is_ok()
                    && let Err(error) = self.shared.disk.drop_purged_files()
                {
                    tracing::warn!(%error, "the files of purged log entries could not be removed");
                }
                let _ = done.send(told());
            }
            Job::Vote(_, done) | Job::Truncate(_, done) => {
                // The caller may have been cancelled.
                let _ = done.send(told());
            }
            Job::Committed => {}
        }
    }

    /// Makes the committed log ID durable if no write has done so. Once it is current, polling stops until the next
    /// write or notification.
    async fn persist_committed(&mut self) {
        let is_done = |this: &Self| !this.unsynced && this.shared.window().is_attended_to(this.committed);
        if self.failure.is_none()
            && !is_done(self)
            && let Err(failure) = self.sync_committed().await
        {
            self.fail(&failure);
        }
        self.attends = self.failure.is_none() && !is_done(self);
    }

    async fn sync_committed(&mut self) -> DiskResult<()> {
        let (committed, began) = (self.shared.window().attend(), Instant::now());
        if let Some(committed) = committed.filter(|_| committed != self.committed) {
            self.shared.disk.write(&[Change::Committed(committed)], false)?;
        }
        completed(&*self.shared.disk, self.shared.disk.sync()).await?;
        // On a slow disk, these can alternate with the appends and take half of the time.
        self.shared.durable.sample(began);
        (self.committed, self.unsynced) = (committed, false);
        self.extend(self.written, false)?;
        self.shared.counters.written(true);
        Ok(())
    }

    fn fail(&mut self, failure: &DiskError) {
        if self.failure.is_none() {
            let path = self.shared.disk.path().display();
            tracing::error!(%path, %failure, "the Raft log cannot be written: stopping this node");
            self.failure = Some(failure.clone());
        }
    }
}

/// Waits for the completion of the write or sync that has returned `result`.
async fn completed(device: &dyn Device, result: DiskResult<()>) -> DiskResult<()> {
    if let Some(completion) = device.completion() {
        completion.await;
    }
    result
}

fn change(job: &Job) -> Option<Change<'_>> {
    match job {
        Job::Append { entries, .. } => Some(Change::Append(entries)),
        Job::Vote(vote, _) => Some(Change::Vote(*vote)),
        Job::Committed => None,
        Job::Truncate(since, _) => Some(Change::Truncate(*since)),
        Job::Purge(upto, _) => Some(Change::Purge(*upto)),
    }
}

/// The log's end index and vote after `job`.
fn reached(before: HighWaterMark, job: &Job) -> HighWaterMark {
    match job {
        Job::Append { entries, .. } => {
            let end = entries.last().map_or(before.end, |last| last.log_id.index + 1);
            HighWaterMark { end, ..before }
        }
        Job::Vote(vote, _) => HighWaterMark { vote: Some(*vote), ..before },
        Job::Truncate(since, _) => HighWaterMark { end: before.end.min(*since), ..before },
        Job::Purge(upto, _) => HighWaterMark { end: before.end.max(upto.index + 1), ..before },
        Job::Committed => before,
    }
}

fn bytes(job: &Job) -> usize {
    match job {
        Job::Append { entries, .. } => entries.iter().map(window::size).sum(),
        _ => 0,
    }
}
