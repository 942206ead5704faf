//! The CPU time of `BF.ADD` on a large and on a small filter, each on its own node.

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use redis::{RedisResult, cmd};
use tests::ask::connect;
use tests::process::cpu_seconds;

use super::Plan;
use super::probe::settle;
use super::table::{Bound, Measured, Table, figure};
use crate::systems;

const MB: usize = 1_000_000;
/// The capacity of 1 MB at an error rate of 1%.
const ITEMS_PER_MB: usize = 726_000;

pub(super) fn measure(plan: &Plan, table: &mut Table) {
    table.start(
        "Bloom filters: CPU time of BF.ADD, with flushes and compactions",
        &["100 MB, µs", "1 MB, µs", "ratio"],
    );
    for (name, pipeline, count) in [("BF.ADD", 1, 4000), ("BF.ADD in pipelines of 16", 16, 1000)] {
        if plan.includes(name) {
            table.row(
                name,
                Bound::AtMost(3.0),
                compare(plan, pipeline, count).map_err(|error| error.to_string()),
            );
        }
    }
}

/// Creates a filter with a quarter of its bits set, so that every page is stored.
fn load(port: u16, megabytes: usize, rng: &mut SmallRng) -> RedisResult<()> {
    let connection = &mut connect(port);
    cmd("BF.RESERVE").arg(("filter", 0.01, megabytes * ITEMS_PER_MB)).exec(connection)?;
    (1..=megabytes).try_for_each(|number| {
        let chunk: Vec<u8> = (0..MB).map(|_| rng.random::<u8>() & rng.random::<u8>()).collect();
        cmd("BF.LOADCHUNK").arg(("filter", number * MB + 1, chunk)).exec(connection)
    })
}

fn compare(plan: &Plan, pipeline: usize, count: usize) -> RedisResult<Measured> {
    let (rng, rounds) = (&mut SmallRng::seed_from_u64(1), plan.rounds(10, 2));
    let nodes = [(); 2].map(|()| systems::nodes(1, &plan.settings()));
    let (ports, pids) =
        (nodes.each_ref().map(|(_, node)| node.port()), nodes.each_ref().map(|(_, node)| node.pids[0]));
    load(ports[0], 100, rng)?;
    load(ports[1], 1, rng)?;
    settle(&pids);
    let before = pids.map(cpu_seconds);
    for mut connection in ports.repeat(rounds).into_iter().map(connect) {
        for _ in 0..count {
            let mut commands = redis::pipe();
            for _ in 0..pipeline {
                commands.cmd("BF.ADD").arg(("filter", rng.random::<u64>()));
            }
            commands.exec(&mut connection)?;
        }
    }
    settle(&pids);
    let [large, small] = [0, 1]
        .map(|side| (cpu_seconds(pids[side]) - before[side]) * 1e6 / (rounds * count * pipeline) as f64);
    Ok(Measured { details: vec![figure(large), figure(small)], value: large / small })
}
