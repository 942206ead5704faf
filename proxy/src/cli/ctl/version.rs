//! `raft-proxy ctl version`: the cluster version, and each member's software version.

use serde_json::json;
use tabled::Tabled;

use super::super::failure::Failure;
use super::call::{Call, plain, table};

#[derive(Default, Tabled)]
struct Row {
    id: u64,
    program: String,
    #[tabled(rename = "cluster version")]
    version: String,
    #[tabled(rename = "newest known")]
    newest: String,
}

/// Prints the versions or, with `--finalize`, raises the cluster version.
pub(super) fn run(call: &Call<'_>) -> Result<(), Failure> {
    if call.args.get_flag("finalize") {
        return finalize(call);
    }
    let members = call.members()?;
    let report = members.iter().map(|member| {
        let node = member.node.as_ref();
        json!({
            "id": member.id,
            "program": node.map(|node| &node.program),
            "cluster_version": node.map(|node| node.cluster_version),
            "newest_version": node.map(|node| node.newest_version),
        })
    });
    let rows = members.iter().map(|member| match &member.node {
        Some(node) => Row {
            id: member.id,
            program: node.program.clone(),
            version: node.cluster_version.to_string(),
            newest: node.newest_version.to_string(),
        },
        None => Row { id: member.id, program: "unreachable".to_owned(), ..Row::default() },
    });
    call.show(&table(rows), report.collect())
}

/// A leader that has not been upgraded knows no newer version, and replies `OK` with the current one.
fn finalize(call: &Call<'_>) -> Result<(), Failure> {
    let reply = call.ask(&["RAFT.CLUSTER", "VERSION", "FINALIZE"])?;
    let version = plain(&reply).as_str().and_then(|text| text.strip_prefix("OK ")?.parse::<u16>().ok());
    // Finalizing does not require the permission for RAFT.STATUS.
    let members = call.members().unwrap_or_default();
    let newest = members.iter().filter_map(|member| Some(member.node.as_ref()?.newest_version)).max();
    match version.zip(newest) {
        Some((version, newest)) if version < newest => Err(Failure::Failed(format!(
            "the leader supports cluster versions up to {version}, not {newest}: upgrade it first"
        ))),
        _ => call.show_change(&reply, "the cluster uses the newest version that all nodes support"),
    }
}
