//! Protected mode, placeholder secrets, authentication throttling and owner-only files.

use std::fs::Permissions;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tests::ask::wait_for;
use tests::cli::{run, text};
use tests::cluster::{Cluster, SECRET, WAIT_TIMEOUT, binary};
use tests::engine::Engine::Embedded;
use tests::http;
use tests::netns::Network;
use tests::ports;

/// A node in its own network namespace, so that the test is a remote client.
struct RemoteNode {
    cluster: Cluster,
    network: Network,
}

impl RemoteNode {
    fn new() -> Self {
        let network = Network::require(1);
        let mut cluster = Cluster::prepare(&[Embedded], &[]);
        cluster.nodes[0].host = network.host(0);
        cluster.nodes[0].namespace = Some(network.name(0));
        cluster.nodes[0].set("listen.protected_mode", "true");
        let mut cluster = cluster.with_http();
        cluster.launch(0);
        let elsewhere = Self { cluster, network };
        wait_for("the node to answer", || TcpStream::connect(elsewhere.address()).is_ok());
        wait_for("the node to lead", || elsewhere.inside(&["status"]).status.success());
        elsewhere
    }

    fn address(&self) -> String {
        format!("{}:{}", self.network.host(0), self.cluster.nodes[0].port)
    }

    /// `raft-proxy ctl`, on the node's own machine.
    fn inside(&self, args: &[&str]) -> Output {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.network.name(0)]).arg(binary());
        command.arg("ctl").args(["--addr", &self.address()]).args(args);
        command.stdin(Stdio::null()).output().unwrap()
    }

    /// Sends commands and QUIT from inside the node's namespace, and returns the replies.
    fn say_inside(&self, lines: &str) -> String {
        let script = r#"exec 3<>"/dev/tcp/$1/$2"; printf "%s\r\nQUIT\r\n" "$3" >&3; timeout 5 cat <&3"#;
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.network.name(0), "bash", "-c", script, "bash"]);
        command.args([&self.network.host(0), &self.cluster.nodes[0].port.to_string(), lines]);
        text(&command.stdin(Stdio::null()).output().unwrap())
    }

    /// Sends commands and QUIT as a remote client, and returns the reply lines.
    fn say(&self, lines: &[&str]) -> Vec<String> {
        let mut stream = TcpStream::connect(self.address()).unwrap();
        stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
        // The node may already have rejected and closed the connection.
        let _ = stream.write_all(format!("{}\r\nQUIT\r\n", lines.join("\r\n")).as_bytes());
        let mut answer = Vec::new();
        let _ = stream.read_to_end(&mut answer);
        String::from_utf8_lossy(&answer).lines().map(str::to_owned).collect()
    }
}

#[test]
#[ignore = "make test-all: needs root"]
fn a_node_without_a_password_serves_its_own_machine_only() {
    let node = RemoteNode::new();
    let http = node.cluster.http(0).to_owned();
    let denied = "-DENIED Redis is running in protected mode because protected mode is enabled and no password is set for \
                  the default user. In this mode connections are only accepted from the loopback interface.";
    for line in ["PING", "SET k v", "CONFIG SET protected-mode no", "AUTH x"] {
        let said = node.say(&[line]);
        assert!(said.len() == 1 && said[0].starts_with(denied), "{line}: {said:?}");
    }
    for (method, path) in [("GET", "/metrics"), ("GET", "/config"), ("PUT", "/log-level"), ("GET", "/")] {
        let answer = http::call(&http, method, path, &[], "{}");
        assert_eq!(answer.status, 403, "{method} {path}");
        let said = answer.json()["error"].as_str().unwrap().to_owned();
        assert!(format!("-{said}").starts_with(denied), "{said}");
    }
    // Probes are exempt from protected mode.
    assert_eq!(http::get(&http, "/livez").status, 200);
    assert_eq!(http::get(&http, "/readyz").status, 200);
    assert!(node.inside(&["logs-level", "warn"]).status.success());
    // With protected mode off, remote clients are served, but still cannot change the cluster.
    let said = node.say_inside("CONFIG SET protected-mode no");
    assert!(said.starts_with("+OK"), "{said}");
    let changes = [
        "CONFIG SET maxclients 5",
        "CONFIG REWRITE",
        "RAFT.NODE ADD 7 127.0.0.1:1",
        "RAFT.NODE REMOVE 1 FORCE",
        "RAFT.CLUSTER JOIN 127.0.0.1:1",
        "RAFT.TRANSFER_LEADER",
        "CLUSTER MEET 127.0.0.1 1",
        "CLUSTER FORGET x",
        "MIGRATE 127.0.0.1 1 k 0 1",
    ];
    let said = node.say(&changes);
    assert_eq!(said.len(), changes.len() + 1, "{said:?}");
    for (line, said) in changes.iter().zip(&said) {
        assert!(said.starts_with("-DENIED no password is set"), "{line}: {said}");
    }
    assert_eq!(node.say(&["SET k v", "CONFIG GET protected-mode"])[..2], ["+OK", "*2"]);
    assert_eq!(http::get(&http, "/config").status, 200);
    assert_eq!(http::call(&http, "PUT", "/log-level", &[], "{\"level\":\"info\"}").status, 403);
    // With a password, protected mode does not apply, and authenticated remote clients may make changes.
    let said = node.say_inside("CONFIG SET requirepass pw protected-mode yes");
    assert!(said.starts_with("+OK"), "{said}");
    assert!(node.say(&["PING"])[0].starts_with("-NOAUTH"));
    assert_eq!(node.say(&["AUTH pw", "CONFIG SET maxclients 5", "PING"])[..3], ["+OK", "+OK", "+PONG"]);
    let bearer = [("Authorization", "Bearer pw")];
    assert_eq!(http::call(&http, "PUT", "/log-level", &bearer, "{\"level\":\"info\"}").status, 200);
}

#[test]
fn a_public_raft_port_without_a_secret_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let public = ["--listen-raft", "0.0.0.0:0", "--node-data-dir", dir.path().to_str().unwrap()];
    for verb in [&["check"][..], &["serve", "--until-stdin-closes"]] {
        let output = run(&[verb, &public[..]].concat());
        let said = text(&output);
        assert!(!output.status.success() && said.contains("cluster.secret: must be set"), "{said}");
    }
}

#[test]
fn check_and_serve_warn_about_wildcard_addresses_without_a_password() {
    let everywhere =
        ["--listen-resp", "0.0.0.0:0", "--listen-raft", "127.0.0.1:0", "--listen-http", "0.0.0.0:0"];
    let output = run(&[&["check"], &everywhere[..]].concat());
    let said = text(&output);
    assert!(output.status.success(), "{said}");
    assert!(!said.contains("is good") && said.contains("is not safe"), "{said}");
    assert!(said.contains("no password is set, so remote clients are refused"), "{said}");
    let open = text(&run(&[&["check", "--listen-protected-mode", "false"], &everywhere[..]].concat()));
    assert!(open.contains("anybody who reaches listen.resp (0.0.0.0:0) and listen.http"), "{open}");
    let mut safe = Command::new(binary());
    safe.args(["check", "--node-data-dir", "unused"])
        .args(everywhere)
        .env("RAFT_PROXY_CLUSTER_SECRET", SECRET);
    let safe = text(&safe.env("RAFT_PROXY_LISTEN_PASSWORD", "pw").output().unwrap());
    assert!(safe.starts_with("The configuration is good"), "{safe}");
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let serve = ["serve", "--until-stdin-closes", "--node-data-dir", data.to_str().unwrap()];
    let served = run(&[&serve[..], &everywhere[..]].concat());
    assert!(served.status.success(), "{}", text(&served));
    assert!(text(&served).contains("no password is set"), "{}", text(&served));
}

#[test]
fn example_placeholders_are_rejected_with_a_hint() {
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/three-nodes/node1.conf");
    for command in ["check", "serve"] {
        let output = run(&[command, "--config", example.to_str().unwrap()]);
        assert_eq!(output.status.code(), Some(64), "{}", text(&output));
        let said = text(&output);
        assert!(said.contains("cluster.secret: is the placeholder of an example"), "{said}");
        assert!(said.contains("head -c 24 /dev/urandom | base64"), "{said}");
        assert!(!said.contains("replace-me"), "{said}");
    }
    let mut command = Command::new(binary());
    command.args(["check", "--config"]).arg(&example).env("RAFT_PROXY_CLUSTER_SECRET", SECRET);
    let said = text(&command.output().unwrap());
    assert!(said.contains("listen.password: is the placeholder of an example"), "{said}");
}

/// A command that runs the binary with umask 022.
fn openly(args: &[&str]) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", "umask 022; exec \"$@\"", "sh"]).arg(binary()).args(args);
    command.env("RAFT_PROXY_CLUSTER_SECRET", SECRET).stdin(Stdio::null());
    command
}

/// All paths below a directory that have any group or world permission.
fn open_to_others(dir: &Path) -> Vec<String> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        let mode = std::fs::symlink_metadata(&path).unwrap().permissions().mode();
        if mode & 0o077 != 0 {
            found.push(format!("{mode:o} {}", path.display()));
        }
        if path.is_dir() {
            found.extend(open_to_others(&path));
        }
    }
    found
}

#[test]
fn data_logs_and_backups_are_owner_only() {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name).display().to_string();
    let (port, raft) = (ports::free(), ports::free());
    let (resp, raft) = (format!("127.0.0.1:{port}"), format!("127.0.0.1:{raft}"));
    // The data directory already exists, with loose permissions.
    std::fs::create_dir(at("data")).unwrap();
    std::fs::set_permissions(at("data"), Permissions::from_mode(0o755)).unwrap();
    let (data, log) = (at("data"), at("log"));
    let node = [
        "--node-data-dir",
        &data,
        "--listen-resp",
        &resp,
        "--listen-raft",
        &raft,
        "--cluster-members",
        &format!("1={raft}"),
    ];
    let mut serve = openly(&[&["serve", "--until-stdin-closes", "--log-file", &log], &node[..]].concat());
    let mut served = serve.stdin(Stdio::piped()).spawn().unwrap();
    let status = ["status", "--addr", &resp];
    wait_for("the node to lead", || run(&status).status.success());
    let set = redis::Client::open(format!("redis://{resp}/")).unwrap().get_connection();
    redis::cmd("SET").arg("k").arg("v").query::<()>(&mut set.unwrap()).unwrap();
    let backup = at("backup");
    assert!(openly(&["backup", "--from", &resp, &backup]).output().unwrap().status.success());
    drop(served.stdin.take());
    assert!(served.wait().unwrap().success());
    let recovered = openly(&[&["recover", "--unsafe"], &node[..]].concat()).output().unwrap();
    assert!(recovered.status.success(), "{}", text(&recovered));
    for (name, enabled) in [("restored", "true"), ("alone", "false")] {
        let path = at(name);
        let to = ["restore", &backup, "--cluster-enabled", enabled, "--dir", &path];
        let restored = openly(&[&to[..], &["--cluster-members", &format!("1={raft}")]].concat());
        let restored = { restored }.output().unwrap();
        assert!(restored.status.success(), "{}", text(&restored));
    }
    assert_eq!(open_to_others(dir.path()), Vec::<String>::new());
}

#[test]
fn new_and_existing_demo_files_are_owner_only() {
    let dir = tempfile::tempdir().unwrap();
    let is_free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    let port = (0..).map(|_| ports::free()).find(|port| is_free(port + 10_000)).unwrap();
    let (path, port) = (dir.path().to_str().unwrap().to_owned(), port.to_string());
    let demo = ["demo", "--nodes", "1", "--port", &port, "--dir", &path];
    for _ in 0..2 {
        let mut running = openly(&demo).stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(running.stdout.take().unwrap()).lines();
        let last = lines.map_while(Result::ok).find(|line| line.contains("Ctrl-C"));
        kill(Pid::from_raw(running.id() as i32), Signal::SIGTERM).unwrap();
        assert!(running.wait().unwrap().success());
        assert!(last.is_some());
        assert_eq!(open_to_others(dir.path()), Vec::<String>::new());
        // Simulate the loose permissions of an older release.
        for name in ["secret", "node1/cluster.conf", "node1", "node1/data"] {
            let mode = if dir.path().join(name).is_dir() { 0o755 } else { 0o644 };
            std::fs::set_permissions(dir.path().join(name), Permissions::from_mode(mode)).unwrap();
        }
    }
}

#[test]
fn exposed_secrets_are_reported_with_a_hint() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("cluster.conf");
    std::fs::write(&path, format!("[cluster]\nsecret = \"{SECRET}\"\n")).unwrap();
    let check = |mode: u32, more: &[&str]| {
        std::fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
        text(&run(&[&["check", "--config", path.to_str().unwrap()], more].concat()))
    };
    let open = check(0o644, &[]);
    assert!(open.contains("cluster.secret is in ") && open.contains("chmod 600"), "{open}");
    for mode in [0o600, 0o640] {
        assert!(check(mode, &[]).starts_with("The configuration is good"));
    }
    let given = check(0o600, &["--listen-password", "hunter2"]);
    assert!(given.contains("--listen-password") && given.contains("RAFT_PROXY_LISTEN_PASSWORD"), "{given}");
    assert!(!given.contains("hunter2"), "{given}");
}

#[test]
fn failed_logins_are_throttled_without_slowing_authenticated_clients() {
    let cluster = Cluster::start_with(&[Embedded], &[]);
    let mut inside = cluster.connect(0);
    let () = redis::cmd("CONFIG").arg(&["SET", "requirepass", "hunter2"]).query(&mut inside).unwrap();
    let port = cluster.nodes[0].port;
    let began = Instant::now();
    let guess = || {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        stream.write_all(b"AUTH a\r\nAUTH b\r\nAUTH c\r\nAUTH d\r\nQUIT\r\n").unwrap();
        let mut said = String::new();
        stream.read_to_string(&mut said).unwrap();
        assert_eq!(said.matches("WRONGPASS").count(), 4, "{said}");
    };
    std::thread::scope(|scope| {
        let guessing = scope.spawn(|| (0..4).for_each(|_| guess()));
        let mut answered = 0;
        while !guessing.is_finished() {
            let () = redis::cmd("PING").query(&mut inside).unwrap();
            answered += 1;
        }
        assert!(answered > 200, "{answered}");
    });
    // The first attempt is checked immediately. From the eleventh on, each is delayed by 250 ms.
    assert!(began.elapsed() > Duration::from_secs(2), "{:?}", began.elapsed());
    // The correct password is still accepted.
    let () = redis::cmd("AUTH").arg("hunter2").query(&mut cluster.connect(0)).unwrap();
}

#[test]
fn config_get_masks_the_password_and_config_set_rejects_the_mask() {
    let cluster = Cluster::start(&[Embedded]);
    let mut connection = cluster.connect(0);
    connection.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    let () = redis::cmd("CONFIG").arg(&["SET", "requirepass", "hunter2"]).query(&mut connection).unwrap();
    let shown: Vec<(String, String)> =
        redis::cmd("CONFIG").arg(&["GET", "*"]).query(&mut connection).unwrap();
    assert!(shown.iter().all(|(_, value)| !value.contains("hunter2")), "{shown:?}");
    let password = shown.iter().find(|(name, _)| name == "requirepass").unwrap();
    assert_eq!(password.1, "(secret)");
    let again = redis::cmd("CONFIG").arg(&["SET", "requirepass", "(secret)"]).query::<()>(&mut connection);
    assert!(again.is_err());
    let () = redis::cmd("AUTH").arg("hunter2").query(&mut connection).unwrap();
}
