//! Small differences in cost, measured on two clusters at the same time, so that noise affects both alike.

use std::iter::zip;
use std::path::Path;
use std::time::Duration;

use super::probe::settle;
use super::rates::{ROWS, Row, Sample, prepare, sample};
use super::table::{Bound, Measured, Table, figure};
use super::{Plan, applications};
use crate::report::median;
use crate::systems::{System, Systems};

/// A node takes up the option at its next comparison.
const COMPARISON_INTERVAL: Duration = Duration::from_millis(1100);

/// Two samples that ran at the same time, with and without the change.
struct Pair {
    with: Sample,
    without: Sample,
}

/// The cost of `raft.compare_effects`: the clusters take turns to have it on.
pub(super) fn effects(plan: &Plan, table: &mut Table) {
    table.start(
        "Effects: three nodes with and without their comparison",
        &["CPU µs with", "without", "rate, % lost", "CPU, % more"],
    );
    let is_measured = |row: &&Row| ["SET of 100 bytes", "HSET of three fields"].contains(&row.name);
    for row in ROWS.iter().filter(is_measured).filter(|row| plan.includes(row.name)) {
        let binary = tests::cluster::binary();
        let systems = Systems::of_programs([&binary, &binary], &plan.settings());
        let select = |round: usize| {
            for cluster in 0..2 {
                systems.configure(cluster, "raft.compare_effects", &(cluster == round % 2).to_string());
            }
            std::thread::sleep(COMPARISON_INTERVAL);
            round % 2
        };
        table.row(row.name, Bound::AtMost(3.0), take_pairs(plan, row, systems.all(), select).map(summarize));
    }
}

/// The cost of this binary relative to another one.
pub(super) fn baseline(plan: &Plan, program: &Path, table: &mut Table) {
    table.start(
        "Baseline: three nodes of each binary",
        &["CPU µs", "baseline", "rate, % lost", "CPU, % more"],
    );
    let binary = tests::cluster::binary();
    for row in ROWS.iter().copied().chain(applications::rows()).filter(|row| plan.includes(row.name)) {
        let start = |place: usize| {
            let mut programs = [program; 2];
            programs[place] = &binary;
            Systems::of_programs(programs, &plan.settings())
        };
        table.row(row.name, Bound::AtMost(3.0), in_both_places(plan, &row, start, Systems::all));
    }
}

/// Compares two systems. The one that starts first takes less CPU time, so `start` is told which one gets the change.
pub(super) fn in_both_places<S>(
    plan: &Plan,
    row: &Row,
    start: impl Fn(usize) -> S,
    systems: impl Fn(&S) -> &[System],
) -> Result<Measured, String> {
    let at = |place: usize| take_pairs(plan, row, systems(&start(place)), |_| place);
    Ok(summarize(zip(at(0)?, at(1)?).flat_map(<[Pair; 2]>::from).collect()))
}

/// `select` returns which of the two systems has the change in a round.
fn take_pairs(
    plan: &Plan,
    row: &Row,
    systems: &[System],
    select: impl Fn(usize) -> usize,
) -> Result<Vec<Pair>, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let mut pairs = Vec::new();
    for round in 0..plan.rounds(120, 6) {
        if row.needs_setup(round) {
            systems.iter().try_for_each(|system| prepare(system.port(), row.setup))?;
            // Otherwise the system that was filled last would pay for its flushes.
            settle(&Vec::from_iter(systems.iter().flat_map(|system| system.pids.clone())));
        }
        let changed = select(round);
        let run = |at: usize| sample(&systems[at], row, plan.sample_time(1.0, 0.6), round);
        // The sample that starts first runs under other conditions, so the two take turns.
        let first = (changed + round) % 2;
        let (early, late) = runtime.block_on(async { tokio::try_join!(run(first), run(1 - first)) })?;
        let (with, without) = if first == changed { (early, late) } else { (late, early) };
        pairs.push(Pair { with, without });
    }
    Ok(pairs)
}

/// The clusters must swap roles from each pair to the next: the mean of two then cancels a difference between them.
fn summarize(pairs: Vec<Pair>) -> Measured {
    let percent = |of: fn(&Sample) -> f64| {
        let ratios = Vec::from_iter(pairs.iter().map(|pair| of(&pair.with) / of(&pair.without)));
        let mean = |ratios: &[f64]| ratios.iter().product::<f64>().powf(1.0 / ratios.len() as f64);
        (median(ratios.chunks(2).map(mean).collect()) - 1.0) * 100.0
    };
    let cpu = |of: fn(&Pair) -> f64| figure(median(pairs.iter().map(of).collect()));
    let rate_lost = figure(-percent(|sample| sample.per_second));
    let details = vec![cpu(|pair| pair.with.cpu), cpu(|pair| pair.without.cpu), rate_lost];
    Measured { details, value: percent(|sample| sample.cpu) }
}
