//! An import that does not finish is never served.

use std::sync::mpsc;

use tests::ask::wait_for_some;
use tests::cli::{self, succeeded};
use tests::cluster::{Cluster, WAIT_TIMEOUT};
use tests::engine::Engine::{Embedded, Redb, StandIn};
use tests::process::Parent;
use tests::{engine, http};

use super::failover::{counting_aof, relay};
use super::{command_to, import};

/// Enough for four transactions.
const ROUNDS: usize = 800;
const IMPORTING: &str = "-LOADING an import is not finished";

/// The first reply that does not come from a change of the leader, or from a node that is starting.
fn settled(cluster: &Cluster, index: usize, line: &str) -> String {
    let is_transient = |reply: &String| {
        ["-TIMEOUT", "-CLUSTERDOWN", "-LOADING"].iter().any(|code| reply.starts_with(code))
            && !reply.starts_with(IMPORTING)
    };
    wait_for_some(line, || Some(cluster.client(index).ask(line)).filter(|reply| !is_transient(reply)))
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn an_interrupted_import_is_loading_until_it_is_repeated_or_discarded() {
    let engines = [Embedded, engine::kiwis().pop().unwrap_or(StandIn), Redb];
    let mut cluster = Cluster::prepare(&engines, &[]).with_http().formed();
    cluster.wait_for_newest_version();
    let path = counting_aof(cluster.dir(), ROUNDS);
    let interrupt = |cluster: &Cluster| {
        let (sender, withheld) = mpsc::channel();
        let mut command = command_to(&path, relay(cluster.nodes[0].port, sender));
        // The importer waits for the withheld reply until it is killed.
        let importer = Parent(command.args(["--timeout", "3600"]).spawn().unwrap());
        let socket = withheld.recv_timeout(WAIT_TIMEOUT).unwrap();
        drop((importer, socket));
    };
    interrupt(&cluster);
    cluster.kill_all();
    cluster.launch_all();
    for index in 0..3 {
        for line in ["GET counter", "DBSIZE", "SET k v", "FLUSHALL", "REPLICAOF 127.0.0.1 1"] {
            let reply = settled(&cluster, index, line);
            assert!(reply.starts_with(IMPORTING), "{line}: {reply}");
        }
        let ready = http::get(cluster.http(index), "/readyz");
        assert!(ready.status == 503 && ready.body.contains("an import is not finished"), "{}", ready.body);
    }
    assert!(!cli::run(&["ctl", "health", "--addr", &cluster.address(0)]).status.success());

    assert_eq!(settled(&cluster, 1, "RAFT.IMPORT DISCARD"), "+OK");
    assert_eq!(settled(&cluster, 2, "DBSIZE"), ":0");
    interrupt(&cluster);
    succeeded(command_to(&path, cluster.nodes[1].port).arg("--dry-run").output().unwrap());
    import(&path, cluster.nodes[1].port);
    for index in 0..3 {
        assert_eq!(settled(&cluster, index, "GET counter"), format!("\"{ROUNDS}\""));
        assert_eq!(settled(&cluster, index, "DBSIZE"), format!(":{}", ROUNDS + 2));
    }
    cluster.assert_equal_digests();
}
