//! The thread that writes. Lines wait in memory, up to a bound, as long as the file does not take them.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

use super::event::Record;
use super::file::AuditFile;
use super::repeats::Repeats;

/// Lines that wait to be written; each has a few KiB at most.
const MAX_WAITING: usize = 8192;
/// Lines that are written, and synced, together.
const TOGETHER: usize = 1024;
/// How often is looked at events that are gathered.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// How soon a file that has failed is tried again.
const RETRY: Duration = Duration::from_millis(500);
/// How often the log says that it fails.
const COMPLAINT_INTERVAL: Duration = Duration::from_secs(60);

/// Ends when a line is in the file.
pub(super) type Written = oneshot::Receiver<()>;

enum Job {
    Record(Record, oneshot::Sender<()>),
    /// Tells when everything before it is written.
    Flush(Sender<()>),
}

#[derive(Default)]
struct State {
    waiting: AtomicUsize,
    lost: AtomicU64,
    fails: AtomicBool,
}

/// The way to the thread.
pub(super) struct Writer {
    jobs: Sender<Job>,
    state: Arc<State>,
}

impl Writer {
    /// Starts the thread. It lives as long as this.
    pub(super) fn start(file: AuditFile) -> io::Result<Self> {
        let (jobs, queue) = channel();
        let state = Arc::<State>::default();
        let thread =
            Thread { file, queue, state: Arc::clone(&state), repeats: Repeats::default(), complained: None };
        std::thread::Builder::new().name("audit".to_owned()).spawn(move || thread.run())?;
        Ok(Self { jobs, state })
    }

    /// Hands a line over; none if too many wait, and this one is lost.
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

    /// Whether the file has not taken the last line that it was given.
    pub(super) fn fails(&self) -> bool {
        self.state.fails.load(Ordering::Relaxed)
    }

    /// Waits until everything before is written, for so long; whether it is.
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
            let jobs: Vec<Job> = first.into_iter().chain(self.queue.try_iter().take(TOGETHER)).collect();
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
            // Whoever waited may have gone on.
            for done in written {
                let _ = done.send(());
            }
            for done in flushed {
                let _ = done.send(());
            }
        }
    }

    /// The next job, or nothing when it is time to look at what is gathered; none at the end.
    fn next(&self) -> Option<Option<Job>> {
        use std::sync::mpsc::RecvTimeoutError::{Disconnected, Timeout};
        if self.repeats.is_empty() {
            return self.queue.recv().ok().map(Some);
        }
        match self.queue.recv_timeout(LOOK_INTERVAL) {
            Ok(job) => Some(Some(job)),
            Err(Timeout) => Some(None),
            Err(Disconnected) => None,
        }
    }

    /// Writes all of them, however long that takes: those behind them wait, up to the bound.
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

    /// Goes on behind the first `done` of them. What could not be synced may be gone, and is written once more.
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
        if self.complained.is_none_or(|at| at.elapsed() >= COMPLAINT_INTERVAL) {
            self.complained = Some(Instant::now());
            let (waiting, lost) =
                (self.state.waiting.load(Ordering::Relaxed), self.state.lost.load(Ordering::Relaxed));
            tracing::error!(%error, waiting, lost, "the audit log cannot be written");
        }
    }
}
