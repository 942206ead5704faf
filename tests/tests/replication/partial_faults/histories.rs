//! A member whose disk was rolled back helps to elect a leader that lacks an acknowledged write.

use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::engine::Engine;

use super::wait_for_alarm;
use crate::{copy_dir, roll_back_disk};

const CONFLICT: &str = "has a history that conflicts with its cluster's";

fn three() -> Cluster {
    let mut cluster = Cluster::prepare(&[Engine::Embedded; 3], &[]).with_shipped_config("");
    cluster.nodes.iter_mut().for_each(|node| node.link = Some(tests::link::Link::to(node.raft_port)));
    cluster.form();
    cluster
}

/// Returns a cluster in which `k` is `old`, and its stopped node, on which `k` is `new`.
fn fork() -> (Cluster, usize) {
    let mut cluster = three();
    cluster.run(0, "SET k old");
    cluster.settle();
    let a = cluster.leader();
    let (b, c, older) = ((a + 1) % 3, (a + 2) % 3, cluster.dir().join("older"));
    cluster.kill(b);
    copy_dir(&cluster.data_dir(b), &older);
    cluster.launch(b);
    cluster.leader();
    cluster.kill(c);
    cluster.run(cluster.leader(), "SET k new");
    cluster.settle();
    cluster.kill(b);
    cluster.stop(a);
    roll_back_disk(&older, &cluster.data_dir(b));
    cluster.launch(b);
    cluster.launch(c);
    let leader = cluster.leader();
    (0..40).for_each(|_| cluster.run(leader, "INCR n"));
    cluster.settle();
    (cluster, a)
}

/// Asserts that a node exits with `reason`, and does so again when restarted with all its peers down.
fn stays_refused(cluster: &mut Cluster, index: usize, reason: &str) {
    assert_eq!(cluster.wait_for_end(index), Some(1));
    assert!(cluster.log(index).contains(reason), "{}", cluster.log(index));
    (0..3).filter(|other| *other != index).for_each(|other| cluster.kill(other));
    let before = cluster.log(index).len();
    cluster.launch(index);
    assert_eq!(cluster.wait_for_end(index), Some(1));
    assert!(cluster.log(index)[before..].contains(reason), "{}", cluster.log(index));
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_node_with_a_conflicting_history_does_not_start_and_keeps_its_data() {
    let (mut cluster, a) = fork();
    let (other, before) = ((a + 1) % 3, cluster.log(a).len());
    cluster.launch(a);
    assert!(wait_for_alarm(&cluster, other, a, "refused").contains(CONFLICT));
    assert_eq!(cluster.get(other, "k").as_deref(), Some("old"));
    stays_refused(&mut cluster, a, CONFLICT);
    assert!(!cluster.log(a)[before..].contains("ready for clients"));
    super::recover(&mut cluster, a);
    assert_eq!(cluster.get(a, "k").as_deref(), Some("new"));
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_node_with_a_conflicting_history_that_cannot_reach_peers_exits_when_the_leader_contacts_it() {
    let (mut cluster, a) = fork();
    (0..3).filter(|other| *other != a).for_each(|other| cluster.link(other).cut_from(cluster.nodes[a].id));
    cluster.launch(a);
    stays_refused(&mut cluster, a, "but the leader, node");
    assert!(cluster.log(a).contains(CONFLICT));
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_node_detects_a_conflicting_history_with_the_same_log_ids() {
    let mut cluster = three();
    let older = [0, 1].map(|index| cluster.dir().join(format!("older-{index}")));
    cluster.elect(0);
    cluster.run(0, "SET k old");
    cluster.settle();
    (0..3).for_each(|index| cluster.kill(index));
    (0..2).for_each(|index| copy_dir(&cluster.data_dir(index), &older[index]));
    // Only the first node can campaign, so it leads the same term twice.
    (0..3).for_each(|index| [2, 3].into_iter().for_each(|id| cluster.link(index).cut_from(id)));
    let write = |cluster: &Cluster, line| wait_for(line, || ask::<()>(&mut cluster.connect(0), line).is_ok());
    [0, 2].into_iter().for_each(|index| cluster.launch(index));
    write(&cluster, "SET k new");
    cluster.settle();
    cluster.stop(2);
    cluster.kill(0);
    for (index, older) in older.iter().enumerate() {
        roll_back_disk(older, &cluster.data_dir(index));
        cluster.launch(index);
    }
    (0..40).for_each(|_| write(&cluster, "INCR n"));
    let before = cluster.log(2).len();
    cluster.launch(2);
    wait_for("the start", || {
        cluster.log(2)[before..].contains("ready for clients") || cluster.log(2).contains(CONFLICT)
    });
    cluster.mend_all();
    stays_refused(&mut cluster, 2, CONFLICT);
    println!("{}", std::fs::read_to_string(cluster.data_dir(2).join("refused")).unwrap());
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_rolled_back_node_stays_rejected_after_the_detecting_leader_is_gone() {
    let mut cluster = three();
    let leader = cluster.leader();
    let (victim, older) = ((leader + 1) % 3, cluster.dir().join("older"));
    cluster.stop(victim);
    copy_dir(&cluster.data_dir(victim), &older);
    cluster.launch(victim);
    cluster.leader();
    (0..20).for_each(|_| cluster.run(leader, "INCR n"));
    cluster.settle();
    cluster.kill(victim);
    copy_dir(&older, &cluster.data_dir(victim));
    cluster.launch(victim);
    stays_refused(&mut cluster, victim, "is an older copy");
}
