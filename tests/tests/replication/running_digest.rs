//! A node whose scripts compute different results is detected and rebuilt. `PLANT_FORMAT` changes a node's
//! `string.format`, as a different libc might (`adapter/lua/src/fault_injection.rs`).

use tests::ask::ask;
use tests::cluster::Cluster;
use tests::engine::{self, Engine};

/// The index of the node that differs.
const PLANTED: usize = 2;
const PLANT: (&str, &str) = ("PLANT_FORMAT", "yes");
const FOUND: &str = "this node has diverged from the other members";

/// A cluster in which one node's `string.format` differs.
fn planted(engines: &[Engine]) -> Cluster {
    let mut cluster = Cluster::prepare(engines, &[]);
    cluster.may_diverge = true;
    let differs = engines.len().min(PLANTED + 1) - 1;
    cluster.nodes[differs].environment.push((PLANT.0.to_owned(), PLANT.1.to_owned()));
    cluster.form();
    cluster
}

/// Runs a script that stores a formatted fractional number.
fn write_formatted(cluster: &Cluster, through: usize, key: &str) {
    let source = "return redis.call('SET', KEYS[1], string.format('%.2f', ARGV[1]))";
    let mut eval = redis::cmd("EVAL");
    let () = eval.arg(source).arg(1).arg(key).arg("0.5").query(&mut cluster.connect(through)).unwrap();
}

fn wait_until_rebuilt(cluster: &Cluster, reason: &str) {
    cluster.wait_for_log(PLANTED, "the storage has been rebuilt");
    let log = cluster.log(PLANTED);
    assert!(log.lines().any(|line| line.contains(FOUND) && line.contains(reason)), "{log}");
    cluster.leader();
    assert_eq!(cluster.get(PLANTED, "differs").unwrap(), "0.50");
}

fn wait_for_warnings(cluster: &Cluster, nodes: [usize; 2]) {
    for node in nodes {
        cluster.wait_for_log(node, "no majority agrees on either result");
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn a_node_whose_string_format_differs_is_found_and_rebuilt() {
    engine::on_each(|engine| {
        for leads in [false, true] {
            let cluster = planted(&[engine; 3]);
            cluster.elect(if leads { PLANTED } else { 0 });
            let mut connection = cluster.connect(0);
            let () = ask(&mut connection, "EVAL return(redis.call('SET','same',string.format('%d',1))) 0")
                .unwrap();
            cluster.assert_equal_when_settled();
            write_formatted(&cluster, 0, "differs");
            wait_until_rebuilt(&cluster, "(EVAL) had different effects on nodes [1, 2]");
            cluster.assert_equal_when_settled();
        }
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn a_node_with_diverged_data_is_detected_after_a_restart_and_rebuilt() {
    engine::on_each(|engine| {
        let mut cluster = planted(&[engine; 3]);
        cluster.stop(0);
        cluster.leader();
        write_formatted(&cluster, 1, "differs");
        wait_for_warnings(&cluster, [1, PLANTED]);
        // After the restart, only the node's stored data differs.
        cluster.stop(PLANTED);
        cluster.nodes[PLANTED].environment.clear();
        cluster.launch(PLANTED);
        cluster.launch(0);
        // The first pass would otherwise start after five minutes.
        cluster.leader();
        cluster.run(1, "CONFIG SET raft.compare_interval 1s");
        wait_until_rebuilt(&cluster, "nodes [1, 2] have different content");
        for node in 0..3 {
            write_formatted(&cluster, node, "last");
        }
        cluster.assert_equal_when_settled();
    });
}

#[test]
fn two_diverged_nodes_without_a_majority_both_warn_and_continue() {
    let cluster = planted(&[Engine::Embedded; 2]);
    write_formatted(&cluster, 0, "differs");
    wait_for_warnings(&cluster, [0, 1]);
    for node in [0, 1] {
        write_formatted(&cluster, node, "later");
    }
}

#[test]
fn the_order_of_a_table_with_objects_as_keys_is_the_same_on_all_nodes() {
    let source = "local t, objects = {}, {} for i = 1, 8 do objects[i] = {} t[objects[i]] = i end \
                  for i = 1, 8 do t['k' .. i] = i end for i = 1, 8 do t[objects[i]] = nil end \
                  for key in pairs(t) do redis.call('APPEND', 'order', key) end";
    let cluster = Cluster::start_shipped(&[Engine::Embedded; 3], &[]);
    for _ in 0..10 {
        redis::cmd("EVAL").arg(source).arg(0).exec(&mut cluster.connect(0)).unwrap();
    }
    let orders = [0, 1, 2].map(|node| cluster.get(node, "order").unwrap());
    assert!(orders.iter().all(|order| order.len() == 160 && *order == orders[0]), "{orders:?}");
}
