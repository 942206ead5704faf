//! The connections to all shards. A call goes to any node of its shard, and outlives the failure of one.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;

use crate::cli::client::Client;
use crate::cli::ctl::call::Call;
use crate::cli::failure::Failure;
use crate::cli::status;
use crate::local_commands::site::Report;
use crate::resp::client::Value;
use crate::sharding::status::Status;

/// A node that is silent for this long is left for another.
const ATTEMPT: Duration = Duration::from_secs(15);
/// A node that does not accept a connection within this time is tried last.
const PROBE: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// The errors that another attempt would get too.
const FINAL: [&str; 5] = ["ERR ", "NOPERM", "NOAUTH", "WRONGPASS", "DENIED"];
const STATUS: [&str; 2] = ["RAFT.SHARD", "STATUS"];

pub(in crate::cli::ctl) struct Shards<'a> {
    pub(super) call: &'a Call<'a>,
    /// The client addresses by shard id.
    nodes: BTreeMap<String, Vec<String>>,
    clients: BTreeMap<String, Client>,
}

pub(in crate::cli::ctl) fn parse<T: DeserializeOwned>(reply: &Value) -> Result<T, Failure> {
    serde_json::from_slice(&reply.bytes()).map_err(Failure::because("the reply is not valid"))
}

/// The beginning of a line about a shard.
pub(in crate::cli::ctl) fn prefix(id: &str) -> String {
    if id.is_empty() { String::new() } else { format!("shard {id}: ") }
}

/// The members that have not answered, as lines.
pub(in crate::cli::ctl) fn silence(id: &str, silent: &[u64]) -> String {
    silent.iter().map(|node| format!("\n{}node {node} did not answer", prefix(id))).collect()
}

/// The status of the shard that has a node at this client address.
pub(super) fn status_at(call: &Call<'_>, address: &str) -> Result<Status, Failure> {
    parse(&Client::connect(address, &call.login, call.patience)?.call(&STATUS)?)
}

/// The Raft address of a member of the cluster that has a node at this client address.
pub(super) fn raft_address(call: &Call<'_>, address: &str) -> Result<String, Failure> {
    let members = status::ask(address, &call.login, call.patience).map_err(Failure::because(address))?;
    let is_up = |member: &raft::status::MemberStatus| {
        member.node.as_ref().is_some_and(|node| !node.cluster_id.is_empty())
    };
    // A fenced node is a learner.
    let members = members.into_iter().filter(|member| is_up(member) && !member.raft.is_empty());
    let member = members.min_by_key(|member| !member.voter);
    Ok(member.ok_or_else(|| Failure::Failed(format!("{address} is not a member of a cluster")))?.raft)
}

impl<'a> Shards<'a> {
    pub(super) fn connect(call: &'a Call<'a>) -> Result<Self, Failure> {
        let status = status_at(call, call.address)?;
        if !status.enabled {
            return Err(Failure::Failed("sharding is not enabled; `ctl shard enable` does that".to_owned()));
        }
        Ok(Self::of(call, status))
    }

    /// The shards besides that of the call's own node. There are none without sharding.
    pub(in crate::cli::ctl) fn others(call: &'a Call<'a>) -> Result<Self, Failure> {
        let status = match status_at(call, call.address) {
            Err(error) if error.to_string().starts_with("ERR unknown command") => Status::default(),
            status => status?,
        };
        let own = status.id.clone();
        let mut shards = Self::of(call, status);
        shards.nodes.remove(&own);
        Ok(shards)
    }

    /// All shards. A cluster without sharding is one, with an empty id.
    pub(in crate::cli::ctl) fn all(call: &'a Call<'a>) -> Result<Self, Failure> {
        // Unlike the status of the shard, this needs no majority.
        let Report { sharding, .. } = parse(&call.ask(&["RAFT.SITE", "STATUS"])?)?;
        let mut shards = Self::of(call, sharding);
        for nodes in shards.nodes.values_mut() {
            nodes.sort_by_cached_key(|address| Client::connect(address, &call.login, PROBE).is_err());
        }
        if shards.nodes.is_empty() {
            shards.nodes.insert(String::new(), vec![call.address.to_owned()]);
        }
        Ok(shards)
    }

    /// Sends a command that may be repeated to every shard, and parses the JSON of each reply.
    pub(in crate::cli::ctl) fn ask_all<T: DeserializeOwned>(
        &mut self,
        command: &[&str],
    ) -> Result<BTreeMap<String, T>, Failure> {
        self.ids().into_iter().map(|id| Ok((id.clone(), parse(&self.ask(&id, command)?)?))).collect()
    }

    fn of(call: &'a Call<'a>, status: Status) -> Self {
        let mut nodes = BTreeMap::from_iter(status.shards.into_iter().map(|shard| (shard.id, shard.nodes)));
        match nodes.get_mut(&status.id) {
            Some(_) if status.removed => drop(nodes.remove(&status.id)),
            // Behind a tunnel, only this one may work.
            Some(own) => own.insert(0, call.address.to_owned()),
            None => {}
        }
        Self { call, nodes, clients: BTreeMap::new() }
    }

    pub(in crate::cli::ctl) fn ids(&self) -> Vec<String> {
        self.nodes.keys().cloned().collect()
    }

    /// The id of a shard that is given by that, or by the client address of a node.
    pub(super) fn resolve(&self, name: &str) -> Result<String, Failure> {
        let known =
            self.nodes.iter().find(|(id, nodes)| *id == name || nodes.iter().any(|node| node == name));
        let id = match known {
            Some((id, _)) => id.clone(),
            None if name.contains(':') => status_at(self.call, name)?.id,
            None => String::new(),
        };
        let unknown = || Failure::Failed(format!("{name} is not a shard of this cluster"));
        self.nodes.contains_key(&id).then_some(id).ok_or_else(unknown)
    }

    pub(super) fn status(&mut self, id: &str) -> Result<Status, Failure> {
        let status: Status = parse(&self.ask(id, &STATUS)?)?;
        if status.id != id {
            return Err(Failure::Failed(format!("another cluster answers at the addresses of shard {id}")));
        }
        Ok(status)
    }

    /// Sends a command that may be repeated.
    pub(in crate::cli::ctl) fn ask(&mut self, id: &str, command: &[&str]) -> Result<Value, Failure> {
        self.insist(id, |client| client.call(command))
    }

    /// Like [`Self::ask`], for a command that may take as long as reading all data.
    pub(super) fn ask_patiently(&mut self, id: &str, command: &[&str]) -> Result<Value, Failure> {
        self.insist(id, |client| {
            client.call(&["PING"]).and_then(|_| client.call_within(command, Duration::from_hours(24)))
        })
    }

    fn insist(
        &mut self,
        id: &str,
        mut ask: impl FnMut(&mut Client) -> Result<Value, Failure>,
    ) -> Result<Value, Failure> {
        let (deadline, nodes) =
            (Instant::now() + self.call.patience, self.nodes.entry(id.to_owned()).or_default());
        while let Some(address) = nodes.first() {
            let connect = || Client::connect(address, &self.call.login, self.call.patience.min(ATTEMPT));
            let asked = self
                .clients
                .remove(id)
                .map_or_else(connect, Ok)
                .and_then(|mut client| Ok((ask(&mut client)?, client)));
            let error = match asked {
                Ok((reply, client)) => {
                    self.clients.insert(id.to_owned(), client);
                    return Ok(reply);
                }
                Err(error) => error.to_string(),
            };
            if FINAL.iter().any(|code| error.starts_with(code)) || Instant::now() >= deadline {
                return Err(Failure::Failed(format!("{}{}", prefix(id), error.trim_start_matches("ERR "))));
            }
            nodes.rotate_left(1);
            std::thread::sleep(RETRY_PAUSE);
        }
        Err(Failure::Failed(format!("shard {id} has no address")))
    }
}
