//! Writes log lines on a dedicated thread, so that logging does not block on a disk or a terminal.
//!
//! Lines wait in a bounded queue. When it is full they are dropped, and the log reports how many. Error lines are
//! flushed before the logging call returns, because the process may be about to exit.

use std::borrow::Cow;
use std::io::{self, IsTerminal, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

use super::rotation::{Bounds, LogFile};

/// The maximum total size of queued lines.
const MAX_WAITING_BYTES: usize = 16 * 1024 * 1024;
/// How long a logging call waits for an error line to be written.
const ERROR_FLUSH_TIMEOUT: Duration = Duration::from_millis(200);
/// The minimum interval between reports of write failures on standard error.
const ERROR_REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// The log's destination.
pub(super) enum Sink {
    Stderr,
    File(LogFile),
}

enum Job {
    Line(Vec<u8>),
    Reopen,
    /// Signals when all earlier lines are written.
    Flush(Sender<()>),
}

#[derive(Default)]
struct Counts {
    waiting: AtomicUsize,
    lost: AtomicU64,
    max_bytes: AtomicU64,
    max_files: AtomicU32,
}

/// A handle to the writer thread. Cheap to clone.
#[derive(Clone)]
pub(super) struct LogWriter {
    jobs: Sender<Job>,
    shared: Arc<Counts>,
}

impl LogWriter {
    /// Starts the thread. It lives as long as the process.
    pub(super) fn start(sink: Sink, bounds: Bounds) -> io::Result<Self> {
        let (jobs, queue) = channel();
        let writer = Self { jobs, shared: Arc::default() };
        writer.bound(bounds);
        let thread = Thread { sink, queue, shared: Arc::clone(&writer.shared), complained: None };
        std::thread::Builder::new().name("log".to_owned()).spawn(move || thread.run())?;
        Ok(writer)
    }

    /// Updates the rotation limits.
    pub(super) fn bound(&self, bounds: Bounds) {
        self.shared.max_bytes.store(bounds.max_bytes, Ordering::Relaxed);
        self.shared.max_files.store(bounds.max_files, Ordering::Relaxed);
    }

    /// Reopens the log file by its path.
    pub(super) fn reopen(&self) {
        // The thread runs until the process exits.
        let _ = self.jobs.send(Job::Reopen);
    }

    /// Waits until all earlier lines are written, for at most `patience`.
    pub(super) fn flush(&self, patience: Duration) {
        let (done, wait) = channel();
        if self.jobs.send(Job::Flush(done)).is_ok() {
            // The caller continues after a timeout too.
            let _ = wait.recv_timeout(patience);
        }
    }

    fn add(&self, line: &[u8]) {
        let before = self.shared.waiting.fetch_add(line.len(), Ordering::AcqRel);
        if before + line.len() > MAX_WAITING_BYTES || self.jobs.send(Job::Line(line.to_owned())).is_err() {
            self.shared.waiting.fetch_sub(line.len(), Ordering::AcqRel);
            self.shared.lost.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// The writer for a single log event.
pub(super) struct LineWriter {
    writer: LogWriter,
    is_error: bool,
}

impl Write for LineWriter {
    /// Called once per event, with the complete line.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.writer.add(line);
        if self.is_error {
            self.writer.flush(ERROR_FLUSH_TIMEOUT);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<'a> MakeWriter<'a> for LogWriter {
    type Writer = LineWriter;

    fn make_writer(&'a self) -> LineWriter {
        LineWriter { writer: self.clone(), is_error: false }
    }

    fn make_writer_for(&'a self, metadata: &Metadata<'_>) -> LineWriter {
        LineWriter { writer: self.clone(), is_error: *metadata.level() == Level::ERROR }
    }
}

struct Thread {
    sink: Sink,
    queue: Receiver<Job>,
    shared: Arc<Counts>,
    complained: Option<Instant>,
}

impl Thread {
    fn run(mut self) {
        while let Ok(job) = self.queue.recv() {
            match job {
                Job::Line(line) => self.write(&line),
                Job::Reopen => {
                    if let Sink::File(file) = &mut self.sink {
                        let reopened = file.reopen();
                        self.report_failure(reopened);
                    }
                }
                Job::Flush(done) => {
                    // The receiver may have timed out.
                    let _ = done.send(());
                }
            }
        }
    }

    fn write(&mut self, line: &[u8]) {
        let bounds = Bounds {
            max_bytes: self.shared.max_bytes.load(Ordering::Relaxed),
            max_files: self.shared.max_files.load(Ordering::Relaxed),
        };
        let written = match &mut self.sink {
            Sink::Stderr => io::stderr().write_all(&one_line(line, || io::stderr().is_terminal())),
            Sink::File(file) => file.append(&one_line(line, || false), bounds),
        };
        self.report_failure(written);
        self.shared.waiting.fetch_sub(line.len(), Ordering::AcqRel);
        let lost = self.shared.lost.swap(0, Ordering::Relaxed);
        if lost > 0 {
            tracing::warn!(lost, "log lines were dropped: they arrived faster than they could be written");
        }
    }

    /// Reports a write failure on standard error, rate-limited.
    fn report_failure(&mut self, result: io::Result<()>) {
        let Err(error) = result else { return };
        if self.complained.is_none_or(|at| at.elapsed() >= ERROR_REPORT_INTERVAL) {
            self.complained = Some(Instant::now());
            // If standard error fails too, there is nowhere to report it.
            let _ = writeln!(io::stderr(), "raft-proxy: the log cannot be written or rotated: {error}");
        }
    }
}

/// Escapes the control characters inside a line, so that a client's text cannot forge another line. A line in colour keeps
/// its escape sequences.
fn one_line(line: &[u8], has_colour: impl FnOnce() -> bool) -> Cow<'_, [u8]> {
    let text = line.strip_suffix(b"\n").unwrap_or(line);
    if !text.iter().any(u8::is_ascii_control) {
        return line.into();
    }
    let kept: &[u8] = if has_colour() { b"\t\x1b" } else { b"\t" };
    let mut escaped = Vec::with_capacity(line.len());
    for byte in text {
        if byte.is_ascii_control() && !kept.contains(byte) {
            escaped.extend(byte.escape_ascii());
        } else {
            escaped.push(*byte);
        }
    }
    escaped.push(b'\n');
    escaped.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NO_BOUNDS: Bounds = Bounds { max_bytes: 0, max_files: 1 };

    #[test]
    fn concurrent_lines_are_intact_and_ordered_per_thread() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log");
        let writer = LogWriter::start(Sink::File(LogFile::open(&path).unwrap()), NO_BOUNDS).unwrap();
        std::thread::scope(|scope| {
            for thread in 0..8 {
                let writer = &writer;
                scope.spawn(move || {
                    for line in 0..500 {
                        writer.make_writer().write_all(format!("{thread} {line}\n").as_bytes()).unwrap();
                    }
                });
            }
        });
        writer.flush(Duration::from_secs(10));
        let text = std::fs::read_to_string(&path).unwrap();
        for thread in 0..8 {
            let own = text.lines().filter_map(|line| line.strip_prefix(&format!("{thread} ")));
            let wanted: Vec<String> = (0..500).map(|line| line.to_string()).collect();
            assert_eq!(own.collect::<Vec<_>>(), wanted);
        }
    }

    #[test]
    fn lines_over_the_queue_limit_are_dropped_and_counted() {
        let (jobs, queue) = channel();
        let writer = LogWriter { jobs, shared: Arc::default() };
        let line = vec![b'x'; MAX_WAITING_BYTES / 2];
        for _ in 0..5 {
            writer.add(&line);
        }
        assert_eq!(writer.shared.lost.load(Ordering::Relaxed), 3);
        assert_eq!(queue.try_iter().count(), 2);
    }

    #[test]
    fn a_line_is_dropped_only_above_the_queue_limit() {
        for bytes in MAX_WAITING_BYTES - 1..=MAX_WAITING_BYTES + 1 {
            let (jobs, queue) = channel();
            let writer = LogWriter { jobs, shared: Arc::default() };
            writer.add(&vec![0; bytes - 1]);
            writer.add(b"\n");
            assert_eq!(queue.try_iter().count(), if bytes <= MAX_WAITING_BYTES { 2 } else { 1 });
        }
    }
}
