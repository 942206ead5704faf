//! Rejected startups and rejected peers: each gives a clear error, and overwrites nothing.

use std::collections::BTreeMap;
use std::fs::Permissions;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use tests::cli::{assert_exits, run, stderr};
use tests::cluster::{Cluster, SECRET, binary};
use tests::engine;
use tests::kiwi::Kiwi;

/// Every file below a directory with its content.
fn content(dir: &Path) -> BTreeMap<String, Vec<u8>> {
    let mut files = BTreeMap::new();
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(content(&path));
        } else {
            files.insert(path.display().to_string(), std::fs::read(&path).unwrap());
        }
    }
    files
}

#[test]
fn a_bad_configuration_names_file_line_and_key_and_exits_with_64() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("cluster.conf");
    std::fs::write(&path, "[node]\nid = 1\n\n[raft]\nheartbeat = \"1s\"\n").unwrap();
    for command in ["serve", "check"] {
        let output = run(&[command, "--config", path.to_str().unwrap()]);
        assert_exits(&output, 64, "cluster.conf:5: raft.heartbeat: unknown key");
    }
    assert_eq!(content(dir.path()).len(), 1, "something was written");
}

#[test]
fn a_listen_address_in_use_is_reported_before_anything_is_written() {
    let dir = tempfile::tempdir().unwrap();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let data = dir.path().join("data");
    let data_dir = data.to_str().unwrap();
    let output =
        run(&["serve", "--cluster-enabled", "false", "--listen-resp", &address, "--node-data-dir", data_dir]);
    assert_eq!(output.status.code(), Some(64));
    let wanted = format!("flag --listen-resp: listen.resp: cannot listen on {address}");
    assert!(stderr(&output).contains(&wanted), "{}", stderr(&output));
    assert!(!data.exists());
}

#[test]
fn a_data_directory_of_another_node_is_refused_and_left_as_it_is() {
    engine::on_each(|engine| {
        let mut cluster = Cluster::start(&[engine; 3]);
        cluster.stop(0);
        cluster.stop(1);
        std::fs::remove_dir_all(cluster.data_dir(1)).unwrap();
        std::fs::rename(cluster.data_dir(0), cluster.data_dir(1)).unwrap();
        let before = content(&cluster.data_dir(1));
        let output = cluster.command(1).stdin(Stdio::piped()).output().unwrap();
        assert_exits(&output, 1, "belongs to node 1");
        let after = content(&cluster.data_dir(1));
        assert_eq!(before.keys().collect::<Vec<_>>(), after.keys().collect::<Vec<_>>());
    });
}

#[test]
fn standalone_data_is_rejected_in_cluster_mode() {
    engine::on_each(|engine| {
        let dir = tempfile::tempdir().unwrap();
        let kiwi = engine.is_kiwi().then(|| Kiwi::start(engine, &dir.path().join("kiwi"), &[]));
        let serve = |enabled: &str| {
            let mut command = Command::new(binary());
            command.args(["serve", "--until-stdin-closes", "--cluster-members", "1=127.0.0.1:16400"]);
            command.args(["--listen-resp", "127.0.0.1:0", "--listen-raft", "127.0.0.1:0"]);
            command.args(["--cluster-enabled", enabled, "--node-data-dir"]).arg(dir.path().join("data"));
            if let Some(kiwi) = &kiwi {
                command.args(["--storage-kind", "kiwi", "--storage-address", &kiwi.address()]);
            }
            command.stdin(Stdio::null()).output().unwrap()
        };
        let first = serve("false");
        assert!(first.status.success(), "{}", stderr(&first));
        let second = serve("true");
        assert_exits(&second, 1, "stand alone");
    });
}

#[test]
fn an_unauthenticated_connection_to_the_raft_port_gets_no_reply() {
    engine::on_each(|engine| {
        let cluster = Cluster::start(&[engine; 3]);
        // Sending the secret in a header does not authenticate: the peer protocol never transmits it.
        for (path, secret) in [("/status", "a-wrong-secret-of-a-test"), ("/raft/vote", SECRET), ("/", "")] {
            let mut stream = TcpStream::connect(("127.0.0.1", cluster.nodes[0].raft_port)).unwrap();
            stream.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
            // The node may close the connection before the whole request is sent.
            let _ = write!(
                stream,
                "POST {path} HTTP/1.1\r\nhost: x\r\nauthorization: Bearer {secret}\r\ncontent-length: 0\r\n\r\n"
            );
            let mut answer = Vec::new();
            let _ = stream.read_to_end(&mut answer);
            assert_eq!(String::from_utf8_lossy(&answer), "", "{path}");
        }
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn a_node_with_a_wrong_secret_joins_nothing_and_says_why() {
    engine::on_each(|engine| {
        let mut cluster = Cluster::start(&[engine; 3]);
        let follower = (cluster.leader() + 1) % 3;
        cluster.stop(follower);
        std::fs::remove_file(cluster.log_path(follower)).unwrap();
        let secret = ("RAFT_PROXY_CLUSTER_SECRET".to_owned(), "another-secret-of-the-tests".to_owned());
        cluster.nodes[follower].environment.push(secret);
        cluster.launch(follower);
        cluster.wait_for_log(follower, "cluster.secret differs");
        cluster.kill_unless_refused(follower, "cluster.secret differs");
        // The other nodes still serve.
        let leader = cluster.leader();
        cluster.run(leader, "SET k v");
    });
}

#[test]
#[ignore = "make test-all: needs root"]
fn a_full_disk_at_start_is_reported_and_nothing_is_overwritten() {
    let namespace = ["--map-root-user", "--mount"];
    let dir = tempfile::tempdir().unwrap();
    // A completely full tmpfs, in a private mount namespace.
    let script = r#"
        mount -t tmpfs -o size=128k tmpfs "$1" || exit 99
        echo precious >"$1/precious"
        cat /dev/zero >"$1/filler" 2>/dev/null
        shift
        "$@" </dev/null
        code=$?
        grep -q precious "$DIR/precious" || exit 98
        exit $code
    "#;
    let output = Command::new("unshare")
        .args(namespace)
        .args(["sh", "-c", script, "sh"])
        .arg(dir.path())
        .arg(binary())
        .args(["serve", "--cluster-members", "1=127.0.0.1:16400", "--listen-resp", "127.0.0.1:0"])
        .args(["--listen-raft", "127.0.0.1:0", "--node-data-dir"])
        .arg(dir.path().join("data"))
        .env("DIR", dir.path())
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
    assert!(stderr(&output).to_lowercase().contains("no space left"), "{}", stderr(&output));
}

#[test]
fn the_examples_are_valid_once_their_placeholders_are_replaced() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples");
    let own = tempfile::tempdir().unwrap();
    for id in 1..=3 {
        for path in [format!("three-nodes/node{id}.conf"), format!("three-kiwi-nodes/node{id}/cluster.conf")]
        {
            let text = std::fs::read_to_string(dir.join(path)).unwrap();
            assert!(text.contains("head -c 24 /dev/urandom | base64"), "{text}");
            let text = text
                .replace("replace-me-with-32-random-letters", "q0+Z9/xK5hJYq1bq4p1oU3pQ0Yx2mC==")
                .replace("replace-me-with-a-password-of-your-own", "kN3/+w==")
                .replace("replace-me-with-a-password-for-kiwi", "Zr8/+w");
            let path = own.path().join("cluster.conf");
            std::fs::write(&path, text).unwrap();
            std::fs::set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
            let output = run(&["check", "--config", path.to_str().unwrap()]);
            assert!(output.status.success(), "{}", stderr(&output));
            assert!(String::from_utf8_lossy(&output.stdout).starts_with("The configuration is good: "));
        }
    }
}

#[test]
fn the_configuration_page_is_what_the_binary_prints() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/configuration.md");
    let page = std::fs::read_to_string(page).unwrap();
    let reference = String::from_utf8(run(&["config", "reference"]).stdout).unwrap();
    assert!(page.contains(&reference), "docs/configuration.md is not up to date:\n{reference}");
}
