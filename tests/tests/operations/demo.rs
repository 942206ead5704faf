//! `raft-proxy demo` on Kiwis, on a plug-in storage, and with shards and sites.

use std::io::{BufRead, BufReader};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use tests::ask::{ask, connect, wait_for};
use tests::cli::{run, stderr, succeeded};
use tests::cluster::{beside_tests, binary};
use tests::engine::{self, Engine};
use tests::process::Parent;

fn kiwi_bin(engine: Engine) -> PathBuf {
    match std::env::var_os("KIWI_BIN") {
        Some(binary) if engine == Engine::Kiwi => binary.into(),
        _ => beside_tests("kiwi-stand-in"),
    }
}

/// A base port for a demo of up to four nodes. All the ports derived from it are free, and outside the ephemeral range.
fn free_port() -> u16 {
    let is_free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    let spread = std::process::id() as u16 % 1000;
    (0..1000)
        .map(|step| 12_000 + (spread + step) % 1000 * 8)
        .find(|port| {
            let all = [0, 1_000, 10_000].into_iter().flat_map(|offset| (0..4).map(move |n| offset + n));
            all.map(|offset| port + offset).all(is_free)
        })
        .expect("some ports are free")
}

#[test]
fn a_demo_on_kiwis_writes_to_all_of_them_and_leaves_nothing_running() {
    engine::on_each_kiwi(|engine| {
        let (dir, port) = (tempfile::tempdir().unwrap(), free_port());
        let mut command = Command::new(binary());
        command
            .args(["demo", "--backend", "kiwi", "--port", &port.to_string(), "--kiwi-bin"])
            .arg(kiwi_bin(engine));
        command.arg("--dir").arg(dir.path()).stdout(Stdio::piped()).stdin(Stdio::null());
        let mut demo = Parent(command.spawn().unwrap());
        let mut lines = BufReader::new(demo.0.stdout.take().unwrap()).lines();
        let said: Vec<String> =
            lines.by_ref().map(Result::unwrap).take_while(|line| !line.contains("Ctrl-C")).collect();
        assert_eq!(said.iter().filter(|line| line.contains("its Kiwi")).count(), 3, "{said:?}");
        let () = redis::cmd("SET").arg("greeting").arg("hello").query(&mut connect(port)).unwrap();
        for kiwi in port + 1000..port + 1003 {
            let mut kiwi = connect(kiwi);
            wait_for("the value", || ask::<Option<String>>(&mut kiwi, "GET greeting").unwrap().is_some());
        }
        demo.interrupt();
        for port in [port, port + 1, port + 2, port + 1000, port + 1001, port + 1002] {
            assert!(TcpStream::connect(("127.0.0.1", port)).is_err(), "{port} is served still");
        }
    });
}

#[test]
fn a_demo_reports_missing_options_and_kiwi_startup_failures() {
    let run = |args: &[&str]| {
        let mut command = Command::new(binary());
        command.args(["demo", "--port", &free_port().to_string()]).args(args).env("PATH", "/nowhere");
        let output = command.stdin(Stdio::null()).output().unwrap();
        (output.status.code(), stderr(&output))
    };
    let (code, said) = run(&["--backend", "kiwi"]);
    assert!(code == Some(64) && said.contains("--kiwi-bin PATH"), "{code:?} {said}");
    let (code, said) = run(&["--backend", "kiwi", "--kiwi-bin", "/nowhere/kiwi"]);
    assert!(code == Some(64) && said.contains("/nowhere/kiwi"), "{code:?} {said}");
    let (code, said) = run(&["--kiwi-bin", "/bin/true"]);
    assert!(code == Some(64) && said.contains("--backend kiwi"), "{code:?} {said}");
    // A program that exits immediately with an error message.
    let (code, said) = run(&["--backend", "kiwi", "--kiwi-bin", "/bin/cat"]);
    assert!(
        code == Some(1) && said.contains("exited with code") && said.contains("--config"),
        "{code:?} {said}"
    );
}

#[test]
fn a_demo_runs_on_a_registered_storage() {
    let (dir, port) = (tempfile::tempdir().unwrap(), free_port());
    let mut command = Command::new(beside_tests("raft-proxy-redb"));
    command.args(["demo", "--backend", "redb", "--port", &port.to_string(), "--dir"]).arg(dir.path());
    let mut demo = Parent(command.stdout(Stdio::piped()).stdin(Stdio::null()).spawn().unwrap());
    let mut lines = BufReader::new(demo.0.stdout.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().contains("Ctrl-C")));
    assert_eq!(ask(&mut connect(port), "INCR n"), Ok(1));
    assert_eq!(ask(&mut connect(port + 2), "GET n"), Ok(1));
    assert_eq!(ask::<Vec<String>>(&mut connect(port), "CONFIG GET storage.kind").unwrap()[1], "redb");
    demo.interrupt();
}

#[test]
fn a_demo_with_shards_divides_the_slots_and_keeps_them_over_a_restart() {
    let (dir, port) = (tempfile::tempdir().unwrap(), free_port());
    for round in 1..=2 {
        let mut command = Command::new(binary());
        command
            .args(["demo", "--shards", "3", "--nodes", "1", "--port", &port.to_string(), "--dir"])
            .arg(dir.path());
        let mut demo = Parent(command.stdout(Stdio::piped()).stdin(Stdio::null()).spawn().unwrap());
        let mut lines = BufReader::new(demo.0.stdout.take().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap().contains("Ctrl-C")));
        for (key, own) in ["b", "c", "a"].into_iter().zip(port..) {
            assert_eq!(ask(&mut connect(own), &format!("INCR {key}")), Ok(round));
        }
        let elsewhere = ask::<i64>(&mut connect(port), "GET a").unwrap_err();
        assert_eq!(elsewhere.redirect_node(), Some((&*format!("127.0.0.1:{}", port + 2), 15495)));
        demo.interrupt();
    }
}

#[test]
fn a_demo_with_sites_keeps_its_active_one_over_a_restart() {
    let (dir, port) = (tempfile::tempdir().unwrap(), free_port());
    for (shape, leading) in
        [("--sites 2 --shards 2 --nodes 1", "site a  leader"), ("--nodes 1", "site b  leader")]
    {
        let mut command = Command::new(binary());
        command
            .arg("demo")
            .args(shape.split(' '))
            .args(["--port", &port.to_string(), "--dir"])
            .arg(dir.path());
        let mut demo = Parent(command.stdout(Stdio::piped()).stdin(Stdio::null()).spawn().unwrap());
        let mut lines = BufReader::new(demo.0.stdout.take().unwrap()).lines();
        let said = lines.by_ref().map(Result::unwrap).take_while(|line| !line.contains("Ctrl-C"));
        assert_eq!(said.filter(|line| line.contains(leading)).count(), 2);
        succeeded(run(&["ctl", "site", "switch", "b", "--addr", &format!("127.0.0.1:{port}")]));
        demo.interrupt();
    }
}
