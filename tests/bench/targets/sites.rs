//! What a standby site costs the active one, and how long a switch makes clients wait.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use tests::cli::succeeded;
use tests::cluster::Cluster;
use tests::engine::Engine::{self, Embedded, StandIn};
use tests::stop_guard::StopGuard;

use super::Plan;
use super::table::{Bound, Measured, Table, figure};

const ROUND_TRIP: Duration = Duration::from_millis(80);
const PAIRS: usize = 20;
const SAMPLE: Duration = Duration::from_millis(400);
const SWITCHES: usize = 10;

pub(super) fn measure(plan: &Plan, table: &mut Table) {
    table.start("Sites: median latency of `SET`", &["µs", "without a standby", "% more"]);
    for engine in [Embedded, StandIn] {
        for (what, pause) in [("a write every 5 ms", Duration::from_millis(5)), ("no pause", Duration::ZERO)]
        {
            let name = format!("{engine}, one client, {what}");
            if plan.includes(&name) {
                table.row(&name, Bound::AtMost(10.0), Ok(latency(engine, pause)));
            }
        }
    }
    table.start("Sites: ten switches, with a client on each node", &["median switch, s", "longest wait, s"]);
    for engine in [Embedded, StandIn] {
        let name = format!("{engine}, switches");
        if plan.includes(&name) {
            table.row(&name, Bound::AtMost(2.0), Ok(switches(engine)));
        }
    }
}

/// The seconds that each write takes, until `is_over`.
fn write(cluster: &Cluster, index: usize, pause: Duration, is_over: impl Fn() -> bool) -> Vec<f64> {
    let (mut client, mut times) = (cluster.client(index), Vec::new());
    while !is_over() {
        let began = Instant::now();
        client.check(&[("SET key value", "+OK")]);
        times.push(began.elapsed().as_secs_f64());
        sleep(pause);
    }
    times
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn latency(engine: Engine, pause: Duration) -> Measured {
    let [with, without] = [(); 2].map(|()| Cluster::start_first_site(engine, 3, ROUND_TRIP));
    let both = [with.with_second_site(), without].map(|cluster| (cluster.leader(), cluster));
    let sample = |(leader, cluster): &(usize, Cluster)| {
        // The standby of the previous sample has finished by then.
        sleep(2 * ROUND_TRIP);
        let began = Instant::now();
        median(write(cluster, *leader, pause, || began.elapsed() > SAMPLE)) * 1e6
    };
    let pairs = Vec::from_iter((0..PAIRS).map(|_| both.each_ref().map(sample)));
    let details = [0, 1].map(|at| figure(median(pairs.iter().map(|pair| pair[at]).collect()))).into();
    Measured {
        details,
        value: median(pairs.iter().map(|[with, without]| (with / without - 1.0) * 100.0).collect()),
    }
}

fn switches(engine: Engine) -> Measured {
    let (cluster, stop) =
        (Cluster::start_first_site(engine, 3, ROUND_TRIP).with_second_site(), AtomicBool::new(false));
    scope(|scope| {
        let (cluster, stop) = (&cluster, &stop);
        let clients = Vec::from_iter(
            (0..6).map(|at| scope.spawn(move || write(cluster, at, Duration::ZERO, || stop.load(Relaxed)))),
        );
        let guard = StopGuard(stop);
        let switch = |site| {
            sleep(Duration::from_secs(1));
            let began = Instant::now();
            succeeded(cluster.ctl(0, &format!("site switch {site}")));
            began.elapsed().as_secs_f64()
        };
        let took = median(["b", "a"].into_iter().cycle().take(SWITCHES).map(switch).collect());
        drop(guard);
        let waits = clients.into_iter().flat_map(|client| client.join().unwrap());
        Measured { details: vec![figure(took)], value: waits.fold(0.0, f64::max) }
    })
}
