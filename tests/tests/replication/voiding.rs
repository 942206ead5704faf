//! Commands that kill every node that applies them: parking, `ctl void`, and what must agree with the decision.

use std::process::{Command, Output};
use std::thread::sleep;
use std::time::{Duration, Instant};

use redis::Connection;
use tempfile::TempDir;
use tests::ask::{ask, wait_for, words};
use tests::cli::json;
use tests::cluster::{Cluster, WAIT_TIMEOUT, binary};
use tests::engine::{self, Engine};
use tests::http;
use tests::process::memory;
use tests::solo::Solo;

const PARKED: &str = "this node is parked";
const PASSWORD: &str = "the-password";
/// The supervisor kills a node with more resident memory, as a cgroup would.
const MEMORY_CAP: u64 = 400 << 20;

/// Starts a cluster in which the planted faults strike the `victims`.
fn start(engines: &[Engine], victims: &[usize], settings: &[(&str, &str)]) -> Cluster {
    let mut cluster = Cluster::prepare(engines, settings).with_http();
    cluster.nodes.iter_mut().for_each(|node| node.set("listen.password", PASSWORD));
    for victim in victims {
        cluster.nodes[*victim].environment.push(("PLANT_FAULTS".to_owned(), "1".to_owned()));
    }
    cluster.form();
    cluster
}

/// Sends a command between two harmless ones, in one transaction, without waiting for the reply.
fn plant(connection: &mut Connection, command: redis::Cmd) {
    let mut entry = redis::pipe();
    entry.atomic().add_command(words("INCR before")).add_command(command).add_command(words("INCR after"));
    connection.send_packed_command(&entry.get_packed_pipeline()).unwrap();
}

/// Restarts the nodes that die, until `is_done`, which also receives the number of deaths.
fn supervise(cluster: &mut Cluster, what: &str, is_done: impl Fn(&Cluster, usize) -> bool) {
    let (deadline, mut deaths) = (Instant::now() + 4 * WAIT_TIMEOUT, 0);
    while !is_done(cluster, deaths) {
        assert!(Instant::now() < deadline, "waited for {what}, through {deaths} deaths");
        for node in cluster.running() {
            match memory(cluster.pid(node), "VmRSS") {
                Some(bytes) if bytes <= MEMORY_CAP => continue,
                Some(_) => cluster.kill(node),
                None => assert_ne!(cluster.wait_for_end(node), Some(0)),
            }
            deaths += 1;
            cluster.launch(node);
        }
        sleep(Duration::from_millis(10));
    }
}

fn alarm(cluster: &Cluster, node: usize) -> Option<String> {
    cluster.status(node)?.alarms.into_iter().find(|alarm| alarm.is_parked()).map(|alarm| alarm.detail)
}

/// Waits until the deaths have ended: each node is parked, or has no majority with which to reach the entry. Returns a
/// parked node, and the position that it names.
fn until_parked(cluster: &mut Cluster) -> (usize, String) {
    let is_parked = |cluster: &Cluster, node: usize| cluster.log(node).contains(PARKED);
    supervise(cluster, "the nodes to park", |cluster, _| {
        let rest: Vec<usize> =
            cluster.running().into_iter().filter(|node| !is_parked(cluster, *node)).collect();
        let is_idle = |node: &usize| {
            cluster
                .status(*node)
                .is_some_and(|own| own.term > 0 && own.leader.is_none() && own.busy.duration().is_none())
        };
        rest.len() <= cluster.nodes.len() / 2 && rest.iter().all(is_idle)
    });
    // A login needs the users, which may be on a Kiwi that is not connected yet.
    let is_connected = |node| cluster.status(node).is_some_and(|status| status.storage.ok);
    wait_for("the storages", || cluster.running().into_iter().all(is_connected));
    let node = cluster.running().into_iter().find(|node| is_parked(cluster, *node)).unwrap();
    let alarm = alarm(cluster, node).unwrap();
    (node, alarm.split_once(" command ").unwrap().1.split(' ').next().unwrap().to_owned())
}

fn run(line: &str) -> Output {
    Command::new(binary()).args(line.split(' ')).env("RAFT_PROXY_LISTEN_PASSWORD", PASSWORD).output().unwrap()
}

fn ctl(cluster: &Cluster, node: usize, line: &str) -> Output {
    run(&format!("ctl --json --addr 127.0.0.1:{} {line}", cluster.nodes[node].port))
}

fn assert_fails(output: Output, reason: &str) {
    assert!(!output.status.success() && format!("{output:?}").contains(reason), "{reason}: {output:?}");
}

/// Checks that every node has this value at the planted command's key, and has applied all of its transaction or nothing.
fn assert_content(cluster: &Cluster, value: Option<&str>) {
    cluster.leader();
    for node in cluster.running() {
        let read: (Option<u64>, Option<String>, Option<u64>) =
            ask(&mut cluster.connect(node), "MGET before hidden-key after").unwrap();
        assert_eq!(read, (value.and(Some(1)), value.map(str::to_owned), value.and(Some(1))));
    }
    cluster.assert_equal_digests();
}

fn restart_all(cluster: &mut Cluster) {
    cluster.kill_all();
    cluster.launch_all();
}

/// Three members, on all available engines.
fn mixed_engines() -> Vec<Engine> {
    engine::all().into_iter().cycle().take(3).collect()
}

fn a_planted_fault_is_voided(engines: &[Engine], fault: &str, settings: &[(&str, &str)]) {
    let mut cluster = start(engines, &Vec::from_iter(0..engines.len()), settings);
    let mut client = cluster.connect(cluster.leader());
    for (user, rights) in [("operator", "+@all"), ("app", "+@all -@admin")] {
        let () = ask(&mut client, &format!("ACL SETUSER {user} on >{PASSWORD} ~* {rights}")).unwrap();
    }
    cluster.settle();
    let () = ask(&mut client, &format!("AUTH app {PASSWORD}")).unwrap();
    plant(&mut client, words(&format!("SET hidden-key {fault}")));
    let (node, position) = until_parked(&mut cluster);

    let named = format!("in command {position} (SET by user app)");
    wait_for("the probe", || {
        http::get(cluster.http(node), "/readyz?verbose").body.contains("[!]parked critical")
    });
    assert_eq!(["/livez", "/readyz"].map(|path| http::get(cluster.http(node), path).status), [200, 503]);
    let shown = cluster
        .running()
        .into_iter()
        .map(|node| format!("{:?}", ctl(&cluster, node, "--user operator health")));
    for text in shown.chain([cluster.log(node)]) {
        assert!(text.contains(&named) && !text.contains("hidden-key") && !text.contains(fault), "{text}");
    }
    assert_fails(ctl(&cluster, node, &format!("--user app void {position}")), "NOPERM");
    assert_fails(ctl(&cluster, node, &format!("void {position}00")), "applies no command");
    assert_fails(ctl(&cluster, node, "void 999999"), "no reachable member is parked");

    let voided = json(ctl(&cluster, engines.len() - 1, &format!("--user operator void {position}")));
    let saved = ["INCR before", &format!("SET hidden-key {fault}"), "INCR after"]
        .map(|call| [words("SELECT 0").get_packed_command(), words(call).get_packed_command()].concat());
    assert_eq!(std::fs::read(voided["path"].as_str().unwrap()).unwrap(), saved.concat());
    assert_content(&cluster, None);
    assert_fails(ctl(&cluster, node, &format!("void {position}")), "is voided already");
    restart_all(&mut cluster);
    assert_content(&cluster, None);
}

#[test]
#[ignore = "make test-all: slow"]
fn a_panic_is_voided() {
    a_planted_fault_is_voided(&mixed_engines(), "fault:panic", &[]);
}

#[test]
#[ignore = "make test-all: slow"]
fn an_endless_loop_is_voided() {
    a_planted_fault_is_voided(&mixed_engines(), "fault:loop", &[("raft.apply_timeout", "1s")]);
}

#[test]
#[ignore = "make test-all: slow"]
fn after_a_timeout_a_parked_node_tries_again_on_request() {
    let mut cluster = start(&[Engine::Embedded], &[0], &[("raft.apply_timeout", "1s")]);
    assert_fails(ctl(&cluster, 0, "retry"), "not parked");
    plant(&mut cluster.connect(0), words("SET hidden-key fault:loop"));
    until_parked(&mut cluster);
    cluster.nodes[0].environment.clear();
    cluster.restart(0);
    wait_for("the node to park again", || alarm(&cluster, 0).is_some());
    json(ctl(&cluster, 0, "retry"));
    assert_content(&cluster, Some("fault:loop"));
}

#[test]
#[ignore = "make test-all: slow"]
fn a_stack_overflow_is_voided_on_an_only_member() {
    engine::on_each(|engine| a_planted_fault_is_voided(&[engine], "fault:overflow", &[]));
}

#[test]
#[ignore = "make test-all: slow"]
fn an_abort_in_a_chunked_write_is_voided_also_for_new_members_and_rebuilt_storages() {
    let mut cluster = start(&engine::all()[engine::all().len() - 1..], &[0], &[]);
    let mut client = cluster.connect(0);
    plant(&mut client, words(&format!("MSET large {} hidden-key fault:abort", "x".repeat(3 << 20))));
    let (_, position) = until_parked(&mut cluster);
    cluster.restart(0);
    wait_for("the node to park again", || alarm(&cluster, 0).is_some());
    json(ctl(&cluster, 0, &format!("void {position}")));
    assert_content(&cluster, None);

    if cluster.nodes[0].engine.is_kiwi() {
        // An empty Kiwi has nothing to lose.
        let () = ask(&mut cluster.connect(0), "SET other value").unwrap();
        cluster.settle();
        let () = ask(&mut cluster.kiwi(0).connect(), "FLUSHALL").unwrap();
        cluster.wait_for_log(0, "the storage has been rebuilt");
    }
    let new = cluster.add(Engine::Embedded);
    let seed = format!("127.0.0.1:{}", cluster.nodes[0].raft_port);
    cluster.nodes[new].set("cluster.join", &seed);
    cluster.launch(new);
    assert_content(&cluster, None);
}

/// Has node 0 apply a command that kills the others, and returns its index.
fn apply_on_the_survivor(cluster: &Cluster) -> u64 {
    let mut client = cluster.connect(0);
    if cluster.leader() != 0 {
        let () = ask(&mut client, "RAFT.TRANSFER_LEADER 1").unwrap();
    }
    plant(&mut client, words("SET hidden-key fault:abort"));
    let replies = [(); 5].map(|()| client.recv_response().unwrap());
    assert!(matches!(replies[4], redis::Value::Array(_)), "{replies:?}");
    ask(&mut client, "RAFT.TOKEN").unwrap()
}

#[test]
#[ignore = "make test-all: slow"]
fn a_command_that_a_member_has_applied_stands_and_the_others_are_rebuilt() {
    let mut cluster = start(&mixed_engines(), &[1, 2], &[]);
    let index = apply_on_the_survivor(&cluster);
    assert_fails(ctl(&cluster, 0, &format!("void {index} --force")), "node 1 has applied entry");
    supervise(&mut cluster, "the rebuilds", |cluster, _| {
        [1, 2]
            .iter()
            .all(|node| cluster.log(*node).contains("rebuilt from a member that has applied the entry"))
    });
    assert_content(&cluster, Some("fault:abort"));
    restart_all(&mut cluster);
    assert_content(&cluster, Some("fault:abort"));
}

#[test]
#[ignore = "make test-all: slow"]
fn an_absent_member_that_had_applied_it_and_the_archive_follow_the_decision() {
    let archive = TempDir::new().unwrap();
    let destination = archive.path().to_str().unwrap();
    let settings = [("backup.destination", destination), ("backup.log_interval", "100ms")];
    let mut cluster = start(&Vec::from_iter(mixed_engines().into_iter().rev()), &[1, 2], &settings);
    let archived = |cluster: &Cluster, node| {
        let info: redis::InfoDict = ask(&mut cluster.connect(node), "INFO backup").unwrap();
        info.get::<u64>("backup_archived_index").unwrap()
    };
    wait_for("a backup", || archived(&cluster, cluster.leader()) > 0);
    apply_on_the_survivor(&cluster);
    cluster.stop(0);
    let (node, position) = until_parked(&mut cluster);
    assert_fails(ctl(&cluster, node, &format!("void {position}")), "the nodes [1] are down");
    assert_eq!(json(ctl(&cluster, node, &format!("void {position} --force")))["absent"][0], 1);
    assert_content(&cluster, None);

    cluster.launch(0);
    cluster.wait_for_log(0, "the storage has been rebuilt");
    assert_content(&cluster, None);

    let (index, digest): (u64, String) = ask(&mut cluster.connect(0), "RAFT.DIGEST").unwrap();
    wait_for("the archive", || archived(&cluster, cluster.leader()) >= index);
    let file = cluster.dir().join("exported");
    let export = format!(
        "archive export {} --json --to-index {index} --backup-destination {destination}",
        file.display()
    );
    assert_eq!(json(run(&export))["digest"], digest);
    let listed = run(&format!("archive log --backup-destination {destination}")).stdout;
    let listed = String::from_utf8(listed).unwrap();
    let marked: Vec<_> = listed.lines().filter(|line| line.ends_with("(voided)")).collect();
    assert!(marked.len() == 3 && marked[1].starts_with(&position), "{listed}");
}

#[test]
#[ignore = "make test-all: slow"]
fn a_node_that_is_killed_repeatedly_on_a_harmless_entry_resumes_by_itself() {
    let mut cluster = start(&[Engine::Embedded; 3], &[], &[]);
    cluster.stop(2);
    let mut client = cluster.connect(cluster.leader());
    let () = ask(&mut client, "MSET before 1 after 1").unwrap();
    cluster.nodes[2].environment.push(("PLANT_FAULTS".to_owned(), "1".to_owned()));
    // An abort leaves the same traces as `kill -9` during the command.
    let () = ask(&mut client, "SET hidden-key fault:abort").unwrap();
    // A death is recorded only if its run begins with an entry that was in the log at the start. The server log cannot
    // tell: an abort may lose its last lines.
    let (crash_file, mut recorded) = (cluster.data_dir(2).join("applying"), 0);
    wait_for("three recorded deaths", || {
        cluster.launch(2);
        assert_eq!(cluster.wait_for_end(2), None);
        recorded += usize::from(std::fs::read(&crash_file).unwrap()[0] != 0);
        recorded == 3
    });
    cluster.nodes[2].environment.clear();
    cluster.launch(2);
    assert_content(&cluster, Some("fault:abort"));
    assert!(cluster.log(2).contains(PARKED) && !cluster.log(2).contains("rebuilt"));
}

#[test]
fn a_standalone_node_ends_an_endless_loop_and_restarts_without_it() {
    let mut node = Solo::prepare(&[("raft.apply_timeout", "1s")]).env("PLANT_FAULTS", "1");
    node.launch();
    node.wait();
    node.client().check(&[("SET kept 1", "+OK")]);
    let mut client = tests::ask::connect(node.port);
    plant(&mut client, words("SET hidden-key fault:loop"));
    assert!(!node.wait_for_exit().success() && node.log().contains("exceeded raft.apply_timeout"));
    node.launch();
    node.wait();
    node.client().check(&[("EXISTS kept", ":1"), ("EXISTS before hidden-key after", ":0")]);
}

#[test]
#[ignore = "make test-all: slow"]
fn a_command_that_a_replaced_site_voids_does_not_reach_the_new_one() {
    let mut cluster = Cluster::start_first_site(Engine::Embedded, 1, Duration::ZERO);
    cluster.nodes[0].environment.push(("PLANT_FAULTS".to_owned(), "1".to_owned()));
    cluster.restart(0);
    let mut cluster = cluster.with_second_site();
    cluster.settle();
    cluster.separate_sites();
    json(cluster.ctl(1, "site takeover b --yes --json"));
    (0..100).for_each(|_| cluster.run(1, "INCR n"));
    plant(&mut cluster.connect(0), words("SET hidden-key fault:abort"));
    supervise(&mut cluster, "the old site to park", |cluster, _| cluster.log(0).contains(PARKED));
    wait_for("the alarm", || alarm(&cluster, 0).is_some());
    let alarm = alarm(&cluster, 0).unwrap();
    let position = alarm.split_once(" command ").unwrap().1.split(' ').next().unwrap();
    json(cluster.ctl(0, &format!("void {position} --force --json")));

    cluster.mend_all();
    cluster.wait_for_status(0, "the fence", |status| status.alarms.iter().any(|it| it.name == "fenced"));
    // The old site repeats its decision four times a second.
    sleep(Duration::from_secs(2));
    cluster.client(1).check(&[("INCR n", ":101")]);
    assert!(!cluster.log(1).contains("a command is voided"));
}
