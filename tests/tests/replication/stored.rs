//! This version opens the data written by earlier versions. `tests/stored/README.md` explains how the fixtures are
//! made.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::UNIX_EPOCH;

use raft::version::{CURRENT, PREVIOUS};
use tests::ask::{ask, wait_for};
use tests::cli::{stderr, succeeded};
use tests::clock_shim::ClockShim;
use tests::cluster::{Cluster, beside_tests, binary};
use tests::engine::Engine;
use tests::{http, process};

type Settings = &'static [(&'static str, &'static str)];

/// A member that was killed, so that opening it replays its log.
const CRASHED: &str = "crashed";
/// A member on the example plug-in.
const BYTE_MAP: &str = "byte-map";
/// A member beside a Kiwi, with an archive of its values.
const KIWI_MEMBER: &str = "kiwi-member";
/// The members that archive their logs and keep a metric history, each with the file name of its backup.
const BACKED_UP: [(&str, &str); 2] = [("member", "backup.snap"), (KIWI_MEMBER, "kiwi-backup.snap")];

/// The fixture directories, each with its engine and required settings.
const FIXTURES: [(&str, Engine, Settings); 6] = [
    ("member", Engine::Embedded, &[]),
    (CRASHED, Engine::Embedded, &[]),
    ("alone", Engine::Embedded, &[("cluster.enabled", "false")]),
    ("beside-kiwi", Engine::StandIn, &[("storage.keep_values", "0")]),
    (BYTE_MAP, Engine::Redb, &[]),
    (KIWI_MEMBER, Engine::StandIn, &[("storage.keep_values", "0"), ("raft.incremental_snapshot_bytes", "0")]),
];

/// The folders of `tests/stored`, oldest first.
const RELEASES: [&str; 5] = ["0.1.0", "962ff66", "80ee39d", "a5319ab", "2e1ef845"];

/// Every type, long and short, with and without deadlines.
const CONTENT: &[&str] = &[
    "SET short value",
    "SET leaves value EX 1000000000",
    "SETRANGE long 300000 end",
    "RPUSH list a b c d e",
    "LREM list 1 c",
    "SADD set a b c 1 2 3",
    "HSET hash field value another 17",
    "HINCRBY hash another 25",
    "ZADD zset 1.5 a -inf b 3e300 c",
    "ZINCRBY zset 0.1 a",
    "EXPIRE hash 1000000000",
    "SETBIT bits 77 1",
    "XADD stream * field value",
    "XADD stream * field another",
    "XGROUP CREATE stream group 0",
    "XREADGROUP GROUP group consumer COUNT 1 STREAMS stream >",
    "PFADD visitors a b c",
    "GEOADD places 13.36 38.11 Palermo",
    "HEXPIRE hash 900000000 FIELDS 1 field",
    "COPY hash hash DB 3",
    "SCRIPT LOAD return(1)",
    r#"JSON.SET document $ {"text":"a","list":[1,2.5,null],"nested":{"flag":true}}"#,
    r#"VADD films VALUES 2 1 0 metropolis SETATTR {"year":1927}"#,
    r#"VADD films VALUES 2 1 1 alien SETATTR {"year":1979}"#,
    "VADD binary VALUES 3 1 -2 3 element BIN",
    "VADD reduced REDUCE 2 VALUES 4 1 2 3 4 element NOQUANT",
    "BF.RESERVE sparse 0.001 100000",
    "BF.ADD sparse item",
    "BF.INSERT valkey TIGHTENING 0.25 ITEMS item",
];

/// Stores results that differ between cluster versions: its log entries must replay as they were first applied.
const VERSIONED_SCRIPT: &str =
    "redis.call('RPUSH','results',redis.call('TIME')[2],redis.call('TIME')[2],redis.call('PUBLISH','c','m'))";

fn stored() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("stored")
}

fn tar(args: &[&str], directory: &Path) {
    let done = Command::new("tar").args(args).current_dir(directory).status().unwrap();
    assert!(done.success(), "tar {args:?}: {done}");
}

fn digest(cluster: &Cluster) -> String {
    let (_, digest): (u64, String) = ask(&mut cluster.connect(0), "RAFT.DIGEST").unwrap();
    digest
}

/// Collections that are too large to be packed, a document change, and a value that is uploaded in chunks.
fn write_large_content(connection: &mut redis::Connection, round: u32) {
    let pairs: Vec<(u32, String)> = (0..300).map(|index| (index % 70, format!("{round}:{index}"))).collect();
    for command in ["ZADD", "SADD", "RPUSH"] {
        redis::cmd(command).arg(format!("large:{command}")).arg(&pairs).exec(connection).unwrap();
    }
    let fields: Vec<_> = pairs.iter().map(|(value, field)| (field, value)).collect();
    redis::cmd("HSET").arg("large:HSET").arg(fields).exec(connection).unwrap();
    for (number, name) in &pairs {
        ask::<()>(connection, &format!("VADD large:VADD VALUES 3 {number} {round} 1 {name}")).unwrap();
        ask::<()>(connection, &format!("BF.ADD large:BF.ADD {name}")).unwrap();
    }
    // Edits this far from both ends split the list into spans.
    let list = format!("split:{round}");
    redis::cmd("RPUSH").arg(&list).arg(Vec::from_iter(0..2000)).exec(connection).unwrap();
    for edit in ["LINSERT {} BEFORE 700 inserted", "LREM {} 1 1300"] {
        ask::<()>(connection, &edit.replace("{}", &list)).unwrap();
    }
    ask::<redis::Value>(connection, &format!("JSON.ARRAPPEND document $.list {round}")).unwrap();
    if round == 1 {
        redis::cmd("SET").arg("uploaded").arg(vec![b'x'; 2_200_000]).exec(connection).unwrap();
    }
}

/// Whether the metric history has a sample of the `GEOADD` in [`CONTENT`].
fn has_metric_history(cluster: &Cluster) -> bool {
    let path = "/metrics/history?name=raft_proxy_commands_total&from=-1h";
    http::get(cluster.http(0), path).body.contains("geoadd")
}

fn backup_info(cluster: &Cluster, name: &str) -> u64 {
    let info: redis::InfoDict = ask(&mut cluster.connect(0), "INFO backup").unwrap();
    info.get(name).unwrap()
}

/// A member that archives its log to `archive` in its directory, and keeps a metric history.
fn with_archive_and_history(mut cluster: Cluster) -> Cluster {
    let node = &mut cluster.nodes[0];
    let archive = node.dir.join("archive");
    fs::create_dir_all(&archive).unwrap();
    node.set("backup.destination", archive.to_str().unwrap());
    node.set("backup.log_interval", "500ms");
    node.set("metrics.history_interval", "1s");
    cluster.with_http()
}

fn write_content(cluster: &Cluster) {
    let mut connection = cluster.connect(0);
    for line in CONTENT {
        ask::<redis::Value>(&mut connection, line).unwrap();
    }
    let library = "#!lua name=kept\nredis.register_function('one', function() return 1 end)";
    redis::cmd("FUNCTION").arg("LOAD").arg(library).exec(&mut connection).unwrap();
    // The first round ends up in a snapshot and the second only in the log. Each creates and deletes a key.
    for round in 0..2 {
        write_large_content(&mut connection, round);
        for index in 0..200 {
            ask::<redis::Value>(&mut connection, &format!("SET key:{index} {round}")).unwrap();
        }
        ask::<redis::Value>(&mut connection, "SET gone x").unwrap();
        ask::<redis::Value>(&mut connection, "DEL gone").unwrap();
        ask::<redis::Value>(&mut connection, &format!("EVAL {VERSIONED_SCRIPT}--{round} 0")).unwrap();
        if round == 0 {
            let _: redis::RedisResult<redis::Value> = ask(&mut connection, "RAFT.SNAPSHOT CREATE");
        }
    }
}

/// Generates the fixtures for the binaries in `BIN_DIR`, under the version name `STORED_AS`.
#[test]
#[ignore = "manual: see tests/stored/README.md"]
fn generate_fixtures() {
    let name = std::env::var("STORED_AS").expect("STORED_AS names the version");
    let version = stored().join(name);
    fs::create_dir_all(&version).unwrap();
    for (kept, engine, settings) in FIXTURES {
        let mut cluster = Cluster::prepare(&[engine], settings);
        let backup = BACKED_UP.iter().find(|(name, _)| *name == kept).map(|(_, file)| version.join(file));
        if backup.is_some() {
            cluster = with_archive_and_history(cluster);
        }
        cluster.launch_each();
        wait_for("it serves", || ask::<String>(&mut cluster.connect(0), "SET serves yes").is_ok());
        if kept == KIWI_MEMBER {
            wait_for("the archive of values", || cluster.backend(0, "snapshots") == "incremental");
        }
        if backup.is_some() {
            wait_for("a backup", || backup_info(&cluster, "backup_last_success_time") > 0);
        }
        write_content(&cluster);
        if engine.is_kiwi() {
            cluster.settle();
        }
        let of = digest(&cluster);
        if let Some(file) = backup {
            let applied = cluster.status(0).unwrap().applied;
            wait_for("the archive", || backup_info(&cluster, "backup_archived_index") >= applied);
            wait_for("a sample", || has_metric_history(&cluster));
            let (from, file) = (cluster.address(0), file.to_str().unwrap());
            succeeded(tests::cli::run(&["backup", "--force", "--from", &from, file]));
        }
        if kept == CRASHED {
            cluster.kill(0)
        } else {
            cluster.stop(0)
        }
        drop(cluster.nodes[0].kiwi.take());
        fs::write(cluster.nodes[0].dir.join("digest"), of).unwrap();
        let archive = version.join(format!("{kept}.tar.gz"));
        let archive = archive.to_str().unwrap();
        tar(
            &[
                "czf",
                archive,
                "--exclude=LOG",
                "--exclude=LOG.old*",
                "--exclude=OPTIONS-*",
                "--exclude=./log",
                ".",
            ],
            &cluster.nodes[0].dir,
        );
    }
}

fn versions_since(first: &str) -> Vec<PathBuf> {
    let folders = fs::read_dir(stored()).unwrap().filter(|entry| entry.as_ref().unwrap().path().is_dir());
    assert_eq!(folders.count(), RELEASES.len(), "RELEASES must list every folder");
    let first = RELEASES.iter().position(|release| *release == first).unwrap();
    RELEASES[first..].iter().map(|release| stored().join(release)).collect()
}

/// Queries the types that a release had. An equal digest does not show that they are still hashed and searched alike.
fn assert_newer_types(cluster: &Cluster, version: &PathBuf) {
    let mut connection = cluster.connect(0);
    let mut read = |line| ask::<Vec<String>>(&mut connection, line).unwrap();
    if versions_since("80ee39d").contains(version) {
        assert_eq!(read("JSON.GET document $.list"), ["[[1,2.5,null,0,1]]"]);
    }
    if versions_since("a5319ab").contains(version) {
        assert_eq!(read("VSIM films VALUES 2 1 0"), ["metropolis", "alien"]);
        assert_eq!(read("VSIM films VALUES 2 1 0 FILTER .year>1950"), ["alien"]);
        assert_eq!(read("VSIM large:VADD VALUES 3 0 1 1 COUNT 2"), ["1:0", "1:140"]);
        assert_eq!(read("BF.MEXISTS sparse item absent"), ["1", "0"]);
        assert_eq!(read("BF.MEXISTS valkey item absent"), ["1", "0"]);
        assert_eq!(read("BF.MEXISTS large:BF.ADD 0:0 1:299 absent"), ["1", "1", "0"]);
    }
    if versions_since("2e1ef845").contains(version) {
        assert_eq!(read("LRANGE split:0 699 701"), ["699", "inserted", "700"]);
        assert_eq!(read("LRANGE split:1 1300 1301"), ["1299", "1301"]);
    }
}

/// The reads start background conversions, and the node is killed while or after they run.
fn survives_finalization_and_conversion(cluster: &mut Cluster, expected: &str) {
    cluster.launch_each();
    cluster.leader();
    ask::<String>(&mut cluster.connect(0), "RAFT.CLUSTER VERSION FINALIZE").unwrap();
    cluster.wait_for_newest_version();
    for _ in 0..2 {
        let mut connection = cluster.connect(0);
        let mut read = |line| ask::<Vec<String>>(&mut connection, line).unwrap();
        assert_eq!(read("ZRANGE zset 0 -1"), ["b", "a", "c"]);
        assert_eq!((read("SMEMBERS set").len(), read("HGETALL hash").len()), (6, 4));
        assert_eq!(digest(cluster), expected);
        cluster.kill(0);
        cluster.launch_each();
        cluster.leader();
    }
}

/// The steps of a log's conversion, and the first writes after it. A start gets past one more each time.
const CONVERSION: [&str; 9] = [
    "log-segment-started",
    "log-conversion-written",
    "log-conversion-committed",
    "log-conversion-cleared",
    "log-conversion-copied:2",
    "log-conversion-installed",
    "log-segment-started",
    "log-appended",
    "log-appended:2",
];

fn kill_at_each_step_of_the_conversion(cluster: &mut Cluster) {
    for step in CONVERSION {
        cluster.nodes[0].stop_at = Some(step.to_owned());
        cluster.launch_each();
        wait_for(step, || process::hangs(cluster.pid(0)));
        cluster.kill(0);
    }
    cluster.nodes[0].stop_at = None;
}

fn directories_open_with_all_their_data(release: &str) {
    let version = stored().join(release);
    for (kept, engine, settings) in FIXTURES {
        let first = match kept {
            CRASHED => "962ff66",
            BYTE_MAP => "a5319ab",
            KIWI_MEMBER => "2e1ef845",
            _ => "0.1.0",
        };
        if !versions_since(first).contains(&version) {
            continue;
        }
        let is_member = kept != "alone";
        for is_killed in [false, true].into_iter().filter(|is_killed| is_member || !is_killed) {
            println!("{kept}, killed during the conversion: {is_killed}");
            let mut cluster = Cluster::prepare(&[engine], settings);
            let dir = cluster.nodes[0].dir.clone();
            fs::create_dir_all(&dir).unwrap();
            tar(&["xzf", version.join(format!("{kept}.tar.gz")).to_str().unwrap()], &dir);
            let expected = fs::read_to_string(dir.join("digest")).unwrap();
            if is_killed {
                kill_at_each_step_of_the_conversion(&mut cluster);
            }
            for round in 0..2 {
                cluster.launch_each();
                // Use a temporary key, because rewriting an existing one could change its revision and thus the digest.
                let write = |line: &str| ask::<redis::Value>(&mut cluster.connect(0), line).is_ok();
                wait_for(kept, || write("SET written yes") && write("DEL written"));
                assert_eq!(digest(&cluster), expected, "in round {round}");
                assert_newer_types(&cluster, &version);
                // Only the previous release's version waits for an operator.
                let served = if RELEASES.last() == Some(&release) { PREVIOUS } else { CURRENT };
                if is_member {
                    assert_eq!(cluster.status(0).unwrap().cluster_version, served);
                }
                // The next round reopens what this version has written.
                cluster.stop(0);
            }
            if is_member && !is_killed {
                survives_finalization_and_conversion(&mut cluster, &expected);
            }
        }
    }
}

#[test]
fn directories_of_a43e7de_open_with_all_their_data() {
    directories_open_with_all_their_data("0.1.0");
}

#[test]
fn directories_of_962ff66_open_with_all_their_data() {
    directories_open_with_all_their_data("962ff66");
}

#[test]
fn directories_of_80ee39d_open_with_all_their_data() {
    directories_open_with_all_their_data("80ee39d");
}

#[test]
fn directories_of_a5319ab_open_with_all_their_data() {
    directories_open_with_all_their_data("a5319ab");
}

#[test]
fn directories_of_2e1ef845_open_with_all_their_data() {
    directories_open_with_all_their_data("2e1ef845");
}

/// The folder, name and backup of each member that has a backup, from a release on.
fn backed_up_since(first: &str) -> Vec<(PathBuf, &'static str, &'static str)> {
    let with =
        |first, (kept, backup)| versions_since(first).into_iter().map(move |version| (version, kept, backup));
    with(first, BACKED_UP[0]).chain(with("2e1ef845", BACKED_UP[1])).collect()
}

#[test]
fn archived_logs_and_metric_histories_of_earlier_versions_are_read() {
    for (version, kept, _) in backed_up_since("80ee39d") {
        let (_, engine, settings) = FIXTURES.into_iter().find(|(name, ..)| *name == kept).unwrap();
        let mut cluster = Cluster::prepare(&[engine], settings).with_http();
        let (clocks, dir) = (ClockShim::give_all(&mut cluster), cluster.nodes[0].dir.clone());
        fs::create_dir_all(&dir).unwrap();
        tar(&["xzf", version.join(format!("{kept}.tar.gz")).to_str().unwrap()], &dir);
        let mut export = Command::new(binary());
        export
            .args(["archive", "export", "exported", "--json", "--backup-destination"])
            .arg(dir.join("archive"));
        let exported = export.current_dir(&dir).output().unwrap();
        assert!(exported.status.success(), "{exported:?}");
        let report: serde_json::Value = serde_json::from_slice(&exported.stdout).unwrap();
        assert_eq!(report["digest"], fs::read_to_string(dir.join("digest")).unwrap());

        // Samples expire, so the node runs a minute after they were written.
        let written = fs::metadata(dir.join("digest")).unwrap().mtime();
        clocks[0].set_ahead((written + 60 - UNIX_EPOCH.elapsed().unwrap().as_secs() as i64) * 1000);
        cluster.launch_all();
        assert!(has_metric_history(&cluster));
    }
}

#[test]
fn backups_of_earlier_versions_are_restored() {
    for (version, kept, backup) in backed_up_since("0.1.0") {
        let mut cluster = Cluster::prepare(&[Engine::Embedded], &[]);
        let dir = cluster.nodes[0].dir.clone();
        fs::create_dir_all(&dir).unwrap();
        let config = dir.join("cluster.conf");
        let (data, member) = (dir.join("data"), format!("1=127.0.0.1:{}", cluster.nodes[0].raft_port));
        let text = format!("[node]\nid = 1\ndata_dir = {data:?}\n[cluster]\nmembers = [{member:?}]\n");
        fs::write(&config, text).unwrap();
        let restored = Command::new(beside_tests("raft-proxy"))
            .arg("restore")
            .arg(version.join(backup))
            .arg("--config")
            .arg(&config)
            .output()
            .unwrap();
        assert!(restored.status.success(), "{}", stderr(&restored));
        tar(&["xzf", version.join(format!("{kept}.tar.gz")).to_str().unwrap(), "./digest"], &dir);
        cluster.launch_all();
        cluster.wait_for_newest_version();
        assert_eq!(digest(&cluster), fs::read_to_string(dir.join("digest")).unwrap());
        assert_newer_types(&cluster, &version);
    }
}
