//! Small differences in cost, measured in pairs of consecutive samples.

use std::path::Path;
use std::time::Duration;

use super::Plan;
use super::rates::{ROWS, Row, Sample, prepare, sample};
use super::table::{Bound, Measured, Table, figure};
use crate::report::median;
use crate::systems::{System, Systems};

/// A node takes up the option at its next comparison.
const COMPARISON_INTERVAL: Duration = Duration::from_millis(1100);

/// The cost of `raft.compare_effects`: one cluster, on which the option is switched between samples.
pub(super) fn effects(plan: &Plan, table: &mut Table) {
    table.start(
        "Effects: three nodes with and without their comparison",
        &["CPU µs with", "without", "rate, % lost", "CPU, % more"],
    );
    let is_measured = |row: &&Row| ["SET of 100 bytes", "HSET of three fields"].contains(&row.name);
    for row in ROWS.iter().filter(is_measured).filter(|row| plan.includes(row.name)) {
        let systems = Systems::beside_redis(&plan.settings());
        let select = |is_on: bool| {
            systems.configure("raft.compare_effects", &is_on.to_string());
            std::thread::sleep(COMPARISON_INTERVAL);
            &systems.all()[0]
        };
        table.row(row.name, Bound::AtMost(3.0), compare(plan, row, select));
    }
}

/// The cost of this binary relative to another one: two clusters that take turns.
pub(super) fn baseline(plan: &Plan, program: &Path, table: &mut Table) {
    table.start(
        "Baseline: three nodes of each binary",
        &["CPU µs", "baseline", "rate, % lost", "CPU, % more"],
    );
    for row in ROWS.iter().filter(|row| plan.includes(row.name)) {
        let systems = Systems::beside_baseline(program, &plan.settings());
        table.row(
            row.name,
            Bound::AtMost(3.0),
            compare(plan, row, |is_new| &systems.all()[usize::from(is_new)]),
        );
    }
}

/// `select(true)` returns the system with the change, and `select(false)` the one without.
fn compare<'s>(plan: &Plan, row: &Row, select: impl Fn(bool) -> &'s System) -> Result<Measured, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    [false, true].into_iter().try_for_each(|is_on| prepare(select(is_on).port(), row.setup))?;
    let mut samples = [Vec::new(), Vec::new()];
    for round in 0..plan.rounds(30, 6) {
        // The order alternates, so that a drift favours neither.
        for is_on in [round % 2 == 0, round % 2 == 1] {
            samples[usize::from(is_on)].push(runtime.block_on(sample(
                select(is_on),
                row,
                plan.sample_time(1.0, 0.6),
                round,
            ))?);
        }
    }
    let [without, with] = &samples;
    let percent = |of: fn(&Sample) -> f64| {
        median(
            with.iter().zip(without).map(|(with, without)| (of(with) / of(without) - 1.0) * 100.0).collect(),
        )
    };
    let cpu = |samples: &[Sample]| figure(median(samples.iter().map(|sample| sample.cpu).collect()));
    let details = vec![cpu(with), cpu(without), figure(-percent(|sample| sample.per_second))];
    Ok(Measured { details, value: percent(|sample| sample.cpu) })
}
