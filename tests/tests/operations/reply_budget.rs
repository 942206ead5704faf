//! Large replies and fetched values wait for their turn in `limits.max_client_memory`.

use std::io::{Read, Write};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::differential::resp::Frame;
use tests::engine::{self, ALL_ON_KIWI, Engine};
use tests::process;
use tests::raw::{Client, encode};
use tests::solo::Solo;

const MIB: usize = 1 << 20;
const LIMIT: (&str, &str) = ("limits.max_client_memory", "16MiB");
/// More than a socket's buffers take.
const VALUE: usize = 8 * MIB;
/// The list has the size of the string.
const ELEMENTS: usize = 1024;
const CLIENTS: usize = 32;
/// Half of what the replies take together.
const MAX_GROWTH: usize = CLIENTS * VALUE / 2;

/// A node with the string `k` and the list `l`, whose values are on its Kiwi if it has one.
fn start(engine: Engine) -> Cluster {
    start_with(engine, &[])
}

fn start_with(engine: Engine, settings: &[(&str, &str)]) -> Cluster {
    // Writes fetch the uncached value one after the other, which takes an unoptimized build about the default timeout.
    let timeout = ("raft.request_timeout", "60s");
    let mut cluster = Cluster::prepare(&[engine], &[&[LIMIT, timeout][..], &ALL_ON_KIWI, settings].concat());
    // Freed pages go back to the kernel at once, so the resident size is what is in use.
    cluster.nodes[0].environment.push(("MIMALLOC_PURGE_DELAY".to_owned(), "0".to_owned()));
    cluster.form();
    let (mut client, element) = (cluster.client(0), vec![b'v'; VALUE / ELEMENTS]);
    client.call_ok(&[b"SET", b"k", &vec![b'v'; VALUE]]);
    client.call_ok(&[&[&b"RPUSH"[..], b"l"][..], &[&element[..]; ELEMENTS]].concat());
    cluster.settle();
    cluster
}

fn request(lines: &str) -> Vec<u8> {
    lines
        .split(';')
        .flat_map(|line| encode(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>()))
        .collect()
}

/// Sends the commands, and returns the size of their replies. Reads slowly until `slow_until`.
fn reply_bytes(mut client: Client, lines: &str, slow_until: Instant) -> usize {
    client.stream.set_read_timeout(Some(Duration::from_secs(120))).unwrap();
    client.stream.write_all(&request(&format!("{lines};QUIT"))).unwrap();
    let (mut buffer, mut bytes) = (vec![0; MIB / 4], 0);
    loop {
        match client.stream.read(&mut buffer).unwrap() {
            0 => return bytes,
            read => bytes += read,
        }
        if Instant::now() < slow_until {
            sleep(Duration::from_millis(50));
        }
    }
}

/// Many slow clients send the same commands. All get their replies, which have at least `least` bytes.
fn assert_bounded(cluster: &Cluster, lines: &str, least: usize) {
    let expected = reply_bytes(cluster.client(0), lines, Instant::now());
    assert!(expected >= least, "{lines}: {expected}");
    assert_bounded_with(cluster, lines, expected, || {});
}

/// The same for replies of the `expected` size. A `#` stands for the client's number, and `meanwhile` runs once
/// the clients have started.
fn assert_bounded_with(cluster: &Cluster, lines: &str, expected: usize, meanwhile: impl FnOnce()) {
    let memory = |name| process::memory(cluster.pid(0), name).unwrap() as usize;
    // This resets the peak.
    std::fs::write(format!("/proc/{}/clear_refs", cluster.pid(0)), "5").unwrap();
    let (before, began) = (memory("VmRSS"), Instant::now());
    scope(|scope| {
        for (number, client) in (0..CLIENTS).map(|number| (number, cluster.client(0))) {
            let (slow_until, lines) =
                (began + Duration::from_secs(1), lines.replace('#', &number.to_string()));
            scope.spawn(move || assert_eq!(reply_bytes(client, &lines, slow_until), expected, "{lines}"));
        }
        meanwhile();
    });
    let grown = memory("VmHWM").saturating_sub(before);
    println!("{lines}: {} MiB in {:.1?}", grown / MIB, began.elapsed());
    assert!(grown < MAX_GROWTH, "{lines}: {} MiB", grown / MIB);
}

#[test]
#[ignore = "make test-all: load"]
fn slow_clients_get_large_replies_in_turn() {
    engine::on_each(|engine| {
        let cluster = start(engine);
        for lines in ["GET k", "LRANGE l 0 -1", "GETRANGE k 0 4194303;GETRANGE k 4194304 -1"] {
            assert_bounded(&cluster, lines, VALUE);
        }
    });
}

#[test]
#[ignore = "make test-all: load"]
fn transactions_scripts_and_writes_get_large_replies_in_turn() {
    engine::on_each(|engine| {
        let cluster = start(engine);
        for lines in ["MULTI;GET k;EXEC", "EVAL_RO return(redis.call('GET','k')) 0", "GETEX k PERSIST"] {
            assert_bounded(&cluster, lines, VALUE);
        }
        for lines in [
            "MULTI;DEL none;GET k;EXEC",
            "MULTI;DEL none;EVAL_RO return(redis.call('GET','k')) 0;EXEC",
            "EVAL return(redis.call('GET','k')) 0",
            "RAFT.DEBUG EXEC GET k",
        ] {
            assert_bounded(&cluster, lines, VALUE);
        }
    });
}

#[test]
#[ignore = "make test-all: load"]
fn writes_that_reach_the_log_together_get_large_replies_in_turn() {
    let cluster = start(Engine::Embedded);
    let expected = reply_bytes(cluster.client(0), "GETEX k PERSIST", Instant::now());
    // No reply exists yet when the writes are proposed.
    cluster.client(0).send(&[b"EVAL", b"for i = 1, 1e8 do end", b"0"]);
    assert_bounded_with(&cluster, "GETEX k PERSIST", expected, || {});
}

#[test]
#[ignore = "make test-all: load"]
fn blocking_pops_get_large_elements_in_turn() {
    // The caches would otherwise keep all elements.
    let cluster = start_with(Engine::Embedded, &[("node.cache_memory", "64MiB")]);
    let (mut client, element) = (cluster.client(0), vec![b'v'; VALUE]);
    let mut fill = |key: &[u8]| (0..CLIENTS).for_each(|_| drop(client.call_ok(&[b"RPUSH", key, &element])));
    fill(b"queue");
    fill(b"later");
    let expected = encode(&[b"queue", &element]).len() + "+OK\r\n".len();
    assert_bounded_with(&cluster, "BLPOP queue 0", expected, || {});
    assert_bounded_with(&cluster, "BLPOP queue 0", expected, || {
        wait_for("all to block", || {
            client.ask("INFO clients").contains(&format!("blocked_clients:{CLIENTS}"))
        });
        client.check(&[("RENAME later queue", "+OK")]);
    });
    client.check(&[("EXISTS queue", ":0")]);
}

#[test]
fn deferred_writes_run_once_and_blocked_clients_keep_their_order() {
    let node = Solo::start(&[]);
    let element = |number: u8| vec![number; 10_000 << (number % 8)];
    let (mut client, mut blocked) = (node.client(), [(); 16].map(|()| node.client()));
    for (before, waiter) in blocked.iter_mut().enumerate() {
        waiter.send(&[b"BLMOVE", b"queue", b"taken", b"LEFT", b"RIGHT", b"0"]);
        wait_for("the client to block", || node.info("blocked_clients") == (before + 1).to_string());
    }
    (0..16).for_each(|number| drop(client.call_ok(&[b"RPUSH", b"later", &element(number)])));
    client.check(&[("RENAME later queue", "+OK")]);
    for (number, waiter) in (0..).zip(&mut blocked) {
        assert!(waiter.receive() == Frame::Bulk(element(number)), "{number}");
    }
    client.stream.write_all(&request("LPOP taken;INCR n").repeat(16)).unwrap();
    for number in 0..16 {
        assert!(client.receive() == Frame::Bulk(element(number)), "{number}");
        assert_eq!(client.receive(), Frame::Integer(i64::from(number) + 1));
    }
}

#[test]
#[ignore = "make test-all: load"]
fn values_from_kiwi_count_even_if_the_reply_is_small() {
    engine::on_each_kiwi(|engine| {
        let cluster = start(engine);
        // Reads of the same list would share their fetches.
        let mut client = cluster.client(0);
        (0..CLIENTS).for_each(|number| assert_eq!(client.ask(&format!("COPY l l{number}")), ":1"));
        cluster.settle();
        assert_bounded_with(&cluster, "LPOS l# other", "$-1\r\n+OK\r\n".len(), || {});
    });
}

fn assert_is_value(reply: Frame) {
    assert!(matches!(reply, Frame::Bulk(bytes) if bytes.len() == VALUE));
}

#[test]
#[ignore = "make test-all: slow"]
fn clients_that_do_not_read_are_disconnected_only_when_others_wait() {
    let node = Solo::start(&[("limits.max_client_memory", "32MiB")]);
    let mut other = node.client();
    other.call_ok(&[b"SET", b"k", &vec![b'v'; VALUE]]);
    let used = || node.info("mem_clients_normal").parse::<usize>().unwrap();
    wait_for("the request to be freed", || used() < MIB);
    let _deaf = [(1, "GET k"), (2, "RAFT.READ eventual GET k;BLPOP missing 0")].map(|(count, lines)| {
        let mut client = node.client();
        client.stream.write_all(&request(lines)).unwrap();
        wait_for("the reply", || used() >= count * VALUE);
        client
    });
    sleep(Duration::from_secs(6));
    assert!(
        matches!(other.call(&[b"GETRANGE", b"k", b"1", b"200000"]), Frame::Bulk(it) if it.len() == 200_000)
    );
    assert_eq!(node.info("evicted_clients"), "0");
    // This needs all of the limit.
    assert!(matches!(other.call(&[b"MGET", b"k", b"k"]), Frame::Array(values) if values.len() == 2));
    assert_eq!(node.info("evicted_clients"), "2");
    assert!(node.log().contains("it does not read its replies"), "{}", node.log());
}

#[test]
fn a_pipeline_beyond_the_limit_may_be_sent_before_any_reply_is_read() {
    let node = Solo::start(&[("limits.max_client_memory", "64MiB")]);
    let (mut client, value) = (node.client(), vec![b'v'; VALUE]);
    client.call_ok(&[b"SET", b"k", &value]);
    client.stream.set_write_timeout(Some(tests::cluster::WAIT_TIMEOUT)).unwrap();
    client.stream.write_all(&encode(&[b"GET", b"k"]).repeat(10)).unwrap();
    client.send(&[b"ECHO", &value]);
    (0..11).for_each(|_| assert_is_value(client.receive()));
}

#[test]
fn a_read_may_exceed_the_limit_of_all_clients_but_not_its_own() {
    let node = Solo::start(&[("limits.max_client_memory", "1MiB"), ("limits.command_memory", "16MiB")]);
    let mut client = node.client();
    client.ask(&format!("SETRANGE k {} v", VALUE - 1));
    assert_is_value(client.call(&[b"GET", b"k"]));
    assert!(client.ask("MGET k k k").contains(adapter::usage::MEMORY_EXCEEDED));
}
