//! First-use scenarios: nodes started one by one, wrong addresses, failing commands, and a demo started twice.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use redis::RedisResult;
use serde_json::Value;
use tests::ask::{ask, text_of, wait_for, words};
use tests::cli::{assert_exits, run, stderr, succeeded};
use tests::cluster::{Cluster, SECRET, binary};
use tests::engine::Engine::{Embedded, StandIn};
use tests::ports;
use tests::process::Parent;

fn error_of<T: std::fmt::Debug>(result: RedisResult<T>) -> String {
    text_of(&result.unwrap_err())
}

/// The value of an INFO field.
fn info(cluster: &Cluster, index: usize, name: &str) -> String {
    ask::<redis::InfoDict>(&mut cluster.connect(index), "INFO").unwrap().get(name).expect(name)
}

#[test]
fn a_node_started_without_its_peers_responds_and_fails_fast() {
    let mut cluster = Cluster::prepare(&[Embedded; 3], &[]);
    cluster.launch(0);
    let mut connection = cluster.connect(0);
    assert_eq!(ask::<String>(&mut connection, "PING").unwrap(), "PONG");
    assert_eq!(info(&cluster, 0, "raft_state"), "loading");
    assert_eq!(info(&cluster, 0, "loading"), "1");
    // The first command may wait out the node's startup grace period.
    assert_eq!(error_of(ask::<()>(&mut connection, "SET k v")), "CLUSTERDOWN No raft leader");
    for line in ["SET k v", "GET k", "RAFT.READ EVENTUAL GET k", "RAFT.NODE REMOVE 3", "RAFT.TRANSFER_LEADER"]
    {
        let began = Instant::now();
        assert_eq!(error_of(ask::<()>(&mut connection, line)), "CLUSTERDOWN No raft leader", "{line}");
        assert!(began.elapsed() < Duration::from_millis(500), "{line}: {:?}", began.elapsed());
    }
    let slots: Vec<String> = ask(&mut connection, "CLUSTER SLOTS").unwrap();
    assert!(slots.is_empty(), "{slots:?}");
    let began = Instant::now();
    let address = cluster.address(0);
    let status = run(&["status", "--addr", &address]);
    assert_exits(&status, 2, "there is no leader: node 1 is starting");
    let table = String::from_utf8_lossy(&status.stdout).into_owned();
    assert!(table.contains("starting") && table.contains("unreachable"), "{table}");
    assert!(began.elapsed() < Duration::from_secs(3));
    // A starting node shuts down as promptly as a serving one.
    let began = Instant::now();
    cluster.stop(0);
    assert!(began.elapsed() < Duration::from_secs(3), "{:?}", began.elapsed());
    cluster.launch_all();
    cluster.run(0, "SET k v");
    assert_eq!(info(&cluster, 0, "raft_state"), "up");
    assert!(run(&["status", "--addr", &address]).status.success());
}

#[test]
#[ignore = "make test-all: slow"]
fn a_node_removed_while_down_reports_it_and_openraft_logs_are_suppressed() {
    let mut cluster = Cluster::start(&[Embedded; 3]);
    let leader = cluster.leader();
    let gone = (leader + 1) % 3;
    cluster.kill(gone);
    let lines = |log: &str| log.lines().filter(|line| line.contains(" openraft")).count();
    wait_for("openraft to complain", || lines(&cluster.log(leader)) > 0);
    // Twenty rounds of heartbeats, with several lines each.
    let mut connection = cluster.connect(leader);
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(3) {
        let () = ask(&mut connection, "SET k v").unwrap();
    }
    let log = cluster.log(leader);
    assert!(lines(&log) <= 24, "{} lines:\n{log}", lines(&log));
    let () = words(&format!("RAFT.NODE REMOVE {}", gone + 1)).query(&mut connection).unwrap();
    cluster.launch(gone);
    wait_for("the removed node to know", || info(&cluster, gone, "raft_state") == "removed");
    assert_eq!(info(&cluster, gone, "raft_role"), "removed");
    for line in ["SET k v", "GET k", "RAFT.NODE ADD 0 127.0.0.1:1"] {
        let began = Instant::now();
        let error = error_of(ask::<()>(&mut cluster.connect(gone), line));
        assert!(error.starts_with("NOCLUSTER"), "{line}: {error}");
        assert!(began.elapsed() < Duration::from_millis(500), "{line}: {:?}", began.elapsed());
    }
}

#[test]
fn nodes_added_by_init_and_join_redirect_without_a_restart() {
    let mut cluster = Cluster::prepare(&[], &[("cluster.routing", "redirect")]);
    for index in 0..2 {
        cluster.add(Embedded);
        cluster.launch(index);
    }
    cluster.run(0, "RAFT.CLUSTER INIT");
    let seed = format!("RAFT.CLUSTER JOIN 127.0.0.1:{}", cluster.nodes[0].raft_port);
    cluster.run(1, &seed);
    let mut follower = cluster.connect(1);
    let moved = format!("MOVED 12706 127.0.0.1:{}", cluster.nodes[0].port);
    wait_for("the one that joined to redirect", || {
        ask::<()>(&mut follower, "SET k1 v").is_err_and(|error| text_of(&error) == moved)
    });
    // CLUSTER SLOTS lists the leader immediately.
    let slots: String =
        ask::<redis::Value>(&mut follower, "CLUSTER SLOTS").map(|v| format!("{v:?}")).unwrap();
    assert!(slots.contains(&cluster.nodes[0].port.to_string()), "{slots}");
}

#[test]
fn a_node_authenticates_to_kiwi_with_a_user_name() {
    let mut cluster = Cluster::prepare(&[StandIn], &[]);
    cluster.kiwi_mut(0).settings.push(("requirepass", "secret".to_owned()));
    cluster.nodes[0].set("storage.username", "default");
    cluster.nodes[0].set("storage.password", "secret");
    cluster.launch_all();
    let mut connection = cluster.connect(0);
    let () = ask(&mut connection, "SET k v").unwrap();
    cluster.settle();
    assert_eq!(ask::<String>(&mut connection, "GET k").unwrap(), "v");
}

#[test]
fn serve_without_a_configuration_prints_a_hint_and_creates_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let mut command = Command::new(binary());
    let output = command.arg("serve").current_dir(dir.path()).stdin(Stdio::null()).output().unwrap();
    assert_eq!(output.status.code(), Some(64), "{}", stderr(&output));
    for wanted in ["--config FILE", "--node-data-dir", "raft-proxy demo"] {
        assert!(stderr(&output).contains(wanted), "{}", stderr(&output));
    }
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
}

#[test]
fn a_misspelt_variable_is_refused_as_a_misspelt_key_is() {
    let mut command = Command::new(binary());
    command.arg("check").env("RAFT_PROXY_LISTEN_PASSWROD", "hunter2");
    let output = command.env("RAFT_PROXY_SERVICE_HOST", "10.0.0.1").output().unwrap();
    assert_exits(&output, 64, "did you mean \"RAFT_PROXY_LISTEN_PASSWORD\"?");
    assert!(!stderr(&output).contains("hunter2"));
}

#[test]
fn timeouts_are_reported_clearly_and_errors_honour_the_json_flag() {
    // A server that accepts connections and never replies.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap().to_string();
    for command in [&["members"][..], &["status"], &["transfer"]] {
        let args = [&["ctl", "--addr", &address, "--timeout", "1"], command].concat();
        let began = Instant::now();
        let output = run(&args);
        assert_eq!(output.status.code(), Some(1));
        let wanted = format!("timed out after 1s: {address} does not answer");
        assert!(stderr(&output).contains(&wanted), "{}", stderr(&output));
        assert!(began.elapsed() < Duration::from_secs(3));
        assert!(!stderr(&output).contains("temporarily"), "{}", stderr(&output));
    }
    let nobody = format!("127.0.0.1:{}", ports::free());
    for (args, code) in [
        (vec!["status", "--json", "--addr", &*nobody], 1),
        (vec!["ctl", "members", "--json", "--addr", &*nobody], 1),
        (vec!["ctl", "nonsense", "--json"], 64),
        (vec!["snapshot", "inspect", "/nowhere/at/all", "--json"], 1),
    ] {
        let output = run(&args);
        assert_eq!(output.status.code(), Some(code), "{args:?}");
        let error: Value = serde_json::from_slice(&output.stderr).expect("JSON");
        assert!(error["error"].as_str().is_some_and(|text| !text.is_empty()), "{error}");
        assert_eq!(error["exit_code"], code, "{error}");
    }
}

#[test]
fn a_backup_to_standard_output_contains_exactly_the_snapshot() {
    let cluster = Cluster::start(&[Embedded]);
    let mut connection = cluster.connect(0);
    for number in 0..100 {
        let () = redis::cmd("SET").arg(number).arg("x".repeat(10_000)).query(&mut connection).unwrap();
    }
    ask::<String>(&mut connection, "RAFT.SESSION OPEN").unwrap();
    let address = cluster.address(0);
    let output = run(&["backup", "--from", &address, "-"]);
    assert!(output.status.success(), "{}", stderr(&output));
    assert!(stderr(&output).contains("keys"), "{}", stderr(&output));
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("backup");
    std::fs::write(&file, &output.stdout).unwrap();
    let inspected = run(&["snapshot", "inspect", file.to_str().unwrap(), "--json"]);
    let inspected: Value = serde_json::from_slice(&inspected.stdout).unwrap();
    assert_eq!([&inspected["keys"], &inspected["internal_keys"], &inspected["deadlines"]], [100, 1, 0]);
    assert_eq!(inspected["keys_by_database"], serde_json::json!({ "0": 100 }));
    // No file named `-` was created.
    assert!(!Path::new("-").exists());
    // A closed pipe makes the backup fail.
    let mut cut = Command::new(binary());
    cut.args(["backup", "--from", &address, "-"]).stdin(Stdio::null()).stdout(Stdio::piped());
    let mut cut = cut.stderr(Stdio::null()).spawn().unwrap();
    drop(cut.stdout.take());
    assert_eq!(cut.wait().unwrap().code(), Some(1));
}

#[test]
fn corrupt_storage_is_moved_aside_and_rebuilt_at_start() {
    let mut cluster = Cluster::start(&[Embedded]);
    cluster.run(0, "SET k v");
    cluster.stop(0);
    let data = cluster.data_dir(0).join("data");
    let generation = data.join("1");
    for entry in std::fs::read_dir(&generation).unwrap() {
        let path = entry.unwrap().path();
        if path.file_name().unwrap().to_string_lossy().starts_with("MANIFEST") {
            let mut file = std::fs::OpenOptions::new().write(true).open(path).unwrap();
            file.write_all(&[0xff; 64]).unwrap();
        }
    }
    cluster.launch_all();
    assert_eq!(cluster.get(0, "k").unwrap(), "v");
    let entries = std::fs::read_dir(data.parent().unwrap()).unwrap();
    let names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    assert!(names.iter().any(|name| name.starts_with("corrupt-") && name.ends_with("-data")), "{names:?}");
}

/// Starts a demo, waits for its startup banner, and returns the banner's lines.
fn start_demo(args: &[&str]) -> (Parent, Vec<String>) {
    let mut command = Command::new(binary());
    command.arg("demo").args(args).stdout(Stdio::piped()).stdin(Stdio::null());
    let mut child = command.spawn().unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines().map_while(Result::ok);
    // Later output is not read.
    let said = lines.take_while(|line| !line.contains("Ctrl-C")).collect();
    (Parent(child), said)
}

fn demo_port() -> String {
    let is_free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    (0..).map(|_| ports::free()).find(|port| is_free(port + 10_000)).unwrap().to_string()
}

#[test]
fn a_conflicting_demo_is_rejected_and_leaves_the_directory_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().to_str().unwrap();
    let (first, port) = (demo_port(), demo_port());
    let (demo, text) = start_demo(&["--nodes", "1", "--port", &first, "--dir", path]);
    assert!(text.iter().any(|line| line.starts_with("A cluster of 1 runs in")), "{text:?}");
    let config = || std::fs::read_to_string(dir.path().join("node1/cluster.conf")).unwrap();
    let before = config();
    let fails = |args: &[&str], reason: &str| {
        let output = run(&[&["demo", "--dir", path, "--port", &port], args].concat());
        assert_exits(&output, 64, reason);
        assert_eq!(config(), before, "{args:?}");
    };
    fails(&["--nodes", "1"], "another demo runs in");
    demo.interrupt();
    fails(&["--nodes", "5"], "holds a cluster of 1, which --nodes 5 does not change");
    fails(&["--backend", "memory"], "whose storage is embedded, not memory");
    // A node that was started by hand.
    let raft = before.lines().find_map(|line| line.strip_prefix("raft = \"")).unwrap().trim_end_matches('"');
    let by_hand = TcpListener::bind(raft).unwrap();
    fails(&[], "node 1 of");
    drop(by_hand);
    // The demo resumes the existing cluster.
    let (demo, text) = start_demo(&["--port", &port, "--dir", path]);
    assert!(text.iter().any(|line| line.starts_with("A cluster of 1 runs in")), "{text:?}");
    demo.interrupt();
    assert_ne!(config(), before);
    assert!(!config().contains(SECRET));
}

#[test]
fn check_warns_of_options_without_effect_and_short_help_is_short() {
    let dir = tempfile::tempdir().unwrap();
    let run = |args: &str| {
        succeeded(Command::new(binary()).args(args.split_whitespace()).current_dir(&dir).output().unwrap())
    };
    for (options, says) in [
        ("", "no configuration file"),
        ("--node-data-dir data --backup-destination /missing/backups", "is not a directory"),
    ] {
        let said = run(&format!("check {options}"));
        assert!(said.contains(says) && !said.contains("is good"), "{said}");
        assert!(said.contains(concat!(env!("CARGO_PKG_VERSION"), "; the storage is embedded")), "{said}");
    }
    assert!(run("--help").contains("Kiwi") && run("restore --help").contains("--storage-kind"));
    for command in
        ["", "serve", "check", "restore", "recover", "reset-access", "archive export", "ctl", "migrate"]
    {
        assert!(run(&format!("{command} -h")).lines().count() <= 50, "{command}");
    }
}
