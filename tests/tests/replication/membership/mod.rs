//! Membership and leadership changes requested by an operator.
//!
//! | module | topic |
//! |---|---|
//! | [`changes`] | members that are added, removed and replaced, one at a time |
//! | [`leaders`] | leadership, and recovery from a lost quorum |
//! | [`seeds`] | bootstrap and discovery through seeds |

mod changes;
mod leaders;
mod seeds;

use std::collections::HashMap;

use redis::Value;
use tests::ask::{text_of, wait_for};
use tests::cluster::Cluster;
use tests::engine::Engine;

const EMBEDDED: Engine = Engine::Embedded;

/// What an operator does. Nodes are named by their index.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// Starts a node and joins it through the leader.
    Join(usize),
    /// Removes the current leader and stops it.
    RemoveLeader,
    /// Sends `RAFT.CLUSTER LEAVE` to a follower and stops it.
    Leave(usize),
    /// Transfers leadership to this node.
    Transfer(usize),
}

/// Sends a command to a node. Returns the reply or the error text.
fn ask(cluster: &Cluster, index: usize, command: &str) -> Result<Value, String> {
    tests::ask::ask(&mut cluster.connect(index), command).map_err(|error| text_of(&error))
}

fn ok(cluster: &Cluster, index: usize, command: &str) -> Value {
    ask(cluster, index, command)
        .unwrap_or_else(|error| panic!("{command} on node {}: {error}\n{}", index + 1, cluster.log(index)))
}

fn voters(cluster: &Cluster, index: usize) -> Vec<u64> {
    let members = cluster.members(index).unwrap_or_default();
    members.into_iter().filter(|member| member.voter).map(|member| member.id).collect()
}

fn wait_for_voters(cluster: &Cluster, index: usize, wanted: &[u64]) {
    wait_for(&format!("the voters {wanted:?}"), || voters(cluster, index) == wanted);
}

fn run(cluster: &mut Cluster, step: Step) {
    println!("{step:?}");
    let leader = cluster.leader();
    match step {
        Step::Join(index) => {
            cluster.launch(index);
            let seed = cluster.nodes[leader].raft_address();
            ok(cluster, index, &format!("RAFT.CLUSTER JOIN {seed}"));
            let id = cluster.nodes[index].id;
            wait_for("the new voter", || voters(cluster, leader).contains(&id));
        }
        Step::RemoveLeader => {
            let id = cluster.nodes[leader].id;
            let through = (0..cluster.nodes.len()).find(|i| *i != leader && cluster.runs(*i)).unwrap();
            ok(cluster, through, &format!("RAFT.NODE REMOVE {id}"));
            cluster.stop(leader);
        }
        Step::Leave(index) => {
            ok(cluster, index, "RAFT.CLUSTER LEAVE");
            cluster.stop(index);
        }
        Step::Transfer(index) => {
            ok(cluster, index, &format!("RAFT.TRANSFER_LEADER {}", cluster.nodes[index].id));
        }
    }
}

#[test]
fn invalid_arguments_get_descriptive_errors() {
    let mut cluster = Cluster::start(&[EMBEDDED; 3]);
    let leader = cluster.leader();
    let follower = (leader + 1) % 3;
    let at_leader = format!("127.0.0.1:{}", cluster.nodes[leader].raft_port);
    let learner = cluster.nodes.len() as u64 + 1;
    ok(&cluster, follower, &format!("RAFT.NODE ADD {learner} 127.0.0.1:1 FORCE"));
    let expected: HashMap<String, &str> = HashMap::from([
        ("RAFT.NODE REMOVE 9".to_owned(), "ERR node id does not exist"),
        ("RAFT.NODE PROMOTE 9".to_owned(), "ERR node id does not exist"),
        ("RAFT.NODE DEMOTE 9".to_owned(), "ERR node id does not exist"),
        ("RAFT.NODE REMOVE nine".to_owned(), "ERR invalid node id"),
        ("RAFT.NODE REMOVE -1".to_owned(), "ERR invalid node id"),
        ("RAFT.NODE ADD nine a:1".to_owned(), "ERR invalid node id"),
        ("RAFT.NODE ADD 9 nowhere".to_owned(), "ERR invalid node address"),
        ("RAFT.NODE ADD 1 a:1".to_owned(), "ERR node id has already been used in this cluster"),
        ("RAFT.NODE REMOVE 1 PLEASE".to_owned(), "ERR syntax error"),
        ("RAFT.NODE ADD 9 127.0.0.1:1 PLEASE".to_owned(), "ERR syntax error"),
        ("RAFT.NODE REMOVE".to_owned(), "ERR wrong number of arguments for 'raft.node|remove' command"),
        ("RAFT.NODE ADD 9".to_owned(), "ERR wrong number of arguments for 'raft.node|add' command"),
        ("RAFT.NODE DANCE".to_owned(), "ERR unknown subcommand 'DANCE'. Try RAFT.NODE HELP."),
        ("RAFT.TRANSFER_LEADER nine".to_owned(), "ERR invalid node id"),
        ("RAFT.TRANSFER_LEADER 9".to_owned(), "ERR node id does not exist"),
        (format!("RAFT.TRANSFER_LEADER {learner}"), "ERR node 4 is a learner: it cannot lead"),
        (
            "RAFT.TRANSFER_LEADER 1 2".to_owned(),
            "ERR wrong number of arguments for 'raft.transfer_leader' command",
        ),
        ("RAFT.CLUSTER INIT".to_owned(), "ERR Already cluster member"),
        ("RAFT.CLUSTER INIT a/b".to_owned(), "ERR invalid cluster id: use up to 64 letters, digits, - and _"),
        ("RAFT.CLUSTER JOIN 127.0.0.1:1".to_owned(), "ERR Already cluster member"),
        ("RAFT.CLUSTER JOIN nowhere".to_owned(), "ERR invalid node address"),
        ("RAFT.CLUSTER JOIN".to_owned(), "ERR wrong number of arguments for 'raft.cluster|join' command"),
    ]);
    for (command, wanted) in &expected {
        for index in [leader, follower] {
            assert_eq!(
                ask(&cluster, index, command).unwrap_err(),
                *wanted,
                "{command} on node {}",
                index + 1
            );
        }
    }
    let there = ask(&cluster, leader, &format!("RAFT.NODE ADD 9 {at_leader}")).unwrap_err();
    assert_eq!(there, format!("ERR node {} already has the address {at_leader}", leader + 1));
    // Adding a node that never starts can be canceled.
    ok(&cluster, follower, &format!("RAFT.NODE REMOVE {learner}"));
    // A transfer to the current leader is a no-op.
    ok(&cluster, follower, &format!("RAFT.TRANSFER_LEADER {}", leader + 1));
    cluster.kill(follower);
    let Value::Array(list) = ok(&cluster, leader, "RAFT.NODE LIST") else { panic!("no array") };
    assert_eq!(list.len(), 3);
    let text = format!("{list:?}");
    assert!(text.contains("leader") && text.contains("unreachable"), "{text}");
}
