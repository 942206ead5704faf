//! What one write and one read of a lone client cost three real nodes, counted: how often their threads were woken, how
//! often they wrote to a socket or a file, how often they allocated memory, and how many bytes. No times: these say the
//! same on any machine. `make bench BENCH="--counts"` counts more, and is what a change is measured with; the bounds here
//! are a third above what was seen.

use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};

use tests::cluster::{Cluster, beside_tests};
use tests::engine::Engine;
use tests::process::sleeps;
use tests::raw::Client;

const OPERATIONS: u32 = 500;
/// Bytes of a value beside which everything else that is allocated is little.
const LARGE: usize = 50_000;
/// The time in which the nodes are watched at rest.
const REST: Duration = Duration::from_secs(2);
/// The file of a node in which its program counts allocations.
const ALLOCATIONS: &str = "allocations";
/// That file is no older than this.
const COUNTED: Duration = Duration::from_millis(50);

/// What all nodes have done since they were started, or in one operation.
#[derive(Clone, Copy, Debug, Default)]
struct Work {
    /// A thread that serves clients and consensus has gone to sleep. The log's thread is not counted: how often it waits
    /// for one sync depends on the file system.
    sleeps: f64,
    /// A thread has written to something.
    writes: f64,
    /// Of what was written.
    bytes: f64,
    allocations: f64,
    /// Bytes that were allocated. Whoever copies a value has allocated room for it.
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

/// What each operation takes, besides what the nodes do in the same time without any.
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
fn a_write_and_a_read_of_a_lone_client_cost_no_more_than_they_did() {
    let mut cluster = Cluster::prepare(&[Engine::Embedded; 3], &[("node.threads", "1")]);
    for node in &mut cluster.nodes {
        node.program = Some(beside_tests("counted-proxy"));
        let file = node.dir.join(ALLOCATIONS).to_str().unwrap().to_owned();
        node.environment.push(("ALLOCATIONS".to_owned(), file));
    }
    cluster.launch_all();
    let mut client = Client::connect(cluster.nodes[cluster.leader()].port);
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
    assert!(
        set < 19.8 && get < 1.6,
        "room for a value was allocated {set} times by a SET, {get} times by a GET"
    );
}
