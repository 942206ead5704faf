//! `raft-proxy ctl void`: skips a logged command that no member can apply.

use clap::Command;
use raft::handle::VoidTarget;
use serde_json::{Value, json};

use super::call::{Call, plain};
use crate::cli::failure::Failure;
use crate::cli::flags::{operand, switch};

pub(super) fn command() -> Command {
    Command::new("void")
        .about("Save a command that has parked the members, and skip it on all of them")
        .arg(
            operand(
                "position",
                "INDEX[:NUMBER]",
                "The command, as `ctl health` names it; INDEX:all for every command of the entry",
            )
            .value_parser(|text: &str| text.parse::<VoidTarget>().map(|_| text.to_owned())),
        )
        .arg(switch(
            "force",
            "Proceed without the absent members; one that has applied the command is rebuilt",
        ))
}

pub(super) fn run(call: &Call<'_>) -> Result<(), Failure> {
    // A map arrives as its names and values in turn.
    let reply = plain(&call.ask(&call.forced(&["RAFT.NODE", "VOID", call.text("position")]))?);
    let (position, node, path, absent) = (&reply[1], &reply[3], &reply[5], &reply[7]);
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let mut line = format!("{} is voided; node {node} has saved it in {}", text(position), text(path));
    if absent.get(0).is_some() {
        line.push_str(&format!("; the nodes {absent} will follow when they return"));
    }
    call.show(&line, json!({ "position": position, "node": node, "path": path, "absent": absent }))
}
