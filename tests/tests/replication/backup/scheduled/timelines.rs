//! Histories that must not mix in one destination.

use std::process::Command;

use tests::ask::{ask, connect, wait_for, wait_for_some};
use tests::cluster::Cluster;
use tests::engine::Engine::Embedded;
use tests::solo::Solo;

use super::{Archive, alone, assert_restores, info, number, wait_for_backup, wait_until_archived};

#[test]
#[ignore = "make test-all: slow"]
fn a_restart_continues_the_timeline_and_a_rolled_back_or_recreated_cluster_begins_another() {
    let archive = Archive::new();
    let mut cluster = Cluster::prepare(&[Embedded], &archive.settings(&[]));
    let (data, copy) = (cluster.data_dir(0), cluster.dir().join("copy"));
    let mut live = |value: &str| {
        cluster.launch_all();
        let mut connection = cluster.connect(0);
        let () = ask(&mut connection, &format!("SET k {value}")).unwrap();
        wait_for_backup(&mut connection);
        let state = wait_until_archived(&cluster, 0);
        let timeline = wait_for_some("the timeline", || {
            Some(info(&mut connection, "timeline")).filter(|id| !id.is_empty())
        });
        cluster.stop(0);
        (timeline, state)
    };
    let first = live("first");
    assert!(Command::new("cp").arg("-a").args([&data, &copy]).status().unwrap().success());
    let restarted = live("restarted");
    assert_eq!(first.0, restarted.0);
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(&copy, &data).unwrap();
    let rolled_back = live("rolled-back");
    std::fs::remove_dir_all(&data).unwrap();
    let recreated = live("recreated");
    assert_eq!(archive.list().len(), 3);
    for (timeline, state) in [first, restarted, rolled_back, recreated] {
        assert_restores(&archive, &format!("--timeline {timeline}"), &state);
    }
}

#[test]
fn standalone_nodes_get_full_backups_each_in_its_own_timeline() {
    let archive = Archive::new().with("interval", "1s");
    let nodes = [Solo::start(&archive.settings(&[])), Solo::start(&archive.settings(&[]))];
    let timelines = nodes.each_ref().map(|node| {
        let mut connection = connect(node.port);
        let () = ask(&mut connection, &format!("SET port {}", node.port)).unwrap();
        let (index, _): (u64, String) = ask(&mut connection, "RAFT.DIGEST").unwrap();
        wait_for("a backup of the write", || number(&mut connection, "last_index") >= index);
        (info(&mut connection, "timeline"), node.port)
    });
    drop(nodes);
    for (timeline, port) in timelines {
        let mut restored = alone(&timeline, archive.dir.path());
        restored.restore(&archive.export(&format!("--timeline {timeline}")).0);
        restored.launch();
        assert_eq!(ask::<u16>(&mut restored.connect(), "GET port").unwrap(), port);
    }
}
