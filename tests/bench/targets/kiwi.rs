//! Three sidecars with their Kiwis, beside one bare Kiwi and three embedded nodes.

use std::time::Instant;

use tests::cluster::Cluster;
use tests::kiwi::Kiwi;

use super::Plan;
use super::rates::{NEW_KEYS, ROWS, Row, STRINGS, Sample, sample};
use super::table::{Bound, Measured, Table, figure};
use super::wire::Connection;
use crate::report::median;
use crate::resp;
use crate::systems::{self, System};

/// The connections and the pipeline length at which Kiwi is fastest.
const PEAK: (usize, usize) = (200, 16);
/// The most samples in which the backlog must stop growing.
const MAX_SUSTAINED_SAMPLES: usize = 60;
/// The commands per row of a single client.
const SINGLE_COMMANDS: u32 = 2000;
/// A distance between keys that is too large for reading ahead, and prime, so that no key repeats.
const SCATTERED_STRIDE: u64 = 7919;

pub(super) fn measure(plan: &Plan, table: &mut Table) {
    if !plan.includes("kiwi") {
        return;
    }
    let engine = systems::which_kiwi();
    let (mut cluster, _) = systems::launch(engine, &plan.settings());
    let kiwi = Kiwi::start_anywhere(engine, &[]);
    let (bare, (_nodes, embedded)) =
        (System::at(kiwi.port, vec![kiwi.pid()]), systems::nodes(3, &plan.settings()));
    for system in [&bare, &embedded, &sidecars(&cluster)] {
        resp::preload(system.port(), STRINGS);
    }
    cluster.settle();
    let [set, get] = ["SET of 100 bytes", "GET of 100 bytes"].map(|name| {
        let mut row = *ROWS.iter().find(|row| row.name == name).expect("a row of the rates");
        (row.clients, row.pipeline) = PEAK;
        row
    });
    table.start(&format!("Kiwi: three sidecars on {engine}"), &["measured", "reference", "ratio"]);
    let rate = |system: &System, row| run(plan, system, row, 0).map(|sample| sample.per_second);
    let faster = Bound::AtLeast(1.0);
    table.row(
        "GET/s, warm, over a bare Kiwi",
        faster,
        ratio(rate(&sidecars(&cluster), &get), rate(&bare, &get)),
    );
    restart(&mut cluster);
    table.row(
        "GET/s, cold, over a bare Kiwi",
        faster,
        ratio(rate(&sidecars(&cluster), &get), rate(&bare, &get)),
    );
    let sustained = sustain(plan, &cluster, &set);
    cluster.settle();
    let of_sustained = |of: fn(&Sample) -> f64| {
        sustained.as_ref().map(|samples| median(samples.iter().map(of).collect())).map_err(Clone::clone)
    };
    table.row(
        "SET/s, sustained, over a bare Kiwi",
        faster,
        ratio(of_sustained(|sample| sample.per_second), rate(&bare, &set)),
    );
    let embedded_cpu = (0..plan.rounds(5, 3))
        .map(|round| Ok(run(plan, &embedded, &set, round)?.cpu))
        .collect::<Result<_, _>>()
        .map(median);
    table.row(
        "sidecar's CPU µs per SET, over an embedded node",
        Bound::AtMost(1.5),
        ratio(of_sustained(|sample| sample.cpu), embedded_cpu),
    );

    table.start(
        "Kiwi: one client just after a restart of the sidecars",
        &["ms per reply", "CPU µs, all processes"],
    );
    for (order, stride) in [("consecutive", 1), ("scattered", SCATTERED_STRIDE)] {
        for (name, arguments, target) in [("GET", "", 2400.0), ("APPEND", " x", 7750.0)] {
            restart(&mut cluster);
            let measured = one_by_one(&cluster, name, arguments, stride);
            table.row(&format!("{name}, {order} keys"), Bound::AtMost(target), measured);
        }
    }

    table.start("Kiwi: writes that cannot be merged", &["measured", "reference", "ratio"]);
    table.row(
        "sidecar's CPU µs per SET of a new key, over an embedded node",
        Bound::AtMost(1.5),
        ratio(cpu_until_flushed(plan, &cluster), run(plan, &embedded, &NEW_KEYS, 0).map(|sample| sample.cpu)),
    );
}

fn sidecars(cluster: &Cluster) -> System {
    System::at(cluster.nodes[cluster.leader()].port, (0..3).map(|node| cluster.pid(node)).collect())
}

fn restart(cluster: &mut Cluster) {
    (0..3).for_each(|node| cluster.stop(node));
    cluster.launch_all();
    cluster.settle();
}

fn run(plan: &Plan, system: &System, row: &Row, round: usize) -> Result<Sample, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(sample(system, row, plan.sample_time(3.0, 1.0), round))
}

fn ratio(measured: Result<f64, String>, reference: Result<f64, String>) -> Result<Measured, String> {
    let (measured, reference) = (measured?, reference?);
    Ok(Measured { details: vec![figure(measured), figure(reference)], value: measured / reference })
}

/// Keeps writing, and returns the first consecutive samples in which the backlog has reached no new maximum.
fn sustain(plan: &Plan, cluster: &Cluster, row: &Row) -> Result<Vec<Sample>, String> {
    let (system, mut samples, mut peak) = (sidecars(cluster), Vec::new(), 0);
    for round in 0..MAX_SUSTAINED_SAMPLES {
        samples.push(run(plan, &system, row, round)?);
        let backlog: u64 =
            (0..3).map(|node| cluster.backend(node, "pending_changes").parse::<u64>().unwrap()).sum();
        if backlog > peak {
            peak = backlog;
            samples.clear();
        } else if samples.len() == plan.rounds(5, 3) {
            return Ok(samples);
        }
    }
    Err(format!("the backlog is still growing at {peak} changes"))
}

/// A sidecar's CPU time per new key, including the flushes after the last reply.
fn cpu_until_flushed(plan: &Plan, cluster: &Cluster) -> Result<f64, String> {
    cluster.settle();
    let system = sidecars(cluster);
    let before = system.usage().cpu;
    let sample = run(plan, &system, &NEW_KEYS, 0)?;
    let while_writing = system.usage().cpu - before;
    cluster.settle();
    Ok(sample.cpu * (system.usage().cpu - before) / while_writing)
}

/// Sends a command for keys that it has not used yet. The CPU time includes that of warming the cache.
fn one_by_one(cluster: &Cluster, command: &str, arguments: &str, stride: u64) -> Result<Measured, String> {
    let mut system = sidecars(cluster);
    system.pids.extend((0..3).map(|node| cluster.kiwi(node).pid()));
    let (mut connection, began, before) = (Connection::open(system.port()), Instant::now(), system.usage());
    for key in (0..SINGLE_COMMANDS).map(|number| u64::from(number) * stride % STRINGS.keys) {
        connection.run(&format!("{command} key:{key:012}{arguments}"))?;
    }
    let details = vec![figure((began.elapsed() / SINGLE_COMMANDS).as_secs_f64() * 1e3)];
    Ok(Measured { details, value: system.usage().since(before).cpu * 1e6 / f64::from(SINGLE_COMMANDS) })
}
