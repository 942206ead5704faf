//! `raft-proxy ctl shard`: makes a cluster a shard, shows the shards, and moves slots.

use std::time::Duration;

use clap::{ArgMatches, Command, value_parser};
use serde::de::DeserializeOwned;
use serde_json::json;
use tabled::Tabled;

use super::call::{Call, table};
use crate::cli::client::Client;
use crate::cli::failure::Failure;
use crate::cli::flags::{operand, option};
use crate::sharding::check::Finding;
use crate::sharding::status::{MoveStatus, Status};

#[derive(Tabled)]
struct FindingRow {
    node: u64,
    command: String,
    calls: u64,
    #[tabled(rename = "last client")]
    client: String,
    error: String,
}

#[derive(Tabled)]
struct ShardRow {
    id: String,
    slots: String,
    count: usize,
    nodes: String,
}

/// The subcommands.
pub(super) fn command() -> Command {
    let seconds = option("seconds", "SECONDS", "How long to watch the clients");
    Command::new("shard")
        .about("Enable, inspect or change sharding")
        .subcommand_required(true)
        .subcommand(
            Command::new("check")
                .about("Report the commands that sharding would refuse; exits with 2 if there are any")
                .arg(seconds.default_value("60").value_parser(value_parser!(u64).range(1..=86_400))),
        )
        .subcommand(Command::new("enable").about("Make the cluster the first shard, with all slots"))
        .subcommand(Command::new("disable").about("Make the only shard an ordinary cluster again"))
        .subcommand(Command::new("status").about("Show the shards and their slots"))
        .subcommand(
            Command::new("add")
                .about("Add an empty cluster as a shard without slots (not for production)")
                .arg(operand("address", "HOST:PORT", "The Raft address of one of its nodes")),
        )
        .subcommand(
            Command::new("move")
                .about("Begin to move slots of this shard to another one")
                .arg(operand("slots", "SLOTS", "Slots and ranges, as in 0-999,2000"))
                .arg(operand("target", "SHARD", "The other shard's id")),
        )
        .subcommand(
            Command::new("cancel").about("Cancel the move from this shard, unless the slots have moved"),
        )
}

/// Runs a subcommand.
pub(super) fn run(call: &Call<'_>, args: &ArgMatches) -> Result<(), Failure> {
    match args.subcommand() {
        Some(("check", args)) => check(call, args.get_one::<u64>("seconds").copied().unwrap_or_default()),
        Some(("enable", _)) => call.change(&["RAFT.SHARD", "ENABLE"], "sharding is enabled"),
        Some(("disable", _)) => call.change(&["RAFT.SHARD", "DISABLE"], "sharding is disabled"),
        Some(("status", _)) => status(call),
        Some(("add", args)) => {
            call.change(&["RAFT.SHARD", "ADD", text(args, "address")], "the shard is added")
        }
        Some(("move", args)) => call.change(
            &["RAFT.SHARD", "MOVE", text(args, "slots"), text(args, "target")],
            "the move has begun; ctl shard status shows its stage",
        ),
        Some(("cancel", _)) => call.change(&["RAFT.SHARD", "CANCEL"], "the move is cancelled"),
        _ => Err(Failure::Usage("no such command; see raft-proxy ctl shard --help".to_owned())),
    }
}

fn text<'a>(args: &'a ArgMatches, name: &str) -> &'a str {
    args.get_one::<String>(name).map_or("", String::as_str)
}

fn ask<T: DeserializeOwned>(client: &mut Client, command: &[&str]) -> Result<T, Failure> {
    serde_json::from_str(&client.text(command)?).map_err(Failure::because("the reply is not valid"))
}

/// Every node sees only its own clients, so all of them must answer.
fn check(call: &Call<'_>, seconds: u64) -> Result<(), Failure> {
    let mut nodes = Vec::new();
    for member in call.members()? {
        let node =
            member.node.ok_or_else(|| Failure::Failed(format!("node {} is unreachable", member.id)))?;
        let mut client = Client::connect(&node.resp, &call.login, call.patience)?;
        client.call(&["RAFT.SHARD", "CHECK", "START"])?;
        nodes.push((node.id, client));
    }
    for _ in 0..seconds {
        std::thread::sleep(Duration::from_secs(1));
        // A node may close idle connections, and the check with them.
        nodes.iter_mut().try_for_each(|(_, client)| client.call(&["PING"]).map(drop))?;
    }
    let (mut rows, mut report) = (Vec::new(), Vec::new());
    for (node, mut client) in nodes {
        for Finding { command, error, calls, client } in
            ask::<Vec<_>>(&mut client, &["RAFT.SHARD", "CHECK", "STOP"])?
        {
            report.push(
                json!({ "node": node, "command": command, "calls": calls, "client": client, "error": error }),
            );
            let client = client.map(|address| address.to_string()).unwrap_or_default();
            rows.push(FindingRow { node, command, calls, client, error });
        }
    }
    let report = json!({ "seconds": seconds, "refused": report });
    if rows.is_empty() {
        return call
            .show(&format!("a shard would refuse none of the commands of the last {seconds} s"), report);
    }
    call.show(&table(rows), report)?;
    Err(Failure::Unhealthy("a shard would refuse these commands".to_owned()))
}

fn status(call: &Call<'_>) -> Result<(), Failure> {
    let status: Status = ask(&mut call.client()?, &["RAFT.SHARD", "STATUS"])?;
    if !status.enabled {
        return call.show("sharding is not enabled", json!(status));
    }
    let rows = status.shards.iter().map(|shard| ShardRow {
        id: shard.id.clone(),
        slots: shard.slots.clone(),
        count: shard.slot_count,
        nodes: shard.nodes.join(" "),
    });
    let moves = status.current_move.iter().map(|MoveStatus { source, target, slots, stage, .. }| {
        format!("\nslots {slots} are moving from {source} to {target}: {stage}")
    });
    call.show(&(table(rows) + &moves.collect::<String>()), json!(status))
}
