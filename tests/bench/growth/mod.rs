//! `--growth`: how performance scales with node count, connection count, value size and data size. Produces a table and
//! a chart for each.

pub(crate) mod stored;

use std::fmt::Write;
use std::fs;
use std::process::ExitCode;
use std::time::Duration;

use clap::ValueEnum;
use tests::cluster::Cluster;

use crate::data::Data;
use crate::operation::Operation;
use crate::others::{ExternalLoad, Watch};
use crate::report::Sample;
use crate::systems::{self, System, Target};
use crate::{Load, Options, preload};

use crate::chart::{self, Line};

/// What grows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Growth {
    /// From one node to seven.
    Nodes,
    /// From 10 connections to 10,000.
    Connections,
    /// From 100 bytes a value to 100 KB.
    Values,
    /// As `--gigabytes` says.
    Data,
}

/// The approximate size of the data set when values are large.
const BYTES: u64 = 100_000_000;
/// The number of clients, unless that is the dimension being varied.
const CLIENTS: usize = 50;

/// What was measured at one size.
struct Row {
    size: u64,
    /// A remark for the last column.
    more: String,
    samples: Vec<(String, Sample)>,
}

/// Runs the selected measurements.
pub(crate) fn measure(options: &Options, time: Duration) -> ExitCode {
    let mut others = ExternalLoad::default();
    fs::create_dir_all(&options.charts).unwrap();
    let draw = |name: &str, axes: (&str, &str), lines: &[Line]| {
        chart::draw(&options.charts.join(name).with_extension("svg"), axes, lines);
    };
    for growth in &options.growth {
        let (name, heading, rows) = match growth {
            Growth::Nodes => ("nodes", "nodes", by_nodes(time, &mut others)),
            Growth::Connections => ("connections", "connections", by_connections(time, &mut others)),
            Growth::Values => ("values", "bytes a value", by_values(time, &mut others)),
            Growth::Data => {
                let lines = stored::measure(&options.gigabytes, if options.alone { 1 } else { 3 });
                draw("data", ("GB of data", "seconds"), &lines);
                continue;
            }
        };
        print(heading, &rows);
        draw(name, (heading, "operations/s"), &lines(&rows));
    }
    others.exit_code()
}

/// The rate of each load.
fn lines(rows: &[Row]) -> Vec<Line> {
    let line = |(index, (name, _)): (usize, &(String, Sample))| {
        let points = rows.iter().map(|row| (row.size as f64, row.samples[index].1.throughput()));
        Line { name: name.clone(), points: points.collect() }
    };
    rows[0].samples.iter().enumerate().map(line).collect()
}

fn print(heading: &str, rows: &[Row]) {
    println!("| {heading} | load | operations/s | p50 ms | p99 ms | CPU s / 100k | |");
    println!("|--:|---|--:|--:|--:|--:|---|");
    for row in rows {
        let mut more = &row.more[..];
        for (name, sample) in &row.samples {
            let (rate, cpu) = (sample.throughput(), sample.cpu_per_100k());
            let (p50, p99) = (sample.quantile(0.5), sample.quantile(0.99));
            println!("| {} | {name} | {rate:.0} | {p50:.2} | {p99:.2} | {cpu:.2} | {more} |", row.size);
            more = "";
        }
    }
}

/// Measures writes, pipelined writes and reads.
fn samples(
    system: &System,
    clients: usize,
    data: Data,
    time: Duration,
    others: &mut ExternalLoad,
) -> Vec<(String, Sample)> {
    let loads = [(Operation::Get, 1), (Operation::Set, 1), (Operation::Set, 16)];
    let measure = |(operation, pipeline)| {
        let load = Load { operation, clients, pipeline, data };
        let mut name = operation.to_string();
        if pipeline > 1 {
            write!(name, ", pipeline {pipeline}").unwrap();
        }
        wait_until_idle();
        let watch = Watch::begin(std::slice::from_ref(system));
        let sample = crate::measure(system, load, time, false);
        others.add(watch.end(std::slice::from_ref(system)));
        eprintln!("{name}, {clients} clients, {data:?}: {:.0}/s", sample.throughput());
        (name, sample)
    };
    loads.into_iter().map(measure).collect()
}

/// Waits until the machine is idle, because earlier writes leave the storage with background work.
fn wait_until_idle() {
    const LOOK: Duration = Duration::from_millis(500);
    let cores = std::thread::available_parallelism().unwrap().get() as f64;
    for _ in 0..60 {
        let before = systems::idle_seconds();
        std::thread::sleep(LOOK);
        if systems::idle_seconds() - before > 0.9 * cores * LOOK.as_secs_f64() {
            return;
        }
    }
}

/// Starts a cluster and preloads it.
fn start(nodes: usize, settings: &[(&str, &str)]) -> (Cluster, System) {
    let (cluster, system) = systems::nodes(nodes, settings);
    preload(&system);
    cluster.settle();
    (cluster, system)
}

fn by_nodes(time: Duration, others: &mut ExternalLoad) -> Vec<Row> {
    let measure = |nodes| {
        let (_cluster, system) = start(nodes, &[]);
        let samples = samples(&system, CLIENTS, Data::default(), time, others);
        Row { size: nodes as u64, more: String::new(), samples }
    };
    [1, 3, 5, 7].into_iter().map(measure).collect()
}

fn by_connections(time: Duration, others: &mut ExternalLoad) -> Vec<Row> {
    let measure = |connections| {
        // Use a new cluster each time, because reuse of freed memory would hide the cost of a connection.
        let (_cluster, system) = start(3, &[("limits.max_clients", "12000")]);
        let idle = idle(&system, connections);
        // With few connections, the nodes' other allocations dominate the figure.
        let more = if connections < 1000 {
            String::new()
        } else {
            format!("{:.1} KB for each idle one", idle / 1000.0)
        };
        let samples = samples(&system, connections, Data::default(), time, others);
        Row { size: connections as u64, more, samples }
    };
    [10, 100, 1000, 10_000].into_iter().map(measure).collect()
}

/// The resident bytes per connection to the leader that is idle after one read.
fn idle(system: &System, connections: usize) -> f64 {
    let Target::Resp(port) = system.target else { panic!("a node speaks RESP") };
    let memory = || system.pids.iter().map(|pid| tests::process::memory(*pid, "VmRSS").unwrap()).sum::<u64>();
    let before = memory();
    let clients: Vec<_> = (0..connections)
        .map(|_| {
            let mut client = tests::raw::Client::connect(port);
            client.call(&[b"GET", b"key:000000000001"]);
            client
        })
        .collect();
    let after = memory();
    drop(clients);
    after.saturating_sub(before) as f64 / connections as f64
}

fn by_values(time: Duration, others: &mut ExternalLoad) -> Vec<Row> {
    let measure = |value: usize| {
        let (_cluster, system) = systems::nodes(3, &[]);
        let data = Data { keys: (BYTES / value as u64).min(Data::default().keys), value };
        let Target::Resp(port) = system.target else { panic!("a node speaks RESP") };
        crate::resp::preload(port, data);
        let samples = samples(&system, CLIENTS, data, time, others);
        Row { size: value as u64, more: String::new(), samples }
    };
    [100, 1000, 10_000, 100_000].into_iter().map(measure).collect()
}
