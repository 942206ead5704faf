//! A cluster bootstraps exactly once, despite crashes and lost volumes.

use std::fs;
use std::process::Command;

use tests::ask::wait_for;
use tests::cluster::{Cluster, SECRET, binary};
use tests::engine::Engine::Embedded;

use super::{
    assert_value, assert_waits, call, configure, file, launch_until, lose_volume, prepare, status,
    wait_for_members, write,
};

const NEEDS_ALL: &str = "a new cluster needs all 3 nodes";

fn start() -> Cluster {
    let mut cluster = prepare(&[Embedded; 3]);
    configure(&cluster, 3, "");
    cluster.launch_each();
    assert_eq!(wait_for_members(&cluster, &[0, 1, 2]), [1, 2, 3]);
    cluster.wait_for_newest_version();
    write(&cluster, 0, "SET kept 1");
    cluster
}

fn run(args: &[&str]) -> (Option<i32>, String) {
    let mut command = Command::new(binary());
    let output = command.args(args).env("RAFT_PROXY_CLUSTER_SECRET", SECRET).output().unwrap();
    (output.status.code(), tests::cli::text(&output))
}

#[test]
fn a_cluster_forms_when_all_are_there_despite_crashes_during_the_bootstrap() {
    let mut cluster = prepare(&[Embedded; 3]);
    let users = cluster.dir().join("users.acl");
    fs::write(&users, "user app on >its-password ~* +@all\n").unwrap();
    configure(&cluster, 3, &format!("[listen]\nacl_file = {users:?}\n"));
    cluster.launch(1);
    cluster.launch(2);
    assert_waits(&cluster, 1, NEEDS_ALL);
    let refused = call::<()>(&cluster, 1, "RAFT.CLUSTER INIT").unwrap_err();
    assert!(refused.contains("cluster.size is set"), "{refused}");

    // The first node loses its volume before any other node has seen its cluster id.
    launch_until(&mut cluster, 0, "founder-enrolled");
    lose_volume(&mut cluster, 0);
    // Then it crashes at the same step, while another node is down.
    launch_until(&mut cluster, 0, "founder-enrolled");
    cluster.kill(0);
    cluster.kill(2);
    cluster.launch(0);
    cluster.wait_for_log(1, "or for every member to report");
    let id = status(&cluster, 0).cluster_id;
    // It loses its volume again, after the second node has adopted its cluster id.
    lose_volume(&mut cluster, 0);
    cluster.launch(0);
    cluster.launch(2);

    assert_eq!(wait_for_members(&cluster, &[0, 1, 2]), [1, 2, 3]);
    assert_eq!(status(&cluster, 2).cluster_id, id);
    wait_for("the ACL file in the log", || !cluster.data_dir(2).join("acl-file-pending").exists());
    wait_for("its user", || {
        call(&cluster, 2, "ACL USERS") == Ok(["app", "default"].map(str::to_owned).to_vec())
    });
    write(&cluster, 2, "SET k v");
    assert_value(&cluster, 0, "k", Some("v"));
}

#[test]
#[ignore = "make test-all: slow"]
fn lost_volumes_never_make_a_second_cluster() {
    let mut cluster = start();
    let id = status(&cluster, 0).cluster_id;

    // A majority is lost, the first node included, and the survivor is unreachable.
    cluster.kill(2);
    lose_volume(&mut cluster, 0);
    let volume = lose_volume(&mut cluster, 1);
    cluster.launch(0);
    cluster.launch(1);
    for index in [0, 1] {
        assert_waits(&cluster, index, NEEDS_ALL);
    }
    // The survivor is reachable, but has no quorum to admit new members.
    cluster.launch(2);
    assert_waits(&cluster, 0, "the cluster has not admitted it");
    assert!(call::<()>(&cluster, 0, "SET kept 2").is_err());

    // One volume is found again.
    cluster.kill(1);
    fs::remove_dir_all(cluster.data_dir(1)).unwrap();
    fs::rename(volume, cluster.data_dir(1)).unwrap();
    cluster.launch(1);
    assert!(matches!(wait_for_members(&cluster, &[0, 1, 2])[..], [(4..), 2, 3]));
    assert_eq!(status(&cluster, 0).cluster_id, id);
    assert_value(&cluster, 0, "kept", Some("1"));
}

#[test]
#[ignore = "make test-all: slow"]
fn after_the_loss_of_all_volumes_an_old_one_cannot_enter_the_new_cluster() {
    let mut cluster = start();
    let old_id = status(&cluster, 0).cluster_id;
    let volumes = [0, 1, 2].map(|index| lose_volume(&mut cluster, index));
    cluster.launch_each();
    wait_for_members(&cluster, &[0, 1, 2]);
    assert_ne!(status(&cluster, 0).cluster_id, old_id);
    lose_volume(&mut cluster, 2);
    fs::rename(&volumes[2], cluster.data_dir(2)).unwrap();
    cluster.launch(2);
    assert_eq!(status(&cluster, 2).cluster_id, old_id);
    assert_value(&cluster, 0, "kept", None);
    assert!(call::<()>(&cluster, 2, "SET kept 2").is_err());
}

#[test]
fn a_backup_is_restored_on_one_node_and_the_others_join_it() {
    let mut cluster = start();
    let (backup, config, data) = (cluster.dir().join("backup"), file(&cluster), cluster.data_dir(1));
    let [backup, config, data] = [&backup, &config, &data].map(|path| path.to_str().unwrap());
    let from = cluster.address(0);
    wait_for("a backup", || run(&["backup", "--from", &from, backup]).0 == Some(0));
    for index in 0..3 {
        lose_volume(&mut cluster, index);
    }
    let raft = cluster.nodes[1].raft_address();
    let restore = ["restore", backup, "--config", config, "--node-data-dir", data, "--listen-raft", &raft];
    let (code, said) = run(&restore);
    assert!(code != Some(0) && said.contains("restore on one node only"), "{said}");
    let (code, said) = run(&[&restore[..], &["--cluster-size", "0"]].concat());
    assert_eq!(code, Some(0), "{said}");
    cluster.launch_each();
    wait_for_members(&cluster, &[0, 1, 2]);
    assert_value(&cluster, 2, "kept", Some("1"));
}

#[test]
fn a_sample_secret_does_not_keep_a_wiped_static_member_out() {
    let mut cluster = Cluster::start(&[Embedded; 3]);
    write(&cluster, 0, "SET kept 1");
    lose_volume(&mut cluster, 2);
    cluster.kill(0);
    cluster.kill(1);
    cluster.nodes.iter_mut().for_each(|node| node.set("cluster.secret", "the-same-random-text-on-all-nodes"));
    // With no cluster reachable, the node might bootstrap one, so it rejects the sample secret.
    cluster.launch(2);
    assert_eq!(cluster.wait_for_end(2), Some(64));
    cluster.launch(0);
    cluster.launch(1);
    cluster.leader();
    cluster.launch(2);
    assert!(matches!(wait_for_members(&cluster, &[0, 1, 2])[..], [1, 2, (4..)]));
    assert_value(&cluster, 2, "kept", Some("1"));
}

#[test]
fn check_explains_a_size_that_does_not_fit_the_other_options() {
    let dir = tempfile::tempdir().unwrap();
    let three = "--cluster-join=127.0.0.1:1,127.0.0.1:2,127.0.0.1:3";
    for (flags, code, wanted) in [
        (&[three][..], 0, "a node of a cluster of 3"),
        (&["--cluster-join=nodes.test:1"], 0, "a node of a cluster of 3"),
        (&["--cluster-join=_raft._tcp.nodes.test"], 0, "a node of a cluster of 3"),
        (&[], 64, "needs cluster.join"),
        (&["--cluster-join=127.0.0.1:1"], 64, "is 3, but cluster.join lists 1"),
        (&["--cluster-join=a.test:1,b.test:1,a.test:1"], 64, "is 3, but cluster.join lists 2"),
        (&[three, "--node-id=1"], 64, "node.id: must not be set with cluster.size"),
        (&["--cluster-members=1=127.0.0.1:1"], 64, "remove it or cluster.members"),
    ] {
        let check = ["check", "--cluster-size=3", "--node-data-dir", dir.path().to_str().unwrap()];
        let (found, said) = run(&[&check, flags].concat());
        assert!(found == Some(code) && said.contains(wanted), "{flags:?}: {said}");
    }
}
