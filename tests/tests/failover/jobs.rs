//! No job is lost or duplicated when the leader fails or the consumers' node restarts.

use std::sync::Mutex;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::thread;
use std::time::Duration;

use nix::sys::signal::Signal;
use redis::{Connection, RedisResult};
use tests::ask::{ask, connect, wait_for};
use tests::cluster::Cluster;
use tests::engine::{self, Engine};
use tests::env::number;
use tests::stop_guard::StopGuard;

/// The producer and the counters use this node, which stays up.
const SURVIVOR: usize = 0;

/// Each adds one to its own counter and returns the new value.
const COUNTERS: [fn(&mut Connection) -> RedisResult<u64>; 4] = [
    |connection| ask(connection, "INCR plain"),
    |connection| ask(connection, "EVAL return(redis.call('INCR',KEYS[1])) 1 script"),
    |connection| {
        redis::pipe().atomic().incr("multi", 1).ignore().get("multi").query(connection).map(|(n,)| n)
    },
    |connection| {
        redis::pipe().incr("pipeline", 2).ignore().decr("pipeline", 1).query(connection).map(|(n,)| n)
    },
];

/// Runs a queue with ten consumers at one node, and the counters, through repeated faults.
fn run(
    mut cluster: Cluster,
    consumers: usize,
    faults: usize,
    mut fault: impl FnMut(&mut Cluster, &dyn Fn()),
) {
    let (ports, sent, received) = (cluster.ports(), AtomicU64::new(0), Mutex::new(Vec::new()));
    let (stop, drain) = (AtomicBool::new(false), AtomicBool::new(false));
    let count = |counter: &dyn Fn(&mut Connection) -> RedisResult<u64>| {
        let mut connection = connect(ports[SURVIVOR]);
        for expected in (1..).take_while(|_| !stop.load(Relaxed)) {
            assert_eq!(counter(&mut connection), Ok(expected));
        }
    };
    let produce = |connection: &mut Connection| {
        let job = sent.fetch_add(1, Relaxed) + 1;
        ask(connection, &format!("LPUSH jobs {job}")).map(|()| job)
    };
    let consume = || {
        let mut connection = connect(ports[consumers]);
        loop {
            let is_last = drain.load(Relaxed);
            match ask::<Option<(String, u64)>>(&mut connection, "BRPOP jobs 0.5") {
                Ok(Some((_, job))) => {
                    ask::<()>(&mut connection, "PING").expect("a worker can acknowledge its job");
                    received.lock().unwrap().push(job);
                }
                Ok(None) if is_last => return,
                Ok(None) => {}
                Err(error)
                    if consumers != SURVIVOR && (error.is_io_error() || error.code() == Some("LOADING")) =>
                {
                    connection = connect(ports[consumers]);
                }
                Err(error) => panic!("a consumer was told: {error}"),
            }
        }
    };
    let progress = || {
        let goal = sent.load(Relaxed) + 30;
        wait_for("new jobs to be consumed", || received.lock().unwrap().last() > Some(&goal));
    };
    thread::scope(|scope| {
        let _drain = StopGuard(&drain);
        for _ in 0..10 {
            scope.spawn(consume);
        }
        thread::scope(|scope| {
            let _stop = StopGuard(&stop);
            scope.spawn(|| count(&produce));
            for counter in &COUNTERS {
                scope.spawn(|| count(counter));
            }
            (0..faults).for_each(|_| fault(&mut cluster, &progress));
        });
    });
    let (sent, mut received) = (sent.into_inner(), received.into_inner().unwrap());
    let deliveries = received.len();
    received.sort_unstable();
    received.dedup();
    let (lost, doubled) = (sent - received.len() as u64, deliveries - received.len());
    println!("{faults} faults, {sent} jobs: {lost} lost, {doubled} doubled");
    assert_eq!((lost, doubled), (0, 0));
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: load"]
fn a_killed_leader_is_a_pause_for_the_clients_of_a_follower() {
    engine::on_each(|engine| {
        run(Cluster::start_shipped(&[engine; 3], &[]), SURVIVOR, number("FAULTS", 4), |cluster, progress| {
            let leader = cluster.leader_other_than(SURVIVOR);
            // Otherwise each restart replays the log of all rounds so far.
            cluster.run(leader, "RAFT.SNAPSHOT CREATE");
            progress();
            cluster.kill(leader);
            progress();
            cluster.launch(leader);
        });
    });
}

#[test]
#[ignore = "make test-all: load"]
fn a_graceful_restart_of_the_consumers_node_loses_no_job() {
    let mut as_leader = false;
    run(Cluster::start_shipped(&[Engine::Embedded; 3], &[]), 1, number("FAULTS", 12), |cluster, progress| {
        progress();
        as_leader = !as_leader;
        if cluster.leader() != 1 && as_leader {
            cluster.run(1, "RAFT.TIMEOUT_NOW");
            progress();
        }
        cluster.restart(1);
    });
}

#[test]
#[ignore = "make test-all: load"]
fn a_deposed_leader_of_five_resolves_its_own_entries() {
    run(Cluster::start_shipped(&[Engine::Embedded; 5], &[]), SURVIVOR, 3, |cluster, progress| {
        if cluster.leader() != SURVIVOR {
            cluster.run(SURVIVOR, "RAFT.TIMEOUT_NOW");
        }
        progress();
        cluster.signal(SURVIVOR, Signal::SIGSTOP);
        let elected = ask::<()>(&mut cluster.connect(1), "SET elected yes");
        cluster.signal(SURVIVOR, Signal::SIGCONT);
        elected.unwrap();
        progress();
    });
}

#[test]
#[ignore = "make test-all: load"]
fn lost_replies_from_a_healthy_leader_apply_nothing_twice() {
    let cluster = Cluster::start_linked(&[Engine::Embedded; 3], &[]);
    run(cluster, SURVIVOR, 3, |cluster, progress| {
        let leader = cluster.leader_other_than(SURVIVOR);
        // The follower learns of commits late, so it resends what the leader has applied.
        cluster.link(SURVIVOR).delay(Duration::from_millis(100));
        for _ in 0..5 {
            cluster.link(leader).cut_from(cluster.nodes[SURVIVOR].id);
            thread::sleep(Duration::from_millis(50));
            cluster.mend_all();
            thread::sleep(Duration::from_millis(100));
        }
        cluster.link(SURVIVOR).delay(Duration::ZERO);
        progress();
    });
}
