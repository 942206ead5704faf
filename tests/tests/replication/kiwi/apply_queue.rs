//! A long unapplied log is not loaded into memory. Stopping a node's Kiwi is the way to build one.

use redis::Commands;
use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::engine::{self, ALL_ON_KIWI, Engine};
use tests::process::memory;

const VALUE_BYTES: u64 = 200_000;
const BACKLOG_BYTES: u64 = 200_000_000;

#[test]
#[ignore = "make test-all: slow"]
fn an_elected_node_does_not_load_its_unapplied_log_at_once() {
    engine::on_each_kiwi(|engine| {
        let settings = [&ALL_ON_KIWI[..], &[("raft.entry_cache_bytes", "4MiB")]].concat();
        let mut cluster = Cluster::start_with(&[engine, Engine::Embedded, Engine::Embedded], &settings);
        cluster.run(0, "SET count 0");
        cluster.settle();
        let leader = cluster.leader_other_than(0);
        cluster.kiwi_mut(0).kill();

        let (mut client, value) = (cluster.connect(leader), vec![b'v'; VALUE_BYTES as usize]);
        for _ in 0..BACKLOG_BYTES / VALUE_BYTES {
            redis::pipe().incr("count", 1).set_nx("count", &value).exec(&mut client).unwrap();
        }
        let (absent, written) = (3 - leader, cluster.status(leader).unwrap().applied);
        wait_for("replication", || (0..3).all(|node| cluster.status(node).unwrap().last_log >= written));
        cluster.stop(absent);
        let () = client.set("last", 1).unwrap();
        let last = cluster.status(leader).unwrap().applied;
        assert!(cluster.status(0).unwrap().applied + BACKLOG_BYTES / VALUE_BYTES <= last);
        let before = memory(cluster.pid(0), "VmRSS").unwrap();

        // Only node 0 has the whole log, so only it can be elected.
        cluster.kill(leader);
        cluster.launch(absent);
        wait_for("the commit", || cluster.status(absent).is_some_and(|status| status.applied > last));

        cluster.kiwi_mut(0).launch();
        // In steps, so that only a stalled node times out.
        for index in (0..=last).step_by(50) {
            wait_for("progress", || cluster.status(0).is_some_and(|status| status.applied >= index));
        }
        cluster.settle();
        assert_eq!(cluster.connect(0).get("count"), Ok(BACKLOG_BYTES / VALUE_BYTES));
        let growth = memory(cluster.pid(0), "VmHWM").unwrap().saturating_sub(before);
        println!("the node grew by {growth} bytes");
        assert!(growth < BACKLOG_BYTES / 2);
        cluster.assert_equal_digests();
    });
}
