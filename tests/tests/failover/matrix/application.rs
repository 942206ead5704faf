//! One library in one connection mode: a producer and a worker from `tests/apps/queues`.
//!
//! Both get `MODE`, `NODES`, `PASSWORD`, `QUEUE` and `JOB_RATE` in their environment. They print `sent JOB` once a job
//! is acknowledged, `done JOB` when it runs, and `error TEXT`. A job is its creation time in Unix milliseconds.
//! `resent push` and `resent pop` mean that the library has abandoned a call and repeats it.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::ops::Range;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};

use adapter::clock::unix_ms;

use super::PASSWORD;

/// The default of `JOB_RATE`, in jobs per second. All applications together must not saturate a slow machine.
const JOB_RATE: usize = 2;

#[derive(Default)]
struct Events {
    sent: Vec<u64>,
    /// When each job ran.
    done: BTreeMap<u64, Vec<u64>>,
    errors: Vec<(u64, String)>,
    exits: Vec<u64>,
    resent_pushes: Vec<u64>,
    resent_pops: Vec<u64>,
}

/// What an application saw during a period.
#[derive(Debug, Default)]
pub(super) struct Seen {
    pub(super) sent: usize,
    pub(super) lost: usize,
    pub(super) doubled: usize,
    pub(super) exits: usize,
    pub(super) resent_pushes: usize,
    pub(super) resent_pops: usize,
    pub(super) errors: Vec<String>,
    /// The longest time in which no job ran.
    pub(super) pause_ms: u64,
}

pub(super) struct Application {
    pub(super) library: &'static str,
    pub(super) mode: &'static str,
    processes: Vec<(Command, Child)>,
    events: Arc<Mutex<Events>>,
}

impl Application {
    pub(super) fn start(library: &'static str, mode: &'static str, nodes: &[String]) -> Self {
        let python = tests::env::python();
        let (interpreter, file) = match library {
            "Celery" | "RQ" | "redis-py" => (&*python, "jobs.py"),
            "Sidekiq" => ("ruby", "jobs.rb"),
            _ => ("node", "jobs.cjs"),
        };
        let events = Arc::default();
        let start = |role: &str| {
            // During an outage, dozens of retrying clients would starve the nodes that restart.
            let mut command = Command::new("nice");
            command.arg(interpreter);
            command.arg(format!("{}/apps/queues/{file}", env!("CARGO_MANIFEST_DIR")));
            command.args([&library.to_lowercase(), role]).stdout(Stdio::piped());
            command.env("MODE", mode.to_lowercase()).env("NODES", nodes.join(",")).env("PASSWORD", PASSWORD);
            command.env("QUEUE", format!("{library}-{mode}")).env("PYTHONDONTWRITEBYTECODE", "1");
            command.env("JOB_RATE", tests::env::number("JOB_RATE", JOB_RATE).to_string());
            let child = spawn(&mut command, &events);
            (command, child)
        };
        Self { library, mode, processes: ["worker", "producer"].map(start).into(), events }
    }

    /// Restarts and counts the processes that have exited, as a supervisor does.
    pub(super) fn supervise(&mut self) {
        for (command, child) in &mut self.processes {
            if child.try_wait().unwrap().is_some() {
                self.events.lock().unwrap().exits.push(unix_ms());
                *child = spawn(command, &self.events);
            }
        }
    }

    pub(super) fn stop(&mut self) {
        for (_, mut child) in self.processes.drain(..) {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Whether a job has run that was created after this time.
    pub(super) fn works_since(&self, time: u64) -> bool {
        self.events.lock().unwrap().done.range(time..).next().is_some()
    }

    pub(super) fn seen(&self, period: &Range<u64>) -> Seen {
        let Events { sent, done, errors, exits, resent_pushes, resent_pops } = &*self.events.lock().unwrap();
        let count = |times: &[u64]| times.iter().filter(|time| period.contains(*time)).count();
        let sent = sent.iter().filter(|job| period.contains(*job));
        let runs = done.values().flatten().copied().filter(|time| period.contains(time));
        let mut times: Vec<u64> = runs.chain([period.start, period.end]).collect();
        times.sort_unstable();
        Seen {
            sent: sent.clone().count(),
            lost: sent.filter(|job| !done.contains_key(job)).count(),
            // Attribute a duplicate to the earlier run, because a queue may redeliver long after the fault.
            doubled: done
                .values()
                .flat_map(|runs| runs.windows(2))
                .filter(|runs| period.contains(&runs[0]))
                .count(),
            exits: count(exits),
            resent_pushes: count(resent_pushes),
            resent_pops: count(resent_pops),
            errors: errors
                .iter()
                .filter(|(time, _)| period.contains(time))
                .map(|(_, text)| text.clone())
                .collect(),
            pause_ms: times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap(),
        }
    }
}

fn spawn(command: &mut Command, events: &Arc<Mutex<Events>>) -> Child {
    let mut child = command.spawn().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let (output, events) = (BufReader::new(child.stdout.take().unwrap()), Arc::clone(events));
    std::thread::spawn(move || {
        for line in output.lines().map_while(Result::ok) {
            let mut events = events.lock().unwrap();
            match line.split_once(' ') {
                Some(("sent", job)) => events.sent.push(job.parse().unwrap()),
                Some(("done", job)) => events.done.entry(job.parse().unwrap()).or_default().push(unix_ms()),
                Some(("error", text)) => events.errors.push((unix_ms(), text.to_owned())),
                Some(("resent", "push")) => events.resent_pushes.push(unix_ms()),
                Some(("resent", "pop")) => events.resent_pops.push(unix_ms()),
                _ => eprintln!("{line}"),
            }
        }
    });
    child
}

impl Drop for Application {
    fn drop(&mut self) {
        self.stop();
    }
}
