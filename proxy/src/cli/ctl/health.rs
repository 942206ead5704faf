//! `raft-proxy ctl health`: checks that every node is healthy and the cluster is available.

use raft::status::MemberStatus;
use serde::Serialize;
use serde_json::json;
use tabled::Tabled;

use super::super::failure::Failure;
use super::super::{status, terminal};
use super::call::Call;
use crate::conditions::{CRITICAL, Condition, INFO, Verdict};

#[derive(Serialize, Tabled)]
struct Row {
    id: u64,
    address: String,
    #[serde(rename = "healthy")]
    health: bool,
    error: String,
}

/// Prints the health of all members, and fails if there is any condition above [`INFO`].
pub(super) fn run(call: &Call<'_>) -> Result<(), Failure> {
    let Verdict { members, conditions, .. } = status::ask_verdict(call.address, &call.login, call.patience)?;
    let rows: Vec<Row> = members.iter().map(|member| row(member, &conditions)).collect();
    let faults: Vec<_> = conditions.iter().filter(|condition| condition.severity != INFO).cloned().collect();
    let (cluster, healthy) = (messages(&faults, None), faults.is_empty());
    if call.args.get_flag("json") {
        let report = json!({ "healthy": healthy, "error": cluster, "nodes": rows, "conditions": conditions });
        println!("{}", terminal::json(&report)?);
    } else {
        terminal::print_table(&rows);
        conditions.iter().for_each(terminal::print_wrapped);
    }
    let is_shown =
        !call.args.get_flag("json") && conditions.iter().all(|condition| condition.severity != CRITICAL);
    match cluster {
        Some(_) if is_shown => Err(Failure::Unhealthy("the cluster has warnings".to_owned())),
        Some(error) => Err(Failure::Unhealthy(error)),
        None if !healthy => Err(Failure::Unhealthy("not every node is healthy".to_owned())),
        None => Ok(()),
    }
}

fn messages(conditions: &[Condition], node: Option<u64>) -> Option<String> {
    let own = conditions.iter().filter(|condition| condition.node == node);
    own.map(|condition| condition.message.clone()).reduce(|all, next| format!("{all}; {next}"))
}

fn row(member: &MemberStatus, conditions: &[Condition]) -> Row {
    let error = messages(conditions, Some(member.id));
    let address = member.node.as_ref().map_or_else(|| member.raft.clone(), |node| node.resp.clone());
    Row { id: member.id, address, health: error.is_none(), error: error.unwrap_or_default() }
}
