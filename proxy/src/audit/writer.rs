//! The audit writer thread. Records wait in a bounded queue while the file is not writable.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

use super::event::Record;
use super::file::AuditFile;
use super::repeats::Repeats;

/// The maximum number of queued records, each of a few KiB at most.
const MAX_WAITING: usize = 8192;
/// How many further queued jobs join the first in one write and sync.
const MAX_BATCH: usize = 1024;
/// How often aggregation windows are checked for expiry.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The delay before a failed write is retried.
const RETRY: Duration = Duration::from_millis(500);
/// The minimum interval between log messages about write failures.
const ERROR_REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// Resolves when a record has been written.
pub(super) type Written = oneshot::Receiver<()>;

enum Job {
    Record(Record, oneshot::Sender<()>),
    /// Signals when all earlier records are written.
    Flush(Sender<()>),
}

#[derive(Default)]
struct State {
    waiting: AtomicUsize,
    lost: AtomicU64,
    fails: AtomicBool,
}

/// A handle to the writer thread.
pub(super) struct Writer {
    jobs: Sender<Job>,
    state: Arc<State>,
}

impl Writer {
    /// Starts the thread, which exits when the handle is dropped.
    pub(super) fn start(file: AuditFile) -> io::Result<Self> {
        let (jobs, queue) = channel();
        let state = Arc::<State>::default();
        let thread =
            Thread { file, queue, state: Arc::clone(&state), repeats: Repeats::default(), complained: None };
        std::thread::Builder::new().name("audit".to_owned()).spawn(move || thread.run())?;
        Ok(Self { jobs, state })
    }

    /// Queues a record. Returns `None` and drops the record if the queue is full.
    pub(super) fn add(&self, record: Record) -> Option<Written> {
        let (done, written) = oneshot::channel();
        let waiting = self.state.waiting.fetch_add(1, Ordering::AcqRel);
        if waiting >= MAX_WAITING || self.jobs.send(Job::Record(record, done)).is_err() {
            self.state.waiting.fetch_sub(1, Ordering::AcqRel);
            self.state.lost.fetch_add(1, Ordering::Relaxed);
            metrics::counter!("raft_proxy_audit_lost_total").increment(1);
            return None;
        }
        Some(written)
    }

    /// Whether the last write failed.
    pub(super) fn fails(&self) -> bool {
        self.state.fails.load(Ordering::Relaxed)
    }

    /// Waits until all earlier records are written. Returns false on timeout.
    pub(super) fn flush(&self, patience: Duration) -> bool {
        let (done, wait) = channel();
        self.jobs.send(Job::Flush(done)).is_ok() && wait.recv_timeout(patience).is_ok()
    }
}

struct Thread {
    file: AuditFile,
    queue: Receiver<Job>,
    state: Arc<State>,
    repeats: Repeats,
    complained: Option<Instant>,
}

impl Thread {
    fn run(mut self) {
        while let Some(first) = self.next() {
            let jobs: Vec<Job> = first.into_iter().chain(self.queue.try_iter().take(MAX_BATCH)).collect();
            let now = Instant::now();
            let (mut records, mut written, mut flushed) = (self.repeats.due(now), Vec::new(), Vec::new());
            for job in jobs {
                match job {
                    Job::Record(record, done) => {
                        records.extend(self.repeats.pass(record, now));
                        written.push(done);
                    }
                    Job::Flush(done) => {
                        records.extend(self.repeats.all());
                        flushed.push(done);
                    }
                }
            }
            let lost = self.state.lost.swap(0, Ordering::Relaxed);
            records.extend((lost > 0).then(|| Record::lost(lost)));
            self.write(&records);
            self.state.waiting.fetch_sub(written.len(), Ordering::AcqRel);
            // The receivers may have timed out.
            for done in written {
                let _ = done.send(());
            }
            for done in flushed {
                let _ = done.send(());
            }
        }
    }

    /// Returns the next job, `Some(None)` when aggregation windows should be checked, or `None` at shutdown.
    fn next(&self) -> Option<Option<Job>> {
        use std::sync::mpsc::RecvTimeoutError::{Disconnected, Timeout};
        if self.repeats.is_empty() {
            return self.queue.recv().ok().map(Some);
        }
        match self.queue.recv_timeout(POLL_INTERVAL) {
            Ok(job) => Some(Some(job)),
            Err(Timeout) => Some(None),
            Err(Disconnected) => None,
        }
    }

    /// Writes the records, retrying indefinitely. Later records queue up meanwhile.
    fn write(&mut self, records: &[Record]) {
        let mut done = 0;
        while let Err(error) = self.try_write(records, &mut done) {
            self.set_fails(true);
            self.complain(&error);
            std::thread::sleep(RETRY);
        }
        if self.state.fails.load(Ordering::Relaxed) {
            self.set_fails(false);
            self.complained = None;
            tracing::info!("the audit log is writable again");
        }
        for record in records {
            metrics::counter!("raft_proxy_audit_lines_total", "event" => record.event.name()).increment(1);
        }
    }

    /// Resumes after the first `done` records. A failed sync may have lost them, so it resets `done`.
    fn try_write(&mut self, records: &[Record], done: &mut usize) -> io::Result<()> {
        for record in records.iter().skip(*done) {
            self.file.append(&record.line())?;
            *done += 1;
        }
        if records.iter().any(|record| record.event.is_change()) {
            self.file.sync().inspect_err(|_| *done = 0)?;
        }
        Ok(())
    }

    fn set_fails(&self, fails: bool) {
        self.state.fails.store(fails, Ordering::Relaxed);
        metrics::gauge!("raft_proxy_audit_failing").set(u8::from(fails));
    }

    fn complain(&mut self, error: &io::Error) {
        if self.complained.is_none_or(|at| at.elapsed() >= ERROR_REPORT_INTERVAL) {
            self.complained = Some(Instant::now());
            let (waiting, lost) =
                (self.state.waiting.load(Ordering::Relaxed), self.state.lost.load(Ordering::Relaxed));
            tracing::error!(%error, waiting, lost, "the audit log cannot be written");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit::event::{Event, Kind, LogPosition, Outcome};

    #[test]
    fn records_are_written_or_reported_lost_around_the_batch_and_queue_limits() {
        for count in (MAX_BATCH - 1..=MAX_BATCH + 2).chain(MAX_WAITING - 1..=MAX_WAITING + 1) {
            let path = tempfile::NamedTempFile::new().unwrap().into_temp_path();
            let config = conf::Audit { max_file_bytes: 0, max_files: 1, fsync: false, file: None };
            let file = AuditFile::open(&config, &path).unwrap();
            let ((jobs, queue), state) = (channel(), Arc::<State>::default());
            let writer = Writer { jobs, state: Arc::clone(&state) };
            let event =
                Event { kind: Kind::Change, user: "", address: None, what: "", outcome: Outcome::Done };
            let record = Record::new(event, LogPosition::default());
            let mut accepted: Vec<_> = (0..count).filter_map(|_| writer.add(record.clone())).collect();
            assert_eq!(accepted.len(), count.min(MAX_WAITING));
            drop(writer);
            Thread { file, queue, state, repeats: Repeats::default(), complained: None }.run();
            assert!(accepted.iter_mut().all(|written| written.try_recv().is_ok()));
            let text = std::fs::read_to_string(&path).unwrap();
            assert_eq!(text.matches("\"change\"").count(), accepted.len());
            assert_eq!(text.contains("\"times\":1}"), count > MAX_WAITING);
        }
    }
}
