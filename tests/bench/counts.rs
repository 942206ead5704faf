//! `--counts`: context switches, system calls and CPU time per operation. These barely depend on other load on the
//! machine, so they reveal changes that are lost in the noise of timings.

use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tempfile::NamedTempFile;

use crate::report::Sample;
use crate::systems::{System, Usage};
use crate::{Load, measure};

/// A system's resource usage per second.
struct Rate {
    used: Usage,
    calls: f64,
}

impl Rate {
    /// Measures an idle system. System calls are counted in a second pass, because tracing slows a process down.
    fn at_rest(system: &System, time: Duration) -> Self {
        let (before, began) = (system.usage(), Instant::now());
        sleep(time);
        let (used, seconds) = (system.usage().since(before), began.elapsed().as_secs_f64());
        let (tracer, began) = (Tracer::attach(&system.pids), Instant::now());
        sleep(time);
        let calls = tracer.detach() as f64 / began.elapsed().as_secs_f64();
        Self { used: Usage { switches: used.switches / seconds, cpu: used.cpu / seconds }, calls }
    }
}

/// Prints each system's idle usage per second, and the additional usage per operation under each load.
pub(crate) fn print(systems: &[System], loads: &[Load], time: Duration) {
    println!("| load | system | switches | system calls | CPU µs |");
    println!("|---|---|--:|--:|--:|");
    for system in systems {
        let rest = Rate::at_rest(system, time);
        let Usage { switches, cpu } = rest.used;
        println!(
            "| none, for a second | {} | {switches:.0} | {:.0} | {:.0} |",
            system.name,
            rest.calls,
            cpu * 1e6
        );
        for &load in loads.iter().filter(|load| system.does(load.operation)) {
            let sample = measure(system, load, time, false);
            let traced = measure(system, load, time, true);
            let each = |count: f64, at_rest: f64, sample: &Sample| {
                (count - at_rest * sample.seconds) / sample.commands.max(1) as f64
            };
            println!(
                "| {}, {} clients, pipeline {} | {} | {:.2} | {:.1} | {:.0} |",
                load.operation,
                load.clients,
                load.pipeline,
                system.name,
                each(sample.used.switches, switches, &sample),
                each(traced.calls as f64, rest.calls, &traced),
                each(sample.used.cpu * 1e6, cpu * 1e6, &sample),
            );
        }
    }
}

/// Counts the system calls of processes with strace.
pub(crate) struct Tracer {
    strace: Child,
    summary: NamedTempFile,
}

impl Tracer {
    pub(crate) fn attach(pids: &[u32]) -> Self {
        let summary = NamedTempFile::new().unwrap();
        let mut command = Command::new("strace");
        command.args(["-f", "-c", "--summary-columns=calls,name", "-o"]).arg(summary.path());
        for pid in pids {
            command.args(["-p", &pid.to_string()]);
        }
        let strace = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("strace is there");
        Self { strace, summary }
    }

    /// Stops tracing and returns the number of system calls.
    pub(crate) fn detach(mut self) -> u64 {
        kill(Pid::from_raw(self.strace.id() as i32), Signal::SIGINT).unwrap();
        self.strace.wait().unwrap();
        let summary = std::fs::read_to_string(self.summary.path()).unwrap();
        let total = summary.lines().find_map(|line| line.strip_suffix(" total"));
        total
            .and_then(|calls| calls.trim().parse().ok())
            .expect("strace may trace the nodes, and says the total")
    }
}
