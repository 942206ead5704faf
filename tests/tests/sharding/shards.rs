//! Clusters of real nodes as shards.

use std::path::Path;
use std::process::Output;

use nix::sys::signal::Signal;
use redis::cluster::{ClusterClient, ClusterConnection};
use serde_json::Value;
use tests::ask::{retry, wait_for};
use tests::cli::succeeded;
use tests::cluster::Cluster;
use tests::engine::Engine;
use tests::process::hangs;

/// The slots of the keys `a` (15495) and `b` (3300).
pub(crate) const UPPER: &str = "8192-16383";
pub(crate) const LOWER: &str = "0-8191";

pub(crate) fn group(engines: &[Engine], settings: &[(&str, &str)]) -> Cluster {
    Cluster::prepare_beside_others(engines, settings).formed()
}

/// Runs `ctl` on a cluster's last running node.
pub(crate) fn ctl(cluster: &Cluster, line: &str) -> Output {
    cluster.ctl(*cluster.running().last().unwrap(), line)
}

pub(crate) fn status(cluster: &Cluster, index: usize) -> Value {
    serde_json::from_slice(cluster.client(index).call_ok(&[b"RAFT.SHARD", b"STATUS"]).bytes().unwrap())
        .unwrap()
}

pub(crate) fn id(cluster: &Cluster) -> String {
    status(cluster, cluster.running()[0])["id"].as_str().unwrap().to_owned()
}

pub(crate) fn slots(cluster: &Cluster) -> String {
    let status = status(cluster, cluster.running()[0]);
    let own = status["shards"].as_array().unwrap().iter().find(|shard| shard["id"] == status["id"]);
    own.unwrap()["slots"].as_str().unwrap().to_owned()
}

/// Makes `first` a shard with all slots, and `other` one without.
pub(crate) fn join(first: &Cluster, other: &Cluster) {
    succeeded(ctl(first, "shard enable"));
    succeeded(ctl(first, &format!("shard add {}", other.address(0))));
}

/// Two shards, of which the first has all slots.
pub(crate) fn pair(first: &[Engine], second: &[Engine]) -> (Cluster, Cluster) {
    let (first, second) = (group(first, &[]), group(second, &[]));
    join(&first, &second);
    (first, second)
}

pub(crate) fn move_to(target: &Cluster, slots: &str) {
    succeeded(ctl(target, &format!("shard move --slots {slots} --to {}", id(target))));
}

/// Begins to move the upper slots, and returns once the target's only node has stopped itself at a failpoint.
pub(crate) fn stop_move_at(step: &str, source: &Cluster, target: &mut Cluster) {
    let begin = format!("RAFT.SHARD MOVE {UPPER} {}", id(target));
    target.stop(0);
    target.launch_with_failpoint(0, step);
    target.leader();
    source.run(source.leader(), &begin);
    wait_for(step, || hangs(target.pid(0)));
}

pub(crate) fn resume(target: &Cluster) {
    target.signal(0, Signal::SIGCONT);
}

pub(crate) fn wait_until_idle(cluster: &Cluster) {
    wait_for("the end of the move", || status(cluster, cluster.running()[0])["state"] == "idle");
}

pub(crate) fn moved(slot: u16, to: &Cluster) -> String {
    format!("-MOVED {slot} {}", to.address(to.leader()))
}

/// A redis-rs cluster client with its default settings.
pub(crate) fn cluster_client(seed: &Cluster) -> ClusterConnection {
    let client =
        ClusterClient::new(seed.running().into_iter().map(|at| format!("redis://{}", seed.address(at))));
    retry("a cluster connection", || client.as_ref().unwrap().get_connection())
}

/// A new cluster from a backup.
pub(crate) fn restored(engines: &[Engine], file: &Path) -> Cluster {
    let cluster = Cluster::prepare_beside_others(engines, &[]);
    for index in 0..engines.len() {
        succeeded(cluster.offline_command(index, "restore").arg(file).output().unwrap());
    }
    cluster.formed()
}
