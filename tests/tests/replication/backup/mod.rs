//! Backups of running clusters, and new clusters made from them.

mod broken;
mod huge_items;
mod scheduled;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::thread::sleep;
use std::time::Duration;

use tests::ask;
use tests::cli::{assert_exits, stderr, succeeded};
use tests::cluster::{Cluster, binary};
use tests::engine::{self, ALL_ON_KIWI, Engine};
use tests::history::Writers;

/// Builds a `raft-proxy backup` command for a node.
fn backup_command(cluster: &Cluster, index: usize, file: &Path) -> Command {
    let mut command = Command::new(binary());
    command.arg("backup").args(["--from", &cluster.address(index)]);
    command.arg("--json").arg(file).stdin(Stdio::null());
    command
}

fn inspect(file: &Path) -> Output {
    Command::new(binary()).args(["snapshot", "inspect", "--json"]).arg(file).output().unwrap()
}

/// Restores a node that was not started yet, from the settings with which it will run.
fn restore(cluster: &Cluster, index: usize, file: &Path) -> Output {
    cluster.offline_command(index, "restore").arg(file).output().unwrap()
}

/// Restores all nodes of a cluster, starts them, and waits for a leader.
fn restore_all(cluster: &mut Cluster, file: &Path) {
    for index in 0..cluster.nodes.len() {
        succeeded(restore(cluster, index, file));
    }
    cluster.launch_all();
}

fn digest_at(cluster: &Cluster, index: usize, at: u64) -> redis::RedisResult<(u64, String)> {
    redis::cmd("RAFT.DIGEST").arg("AT").arg(at).query(&mut cluster.connect(index))
}

/// Writes the basic types, TTLs, every byte value, a multi-chunk string and a mid-sized hash.
fn fill(connection: &mut redis::Connection) {
    let bytes: Vec<u8> = (0..=255).collect();
    let mut pipe = redis::pipe();
    for n in 0..300 {
        pipe.cmd("SET").arg(format!("string:{n}")).arg(vec![n as u8; n]).ignore();
        pipe.cmd("HSET").arg("hash").arg(format!("field:{n}")).arg(&bytes).ignore();
        pipe.cmd("RPUSH").arg("list").arg(n).ignore();
        pipe.cmd("SADD").arg("set").arg(format!("member:{n}")).ignore();
        pipe.cmd("ZADD").arg("zset").arg(f64::from(n as u32) / 7.0).arg(n).ignore();
    }
    pipe.cmd("SET").arg("big").arg(bytes.repeat(12_000)).arg("EX").arg(100_000).ignore();
    pipe.cmd("EXPIRE").arg("hash").arg(100_000).ignore();
    pipe.cmd("HEXPIRE").arg(&["hash", "100000", "FIELDS", "2", "field:7", "field:250"]).ignore();
    let () = pipe.query(connection).unwrap();
}

/// Verifies the data written by [`fill`].
fn check_filled(connection: &mut redis::Connection) {
    let big: Vec<u8> = redis::cmd("GET").arg("big").query(connection).unwrap();
    assert_eq!(big, (0..=255).collect::<Vec<u8>>().repeat(12_000));
    let ttl: i64 = redis::cmd("TTL").arg("big").query(connection).unwrap();
    assert!((90_000..=100_000).contains(&ttl), "{ttl}");
    let field: Vec<u8> = redis::cmd("HGET").arg("hash").arg("field:299").query(connection).unwrap();
    assert_eq!(field, (0..=255).collect::<Vec<u8>>());
    let fields = ["FIELDS", "3", "field:7", "field:8", "field:250"];
    let lives: [i64; 3] = redis::cmd("HTTL").arg("hash").arg(&fields).query(connection).unwrap();
    assert!(lives[0] > 90_000 && lives[1] == -1 && lives[2] == lives[0], "{lives:?}");
    let list: Vec<i64> = redis::cmd("LRANGE").arg("list").arg(0).arg(-1).query(connection).unwrap();
    assert_eq!(list, (0..300).collect::<Vec<i64>>());
    let score: f64 = redis::cmd("ZSCORE").arg("zset").arg("299").query(connection).unwrap();
    assert!((score - 299.0 / 7.0).abs() < 1e-9);
}

#[test]
#[ignore = "make test-all: load"]
fn a_backup_under_load_from_any_node_contains_every_earlier_acknowledged_write() {
    engine::on_each(back_up_under_load);
}

fn back_up_under_load(engine: Engine) {
    let cluster = Cluster::start_with(&[engine; 3], &ALL_ON_KIWI);
    fill(&mut cluster.connect(0));
    let writers = Writers::start(12, cluster.ports());
    writers.wait_for(300);
    let leader = cluster.leader();
    for (round, node) in [leader, (leader + 1) % 3, leader].into_iter().enumerate() {
        let key = format!("before:{round}");
        let () = redis::cmd("SET").arg(&key).arg("x").query(&mut cluster.connect(round)).unwrap();
        let counter: u64 = redis::cmd("GET").arg("counter:0").query(&mut cluster.connect(leader)).unwrap();
        let file = cluster.dir().join(format!("{round}.backup"));
        let told = cluster.backup(node, &file);
        assert_eq!(told["cluster_id"], cluster.status(node).unwrap().cluster_id);
        assert_eq!(told["members"].as_array().unwrap().len(), 3);
        // Restore to an idle node to verify that the backup is complete and consistent.
        let mut restored = alone(&format!("restored{round}"), cluster.dir());
        restored.restore(&file);
        restored.launch();
        let mut connection = restored.connect();
        check_filled(&mut connection);
        let (index, digest): (u64, String) = redis::cmd("RAFT.DIGEST").query(&mut connection).unwrap();
        assert_eq!((told["index"].as_u64().unwrap(), told["digest"].as_str().unwrap()), (index, &*digest));
        let there: bool = redis::cmd("EXISTS").arg(&key).query(&mut connection).unwrap();
        assert!(there, "what was written before the backup is not in it");
        let restored: u64 = redis::cmd("GET").arg("counter:0").query(&mut connection).unwrap();
        assert!(restored >= counter, "{restored} after {counter}");
    }
    let history = writers.finish();
    history.check(&mut cluster.connect(0));
    cluster.assert_equal_digests();
}

/// A standalone node with its own directory.
struct StandaloneNode {
    port: u16,
    dir: PathBuf,
    child: Option<Child>,
}

fn alone(name: &str, beside: &Path) -> StandaloneNode {
    StandaloneNode { port: tests::ports::free(), dir: beside.join(name), child: None }
}

impl StandaloneNode {
    fn command(&self, what: &str) -> Command {
        let mut command = Command::new(binary());
        command.args([what, "--cluster-enabled", "false", "--listen-resp"]);
        command.arg(format!("127.0.0.1:{}", self.port));
        command.arg("--node-data-dir").arg(&self.dir).stderr(Stdio::null());
        command
    }

    fn restore(&self, file: &Path) {
        succeeded(self.command("restore").arg(file).stderr(Stdio::piped()).output().unwrap());
    }

    fn launch(&mut self) {
        let mut command = self.command("serve");
        self.child = Some(command.arg("--until-stdin-closes").stdin(Stdio::piped()).spawn().unwrap());
    }

    fn connect(&self) -> redis::Connection {
        ask::connect(self.port)
    }
}

impl Drop for StandaloneNode {
    fn drop(&mut self) {
        let killed = self.child.take().map_or(Ok(()), tests::process::kill_running);
        assert!(std::thread::panicking() || killed.is_ok(), "the node exited unexpectedly: {killed:?}");
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn a_cluster_is_restored_on_another_number_of_nodes_and_another_storage_and_back() {
    engine::on_each_kiwi(|engine| {
        let files = tempfile::tempdir().unwrap();
        let (first, second) = (files.path().join("first"), files.path().join("second"));
        // One embedded node.
        let source = Cluster::start(&[Engine::Embedded]);
        fill(&mut source.connect(0));
        let told = source.backup(0, &first);
        let old_id = source.status(0).unwrap().cluster_id;
        let (_, content) = source.digest(0);
        assert_eq!(told["digest"].as_str(), Some(&*content));
        drop(source);

        // Three nodes on a Kiwi each.
        let mut cluster = Cluster::prepare(&[engine; 3], &ALL_ON_KIWI);
        restore_all(&mut cluster, &first);
        let ids: Vec<String> = (0..3).map(|index| cluster.status(index).unwrap().cluster_id).collect();
        assert!(ids.iter().all(|id| *id == ids[0] && *id != old_id), "{ids:?}, was {old_id}");
        for index in 0..3 {
            assert_eq!(cluster.digest(index).1, content);
            check_filled(&mut cluster.connect(index));
        }
        cluster.run(2, "SET after 1");
        cluster.assert_equal_digests();
        for kiwi in cluster.nodes.iter().filter_map(|node| node.kiwi.as_ref()) {
            let length = || ask::ask::<u64>(&mut kiwi.connect(), "STRLEN big").unwrap();
            ask::wait_for("the values on Kiwi", || length() == 256 * 12_000);
        }
        // A restored member keeps its data across a kill.
        let follower = (cluster.leader() + 1) % 3;
        cluster.crash_and_restart(follower);
        cluster.leader();
        let told = cluster.backup(follower, &second);
        assert_eq!(told["cluster_id"].as_str(), Some(&*ids[0]));
        let (_, content) = cluster.digest(follower);
        assert_eq!(told["digest"].as_str(), Some(&*content));
        drop(cluster);

        // Back to the embedded engine.
        let mut back = Cluster::prepare(&[Engine::Embedded; 3], &[]);
        restore_all(&mut back, &second);
        assert_eq!(back.digest(0).1, content);
        check_filled(&mut back.connect(1));
        let after: String = redis::cmd("GET").arg("after").query(&mut back.connect(1)).unwrap();
        assert_eq!(after, "1");
        back.assert_equal_digests();
        // A member that has lost its data cannot rejoin by restoring the original backup again.
        let victim = (back.leader() + 1) % 3;
        back.kill(victim);
        fs::remove_dir_all(back.data_dir(victim)).unwrap();
        assert!(restore(&back, victim, &second).status.success());
        let served = back.command(victim).output().unwrap();
        assert!(!served.status.success() && stderr(&served).contains("its data is lost"), "{served:?}");
    });
}

#[test]
fn a_restore_rejects_existing_data_and_restarts_after_an_interruption() {
    let source = Cluster::start(&[Engine::Embedded]);
    fill(&mut source.connect(0));
    let kept = tempfile::tempdir().unwrap();
    let file = &kept.path().join("backup");
    source.backup(0, file);
    let old_id = source.status(0).unwrap().cluster_id;
    drop(source);
    let mut cluster = Cluster::prepare(&[Engine::Embedded], &[]);
    let data = cluster.data_dir(0);
    // Reusing the source cluster's id is rejected.
    let node = &mut cluster.nodes[0];
    node.settings.push(("cluster.id".to_owned(), old_id.clone()));
    let same = restore(&cluster, 0, file);
    assert_exits(&same, 64, "the id of the cluster that the backup comes from");
    cluster.nodes[0].settings.clear();
    // A directory with an unrelated file is rejected.
    fs::create_dir_all(&data).unwrap();
    fs::write(data.join("photo"), "x").unwrap();
    let used = restore(&cluster, 0, file);
    assert!(!used.status.success() && stderr(&used).contains("is not empty"), "{used:?}");
    fs::remove_file(data.join("photo")).unwrap();
    // Simulate a crash in the middle of a restore.
    assert!(restore(&cluster, 0, file).status.success());
    fs::remove_file(data.join("identity")).unwrap();
    fs::write(data.join("restoring"), "").unwrap();
    let served = cluster.command(0).stdin(Stdio::null()).output().unwrap();
    assert!(!served.status.success());
    assert!(stderr(&served).contains("is half restored from a backup"), "{}", stderr(&served));
    restore_all(&mut cluster, file);
    check_filled(&mut cluster.connect(0));
    // The directory now holds a live cluster's data.
    let again = restore(&cluster, 0, file);
    assert!(!again.status.success() && stderr(&again).contains("is not empty"));
}

#[test]
#[ignore = "make test-all: slow"]
fn replicas_are_compared_at_an_index_during_writes() {
    engine::on_each(|engine| {
        // Each digest waits for 200 more entries, which can take a busy machine longer than the default timeout.
        let settings = [&ALL_ON_KIWI[..], &[("raft.request_timeout", "25s")]].concat();
        let cluster = Cluster::start_with(&[engine; 3], &settings);
        let writers = Writers::start(12, cluster.ports());
        writers.wait_for(200);
        for _ in 0..5 {
            let at = cluster.status(0).unwrap().applied + 200;
            let digests: Vec<(u64, String)> = std::thread::scope(|scope| {
                let cluster = &cluster;
                let asked =
                    [0, 1, 2].map(|index| scope.spawn(move || digest_at(cluster, index, at).unwrap()));
                asked.into_iter().map(|asked| asked.join().unwrap()).collect()
            });
            assert!(digests.iter().all(|digest| *digest == digests[0]), "{digests:?}");
            assert_eq!(digests[0].0, at);
        }
        let error = digest_at(&cluster, 0, 1).unwrap_err().to_string();
        assert!(error.contains("request a later index"), "{error}");
        writers.finish().check(&mut cluster.connect(0));
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn a_snapshot_requested_during_another_is_also_taken() {
    let cluster = Cluster::start(&[Engine::Embedded]);
    let mut connection = cluster.connect(0);
    // These values are slow to compress.
    let value = |seed: u64| -> String {
        let words = (0..6_000).map(|at: u64| (at + seed).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29));
        words.map(|word| format!("{word:016x}")).collect()
    };
    for number in 0..400 {
        let () = ask::ask(&mut connection, &format!("SET large:{number} {}", value(number * 6_000))).unwrap();
    }
    let create = |connection: &mut redis::Connection| -> u64 {
        let () = ask::ask(connection, "SET k v").unwrap();
        ask::ask(connection, "RAFT.SNAPSHOT CREATE").unwrap()
    };
    for pause in [50, 100, 150, 200, 300] {
        let first = create(&mut connection);
        sleep(Duration::from_millis(pause));
        let second = create(&mut connection);
        assert!(first < second);
        ask::wait_for("the second one", || cluster.status(0).is_some_and(|status| status.snapshot >= second));
    }
}
