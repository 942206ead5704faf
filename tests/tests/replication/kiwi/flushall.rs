//! A Kiwi that dies while its sidecar empties it.

use std::time::{Duration, Instant};
use std::{fs, thread};

use redis::Commands;
use tests::ask::{ask, wait_for};
use tests::cluster::{Cluster, WAIT_TIMEOUT};
use tests::engine::{self, ALL_ON_KIWI, Engine};
use tests::kiwi::Kiwi;

/// The size of the write-ahead log of a real Kiwi's last instance.
fn logged_bytes(kiwi: &Kiwi) -> u64 {
    let files = fs::read_dir(kiwi.data_dir().join("2")).unwrap().map(|file| file.unwrap().path());
    let logs = files.filter(|path| path.extension().is_some_and(|extension| extension == "log"));
    logs.map(|path| path.metadata().unwrap().len()).sum()
}

/// A cluster whose Kiwis have all died in a client's `FLUSHALL`, after deleting the markers and before the last keys.
fn interrupted(engine: Engine, nodes: usize) -> Cluster {
    let mut cluster = Cluster::prepare(&vec![engine; nodes], &ALL_ON_KIWI);
    (0..nodes).for_each(|node| cluster.kiwi_mut(node).options = vec!["--exit-in-flush".to_owned()]);
    cluster.launch_all();
    let mut client = cluster.connect(0);
    // A real Kiwi must take long enough to be killed.
    for round in 0..if engine == Engine::Kiwi { 60 } else { 4 } {
        let pairs: Vec<_> = (0..1000).map(|number| (format!("key:{round}:{number}"), number)).collect();
        let () = client.mset(&pairs).unwrap();
        cluster.settle();
    }
    let () = client.set(&[0xff_u8; 127][..], "sorts last").unwrap();
    cluster.settle();
    let logged = |node| (engine == Engine::Kiwi).then(|| logged_bytes(cluster.kiwi(node)));
    let before: Vec<_> = (0..nodes).map(logged).collect();
    let () = ask(&mut client, "FLUSHALL").unwrap();
    // A real Kiwi can finish within one pause of `wait_for`.
    let deadline = Instant::now() + WAIT_TIMEOUT;
    while (0..nodes).any(|node| cluster.kiwi(node).runs()) {
        assert!(Instant::now() < deadline, "a Kiwi is still running");
        thread::sleep(Duration::from_millis(1));
        for (node, before) in before.iter().enumerate() {
            let kiwi = cluster.kiwi_mut(node);
            if !kiwi.is_alive() || before.is_some_and(|before| logged_bytes(kiwi) > before + 60_000) {
                kiwi.kill();
                kiwi.options.clear();
            }
        }
    }
    for node in 0..nodes {
        // On another port, where the sidecar does not find it.
        let kiwi = Kiwi::start(engine, cluster.kiwi(node).data_dir().parent().unwrap(), &[]);
        assert!(keys(&kiwi, "__raft_proxy__:*").is_empty() && !keys(&kiwi, "key:*").is_empty());
    }
    cluster
}

fn keys(kiwi: &Kiwi, pattern: &str) -> Vec<Vec<u8>> {
    kiwi.connect().keys(pattern).unwrap()
}

fn assert_finished(cluster: &Cluster) {
    let () = cluster.connect(cluster.leader()).set("after", "value").unwrap();
    cluster.settle();
    for node in 0..cluster.nodes.len() {
        let mut left = keys(cluster.kiwi(node), "*");
        left.retain(|key| !key.starts_with(b"__raft_proxy__:"));
        assert_eq!(left, [b"after"]);
        assert!(!cluster.log(node).contains("the storage is rebuilt"), "{}", cluster.log(node));
    }
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: slow"]
fn a_sidecar_finishes_an_interrupted_flushall_even_after_its_own_restart() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = interrupted(engine, 3);
        cluster.stop(1);
        cluster.kill(2);
        (0..3).for_each(|node| cluster.kiwi_mut(node).launch());
        (1..3).for_each(|node| cluster.launch(node));
        assert_finished(&cluster);
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn an_interrupted_flushall_is_not_finished_on_another_kiwi() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = interrupted(engine, 2);
        let unmarked = Kiwi::start_anywhere(engine, &[]);
        let () = unmarked.connect().set("precious", "value").unwrap();
        let of_peer = Kiwi::start(engine, cluster.kiwi(1).data_dir().parent().unwrap(), &[]);
        for mut other in [unmarked, of_peer] {
            let before = keys(&other, "*").len();
            other.kill();
            wait_for("no Kiwi", || cluster.backend(0, "state") == "down");
            other.port = cluster.kiwi(0).port;
            other.launch();
            wait_for("the refusal", || cluster.backend(0, "state") == "refused");
            assert_eq!(keys(&other, "*").len(), before);
        }
        (0..2).for_each(|node| cluster.kiwi_mut(node).launch());
        assert_finished(&cluster);
    });
}
