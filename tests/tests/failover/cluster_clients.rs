//! Third-party Redis Cluster clients during a leader failure: redis-py's `RedisCluster`, redis-rs's cluster client and
//! ioredis's `Cluster`.

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use redis::cluster::ClusterClientBuilder;
use redis::cluster_read_routing::RandomReplicaStrategy;
use redis::{Commands, RedisResult};
use serde_json::Value;
use tests::ask::{retry, wait_for};
use tests::cluster::Cluster;
use tests::engine::Engine;

/// Writers per client. Each may have one command in flight when the leader dies.
const WRITERS: usize = 6;

/// The outcomes that a client observed.
struct Report {
    acknowledged: Vec<String>,
    unknown: usize,
    errors: Vec<String>,
    longest_gap: Duration,
}

impl Report {
    /// Asserts that the only errors were unknown outcomes, and that every acknowledged write is present.
    fn check(&self, name: &str, cluster: &Cluster) {
        println!(
            "{name}: {} acknowledged, {} unknown, the longest gap {:?}",
            self.acknowledged.len(),
            self.unknown,
            self.longest_gap
        );
        assert!(self.errors.is_empty(), "{name}: {:?}", &self.errors[..self.errors.len().min(10)]);
        assert!(self.unknown <= WRITERS, "{name}: {} unknown outcomes", self.unknown);
        assert!(self.acknowledged.len() >= 1300, "{name}: {}", self.acknowledged.len());
        assert!(self.longest_gap < Duration::from_secs(6), "{name}: {:?}", self.longest_gap);
        let mut connection = cluster.connect(cluster.leader());
        for keys in self.acknowledged.chunks(500) {
            let values: Vec<Option<String>> = connection.mget(keys).unwrap();
            for (key, value) in keys.iter().zip(values) {
                assert_eq!(value.as_ref(), Some(key), "{name}: an acknowledged write is gone");
            }
        }
    }
}

/// A client in a process of its own.
struct Tour {
    child: Child,
    said: std::io::Lines<BufReader<std::process::ChildStdout>>,
    keys: PathBuf,
}

impl Tour {
    fn start(mut program: Command, script: &str, cluster: &Cluster) -> Self {
        let keys = cluster.dir().join(format!("{script}.keys"));
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tours").join(script);
        program.arg(script).args(cluster.ports().iter().map(u16::to_string)).arg(&keys);
        let mut child = program.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut said = BufReader::new(child.stdout.take().unwrap()).lines();
        assert_eq!(said.next().expect("the tour ended early").unwrap(), "started");
        Self { child, said, keys }
    }

    /// Tells the client that the leader was killed, and waits for its report.
    fn go_on(mut self) -> Report {
        writeln!(self.child.stdin.as_ref().unwrap(), "gone").unwrap();
        let line = self.said.next().expect("the tour ended early").unwrap();
        assert!(self.child.wait().unwrap().success(), "{line}");
        let told: Value = serde_json::from_str(&line).unwrap();
        let list = |name: &str| told[name].as_array().unwrap().iter().map(|item| item.to_string()).collect();
        let keys = std::fs::read_to_string(&self.keys).unwrap();
        assert!(told["reads"].as_u64().unwrap() > 300, "{told}");
        Report {
            acknowledged: keys.lines().map(str::to_owned).collect(),
            unknown: told["unknown"].as_u64().unwrap() as usize,
            errors: list("errors"),
            longest_gap: Duration::from_millis(told["longest_gap_ms"].as_u64().unwrap()),
        }
    }
}

/// Waits until a follower has served a read to a READONLY client.
fn wait_for_reads_from_replicas(cluster: &Cluster) {
    let leader = cluster.leader();
    let reads = |index: usize| -> bool {
        let list: String = redis::cmd("CLIENT").arg("LIST").query(&mut cluster.connect(index)).unwrap();
        list.lines().any(|line| line.contains(" cmd=get "))
    };
    wait_for("a read", || cluster.running().into_iter().filter(|index| *index != leader).any(reads));
}

fn through_the_loss_of_a_leader(
    routing: &str,
    name: &str,
    start: impl FnOnce(&Cluster) -> Box<dyn FnOnce() -> Report>,
) {
    let mut cluster = Cluster::start_with(&[Engine::Embedded; 3], &[("cluster.routing", routing)]);
    let go_on = start(&cluster);
    wait_for_reads_from_replicas(&cluster);
    let leader = cluster.leader();
    cluster.kill(leader);
    let report = go_on();
    cluster.launch(leader);
    report.check(&format!("{name}, {routing}"), &cluster);
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: needs client libraries"]
fn redis_py_follows_a_failover_and_reads_from_replicas() {
    for routing in ["auto", "redirect"] {
        through_the_loss_of_a_leader(routing, "redis-py", |cluster| {
            let python = tests::env::python();
            let tour = Tour::start(Command::new(python), "cluster_tour.py", cluster);
            Box::new(|| tour.go_on())
        });
    }
}

#[test]
#[ignore = "make test-all: needs client libraries"]
fn ioredis_follows_a_failover_and_reads_from_replicas() {
    for routing in ["auto", "redirect"] {
        through_the_loss_of_a_leader(routing, "ioredis", |cluster| {
            let tour = Tour::start(Command::new("node"), "cluster_tour.cjs", cluster);
            Box::new(|| tour.go_on())
        });
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn redis_rs_follows_a_failover_and_reads_from_replicas() {
    for routing in ["auto", "redirect"] {
        through_the_loss_of_a_leader(routing, "redis-rs", |cluster| {
            let load = RedisRs::start(cluster.ports());
            load.wait_for(300);
            Box::new(move || load.go_on())
        });
    }
}

/// Writers with redis-rs's cluster client, each with a connection of its own.
struct RedisRs {
    report: Arc<Mutex<Report>>,
    stop: Arc<AtomicBool>,
    writers: Vec<thread::JoinHandle<()>>,
}

impl RedisRs {
    fn start(ports: Vec<u16>) -> Self {
        let report =
            Report { acknowledged: Vec::new(), unknown: 0, errors: Vec::new(), longest_gap: Duration::ZERO };
        let (report, stop) = (Arc::new(Mutex::new(report)), Arc::new(AtomicBool::new(false)));
        let writers = (0..WRITERS)
            .map(|writer| {
                let (ports, report, stop) = (ports.clone(), Arc::clone(&report), Arc::clone(&stop));
                thread::spawn(move || Self::write(writer, &ports, &report, &stop))
            })
            .collect();
        Self { report, stop, writers }
    }

    fn write(writer: usize, ports: &[u16], report: &Mutex<Report>, stop: &AtomicBool) {
        let nodes = ports.iter().map(|port| format!("redis://127.0.0.1:{port}/"));
        let client =
            ClusterClientBuilder::new(nodes).read_routing_strategy(RandomReplicaStrategy).build().unwrap();
        let mut connection = client.get_connection().unwrap();
        let mut last = Instant::now();
        for number in 0.. {
            if stop.load(Ordering::Relaxed) {
                return;
            }
            let key = format!("rs:{writer}:{number}");
            let written: RedisResult<()> = connection.set(&key, &key);
            // A replica may not have it yet.
            let read: RedisResult<Option<String>> = connection.get(&key);
            let is_broken = [written.as_ref().err(), read.as_ref().err()]
                .into_iter()
                .flatten()
                .any(redis::RedisError::is_io_error);
            let mut told = report.lock().unwrap();
            match written {
                Ok(()) => {
                    told.longest_gap = told.longest_gap.max(last.elapsed());
                    last = Instant::now();
                    told.acknowledged.push(key);
                }
                Err(error) if error.code() == Some("TIMEOUT") || error.is_io_error() => told.unknown += 1,
                Err(error) => told.errors.push(error.to_string()),
            }
            told.errors
                .extend(read.err().filter(|error| !error.is_io_error()).map(|error| error.to_string()));
            drop(told);
            // redis-rs refreshes its topology only on a redirect, so recreate a broken connection, as its pools do.
            if is_broken {
                connection = client.get_connection().unwrap();
            }
        }
    }

    fn wait_for(&self, more: usize) {
        let acknowledged = || self.report.lock().unwrap().acknowledged.len();
        let target = acknowledged() + more;
        retry("writes", || {
            (acknowledged() >= target).then_some(()).ok_or_else(|| self.report.lock().unwrap().errors.clone())
        });
    }

    fn go_on(self) -> Report {
        self.wait_for(1000);
        thread::sleep(Duration::from_secs(1));
        self.stop.store(true, Ordering::Relaxed);
        for writer in self.writers {
            writer.join().unwrap();
        }
        Arc::into_inner(self.report).unwrap().into_inner().unwrap()
    }
}
