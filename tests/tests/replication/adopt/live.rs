//! `ctl adopt`: clients are served before and during an adoption.

use std::process::Command;
use std::thread::spawn;

use nix::sys::signal::Signal;
use tests::ask::{ask, text_of, wait_for};
use tests::cluster::{Cluster, binary};
use tests::engine::{self, Engine};
use tests::process;

use super::writers::Writers;
use super::{Content, numbered};

/// What the program prints, as an error if it fails.
fn run(args: &str) -> Result<String, String> {
    let output = Command::new(binary()).args(args.split(' ')).env("COLUMNS", "80").output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    if output.status.success() { Ok(text) } else { Err(text) }
}

pub(crate) fn ctl(port: u16, args: &str) -> Result<String, String> {
    run(&format!("ctl {args} --addr redis://127.0.0.1:{port}"))
}

#[track_caller]
pub(super) fn assert_has(text: String, part: &str) {
    assert!(text.contains(part), "{text}");
}

/// Runs commands on the first node's Kiwi, and disconnects.
pub(super) fn on_kiwi(cluster: &Cluster, commands: &[&str]) {
    let mut kiwi = cluster.kiwi(0).connect();
    commands.iter().for_each(|command| ask(&mut kiwi, command).unwrap());
}

/// Nodes that have not started. The first one's Kiwi has a counter.
pub(super) fn prepare(engines: &[Engine]) -> Cluster {
    let mut cluster = Cluster::prepare(engines, &[]);
    cluster.kiwi_mut(0).launch();
    on_kiwi(&cluster, &["SET counter 41"]);
    cluster
}

pub(super) fn error(cluster: &Cluster, node: usize, command: &str) -> String {
    text_of(&ask::<()>(&mut cluster.connect(node), command).expect_err(command))
}

/// Any reply but an error must be the counter's.
pub(super) fn wait_for_counter(cluster: &Cluster, node: usize, value: u64) {
    wait_for("the counter", || {
        ask::<Option<u64>>(&mut cluster.connect(node), "GET counter")
            .map(|found| assert_eq!(found, Some(value)))
            .is_ok()
    });
}

#[test]
fn a_kiwi_is_served_adopted_under_load_and_given_back() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = prepare(&[engine; 3]);
        cluster.launch_each();
        wait_for_counter(&cluster, 2, 41);
        let (ports, mut client) = (cluster.ports(), cluster.connect(1));
        assert_eq!(ask(&mut client, "INCR counter"), Ok(42));
        for command in ["DBSIZE", "XADD stream * a b", "EVAL return 0", "BLPOP list 1", "SWAPDB 0 1"] {
            let refused = error(&cluster, 1, command);
            assert!(
                refused.contains("LOADING") && refused.contains("until `raft-proxy ctl adopt`"),
                "{refused}"
            );
        }
        assert_has(error(&cluster, 1, "RAFT.SNAPSHOT BEGIN"), "LOADING");
        assert_has(ask(&mut client, "INFO persistence").unwrap(), "\nloading:0");
        assert_has(
            error(&cluster, 1, "RAFT.CLUSTER INIT ADOPT"),
            &format!("node 1 (127.0.0.1:{})", ports[0]),
        );
        let migrate =
            format!("migrate --check --from {} --to 127.0.0.1:{}", cluster.kiwi(0).address(), ports[0]);
        assert_has(run(&migrate).unwrap_err(), "ctl adopt");
        wait_for("a single condition", || {
            ctl(ports[2], "health").unwrap_err().matches("(warning)").count() == 1
        });
        let health = ctl(ports[2], "health").unwrap_err();
        assert!(
            health.matches("adopt").count() == 1 && health.lines().all(|line| line.chars().count() <= 80),
            "{health}"
        );
        assert_has(health, "not replicated yet");
        assert_has(ctl(ports[2], "adopt --dry-run").unwrap(), "node 1 has 1 keys");
        ask::<()>(&mut client, "ACL SETUSER ann on").unwrap();
        ask::<()>(&mut client, "CONFIG SET maxmemory-policy volatile-ttl").unwrap();

        let writers = Writers::start(&ports, "w");
        assert_has(ctl(ports[2], "adopt --json --max-pause 10s").unwrap(), "\"adopted\": true");
        let record = writers.finish();
        assert_eq!(record.errors, [""; 0]);
        record.check(&mut client);
        assert_eq!(ask(&mut client, "EXISTS retyped"), Ok(0));
        assert!(ask::<i64>(&mut client, "TTL w:1:0").unwrap() > 80_000);
        assert_eq!(ask(&mut client, "ACL USERS"), Ok(["ann", "default"].map(String::from)));
        assert_has(ctl(ports[1], "adopt").unwrap(), "No Kiwi has data left");
        cluster.assert_equal_when_settled();
        assert_eq!(cluster.kiwi(0).cost("flushall").unwrap_or(0), 0);

        ctl(ports[0], "detach").unwrap();
        assert_has(error(&cluster, 1, "INCR counter"), "READONLY");
        assert_has(ctl(ports[1], "health").unwrap_err(), "closed to writes");
        record.check(&mut cluster.kiwi(0).connect());
        ctl(ports[1], "read-only off").unwrap();
        assert_eq!(ask(&mut client, "INCR counter"), Ok(43));
        assert_has(ctl(ports[1], "health").unwrap_err(), "detached (warning)");
    });
}

#[test]
fn a_standalone_sidecar_serves_and_adopts_its_kiwi() {
    let mut cluster = prepare(&[Engine::StandIn]);
    cluster.nodes[0].set("cluster.enabled", "false");
    cluster.nodes[0].founder = false;
    cluster.launch(0);
    wait_for_counter(&cluster, 0, 41);
    assert_eq!(ask(&mut cluster.connect(0), "INCR counter"), Ok(42));
    ctl(cluster.nodes[0].port, "adopt --max-pause 10s").unwrap();
    cluster.crash_and_restart(0);
    assert_eq!(ask(&mut cluster.connect(0), "GETDEL counter"), Ok(42));
}

#[test]
#[ignore = "make test-all: slow"]
fn an_unreadable_kiwi_or_two_with_data_keep_clients_from_the_empty_cluster() {
    let mut cluster = prepare(&[Engine::StandIn; 2]);
    let locked = tests::kiwi::Kiwi::start_anywhere(Engine::StandIn, &["--requirepass", "sesame"]);
    let (mut direct, port) = (locked.connect(), cluster.nodes[0].port);
    ["AUTH sesame", "SET counter 7"].iter().for_each(|command| ask(&mut direct, command).unwrap());
    drop(direct);
    cluster.nodes[1].set("storage.address", &locked.address());
    cluster.launch_all();
    assert_has(error(&cluster, 0, "INCR counter"), "LOADING the storage of node 2 cannot be read");
    assert_has(ctl(port, "adopt").unwrap_err(), "set storage.password");
    cluster.stop(1);
    cluster.nodes[1].set("storage.password", "sesame");
    cluster.launch(1);
    wait_for("both claims", || error(&cluster, 0, "INCR counter").contains("nodes [1, 2] have data"));
    assert_has(ctl(port, "adopt").unwrap_err(), "--node");
    ctl(port, "adopt --node 2 --max-pause 10s").unwrap();
    wait_for_counter(&cluster, 0, 7);
    assert_eq!(ask(&mut cluster.kiwi(0).connect(), "GET counter"), Ok(41));
}

/// Restarts the first node, and runs an adoption until that node stops at `step`.
pub(super) fn adopt_until(
    cluster: &mut Cluster,
    step: &str,
) -> std::thread::JoinHandle<Result<String, String>> {
    cluster.stop(0);
    cluster.nodes[0].stop_at = Some(step.to_owned());
    cluster.launch(0);
    wait_for("relaying", || ask::<()>(&mut cluster.connect(0), "EXISTS counter").is_ok());
    cluster.leader();
    let port = cluster.nodes[0].port;
    let adopting = spawn(move || ctl(port, "adopt --json --max-pause 10s"));
    wait_for(step, || process::hangs(cluster.pid(0)));
    adopting
}

#[test]
#[ignore = "make test-all: slow"]
fn verification_finds_each_kind_of_direct_write() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = prepare(&[engine]);
        let vectors = "VADD vectors VALUES 1 1 e NOQUANT";
        on_kiwi(&cluster, &["HSET hash f 1", "RPUSH list 1", "ZADD zset 1 m", "SADD set 1", vectors]);
        cluster.launch_all();
        let vector = "VADD vectors VALUES 1 2 e NOQUANT";
        for command in [
            "INCR counter",
            "HSET hash f 2",
            "LSET list 0 2",
            "ZADD zset 2 m",
            vector,
            "DEL set",
            "SET new 1",
            "EXPIRE new 9000",
            "EXPIRE new 90000",
            "PERSIST new",
        ] {
            let adopting = adopt_until(&mut cluster, "adoption-copying");
            on_kiwi(&cluster, &[command]);
            cluster.signal(0, Signal::SIGCONT);
            let key = command.split(' ').nth(1).unwrap();
            assert_has(adopting.join().unwrap().unwrap_err(), &format!("'{key}' has changed on Kiwi"));
            wait_for_counter(&cluster, 0, 42);
        }
        assert_has(ctl(cluster.nodes[0].port, "adopt --max-pause 10s").unwrap(), "6 keys in");
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn an_abort_and_a_crash_at_each_step_lose_no_write() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = prepare(&[engine; 3]);
        cluster.launch_all();
        wait_for_counter(&cluster, 1, 41);
        let ports = cluster.ports();
        // An abort while writes are held, and the death of Kiwi during the copy.
        for step in ["adoption-copied", "adoption-copying"] {
            let writers = Writers::start(&ports[1..], step);
            let adopting = adopt_until(&mut cluster, step);
            if step == "adoption-copied" {
                ctl(ports[1], "adopt --abort").unwrap();
            } else {
                cluster.kiwi_mut(0).kill();
            }
            cluster.signal(0, Signal::SIGCONT);
            adopting.join().unwrap().unwrap_err();
            if !cluster.kiwi(0).runs() {
                cluster.kiwi_mut(0).launch();
            }
            writers.finish().check(&mut cluster.kiwi(0).connect());
        }
        let writers = Writers::start(&ports[1..], "w");
        let _cut_off = adopt_until(&mut cluster, "adoption-begun");
        // Each start resumes the adoption.
        for step in ["copying", "verified", "held", "copied", "ended", "handed-over"] {
            cluster.kill(0);
            let mut kiwi = cluster.kiwi(0).connect();
            assert_eq!(ask(&mut kiwi, "KEYS __raft_proxy__*"), Ok(Vec::<String>::new()));
            assert!(ask::<i64>(&mut kiwi, "TTL w:1:0").unwrap() > 80_000);
            drop(kiwi);
            cluster.nodes[0].stop_at = Some(format!("adoption-{step}"));
            cluster.launch(0);
            wait_for(step, || process::hangs(cluster.pid(0)));
        }
        cluster.kill(0);
        cluster.nodes[0].stop_at = None;
        cluster.launch(0);
        wait_for("the switch", || ask::<()>(&mut cluster.connect(1), "DBSIZE").is_ok());
        let record = writers.finish();
        cluster.assert_equal_when_settled();
        ctl(ports[0], "detach --read-only").unwrap();
        record.check(&mut cluster.kiwi(0).connect());
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn a_large_busy_key_is_named_and_adopted_with_a_longer_pause() {
    let (mut cluster, mut content) = (prepare(&[Engine::StandIn]), Content::default());
    content.lists.insert(b"queue".to_vec(), numbered("e", 20_000).collect());
    content.put(&mut cluster.kiwi(0).connect());
    cluster.launch_all();
    wait_for_counter(&cluster, 0, 41);
    let (port, mut client, mut length) = (cluster.nodes[0].port, cluster.connect(0), 20_000);
    let adopting = spawn(move || [ctl(port, "adopt --max-pause 100ms"), ctl(port, "adopt --max-pause 20s")]);
    while !adopting.is_finished() {
        length += 1;
        assert_eq!(ask(&mut client, "RPUSH queue e"), Ok(length));
    }
    let [hurried, patient] = adopting.join().unwrap();
    assert_has(hurried.unwrap_err(), "the slowest, 'queue'");
    patient.unwrap();
    assert_eq!(ask(&mut client, "LLEN queue"), Ok(length));
}
