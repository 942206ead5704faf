//! Many seeds, in child processes.

use std::io::{self, Read};
use std::ops::{ControlFlow, Range};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use checker::plan::Kind;
use clap::ValueEnum;
use sim::Script;

use crate::bugs::Planted;

/// A seed that runs for this long has a task that never yields, or never lets time advance.
const HUNG_AFTER: Duration = Duration::from_secs(300);

pub(crate) struct Batch {
    pub(crate) seeds: Range<u64>,
    pub(crate) jobs: usize,
    /// Empty for all.
    pub(crate) kinds: Vec<Kind>,
    pub(crate) script: Option<Script>,
    pub(crate) bug: Option<Planted>,
}

pub(crate) struct Outcome {
    pub(crate) seed: u64,
    pub(crate) passed: bool,
    pub(crate) verdict: String,
}

impl Batch {
    /// Runs the seeds. After `each` breaks, no more are started, and it still receives those that are running.
    pub(crate) fn run(&self, mut each: impl FnMut(Outcome) -> ControlFlow<()>) {
        let (next, (done, outcomes)) = (&AtomicU64::new(self.seeds.start), mpsc::sync_channel(0));
        thread::scope(|scope| {
            for done in vec![done; self.jobs] {
                let take =
                    || next.try_update(Ordering::Relaxed, Ordering::Relaxed, |seed| self.after(seed)).ok();
                scope.spawn(move || {
                    std::iter::from_fn(take).try_for_each(|seed| done.send(self.outcome(seed)))
                });
            }
            for outcome in outcomes {
                if each(outcome).is_break() {
                    next.store(self.seeds.end, Ordering::Relaxed);
                }
            }
        });
    }

    fn after(&self, seed: u64) -> Option<u64> {
        self.seeds.contains(&seed).then(|| seed + 1)
    }

    /// The command that runs one seed again.
    pub(crate) fn replay(&self, seed: u64) -> String {
        format!("make simulate SIMULATE='{}'", self.arguments(seed).join(" "))
    }

    fn arguments(&self, seed: u64) -> Vec<String> {
        let kinds: Vec<&str> = self.kinds.iter().map(|kind| kind.name()).collect();
        let kinds = (!kinds.is_empty()).then(|| format!("--kinds={}", kinds.join(",")));
        let script = self.script.and_then(|script| script.to_possible_value());
        let script = script.map(|script| format!("--script={}", script.get_name()));
        let bug = self.bug.map(|planted| format!("--bug={}", planted.name));
        [format!("--seed={seed}")].into_iter().chain(kinds).chain(script).chain(bug).collect()
    }

    fn outcome(&self, seed: u64) -> Outcome {
        let (passed, verdict) = self.run_child(seed).unwrap_or_else(|error| {
            (false, format!("seed {seed}: THE MACHINE: {error}\nReplay: {}", self.replay(seed)))
        });
        Outcome { seed, passed, verdict }
    }

    fn run_child(&self, seed: u64) -> io::Result<(bool, String)> {
        let mut command = Command::new(std::env::current_exe()?);
        let mut child =
            command.args(self.arguments(seed)).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
        let (mut stdout, (done, printed)) =
            (child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?, mpsc::channel());
        thread::spawn(move || {
            let mut text = String::new();
            done.send(stdout.read_to_string(&mut text).map(|_| text))
        });
        let printed = printed.recv_timeout(HUNG_AFTER);
        if printed.is_err() {
            child.kill()?;
        }
        let status = child.wait()?;
        let printed =
            printed.map_err(|_| io::Error::other(format!("still running after {HUNG_AFTER:?}")))??;
        let verdict: Vec<&str> = printed.lines().skip_while(|line| line.starts_with(' ')).collect();
        if verdict.is_empty() {
            return Err(io::Error::other(format!("no verdict; {status}")));
        }
        Ok((status.success(), verdict.join("\n")))
    }
}
