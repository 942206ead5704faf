//! `raft-proxy status`: a table of nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::ArgMatches;
use raft::status::{MemberStatus, NodeStatus};
use serde::de::DeserializeOwned;
use tabled::Tabled;

use super::client::{Client, Login};
use super::failure::Failure;
use super::terminal;
use crate::cluster::content::Content;
use crate::conditions::{Verdict, unavailability};
use crate::telemetry::utc::rfc3339;

#[derive(Default, Tabled)]
struct Row {
    id: u64,
    role: String,
    address: String,
    term: String,
    #[tabled(rename = "last log")]
    last_log: String,
    applied: String,
    lag: String,
    storage: String,
    uptime: String,
}

/// The timeout for `RAFT.STATUS`. The node itself waits up to a second for its peers.
pub(super) const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// Prints the status of all members.
pub(super) fn run(args: &ArgMatches, patience: Duration) -> Result<(), Failure> {
    let address = args.get_one::<String>("addr").map_or("127.0.0.1:6400", String::as_str);
    let Verdict { members, conditions, contents, .. } = ask_verdict(address, &Login::of(args)?, patience)?;
    if args.get_flag("json") {
        println!("{}", terminal::json(&members)?);
    } else {
        let last = members.iter().filter_map(|member| member.node.as_ref()).map(|node| node.last_log).max();
        let rows = members.iter().map(|member| row(member, last.unwrap_or(0), contents.get(&member.id)));
        terminal::print_table(rows);
        if contents.len() > 1 {
            println!("{}", comparison(&members, &contents));
        }
        conditions.iter().for_each(terminal::print_wrapped);
    }
    unavailability(&members).map_or(Ok(()), |condition| Err(Failure::Unhealthy(condition.message)))
}

/// The status of all members, as seen from one of them.
pub(super) fn ask(address: &str, login: &Login, patience: Duration) -> Result<Vec<MemberStatus>, Failure> {
    parse(address, &Client::connect(address, login, patience)?.text(&["RAFT.STATUS"])?)
}

/// Like [`ask`], with the conditions.
pub(super) fn ask_verdict(address: &str, login: &Login, patience: Duration) -> Result<Verdict, Failure> {
    parse(address, &Client::connect(address, login, patience)?.text(&["RAFT.STATUS", "CONDITIONS"])?)
}

fn parse<T: DeserializeOwned>(address: &str, json: &str) -> Result<T, Failure> {
    serde_json::from_str(json)
        .map_err(Failure::because(format!("{address} returned a status in an unexpected format")))
}

/// The newest comparison that found no difference, and the members that it left out.
fn comparison(members: &[MemberStatus], contents: &BTreeMap<u64, Content>) -> String {
    let results = contents.values().filter(|content| !content.compared.is_empty());
    let Some((ms, ids)) = results.filter_map(|content| Some((content.equal_ms?, &content.compared))).max()
    else {
        return "No comparison of the replicas has passed since they started.".to_owned();
    };
    let others: Vec<u64> = members.iter().map(|member| member.id).filter(|id| !ids.contains(id)).collect();
    let rest = if others.is_empty() { String::new() } else { format!(", without nodes {others:?}") };
    format!("Nodes {ids:?} last compared equal at {}{rest}.", rfc3339(ms))
}

fn row(member: &MemberStatus, last: u64, content: Option<&Content>) -> Row {
    let Some(node) = &member.node else {
        return Row {
            id: member.id,
            role: "unreachable".to_owned(),
            address: member.raft.clone(),
            ..Row::default()
        };
    };
    Row {
        id: member.id,
        role: node.role.name().to_owned(),
        address: node.resp.clone(),
        term: node.term.to_string(),
        last_log: node.last_log.to_string(),
        applied: node.applied.to_string(),
        lag: last.saturating_sub(node.applied).to_string(),
        storage: storage(node, content),
        uptime: conf::value::write_duration(Duration::from_secs(node.uptime_seconds)),
    }
}

fn storage(node: &NodeStatus, content: Option<&Content>) -> String {
    let mebibytes = |bytes| format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20));
    let size = match content {
        Some(Content { keys, bytes: Some(bytes), .. }) => format!("{keys} keys, {}, ", mebibytes(*bytes)),
        Some(Content { keys, .. }) => format!("{keys} keys, "),
        None => String::new(),
    };
    let health = match node.busy.duration() {
        Some(_) => &node.busy.to_string(),
        None if node.storage.ok => "ok",
        None => &node.storage.detail,
    };
    format!("{}, {size}{health}", node.storage_kind)
}
