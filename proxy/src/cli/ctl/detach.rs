//! `ctl detach`: makes a node's storage server usable on its own.

use clap::Command;

use super::call::{Call, fields};
use crate::cli::failure::Failure;
use crate::cli::flags::switch;

const CLOSED: &str = "The cluster refuses writes until `raft-proxy ctl read-only off`";

pub(super) fn command() -> Command {
    Command::new("detach")
        .about("Make a node's Kiwi usable on its own, and stop using it")
        .arg(switch("read-only", "Close the cluster to writes first, so that Kiwi misses none"))
}

pub(super) fn run(call: &Call<'_>) -> Result<(), Failure> {
    let closes = call.args.get_flag("read-only");
    if closes {
        call.ask(&["RAFT.CLUSTER", "READONLY", "ON"])?;
    }
    // `--timeout` bounds only the drain.
    let seconds = call.patience.as_secs().to_string();
    let reply = call.patient_client().and_then(|mut client| client.call(&["RAFT.NODE", "DETACH", &seconds]));
    let fields = fields(
        &reply.map_err(|error| if closes { Failure::Failed(format!("{error}. {CLOSED}")) } else { error })?,
    );
    let mut text = format!(
        "The storage is detached at index {}: {} keys verified, {} with an expiry time",
        fields["index"], fields["keys"], fields["expiring_keys"]
    );
    if let Some(path) = fields["export_path"].as_str() {
        let count = &fields["exported_keys"];
        text += &format!("\n{count} keys that it cannot hold in full are in {path} on that node");
    }
    if closes {
        text += &format!("\n{CLOSED}");
    } else if fields["read_only"] != 1 && !call.args.get_flag("json") {
        eprintln!(
            "Warning: the cluster still accepts writes, which this Kiwi will lack; `raft-proxy ctl read-only on` stops them."
        );
    }
    call.show(&text, fields)
}
