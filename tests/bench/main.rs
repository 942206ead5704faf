//! `make bench`: measures reads, writes, tracked reads, transactions, a script, Pub/Sub and blocking commands. It
//! compares three nodes with fsync on against a single Redis with fsync and a three-node etcd, and three nodes on Kiwi
//! against a single Kiwi. The systems alternate within one run. Kiwi is the binary in `KIWI_BIN`, or else the stand-in;
//! the table says which.
//!
//! Everything runs on this machine, including the client, so only rows of the same run are comparable. The CPU column
//! covers all of a system's processes, in seconds per 100,000 operations. The busy column covers the whole machine. The
//! run fails if unrelated processes use too much CPU.
//!
//! `--targets` measures the performance [targets] of the storage engine instead.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "like a test, it stops at the first surprise"
)]

mod chart;
mod counts;
mod data;
mod etcd;
mod growth;
mod operation;
mod others;
mod report;
mod resp;
mod systems;
mod targets;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::Parser;
use tokio::task::JoinSet;

use crate::counts::Tracer;
use crate::data::Data;
use crate::operation::Operation;
use crate::others::{ExternalLoad, Watch};
use crate::report::Sample;
use crate::systems::{System, Systems, Target};

/// Time under load before counting starts.
const WARM_UP: Duration = Duration::from_millis(500);
/// Additional warm-up time per connection.
const WARM_UP_PER_CONNECTION: Duration = Duration::from_micros(300);

#[derive(Parser)]
#[command(about = "Measures commands beside Redis and etcd, and on Kiwi beside Kiwi")]
struct Options {
    /// Seconds that each row is measured in each round [default: 3; each part of --targets has its own]
    #[arg(long)]
    seconds: Option<f64>,
    /// Rounds; the median of them is printed [default: 3; each part of --targets has its own]
    #[arg(long)]
    rounds: Option<usize>,
    /// Clients
    #[arg(long, value_delimiter = ',', default_values_t = [1, 50, 200])]
    clients: Vec<usize>,
    /// Pipeline lengths
    #[arg(long, value_delimiter = ',', default_values_t = [1, 16])]
    pipeline: Vec<usize>,
    /// Operations: set, get, tracked-get (behind CLIENT TRACKING ON), set-get (one after the other; the pair counts as
    /// one), multi (a transaction of ten SETs; it counts as one), evalsha (a rate limiter), publish-1 and publish-100
    /// (to so many subscribers), hand-over (from RPUSH to the client that waits for it in BLPOP; without pipelines),
    /// xadd, xreadgroup (from XADD to the consumer that waits for it; without pipelines)
    #[arg(long, value_delimiter = ',', default_values_t = Operation::NAMES.map(|(name, _)| name.to_owned()))]
    ops: Vec<String>,
    /// Systems: leader, follower, alone (a cluster of one node), tls (at the leader, everything encrypted), redis,
    /// redis-replicated (with two replicas), valkey, etcd; kiwi (alone), on-kiwi (three sidecars, at the leader),
    /// on-kiwi-uncached
    #[arg(long, value_delimiter = ',', default_values_t = systems::NAMES.map(str::to_owned))]
    systems: Vec<String>,
    /// Print instead how often threads are woken, how many system calls are made (this needs strace) and how much CPU
    /// time is taken for each operation, and by a system at rest
    #[arg(long)]
    counts: bool,
    /// Measure instead how the figures of three nodes change: with the number of nodes, of connections, the bytes of a
    /// value, or the GB of data (nodes, connections, values, data)
    #[arg(long, value_delimiter = ',')]
    growth: Vec<growth::Growth>,
    /// The GB of data with which `--growth data` is measured
    #[arg(long, value_delimiter = ',', default_values_t = [0.1, 1.0])]
    gigabytes: Vec<f64>,
    /// Measure `--growth data` on one node instead of three, where the disk has no room for three
    #[arg(long)]
    alone: bool,
    /// Where the charts are drawn
    #[arg(long, default_value = "docs/growth")]
    charts: PathBuf,
    #[command(flatten)]
    targets: targets::Selection,
}

/// One row of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Load {
    /// The operation to measure.
    pub operation: Operation,
    /// Connections.
    pub clients: usize,
    /// Pipeline depth on each connection.
    pub pipeline: usize,
    /// The data set.
    pub data: Data,
}

fn main() -> ExitCode {
    let options = Options::parse();
    if options.targets.is_requested() {
        return targets::measure(&options.targets, options.seconds, options.rounds);
    }
    let time = Duration::from_secs_f64(options.seconds.unwrap_or(3.0));
    if !options.growth.is_empty() {
        return growth::measure(&options, time);
    }
    let systems = Systems::start(&options.systems);
    for system in systems.all() {
        preload(system);
    }
    systems.settle();
    if options.counts {
        counts::print(systems.all(), &loads(&options), time);
        return ExitCode::SUCCESS;
    }
    let mut others = ExternalLoad::default();
    let mut report = report::Report::default();
    for round in 0..options.rounds.unwrap_or(3) {
        for load in loads(&options) {
            for system in systems.all().iter().filter(|system| system.does(load.operation)) {
                let watch = Watch::begin(systems.all());
                let sample = measure(system, load, time, false);
                others.add(watch.end(systems.all()));
                // Otherwise the sidecars would still be writing to their Kiwis during the next samples.
                systems.settle();
                eprintln!("round {} {load:?} {}: {:.0}/s", round + 1, system.name, sample.throughput());
                report.add(load, system, sample);
            }
        }
    }
    report.print();
    report.draw(&options.charts);
    others.exit_code()
}

fn loads(options: &Options) -> Vec<Load> {
    let mut loads = Vec::new();
    for operation in &options.ops {
        let operation = Operation::named(operation);
        for &clients in &options.clients {
            let can = |pipeline: &&usize| **pipeline == 1 || !operation.hands_over();
            let pipelines = options.pipeline.iter().filter(can);
            loads.extend(pipelines.map(|&pipeline| Load {
                operation,
                clients,
                pipeline,
                data: Data::default(),
            }));
        }
    }
    loads
}

/// Writes every key once, so that reads hit, and loads the benchmark script.
fn preload(system: &System) {
    match system.target {
        Target::Resp(port) => {
            resp::preload(port, Data::default());
            resp::load_script(port);
        }
        Target::Kiwi(port) => resp::preload(port, Data::default()),
        Target::Etcd(port) => etcd::preload(port),
    }
}

/// If `traced`, also counts system calls, which slows the system down.
fn measure(system: &System, load: Load, time: Duration, traced: bool) -> Sample {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        // Dropping the set aborts the subscribers.
        let mut subscribers = JoinSet::new();
        if let Target::Resp(port) = system.target {
            for _ in 0..load.operation.subscribers() {
                subscribers.spawn(resp::listen(resp::subscribe(port).await));
            }
        }
        let start = Instant::now() + WARM_UP + WARM_UP_PER_CONNECTION * load.clients as u32;
        let end = start + time;
        let clients: Vec<_> = (0..load.clients)
            .map(|client| match system.target {
                Target::Resp(port) if load.operation.hands_over() => {
                    tokio::spawn(resp::hand_over(port, client, load.operation, start, end))
                }
                Target::Resp(port) | Target::Kiwi(port) => {
                    let speaks = Arc::clone(&system.speaks);
                    tokio::spawn(resp::client((speaks, port), client, load, start, end))
                }
                Target::Etcd(port) => tokio::spawn(etcd::client(port, client, load, start, end)),
            })
            .collect();
        tokio::time::sleep_until(start.into()).await;
        let tracer = traced.then(|| Tracer::attach(&system.pids));
        let (before, idle) = (system.usage(), systems::idle_seconds());
        tokio::time::sleep_until(end.into()).await;
        let (used, idle) = (system.usage().since(before), systems::idle_seconds() - idle);
        let calls = tracer.map_or(0, Tracer::detach);
        let cores = std::thread::available_parallelism().unwrap().get() as f64;
        let busy = (1.0 - idle / (time.as_secs_f64() * cores)).clamp(0.0, 1.0);
        let mut sample = Sample { used, calls, busy, seconds: time.as_secs_f64(), ..Sample::default() };
        for client in clients {
            sample.batches_us.extend(client.await.unwrap());
        }
        sample.commands = sample.batches_us.len() * load.pipeline;
        sample
    })
}
