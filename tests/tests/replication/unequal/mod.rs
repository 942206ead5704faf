//! Differential runs on nodes that differ in backend, cache size, speed and restarts.
//!
//! Replies are compared with those of Redis 8, and the nodes with each other after each round. The first rounds have a
//! fixed plan. With `PROVE_SECONDS=n`, random rounds follow until n seconds have passed.

mod calls;
mod clients;
pub(crate) mod nodes;

use std::sync::atomic::AtomicBool;
use std::thread;
use std::time::Instant;

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use tests::cluster::Cluster;
use tests::differential::mirror::{Mirror, pipeline};
use tests::differential::template::expand;
use tests::raw::Client;
use tests::stock::{Flavor, Stock};
use tests::stop_guard::StopGuard;

use calls::LARGE;
use clients::{Worker, assert_succeeded};
use nodes::{Fault, KIWI, MEMORY, SHIPPED, SMALL};

#[derive(Clone, Copy, Debug)]
struct Round {
    /// An index into [`LARGE`]. Without a large key, the other clients make many more calls.
    large: Option<usize>,
    leader: usize,
    victim: usize,
    fault: Fault,
}

const FIRST_ROUNDS: [Round; 3] = [
    Round { large: Some(0), leader: SHIPPED, victim: KIWI, fault: Fault::Slow },
    Round { large: None, leader: SMALL, victim: SHIPPED, fault: Fault::Crash },
    Round { large: Some(2), leader: SHIPPED, victim: SMALL, fault: Fault::Absence },
];

impl Round {
    fn random(rng: &mut SmallRng) -> Self {
        Self {
            large: rng.random_ratio(1, 4).then(|| rng.random_range(0..LARGE.len())),
            leader: *[SHIPPED, SHIPPED, SMALL, SMALL, KIWI, MEMORY].choose(rng).unwrap(),
            victim: *[SHIPPED, SMALL, KIWI, MEMORY].choose(rng).unwrap(),
            fault: *Fault::ALL.choose(rng).unwrap(),
        }
    }

    fn run(self, cluster: &mut Cluster, redis: u16, rng: &mut SmallRng) {
        println!("{self:?}");
        cluster.elect(self.leader);
        let (mut ports, stop, began) = (cluster.ports(), AtomicBool::new(false), Instant::now());
        ports.remove(self.victim);
        let mut worker = |port| Worker { port, redis, rng: SmallRng::from_rng(rng), stop: &stop };
        let comparing = [0, 1, 2].map(|at| (worker(ports[at]), 2 + at as u8));
        let (contending, deriving) = ([0, 2].map(|at| worker(ports[at])), worker(ports[0]));
        let (compared, contended): (usize, usize) = thread::scope(|scope| {
            let stops = StopGuard(&stop);
            let comparing = comparing.map(|(worker, database)| scope.spawn(move || worker.compare(database)));
            let contending = contending.map(|worker| scope.spawn(|| worker.contend()));
            let deriving = self.large.map(|large| scope.spawn(move || deriving.derive(&LARGE[large])));
            self.fault.inject(cluster, self.victim, rng);
            if let Some(deriving) = deriving {
                deriving.join().unwrap();
            }
            drop(stops);
            let calls = |client: thread::ScopedJoinHandle<'_, usize>| client.join().unwrap();
            (comparing.into_iter().map(calls).sum(), contending.into_iter().map(calls).sum())
        });
        nodes::assert_equal(cluster);
        println!("  {compared} calls compared, {contended} contended, in {:.1?}", began.elapsed());
        Mirror::connect(ports[0], redis).check(if rng.random_ratio(1, 8) { "FLUSHALL" } else { "FLUSHDB" });
    }
}

#[test]
#[ignore = "make test-all: needs Redis 8"]
fn unequal_nodes_have_equal_content_and_reply_like_redis() {
    let end = Instant::now() + tests::long_form::share(1);
    let (mut cluster, redis, mut rng) =
        (nodes::start(), Stock::start(Flavor::Redis8, &[]), tests::seed::rng());
    for round in FIRST_ROUNDS {
        round.run(&mut cluster, redis.port, &mut rng);
    }
    while Instant::now() < end {
        Round::random(&mut rng).run(&mut cluster, redis.port, &mut rng);
    }
    let has_speculated = |node| cluster.log(node).contains("prepared in the background");
    assert!(has_speculated(SHIPPED) || has_speculated(SMALL), "no speculative result was adopted");
}

#[test]
#[ignore = "make test-all: needs Redis 8"]
fn a_large_value_is_whole_or_absent_after_a_flush_at_any_moment_of_its_upload() {
    const STEPS: u32 = 20;
    let cluster = nodes::start();
    let [mut writer, mut flusher] = [SHIPPED; 2].map(|node| cluster.client(node));
    let write = expand("MSET k 1100000^v later 4000000^w");
    let began = Instant::now();
    assert_succeeded(&pipeline(&mut writer, &write));
    let upload = began.elapsed();
    for step in 0..STEPS {
        thread::scope(|scope| {
            scope.spawn(|| assert_succeeded(&pipeline(&mut writer, &write)));
            thread::sleep(upload * step / STEPS);
            flusher.check(&[("FLUSHALL", "+OK")]);
        });
        for port in cluster.ports() {
            let first = Client::connect(port).call(&[b"GETRANGE", b"k", b"0", b"0"]);
            assert!(matches!(first.bytes(), Some(b"v" | b"")), "{first:?} in step {step}");
        }
    }
    nodes::assert_equal(&cluster);
}

#[test]
#[ignore = "make test-all: needs Redis 8"]
fn the_stored_reply_of_a_read_only_script_does_not_depend_on_the_limits_of_each_node() {
    let cluster = nodes::start();
    for (node, reply) in [(SHIPPED, "[+OK, :1]"), (SMALL, "ran for too long")] {
        let mut client = cluster.client(node);
        let session = client.ask("RAFT.SESSION OPEN").replace('"', "");
        client.check(&[("MULTI", "+OK"), ("SET k v", "+QUEUED")]);
        client.call(&[b"EVAL_RO", b"for i = 1, 3e6 do end return 1", b"0"]);
        let replied = client.ask(&format!("RAFT.ONCE {session} 1 EXEC"));
        assert!(replied.contains(reply), "{replied}");
        let script = b"for i = 1, 3e6 do end return {redis.status_reply('OK'), 1}";
        let replied = client.call(&[
            b"RAFT.ONCE",
            session.as_bytes(),
            b"2",
            b"RAFT.IF",
            b"none",
            b"0",
            b"EVAL_RO",
            script,
            b"0",
        ]);
        assert!(format!("{replied:?}").contains(reply), "{replied:?}");
        // Only the proposing node may add limits.
        let forged = client.call(&[
            b"RAFT.IF",
            b"none",
            b"0",
            b"raft.script",
            b"16 9999 9999999",
            b"EVAL_RO",
            b"return 1",
            b"0",
        ]);
        assert!(format!("{forged:?}").starts_with("-ERR"), "{forged:?}");
        nodes::assert_equal(&cluster);
    }
}
