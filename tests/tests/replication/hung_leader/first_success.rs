//! How soon the followers' clients are served again after the leader hangs.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use redis::{Connection, RedisResult};
use tests::ask::{ask, text_of, wait_for};
use tests::cluster::{Cluster, WAIT_TIMEOUT};
use tests::engine::Engine;
use tests::netns::Network;

use super::{connect, in_namespaces};

/// The p99 target of the long-running test.
const P99_TARGET: Duration = Duration::from_millis(1500);
/// The limit for every client on any machine. It is shorter than any request timeout.
const BOUND: Duration = Duration::from_secs(3);
/// The backoff after an error.
const PAUSE: Duration = Duration::from_millis(5);

/// How a leader is lost.
#[derive(Clone, Copy)]
enum Fault<'a> {
    Stopped,
    Unreachable(&'a Network),
}

impl Fault<'_> {
    fn begin(self, cluster: &Cluster, leader: usize) {
        match self {
            Self::Stopped => {
                cluster.signal(leader, Signal::SIGSTOP);
                let stat = format!("/proc/{}/stat", cluster.pid(leader));
                wait_for("the process to stop", || std::fs::read_to_string(&stat).unwrap().contains(") T "));
            }
            Self::Unreachable(network) => network.unplug(leader),
        }
    }

    fn end(self, cluster: &Cluster, leader: usize) {
        match self {
            Self::Stopped => cluster.signal(leader, Signal::SIGCONT),
            Self::Unreachable(network) => network.plug(leader),
        }
    }
}

/// The earliest and latest time at which the leader can have hung.
type Hung = OnceLock<(Instant, Instant)>;

/// A client that repeats one read or write and counts the outcomes.
struct Client<'a> {
    cluster: &'a Cluster,
    node: usize,
    number: usize,
    writes: bool,
    done: i64,
    unknown: i64,
}

impl Client<'_> {
    fn key(&self) -> String {
        format!("client:{}:{}", self.node, self.number)
    }

    fn try_once(&mut self, connection: &mut Connection) -> bool {
        if !self.writes {
            let read: RedisResult<Option<i64>> = ask(connection, &format!("GET {}", self.key()));
            return read.is_ok();
        }
        match ask::<i64>(connection, &format!("INCR {}", self.key())) {
            Ok(_) => self.done += 1,
            Err(error) if text_of(&error).starts_with("CLUSTERDOWN ") => return false,
            Err(error) => {
                assert!(text_of(&error).starts_with("TIMEOUT "), "{error}");
                self.unknown += 1;
                return false;
            }
        }
        true
    }

    /// Runs until a request sent after the hang succeeds. Returns the time since the hang.
    fn run(&mut self, hung: &Hung, successes: &AtomicU64) -> Duration {
        let mut connection = connect(self.cluster, self.node);
        let mut is_warm = false;
        loop {
            let began = Instant::now();
            let is_done = self.try_once(&mut connection);
            if is_done && !std::mem::replace(&mut is_warm, true) {
                successes.fetch_add(1, Ordering::Relaxed);
            }
            if let Some((from, upto)) = hung.get() {
                if is_done && began >= *upto {
                    return from.elapsed();
                }
                assert!(upto.elapsed() < WAIT_TIMEOUT, "never served\n{}", self.cluster.log(self.node));
            }
            if !is_done {
                thread::sleep(PAUSE);
            }
        }
    }
}

/// Hangs the leader while each follower has `clients` writers and as many readers. Returns each client's recovery time.
fn hang(cluster: &Cluster, fault: Fault<'_>, clients: usize) -> Vec<Duration> {
    let leader = cluster.leader();
    let (hung, successes) = (Hung::new(), AtomicU64::new(0));
    let mut all = Vec::new();
    for node in (0..3).filter(|node| *node != leader) {
        for number in 0..clients * 2 {
            let writes = number < clients;
            all.push(Client { cluster, node, number, writes, done: 0, unknown: 0 });
        }
    }
    let before: Vec<i64> = counters(cluster, leader, &all);
    let waits = thread::scope(|scope| {
        let (hung, successes) = (&hung, &successes);
        let running: Vec<_> =
            all.iter_mut().map(|client| scope.spawn(move || client.run(hung, successes))).collect();
        wait_for("all clients to be served", || successes.load(Ordering::Relaxed) == running.len() as u64);
        let began = Instant::now();
        fault.begin(cluster, leader);
        hung.set((began, Instant::now())).unwrap();
        running.into_iter().map(|client| client.join().unwrap()).collect()
    });
    fault.end(cluster, leader);
    cluster.leader();
    cluster.settle();
    // Every acknowledged increment was applied once, and any others had an unknown outcome.
    let after = counters(cluster, leader, &all);
    for ((client, before), after) in
        all.iter().zip(before).zip(after).filter(|((client, _), _)| client.writes)
    {
        let grown = after - before;
        let most = client.done + client.unknown;
        assert!((client.done..=most).contains(&grown), "{}: {grown}, {}, {most}", client.key(), client.done);
    }
    cluster.assert_equal_digests();
    waits
}

fn counters(cluster: &Cluster, node: usize, clients: &[Client<'_>]) -> Vec<i64> {
    let mut connection = connect(cluster, node);
    let read = |client: &Client<'_>| -> i64 {
        ask::<Option<i64>>(&mut connection, &format!("GET {}", client.key())).unwrap().unwrap_or(0)
    };
    clients.iter().map(read).collect()
}

/// Prints percentiles of the recovery times and returns the p99.
fn report(what: &str, mut waits: Vec<Duration>) -> Duration {
    waits.sort();
    let at = |hundredth: usize| waits[(waits.len() * hundredth / 100).min(waits.len() - 1)];
    let ms = |hundredth| at(hundredth).as_millis();
    println!(
        "{what}: {} clients served again, p50 {} ms, p90 {} ms, p99 {} ms, the last {} ms",
        waits.len(),
        ms(50),
        ms(90),
        ms(99),
        ms(100)
    );
    at(99)
}

/// The number of writers, and of readers, per follower, with a label.
const CLIENTS: [(usize, &str); 2] = [(1, "1 writer and 1 reader on each node"), (25, "100 clients")];

#[test]
#[ignore = "make test-all: timing"]
fn writers_and_readers_of_all_nodes_are_served_soon_after_the_leader_has_been_stopped() {
    let cluster = Cluster::start(&[Engine::Embedded; 3]);
    for (clients, what) in CLIENTS {
        let waits = hang(&cluster, Fault::Stopped, clients);
        assert!(waits.iter().all(|wait| *wait < BOUND), "{what}: {waits:?}");
        report(&format!("SIGSTOP, {what}"), waits);
    }
}

#[test]
#[ignore = "make test-all: needs root"]
fn writers_and_readers_of_all_nodes_are_served_soon_after_the_leaders_machine_is_gone() {
    let (cluster, network) = in_namespaces(&[]);
    for (clients, what) in CLIENTS {
        let waits = hang(&cluster, Fault::Unreachable(&network), clients);
        assert!(waits.iter().all(|wait| *wait < BOUND), "{what}: {waits:?}");
        report(&format!("unplugged, {what}"), waits);
    }
}

#[test]
#[ignore = "make stress: takes minutes"]
fn ninety_nine_of_a_hundred_clients_are_served_within_one_and_a_half_seconds_of_a_hang() {
    let hangs = tests::env::number("HANGS", 50);
    let prove = |cluster: &Cluster, fault: Fault<'_>, name: &str| {
        for (clients, what) in CLIENTS {
            let waits = (0..hangs).flat_map(|_| hang(cluster, fault, clients)).collect();
            let p99 = report(&format!("{name}, {hangs} hangs, {what}"), waits);
            assert!(p99 <= P99_TARGET, "{name}, {what}: p99 is {p99:?}");
        }
    };
    prove(&Cluster::start(&[Engine::Embedded; 3]), Fault::Stopped, "SIGSTOP");
    let (cluster, network) = in_namespaces(&[]);
    prove(&cluster, Fault::Unreachable(&network), "unplugged");
}
