//! A node detects that its Kiwi has lost data, and refills it.

use std::path::Path;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::engine::{self, ALL_ON_KIWI, Engine};
use tests::history::Writers;
use tests::kiwi::Kiwi;

use crate::copy_dir;

/// A snapshot every few hundred entries.
const FREQUENT_SNAPSHOTS: [(&str, &str); 2] =
    [("raft.snapshot_log_bytes", "64KiB"), ("raft.keep_entries", "10")];

/// A way for a Kiwi to lose data without its node being notified.
#[derive(Clone, Copy, Debug)]
enum Loss {
    Flushed,
    OneKeyRemoved,
    Wiped,
    OlderCopy,
    PowerCut,
}

/// Causes the loss. `copy` is an older copy of the data directory.
fn inflict(loss: Loss, kiwi: &mut Kiwi, copy: &Path) {
    match loss {
        Loss::Flushed => redis::cmd("FLUSHALL").query(&mut kiwi.connect()).unwrap(),
        Loss::OneKeyRemoved => redis::cmd("DEL").arg("early").query(&mut kiwi.connect()).unwrap(),
        Loss::Wiped => {
            kiwi.kill();
            std::fs::remove_dir_all(kiwi.data_dir()).unwrap();
            kiwi.launch();
        }
        Loss::OlderCopy => {
            kiwi.kill();
            copy_dir(copy, &kiwi.data_dir());
            kiwi.launch();
        }
        Loss::PowerCut => {
            kiwi.cut_power();
            kiwi.launch();
        }
    }
}

fn recovers_from(loss: Loss, engine: Engine, settings: &[(&str, &str)]) {
    let settings = [&ALL_ON_KIWI, settings].concat();
    let mut cluster = Cluster::start_with(&[engine; 3], &settings);
    let victim = (cluster.leader() + 1) % 3;
    let mut client = cluster.connect(victim);
    let () = redis::cmd("SET").arg("early").arg("value").query(&mut client).unwrap();
    cluster.settle();
    let copy = cluster.dir().join("copy");
    cluster.kiwi_mut(victim).kill();
    copy_dir(&cluster.kiwi(victim).data_dir(), &copy);
    cluster.kiwi_mut(victim).launch();
    cluster.settle();
    let flushes = |cluster: &Cluster| -> u64 { cluster.backend(victim, "flushes").parse().unwrap() };
    let before = flushes(&cluster);
    let writers = Writers::start(8, cluster.ports());
    writers.wait_for(200);
    for field in 0..200 {
        let name = format!("f{field}");
        let () = redis::cmd("HSET").arg("hash").arg(&name).arg(name.repeat(20)).query(&mut client).unwrap();
        let () = redis::cmd("RPUSH").arg("list").arg(name.repeat(10)).query(&mut client).unwrap();
    }
    // If Kiwi was killed during a flush, flushing pauses for a while.
    wait_for("newer data is on the Kiwi", || flushes(&cluster) > before + 1);
    if matches!(loss, Loss::PowerCut) {
        wait_for("a flush that a power cut undoes", || is_unmarked_flush(&cluster, victim, flushes));
    }
    inflict(loss, cluster.kiwi_mut(victim), &copy);
    let cure =
        if matches!(loss, Loss::OneKeyRemoved) { "repaired a key" } else { "the storage has been rebuilt" };
    wait_until_logged(&cluster, victim, cure);
    writers.wait_for(100);
    let history = writers.finish();
    cluster.settle();
    history.check(&mut cluster.connect(victim));
    cluster.assert_equal_digests();
    let on_kiwi: Vec<String> =
        redis::cmd("LRANGE").arg("list").arg(0).arg(-1).query(&mut cluster.kiwi(victim).connect()).unwrap();
    assert_eq!(on_kiwi.len(), 200, "{loss:?}");
    assert!(on_kiwi.iter().enumerate().all(|(at, value)| *value == format!("f{at}").repeat(10)));
}

/// Waits for a flush after the journal's last mark, which a power cut will undo. Returns false if the next mark, a
/// second later, may already cover it.
fn is_unmarked_flush(cluster: &Cluster, victim: usize, flushes: impl Fn(&Cluster) -> u64) -> bool {
    let journal = cluster.kiwi(victim).data_dir().join("journal");
    // A mark is a zero-length record.
    wait_for("a mark", || std::fs::read(&journal).unwrap().ends_with(&[0; 4]));
    let (marked, before) = (Instant::now(), flushes(cluster));
    wait_for("a flush", || flushes(cluster) > before + 1);
    marked.elapsed() < Duration::from_millis(800)
}

/// Waits for the repair, and checks that reads return the correct value or an error until then.
fn wait_until_logged(cluster: &Cluster, victim: usize, cure: &str) {
    let mut client = cluster.connect(victim);
    wait_for(cure, || {
        let seen: Result<Option<String>, _> = redis::cmd("GET").arg("early").query(&mut client);
        let is_right = seen.as_ref().map(|value| value.as_deref() == Some("value"));
        assert!(is_right.unwrap_or(true), "{seen:?}");
        is_right == Ok(true) && cluster.log(victim).contains(cure)
    });
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_kiwi_that_was_flushed_is_refilled() {
    engine::on_each_kiwi(|engine| recovers_from(Loss::Flushed, engine, &[]));
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_kiwi_that_was_wiped_is_filled_from_snapshot_and_log() {
    engine::on_each_kiwi(|engine| recovers_from(Loss::Wiped, engine, &FREQUENT_SNAPSHOTS));
}

#[test]
#[ignore = "make test-all: fault injection"]
fn an_older_copy_of_a_kiwi_is_noticed_and_replaced() {
    engine::on_each_kiwi(|engine| recovers_from(Loss::OlderCopy, engine, &[]));
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_read_detects_a_value_deleted_directly_from_kiwi() {
    engine::on_each_kiwi(|engine| recovers_from(Loss::OneKeyRemoved, engine, &FREQUENT_SNAPSHOTS));
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_kiwi_that_lost_its_tail_in_a_power_cut_is_refilled() {
    // Only the stand-in can lose power.
    recovers_from(Loss::PowerCut, Engine::StandIn, &[]);
}

/// Kiwi may execute a rejected write later, overwriting newer acknowledged ones.
#[test]
#[ignore = "make test-all: fault injection"]
fn a_write_that_kiwi_executes_late_never_overwrites_newer_data() {
    // Only the stand-in can be made to do this. Here it drops a rejected write after one second.
    let mut cluster = Cluster::prepare(&[Engine::StandIn], &ALL_ON_KIWI);
    cluster.kiwi_mut(0).options =
        ["--unavailable-for", "0.5", "--queued-for", "1"].map(str::to_owned).to_vec();
    cluster.nodes[0].set("storage.settle_time", "1500ms");
    cluster.launch_all();
    let mut client = cluster.connect(0);
    for round in 0..4 {
        let deadline = Instant::now() + Duration::from_millis(1500);
        let mut number = 0;
        while Instant::now() < deadline {
            number += 1;
            if number == 3 {
                cluster.kiwi(0).signal(Signal::SIGUSR2);
            }
            for key in 0..20 {
                let value = format!("{round}:{number}");
                let () = redis::cmd("SET").arg(format!("k{key}")).arg(value).query(&mut client).unwrap();
                let () = redis::cmd("RPUSH").arg("list").arg(number).query(&mut client).unwrap();
            }
        }
        cluster.settle();
        // Wait until every queued write has run or expired.
        std::thread::sleep(Duration::from_millis(1100));
        let mut plain = cluster.kiwi(0).connect();
        for key in 0..20 {
            let on_kiwi: String = redis::cmd("GET").arg(format!("k{key}")).query(&mut plain).unwrap();
            assert_eq!(on_kiwi, format!("{round}:{number}"), "k{key}");
        }
        let (there, here): (u64, u64) = (
            redis::cmd("LLEN").arg("list").query(&mut plain).unwrap(),
            redis::cmd("LLEN").arg("list").query(&mut client).unwrap(),
        );
        assert_eq!(there, here);
    }
    let log = cluster.log(0);
    assert!(log.contains("Storage unavailable"), "nothing was refused\n{log}");
    assert!(!log.contains("has been rebuilt"), "{log}");
}
