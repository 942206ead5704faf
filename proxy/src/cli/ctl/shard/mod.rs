//! `raft-proxy ctl shard`: makes a cluster a shard, adds and removes shards, and moves slots.
//!
//! | module | responsibility |
//! |---|---|
//! | [`shards`] | the connections to all shards |
//! | [`check`], [`status`], [`claim`] | the subcommands of these names |
//! | [`moves`] | `move`, `rebalance`, `remove` and `cancel` |
//! | [`plan`] | chooses the slots that even out the data |

mod check;
pub(super) mod claim;
mod moves;
mod plan;
pub(super) mod shards;
mod status;

use adapter::shard::Slots;
use clap::{Arg, ArgAction, Command, value_parser};

use super::call::Call;
use crate::cli::failure::Failure;
use crate::cli::flags::{operand, option, switch};

/// The subcommands.
pub(super) fn command() -> Command {
    let seconds = option("seconds", "SECONDS", "How long to watch the clients");
    let dry_run = || switch("dry-run", "Show the moves, and change nothing");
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
        .subcommand(
            Command::new("status").about("Show the slots, sizes, moves and differences of all shards"),
        )
        .subcommand(Command::new("add").about("Add an empty cluster as a shard without slots").arg(operand(
            "node",
            "HOST:PORT",
            "The client port of one of its nodes",
        )))
        .subcommand(
            Command::new("remove")
                .about("Move the slots of a shard to the others, and remove it")
                .arg(operand("shard", "SHARD", "Its id, or the client port of one of its nodes"))
                .arg(dry_run()),
        )
        .subcommand(
            Command::new("move").about("Move slots to a shard, and wait for that").args([
                option("slots", "SLOTS", "Slots and ranges, as in 0-999,2000")
                    .required(true)
                    .value_parser(str::parse::<Slots>),
                option("to", "SHARD", "The shard's id, or the client port of one of its nodes")
                    .required(true),
                dry_run(),
            ]),
        )
        .subcommand(
            Command::new("rebalance")
                .about("Move slots until all shards have about as much data")
                .arg(dry_run()),
        )
        .subcommand(Command::new("cancel").about("Cancel all moves whose slots have not changed owner yet"))
        .subcommand(
            Command::new("sync").about("Copy this shard's users, functions and settings to all others"),
        )
        .subcommand(
            Command::new("claim").about("Let restored or recovered shards serve their slots").args([
                Arg::new("others")
                    .value_name("HOST:PORT")
                    .num_args(0..)
                    .help("The client port of a node of each other shard that was restored"),
                option("without", "ID", "Give up this shard for good; may be repeated")
                    .action(ArgAction::Append),
                switch("accept-loss", "Serve slots again, empty, if no shard has their data"),
            ]),
        )
}

/// Runs a subcommand.
pub(super) fn run(call: &Call<'_>) -> Result<(), Failure> {
    let (name, call) = call.inner();
    let (call, args) = (&call, call.args);
    match name {
        "check" => check::run(call, args.get_one::<u64>("seconds").copied().unwrap_or_default()),
        "enable" => call.change(&["RAFT.SHARD", "ENABLE"], "sharding is enabled"),
        "disable" => call.change(&["RAFT.SHARD", "DISABLE"], "sharding is disabled"),
        "status" => status::run(call),
        "add" => {
            let address = shards::raft_address(call, call.text("node"))?;
            call.change(
                &["RAFT.SHARD", "ADD", &address],
                "the shard is added; `ctl shard rebalance` gives it slots",
            )
        }
        "remove" => moves::remove(call),
        "move" => moves::run(call, &args.get_one::<Slots>("slots").cloned().unwrap_or_default()),
        "rebalance" => moves::rebalance(call),
        "cancel" => moves::cancel(call),
        "sync" => {
            call.change(&["RAFT.SHARD", "SYNC"], "all shards have this one's users, functions and settings")
        }
        "claim" => claim::run(call),
        _ => Err(Failure::Usage("no such command; see raft-proxy ctl shard --help".to_owned())),
    }
}
