//! `raft-proxy ctl members`: lists the cluster's members.

use serde::Serialize;
use serde_json::json;
use tabled::Tabled;

use super::super::failure::Failure;
use super::call::{Call, table};

#[derive(Serialize, Tabled)]
struct Row {
    id: u64,
    membership: &'static str,
    role: &'static str,
    #[tabled(rename = "raft address")]
    raft_address: String,
    #[tabled(rename = "client address")]
    client_address: String,
}

pub(super) fn run(call: &Call<'_>) -> Result<(), Failure> {
    let members = call.members()?;
    let rows = members.iter().map(|member| Row {
        id: member.id,
        membership: if member.voter { "voter" } else { "learner" },
        role: member.node.as_ref().map_or("unreachable", |node| node.role.name()),
        raft_address: member.raft.clone(),
        client_address: member.node.as_ref().map(|node| node.resp.clone()).unwrap_or_default(),
    });
    let rows: Vec<Row> = rows.collect();
    call.show(&table(&rows), json!(rows))
}
