//! `raft-proxy export` and `redis-cli --rdb`.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use tests::cli::assert_exits;
use tests::cluster::{Cluster, binary};
use tests::contents::{self, Contents};
use tests::engine::{self, Engine};
use tests::raw::Client;
use tests::stock::{Flavor, Stock};

use super::{assert_holds, node, sample};

pub(super) fn raft_proxy(dir: &Path, args: &str) -> Output {
    Command::new(binary()).args(args.split(' ')).current_dir(dir).output().unwrap()
}

/// Runs `raft-proxy export`, which must succeed. Returns its output and the file.
pub(super) fn export(dir: &Path, options: &str) -> (String, Vec<u8>) {
    let output = raft_proxy(dir, &format!("export out.rdb --force {options}"));
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (text, fs::read(dir.join("out.rdb")).unwrap())
}

fn redis_cli(flavor: Flavor, port: u16, option: &str) -> Vec<u8> {
    let dir = tempfile::tempdir().unwrap();
    let mut command = Command::new(flavor.program("redis-cli"));
    command.args(["-p", &port.to_string(), option, "out.rdb"]).current_dir(dir.path());
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    fs::read(dir.path().join("out.rdb")).unwrap()
}

pub(super) fn load(flavor: Flavor, file: &[u8]) -> Stock {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("dump.rdb"), file).unwrap();
    Stock::start_in(flavor, dir, &["--sanitize-dump-payload", "yes"])
}

#[track_caller]
fn assert_loads(flavor: Flavor, file: &[u8], expected: &Contents) {
    assert_holds(&load(flavor, file), expected);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn every_server_loads_an_export() {
    engine::on_each(|engine| {
        let cluster = node(engine);
        let (dir, port) = (tempfile::tempdir().unwrap(), cluster.nodes[0].port);
        let (dir, from) = (dir.path(), format!("--from 127.0.0.1:{port}"));
        assert_loads(Flavor::Redis7, &export(dir, &from).1, &Contents::default());

        sample::write_portable(&mut Client::connect(port));
        cluster.settle();
        let expected = contents::of(port);
        let (report, file) = export(dir, &format!("{from} --json"));
        let report: serde_json::Value = serde_json::from_str(&report).unwrap();
        assert_eq!((&report["keys"], &report["libraries"]), (&expected.keys().into(), &2.into()));
        assert_eq!((&report["bytes"], &report["databases"]), (&file.len().into(), &16.into()));
        assert_eq!(report["servers"].as_array().unwrap().len(), 4);
        let libraries = Contents { libraries: expected.libraries.clone(), ..Contents::default() };
        for flavor in Flavor::ALL {
            assert_loads(flavor, &file, &expected);
            assert!(redis_cli(flavor, port, "--rdb") == file, "{flavor:?}");
            assert_loads(flavor, &redis_cli(flavor, port, "--functions-rdb"), &libraries);
        }

        sample::write_version_specific(&mut Client::connect(port));
        let expected = contents::of(port);
        let (report, file) = export(dir, &from);
        assert!(report.contains("loads on redis-8.8, with") && file.starts_with(b"REDIS0014"), "{report}");
        assert_loads(Flavor::Redis8, &file, &expected);
        assert!(redis_cli(Flavor::Redis8, port, "--rdb") == file);
        assert_loads(Flavor::Valkey9, &export(dir, &format!("{from} --for valkey-9.1")).1, &expected);
        let (report, file) = export(dir, &format!("{from} --for redis-7.0 --drop-field-ttls"));
        assert!(report.contains("4 hash fields were exported without their expiry times"), "{report}");
        assert_loads(Flavor::Redis7, &file, &expected);
    });
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_backup_is_converted_and_a_failure_leaves_no_file() {
    let mut cluster: Cluster = node(Engine::Embedded);
    let (dir, port) = (tempfile::tempdir().unwrap(), cluster.nodes[0].port);
    let (dir, from) = (dir.path(), format!("--from 127.0.0.1:{port}"));
    sample::write_portable(&mut Client::connect(port));
    sample::write_version_specific(&mut Client::connect(port));
    let (_, file) = export(dir, &from);
    assert!(raft_proxy(dir, &format!("backup {from} backup")).status.success());
    cluster.stop(0);
    let piped = raft_proxy(dir, "export - --backup backup");
    assert!(piped.status.success() && piped.stdout == file, "{}", piped.stderr.escape_ascii());

    let backup = fs::read(dir.join("backup")).unwrap();
    fs::write(dir.join("truncated"), &backup[..backup.len() - 20]).unwrap();
    for (args, code, reason) in [
        ("out.rdb --backup backup", 1, "already exists"),
        ("out.rdb --force --backup truncated", 1, "malformed snapshot"),
        ("new.rdb --backup backup --for redis-7.0", 1, "4 hash fields have expiry times"),
        ("new.rdb --backup backup --for valkey-9", 1, "use --for valkey-9.0 or valkey-9.1"),
        ("new.rdb --backup backup --drop-field-ttls", 64, "needs --for redis-7.0"),
        (&format!("new.rdb {from}"), 1, "cannot connect"),
    ] {
        let output = raft_proxy(dir, &format!("export {args}"));
        assert_exits(&output, code, reason);
    }
    assert_eq!(fs::read_dir(dir).unwrap().count(), 3);
    assert!(fs::read(dir.join("out.rdb")).unwrap() == file);
}
