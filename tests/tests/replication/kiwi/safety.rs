//! Kiwi's data is not lost, and a node reports its Kiwi's state accurately.

use std::collections::BTreeSet;

use nix::sys::signal::Signal;
use raft::status::Role;
use redis::cmd;
use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::engine::{self, ALL_ON_KIWI, Engine};

/// The instance that Kiwi keeps a key in: CRC-16/ARC modulo their number.
fn instance_of(key: &[u8], instances: u16) -> u16 {
    let shift = |crc: u16, _| if crc & 1 == 0 { crc >> 1 } else { (crc >> 1) ^ 0xa001 };
    key.iter().fold(0, |crc, byte| (0..8).fold(crc ^ u16::from(*byte), shift)) % instances
}

#[test]
fn a_kiwi_that_holds_the_empty_key_is_not_considered_empty() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = Cluster::prepare(&[engine], &[]);
        cluster.kiwi_mut(0).launch();
        let mut kiwi = cluster.kiwi(0).connect();
        let () = cmd("MSET").arg(&["", "v", "precious", "v", "other", "v"]).query(&mut kiwi).unwrap();
        assert_eq!(ask::<String>(&mut kiwi, "RANDOMKEY").unwrap(), "");
        cluster.launch_all();
        wait_for("a verdict", || cluster.backend(0, "state") != "down");
        assert_eq!(cluster.backend(0, "state"), "refused");
        assert_eq!(ask::<()>(&mut cluster.connect(0), "FLUSHALL").unwrap_err().code(), Some("LOADING"));
        cluster.stop(0);
        let keys: BTreeSet<String> = ask(&mut kiwi, "KEYS *").unwrap();
        assert_eq!(keys, ["", "other", "precious"].map(str::to_owned).into());
    });
}

#[test]
fn the_loss_of_any_instance_is_noticed_without_a_read() {
    engine::on_each_kiwi(|engine| {
        for instances in [8, 16] {
            let mut cluster = Cluster::prepare(&[engine], &ALL_ON_KIWI);
            cluster.kiwi_mut(0).settings = vec![("db-instance-num", instances.to_string())];
            cluster.launch_all();
            let pairs: Vec<_> = (0..200).map(|number| (format!("key:{number}"), "value")).collect();
            let () = cmd("MSET").arg(&pairs).query(&mut cluster.connect(0)).unwrap();
            cluster.settle();
            let mut kiwi = cluster.kiwi(0).connect();
            let markers: Vec<Vec<u8>> = ask(&mut kiwi, "KEYS __raft_proxy__:mark:*").unwrap();
            let marked: BTreeSet<u16> = markers.iter().map(|key| instance_of(key, instances)).collect();
            assert_eq!(marked.len(), usize::from(instances));

            let has_fixed_marker = |instance| {
                (0..16).any(|number| {
                    instance_of(format!("__raft_proxy__:mark:{number}").as_bytes(), instances) == instance
                })
            };
            let victim = (0..instances).find(|instance| !has_fixed_marker(*instance)).unwrap();
            let mut keys: Vec<Vec<u8>> = ask(&mut kiwi, "KEYS *").unwrap();
            keys.retain(|key| instance_of(key, instances) == victim);
            let () = cmd("DEL").arg(&keys).query(&mut kiwi).unwrap();
            wait_for("the keys are back", || {
                cmd("EXISTS").arg(&keys).query::<usize>(&mut kiwi).unwrap() == keys.len()
            });
        }
    });
}

const STANDALONE: [(&str, &str); 3] =
    [("cluster.enabled", "false"), ("storage.keep_values", "0"), ("storage.cache_size", "0")];

fn start_standalone(engine: Engine) -> Cluster {
    let mut cluster = Cluster::prepare(&[engine], &STANDALONE);
    cluster.launch_each();
    wait_for("Kiwi is connected", || cluster.backend(0, "state") == "up");
    cluster
}

#[test]
fn a_standalone_node_loses_nothing_when_its_kiwi_is_wiped() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = start_standalone(engine);
        let mut client = cluster.connect(0);
        for line in ["SET string value", "HSET hash field value", "RPUSH list value"] {
            let () = ask(&mut client, line).unwrap();
        }
        cluster.settle();
        cluster.kiwi_mut(0).kill();
        std::fs::remove_dir_all(cluster.kiwi(0).data_dir()).unwrap();
        let reads = ["GET string", "HGET hash field", "LINDEX list 0"];
        for line in reads {
            assert_eq!(ask::<String>(&mut client, line).unwrap(), "value");
        }
        cluster.kiwi_mut(0).launch();
        let mut kiwi = cluster.kiwi(0).connect();
        for line in reads {
            wait_for("Kiwi is refilled", || {
                ask::<String>(&mut kiwi, line).is_ok_and(|value| value == "value")
            });
        }
    });
}

/// Earlier versions evicted values on standalone nodes too. The index of a cluster member stands in for theirs.
#[test]
fn a_standalone_node_brings_evicted_values_back() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = Cluster::start_with(&[engine], &ALL_ON_KIWI);
        let mut writes = redis::pipe();
        for number in 0..1500 {
            writes.set(number, number);
        }
        writes.hset("hash", "field", "value").rpush("list", "value").setrange("long", 100_000, "value");
        writes.exec(&mut cluster.connect(0)).unwrap();
        cluster.settle();
        let digest =
            |cluster: &Cluster| ask::<(u64, String)>(&mut cluster.connect(0), "RAFT.DIGEST").unwrap().1;
        let expected = digest(&cluster);
        cluster.stop(0);
        let (data, old) = (cluster.data_dir(0), cluster.nodes[0].dir.join("old"));
        std::fs::rename(&data, &old).unwrap();
        std::fs::create_dir(&data).unwrap();
        std::fs::rename(old.join("index"), data.join("index")).unwrap();
        cluster.nodes[0].set("cluster.enabled", "false");
        cluster.launch(0);
        cluster.wait_for_log(0, "the index holds all values");
        cluster.kill(0);
        cluster.kiwi_mut(0).kill();
        cluster.launch(0);
        assert_eq!(digest(&cluster), expected);
    });
}

fn push_many(cluster: &Cluster, count: usize) {
    let elements: Vec<usize> = (0..count).collect();
    let () = cmd("RPUSH").arg("list").arg(elements).query(&mut cluster.connect(0)).unwrap();
}

#[test]
fn shutdown_flushes_pending_changes_or_warns_that_they_remain() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = Cluster::start(&[engine]);
        let on_kiwi = |cluster: &Cluster| ask::<usize>(&mut cluster.kiwi(0).connect(), "LLEN list").unwrap();
        cluster.settle();
        push_many(&cluster, 30_000);
        cluster.stop(0);
        assert_eq!(on_kiwi(&cluster), 30_000, "{}", cluster.log(0));
        assert!(!cluster.log(0).contains("Kiwi is not up to date"));

        cluster.kiwi_mut(0).kill();
        cluster.launch(0);
        cluster.leader();
        push_many(&cluster, 5);
        cluster.stop(0);
        let log = cluster.log(0);
        let warning = log.lines().find(|line| line.contains("Kiwi is not up to date"));
        assert!(warning.is_some_and(|line| line.contains("pending_changes=6")), "{log}");
        cluster.kiwi_mut(0).launch();
        cluster.launch(0);
        cluster.leader();
        cluster.settle();
        assert_eq!(on_kiwi(&cluster), 30_005);
    });
}

#[test]
fn the_backlog_counts_changes_that_are_only_in_memory() {
    let mut cluster = Cluster::start(&[Engine::StandIn]);
    push_many(&cluster, 1000);
    cluster.settle();
    cluster.kiwi_mut(0).kill();
    wait_for("Kiwi is reported as down", || cluster.backend(0, "state") == "down");
    (0..18).for_each(|key| ask::<()>(&mut cluster.connect(0), &format!("SET {key} v")).unwrap());
    push_many(&cluster, 5);
    // 18 strings, the list, and its new elements.
    assert_eq!(cluster.backend(0, "pending_changes"), "24");
}

#[test]
#[ignore = "make test-all: slow"]
fn a_leader_whose_kiwi_hangs_raises_an_alarm_and_transfers_leadership() {
    engine::on_each_kiwi(|engine| {
        // With this timeout, only the check for an unresponsive Kiwi can detect the hang.
        let settings = [&ALL_ON_KIWI[..], &[("storage.timeout", "10m")]].concat();
        let cluster = Cluster::start_with(&[engine; 3], &settings);
        let leader = cluster.leader();
        cluster.run(leader, "RPUSH list a b");
        cluster.settle();
        cluster.kiwi(leader).signal(Signal::SIGSTOP);
        let began = std::time::Instant::now();
        let mut popping = cluster.client(leader);
        popping.say("LPOP list");
        let leads = |index: &usize| cluster.status(*index).is_some_and(|status| status.role == Role::Leader);
        let successor = || (0..3).filter(|index| *index != leader).find(leads);
        wait_for("writes resume", || {
            successor().is_some_and(|next| ask::<()>(&mut cluster.connect(next), "SET k v").is_ok())
        });
        println!("writes resumed after {:?}", began.elapsed());
        wait_for("Kiwi is reported as down", || cluster.backend(leader, "state") == "down");
        assert!(cluster.backend(leader, "detail").contains("has answered no request"));
        let is_alarmed = || {
            let alarms = cluster.status(leader).map(|status| status.alarms).unwrap_or_default();
            alarms.iter().any(|alarm| alarm.name == "storage-down")
        };
        wait_for("the alarm", is_alarmed);
        cluster.kiwi(leader).signal(Signal::SIGCONT);
        wait_for("the alarm to clear", || !is_alarmed());
        cluster.settle();
        assert_eq!(ask::<Vec<String>>(&mut cluster.connect(leader), "LRANGE list 0 -1").unwrap(), ["b"]);
        cluster.assert_equal_digests();
    });
}

/// A node that would pause flushing for longer than any test waits.
fn start_with_long_settle_time(engine: Engine) -> Cluster {
    let mut cluster = Cluster::prepare(&[engine], &ALL_ON_KIWI);
    cluster.nodes[0].set("storage.settle_time", "1h");
    cluster.launch_all();
    cluster.run(0, "SET k before");
    cluster.settle();
    cluster
}

/// The worker checks the markers once a second, and records in between that it is idle.
fn wait_until_idle(cluster: &Cluster) {
    cluster.wait_for_newest_version();
    cluster.settle();
    let checks = cluster.kiwi(0).cost("mget").unwrap();
    wait_for("the worker is idle", || cluster.kiwi(0).cost("mget").unwrap() >= checks + 2);
}

fn assert_flushing_resumes(cluster: &Cluster) {
    cluster.leader();
    cluster.run(0, "SET k after");
    cluster.settle();
    assert_eq!(ask::<String>(&mut cluster.kiwi(0).connect(), "GET k").unwrap(), "after");
}

#[test]
#[ignore = "make test-all: slow"]
fn flushing_pauses_after_a_crash_only_if_requests_were_in_flight() {
    let mut cluster = start_with_long_settle_time(Engine::StandIn);
    wait_until_idle(&cluster);
    cluster.crash_and_restart(0);
    assert_flushing_resumes(&cluster);

    cluster.stop(0);
    cluster.kiwi(0).signal(Signal::SIGSTOP);
    cluster.launch_with_failpoint(0, "flush-sent");
    cluster.leader();
    cluster.run(0, "SET k during");
    cluster.kiwi(0).signal(Signal::SIGCONT);
    wait_for("a flush is under way", || tests::process::hangs(cluster.pid(0)));
    cluster.crash_and_restart(0);
    wait_for("the pause is reported", || cluster.backend(0, "state") == "settling");
}

#[test]
#[ignore = "make test-all: slow"]
fn a_failed_check_of_an_idle_kiwi_does_not_pause_flushing() {
    let mut cluster = Cluster::prepare(&[Engine::StandIn], &ALL_ON_KIWI);
    cluster.kiwi_mut(0).options = ["--unavailable-for", "3"].map(str::to_owned).to_vec();
    cluster.nodes[0].set("storage.settle_time", "1h");
    cluster.launch_all();
    wait_until_idle(&cluster);
    cluster.kiwi(0).signal(Signal::SIGUSR2);
    cluster.wait_for_log(0, "Storage unavailable");
    assert_flushing_resumes(&cluster);
}

#[test]
fn a_kiwi_that_hangs_while_it_is_emptied_is_reported_before_the_request_times_out() {
    engine::on_each_kiwi(|engine| {
        let cluster = Cluster::start(&[engine]);
        let mut client = cluster.connect(0);
        let () = ask(&mut client, "SET key value").unwrap();
        cluster.settle();
        cluster.kiwi(0).signal(Signal::SIGSTOP);
        let () = ask(&mut client, "FLUSHALL").unwrap();
        wait_for("the hang to be reported", || cluster.backend(0, "state") == "down");
        cluster.kiwi(0).signal(Signal::SIGCONT);
        wait_for("the recovery", || cluster.backend(0, "state") != "down");
    });
}
