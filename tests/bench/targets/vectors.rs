//! The time of an exact `VSIM` on one node, beside Redis 8 and a real Kiwi. All must find the same nearest element.

use std::thread::scope;
use std::time::Instant;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use redis::{RedisResult, cmd};
use tests::ask::connect;
use tests::engine::Engine;
use tests::kiwi::Kiwi;
use tests::stock::{Flavor, Stock};

use super::Plan;
use super::probe::settle;
use super::table::{Bound, Measured, Table, figure};
use crate::report::median;
use crate::systems;

const DIMENSION: usize = 768;
/// Enough to fill Kiwi's batches.
const LOADERS: usize = 128;

pub(super) fn measure(plan: &Plan, table: &mut Table) {
    if !plan.includes("vsim") {
        return;
    }
    let count = plan.by_form(100_000, 10_000);
    table.start(
        &format!("Vectors: the 10 nearest of {count} with {DIMENSION} dimensions"),
        &["ms", "other, ms", "ratio"],
    );
    let (_cluster, node) = systems::nodes(1, &plan.settings());
    load(node.port(), count, &[]);
    let mut row = |name, port, pid, options| {
        load(port, count, options);
        settle(&[node.pids[0], pid]);
        table.row(name, Bound::AtMost(1.0), compare([node.port(), port], count, plan.rounds(21, 5)));
    };
    let redis = Stock::start(Flavor::Redis8, &[]);
    // An exact search does not use the graph, and a sparse one loads faster.
    row("VSIM, over Redis's TRUTH", redis.port, redis.pid(), &["M", "4", "EF", "4"]);
    if systems::which_kiwi() == Engine::Kiwi {
        let kiwi = Kiwi::start_anywhere(Engine::Kiwi, &[]);
        row("VSIM, over Kiwi's", kiwi.port, kiwi.pid(), &[]);
    }
}

fn vector(number: usize) -> Vec<u8> {
    let mut rng = SmallRng::seed_from_u64(number as u64);
    (0..DIMENSION).flat_map(|_| rng.random_range(-1.0_f32..1.0).to_le_bytes()).collect()
}

fn load(port: u16, count: usize, options: &[&str]) {
    scope(|scope| {
        for first in 0..LOADERS {
            let mut connection = connect(port);
            scope.spawn(move || {
                for number in (first..count).step_by(LOADERS) {
                    cmd("VADD")
                        .arg(("set", "FP32", vector(number), number, "NOQUANT"))
                        .arg(options)
                        .exec(&mut connection)
                        .unwrap();
                }
            });
        }
    });
}

fn compare(ports: [u16; 2], count: usize, rounds: usize) -> Result<Measured, String> {
    let mut sides = ports.map(|port| (connect(port), Vec::new()));
    for query in (count..count + rounds).map(vector) {
        let [ours, theirs] = sides.each_mut().map(|(connection, times)| {
            let began = Instant::now();
            let found: RedisResult<Vec<u64>> =
                cmd("VSIM").arg(("set", "FP32", &query, "TRUTH")).query(connection);
            times.push(began.elapsed().as_secs_f64() * 1e3);
            found.map_err(|error| error.to_string())
        });
        if ours?.first() != theirs?.first() {
            return Err("the nearest elements differ".to_owned());
        }
    }
    let [ours, theirs] = sides.map(|(_, times)| median(times));
    Ok(Measured { details: vec![figure(ours), figure(theirs)], value: ours / theirs })
}
