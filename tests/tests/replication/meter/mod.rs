//! Commands that exceed the limits of the meter.

mod calls;
mod crowd;
mod disk;
mod sweep;
mod transactions;

use std::io::Write;
use std::time::Duration;

use adapter::usage::MEMORY_EXCEEDED;
use tests::cluster::Cluster;
use tests::differential::resp::Frame;
use tests::engine;
use tests::process;
use tests::raw::{Client, encode};

const MIB: usize = 1 << 20;

fn connect(cluster: &Cluster, index: usize) -> Client {
    let client = cluster.client(index);
    client.stream.set_read_timeout(Some(Duration::from_secs(120))).unwrap();
    client
}

fn call(client: &mut Client, args: &[&str]) -> String {
    format!("{:?}", client.call(&args.iter().map(|arg| arg.as_bytes()).collect::<Vec<_>>()))
}

#[track_caller]
fn assert_has(reply: &str, text: &str) {
    assert!(reply.contains(text), "{reply:.300}");
}

/// The caches of a node with 2 GiB, whatever this machine has.
const CACHES: [(&str, &str); 1] = [("node.cache_memory", "0")];

/// The most memory that any node has had, in MiB.
fn peak_mib(cluster: &Cluster) -> u64 {
    let peak = |index| process::memory(cluster.pid(index), "VmHWM").expect("the node runs");
    (0..cluster.nodes.len()).map(peak).max().unwrap() >> 20
}

#[test]
fn deeply_nested_wrappers_are_an_error() {
    let cluster = Cluster::start_shipped(&engine::all(), &CACHES);
    let mut client = connect(&cluster, 0);
    for word in ["RAFT.IF", "RAFT.ONCE", "RAFT.READ", "raft.as", "raft.by", "raft.script"] {
        let script = format!("local t={{}} for i=1,7900 do t[i]='{word}' end return redis.pcall(unpack(t))");
        assert_has(&call(&mut client, &["EVAL", &script, "0"]), "ERR");
        assert_has(
            &client.ask(&format!("COMMAND GETKEYS RAFT.IF {}", format!("{word} ").repeat(100_000))),
            "ERR",
        );
    }
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: slow"]
fn with_default_limits_amplifying_commands_are_refused_also_on_replay() {
    let mut cluster = Cluster::start_shipped(&engine::all(), &CACHES);
    let mut client = connect(&cluster, 0);
    call(&mut client, &["SET", "v1", &"v".repeat(MIB)]);
    client.ask(&format!("RPUSH l {}", "1 ".repeat(3000)));
    for sort in ["SORT l GET v*", "SORT l GET v* STORE l", "SORT_RO l GET v*"] {
        assert_has(&client.ask(sort), MEMORY_EXCEEDED);
    }
    let script = "for i=1,1e9 do redis.pcall('SETBIT','u:'..i,60000,1) end";
    assert_has(&call(&mut client, &["EVAL", script, "0"]), MEMORY_EXCEEDED);
    client.check(&[("DBSIZE", ":2"), ("LLEN l", ":3000")]);
    cluster.settle();
    assert!(peak_mib(&cluster) < 1280, "{} MiB", peak_mib(&cluster));
    cluster.crash_and_restart(0);
    cluster.leader();
    cluster.assert_equal_digests();
    assert!(peak_mib(&cluster) < 1280, "{} MiB", peak_mib(&cluster));
}

#[test]
#[ignore = "make test-all: slow"]
fn many_items_fit_into_a_large_bloom_filter_within_the_default_limits() {
    let cluster = Cluster::start_shipped(&engine::all(), &CACHES);
    let mut client = connect(&cluster, cluster.leader());
    client.check(&[("BF.RESERVE f 0.01 250000000", "+OK")]);
    let items: Vec<String> = (0..300_000).map(|item| item.to_string()).collect();
    client.ask(&format!("BF.MADD f {}", items.join(" ")));
    client.check(&[("BF.CARD f", ":300000"), ("BF.EXISTS f 299999", ":1")]);
    cluster.settle();
    assert!(peak_mib(&cluster) < 1152, "{} MiB", peak_mib(&cluster));
}

#[test]
#[ignore = "make test-all: slow"]
fn pipelined_scripts_share_no_limit_and_run_once_in_order() {
    let cluster = Cluster::start_shipped(&engine::all(), &CACHES);
    let mut client = connect(&cluster, (cluster.leader() + 1) % cluster.nodes.len());
    call(&mut client, &["SET", "large", &"v".repeat(8 * MIB)]);
    let script = b"redis.call('DECR','a') redis.call('GET','large') return redis.call('INCR','b')";
    client.stream.write_all(&encode(&[b"EVAL", script, b"0"]).repeat(100)).unwrap();
    (1..=100).for_each(|count| assert_eq!(format!("{:?}", client.receive()), format!(":{count}")));
    client.check(&[("INCRBY a 0", ":-100")]);
    cluster.assert_equal_digests();
}

#[test]
fn deferred_commands_and_transactions_run_once_and_in_order() {
    let cluster = Cluster::start_shipped(&engine::all(), &CACHES);
    let (mut client, mut other) = (connect(&cluster, 0), connect(&cluster, cluster.nodes.len() - 1));
    let applied = || cluster.status(cluster.leader()).unwrap().applied;
    let before = applied();
    // A flush fills its entry.
    client.ask("SELECT 1");
    let round = [encode(&[b"FLUSHDB"]), encode(&[b"APPEND", b"k", b"7"]), encode(&[b"INCR", b"k"])].concat();
    client.stream.write_all(&round.repeat(20)).unwrap();
    for count in 1..=10 {
        other.check(&[("MULTI", "+OK"), ("APPEND t x", "+QUEUED"), ("INCR n", "+QUEUED")]);
        assert_eq!(other.ask("EXEC").matches(&format!(":{count}")).count(), 2);
    }
    for expected in ["+OK", ":1", ":8"].repeat(20) {
        assert_eq!(format!("{:?}", client.receive()), expected);
    }
    assert!(applied() > before + 20);
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: slow"]
fn a_follower_applies_each_entry_once_when_its_storage_splits_a_run() {
    engine::on_each(|engine| {
        let mut cluster = Cluster::start_shipped(&[engine; 3], &CACHES);
        let (leader, follower) = (cluster.leader(), (cluster.leader() + 1) % 3);
        let mut client = connect(&cluster, leader);
        cluster.kill(follower);
        for count in 1..=4 {
            // The large reply ends the run.
            let script = "redis.call('INCR','n') return string.rep(string.rep('a',1e5),170)";
            assert!(matches!(client.call(&[b"EVAL", script.as_bytes(), b"0"]), Frame::Bulk(_)));
            client.check(&[("INCR n", &format!(":{}", 2 * count))]);
        }
        cluster.launch(follower);
        cluster.assert_equal_when_settled();
    });
}
