//! `raft-proxy ctl`: cluster administration from the shell.
//!
//! Every subcommand sends one or a few commands to a node's client port (`RAFT.HELP` lists them), and prints text or
//! JSON. Exit codes: 0 success; 1 failed or rejected; 2 unhealthy (`status`, `health`, `digest --all`, `shard check`); 64 usage error.

mod adopt;
mod call;
mod config;
mod detach;
mod digest;
mod health;
mod members;
mod shard;
mod site;
mod slow_log;
mod users;
mod version;
mod void;

use std::time::{Duration, Instant};

use clap::{Arg, ArgMatches, Command, value_parser};
use serde_json::json;

use super::client::Login;
use super::failure::Failure;
use super::flags::{json, login, operand, option, switch, timeout};
use super::status;
use call::{Call, plain};

/// The polling interval while waiting for a snapshot.
const POLL: Duration = Duration::from_millis(100);

/// The subcommands.
pub(super) fn command() -> Command {
    let id = || operand("id", "ID", "The node's id").value_parser(value_parser!(u64).range(1..));
    let force = || switch("force", "Proceed even if the cluster could lose its majority");
    let absent = || force().help("Proceed even if no node with the cluster's secret is at the address yet");
    Command::new("ctl")
        .about("Inspect or change a cluster")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .arg(super::address::arg("addr").default_value("127.0.0.1:6400").global(true))
        .args(login().map(|arg| arg.global(true)))
        .arg(json().global(true))
        .arg(timeout("The timeout").global(true))
        .subcommand(
            Command::new("status")
                .about("Show the status of all nodes; exits with 2 without a leader or a majority"),
        )
        .subcommand(users::command())
        .subcommand(shard::command())
        .subcommand(site::command())
        .subcommand(config::command())
        .subcommand(slow_log::command())
        .subcommand(Command::new("members").about("List the members of the cluster"))
        .subcommand(
            Command::new("health").about("Check that every node is healthy; exits with 2 if one is not"),
        )
        .subcommand(
            Command::new("digest")
                .about("Show the digest of a node's data")
                .arg(
                    option("at", "INDEX", "Wait for this log index, and show the digest there")
                        .value_parser(value_parser!(u64).range(1..=i64::MAX as u64)),
                )
                .arg(
                    switch("all", "Compare all nodes at one index; exits with 2 if they differ")
                        .conflicts_with("at"),
                ),
        )
        .subcommand(Command::new("snapshot").about("Take a snapshot on a node, and wait for it"))
        .subcommand(Command::new("logs-level").about("Show or change a node's log level").arg(
            Arg::new("level").value_name("LEVELS").help("A level, or levels by target (info,openraft=warn)"),
        ))
        .subcommand(
            Command::new("join").about("Make a node without a cluster join one").arg(
                operand(
                    "seeds",
                    "HOST:PORT",
                    "Members of the cluster, tried in order, or an SRV record name",
                )
                .num_args(1..),
            ),
        )
        .subcommand(
            Command::new("version")
                .about("Show the cluster version, and the newest version that each node supports")
                .arg(switch(
                    "finalize",
                    "Raise it to the newest that all nodes support; this cannot be undone",
                )),
        )
        .subcommand(adopt::command())
        .subcommand(detach::command())
        .subcommand(
            Command::new("read-only")
                .about("Close the cluster to writes, or open it again")
                .arg(operand("mode", "MODE", "Whether writes are refused").value_parser(["on", "off"])),
        )
        .subcommand(void::command())
        .subcommand(Command::new("retry").about("Make a parked node try its entry again"))
        .subcommand(
            Command::new("compact").about("Free a node's disk space of deleted data, and wait for that"),
        )
        .subcommand(Command::new("leave").about("Make a node leave its cluster"))
        .subcommand(
            Command::new("add")
                .about("Add a node to the cluster")
                .arg(
                    operand("id", "ID", "Its id; 0 to allocate an unused one")
                        .value_parser(value_parser!(u64)),
                )
                .arg(operand("node", "HOST:PORT", "Its Raft port"))
                .arg(absent()),
        )
        .subcommand(Command::new("remove").about("Remove a node from the cluster").arg(id()).arg(force()))
        .subcommand(
            Command::new("replace")
                .about("Replace a node with a new one")
                .arg(id())
                .arg(
                    operand("new", "NEW-ID", "The new node's id; 0 to allocate an unused one")
                        .value_parser(value_parser!(u64)),
                )
                .arg(operand("node", "HOST:PORT", "The new node's Raft port"))
                .arg(absent()),
        )
        .subcommand(Command::new("promote").about("Promote a learner to a voter").arg(id()))
        .subcommand(Command::new("demote").about("Demote a voter to a learner").arg(id()).arg(force()))
        .subcommand(
            Command::new("transfer")
                .about("Transfer leadership to another node")
                .arg(id().required(false).help("The new leader; by default, the most up-to-date follower")),
        )
}

/// Runs a subcommand.
pub(super) fn run(args: &ArgMatches) -> Result<(), Failure> {
    let Some((name, args)) = args.subcommand() else {
        return Err(Failure::Usage("no command; see raft-proxy ctl --help".to_owned()));
    };
    let call = Call {
        args,
        address: args.get_one::<String>("addr").map_or("127.0.0.1:6400", String::as_str),
        login: Login::of(args)?,
        patience: Duration::from_secs(args.get_one::<u64>("timeout").copied().unwrap_or(60)),
    };
    let id = call.id();
    match name {
        "status" => status::run(args, call.patience),
        "members" => members::run(&call),
        "user" => users::run(&call, args),
        "shard" => shard::run(&call),
        "site" => site::run(&call),
        "config" => config::run(&call),
        "slowlog" => slow_log::run(&call),
        "health" => health::run(&call),
        "digest" => digest::run(&call),
        "snapshot" => snapshot(&call),
        "logs-level" => logs_level(&call),
        "join" => {
            let seeds: Vec<&str> =
                args.get_many::<String>("seeds").into_iter().flatten().map(String::as_str).collect();
            call.change(
                &[&["RAFT.CLUSTER", "JOIN"], &seeds[..]].concat(),
                "the node has joined, or is joining",
            )
        }
        "version" => version::run(&call),
        "adopt" => adopt::run(&call),
        "read-only" => {
            let mode = call.text("mode");
            call.change(&["RAFT.CLUSTER", "READONLY", mode], format_args!("read-only mode is {mode}"))
        }
        "void" => void::run(&call),
        "retry" => call.change(&["RAFT.NODE", "RETRY"], "the node tries the entry again"),
        "compact" => {
            call.patient_client()?.call(&["RAFT.NODE", "COMPACT"])?;
            call.show("The node's files are compacted", json!({ "compacted": true }))
        }
        "detach" => detach::run(&call),
        "leave" => call.change(&["RAFT.CLUSTER", "LEAVE"], "the node has left its cluster"),
        "add" => add(&call, &["RAFT.NODE", "ADD", &id, call.text("node")]),
        "remove" => {
            call.change(&call.forced(&["RAFT.NODE", "REMOVE", &id]), format_args!("node {id} was removed"))
        }
        "replace" => {
            let new = args.get_one::<u64>("new").map(u64::to_string).unwrap_or_default();
            add(&call, &["RAFT.NODE", "REPLACE", &id, &new, call.text("node")])
        }
        "promote" => call.change(&["RAFT.NODE", "PROMOTE", &id], format_args!("node {id} is a voter")),
        "demote" => {
            call.change(&call.forced(&["RAFT.NODE", "DEMOTE", &id]), format_args!("node {id} is a learner"))
        }
        "transfer" if id.is_empty() => call.change(&["RAFT.TRANSFER_LEADER"], "another node is the leader"),
        "transfer" => call.change(&["RAFT.TRANSFER_LEADER", &id], format_args!("node {id} is the leader")),
        _ => Err(Failure::Usage("no such command; see raft-proxy ctl --help".to_owned())),
    }
}

/// `add` and `replace`: the reply names the new node's id, which the cluster may have chosen, and the cluster.
fn add(call: &Call<'_>, command: &[&str]) -> Result<(), Failure> {
    let reply = plain(&call.ask(&call.forced(command))?);
    let (id, cluster) = (&reply[0], &reply[1]);
    let cluster_id = cluster.as_str().unwrap_or_default();
    let value = json!({ "id": id, "cluster_id": cluster });
    call.show(&format!("node {id} was added to the cluster {cluster_id}"), value)
}

/// `snapshot`: requests a snapshot, and waits until the node has one at or after the returned index.
fn snapshot(call: &Call<'_>) -> Result<(), Failure> {
    let deadline = Instant::now() + call.patience;
    let mut client = call.client()?;
    let Some(wanted) = client.call(&["RAFT.SNAPSHOT", "CREATE"])?.integer() else {
        return Err(Failure::Failed("RAFT.SNAPSHOT CREATE: not an index".to_owned()));
    };
    loop {
        let info = client.text(&["INFO", "raft"])?;
        let index = info.lines().find_map(|line| line.strip_prefix("raft_snapshot_index:"));
        let index: i64 = index.and_then(|index| index.trim().parse().ok()).unwrap_or(0);
        if index >= wanted {
            return call.show(
                &format!("there is a snapshot up to index {index}"),
                json!({ "snapshot_index": index }),
            );
        }
        if Instant::now() >= deadline {
            let patience = conf::value::write_duration(call.patience);
            return Err(Failure::Failed(format!(
                "timed out after {patience}: the snapshot is still being created"
            )));
        }
        std::thread::sleep(POLL);
    }
}

fn logs_level(call: &Call<'_>) -> Result<(), Failure> {
    if let Some(level) = call.args.get_one::<String>("level") {
        return call.change(&["CONFIG", "SET", "log.level", level], format_args!("the log level is {level}"));
    }
    let reply = plain(&call.ask(&["CONFIG", "GET", "log.level"])?);
    let level = reply[1].as_str().unwrap_or_default();
    call.show(level, json!({ "level": level }))
}
