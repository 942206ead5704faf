//! Faults that leave a node running: a healthy majority keeps serving, and health names the fault.

mod clocks;
mod corruption;
mod disks;
mod divergence;
mod full_disk;
mod histories;
mod network;
mod rejoin;
mod repair;

use std::path::PathBuf;

use raft::health::HealthView;
use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::http;

fn health(cluster: &Cluster, index: usize) -> HealthView {
    serde_json::from_value(http::get(cluster.http(index), "/cluster/health").json()).unwrap()
}

/// Waits until the node `asked` shows an alarm of the node `of`, and returns its detail.
pub(crate) fn wait_for_alarm(cluster: &Cluster, asked: usize, of: usize, name: &str) -> String {
    let mut detail = None;
    wait_for(name, || {
        let view = health(cluster, asked);
        let alarms = view.member(cluster.nodes[of].id).map_or(&[][..], |member| &member.alarms);
        detail = alarms.iter().find(|alarm| alarm.name == name).map(|alarm| alarm.detail.clone());
        assert!(detail.is_none() || !view.is_healthy());
        detail.is_some()
    });
    detail.unwrap()
}

pub(crate) fn wait_for_no_alarm(cluster: &Cluster, index: usize) {
    wait_for("the alarms to clear", || cluster.status(index).is_some_and(|status| status.alarms.is_empty()));
}

/// Waits until a node has rebuilt its storage this many times since its start.
fn wait_for_repairs(cluster: &Cluster, index: usize, count: u32) {
    cluster.connect(index);
    wait_for("the repair", || metric(cluster, index, "raft_proxy_storage_repairs_total") == f64::from(count));
}

fn run(cluster: &Cluster, index: usize, line: &str) {
    ask::<redis::Value>(&mut cluster.connect(index), line).unwrap_or_else(|error| panic!("{line}: {error}"));
}

fn get(cluster: &Cluster, index: usize, key: &str) -> Option<String> {
    ask(&mut cluster.connect(index), &format!("GET {key}")).unwrap()
}

/// Makes a node the leader.
pub(crate) fn elect(cluster: &Cluster, index: usize) {
    wait_for("the chosen leader", || {
        let transfer = format!("RAFT.TRANSFER_LEADER {}", cluster.nodes[index].id);
        ask::<()>(&mut cluster.connect(cluster.leader()), &transfer).is_ok() && cluster.leader() == index
    });
}

/// The sum of a metric over its labels.
pub(crate) fn metric(cluster: &Cluster, index: usize, name: &str) -> f64 {
    let text = http::get(cluster.http(index), "/metrics").body;
    let lines = text.lines().filter(|line| line.starts_with(name));
    lines.map(|line| line.rsplit_once(' ').unwrap().1.parse::<f64>().unwrap()).sum()
}

/// Overwrites one key with this many values of 256 KiB.
fn write_large(cluster: &Cluster, index: usize, count: usize) {
    let (mut connection, value) = (cluster.connect(index), tests::seed::noise(256 << 10));
    for _ in 0..count {
        redis::cmd("SET").arg("large").arg(&value).exec(&mut connection).unwrap();
    }
}

pub(crate) fn data_dir(cluster: &Cluster, index: usize) -> PathBuf {
    cluster.nodes[index].dir.join("data")
}

/// Waits until a node has rejoined as a voter under a new id, and records that id in `cluster`.
pub(crate) fn wait_until_replaced(cluster: &mut Cluster, index: usize) {
    let (old, other) = (cluster.nodes[index].id, (index + 1) % 3);
    let mut new = None;
    wait_for("the replacement", || {
        let members = cluster.members(other).unwrap_or_default();
        let is_done = members.len() == 3 && members.iter().all(|member| member.voter && member.id != old);
        let address = format!(":{}", cluster.nodes[index].port);
        new =
            members.iter().find(|member| is_done && member.resp.ends_with(&address)).map(|member| member.id);
        new.is_some()
    });
    cluster.nodes[index].configured_id.get_or_insert(old);
    cluster.nodes[index].id = new.unwrap();
}

/// Makes a stopped node a cluster of its own, and starts it.
fn recover(cluster: &mut Cluster, index: usize) {
    let serve = cluster.command(index);
    let mut command = std::process::Command::new(serve.get_program());
    command.args(["recover", "--unsafe"]).env("RAFT_PROXY_CLUSTER_SECRET", tests::cluster::SECRET);
    command.args(serve.get_args().filter(|arg| *arg != "serve" && *arg != "--until-stdin-closes"));
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    cluster.launch(index);
    cluster.leader();
}
