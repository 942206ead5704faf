//! A Redis with every type moves into a cluster under write load and two leader kills, and back again.
//!
//! `DRILL_MB` is its size, and `DRILL_MAX_PAUSE_MS` bounds the pause of writes. `make drill` sets both.

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use tests::ask::wait_within;
use tests::cluster::{Cluster, WAIT_TIMEOUT, binary};
use tests::contents;
use tests::differential::resp::Frame;
use tests::engine::{self, Engine};
use tests::raw::Client;
use tests::stock::{Flavor, Stock};

use super::{Migrate, assert_has, data, info};

const FLAVOR: Flavor = Flavor::Redis8;
/// The size without `DRILL_MB`, in bytes.
const SMALLEST: u64 = 300_000;
/// Up to this size the test holds both contents in memory. Beyond it, `migrate` and digests compare them.
const COMPARED_MB: u64 = 256;

fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap())
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn redis_is_migrated_in_and_back_under_load_and_leader_kills() {
    engine::on_each(drill);
}

/// Writes to the source until it refuses, then to the cluster until that accepts. Returns the time between the last
/// write to the one and the first to the other.
fn write(source: u16, ports: &[u16], rounds: &AtomicU64, interval: Duration) -> Duration {
    let (mut client, mut last) = (Client::connect(source), Instant::now());
    for n in 0.. {
        let replies = client.pipeline(&data::round(FLAVOR, n));
        if let Frame::Integer(_) = replies[0] {
            rounds.fetch_add(1, Relaxed);
        }
        if let Some(error) = replies.iter().find(|reply| matches!(reply, Frame::Error(_))) {
            assert_has(&format!("{error:?}"), &["NOREPLICAS"]);
            break;
        }
        last = Instant::now();
        sleep(interval);
    }
    let mut node = Client::connect(ports[0]);
    tests::ask::wait_for("the first write", || node.ask("DEL no-such-key") == ":0");
    last.elapsed()
}

fn drill(engine: Engine) {
    let (megabytes, max_pause_ms) = (variable("DRILL_MB").unwrap_or(0), variable("DRILL_MAX_PAUSE_MS"));
    let bytes = (megabytes << 20).max(SMALLEST);
    let patience = 4 * WAIT_TIMEOUT + Duration::from_secs(2 * megabytes);
    let began = Instant::now();
    let until = |what: &str, is: &mut dyn FnMut() -> bool| {
        wait_within(patience, what, is);
        println!("{:>7.1} s  {what}", began.elapsed().as_secs_f64());
    };
    // The first snapshot is slow, so that the first kill interrupts it at any size.
    let delay = (50_000 * SMALLEST / bytes).to_string();
    let stock = Stock::start(FLAVOR, &["--repl-backlog-size", "256mb", "--rdb-key-save-delay", &delay]);
    let mut source = stock.client();
    data::fill(&stock, bytes as usize);
    let mut cluster = Cluster::start_shipped(&[engine; 3], &[]);
    let (ports, rounds) = (cluster.ports(), Arc::new(AtomicU64::new(0)));
    let writer = thread::spawn({
        let (source, ports, rounds) = (stock.port, ports.clone(), Arc::clone(&rounds));
        // Unless speed is what is tested, even a starved machine has to keep up.
        let interval = Duration::from_millis(if max_pause_ms.is_some() { 5 } else { 150 });
        move || write(source, &ports, &rounds, interval)
    });
    let max_pause = format!("{}ms", max_pause_ms.unwrap_or(20_000));
    let mut migrate = Migrate::start(stock.port, &ports, &["--max-pause", &max_pause]);
    migrate.answer("y");

    let mut node = Client::connect(ports[0]);
    until("a part of the snapshot is loaded", &mut || !info(&mut node, "db0").is_empty());
    assert_has(&node.ask("INFO persistence"), &["loading:1"]);
    source.check(&[("CONFIG SET rdb-key-save-delay 0", "+OK")]);
    let mut kill_leader = || {
        let leader = cluster.leader();
        cluster.kill(leader);
        let next = Client::connect(ports[cluster.leader()]);
        cluster.launch(leader);
        cluster.connect(leader);
        next
    };
    let mut node = kill_leader();
    until("the snapshot is loaded after the first kill", &mut || {
        info(&mut node, "master_link_status") == "up"
    });
    let (syncs, resumed) = (info(&mut source, "sync_full"), info(&mut source, "sync_partial_ok"));
    kill_leader();
    until("the stream is resumed after the second kill", &mut || {
        info(&mut source, "sync_partial_ok") != resumed
    });
    until("the contents are compared", &mut || {
        assert!(migrate.process.0.try_wait().unwrap().is_none(), "{}", migrate.output());
        migrate.output().contains("Cut over?")
    });
    migrate.answer("y");
    let output = migrate.finish(0, patience);
    let pause = writer.join().unwrap();
    println!("{output}\nThe writer was paused for {} ms.", pause.as_millis());
    assert_has(&output, &["none differs", "writes paused for"]);
    assert!(max_pause_ms.is_none_or(|most| pause < Duration::from_millis(most)));
    assert_eq!(info(&mut source, "sync_full"), syncs);

    let port = ports[cluster.leader()];
    let mut node = Client::connect(port);
    let acknowledged = format!("\"{}\"", rounds.load(Relaxed));
    node.check(&[("GET rounds", &acknowledged)]);
    if megabytes <= COMPARED_MB {
        contents::assert_equal(stock.port, port);
        cluster.assert_equal_digests();
    } else {
        let (address, timeout) = (format!("127.0.0.1:{port}"), patience.as_secs().to_string());
        let compare = ["ctl", "digest", "--all", "--addr", &address, "--timeout", &timeout];
        assert!(Command::new(binary()).args(compare).status().unwrap().success());
    }

    let back = Stock::start(FLAVOR, &[]);
    let mut replica = back.client();
    replica.check(&[(&format!("REPLICAOF 127.0.0.1 {port}"), "+OK")]);
    until("a stock replica has loaded the cluster's data", &mut || {
        info(&mut replica, "master_link_status") == "up"
    });
    if megabytes > COMPARED_MB {
        for server in [&mut source, &mut replica] {
            server.stream.set_read_timeout(Some(patience)).unwrap();
        }
        assert_eq!(source.ask("DEBUG DIGEST"), replica.ask("DEBUG DIGEST"));
    }
    node.check(&[("FCALL bump 1 after", ":1")]);
    until("it has applied a later write", &mut || replica.ask("GET after") == "\"1\"");
    replica.check(&[("REPLICAOF NO ONE", "+OK"), ("DEL after", ":1")]);
    if megabytes <= COMPARED_MB {
        contents::assert_equal(stock.port, back.port);
    }
}
