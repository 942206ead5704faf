//! Counts the cost of a single client's write and read on three real nodes: thread wakeups, write system calls,
//! allocations and bytes. Unlike timings, these counts do not depend on the machine. The bounds are a third above the
//! observed values. Use `make bench BENCH="--counts"`, which counts more, to evaluate a change.

use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};

use tests::cluster::{Cluster, beside_tests};
use tests::engine::Engine;
use tests::process::sleeps;

const OPERATIONS: u32 = 500;
/// A value size that dwarfs all other allocations.
const LARGE: usize = 50_000;
/// The duration of the idle baseline.
const REST: Duration = Duration::from_secs(2);
/// The file to which a node writes its allocation counters.
const ALLOCATIONS: &str = "allocations";
/// The maximum age of the counters in that file.
const COUNTED: Duration = Duration::from_millis(50);

/// Counters summed over all nodes, either since startup or per operation.
#[derive(Clone, Copy, Debug, Default)]
struct Work {
    /// Voluntary context switches of the threads that serve clients and consensus. The log thread is excluded, because
    /// its waits per sync depend on the file system.
    sleeps: f64,
    /// Write system calls.
    writes: f64,
    /// Bytes written.
    bytes: f64,
    allocations: f64,
    /// Bytes allocated. Each copy of a value shows up here.
    allocated: f64,
}

impl Work {
    fn of(cluster: &Cluster) -> Self {
        sleep(COUNTED);
        (0..cluster.nodes.len()).map(|index| Self::of_node(cluster, index)).fold(Self::default(), Self::plus)
    }

    fn of_node(cluster: &Cluster, index: usize) -> Self {
        let pid = cluster.pid(index);
        let counted = |text: &str, name: &str| -> f64 {
            let value = text.lines().find_map(|line| line.strip_prefix(name));
            value.unwrap_or_else(|| panic!("no {name} in {text}")).trim().parse().unwrap()
        };
        let io = fs::read_to_string(format!("/proc/{pid}/io")).unwrap();
        let memory = fs::read_to_string(cluster.nodes[index].dir.join(ALLOCATIONS)).unwrap();
        let (allocations, allocated) = memory.trim().split_once(' ').unwrap();
        Self {
            sleeps: sleeps(pid, "tokio"),
            writes: counted(&io, "syscw:"),
            bytes: counted(&io, "wchar:"),
            allocations: allocations.parse().unwrap(),
            allocated: allocated.parse().unwrap(),
        }
    }

    fn plus(self, other: Self) -> Self {
        Self {
            sleeps: self.sleeps + other.sleeps,
            writes: self.writes + other.writes,
            bytes: self.bytes + other.bytes,
            allocations: self.allocations + other.allocations,
            allocated: self.allocated + other.allocated,
        }
    }

    fn times(self, factor: f64) -> Self {
        Self {
            sleeps: self.sleeps * factor,
            writes: self.writes * factor,
            bytes: self.bytes * factor,
            allocations: self.allocations * factor,
            allocated: self.allocated * factor,
        }
    }

    fn since(self, before: Self) -> Self {
        self.plus(before.times(-1.0))
    }
}

/// The average cost of an operation, minus the nodes' idle work during the same time.
fn each(cluster: &Cluster, mut operation: impl FnMut(u32)) -> Work {
    (0..50).for_each(&mut operation);
    let (before, began) = (Work::of(cluster), Instant::now());
    sleep(REST);
    let rest = Work::of(cluster).since(before).times(1.0 / began.elapsed().as_secs_f64());
    let (before, began) = (Work::of(cluster), Instant::now());
    (0..OPERATIONS).for_each(&mut operation);
    let work = Work::of(cluster).since(before);
    work.since(rest.times(began.elapsed().as_secs_f64())).times(1.0 / f64::from(OPERATIONS))
}

#[test]
#[ignore = "make test-all: timing"]
fn a_single_clients_writes_and_reads_stay_within_their_cost_budget() {
    let mut cluster = Cluster::prepare(&[Engine::Embedded; 3], &[("node.threads", "1")]);
    for node in &mut cluster.nodes {
        node.program = Some(beside_tests("counted-proxy"));
        let file = node.dir.join(ALLOCATIONS).to_str().unwrap().to_owned();
        node.environment.push(("ALLOCATIONS".to_owned(), file));
    }
    cluster.launch_all();
    let mut client = cluster.client(cluster.leader());
    let [(set, get), (large_set, large_get)] = [100, LARGE].map(|length| {
        let value = vec![b'x'; length];
        let set = each(&cluster, |n| {
            client.call(&[b"SET", format!("key:{n}").as_bytes(), &value]);
        });
        let get = each(&cluster, |n| {
            client.call(&[b"GET", format!("key:{n}").as_bytes()]);
        });
        println!("{length} bytes\nSET: {set:?}\nGET: {get:?}");
        (set, get)
    });
    // Three nodes write a block of 4 KiB each to their logs.
    assert!(set.sleeps < 12.0 && set.writes < 18.0 && set.bytes < 15_500.0, "a SET: {set:?}");
    assert!(get.sleeps < 6.0 && get.writes < 6.0 && get.bytes < 900.0, "a GET: {get:?}");
    assert!(set.allocations < 265.0 && set.allocated < 52_000.0, "a SET: {set:?}");
    assert!(get.allocations < 36.0 && get.allocated < 11_000.0, "a GET: {get:?}");
    let [set, get] = [large_set, large_get].map(|work| work.allocated / LARGE as f64);
    // Five copies of a written value are TLS records between the nodes.
    assert!(
        set < 19.8 + 5.0 && get < 1.6,
        "room for a value was allocated {set} times by a SET, {get} times by a GET"
    );
}
