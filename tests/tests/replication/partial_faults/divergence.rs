//! Replicas that differ are found and repaired. Differences are planted in the storage of a stopped node.

mod copies;
mod disputes;

use std::fs::{self, File};
use std::time::Duration;

use adapter::memory::MemoryAdapter;
use adapter::{Adapter, Batch, CommandBuffer, Reply, Run};
use conf::{ClusterConfig, StorageKind};
use tests::ask::{ask, text_of, wait_for};
use tests::cluster::{Cluster, divergence_in};
use tests::engine::{self, Engine};
use tests::ledger::Ledgers;
use tests::process;
use tokio::runtime::Runtime;

use super::{metric, wait_for_alarm, wait_for_no_alarm, wait_for_repairs};

const LAST_PASS: &str = "raft_proxy_last_comparison_time_seconds";

/// For each type: a write on all nodes, one that is planted, and one whose effects depend on the difference.
const TYPES: [[&str; 3]; 10] = [
    ["SET string 1", "SET string 2", "INCR string"],
    ["HSET hash f 1", "HSET hash f 2", "HINCRBY hash f 1"],
    ["RPUSH list a b", "LSET list 0 c", "LPOP list"],
    ["SADD set a", "SADD set b", "SREM set b"],
    ["ZADD zset 1 a", "ZADD zset 2 a", "ZINCRBY zset 1 a"],
    ["XADD stream 1-1 f v", "XADD stream 1-2 f v", "XADD stream 1-* f v"],
    ["JSON.SET json $ [1]", "JSON.SET json $ [2]", "JSON.ARRAPPEND json $ 3"],
    ["VADD vectors VALUES 1 1 a", "VADD vectors VALUES 1 2 a", "VSETATTR vectors a 1"],
    ["BF.ADD filter a", "BF.ADD filter b", "BF.ADD filter b"],
    ["SET expiry 1", "EXPIRE expiry 9000", "PERSIST expiry"],
];

fn start(engines: &[Engine], settings: &[(&str, &str)]) -> Cluster {
    let mut cluster = Cluster::start_shipped(engines, settings);
    cluster.may_diverge = true;
    cluster
}

/// Restarts a node with writes in its storage that are in no log. They get the revision of the write `at`.
fn plant(cluster: &mut Cluster, index: usize, at: u64, lines: &[&str]) {
    cluster.settle();
    cluster.stop(index);
    let mut config = ClusterConfig::default();
    (config.node.data_dir, config.cluster.enabled) = (cluster.data_dir(index), true);
    if let Some(kiwi) = &cluster.nodes[index].kiwi {
        (config.storage.kind, config.storage.address) = (StorageKind::Kiwi, kiwi.address());
        config.storage.settle_time = Duration::ZERO;
    }
    let mut commands = CommandBuffer::default();
    for line in lines {
        commands.push_in(Some(0), &line.split(' ').map(str::as_bytes).collect::<Vec<_>>());
    }
    let batch = Batch::new(0, 0, [&commands]).at_revision(at).at_version(raft::version::newest());
    Runtime::new().unwrap().block_on(async {
        let storage = adapter::open(&config).unwrap();
        let replies =
            storage.apply(Run { batches: vec![batch], position: storage.applied().position }).await.unwrap();
        assert!(!replies[0].iter().any(Reply::is_error), "{replies:?}");
        storage.flush().await.unwrap();
        storage.close().await;
    });
    cluster.launch(index);
    cluster.leader();
}

/// Writes in one entry, and returns its index.
fn write(cluster: &Cluster, lines: &[&str]) -> u64 {
    let (mut connection, mut transaction) = (cluster.connect(0), redis::pipe());
    transaction.atomic().set("marker", 1);
    for line in lines {
        transaction.add_command(tests::ask::words(line));
    }
    transaction.exec(&mut connection).unwrap();
    ask::<Vec<u64>>(&mut connection, "RAFT.REVISION marker").unwrap()[0]
}

fn evidence(cluster: &Cluster, index: usize) -> Vec<File> {
    let files = fs::read_dir(cluster.data_dir(index)).unwrap().map(Result::unwrap);
    let kept = files.filter(|file| file.file_name().to_string_lossy().starts_with("diverged-"));
    kept.map(|file| File::open(file.path()).unwrap()).collect()
}

fn wait_for_pass(cluster: &Cluster, index: usize) {
    let before = metric(cluster, index, LAST_PASS);
    wait_for("a pass", || metric(cluster, index, LAST_PASS) > before);
}

fn assert_converged(cluster: &Cluster) {
    (0..3).for_each(|index| wait_for_no_alarm(cluster, index));
    cluster.assert_equal_when_settled();
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_write_with_other_effects_is_named_and_repaired_for_each_type() {
    engine::on_each(|engine| {
        let mut cluster = start(&[Engine::Embedded, engine, engine], &[("raft.compare_interval", "0s")]);
        for [common, planted, exposing] in TYPES {
            let at = write(&cluster, &[common]);
            plant(&mut cluster, 2, at, &[planted]);
            let began = std::time::Instant::now();
            let index = write(&cluster, &[exposing, "SET other 1"]);
            let name = exposing.split(' ').next().unwrap();
            let report = format!("log entry {index} ({name}) had different effects on nodes [1, 2]");
            wait_for(&report, || cluster.log(2).contains(&report));
            println!("{name} was reported after {:?}", began.elapsed());
            wait_for_repairs(&cluster, 2, 1);
            assert_converged(&cluster);
        }
        assert!(evidence(&cluster, 0).is_empty() && evidence(&cluster, 1).is_empty());
    });
}

#[test]
#[ignore = "make test-all: fault injection"]
fn the_background_comparison_names_the_keys_and_a_diverged_leader_keeps_its_content() {
    engine::on_each(|engine| {
        let mut cluster = start(&[Engine::Embedded, engine, engine], &[]);
        let more = ["SET missing 1", "HSET field f 1", "XADD group 1-1 f v", "XGROUP CREATE group g 0"];
        let at = write(&cluster, &[&TYPES.map(|[common, ..]| common)[..], &more].concat());
        let more = [
            "DEL missing",
            "HEXPIRE field 9000 FIELDS 1 f",
            "XREADGROUP GROUP g c STREAMS group >",
            "COPY set extra DB 3",
        ];
        plant(&mut cluster, 2, at, &[&TYPES.map(|[_, planted, _]| planted)[..], &more].concat());
        cluster.elect(2);
        let writers = Ledgers::start(3, &cluster.ports());
        cluster.run(0, "CONFIG SET raft.compare_interval 1s");
        wait_for_repairs(&cluster, 2, 1);
        writers.wait_for(50);
        writers.finish().check(&mut cluster.connect(2));
        let report = divergence_in(&cluster.log(2)).unwrap();
        assert!(report.contains("differing keys (14)") && report.contains("'extra' (db 3)"), "{report}");
        for key in
            "string hash list set zset stream json vectors filter expiry missing field group".split(' ')
        {
            assert!(report.contains(&format!("'{key}' (db 0)")), "{key}: {report}");
        }
        assert_converged(&cluster);
        assert_eq!(cluster.get(2, "string").as_deref(), Some("1"));
        let kept = MemoryAdapter::new();
        kept.install_blocking(evidence(&cluster, 2).remove(0)).unwrap();
        let read = Runtime::new().unwrap().block_on(kept.read(0, vec!["GET".into(), "string".into()], 0));
        assert_eq!(read.reply, Reply::Bulk("2".into()));
    });
}

#[test]
#[ignore = "make test-all: fault injection"]
fn without_a_majority_nothing_is_replaced_until_an_operator_chooses() {
    let mut cluster = start(&[Engine::Embedded; 3], &[]);
    let at = write(&cluster, &["MSET a 0 b 0"]);
    plant(&mut cluster, 1, at, &["SET a 1"]);
    plant(&mut cluster, 2, at, &["SET b 2"]);
    cluster.run(0, "CONFIG SET raft.compare_interval 1s");
    for index in 0..3 {
        assert!(wait_for_alarm(&cluster, index, index, "diverged").contains("differing keys (2)"));
    }
    // Two nodes agree on the effects of this write, but not on their content.
    cluster.run(0, "INCR a");
    let before = metric(&cluster, 1, LAST_PASS);
    wait_for("further passes", || metric(&cluster, 1, LAST_PASS) > before + 3.0);
    for (leader, value) in [(0, "1"), (1, "2"), (2, "1")] {
        cluster.elect(leader);
        assert_eq!([0, 1, 2].map(|index| cluster.get(index, "a").unwrap()), [value; 3]);
    }
    for (source, error) in [("1", "another member"), ("9", "does not exist"), ("x", "node id")] {
        let refused =
            text_of(&ask::<()>(&mut cluster.connect(0), &format!("RAFT.NODE REBUILD {source}")).unwrap_err());
        assert!(refused.contains(error), "{refused}");
    }
    assert!((0..3).all(|index| evidence(&cluster, index).is_empty()));
    cluster.run(0, "RAFT.NODE REBUILD 2");
    wait_for_repairs(&cluster, 2, 1);
    assert_converged(&cluster);
    assert_eq!(["a", "b"].map(|key| cluster.get(2, key).unwrap()), ["2", "0"]);
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_repair_survives_a_crash_and_the_diverged_content_is_not_served_again() {
    engine::on_each(|engine| {
        let mut cluster = start(&[engine; 3], &[]);
        for step in ["repair-fetched", "install-filled", "repair-installed"] {
            let at = write(&cluster, &["SET k 1"]);
            cluster.nodes[2].stop_at = Some(step.to_owned());
            plant(&mut cluster, 2, at, &["SET k 7"]);
            write(&cluster, &["INCR k"]);
            wait_for(step, || process::hangs(cluster.pid(2)));
            cluster.kill(2);
            cluster.nodes[2].stop_at = None;
            cluster.launch(2);
            cluster.leader();
            assert_eq!(cluster.get(2, "k").as_deref(), Some("2"));
            wait_for_repairs(&cluster, 2, 1);
            assert!(!cluster.data_dir(2).join("diverged").exists());
            assert_converged(&cluster);
        }
    });
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_pass_of_several_slices_completes_under_writes_on_different_backends() {
    let cluster =
        Cluster::start_shipped(&[Engine::Embedded, Engine::StandIn, Engine::Embedded], &engine::ALL_ON_KIWI);
    let mut connection = cluster.connect(0);
    for database in [0, 5] {
        let fill =
            format!("EVAL redis.call('SELECT',{database})for\ti=1,17000\tdo\tredis.call('SADD',i,i)end 0");
        ask::<()>(&mut connection, &fill).unwrap();
    }
    let writers = Ledgers::start(3, &cluster.ports());
    assert_eq!(metric(&cluster, 1, LAST_PASS), 0.0);
    cluster.run(cluster.leader(), "CONFIG SET raft.compare_interval 1s");
    (0..3).for_each(|index| wait_for("a pass", || metric(&cluster, index, LAST_PASS) > 0.0));
    writers.finish().check(&mut connection);
}

#[test]
#[ignore = "make test-all: slow"]
fn a_pass_resumes_after_a_restart_of_all_members() {
    let mut cluster = Cluster::start_shipped(&[Engine::Embedded; 3], &[]);
    // Each of these keys fills a slice.
    (0..6).for_each(|key| cluster.run(0, &format!("SETRANGE {key} {} x", 16 << 20)));
    let bookmarks = [0, 1, 2].map(|index| cluster.data_dir(index).join("compared"));
    cluster.stop(2);
    cluster.nodes[2].stop_at = Some("slice-compared:2".to_owned());
    cluster.launch(2);
    cluster.leader();
    cluster.settle();
    cluster.run(2, "CONFIG SET raft.compare_interval 1s");
    wait_for("two slices", || process::hangs(cluster.pid(2)));
    (0..3).for_each(|index| cluster.kill(index));
    assert!(bookmarks.iter().all(|path| path.exists()));

    cluster.nodes[2].stop_at = None;
    cluster.launch_all();
    cluster.settle();
    cluster.run(1, "CONFIG SET raft.compare_interval 1s");
    (0..3).for_each(|index| wait_for("a pass", || metric(&cluster, index, LAST_PASS) > 0.0));
    cluster.run(1, "CONFIG SET raft.compare_interval 0s");
    wait_for("the end of the last pass", || !bookmarks.iter().any(|path| path.exists()));
    assert!(cluster.log(1).contains("resuming the comparison of all content"));
}
