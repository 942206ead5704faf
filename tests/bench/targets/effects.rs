//! The cost of `raft.compare_effects`: one cluster, on which the option is switched between samples.

use std::time::Duration;

use super::Plan;
use super::rates::{ROWS, Row, Sample, prepare, sample};
use super::table::{Bound, Measured, Table, figure};
use crate::report::median;
use crate::systems::Systems;

/// A node takes up the option at its next comparison.
const COMPARISON_INTERVAL: Duration = Duration::from_millis(1100);

pub(super) fn measure(plan: &Plan, table: &mut Table) {
    table.start(
        "Effects: three nodes with and without their comparison",
        &["CPU µs with", "without", "rate, % lost", "CPU, % more"],
    );
    let is_measured = |row: &&Row| ["SET of 100 bytes", "HSET of three fields"].contains(&row.name);
    for row in ROWS.iter().filter(is_measured).filter(|row| plan.includes(row.name)) {
        table.row(row.name, Bound::AtMost(3.0), compare(plan, row));
    }
}

fn compare(plan: &Plan, row: &Row) -> Result<Measured, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let systems = Systems::beside_redis(&plan.settings());
    let cluster = &systems.all()[0];
    prepare(cluster.port(), row.setup)?;
    let mut samples = [Vec::new(), Vec::new()];
    for round in 0..plan.rounds(30, 6) {
        // The order alternates, so that a drift favours neither.
        for is_on in [round % 2 == 0, round % 2 == 1] {
            systems.configure("raft.compare_effects", &is_on.to_string());
            std::thread::sleep(COMPARISON_INTERVAL);
            samples[usize::from(is_on)].push(runtime.block_on(sample(
                cluster,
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
