//! The one thread that writes the log: everything that waits goes to disk in one batch with one sync.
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
use super::extent::Reach;
use super::queue::{self, Receiver, Sender};
use super::window;
use crate::TypeConfig;
use crate::disk_space::{DiskSpace, Room};
use crate::failure;
use crate::host::{self, Bug, has_bug};
use crate::types::{Entry, LogId, Vote};

/// A batch is closed at this many bytes of entries; what still waits comes in the next.
const MAX_BATCH_BYTES: usize = 32 * 1024 * 1024;

/// A committed log id that no other write has carried to disk after this time goes there by itself.
const COMMITTED_ALONE_AFTER: Duration = Duration::from_millis(10);

/// Who is told when a write is on disk.
pub(super) type Done = oneshot::Sender<io::Result<()>>;

/// One write. They take effect in the order in which they are sent.
pub(super) enum Job {
    /// Adds entries.
    Append {
        /// The entries.
        entries: Vec<Entry>,
        /// The append's number in the window.
        ticket: u64,
        /// When it came.
        came: Instant,
        /// Who is told; none if it was said already that all is well.
        flushed: Option<LogFlushed<TypeConfig>>,
    },
    /// Sets the vote; always synced.
    Vote(Vote, Done),
    /// Something is committed, which the window knows. Nobody waits for it: it is written with what comes next.
    Committed,
    /// Removes entries from an index to the end (exclusive).
    Truncate(std::ops::Range<u64>, Done),
    /// Removes entries up to and with this one.
    Purge {
        /// Where the removed entries begin.
        first: u64,
        /// The last one removed.
        upto: LogId,
        /// Who is told.
        done: Done,
    },
}

/// The sending side. The thread ends, with everything written, when this is dropped.
pub(super) struct Writer {
    // openraft waits for each of its writes before it does the next, so the queue is as long as there are callers.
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
            tokio::spawn(state.run());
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

    /// Hands a write over. If the thread is gone, whoever waits for the write learns it by its sender being dropped.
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
            // A panic of it was printed where it happened.
            let _ = thread.join();
        }
    }
}

struct Thread {
    shared: Arc<Core>,
    queue: Receiver<Job>,
    /// How far the log is, on disk or not.
    written: Reach,
    /// The committed log id that was written last.
    committed: Option<LogId>,
    /// Whether there may be another one that nobody tells of. Behind each write a commit mostly follows.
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
                Err(RecvTimeoutError::Timeout) => self.attend_to_committed().await,
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        self.attend_to_committed().await;
        if self.failure.is_none()
            && let Err(error) = self.shared.extent().sync()
        {
            tracing::warn!(%error, "cannot sync the extent file of the Raft log");
        }
    }

    /// Writes this job and all that wait, then tells whoever asked.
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
        // The log is never shorter than what is said of it.
        let known = self.shared.extent().reach();
        if least < known.end {
            self.extend(Reach { end: least, ..known }, true)?;
        }
        let sync = jobs.iter().any(|job| match job {
            Job::Append { .. } if has_bug(Bug::AckBeforeSync) => false,
            Job::Vote(..) if has_bug(Bug::VoteNotSynced) => false,
            Job::Append { .. } => self.shared.options.durability == Durability::Fsync,
            Job::Committed => false,
            Job::Vote(..) | Job::Truncate(..) | Job::Purge { .. } => true,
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

    /// Says how far the log is, of what a sync has covered.
    fn extend(&self, reach: Reach, sync: bool) -> DiskResult<()> {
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
            Job::Purge { upto, done, .. } => {
                self.shared.disk.keep_spare_files(self.shared.space.room() == Room::Enough);
                // The entries are gone for every reader; their room on disk can be had back later too.
                if result.is_ok()
                    && let Err(error) = self.shared.disk.drop_files_before(upto.index + 1)
                {
                    tracing::warn!(%error, "the files of purged log entries could not be removed");
                }
                let _ = done.send(told());
            }
            Job::Vote(_, done) | Job::Truncate(_, done) => {
                // Whoever asked may have been cancelled.
                let _ = done.send(told());
            }
            Job::Committed => {}
        }
    }

    /// Puts the committed log id on disk, which no write has carried there. If one has, there is nothing to look after
    /// until the next write, or until somebody tells.
    async fn attend_to_committed(&mut self) {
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
        let committed = self.shared.window().attend();
        if let Some(committed) = committed.filter(|_| committed != self.committed) {
            self.shared.disk.write(&[Change::Committed(committed)], false)?;
        }
        completed(&*self.shared.disk, self.shared.disk.sync()).await?;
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
        Job::Truncate(indexes, _) => Some(Change::Truncate(indexes.clone())),
        Job::Purge { first, upto, .. } => Some(Change::Purge { first: *first, upto: *upto }),
    }
}

/// How far the log is after a job, if it was so far before.
fn reached(before: Reach, job: &Job) -> Reach {
    match job {
        Job::Append { entries, .. } => {
            let end = entries.last().map_or(before.end, |last| last.log_id.index + 1);
            Reach { end, ..before }
        }
        Job::Vote(vote, _) => Reach { vote: Some(*vote), ..before },
        Job::Truncate(indexes, _) => Reach { end: before.end.min(indexes.start), ..before },
        Job::Purge { upto, .. } => Reach { end: before.end.max(upto.index + 1), ..before },
        Job::Committed => before,
    }
}

fn bytes(job: &Job) -> usize {
    match job {
        Job::Append { entries, .. } => entries.iter().map(window::size).sum(),
        _ => 0,
    }
}
