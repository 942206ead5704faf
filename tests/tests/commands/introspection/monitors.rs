//! `MONITOR`: its output matches Redis, and a monitor that does not read cannot exhaust memory.

use std::io::Write;
use std::time::Duration;

use tests::cluster::WAIT_TIMEOUT;
use tests::differential::server::RedisServer;
use tests::raw::{Client, encode};
use tests::solo::Solo;

/// The pipelines to send. `|` separates arguments, because some contain spaces.
const PIPELINES: &[&[&str]] = &[
    &["SET|a|1", "GET|a", "INCR|a", "GET"],
    &["GET|a", "HGET|a|f", "NOSUCH", "ECHO|a \"b\"\n\u{7}\u{e9}"],
    &["MULTI", "SET|b|2", "CONFIG|GET|port", "SELECT|1", "INCR|b", "EXEC"],
    &["MULTI", "SET|c|3", "DISCARD"],
    &["multi", "set|c|3", "Exec"],
    &["EVAL|redis.call('SET', KEYS[1], ARGV[1]) return redis.call('GET', KEYS[1])|1|k|v"],
    &["EVAL_RO|return redis.pcall('GET', 'k')|0"],
    &["EVAL|return redis.pcall('NOSUCH')|0", "EVAL|return redis.pcall('GET')|0"],
    &["AUTH|default|secret", "HELLO|2|AUTH|default|secret"],
    &["CLIENT|LIST", "CLIENT|GETNAME", "SLOWLOG|LEN", "CONFIG|SET|timeout|0", "INFO|server"],
    &["SELECT|3", "GET|a", "SELECT|0"],
    &["SUBSCRIBE|news", "UNSUBSCRIBE|news"],
];

/// The monitor's output for `PIPELINES`, without timestamps and addresses.
fn shown(port: u16) -> Vec<String> {
    let (mut monitor, mut speaker) = (Client::connect(port), Client::connect(port));
    assert_eq!(monitor.ask("MONITOR"), "+OK");
    for pipeline in PIPELINES {
        let calls =
            pipeline.iter().map(|line| encode(&line.split('|').map(str::as_bytes).collect::<Vec<_>>()));
        speaker.stream.write_all(&calls.flatten().collect::<Vec<u8>>()).unwrap();
        for _ in *pipeline {
            speaker.receive();
        }
    }
    speaker.ask("PING end");
    let mut lines = Vec::new();
    while !lines.last().is_some_and(|line: &String| line.ends_with("\"PING\" \"end\"")) {
        let line = format!("{:?}", monitor.receive());
        let (time, rest) = line.strip_prefix('+').and_then(|line| line.split_once(' ')).expect("a line");
        assert!(time.parse::<f64>().is_ok() && time.split_once('.').unwrap().1.len() == 6, "{line}");
        let (from, args) = rest.split_once("] ").unwrap();
        let (database, who) = from.trim_start_matches('[').split_once(' ').unwrap();
        let who = if who == "lua" { who } else { "client" };
        lines.push(format!("[{database} {who}] {args}"));
    }
    lines
}

#[test]
fn monitor_output_matches_redis_for_pipelines_transactions_and_scripts() {
    let (redis, node) = (RedisServer::start_with_port(), Solo::start(&[]));
    let (theirs, ours) = (shown(redis.port()), shown(node.port));
    assert_eq!(ours, theirs);
}

#[test]
fn a_monitor_ends_with_reset_and_one_that_does_not_read_is_closed() {
    let node = Solo::start(&[("limits.client_output", "pubsub 1mb 0 0")]);
    let (mut monitor, mut speaker) = (node.client(), node.client());
    monitor.ask("MONITOR");
    assert!(speaker.ask("CLIENT LIST").contains("flags=O "));
    assert_eq!(monitor.ask("RESET"), "+RESET");
    speaker.ask("PING");
    assert_eq!(monitor.ask("ECHO x"), "\"x\"");
    monitor.ask("MONITOR");
    let long = "x".repeat(100_000);
    let deadline = std::time::Instant::now() + WAIT_TIMEOUT;
    while speaker.ask("CLIENT LIST").contains("flags=O ") {
        assert!(std::time::Instant::now() < deadline, "it is never closed");
        speaker.call(&[b"ECHO", long.as_bytes()]);
        std::thread::sleep(Duration::from_millis(1));
    }
    assert_eq!(node.info("client_output_buffer_limit_disconnections"), "1");
}
