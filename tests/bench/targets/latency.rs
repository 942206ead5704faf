//! The latency of a write between distant nodes, and the pause of writes after a leader is killed.

use std::thread::sleep;
use std::time::{Duration, Instant};

use rand::RngExt;
use tests::cluster::Cluster;
use tests::engine::Engine;

use super::Plan;
use super::table::{Bound, Measured, Table, figure};
use super::wire::Connection;
use crate::report::quantile;

/// The nodes measure their distance with three health probes.
const WARM_UP: Duration = Duration::from_secs(5);

pub(super) fn round_trips(plan: &Plan, table: &mut Table) {
    table.start("Round trips: SET at the leader of three distant nodes", &["ops/s", "p99", "p50"]);
    for round_trip in [10, 100].map(Duration::from_millis) {
        let rows = [1, 10, 50, 200].map(|clients| (format!("{round_trip:?}, {clients} writing"), clients));
        let mut cluster = None;
        for (name, clients) in rows.into_iter().filter(|(name, _)| plan.includes(name)) {
            let cluster = cluster.get_or_insert_with(|| {
                let cluster = Cluster::start_distant(&[Engine::Embedded; 3], &plan.settings(), round_trip);
                sleep(WARM_UP);
                cluster
            });
            let (port, time) = (cluster.nodes[cluster.leader()].port, plan.sample_time(5.0, 2.0));
            let writers: Vec<_> =
                (0..clients).map(|_| std::thread::spawn(move || write(port, round_trip, time))).collect();
            let latencies: Result<Vec<_>, _> =
                writers.into_iter().map(|writer| writer.join().unwrap()).collect();
            let measured = latencies.map(|latencies| {
                let mut latencies = latencies.concat();
                latencies.sort_unstable();
                let round_trips = |share| quantile(&latencies, share) / round_trip.as_millis() as f64;
                let details =
                    [latencies.len() as f64 / time.as_secs_f64(), round_trips(0.99)].map(figure).into();
                Measured { details, value: round_trips(0.5) }
            });
            table.row(&name, Bound::AtMost(1.2), measured);
        }
    }
}

/// Returns the microseconds of each write. Random pauses keep the clients from falling into step.
fn write(port: u16, round_trip: Duration, time: Duration) -> Result<Vec<u32>, String> {
    let (mut connection, mut latencies, end) = (Connection::open(port), Vec::new(), Instant::now() + time);
    while Instant::now() < end {
        sleep(rand::rng().random_range(Duration::ZERO..round_trip));
        let began = Instant::now();
        connection.run(&format!("SET key:{} {:0100}", rand::rng().random_range(0..100_000), 0))?;
        latencies.push(began.elapsed().as_micros() as u32);
    }
    Ok(latencies)
}

pub(super) fn failover(plan: &Plan, table: &mut Table) {
    const ROW: &str = "kill -9 right after a write";
    table.start(
        "Failover: milliseconds until a follower answers a write",
        &["kills", "elections", "longest", "median"],
    );
    if plan.includes(ROW) {
        table.row(ROW, Bound::AtMost(500.0), kill_leaders(plan));
    }
}

fn kill_leaders(plan: &Plan) -> Result<Measured, String> {
    let mut cluster = Cluster::start_with(&[Engine::Embedded; 3], &plan.settings());
    let term = |cluster: &Cluster| cluster.status(cluster.leader()).map_or(0, |status| status.term);
    let (first_term, mut pauses) = (term(&cluster), Vec::new());
    for kill in 0..plan.rounds(30, 10) {
        // A restarted node does not vote at once.
        sleep(Duration::from_secs(1));
        let leader = cluster.leader();
        let mut connection = Connection::open(cluster.nodes[(leader + 1 + kill % 2) % 3].port);
        connection.run("INCR count")?;
        let began = Instant::now();
        cluster.kill(leader);
        connection.run("INCR count")?;
        pauses.push(began.elapsed().as_micros() as u32);
        cluster.launch(leader);
    }
    pauses.sort_unstable();
    let details = vec![
        pauses.len().to_string(),
        (term(&cluster) - first_term).to_string(),
        figure(quantile(&pauses, 1.0)),
    ];
    Ok(Measured { details, value: quantile(&pauses, 0.5) })
}
