//! Queries the nodes of a cluster, and waits for them to agree.

use std::collections::HashMap;
use std::thread::sleep;
use std::time::{Duration, Instant};

use adapter::Health;
use raft::status::{MemberStatus, NodeStatus, Role};

use super::{Cluster, Node, WAIT_TIMEOUT};
use crate::ask::{ask, retry, wait_for};
use crate::broken::promise;
use crate::http;
use crate::raw::Client;

/// How long a backlog may stay the same. It shrinks only when a whole flush has reached Kiwi.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);

impl Cluster {
    /// A connection to a node, retried until it answers.
    pub fn connect(&self, index: usize) -> redis::Connection {
        retry(&format!("node {}", index + 1), || try_connect(&self.nodes[index]))
    }

    /// A raw connection to a node that already listens.
    pub fn client(&self, index: usize) -> Client {
        Client::connect(self.nodes[index].port)
    }

    /// Sends a command that must succeed.
    #[track_caller]
    pub fn run(&self, index: usize, line: &str) {
        assert_eq!(ask(&mut self.connect(index), line), Ok(()), "{line:.200} on node {}", index + 1);
    }

    /// The value of a string.
    pub fn get(&self, index: usize, key: &str) -> Option<String> {
        redis::cmd("GET").arg(key).query(&mut self.connect(index)).unwrap()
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
        let running = self.running();
        let id = retry("a leader", || {
            let statuses: Vec<NodeStatus> = running.iter().filter_map(|index| self.status(*index)).collect();
            let leader = statuses.iter().find(|status| status.role == Role::Leader).map(|status| status.id);
            let all_agree =
                statuses.len() == running.len() && statuses.iter().all(|status| status.leader == leader);
            leader.filter(|_| all_agree).ok_or(statuses)
        });
        self.nodes.iter().position(|node| node.id == id).unwrap_or(id as usize - 1)
    }

    /// Makes a node the leader. A transfer is refused during a membership change, and while the target lags.
    pub fn elect(&self, index: usize) {
        let transfer = format!("RAFT.TRANSFER_LEADER {}", self.nodes[index].id);
        wait_for(&transfer, || {
            ask::<()>(&mut self.connect(self.leader()), &transfer).is_ok() && self.leader() == index
        });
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
        self.wait_for_status(index, text, |status| status.storage.detail.contains(text));
    }

    /// Waits until a node's status satisfies a condition.
    #[track_caller]
    pub fn wait_for_status(&self, index: usize, what: &str, is: impl Fn(&NodeStatus) -> bool) {
        retry(what, || match self.status(index) {
            Some(status) if is(&status) => Ok(()),
            other => Err(format!("{other:?}")),
        });
    }

    /// Waits until a node's log contains `text`.
    #[track_caller]
    pub fn wait_for_log(&self, index: usize, text: &str) {
        wait_for(text, || self.log(index).contains(text));
    }

    /// Waits until a node's readiness probe passes.
    pub fn wait_until_ready(&self, index: usize) {
        let is_ready = || http::try_get(self.http(index), "/readyz").is_ok_and(|ready| ready.status == 200);
        wait_for("readiness", is_ready);
    }

    /// Waits until all running nodes have applied the same index, and checks that their content is equal.
    pub fn assert_equal_digests(&self) {
        let digests = retry("the replicas to meet", || {
            let digests = Vec::from_iter(self.running().into_iter().map(|index| self.digest(index)));
            if digests.iter().all(|(index, _)| *index == digests[0].0) { Ok(digests) } else { Err(digests) }
        });
        promise(digests.iter().all(|digest| *digest == digests[0]), || {
            format!("replicas differ: {digests:?}")
        });
    }

    /// Like [`Self::assert_equal_digests`], once the nodes have [settled](Self::settle).
    pub fn assert_equal_when_settled(&self) {
        self.settle();
        self.assert_equal_digests();
    }

    /// One series of a node's metrics, named without `raft_proxy_`.
    pub fn metric(&self, index: usize, name: &str) -> f64 {
        let (scrape, prefix) = (http::get(self.http(index), "/metrics").body, format!("raft_proxy_{name} "));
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
        let running = self.running();
        let applied =
            running.iter().filter_map(|index| Some(self.status(*index)?.applied)).max().unwrap_or(0);
        for index in running {
            let has_arrived = |storage: &Health| {
                let is_there = storage.ok && storage.detail.contains("; 0 changes");
                is_there || !self.nodes[index].engine.is_kiwi()
            };
            let (mut deadline, mut fewest) = (Instant::now() + STALL_TIMEOUT, (u64::MAX, u64::MAX));
            loop {
                let status = self.status(index);
                // A large backlog may take as long as it keeps shrinking.
                if let Some(status) = &status {
                    let is_kiwi = self.nodes[index].engine.is_kiwi();
                    let changes =
                        if is_kiwi { self.backend(index, "pending_changes").parse().unwrap() } else { 0 };
                    let backlog = (applied.saturating_sub(status.applied), changes);
                    if backlog != (0, 0) && backlog < fewest {
                        (deadline, fewest) = (Instant::now() + STALL_TIMEOUT, backlog);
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

    /// A node's applied index, and the digest of its content there.
    pub fn digest(&self, index: usize) -> (u64, String) {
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
