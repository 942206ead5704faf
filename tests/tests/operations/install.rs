//! What packages rely on: notifications for systemd, completions and man pages. `make dist-test` tests the packages.

use std::fs;
use std::os::unix::net::UnixDatagram;
use std::process::Command;

use tests::ask::{ask, connect, wait_for};
use tests::cli::assert_exits;
use tests::cluster::{Cluster, binary};
use tests::engine::Engine::Embedded;

fn next_message(socket: &UnixDatagram) -> String {
    let (mut buffer, mut length) = ([0; 256], 0);
    wait_for("a notification", || socket.recv(&mut buffer).map(|received| length = received).is_ok());
    String::from_utf8_lossy(&buffer[..length]).into_owned()
}

#[test]
fn a_node_reports_readiness_before_the_other_members_are_started() {
    let mut cluster = Cluster::prepare(&[Embedded; 3], &[]);
    let mut sockets = Vec::new();
    // Like `systemctl start` on one machine after the other.
    for index in 0..3 {
        let path = cluster.dir().join(format!("notify-{index}"));
        let socket = UnixDatagram::bind(&path).unwrap();
        socket.set_nonblocking(true).unwrap();
        cluster.nodes[index].environment.push(("NOTIFY_SOCKET".into(), path.to_str().unwrap().into()));
        cluster.launch(index);
        assert_eq!(next_message(&socket), "READY=1\nSTATUS=Listening; waiting for the cluster\n");
        let mut connection = connect(cluster.nodes[index].port);
        assert_eq!(ask::<String>(&mut connection, "PING").unwrap(), "PONG");
        sockets.push(socket);
    }
    for socket in &sockets {
        assert_eq!(next_message(socket), "STATUS=Running\n");
    }
    cluster.stop(0);
    assert_eq!(next_message(&sockets[0]), "STOPPING=1\nSTATUS=Stopping\n");

    // A service manager that is gone does not keep the node from starting.
    sockets.clear();
    cluster.launch(0);
    cluster.wait_for_log(0, "cannot notify the service manager");
    assert_eq!(ask::<String>(&mut cluster.connect(0), "PING").unwrap(), "PONG");
}

#[test]
fn bash_completes_commands_and_options() {
    let script = r#"source <("$0" generate completions bash)
        COMP_WORDS=(raft-proxy "$@") COMP_CWORD=$#
        "$(complete -p raft-proxy | sed 's/.*-F //; s/ .*//')" raft-proxy "${COMP_WORDS[-1]}" "${COMP_WORDS[-2]}"
        echo "${COMPREPLY[@]}""#;
    for (words, expected) in [
        (&["dem"][..], "demo"),
        (&["ctl", "hea"], "health"),
        (&["serve", "--node-data-d"], "--node-data-dir"),
        (&["reset-access", "--conf"], "--config"),
    ] {
        let output = Command::new("bash").args(["-c", script]).arg(binary()).args(words).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), expected, "{words:?}: {output:?}");
    }
}

#[test]
fn man_pages_describe_the_commands_and_no_secret_of_the_environment() {
    let dir = tempfile::tempdir().unwrap();
    let generate = |path: &str| {
        let mut command = Command::new(binary());
        command.args(["generate", "man", path]).env("RAFT_PROXY_LISTEN_PASSWORD", "hunter2");
        command.current_dir(&dir).output().unwrap()
    };
    assert!(generate("man1").status.success());
    let page = |name: &str| fs::read_to_string(dir.path().join("man1").join(name)).unwrap();
    assert!(page("raft-proxy.1").contains(r"raft\-proxy\-demo(1)"));
    assert!(page("raft-proxy-serve.1").contains(r"\-\-node\-data\-dir"));
    let status = page("raft-proxy-status.1");
    assert!(status.contains(r"\-\-password") && !status.contains("hunter2"), "{status}");

    let refused = generate("man1/raft-proxy.1");
    assert_exits(&refused, 1, "man1/raft-proxy.1");
}
