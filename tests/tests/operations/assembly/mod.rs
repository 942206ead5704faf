//! Nodes that share one configuration file, with `cluster.join` and `cluster.size`.

mod forming;
mod names;
mod scaling;

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use raft::status::NodeStatus;
use redis::FromRedisValue;
use tests::ask::{ask, retry, text_of, wait_for, wait_for_some};
use tests::cluster::Cluster;
use tests::engine::Engine;
use tests::ports;

/// Nodes without ids that are not started yet, in the order of their Raft addresses.
fn prepare(engines: &[Engine]) -> Cluster {
    let mut cluster = Cluster::prepare(&[], &[]);
    let mut raft_ports: Vec<u16> = engines.iter().map(|_| ports::free()).collect();
    raft_ports.sort_unstable();
    for (engine, raft_port) in engines.iter().zip(raft_ports) {
        let (index, file) = (cluster.add(*engine), file(&cluster));
        let node = &mut cluster.nodes[index];
        (node.configured_id, node.raft_port) = (Some(0), raft_port);
        node.set("config", file.to_str().unwrap());
    }
    cluster
}

fn file(cluster: &Cluster) -> PathBuf {
    cluster.dir().join("cluster.conf")
}

/// Writes the shared file for the first `size` nodes, followed by `more`, and waits until the running nodes use it.
fn configure(cluster: &Cluster, size: usize, more: &str) {
    let join: Vec<String> = (0..size).rev().map(|index| cluster.nodes[index].raft_address()).collect();
    let text = format!("[node]\nwatch_config = true\n[cluster]\njoin = {join:?}\nsize = {size}\n{more}");
    let temporary = cluster.dir().join("next.conf");
    fs::write(&temporary, text).unwrap();
    fs::rename(temporary, file(cluster)).unwrap();
    for index in cluster.running() {
        let size = ("cluster.size".to_owned(), size.to_string());
        wait_for("the reload", || call(cluster, index, "CONFIG GET cluster.size") == Ok(size.clone()));
    }
}

fn call<T: FromRedisValue>(cluster: &Cluster, index: usize, line: &str) -> Result<T, String> {
    ask(&mut cluster.connect(index), line).map_err(|error| text_of(&error))
}

/// Sends an idempotent write until it is acknowledged.
fn write(cluster: &Cluster, index: usize, line: &str) {
    wait_for(line, || call::<()>(cluster, index, line).is_ok());
}

#[track_caller]
fn assert_value(cluster: &Cluster, index: usize, key: &str, wanted: Option<&str>) {
    let read = retry("a read", || call::<Option<String>>(cluster, index, &format!("GET {key}")));
    assert_eq!(read.as_deref(), wanted);
}

/// A node's own status, whichever id it has.
fn status(cluster: &Cluster, index: usize) -> NodeStatus {
    wait_for_some("a status", || {
        let mut nodes =
            cluster.members(index).unwrap_or_default().into_iter().filter_map(|member| member.node);
        nodes.find(|node| node.process_id == cluster.pid(index))
    })
}

/// Waits until the nodes with these indexes are the only members, all vote, and all agree on that. Returns their ids.
fn wait_for_members(cluster: &Cluster, indexes: &[usize]) -> Vec<u64> {
    let wanted: BTreeSet<String> = indexes.iter().map(|index| cluster.nodes[*index].raft_address()).collect();
    let agrees = |index: &usize| {
        let members = cluster.members(*index).unwrap_or_default();
        members.len() == wanted.len()
            && members.iter().all(|member| member.voter && wanted.contains(&member.raft))
    };
    let has_leader = |index: &usize| status(cluster, *index).leader.is_some();
    wait_for(&format!("the voters {wanted:?}"), || {
        indexes.iter().all(|index| has_leader(index) && agrees(index))
    });
    let all: Vec<NodeStatus> = indexes.iter().map(|index| status(cluster, *index)).collect();
    assert!(all.iter().all(|node| node.cluster_id == all[0].cluster_id), "{all:?}");
    all.iter().map(|node| node.id).collect()
}

/// Waits until a node gives this reason for waiting, and checks that it has no cluster.
#[track_caller]
fn assert_waits(cluster: &Cluster, index: usize, reason: &str) {
    let is_latest = || {
        let log = cluster.log(index);
        log.lines()
            .rfind(|line| line.contains("waits for its cluster"))
            .is_some_and(|line| line.contains(reason))
    };
    wait_for(reason, is_latest);
    assert_eq!(status(cluster, index).cluster_id, "");
    assert!(!cluster.data_dir(index).join("identity").exists());
}

/// Kills a node and takes its volume and its log away. Returns where the volume is now.
fn lose_volume(cluster: &mut Cluster, index: usize) -> PathBuf {
    let lost = cluster.dir().join(format!("lost-{}", cluster.pid(index)));
    cluster.kill(index);
    fs::rename(cluster.data_dir(index), &lost).unwrap();
    fs::rename(cluster.log_path(index), lost.with_extension("log")).unwrap();
    lost
}

/// Starts a node and waits until it has stopped itself at a failpoint.
fn launch_until(cluster: &mut Cluster, index: usize, step: &str) {
    cluster.launch_with_failpoint(index, step);
    wait_for(step, || tests::process::hangs(cluster.pid(index)));
}
