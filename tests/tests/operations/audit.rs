//! The audit log: its records, redaction, and its behaviour with a full disk or a missing file.

use std::fs::{self, Permissions};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use serde_json::Value;
use tests::ask::{ask, text_of, wait_for, words};
use tests::cluster::{Cluster, SECRET, binary};
use tests::engine::Engine::Embedded;
use tests::http;

const PASSWORD: &str = "hunter2-of-the-audit";

/// Prepares nodes with an audit log and a password.
fn prepare(nodes: usize, settings: &[(&str, &str)]) -> Cluster {
    let mut cluster = Cluster::prepare(&vec![Embedded; nodes], settings).with_http();
    for index in 0..nodes {
        let path = file(&cluster, index);
        cluster.nodes[index].set("audit.file", path.to_str().unwrap());
        cluster.nodes[index].set("listen.password", PASSWORD);
    }
    cluster
}

fn file(cluster: &Cluster, index: usize) -> PathBuf {
    cluster.nodes[index].dir.join("audit.log")
}

/// Parses every line of a file as JSON.
fn lines(path: &Path) -> Vec<Value> {
    let text = fs::read_to_string(path).unwrap_or_default();
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error} in {line}")))
        .collect()
}

/// The outcomes of the `event` records whose text starts with `what`.
fn outcomes(path: &Path, event: &str, what: &str) -> Vec<String> {
    let is_meant = |line: &&Value| {
        line["event"] == event && line["what"].as_str().is_some_and(|text| text.starts_with(what))
    };
    lines(path).iter().filter(is_meant).map(|line| line["outcome"].as_str().unwrap().to_owned()).collect()
}

/// Sends commands and QUIT on a new connection, and returns all replies.
fn say(port: u16, lines: &[&str]) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    stream.write_all(format!("{}\r\nQUIT\r\n", lines.join("\r\n")).as_bytes()).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

#[test]
fn a_denied_command_is_recorded_without_its_values() {
    let mut cluster = Cluster::prepare(&[Embedded], &[]);
    let audit = file(&cluster, 0);
    cluster.nodes[0].set("audit.file", audit.to_str().unwrap());
    cluster.launch_all();
    let cases = [
        ("MSET a private b private", "MSET a (redacted) b (redacted)"),
        ("PUBLISH news private", "PUBLISH news (redacted)"),
        ("EVAL private 1 k private", "EVAL (redacted) (redacted) k (redacted)"),
        ("SCRIPT LOAD private", "SCRIPT LOAD (redacted)"),
        ("RAFT.READ eventual SISMEMBER k private", "RAFT.READ (redacted) (redacted)"),
        ("CONFIG SET timeout 5", "CONFIG SET timeout 5"),
    ];
    // Repeated denials of one user are only counted.
    for (user, (command, recorded)) in cases.into_iter().enumerate() {
        let (add, login) = (format!("ACL SETUSER u{user} on >pw"), format!("AUTH u{user} pw"));
        let replies = say(cluster.nodes[0].port, &[&add, &login, command]);
        assert!(replies.contains("-NOPERM"), "{replies}");
        wait_for(recorded, || fs::read_to_string(&audit).unwrap().contains(recorded));
    }
    assert!(!fs::read_to_string(&audit).unwrap().contains("private"));
}

#[test]
#[ignore = "make test-all: slow"]
fn logins_changes_backups_and_rejected_peers_are_recorded_without_secrets() {
    let mut cluster = prepare(2, &[("audit.fsync", "true")]).with_short_timers(3);
    cluster.launch_all();
    let (audit, port) = (file(&cluster, 0), cluster.nodes[0].port);
    let mut connection = cluster.connect(0);
    let () = ask(&mut connection, "CONFIG SET maxclients 500").unwrap();
    // With `audit.fsync`, the records are on disk before the reply.
    assert_eq!(outcomes(&audit, "change", "CONFIG SET maxclients 500"), ["begun", "done"]);
    let refused = ask::<()>(&mut connection, "CONFIG SET maxclients none").unwrap_err();
    // Membership records may be interleaved at any time.
    let last = lines(&audit).into_iter().rfind(|line| line["event"] == "change").unwrap();
    assert_eq!((&last["outcome"], &last["reason"]), (&"failed".into(), &text_of(&refused).into()));
    assert_eq!((&last["user"], &last["node"]), (&"default".into(), &1.into()));
    assert!(last["term"].as_u64() > Some(0) && last["index"].as_u64() > Some(0), "{last}");
    assert!(last["address"].as_str().unwrap().starts_with("127.0.0.1:"), "{last}");
    let () = ask(&mut connection, &format!("CONFIG SET requirepass {PASSWORD}-2")).unwrap();
    let () = ask(&mut connection, &format!("CONFIG SET requirepass {PASSWORD}")).unwrap();

    // Failed logins produce one record immediately, and later one with the number of repeats.
    for _ in 0..5 {
        assert!(say(port, &[&format!("AUTH {PASSWORD}-wrong")]).starts_with("-WRONGPASS"));
    }
    assert!(say(port, &[&format!("AUTH {PASSWORD}-as-a-name x")]).starts_with("-WRONGPASS"));
    wait_for("the guesses to be told together", || {
        lines(&audit).iter().any(|line| line["event"] == "login" && line["times"] == 4)
    });
    assert_eq!(outcomes(&audit, "login", "AUTH").iter().filter(|outcome| *outcome == "failed").count(), 3);

    let level = "{\"level\":\"info\"}";
    let wrong = [("Authorization", "Bearer wrong")];
    assert_eq!(http::call(cluster.http(0), "PUT", "/log-level", &wrong, level).status, 401);
    let bearer = format!("Bearer {PASSWORD}");
    let right = [("Authorization", &*bearer)];
    assert_eq!(http::call(cluster.http(0), "PUT", "/log-level", &right, level).status, 200);
    let foreign = [("Authorization", &*bearer), ("Origin", "http://elsewhere.example")];
    assert_eq!(http::call(cluster.http(0), "PUT", "/log-level", &foreign, level).status, 403);
    // A denial does not wait for its record to be written.
    wait_for("the refusal to be written", || !outcomes(&audit, "denied", "PUT /log-level").is_empty());
    assert_eq!(outcomes(&audit, "login", "PUT /log-level"), ["failed"]);
    assert_eq!(outcomes(&audit, "change", "PUT /log-level {\"level\":\"info\"}"), ["begun", "done"]);
    assert_eq!(outcomes(&audit, "denied", "PUT /log-level"), ["failed"]);

    let backup = cluster.dir().join("backup");
    let taken = Command::new(binary())
        .args(["backup", "--from", &format!("127.0.0.1:{port}")])
        .arg(&backup)
        .env("RAFT_PROXY_LISTEN_PASSWORD", PASSWORD)
        .output();
    assert!(taken.unwrap().status.success());
    assert_eq!(outcomes(&audit, "backup", "RAFT.SNAPSHOT BEGIN"), ["begun", "done"]);
    assert_eq!(outcomes(&audit, "members", "voters [1, 2]").first().map(String::as_str), Some("done"));

    // A connection to the Raft port that fails peer authentication.
    let mut stranger = TcpStream::connect(("127.0.0.1", cluster.nodes[0].raft_port)).unwrap();
    stranger.write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap();
    wait_for("the stranger to be told of", || outcomes(&audit, "peer", "raft: proof") == ["failed"]);
    cluster.signal(0, Signal::SIGHUP);
    wait_for("the reload to be told of", || {
        outcomes(&audit, "change", "configuration reloaded (SIGHUP)") == ["done"]
    });
    // SHUTDOWN closes the connection.
    let _ = words("SHUTDOWN").query::<()>(&mut connection);
    assert_eq!(cluster.wait_for_end(0), Some(0));
    assert_eq!(outcomes(&audit, "change", "SHUTDOWN"), ["begun", "done"]);
    assert_eq!(outcomes(&audit, "node", "the node"), ["begun", "done"]);

    let restored = Command::new(binary())
        .args(["restore", "--cluster-enabled", "false", "--audit-file"])
        .args([&audit, Path::new("--dir"), &cluster.dir().join("restored"), &backup])
        .output()
        .unwrap();
    assert!(restored.status.success(), "{restored:?}");
    assert_eq!(outcomes(&audit, "backup", "restore "), ["begun", "done"]);
    let text = fs::read_to_string(&audit).unwrap();
    assert!(!text.contains(PASSWORD) && !text.contains(SECRET), "{text}");
    assert_eq!(fs::metadata(&audit).unwrap().permissions().mode() & 0o777, 0o600);
}

#[test]
fn a_full_disk_blocks_no_client_and_queued_records_are_written_later() {
    let mut cluster = prepare(1, &[("audit.fsync", "true")]);
    let audit = file(&cluster, 0);
    fs::create_dir_all(audit.parent().unwrap()).unwrap();
    symlink("/dev/full", &audit).unwrap();
    cluster.launch_all();
    let mut connection = cluster.connect(0);
    cluster.wait_for_log(0, "the audit log cannot be written");
    let began = Instant::now();
    for clients in 100..110 {
        let () = ask(&mut connection, &format!("CONFIG SET maxclients {clients}")).unwrap();
    }
    assert!(began.elapsed() < Duration::from_secs(2), "{:?}", began.elapsed());
    wait_for("the metric", || {
        http::get(cluster.http(0), "/metrics").body.contains("\nraft_proxy_audit_failing 1")
    });

    fs::remove_file(&audit).unwrap();
    wait_for("what waited to be written", || outcomes(&audit, "change", "CONFIG SET maxclients").len() == 20);
    assert_eq!(outcomes(&audit, "node", "the node starts"), ["begun"]);
    cluster.wait_for_log(0, "the audit log is writable again");
}

#[test]
fn the_audit_file_is_recreated_restricted_and_rotated() {
    let mut cluster = prepare(1, &[("audit.max_file_bytes", "4KiB"), ("audit.max_files", "3")]);
    let audit = file(&cluster, 0);
    fs::create_dir_all(audit.parent().unwrap()).unwrap();
    fs::write(&audit, "").unwrap();
    fs::set_permissions(&audit, Permissions::from_mode(0o666)).unwrap();
    cluster.launch_all();
    let mut connection = cluster.connect(0);
    let mut set = |number: u64| {
        let () = ask(&mut connection, &format!("CONFIG SET maxclients {number}")).unwrap();
    };
    let has = |number: u64| {
        // The `begun` record may be in the previous file.
        outcomes(&audit, "change", &format!("CONFIG SET maxclients {number}")).contains(&"done".to_owned())
    };
    assert_eq!(fs::metadata(&audit).unwrap().permissions().mode() & 0o777, 0o640);
    assert!(cluster.log(0).contains("the audit log was accessible to other users"));
    set(101);
    wait_for("the first lines", || has(101));
    let moved = audit.with_extension("moved");
    fs::rename(&audit, &moved).unwrap();
    set(102);
    wait_for("a new file", || has(102));
    assert_eq!(outcomes(&moved, "change", "CONFIG SET maxclients 102").len(), 0);
    fs::remove_file(&audit).unwrap();
    set(103);
    wait_for("another one", || has(103));
    // The files are limited in size and number.
    (200..300).for_each(&mut set);
    wait_for("the last lines", || has(299));
    let numbered = |number: u32| PathBuf::from(format!("{}.{number}", audit.display()));
    assert!(numbered(1).exists() && numbered(2).exists() && !numbered(3).exists());
    for path in [&audit, &numbered(1), &numbered(2)] {
        assert!(fs::metadata(path).unwrap().len() <= 4096);
        assert!(!lines(path).is_empty());
    }
    // Clients cannot reconfigure the audit file.
    assert!(ask::<()>(&mut connection, "CONFIG SET audit.file x").is_err());
}
