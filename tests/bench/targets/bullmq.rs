//! A BullMQ job may cost each node at most twice the CPU time that it costs Redis.

use std::process::Command;

use tests::process::cpu_seconds;

use crate::report::median;
use crate::systems::{System, Systems};

use super::Plan;
use super::table::{Bound, Measured, Table, figure};

const ROW: &str = "BullMQ job";
const WARM_UP_JOBS: u64 = 200;

pub(super) fn measure(plan: &Plan, table: &mut Table) {
    let columns = ["µs on the busiest node", "µs per node", "Redis µs", "ratio"];
    table.start("BullMQ: CPU time per job, three nodes beside one Redis", &columns);
    if plan.includes(ROW) {
        table.row(ROW, Bound::AtMost(2.0), compare(plan));
    }
}

fn compare(plan: &Plan) -> Result<Measured, String> {
    let systems = Systems::beside_redis(&plan.settings());
    let [cluster, redis, ..] = systems.all() else { panic!("a cluster and a Redis") };
    let jobs = plan.options.jobs.unwrap_or(plan.by_form(20_000, 3000)).max(1);
    run_jobs(cluster, WARM_UP_JOBS)?;
    run_jobs(redis, WARM_UP_JOBS)?;
    let (mut busiest, mut mean, mut baseline) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..plan.rounds(3, 1) {
        let nodes = run_jobs(cluster, jobs)?;
        busiest.push(nodes.iter().copied().fold(0.0, f64::max));
        mean.push(nodes.iter().sum::<f64>() / nodes.len() as f64);
        baseline.extend(run_jobs(redis, jobs)?);
    }
    let [busiest, mean, baseline] = [busiest, mean, baseline].map(median);
    Ok(Measured { details: [busiest, mean, baseline].map(figure).into(), value: mean / baseline })
}

/// Returns the CPU microseconds per job of each of the system's processes.
fn run_jobs(system: &System, jobs: u64) -> Result<Vec<f64>, String> {
    let before: Vec<f64> = system.pids.iter().copied().map(cpu_seconds).collect();
    let status = Command::new("node")
        .args(["--eval", include_str!("bullmq.cjs"), &system.port().to_string(), &jobs.to_string()])
        .stdout(std::io::stderr())
        .status()
        .map_err(|error| format!("node: {error}"))?;
    if !status.success() {
        return Err(format!("node: {status}; NODE_PATH must contain bullmq"));
    }
    let used = system.pids.iter().zip(before).map(|(pid, before)| cpu_seconds(*pid) - before);
    Ok(used.map(|seconds| seconds * 1e6 / jobs as f64).collect())
}
