//! Members that are added, removed and replaced, one at a time.

use std::process::Stdio;
use std::thread::sleep;
use std::time::Duration;

use redis::Value;
use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::history::Writers;

use super::{EMBEDDED, Step, ask, ok, run, voters, wait_for_voters};

#[test]
#[ignore = "make test-all: load"]
fn a_cluster_grows_from_one_to_five_and_shrinks_to_one_under_load_without_an_error() {
    let mut cluster = Cluster::prepare(&[], &[]);
    for _ in 0..5 {
        cluster.add(EMBEDDED);
    }
    cluster.launch(0);
    ok(&cluster, 0, "RAFT.CLUSTER INIT");
    // Connect the writers to a node that stays, because a removed node's clients get errors.
    let writers = Writers::start(8, vec![cluster.nodes[0].port]);
    let steps = [
        Step::Join(1),
        Step::Join(2),
        Step::Join(3),
        Step::Join(4),
        Step::Transfer(3),
        Step::RemoveLeader,
        Step::Leave(1),
        Step::Transfer(2),
        Step::RemoveLeader,
        Step::Transfer(4),
        Step::RemoveLeader,
    ];
    for step in steps {
        writers.wait_for(50);
        run(&mut cluster, step);
    }
    wait_for_voters(&cluster, 0, &[1]);
    writers.wait_for(50);
    let history = writers.finish();
    history.check(&mut cluster.connect(0));
    assert_eq!(
        (history.refused(), history.unknown()),
        (0, 0),
        "clients were told errors\n{}",
        cluster.log(0)
    );
}

#[test]
#[ignore = "make test-all: slow"]
fn a_change_whose_leader_is_killed_is_finished_by_the_next_leader() {
    let mut cluster = Cluster::start(&[EMBEDDED; 3]);
    let writers = Writers::start(8, cluster.ports());
    writers.wait_for(100);
    // The new node is not running yet, so the change cannot finish before the leader that started it is killed.
    let new = cluster.add(EMBEDDED);
    let (author, address) = (cluster.leader(), cluster.nodes[new].raft_address());
    ok(&cluster, (author + 1) % 3, &format!("RAFT.NODE ADD 4 {address} FORCE"));
    let busy = ask(&cluster, (author + 1) % 3, "RAFT.NODE DEMOTE 1").unwrap_err();
    assert_eq!(
        busy,
        "ERR a membership change is in progress: node 4 is catching up before it becomes a voter"
    );
    cluster.kill(author);
    cluster.launch(new);
    ok(&cluster, new, &format!("RAFT.CLUSTER JOIN {}", cluster.nodes[(author + 1) % 3].raft_address()));
    wait_for_voters(&cluster, new, &[1, 2, 3, 4]);
    cluster.launch(author);
    cluster.leader();
    // Removals, each with its leader killed somewhere in the middle.
    for (round, id) in [4, 3].into_iter().enumerate() {
        let leader = cluster.leader();
        let (through, pause) = ((0..2).find(|i| *i != leader).unwrap(), 3 + 12 * round as u64);
        let mut connection = cluster.connect(through);
        let remove = format!("RAFT.NODE REMOVE {id}");
        let removal = std::thread::spawn(move || tests::ask::ask::<Value>(&mut connection, &remove));
        sleep(Duration::from_millis(pause));
        cluster.kill(leader);
        let answer = removal.join().unwrap();
        println!("round {round}: killed after {pause} ms: {answer:?}");
        cluster.launch(leader);
        // Retrying is safe whatever the first attempt's outcome.
        wait_for("the removal", || {
            matches!(
                ask(&cluster, through, &format!("RAFT.NODE REMOVE {id}")),
                Ok(_) | Err(_) if !cluster.members(through).unwrap_or_default().iter().any(|m| m.id == id)
            )
        });
        let removed = id as usize - 1;
        // The removed node may be the one that was just restarted.
        cluster.kill(removed);
        cluster.leader();
    }
    writers.wait_for(100);
    let history = writers.finish();
    wait_for_voters(&cluster, 0, &[1, 2]);
    history.check(&mut cluster.connect(0));
    cluster.assert_equal_digests();
}

#[test]
fn ids_are_never_reused_even_after_a_restart_of_all_nodes() {
    let mut cluster = Cluster::start(&[EMBEDDED; 3]);
    let leader = cluster.leader();
    let gone = (leader + 1) % 3;
    let id = gone as u64 + 1;
    ok(&cluster, leader, &format!("RAFT.NODE REMOVE {id}"));
    cluster.stop(gone);
    let used = "ERR node id has already been used in this cluster";
    let add = format!("RAFT.NODE ADD {id} 127.0.0.1:1");
    assert_eq!(ask(&cluster, leader, &add).unwrap_err(), used);
    let rest = cluster.running();
    cluster.kill_all();
    rest.into_iter().for_each(|index| cluster.launch(index));
    let leader = cluster.leader();
    assert_eq!(ask(&cluster, leader, &add).unwrap_err(), used);
    // Wiping a removed node does not let it back in.
    std::fs::remove_dir_all(cluster.data_dir(gone)).unwrap();
    let output = cluster.command(gone).stdin(Stdio::null()).output().unwrap();
    let said = tests::cli::text(&output);
    assert!(said.contains("was removed from its cluster"), "{said}");
    // Id 0 allocates an unused id.
    let Value::Array(answer) = ok(&cluster, leader, "RAFT.NODE ADD 0 127.0.0.1:1 FORCE") else {
        panic!("no array")
    };
    assert_eq!(answer[0], Value::Int(4));
    ok(&cluster, leader, "RAFT.NODE REMOVE 4");
    let Value::Array(answer) = ok(&cluster, leader, "RAFT.NODE ADD 0 127.0.0.1:1 FORCE") else {
        panic!("no array")
    };
    assert_eq!(answer[0], Value::Int(5));
}

#[test]
fn a_repeated_change_is_not_acknowledged_until_it_is_committed() {
    let mut cluster = Cluster::start_with(&[EMBEDDED; 3], &[("raft.request_timeout", "1s")]);
    cluster.settle();
    let leader = cluster.leader();
    let followers = [(leader + 1) % 3, (leader + 2) % 3];
    followers.into_iter().for_each(|index| cluster.kill(index));
    let add = "RAFT.NODE ADD 4 127.0.0.1:1 FORCE";
    for _ in 0..2 {
        ask(&cluster, leader, add).unwrap_err();
    }
    followers.into_iter().for_each(|index| cluster.launch(index));
    wait_for("the change to be acknowledged", || ask(&cluster, leader, add).is_ok());
}

#[test]
fn a_removal_that_would_lose_the_quorum_is_refused_unless_it_is_forced() {
    let mut cluster = Cluster::start(&[EMBEDDED; 3]);
    let leader = cluster.leader();
    let (dead, alive) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.kill(dead);
    for what in ["REMOVE", "DEMOTE"] {
        let refused = ask(&cluster, alive, &format!("RAFT.NODE {what} {}", alive + 1)).unwrap_err();
        assert_eq!(
            refused,
            "ERR 1 of the 2 remaining voters are reachable, and 2 are needed to commit: the cluster would \
             lose its quorum. Use FORCE to override"
        );
    }
    assert_eq!(voters(&cluster, leader), [1, 2, 3]);
    // The dead node can be removed.
    ok(&cluster, alive, &format!("RAFT.NODE REMOVE {}", dead + 1));
    assert_eq!(voters(&cluster, leader).len(), 2);
    ok(&cluster, alive, &format!("RAFT.NODE DEMOTE {}", alive + 1));
    assert_eq!(voters(&cluster, leader), [leader as u64 + 1]);
    let last = ask(&cluster, alive, &format!("RAFT.NODE REMOVE {} FORCE", leader + 1)).unwrap_err();
    assert!(last.contains("the last voter"), "{last}");
    // A learner that was demoted stays one until it is promoted.
    cluster.run(alive, "SET k v");
    ok(&cluster, alive, &format!("RAFT.NODE PROMOTE {}", alive + 1));
    assert_eq!(voters(&cluster, leader).len(), 2);
}

#[test]
fn a_new_node_can_replace_the_leader() {
    let mut cluster = Cluster::start(&[EMBEDDED; 3]);
    let new = cluster.add(EMBEDDED);
    let leader = cluster.leader();
    let through = (leader + 1) % 3;
    let address = cluster.nodes[new].raft_address();
    // The new node is not running yet.
    let command = format!("RAFT.NODE REPLACE {} 0 {address} FORCE", leader + 1);
    let mut connection = cluster.connect(through);
    let replacing = std::thread::spawn(move || tests::ask::ask::<(u64, String)>(&mut connection, &command));
    wait_for("the new member", || {
        cluster.members(through).unwrap_or_default().iter().any(|member| member.id == 4)
    });
    cluster.launch(new);
    ok(&cluster, new, &format!("RAFT.CLUSTER JOIN {}", cluster.nodes[through].raft_address()));
    assert_eq!(replacing.join().unwrap().unwrap().0, 4);
    let left: Vec<u64> = (1..=4).filter(|id| *id != leader as u64 + 1).collect();
    wait_for_voters(&cluster, through, &left);
}

#[test]
#[ignore = "make test-all: slow"]
fn a_dead_voter_is_removed_automatically_if_configured() {
    let settings = [("raft.remove_dead_after", "3s"), ("raft.remove_dead_min_voters", "2")];
    let mut cluster = Cluster::start_with(&[EMBEDDED; 3], &settings);
    let leader = cluster.leader();
    let (dead, other) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.kill(dead);
    wait_for("the dead voter's removal", || voters(&cluster, leader).len() == 2);
    // Automatic removal stops at the minimum number of voters.
    cluster.kill(other);
    sleep(Duration::from_secs(5));
    cluster.launch(other);
    cluster.leader();
    assert_eq!(voters(&cluster, leader).len(), 2);
}
