//! Runs seeds of the simulation, each in a process of its own.

#![allow(clippy::print_stdout, reason = "this program reports on standard output")]

mod batch;
mod bugs;

use std::process::ExitCode;

use checker::plan::Kind;
use clap::Parser;

use self::batch::Batch;
use self::bugs::Planted;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Runs a cluster of five nodes under simulated faults, and checks what its clients see.
#[derive(Parser)]
struct Arguments {
    /// Run only this seed, and print its journal.
    #[arg(long, conflicts_with_all = ["seeds", "first", "planted"])]
    seed: Option<u64>,
    /// How many seeds to run; with --planted, the most for each bug.
    #[arg(long, default_value_t = 100)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    first: u64,
    /// How many seeds run at a time [default: the number of cores].
    #[arg(long)]
    jobs: Option<usize>,
    /// The faults of the planned rounds, separated by commas [default: all].
    #[arg(long, value_delimiter = ',')]
    kinds: Vec<Kind>,
    /// Inject this scripted fault instead of random ones.
    #[arg(long, conflicts_with = "kinds")]
    script: Option<sim::Script>,
    /// Switch on a planted bug.
    #[arg(long, value_parser = bugs::parser())]
    bug: Option<Planted>,
    /// Print how many seeds it takes to find each planted bug, or the one of --bug.
    #[arg(long)]
    planted: bool,
    /// With --seed, also print the nodes' logs.
    #[arg(long, requires = "seed")]
    log: bool,
}

fn main() -> ExitCode {
    let Arguments { seed, seeds, first, jobs, kinds, script, bug, planted, log } = Arguments::parse();
    let jobs = jobs.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from));
    let batch = Batch { seeds: first..first.saturating_add(seeds), jobs: jobs.max(1), kinds, script, bug };
    let passed = match seed {
        Some(seed) => run_one(&batch, seed, log),
        None if planted => bugs::find_all(batch),
        None => run_all(&batch),
    };
    if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// The journal is indented, and the verdict is not.
fn run_one(batch: &Batch, seed: u64, log: bool) -> bool {
    let kinds = if batch.kinds.is_empty() { sim::KINDS.to_vec() } else { batch.kinds.clone() };
    let options = sim::Options { seed, kinds, bug: batch.bug.map(|planted| planted.bug), log };
    let report = match batch.script {
        Some(script) => sim::run_script(&options, script),
        None => sim::run(&options),
    };
    report.journal.iter().for_each(|line| println!(" {line}"));
    let summary = format!("seed {seed}, trace {:016x}, {:.1?}", report.trace, report.elapsed);
    match &report.verdict {
        Ok(replies) => println!("{summary}: passed, with {replies} replies"),
        Err(failure) => println!("{summary}: {failure}\nReplay: {}", batch.replay(seed)),
    }
    report.verdict.is_ok()
}

fn run_all(batch: &Batch) -> bool {
    let (mut passed, mut failed) = (0, 0);
    batch.run(|outcome| {
        if outcome.passed {
            passed += 1;
        } else {
            failed += 1;
            println!("{}\n", outcome.verdict);
        }
        std::ops::ControlFlow::Continue(())
    });
    println!("{passed} seeds passed, {failed} failed");
    failed == 0
}
