//! `raft-proxy ctl config`: the options of all nodes.

use clap::{Arg, Command};
use serde_json::json;

use super::call::{Call, by_shard, table_by_shard};
use super::shard::shards::{Shards, silence};
use crate::cli::failure::Failure;
use crate::cli::flags::operand;
use crate::config::cluster_settings::UNSET;
use crate::config::comparison::Comparison;
use crate::telemetry::text::printable;

pub(super) fn command() -> Command {
    let pattern = Arg::new("pattern").value_name("PATTERN").default_value("*");
    let get = Command::new("get").about("Show options, and the nodes that have each value");
    let set = Command::new("set").about("Change an option on all nodes, also across restarts").args([
        operand("option", "OPTION", "Its name, or that of its Redis parameter"),
        operand("value", "VALUE", "The value; `default` returns to each node's own")
            .allow_negative_numbers(true),
    ]);
    Command::new("config")
        .about("Show or change the options of all nodes")
        .subcommand_required(true)
        .subcommands([get.arg(pattern.help("A name, or a glob pattern such as 'raft.*'")), set])
}

pub(super) fn run(call: &Call<'_>) -> Result<(), Failure> {
    let (name, call) = call.inner();
    if name == "get" { get(&call) } else { set(&call) }
}

fn get(call: &Call<'_>) -> Result<(), Failure> {
    let pattern = call.text("pattern");
    let all = Shards::all(call)?.ask_all::<Comparison>(&["RAFT.CONFIG", "GET", pattern])?;
    let mut rows = Vec::new();
    for (id, Comparison { options, cluster_wide, .. }) in &all {
        for (name, values) in options {
            let scope = if cluster_wide.contains(name) { "cluster" } else { "node" };
            for (value, nodes) in values {
                let nodes = Vec::from_iter(nodes.iter().map(u64::to_string)).join(", ");
                rows.push((&**id, [name.clone(), printable(value.as_bytes()), nodes, scope.to_owned()]));
            }
        }
    }
    if rows.is_empty() {
        return Err(Failure::Failed(format!("no option matches {pattern:?}")));
    }
    let silent: String = all.iter().map(|(id, comparison)| silence(id, &comparison.silent)).collect();
    call.show(&(table_by_shard(["option", "value", "nodes", "set by"], rows) + &silent), by_shard(&all))
}

fn set(call: &Call<'_>) -> Result<(), Failure> {
    let (option, value, mut shards) = (call.text("option"), call.text("value"), Shards::all(call)?);
    for id in shards.ids() {
        shards.ask(&id, &["RAFT.CONFIG", "SET", option, value])?;
    }
    let done = match value {
        UNSET => format!("each node uses its own {option}"),
        _ => format!("{option} is {value:?} on all nodes"),
    };
    call.show(&done, json!({ "done": done }))
}
