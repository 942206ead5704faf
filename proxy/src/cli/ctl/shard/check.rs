//! `ctl shard check`: reports the commands of the running applications that a shard would refuse.

use std::time::Duration;

use serde_json::json;
use tabled::Tabled;

use super::shards::parse;
use crate::cli::client::Client;
use crate::cli::ctl::call::{Call, table};
use crate::cli::failure::Failure;
use crate::sharding::check::Finding;

#[derive(Tabled)]
struct FindingRow {
    node: u64,
    command: String,
    calls: u64,
    #[tabled(rename = "last client")]
    client: String,
    error: String,
}

/// Every node sees only its own clients, so all of them must answer.
pub(super) fn run(call: &Call<'_>, seconds: u64) -> Result<(), Failure> {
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
            parse::<Vec<_>>(&client.call(&["RAFT.SHARD", "CHECK", "STOP"])?)?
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
