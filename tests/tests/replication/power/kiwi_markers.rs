//! A power cut can leave a Kiwi with only some of its ownership markers.

use redis::Commands;
use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::engine::Engine;
use tests::process;

/// A standalone node that was killed during its first connection, and whose Kiwi has kept one marker.
fn with_torn_markers() -> Cluster {
    let mut cluster = Cluster::prepare(&[Engine::StandIn], &[("cluster.enabled", "false")]);
    cluster.nodes[0].stop_at = Some("kiwi-probing".to_owned());
    cluster.launch_each();
    wait_for("the failpoint", || process::hangs(cluster.pid(0)));
    cluster.kill(0);
    cluster.nodes[0].stop_at = None;
    let mut kiwi = cluster.kiwi(0).connect();
    let mut markers: Vec<Vec<u8>> = ask(&mut kiwi, "KEYS *").unwrap();
    markers.retain(|key| kiwi.get(key).is_ok_and(|value: String| value.ends_with(":0")));
    markers.sort();
    markers.pop();
    assert!(kiwi.del::<_, u64>(markers).unwrap() > 0);
    cluster
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_new_standalone_node_refills_its_kiwi() {
    let mut cluster = with_torn_markers();
    cluster.launch(0);
    cluster.run(0, "SET key value");
    cluster.settle();
    wait_for("the refill", || ask(&mut cluster.kiwi(0).connect(), "EXISTS key").unwrap());
}

#[test]
#[ignore = "make test-all: fault injection"]
fn another_node_refuses_that_kiwi() {
    let mut cluster = with_torn_markers();
    std::fs::remove_dir_all(cluster.data_dir(0)).unwrap();
    cluster.launch(0);
    cluster.wait_for_log(0, "holds the data of another node");
    cluster.kill_unless_refused(0, "holds the data of another node");
}
