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

use raft::health::HealthView;
use tests::ask::{wait_for, wait_for_some};
use tests::cli::succeeded;
use tests::cluster::Cluster;
use tests::http;

fn health(cluster: &Cluster, index: usize) -> HealthView {
    serde_json::from_value(http::get(cluster.http(index), "/cluster/health").json()).unwrap()
}

/// Waits until the node `asked` shows an alarm of the node `of`, and returns its detail.
pub(crate) fn wait_for_alarm(cluster: &Cluster, asked: usize, of: usize, name: &str) -> String {
    wait_for_some(name, || {
        let view = health(cluster, asked);
        let alarms = view.member(cluster.nodes[of].id).map_or(&[][..], |member| &member.alarms);
        let detail = alarms.iter().find(|alarm| alarm.name == name).map(|alarm| alarm.detail.clone());
        assert!(detail.is_none() || !view.is_healthy());
        detail
    })
}

pub(crate) fn wait_for_no_alarm(cluster: &Cluster, index: usize) {
    wait_for("the alarms to clear", || cluster.status(index).is_some_and(|status| status.alarms.is_empty()));
}

/// Waits until a node has rebuilt its storage this many times since its start.
fn wait_for_repairs(cluster: &Cluster, index: usize, count: u32) {
    cluster.connect(index);
    wait_for("the repair", || metric(cluster, index, "raft_proxy_storage_repairs_total") == f64::from(count));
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

/// Waits until a node has rejoined as a voter under a new id, and records that id in `cluster`.
pub(crate) fn wait_until_replaced(cluster: &mut Cluster, index: usize) {
    let (old, other) = (cluster.nodes[index].id, (index + 1) % 3);
    let new = wait_for_some("the replacement", || {
        let members = cluster.members(other).unwrap_or_default();
        let is_done = members.len() == 3 && members.iter().all(|member| member.voter && member.id != old);
        let address = format!(":{}", cluster.nodes[index].port);
        members.iter().find(|member| is_done && member.resp.ends_with(&address)).map(|member| member.id)
    });
    cluster.nodes[index].configured_id.get_or_insert(old);
    cluster.nodes[index].id = new;
}

/// Makes a stopped node a cluster of its own, and starts it.
fn recover(cluster: &mut Cluster, index: usize) {
    succeeded(cluster.offline_command(index, "recover").arg("--unsafe").output().unwrap());
    cluster.launch(index);
    cluster.leader();
}
