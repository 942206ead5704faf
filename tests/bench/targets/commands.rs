//! The CPU time of every data command beside Redis 8, on data that has been flushed. `commands.txt` has the steps.

use adapter::command::{self, Flags, Group, Handler};
use tests::stock::{Flavor, Stock};

use super::Plan;
use super::probe::Probe;
use super::table::{Bound, Measured, Table, figure};
use crate::systems::ALWAYS_SYNC;

const STEPS: &str = include_str!("commands.txt");
const SIZES: [u64; 2] = [1000, 100_000];
const TARGET: Bound = Bound::AtMost(10.0);

pub(super) fn measure(plan: &Plan, table: &mut Table) {
    let columns = ["µs at 1,000", "Redis", "µs at 100,000", "Redis", "higher ratio"];
    table.start("Commands: CPU time of one node beside one Redis with appendfsync always", &columns);
    for name in without_step() {
        table.row(&name, TARGET, Err("commands.txt has no step for it".to_owned()));
    }
    let options = [&ALWAYS_SYNC[..], &["--auto-aof-rewrite-percentage", "0"]].concat();
    let mut probes = SIZES.map(|size| {
        [Probe::start(size, &plan.settings()), Probe::of_stock(size, Stock::start(Flavor::Redis8, &options))]
    });
    for section in STEPS.split("\n= ").skip(1) {
        let mut lines = section.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
        let (setup, add) = lines.next().unwrap().split_once('|').unwrap();
        let steps: Vec<_> = lines.filter(|step| plan.includes(step)).collect();
        if steps.is_empty() {
            continue;
        }
        for [ours, redis] in &mut probes {
            ours.reset(setup, add).unwrap();
            if_known(redis.reset(setup, add)).unwrap();
        }
        for step in steps {
            table.row(&format!("`{step}`"), TARGET, compare(plan, &mut probes, step));
        }
    }
}

/// None if the server lacks the command.
fn if_known<T>(result: Result<T, String>) -> Result<Option<T>, String> {
    result.map(Some).or_else(|error| if error.contains("unknown command") { Ok(None) } else { Err(error) })
}

/// If Redis lacks the command, the ratio is that of the two sizes.
fn compare(plan: &Plan, probes: &mut [[Probe; 2]; 2], step: &str) -> Result<Measured, String> {
    let (time, mut costs) = (plan.sample_time(0.5, 0.05), Vec::new());
    let step = &step.replace("100*{any}", &"{any} ".repeat(100));
    for [ours, redis] in probes {
        ours.connection.run("SAVE")?;
        ours.settle();
        costs.push((ours.sample(step, time, ours.size)?, if_known(redis.sample(step, time, redis.size))?));
    }
    let value = costs.iter().map(|(ours, redis)| ours / redis.unwrap_or(costs[0].0)).fold(0.0, f64::max);
    let details =
        costs.iter().flat_map(|(ours, redis)| [figure(*ours), redis.map(figure).unwrap_or_default()]);
    Ok(Measured { details: details.collect(), value })
}

/// The data commands of the command table that `commands.txt` does not name.
fn without_step() -> impl Iterator<Item = String> {
    let of_data = command::all().filter(|spec| {
        let is_other = matches!(
            spec.group,
            Group::Cluster
                | Group::Connection
                | Group::PubSub
                | Group::Scripting
                | Group::Server
                | Group::Sessions
                | Group::Transactions
        );
        let is_local = matches!(spec.handler, Handler::Front) && spec.subcommands.is_empty();
        !is_other && !is_local && !spec.flags.has(Flags::INTERNAL) && !spec.name.starts_with("raft.")
    });
    of_data
        .map(|spec| spec.name.to_uppercase())
        .filter(|name| !STEPS.split([' ', ';', '\n']).any(|word| word == name))
}
