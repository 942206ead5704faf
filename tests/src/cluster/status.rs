//! Queries the nodes of a cluster, and waits for them to agree.

use std::collections::HashMap;
use std::thread::sleep;
use std::time::{Duration, Instant};

use adapter::Health;
use raft::status::{MemberStatus, NodeStatus, Role};

use super::{Cluster, Node, WAIT_TIMEOUT};
use crate::ask::{ask, wait_for};
use crate::broken::promise;

impl Cluster {
    /// A connection to a node, retried until it answers.
    pub fn connect(&self, index: usize) -> redis::Connection {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        loop {
            match try_connect(&self.nodes[index]) {
                Ok(connection) => return connection,
                Err(error) => {
                    assert!(Instant::now() < deadline, "node {}: {error}\n{}", index + 1, self.log(index));
                    sleep(Duration::from_millis(20));
                }
            }
        }
    }

    /// A node's `RAFT.STATUS` reply.
    pub fn members(&self, index: usize) -> Option<Vec<MemberStatus>> {
        let mut connection = try_connect(&self.nodes[index]).ok()?;
        let text: String = redis::cmd("RAFT.STATUS").query(&mut connection).ok()?;
        Some(serde_json::from_str(&text).unwrap())
    }

    /// A node's own entry in its `RAFT.STATUS` reply.
    pub fn status(&self, index: usize) -> Option<NodeStatus> {
        let id = self.nodes[index].id;
        self.members(index)?.into_iter().find(|member| member.id == id)?.node
    }

    /// Waits until all running nodes agree on a running leader. Returns its index.
    pub fn leader(&self) -> usize {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        loop {
            let statuses: Vec<NodeStatus> =
                (0..self.nodes.len()).filter(|i| self.runs(*i)).filter_map(|i| self.status(i)).collect();
            let leader = statuses.iter().find(|status| status.role == Role::Leader).map(|status| status.id);
            let running = (0..self.nodes.len()).filter(|i| self.runs(*i)).count();
            if let Some(id) = leader
                && statuses.len() == running
                && statuses.iter().all(|status| status.leader == Some(id))
            {
                return self.nodes.iter().position(|node| node.id == id).unwrap_or(id as usize - 1);
            }
            assert!(Instant::now() < deadline, "no leader\n{statuses:#?}\n{}", self.log(0));
            sleep(Duration::from_millis(20));
        }
    }

    /// Transfers leadership if this node has it. Returns the leader.
    pub fn leader_other_than(&self, index: usize) -> usize {
        if self.leader() == index {
            ask::<()>(&mut self.connect(index), "RAFT.TRANSFER_LEADER").unwrap();
        }
        let leader = self.leader();
        assert_ne!(leader, index);
        leader
    }

    /// Waits until every node reports the newest cluster version. All nodes must be running.
    pub fn wait_for_newest_version(&self) {
        let is_newest =
            |index| self.status(index).is_some_and(|status| status.cluster_version == status.newest_version);
        wait_for("the newest version", || (0..self.nodes.len()).all(is_newest));
    }

    /// Waits until a node's storage health detail contains `text`.
    pub fn wait_for_storage(&self, index: usize, text: &str) {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        loop {
            let detail = self.status(index).map(|status| status.storage.detail);
            if detail.as_ref().is_some_and(|detail| detail.contains(text)) {
                return;
            }
            assert!(Instant::now() < deadline, "{detail:?}\n{}", self.log(index));
            sleep(Duration::from_millis(50));
        }
    }

    /// Waits until all running nodes have applied the same index, and checks that their content is equal.
    pub fn assert_equal_digests(&self) {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        loop {
            let digests: Vec<(u64, String)> =
                (0..self.nodes.len()).filter(|i| self.runs(*i)).map(|i| self.digest(i)).collect();
            let (index, digest) = &digests[0];
            if digests.iter().all(|(other, _)| other == index) {
                promise(digests.iter().all(|(_, other)| other == digest), || {
                    format!("replicas differ: {digests:?}")
                });
                return;
            }
            assert!(Instant::now() < deadline, "replicas do not meet: {digests:?}");
            sleep(Duration::from_millis(50));
        }
    }

    /// One series of a node's metrics, named without `raft_proxy_`.
    pub fn metric(&self, index: usize, name: &str) -> f64 {
        let (scrape, prefix) =
            (crate::http::get(self.http(index), "/metrics").body, format!("raft_proxy_{name} "));
        let value = scrape.lines().find_map(|line| line.strip_prefix(&prefix));
        value.unwrap_or_else(|| panic!("there is no metric {name}")).parse().unwrap()
    }

    /// One field of a node's `RAFT.BACKEND` reply.
    pub fn backend(&self, index: usize, name: &str) -> String {
        let mut told: HashMap<String, redis::Value> = ask(&mut self.connect(index), "RAFT.BACKEND").unwrap();
        let value = told.remove(name).unwrap_or_else(|| panic!("RAFT.BACKEND has no {name}"));
        redis::from_redis_value(value).unwrap()
    }

    /// Waits until every running node has reached the highest applied index and has flushed any pending changes to its
    /// Kiwi.
    pub fn settle(&self) {
        let running = || (0..self.nodes.len()).filter(|index| self.runs(*index));
        let applied = running().filter_map(|index| Some(self.status(index)?.applied)).max().unwrap_or(0);
        for index in running() {
            let has_arrived = |storage: &Health| {
                let is_there = storage.ok && storage.detail.contains("; 0 changes");
                is_there || !self.nodes[index].engine.is_kiwi()
            };
            let (mut deadline, mut fewest) = (Instant::now() + WAIT_TIMEOUT, (u64::MAX, u64::MAX));
            loop {
                let status = self.status(index);
                // A large backlog may take as long as it keeps shrinking.
                if let Some(status) = &status {
                    let is_kiwi = self.nodes[index].engine.is_kiwi();
                    let changes =
                        if is_kiwi { self.backend(index, "pending_changes").parse().unwrap() } else { 0 };
                    let backlog = (applied.saturating_sub(status.applied), changes);
                    if backlog != (0, 0) && backlog < fewest {
                        (deadline, fewest) = (Instant::now() + WAIT_TIMEOUT, backlog);
                    }
                }
                if status
                    .as_ref()
                    .is_some_and(|status| status.applied >= applied && has_arrived(&status.storage))
                {
                    break;
                }
                assert!(Instant::now() < deadline, "{status:?}\n{}", self.log(index));
                sleep(Duration::from_millis(20));
            }
        }
    }

    fn digest(&self, index: usize) -> (u64, String) {
        redis::cmd("RAFT.DIGEST").query(&mut self.connect(index)).unwrap()
    }
}

fn try_connect(node: &Node) -> redis::RedisResult<redis::Connection> {
    let password = node.setting("listen.password");
    let password = password.map_or_else(String::new, |password| format!(":{password}@"));
    let client = redis::Client::open(format!("redis://{password}{}:{}/", node.host, node.port))?;
    let connection = client.get_connection_with_timeout(Duration::from_secs(2))?;
    connection.set_read_timeout(Some(WAIT_TIMEOUT))?;
    Ok(connection)
}
