//! `raft-proxy ctl slowlog`: the slow commands of all nodes.

use std::cmp::Reverse;

use clap::{Command, value_parser};

use super::call::{Call, by_shard, table_by_shard};
use super::shard::shards::{Shards, silence};
use crate::cli::failure::Failure;
use crate::cli::flags::option;
use crate::stats::slow_log::Excerpt;
use crate::telemetry::utc;

pub(super) fn command() -> Command {
    let count = option("count", "N", "The number of commands").default_value("20");
    Command::new("slowlog")
        .about("Show the newest slow commands of all nodes, and what they waited for")
        .arg(count.value_parser(value_parser!(u16).range(1..=128)))
}

pub(super) fn run(call: &Call<'_>) -> Result<(), Failure> {
    let count = call.args.get_one::<u16>("count").copied().unwrap_or_default();
    let logs = Shards::all(call)?.ask_all::<Excerpt>(&["RAFT.SLOWLOG", &count.to_string()])?;
    let mut entries =
        Vec::from_iter(logs.iter().flat_map(|(id, log)| log.entries.iter().map(move |it| (&**id, it))));
    entries.sort_by_key(|(_, entry)| Reverse(entry.time_ms));
    entries.truncate(count.into());
    let rows = entries.iter().map(|(id, entry)| {
        let (time, took) =
            (utc::rfc3339(entry.time_ms), format!("{:.1} ms", entry.duration_us as f64 / 1000.0));
        let client = format!("{} {}", entry.address, entry.client);
        (*id, [entry.node.to_string(), time, took, entry.arguments.join(" "), client])
    });
    let text = table_by_shard(["node", "time", "duration", "command", "client"], rows.collect());
    let silent: String = logs.iter().map(|(id, log)| silence(id, &log.silent)).collect();
    call.show(&(text + &silent), by_shard(&logs))
}
