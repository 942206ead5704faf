//! `ctl shard claim`

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde_json::json;

use super::shards::{raft_address, status_at};
use crate::cli::client::Client;
use crate::cli::ctl::call::Call;
use crate::cli::failure::Failure;

const RETRY_PAUSE: Duration = Duration::from_millis(200);

pub(super) fn run(call: &Call<'_>) -> Result<(), Failure> {
    let texts = |name| call.args.get_many::<String>(name).into_iter().flatten().map(String::as_str);
    let mut options = Vec::from_iter(texts("without").flat_map(|id| ["WITHOUT", id]));
    options.extend(call.args.get_flag("accept-loss").then_some("FORCE"));
    let claimed = claim(call, std::iter::once(call.address).chain(texts("others")), &options)?;
    let lines =
        Vec::from_iter(claimed.iter().map(|(id, slots)| format!("shard {id} serves the slots {slots:?}")));
    call.show(&lines.join("\n"), json!({ "slots": claimed }))
}

/// Returns the slots of each shard. They claim in the order of their ids, because the first gets the slots of those
/// that are given up.
pub(in crate::cli::ctl) fn claim<'a>(
    call: &Call<'_>,
    addresses: impl Iterator<Item = &'a str>,
    options: &[&str],
) -> Result<BTreeMap<String, String>, Failure> {
    let mut shards = BTreeMap::new();
    for address in addresses {
        let status = status_at(call, address).map_err(Failure::because(address))?;
        if !status.enabled {
            return Err(Failure::Failed(format!("{address} is not a shard")));
        }
        if let Some((other, _)) = shards.insert(status.id, (address, raft_address(call, address)?)) {
            return Err(Failure::Failed(format!("{other} and {address} are the same shard")));
        }
    }
    let mut claimed = BTreeMap::new();
    for (id, (address, _)) in &shards {
        let mut command = vec!["RAFT.SHARD", "CLAIM"];
        command
            .extend(shards.iter().filter(|(other, _)| *other != id).flat_map(|(_, (_, raft))| ["AT", raft]));
        command.extend(options);
        let (mut client, deadline) =
            (Client::connect(address, &call.login, call.patience)?, Instant::now() + call.patience);
        while let Err(error) = client.call(&command).map_err(|error| error.to_string()) {
            if !error.starts_with("TIMEOUT ") || Instant::now() >= deadline {
                return Err(Failure::Failed(format!("shard {id}: {}", error.trim_start_matches("ERR "))));
            }
            std::thread::sleep(RETRY_PAUSE);
        }
        claimed.insert(id.clone(), status_at(call, address)?.own_slots().to_string());
    }
    // The next command takes the addresses of all shards from any one.
    let deadline = Instant::now() + call.patience;
    while !agree(call, shards.values().map(|(address, _)| *address))? {
        if Instant::now() >= deadline {
            return Err(Failure::Failed("the shards do not know each other's new addresses yet".to_owned()));
        }
        std::thread::sleep(RETRY_PAUSE);
    }
    Ok(claimed)
}

/// Whether each of these shards knows the present cluster of all others among them.
fn agree<'a>(call: &Call<'_>, addresses: impl Iterator<Item = &'a str>) -> Result<bool, Failure> {
    let statuses = addresses.map(|address| status_at(call, address)).collect::<Result<Vec<_>, _>>()?;
    let cluster = |at: usize, id: &str| {
        statuses[at].shards.iter().find(|shard| shard.id == id).map(|shard| &shard.cluster_id)
    };
    let is_known = |own: usize| {
        let id = &statuses[own].id;
        (0..statuses.len()).all(|at| cluster(at, id) == cluster(own, id))
    };
    Ok((0..statuses.len()).all(is_known))
}
