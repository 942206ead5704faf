//! A node's statistics reflect the commands that it ran.

use std::thread::sleep;
use std::time::Duration;

use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::engine::Engine;
use tests::solo::Solo;

use super::{number, of_command};

#[test]
fn commands_are_counted_with_those_that_scripts_call_and_those_that_fail() {
    let node = Solo::start(&[]);
    let mut client = node.client();
    client.ask("CONFIG RESETSTAT");
    for line in ["SET a 1", "SET b 1", "GET a", "GET", "LPUSH a x", "GET none"] {
        client.ask(line);
    }
    let script = "for i = 1, 5 do redis.call('INCR', 'n') end redis.pcall('LPUSH', 'n', 'x') redis.call('SET', 'c', 1)";
    client.call(&[b"EVAL", script.as_bytes(), b"0"]);
    client.call(&[b"EVAL_RO", b"return redis.call('GET', 'a')", b"0"]);
    for (command, field, count) in [
        ("set", "calls", 3),
        ("get", "calls", 3),
        ("get", "rejected_calls", 1),
        ("incr", "calls", 5),
        ("lpush", "calls", 2),
        ("lpush", "failed_calls", 2),
        ("eval", "calls", 1),
        ("eval_ro", "calls", 1),
    ] {
        assert_eq!(of_command(&mut client, command, field), count, "{command} {field}");
    }
    assert!(of_command(&mut client, "incr", "usec") > 0);
    // One error from the client's `LPUSH`, and one from the script's.
    assert_eq!(client.info("errorstat_WRONGTYPE"), "count=2");
    assert_eq!(client.info("errorstat_ERR"), "count=1");
    assert_eq!((number(&mut client, "keyspace_hits"), number(&mut client, "keyspace_misses")), (2, 1));
    let percentiles = client.info("latency_percentiles_usec_set");
    assert!(percentiles.starts_with("p50=") && percentiles.contains(",p99.9="), "{percentiles}");
    assert!(
        client.ask("LATENCY HISTOGRAM incr").starts_with(r#"["incr", ["calls", :5, "histogram_usec", [:"#)
    );
    client.ask("CONFIG RESETSTAT");
    assert!(!client.ask("INFO commandstats").contains("cmdstat_set"));
    assert_eq!(number(&mut client, "keyspace_hits"), 0);
}

#[test]
fn changes_are_counted_until_they_are_saved_and_expired_keys_too() {
    let node = Solo::start(&[]);
    let mut client = node.client();
    assert_eq!(client.ask("SAVE"), "+OK");
    assert_eq!(number(&mut client, "rdb_changes_since_last_save"), 0);
    for line in ["SET a 1", "SET b 1 PX 1", "LPUSH l 1", "GET a", "DEL none"] {
        client.ask(line);
    }
    wait_for("a key to expire", || number(&mut client, "expired_keys") == 1);
    // Three writes and one expiration.
    assert_eq!(number(&mut client, "rdb_changes_since_last_save"), 4);
    client.ask("SAVE");
    assert_eq!(number(&mut client, "rdb_changes_since_last_save"), 0);
    let saved: u64 = client.ask("LASTSAVE").trim_start_matches(':').parse().unwrap();
    assert_eq!(saved, number(&mut client, "rdb_last_save_time"));
    assert!(client.ask("BGSAVE").starts_with("+Background saving started"));
}

#[test]
fn a_save_during_a_snapshot_is_scheduled_and_covers_the_latest_write() {
    let cluster = Cluster::start(&[Engine::Embedded]);
    let mut client = cluster.client(0);
    for command in ["BGSAVE SCHEDULE", "BGREWRITEAOF"] {
        let mut written = 0;
        wait_for("a request during a snapshot", || {
            client.ask("INCR n");
            written = cluster.status(0).unwrap().applied;
            let replies = [(); 200].map(|()| client.ask(command));
            assert!(replies.iter().all(|reply| reply.starts_with("+Background")), "{replies:?}");
            replies.iter().any(|reply| reply.ends_with("scheduled"))
        });
        wait_for("the snapshot", || cluster.status(0).unwrap().snapshot >= written);
    }
}

#[test]
fn rewriting_a_bit_with_its_value_counts_as_no_change() {
    let node = Solo::start(&[]);
    let mut client = node.client();
    client.ask("SAVE");
    client.ask("SETBIT bits 7 1");
    assert_eq!(number(&mut client, "rdb_changes_since_last_save"), 1);
    for line in ["SETBIT bits 7 1", "SETBIT bits 6 0", "BITFIELD bits SET u8 0 1 INCRBY u4 0 0"] {
        client.ask(line);
        assert_eq!(number(&mut client, "rdb_changes_since_last_save"), 1, "{line}");
    }
}

#[test]
fn lazily_freed_keys_are_counted() {
    let node = Solo::start(&[]);
    let mut client = node.client();
    let members: Vec<String> = (0..1000).map(|member| format!("m{member}")).collect();
    client.ask(&format!("SADD large {}", members.join(" ")));
    client.ask("SADD small m1");
    client.ask("UNLINK small");
    assert_eq!(number(&mut client, "lazyfreed_objects"), 0);
    client.ask("UNLINK large");
    assert_eq!(number(&mut client, "lazyfreed_objects"), 1);
    client.ask("SET b 2");
    assert_eq!(client.ask("DBSIZE"), ":2");
    client.ask("FLUSHALL");
    assert_eq!(number(&mut client, "lazyfreed_objects"), 3);
    client.ask("CONFIG RESETSTAT");
    assert_eq!(number(&mut client, "lazyfreed_objects"), 0);
}

#[test]
#[ignore = "make test-all: load"]
fn rates_rise_under_load_and_fall_when_idle() {
    let node = Solo::start(&[]);
    let mut client = node.client();
    wait_for("load", || {
        (0..100).for_each(|_| client.check(&[("PING", "+PONG")]));
        number(&mut client, "instantaneous_ops_per_sec") > 50
    });
    wait_for("quiet", || {
        sleep(Duration::from_millis(1700));
        number(&mut client, "instantaneous_ops_per_sec") < 20
    });
}

#[test]
fn slow_command_appears_in_slowlog_and_latency_events() {
    let node = Solo::start(&[("log.slow_command_us", "30000"), ("log.latency_threshold_ms", "30")]);
    let mut client = node.client();
    client.ask("CLIENT SETNAME me");
    client.ask("SLOWLOG RESET");
    assert_eq!(client.ask("DEBUG SLEEP 0.05"), "+OK");
    let slow = client.ask("SLOWLOG GET");
    assert!(
        slow.contains(r#"["DEBUG", "SLEEP", "0.05"], "127.0.0.1:"#) && slow.contains(r#""me"]"#),
        "{slow}"
    );
    assert!(client.ask("LATENCY LATEST").contains(r#"["command", :"#));
    assert!(client.ask("LATENCY GRAPH command").contains("command - high "));
    assert!(client.ask("LATENCY DOCTOR").contains("1. command: 1 latency spikes"));
    assert_eq!(client.ask("CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 2"), "+OK");
    client.ask("AUTH default secret");
    client.ask("PING x");
    let slow = client.ask("SLOWLOG GET -1");
    assert!(
        slow.contains(r#"["PING", "x"]"#) && slow.contains(r#"["AUTH", "(redacted)", "(redacted)"]"#),
        "{slow}"
    );
    assert_eq!(client.ask("SLOWLOG LEN"), ":2");
    assert_eq!(client.ask("CONFIG SET slowlog-log-slower-than -1"), "+OK");
    client.ask("SLOWLOG RESET");
    assert_eq!(client.ask("SLOWLOG LEN"), ":0");
}

#[test]
fn shutdown_exits_and_debug_can_be_disabled() {
    let mut node = Solo::start(&[("listen.debug_commands", "no")]);
    let refused = node.client().ask("DEBUG SLEEP 0");
    assert!(refused.starts_with("-ERR DEBUG command not allowed."), "{refused}");
    let mut client = node.client();
    client.say("SHUTDOWN");
    assert!(node.wait_for_exit().success());
}
