//! `raft-proxy ctl digest`: the digest of a node's data, or of all nodes' at one log index.

use raft::status::{MemberStatus, NodeStatus};
use serde_json::{Value, json};
use tabled::Tabled;

use super::super::client::Client;
use super::super::failure::Failure;
use super::call::{Call, plain, table};

/// For each attempt, how far past the newest log entry the nodes are compared. An idle cluster needs 0. The offset then
/// grows until concurrent writes no longer pass the index before all nodes have the request. The second 0 is for a
/// single write that overtakes the first attempt: an idle cluster reaches no later index.
const AHEAD: [u64; 7] = [0, 10, 0, 100, 1_000, 10_000, 100_000];

#[derive(Tabled)]
struct Row {
    id: u64,
    address: String,
    index: u64,
    digest: String,
}

/// Prints one node's digest or, with `--all`, compares all nodes.
pub(super) fn run(call: &Call<'_>) -> Result<(), Failure> {
    if call.args.get_flag("all") {
        return compare(call);
    }
    let at = call.args.get_one::<u64>("at").map(u64::to_string);
    let command = match &at {
        Some(index) => vec!["RAFT.DIGEST", "AT", index],
        None => vec!["RAFT.DIGEST"],
    };
    let reply = plain(&call.ask(&command)?);
    let (index, digest) = (&reply[0], reply[1].as_str().unwrap_or_default());
    call.show(&format!("{digest} at index {index}"), json!({ "index": index, "digest": digest }))
}

fn compare(call: &Call<'_>) -> Result<(), Failure> {
    let mut failure = Failure::Failed("there is no node to query".to_owned());
    for ahead in AHEAD {
        let nodes = nodes(call)?;
        let index = nodes.iter().map(|node| node.last_log).max().unwrap_or(0) + ahead;
        match ask_all(call, &nodes, index) {
            Ok(rows) => return show(call, &rows),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

fn nodes(call: &Call<'_>) -> Result<Vec<NodeStatus>, Failure> {
    let node = |MemberStatus { id, node, .. }| {
        node.ok_or_else(|| Failure::Failed(format!("node {id} is unreachable")))
    };
    call.members()?.into_iter().map(node).collect()
}

/// Queries the nodes concurrently, because each blocks until it has applied `index`.
fn ask_all(call: &Call<'_>, nodes: &[NodeStatus], index: u64) -> Result<Vec<Row>, Failure> {
    std::thread::scope(|scope| {
        let asked: Vec<_> =
            nodes.iter().map(|node| scope.spawn(move || ask_one(call, node, index))).collect();
        let ended = || Failure::Failed("a thread exited early".to_owned());
        asked.into_iter().map(|answer| answer.join().unwrap_or_else(|_| Err(ended()))).collect()
    })
}

fn ask_one(call: &Call<'_>, node: &NodeStatus, index: u64) -> Result<Row, Failure> {
    let mut client = Client::connect(&node.resp, &call.login, call.patience)?;
    let reply = plain(&client.call(&["RAFT.DIGEST", "AT", &index.to_string()])?);
    let digest = reply[1].as_str().unwrap_or_default().to_owned();
    Ok(Row { id: node.id, address: node.resp.clone(), index, digest })
}

fn show(call: &Call<'_>, rows: &[Row]) -> Result<(), Failure> {
    let equal = rows.windows(2).all(|pair| pair[0].digest == pair[1].digest);
    let node = |row: &Row| json!({ "id": row.id, "address": row.address, "digest": row.digest });
    let (index, nodes) = (rows.first().map(|row| row.index), rows.iter().map(node).collect::<Value>());
    call.show(&table(rows), json!({ "equal": equal, "index": index, "nodes": nodes }))?;
    if equal { Ok(()) } else { Err(Failure::Unhealthy("the nodes' data differ".to_owned())) }
}
