//! The members follow `cluster.join` and `cluster.size`.

use std::thread::sleep;
use std::time::Duration;

use tests::ask::wait_for;
use tests::engine::Engine::{Embedded, StandIn};
use tests::raw::Client;

use super::{
    assert_value, assert_waits, call, configure, launch_until, prepare, status, wait_for_members, write,
};

const REMOVAL: &str = "[raft]\nremove_dead_after = \"500ms\"\nremove_dead_min_voters = 1\n";

#[test]
#[ignore = "make test-all: slow"]
fn a_cluster_grows_shrinks_and_grows_again_on_the_old_volumes() {
    let mut cluster = prepare(&[Embedded, Embedded, Embedded, Embedded, StandIn]);
    configure(&cluster, 3, "");
    cluster.launch_each();
    wait_for_members(&cluster, &[0, 1, 2]);
    for index in [3, 4] {
        assert_waits(&cluster, index, "no address of cluster.join leads to listen.raft");
    }
    configure(&cluster, 5, "");
    let first = wait_for_members(&cluster, &[0, 1, 2, 3, 4]);
    let kiwi = cluster.kiwi(4).port;
    let is_on_kiwi = |key: &str| Client::connect(kiwi).ask(&format!("EXISTS {key}")) == ":1";
    write(&cluster, 4, "SET old 1");
    wait_for("the flush to Kiwi", || is_on_kiwi("old"));

    cluster.kill(3);
    cluster.kill(4);
    configure(&cluster, 3, REMOVAL);
    assert_eq!(wait_for_members(&cluster, &[0, 1, 2]), first[..3]);
    write(&cluster, 0, "DEL old");
    write(&cluster, 0, "SET new 2");

    configure(&cluster, 5, "");
    launch_until(&mut cluster, 3, "removed-file-moved");
    cluster.crash_and_restart(3);
    cluster.launch(4);
    let second = wait_for_members(&cluster, &[0, 1, 2, 3, 4]);
    assert!(second[..3] == first[..3] && second[3..].iter().all(|id| !first.contains(id)), "{second:?}");
    for index in [3, 4] {
        assert_value(&cluster, index, "old", None);
        assert_value(&cluster, index, "new", Some("2"));
        assert!(!cluster.data_dir(index).join("removed").exists());
    }
    wait_for("Kiwi to be refilled", || is_on_kiwi("new") && !is_on_kiwi("old"));
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: slow"]
fn a_listed_member_stays_however_long_it_is_down() {
    let mut cluster = prepare(&[Embedded; 3]);
    configure(&cluster, 3, REMOVAL);
    cluster.launch_each();
    wait_for_members(&cluster, &[0, 1, 2]);
    cluster.stop(2);
    write(&cluster, 0, "SET k v");
    // Long enough for several dead-member checks.
    sleep(Duration::from_secs(4));
    cluster.launch(2);
    assert_eq!(wait_for_members(&cluster, &[0, 1, 2]), [1, 2, 3]);
    assert_value(&cluster, 2, "k", Some("v"));
}

#[test]
#[ignore = "make test-all: slow"]
fn a_listed_member_that_is_removed_while_it_runs_exits_and_comes_back() {
    let mut cluster = prepare(&[Embedded; 3]);
    configure(&cluster, 3, "");
    cluster.launch_each();
    wait_for_members(&cluster, &[0, 1, 2]);
    write(&cluster, 0, "SET k v");
    let id = status(&cluster, 0).cluster_id;
    wait_for("the removal", || match call::<()>(&cluster, 0, "RAFT.NODE REMOVE 3") {
        Ok(()) => true,
        Err(error) => error.contains("does not exist"),
    });
    assert_eq!(cluster.wait_for_end(2), Some(1));
    assert!(cluster.log(2).contains("node 3 was removed; start it again"), "{}", cluster.log(2));

    // While its cluster is unreachable, the node keeps its data and does not bootstrap a new one.
    cluster.kill(0);
    cluster.kill(1);
    cluster.launch(2);
    assert_waits(&cluster, 2, "it was removed, and no member of its cluster answers");
    assert!(cluster.data_dir(2).join("removed/log").exists());
    cluster.launch(0);
    cluster.launch(1);
    assert!(matches!(wait_for_members(&cluster, &[0, 1, 2])[..], [1, 2, (4..)]));
    assert_eq!(status(&cluster, 2).cluster_id, id);
    assert_value(&cluster, 2, "k", Some("v"));
}
