//! `ctl detach`: makes a node's storage server usable on its own.

use clap::Command;

use super::call::{Call, fields};
use crate::cli::failure::Failure;
use crate::cli::flags::switch;

pub(super) fn command() -> Command {
    Command::new("detach")
        .about("Close the cluster to writes, and make a node's Kiwi usable on its own")
        .args([
            switch(
                "dry-run",
                "Name the keys that Kiwi cannot hold in full, verify the rest, and change nothing",
            ),
            switch("export", "Write the keys that Kiwi cannot hold in full to a file, instead of failing"),
            switch("read-only", "Close the cluster to writes; this is always done").hide(true),
        ])
}

pub(super) fn run(call: &Call<'_>) -> Result<(), Failure> {
    let is_dry_run = call.args.get_flag("dry-run");
    // `--timeout` bounds only the drain.
    let seconds = call.patience.as_secs().to_string();
    let mut command = vec!["RAFT.NODE", "DETACH", &seconds];
    command.extend(is_dry_run.then_some("DRYRUN"));
    command.extend(call.args.get_flag("export").then_some("EXPORT"));
    let fields = fields(&call.patient_client()?.call(&command)?);
    let mut lines = vec![format!(
        "The storage {} detached at index {}: {} keys, {} with an expiry time",
        if is_dry_run { "can be" } else { "is" },
        fields["index"],
        fields["keys"],
        fields["expiring_keys"]
    )];
    if fields["verified"] == 0 {
        lines.push("It is not up to date, so only the real run can verify it".to_owned());
    }
    if fields["exported_keys"] != 0 {
        let place =
            fields["export_path"].as_str().map_or("go to a file".to_owned(), |path| format!("are in {path}"));
        lines.push(format!(
            "{} keys that it cannot hold in full {place} on that node:",
            fields["exported_keys"]
        ));
        let exports = fields["exports"].as_array().into_iter().flatten();
        lines.extend(exports.map(|export| format!("  {}", export.as_str().unwrap_or_default())));
    }
    if !is_dry_run {
        lines.push("The cluster refuses writes until `raft-proxy ctl read-only off`".to_owned());
    }
    call.show(&lines.join("\n"), fields)
}
