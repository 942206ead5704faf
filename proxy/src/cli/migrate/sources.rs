//! The servers that hold the data: one, or the primaries of a Redis Cluster.

use std::collections::BTreeMap;

use super::dialect::{RAFT_PROXY, product};
use super::kvrocks::Kvrocks;
use super::server::{Info, Server};
use crate::cli::Failure;
use crate::resp::client::Value;
use crate::sharding::status::Status;

#[derive(Clone)]
pub(super) struct Sources {
    pub(super) servers: Vec<Server>,
    /// The slots of each primary by its address; empty without a Redis Cluster.
    slots: BTreeMap<String, String>,
    /// The source is a raft-proxy. Any of its nodes has all data of its shard, and can close it to writes.
    pub(super) is_proxy: bool,
}

impl Sources {
    pub(super) fn discover(mut seed: Server, kvrocks: &Kvrocks) -> Result<Self, Failure> {
        if is_kiwi(&mut seed)? {
            return Err(Failure::Failed(format!(
                "{} is a Kiwi: start a node beside it, and run `raft-proxy ctl adopt`; see docs/kiwi-migration.md",
                seed.address()
            )));
        }
        let product = product(&seed.info(&["server"])?).0;
        seed.kvrocks = (product == "Kvrocks").then(|| kvrocks.clone());
        let is_proxy = product == RAFT_PROXY;
        let is_cluster = match is_proxy {
            // After `CLUSTER NODES`, a follower would redirect this connection.
            true => serde_json::from_str::<Status>(&seed.try_call(&["RAFT.SHARD", "STATUS"])?.text())
                .is_ok_and(|status| status.shards.iter().filter(|shard| shard.slot_count > 0).count() > 1),
            false => seed.try_call(&["INFO", "cluster"])?.text().contains("cluster_enabled:1"),
        };
        if !is_cluster {
            return Ok(Self { servers: vec![seed], slots: BTreeMap::new(), is_proxy });
        }
        let slots = slots(&mut seed)?;
        if slots.is_empty() {
            return Err(Failure::Failed(format!(
                "{}: no node of this Redis Cluster has slots",
                seed.address()
            )));
        }
        let servers = slots.keys().map(|address| seed.sibling(address)).collect::<Result<_, _>>()?;
        Ok(Self { servers, slots, is_proxy })
    }

    pub(super) fn is_cluster(&self) -> bool {
        !self.slots.is_empty()
    }

    /// Fails if slots are moving, or have moved by resharding or a failover.
    pub(super) fn check_slots(&mut self) -> Result<(), Failure> {
        for server in self.servers.iter_mut().filter(|_| !self.slots.is_empty()) {
            let seen = slots(server)?;
            // Only the node itself lists a slot that it imports or migrates, in brackets.
            if seen != self.slots || seen.values().any(|slots| slots.contains('[')) {
                return Err(Failure::Failed(format!(
                    "{} reports that slots of the Redis Cluster are moving or have moved; start over when it is stable",
                    server.address()
                )));
            }
        }
        Ok(())
    }

    /// The `INFO` of each source, which reflects all writes that it has acknowledged.
    pub(super) fn infos(&mut self, sections: &[&str]) -> Result<Vec<Info>, Failure> {
        for server in self.servers.iter_mut().filter(|_| self.is_proxy) {
            server.call(&["RAFT.READ", "linearizable", "DBSIZE"])?;
        }
        self.servers.iter_mut().map(|server| server.info(sections)).collect()
    }

    /// The same with the offsets of replication and the counts of keys.
    pub(super) fn positions(&mut self) -> Result<Vec<Info>, Failure> {
        self.infos(&[if self.is_proxy { "replicas" } else { "replication" }, "keyspace"])
    }

    /// Whether a source with this `INFO` follows another server.
    pub(super) fn is_replica(&self, info: &Info) -> bool {
        if self.is_proxy { info.number("sources") > 0 } else { info.text("role") != "master" }
    }
}

/// Kiwi's `INFO` claims to be that of a Redis, but has no role.
fn is_kiwi(server: &mut Server) -> Result<bool, Failure> {
    let names_kiwi = |hello| matches!(hello, Value::Array(fields) if fields.get(1).is_some_and(|name| name.text() == "kiwi"));
    Ok(server.info(&["replication"])?.text("role").is_empty()
        && names_kiwi(server.try_call(&["HELLO", "2"])?))
}

/// The sum of one count of the section `keyspace`, by database.
pub(super) fn counts(infos: &[Info], part: &str) -> BTreeMap<u64, u64> {
    let mut sums = BTreeMap::new();
    for (database, count) in infos.iter().flat_map(|info| info.counts(part)) {
        *sums.entry(database).or_default() += count;
    }
    sums
}

/// The number of keys without a TTL.
pub(super) fn lasting_keys(infos: &[Info]) -> u64 {
    let sum = |part| counts(infos, part).values().sum::<u64>();
    sum("keys").saturating_sub(sum("expires"))
}

/// The host, without brackets, and the port.
pub(super) fn split(address: &str) -> (&str, &str) {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
    (host.trim_matches(['[', ']']), port)
}

fn slots(server: &mut Server) -> Result<BTreeMap<String, String>, Failure> {
    let nodes = server.call(&["CLUSTER", "NODES"])?.text();
    let primary = |line: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        let slots = words.get(8..).filter(|slots| !slots.is_empty())?;
        let (host, port) = split(words[1].split('@').next()?);
        // A node that has met no other does not know its address.
        let host = if host.is_empty() { split(server.address()).0 } else { host };
        let address = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        Some((address, slots.join(" ")))
    };
    Ok(nodes.lines().filter_map(primary).collect())
}
