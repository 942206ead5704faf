//! One run: the cluster forms, clients work through two planned rounds of faults and a storm, and all is checked.
//! A [`Script`] can take the place of these faults.

use std::panic::{self, AssertUnwindSafe};
use std::sync::Arc;
use std::time::Duration;

use checker::failure::{Failure, Result};
use checker::plan::{Kind, Plan};
use raft::host::{self, Bug};
use rand::RngExt;

use crate::nemesis::script::Script;
use crate::trace::{self, Trace};
use crate::workload::{Load, probe};
use crate::world::{Layout, World};
use crate::{nemesis, scheduler};

const ROUNDS: usize = 2;
/// How long clients work between two rounds.
const CALM: Duration = Duration::from_millis(300);

/// The inputs that determine a run.
#[derive(Clone, Debug)]
pub struct Options {
    /// The seed of all randomness.
    pub seed: u64,
    /// The faults of the planned rounds; not empty.
    pub kinds: Vec<Kind>,
    /// The planted bug to switch on.
    pub bug: Option<Bug>,
    /// Whether to print the nodes' logs.
    pub log: bool,
}

/// The result of a run.
#[derive(Debug)]
pub struct Report {
    /// The number of calls that got a reply, or why the run failed.
    pub verdict: Result<usize>,
    /// A hash of every connection, applied position and client reply, each with its time.
    pub trace: u64,
    /// The simulated time.
    pub elapsed: Duration,
    /// The faults, starts and exits.
    pub journal: Vec<String>,
}

/// Runs one seed. Call it once in a process: it sets the panic hook, and the order in which tokio drops the tasks of a
/// crashed node depends on a process-wide counter.
pub fn run(options: &Options) -> Report {
    run_with(options, None)
}

/// As [`run`], with a scripted fault instead of random ones. [`Options::kinds`] is not used.
pub fn run_script(options: &Options, script: Script) -> Report {
    run_with(options, Some(script))
}

fn run_with(options: &Options, script: Option<Script>) -> Report {
    let trace = Arc::<Trace>::default();
    if options.log {
        trace::print_logs(Arc::clone(&trace));
    }
    let (failing, print) = (Arc::clone(&trace), panic::take_hook());
    // tokio catches the panics of tasks.
    panic::set_hook(Box::new(move |panic| {
        failing.fail(Failure::Broken(panic.to_string()));
        print(panic);
    }));
    let verdict = panic::catch_unwind(AssertUnwindSafe(|| build_and_run(options, script, &trace)));
    let verdict = verdict.unwrap_or_else(|_| Err(Failure::Machine("the simulator panicked".to_owned())));
    Report { verdict, trace: trace.hash(), elapsed: trace.now(), journal: trace.journal() }
}

fn build_and_run(options: &Options, script: Option<Script>, trace: &Arc<Trace>) -> Result<usize> {
    if !host::CAN_SIMULATE || !scheduler::IS_SEEDED {
        let why = "this build lacks debug assertions or `--cfg tokio_unstable`; use `make simulate`";
        return Err(Failure::Machine(why.to_owned()));
    }
    // Nodes sync their small files, which costs nothing in memory.
    let directory = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir())?;
    if let Some(Bug::OfShards(bug)) = options.bug {
        bug.plant();
    }
    let layout = script.map_or(Layout::Single, Script::layout);
    let mut world = World::new(options.seed, options.bug, layout, Arc::clone(trace), directory.path())?;
    let verdict = play(&mut world, options, script);
    world.describe();
    verdict
}

fn play(world: &mut World, options: &Options, script: Option<Script>) -> Result<usize> {
    if script.is_some_and(|script| script.layout() == Layout::Single) {
        Script::configure(world);
    }
    world.members().into_iter().try_for_each(|slot| world.start(slot))?;
    probe::recovery(world)?;
    let load = match script {
        Some(script) => {
            let load = script.run(world)?;
            await_recovery(world)?;
            load
        }
        None => random_faults(world, options)?,
    };
    let replies = load.check(world)?;
    probe::replicas(world)?;
    Ok(replies)
}

/// Runs the rounds and the storm. Returns the clients, which are still running.
fn random_faults(world: &mut World, options: &Options) -> Result<Load> {
    let (load, plan) = (Load::start(world), Plan::new(options.seed, &options.kinds));
    let storm = world.random.random_range(0..=ROUNDS);
    for step in 0..=ROUNDS {
        world.sleep(CALM)?;
        if step == storm {
            nemesis::storm::run(world)?;
        } else {
            // The first rounds of a plan have no pairs.
            let number = plan.once() + world.random.random_range(0..1000);
            nemesis::round(world, &plan.round(number))?;
        }
        await_recovery(world)?;
    }
    Ok(load)
}

fn await_recovery(world: &mut World) -> Result<()> {
    probe::recovery(world)?;
    world.until("the members to settle", |world| Ok(world.is_settled().then_some(())))
}
