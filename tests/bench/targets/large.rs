//! Disk use, memory and snapshot latency of one node with much more data than memory.

use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use tests::cluster::Cluster;
use tests::disk_use::size_of_all;
use tests::process;

use crate::data::Data;
use crate::growth::stored::{VALUE, fill, meanwhile, snapshot};
use crate::report::quantile;
use crate::systems;

use super::Plan;
use super::probe::settle;
use super::table::{Bound, Measured, Table, figure};

const DISK: &str = "peak disk use without the log, over the data";
const MEMORY: &str = "peak resident memory, over the budget";
const LATENCY: &str = "p99 of SET during a snapshot, over normal";

const KEY_BYTES: usize = 16;
const MIB: f64 = 1024.0 * 1024.0;
const DISK_INTERVAL: Duration = Duration::from_millis(250);

pub(super) fn measure(plan: &Plan, table: &mut Table) {
    if ![DISK, MEMORY, LATENCY].iter().any(|row| plan.includes(row)) {
        return;
    }
    let gigabytes = plan.options.data_gb.unwrap_or(plan.by_form(10.0, 1.0));
    let budget = plan.options.budget_mib.unwrap_or(plan.by_form(1024, 256));
    let data = Data { keys: (gigabytes * 1e9 / (KEY_BYTES + VALUE) as f64) as u64, value: VALUE };
    let budget_setting = format!("{budget}MiB");
    let (cluster, _) =
        systems::nodes(1, &[&[("node.cache_memory", &*budget_setting)], &plan.settings()[..]].concat());

    let dir = cluster.data_dir(0);
    let (finished, is_finished) = mpsc::channel::<()>();
    let ((disk, log), (normal, during)) = scope(|scope| {
        let watcher = scope.spawn(move || {
            let mut peak = (0, 0);
            while is_finished.recv_timeout(DISK_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                peak = peak.max(disk_use(&dir));
            }
            peak.max(disk_use(&dir))
        });
        // Dropped on a panic too, which ends the watcher.
        let finished = finished;
        let latencies = exercise(&cluster, data, plan.sample_time(20.0, 5.0));
        drop(finished);
        (watcher.join().unwrap(), latencies)
    });
    let memory = process::memory(cluster.pid(0), "VmHWM").expect("the node runs") as f64 / MIB;

    let title = format!("Large data: {gigabytes} GB, a budget of {budget} MiB, one node");
    table.start(&title, &["measured", "reference", "ratio"]);
    let mut row = |name, limit, measured: f64, reference: f64, unit: &str, remark: &str| {
        let details =
            vec![format!("{} {unit}{remark}", figure(measured)), format!("{} {unit}", figure(reference))];
        table.row(name, Bound::AtMost(limit), Ok(Measured { details, value: measured / reference }));
    };
    row(DISK, 1.5, disk as f64 / 1e9, gigabytes, "GB", &format!(" (log: {} GB)", figure(log as f64 / 1e9)));
    row(MEMORY, 1.0, memory, budget as f64, "MiB", "");
    row(LATENCY, 3.0, during, normal, "ms", "");
}

/// Loads the data. Returns the p99 of `SET` in milliseconds, without and with a snapshot in progress.
fn exercise(cluster: &Cluster, data: Data, time: Duration) -> (f64, f64) {
    let port = cluster.nodes[0].port;
    fill(port, data);
    // A snapshot that the load has triggered must not fall into the normal period.
    snapshot(cluster, 0);
    settle(&[cluster.pid(0)]);
    let (_, normal) = meanwhile(port, data, || sleep(time));
    // A snapshot may be too brief for a percentile, so several are taken.
    let (mut during, began) = (Vec::new(), Instant::now());
    while during.is_empty() || began.elapsed() < time {
        meanwhile(port, data, || sleep(Duration::from_millis(500)));
        during.extend(meanwhile(port, data, || snapshot(cluster, 0)).1);
    }
    let p99 = |mut times: Vec<u32>| {
        times.sort_unstable();
        quantile(&times, 0.99)
    };
    (p99(normal), p99(during))
}

/// The bytes of a data directory outside the Raft log, and in it.
fn disk_use(dir: &Path) -> (u64, u64) {
    let log = size_of_all(&dir.join("log"));
    (size_of_all(dir).saturating_sub(log), log)
}
