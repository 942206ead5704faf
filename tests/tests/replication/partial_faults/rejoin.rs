//! A member that has lost its volume comes back with the same configuration.

use std::fs;

use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::engine::Engine;
use tests::history::Writers;
use tests::ports;
use tests::process::Process;

use super::wait_until_replaced;

fn wipe(cluster: &mut Cluster, index: usize) {
    cluster.kill(index);
    fs::remove_dir_all(cluster.data_dir(index)).unwrap();
    cluster.launch(index);
}

#[test]
#[ignore = "make test-all: fault injection"]
fn members_that_lose_their_volumes_one_after_another_rejoin_under_new_ids() {
    let mut cluster = Cluster::start_shipped(&[Engine::Embedded; 3], &[]);
    let writers = Writers::start(2, cluster.ports());
    // By the last round, all peer ids in the node's configuration have been replaced.
    for index in [0, 1, 2, 0] {
        let highest = cluster.nodes.iter().map(|node| node.id).max().unwrap();
        writers.wait_for(20);
        wipe(&mut cluster, index);
        wait_until_replaced(&mut cluster, index);
        assert!(cluster.nodes[index].id > highest);
    }
    let history = writers.finish();
    cluster.restart(0);
    cluster.leader();
    assert_eq!(cluster.status(0).unwrap().id, cluster.nodes[0].id);
    history.check(&mut cluster.connect(0));
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_wiped_member_does_not_vote_and_waits_for_a_majority() {
    let mut cluster = Cluster::start_shipped(&[Engine::Embedded; 3], &[]);
    cluster.kill(2);
    cluster.run(cluster.leader(), "SET acknowledged yes");
    cluster.kill(1);
    wipe(&mut cluster, 0);
    cluster.launch(2);
    cluster.wait_for_log(0, "waits to rejoin");
    cluster.launch(1);
    wait_until_replaced(&mut cluster, 0);
    for index in 0..3 {
        assert_eq!(cluster.get(index, "acknowledged").as_deref(), Some("yes"));
    }
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_member_that_joined_through_seeds_rejoins_through_them() {
    let mut cluster = Cluster::start_shipped(&[Engine::Embedded; 2], &[]);
    let joiner = cluster.add(Engine::Embedded);
    let seed = format!("127.0.0.1:{}", cluster.nodes[0].raft_port);
    cluster.nodes[joiner].set("cluster.join", &seed);
    cluster.launch(joiner);
    wait_for("three voters", || {
        cluster.members(0).is_some_and(|all| all.iter().filter(|one| one.voter).count() == 3)
    });
    cluster.run(0, "SET k v");
    wipe(&mut cluster, joiner);
    wait_until_replaced(&mut cluster, joiner);
    cluster.restart(joiner);
    cluster.leader();
    assert_eq!(cluster.get(joiner, "k").as_deref(), Some("v"));
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_second_process_with_the_configuration_of_a_running_member_does_not_evict_it() {
    let cluster = Cluster::start_shipped(&[Engine::Embedded; 3], &[]);
    let original = cluster.command(0);
    let mut copy = std::process::Command::new(original.get_program());
    let mut args: Vec<_> = original.get_args().map(ToOwned::to_owned).collect();
    for flag in ["--node-data-dir", "--listen-resp", "--listen-raft", "--listen-http"] {
        let value = match flag {
            "--node-data-dir" => cluster.dir().join("copy").into(),
            _ => format!("127.0.0.1:{}", ports::free()).into(),
        };
        let at = args.iter().position(|arg| arg == flag).unwrap();
        args[at + 1] = value;
    }
    let log = cluster.dir().join("copy.log");
    copy.args(args).env("RAFT_PROXY_CLUSTER_SECRET", tests::cluster::SECRET);
    let node = Process::start(&mut copy, &log).unwrap();
    let said = || fs::read_to_string(&log).unwrap();
    assert_eq!(node.wait_for_end(tests::cluster::WAIT_TIMEOUT, said).code(), Some(1));
    assert!(said().contains("the node is not at its address"), "{}", said());
    let ids: Vec<u64> = cluster.members(1).unwrap().iter().map(|member| member.id).collect();
    assert_eq!(ids, [1, 2, 3]);
}
