//! `listen.unix_socket`.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;

use tests::cluster::WAIT_TIMEOUT;
use tests::raw::Client;
use tests::solo::Solo;

fn connect(path: &Path) -> Client<UnixStream> {
    let stream = UnixStream::connect(path).unwrap();
    stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    Client::over(stream)
}

#[test]
fn clients_are_served_with_the_same_password_and_limits() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("socket");
    // A crash leaves the file behind.
    drop(UnixListener::bind(&path).unwrap());
    let mut solo =
        Solo::start(&[("listen.unix_socket", path.to_str().unwrap()), ("listen.unix_socket_mode", "660")]);
    assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o660);
    let (mut client, mut tcp, mut blocked) = (connect(&path), solo.client(), connect(&path));
    client.check(&[("SET k v", "+OK"), ("CONFIG GET unixsocketperm", r#"["unixsocketperm", "660"]"#)]);
    assert!(client.ask("CLIENT INFO").contains("flags=U") && tcp.ask("CLIENT INFO").contains("flags=N"));

    blocked.say("BLPOP jobs 0");
    tcp.await_info("clients", "blocked_clients:1");
    drop(blocked);
    tcp.await_info("clients", "blocked_clients:0");

    client.check(&[("CONFIG SET requirepass secret", "+OK"), ("AUTH secret", "+OK")]);
    let mut later = connect(&path);
    assert!(later.ask("GET k").starts_with("-NOAUTH"));
    later.check(&[("AUTH secret", "+OK"), ("GET k", "\"v\""), ("CONFIG SET maxclients 1", "+OK")]);
    connect(&path).check(&[("AUTH secret", "+OK"), ("GET k", "-ERR max number of clients reached")]);
    client.say("SHUTDOWN");
    assert!(solo.wait_for_exit().success() && !path.exists());
}

#[test]
fn a_path_that_cannot_be_used_is_named_and_left_alone() {
    let dir = tempfile::tempdir().unwrap();
    let _taken = UnixListener::bind(dir.path().join("taken")).unwrap();
    fs::write(dir.path().join("file"), "text").unwrap();
    for (name, cause) in [
        ("taken", "in use"),
        ("file", "not a socket"),
        ("no/such", "No such file"),
        (&"x".repeat(120), "shorter"),
    ] {
        let mut solo = Solo::prepare(&[("listen.unix_socket", dir.path().join(name).to_str().unwrap())]);
        solo.launch();
        assert!(!solo.wait_for_exit().success());
        assert!(solo.log().contains(name) && solo.log().contains(cause), "{}", solo.log());
    }
    assert_eq!(fs::read_dir(&dir).unwrap().count(), 2);
}
