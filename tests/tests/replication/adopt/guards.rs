//! The only copy of the data is neither hidden by an empty cluster, nor removed, nor changed unnoticed.

use nix::sys::signal::Signal;
use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::engine::{self, Engine};
use tests::kiwi::Kiwi;

use super::live::{adopt_until, assert_has, ctl, error, on_kiwi, prepare, wait_for_counter};

/// Fails if the node ever runs the command.
fn wait_for_loading(cluster: &Cluster, node: usize, reason: &str) {
    wait_for(reason, || {
        let refused = error(cluster, node, "INCR counter");
        refused.contains("LOADING") && refused.contains(reason)
    });
}

#[test]
fn a_cluster_that_has_lost_its_volumes_does_not_serve_beside_its_old_kiwi() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = Cluster::start(&[engine]);
        cluster.run(0, "SET counter 41");
        cluster.settle();
        cluster.stop(0);
        let (data, aside) = (cluster.data_dir(0), cluster.dir().join("aside"));
        std::fs::rename(&data, &aside).unwrap();
        cluster.nodes[0].set("raft.request_timeout", "1s");
        cluster.launch(0);
        wait_for_loading(&cluster, 0, "hold the data of other nodes");
        cluster.stop(0);
        std::fs::remove_dir_all(&data).unwrap();
        std::fs::rename(&aside, &data).unwrap();
        cluster.launch(0);
        wait_for_counter(&cluster, 0, 41);
    });
}

#[test]
fn embedded_nodes_wait_for_a_late_kiwi_and_its_node_cannot_be_removed() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = prepare(&[engine, Engine::Embedded, Engine::Embedded]);
        cluster.kiwi_mut(0).kill();
        cluster.nodes[1].set("raft.request_timeout", "1s");
        (0..3).for_each(|node| cluster.launch(node));
        wait_for_loading(&cluster, 1, "the storage of node 1 cannot be read");
        cluster.kiwi_mut(0).launch();
        (0..3).for_each(|node| wait_for_counter(&cluster, node, 41));

        let only_copy = "only the storage of node 1 has the data";
        wait_for(only_copy, || error(&cluster, 2, "RAFT.NODE REMOVE 1").contains(only_copy));
        wait_for(only_copy, || error(&cluster, 0, "RAFT.CLUSTER LEAVE").contains(only_copy));
        assert_eq!(cluster.members(2).unwrap().len(), 3);
        cluster.kill(0);
        wait_for("the forced removal", || {
            let _ = ask::<()>(&mut cluster.connect(2), "RAFT.NODE REMOVE 1 FORCE");
            cluster.members(2).is_some_and(|members| members.len() == 2)
        });
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn a_direct_client_prevents_the_switch_and_raises_an_alarm_after_it() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = prepare(&[engine]);
        cluster.nodes[0].environment.push(("SHORTEN_TIMERS".to_owned(), "5".to_owned()));
        cluster.launch_all();
        wait_for_counter(&cluster, 0, 41);
        let port = cluster.nodes[0].port;
        let connect = |kiwi: &Kiwi| {
            let client = kiwi.raw();
            (client.stream.local_addr().unwrap().to_string(), client)
        };

        let (address, idle) = connect(cluster.kiwi(0));
        assert_has(ctl(port, "adopt --dry-run --json").unwrap_err(), &address);
        assert_has(ctl(port, "adopt --json").unwrap_err(), &address);
        drop(idle);

        let adopting = adopt_until(&mut cluster, "adoption-held");
        let (address, idle) = connect(cluster.kiwi(0));
        cluster.signal(0, Signal::SIGCONT);
        assert_has(adopting.join().unwrap().unwrap_err(), &address);
        drop(idle);

        // These clients have left again before the switch.
        let adopting = adopt_until(&mut cluster, "adoption-verified");
        on_kiwi(&cluster, &["INCR counter"]);
        cluster.signal(0, Signal::SIGCONT);
        assert_has(adopting.join().unwrap().unwrap_err(), "'counter' has changed on Kiwi");
        let adopting = adopt_until(&mut cluster, "adoption-verified");
        on_kiwi(&cluster, &["GET counter"]);
        cluster.signal(0, Signal::SIGCONT);
        adopting.join().unwrap().unwrap();
        assert_eq!(ask(&mut cluster.connect(0), "INCR counter"), Ok(43));

        let (address, idle) = connect(cluster.kiwi(0));
        cluster.wait_for_status(0, "the alarm", |status| {
            let detail = format!("[{address}]");
            status.alarms.iter().any(|alarm| alarm.name == "direct-client" && alarm.detail.ends_with(&detail))
        });
        assert_has(ctl(port, "health").unwrap_err(), "direct-client");
        drop(idle);
        wait_for("the end of the alarm", || ctl(port, "health").is_ok());
    });
}

#[test]
fn verification_finds_a_key_that_has_grown_or_changed_its_type() {
    let mut cluster = prepare(&[Engine::StandIn]);
    // The first page of a collection has 64 elements.
    let page: String = (0..64).map(|number| format!(" {number}")).collect();
    let (list, set) = (format!("RPUSH list{page}"), format!("SADD set{page}"));
    on_kiwi(&cluster, &[&list, &set, "HSET hash f v", "SETRANGE long 5000 x"]);
    cluster.launch_all();
    wait_for_counter(&cluster, 0, 41);
    for (key, change) in [
        ("list", &["RPUSH list more"][..]),
        ("set", &["SADD set more"]),
        ("long", &["APPEND long more"]),
        ("hash", &["DEL hash", "SET hash v"]),
    ] {
        let adopting = adopt_until(&mut cluster, "adoption-copying");
        on_kiwi(&cluster, change);
        cluster.signal(0, Signal::SIGCONT);
        assert_has(adopting.join().unwrap().unwrap_err(), &format!("'{key}' has changed on Kiwi"));
    }
}

#[test]
fn the_dry_run_and_the_adoption_name_the_same_keys() {
    let mut cluster = prepare(&[Engine::StandIn]);
    on_kiwi(&cluster, &["SET __raft_proxy__:mine v", "SET damaged v"]);
    cluster.kiwi_mut(0).kill();
    cluster.kiwi_mut(0).options = vec!["--unreadable-key".to_owned(), "damaged".to_owned()];
    cluster.launch_all();
    wait_for_counter(&cluster, 0, 41);
    let port = cluster.nodes[0].port;
    let obstacles = ctl(port, "adopt --dry-run --json").unwrap_err();
    assert_has(obstacles.clone(), "'__raft_proxy__:mine'");
    assert_has(ctl(port, "adopt --json").unwrap_err(), "'__raft_proxy__:mine'");
    on_kiwi(&cluster, &["DEL __raft_proxy__:mine"]);
    assert_has(obstacles, "'damaged'");
    assert_has(ctl(port, "adopt --json").unwrap_err(), "'damaged'");
}
