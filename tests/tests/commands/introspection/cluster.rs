//! Introspection commands on the nodes of a cluster.

use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::engine::Engine;
use tests::raw::Client;

use super::{number, of_command};

#[test]
fn nodes_agree_on_the_log_and_count_only_their_own_clients_scripts() {
    let cluster = Cluster::start(&[Engine::Embedded; 3]);
    let leader = cluster.leader();
    let follower = (leader + 1) % 3;
    let mut clients: Vec<Client> = cluster.ports().into_iter().map(Client::connect).collect();
    for _ in 0..20 {
        clients[follower].call(&[b"EVAL", b"return redis.call('INCR', 'n')", b"0"]);
    }
    cluster.settle();
    // The follower may apply the last script just after its client gets the reply.
    wait_for("the follower's calls", || of_command(&mut clients[follower], "incr", "calls") == 20);
    for other in (0..3).filter(|index| *index != follower) {
        assert!(!clients[other].ask("INFO commandstats").contains("cmdstat_incr"), "node {}", other + 1);
    }
    // Only the leader's internal entries can still be appended.
    wait_for("equal offsets", || {
        let offsets: Vec<_> = clients.iter_mut().map(|client| client.info("master_repl_offset")).collect();
        offsets.iter().all(|offset| *offset == offsets[0])
    });
    let ids: Vec<_> = clients.iter_mut().map(|client| client.info("master_replid")).collect();
    assert!(ids[0].len() == 40 && ids.iter().all(|id| *id == ids[0]), "{ids:?}");
    for client in &mut clients {
        let leads = client.ask("INFO raft").contains("role:leader");
        assert!(client.ask("ROLE").starts_with(if leads {
            r#"["master", :"#
        } else {
            r#"["slave", "127.0.0.1""#
        }));
        assert_eq!(client.info("raft_dbid"), client.info("raft_cluster_id"));
        assert_eq!(client.info("raft_current_index"), client.info("raft_last_log_index"));
    }

    // A snapshot resets the unsaved changes, and is counted on the node that creates it.
    let client = &mut clients[follower];
    assert!(number(client, "rdb_changes_since_last_save") >= 20);
    let before = number(client, "raft_snapshots_created");
    assert_eq!(client.ask("SAVE"), "+OK");
    assert_eq!(number(client, "rdb_changes_since_last_save"), 0);
    assert_eq!(number(client, "raft_snapshots_created"), before + 1);
    assert_eq!(client.info("raft_snapshot_in_progress"), "no");
}

#[test]
fn failover_and_timeout_now_transfer_leadership() {
    let cluster = Cluster::start(&[Engine::Embedded; 3]);
    let leader = cluster.leader();
    let (next, last) = ((leader + 1) % 3, (leader + 2) % 3);
    let place = cluster.nodes[next].port;
    let mut connection = cluster.connect(leader);
    // A new cluster learns its members' addresses a moment after its first election.
    let hand_over = format!("FAILOVER TO 127.0.0.1 {place}");
    wait_for("the member to be known", || {
        ask::<String>(&mut connection, &hand_over).is_ok_and(|said| said == "OK")
    });
    wait_for("the next leader", || cluster.leader() == next);
    assert_eq!(ask::<String>(&mut cluster.connect(last), "RAFT.TIMEOUT_NOW").unwrap(), "OK");
    wait_for("the last leader", || cluster.leader() == last);
    assert_eq!(ask::<Vec<u64>>(&mut connection, "RAFT.DEBUG USED_NODE_IDS").unwrap(), [1, 2, 3]);
    assert_eq!(ask::<String>(&mut connection, "RAFT.DEBUG COMPACT").unwrap(), "OK");
}
