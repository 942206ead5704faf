//! Key expiry while wall clocks jump and are corrected.
//!
//! Each node has its own wall clock, which the test shifts with [`ClockShim`]. The test's own clock is correct.

use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use nix::sys::signal::Signal;
use redis::Connection;
use tests::ask::{self, ask, wait_for};
use tests::clock_shim::{ClockShim, WallClock};
use tests::cluster::Cluster;
use tests::engine::Engine;
use tests::http;
use tests::solo::Solo;

const HOUR: i64 = 3_600_000;
/// How late a lock may expire. This allows for the test's polling delay and for a clock rate error of half a percent.
const LATE: Duration = Duration::from_millis(1200);

fn three() -> (Cluster, Vec<WallClock>) {
    let settings = [("raft.health_interval", "200ms")];
    let mut cluster = Cluster::prepare(&[Engine::Embedded; 3], &settings).with_http();
    let clocks = ClockShim::give_all(&mut cluster);
    cluster.launch_all();
    wait_for("every node knows all clocks", || {
        (0..3).all(|index| (0..3).all(|of| skew_ms(&cluster, index, of).is_some()))
    });
    (cluster, clocks)
}

/// The clock skew of member `of`, as reported by node `index`.
fn skew_ms(cluster: &Cluster, index: usize, of: usize) -> Option<i64> {
    let answer = http::try_get(cluster.http(index), "/cluster/health").ok()?.json();
    answer["members"].as_array()?.get(of)?["clock_skew_ms"].as_i64()
}

fn do_ok(connection: &mut Connection, line: &str) {
    let answer: String = ask(connection, line).unwrap_or_else(|error| panic!("{line}: {error}"));
    assert_eq!(answer, "OK", "{line}");
}

fn is_there(connection: &mut Connection, key: &str) -> bool {
    ask::<i64>(connection, &format!("EXISTS {key}")).unwrap() == 1
}

/// Takes a lock with the TTL `time`, and asserts that it expires neither early nor much later.
fn a_lock_lasts(connection: &mut Connection, key: &str, time: Duration) {
    let taken = Instant::now();
    do_ok(connection, &format!("SET {key} owner NX PX {}", time.as_millis()));
    let asked = taken + time - Duration::from_millis(200);
    sleep(asked.saturating_duration_since(Instant::now()));
    let held = is_there(connection, key);
    // The check is inconclusive if a busy machine delayed it past the TTL.
    assert!(held || taken.elapsed() >= time, "{key} was lost early");
    while is_there(connection, key) {
        assert!(taken.elapsed() < time + LATE, "{key} is held for {:?}", taken.elapsed());
        sleep(Duration::from_millis(20));
    }
}

fn unix_now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap()
}

#[test]
#[ignore = "make test-all: slow"]
fn a_leaders_clock_that_was_an_hour_ahead_for_a_moment_expires_nothing_early_and_nothing_late() {
    let (cluster, clocks) = three();
    let leader = cluster.leader();
    let mut connection = cluster.connect(leader);
    do_ok(&mut connection, "SET held owner EX 600");
    clocks[leader].set_ahead(HOUR);
    for n in 0..200 {
        do_ok(&mut connection, &format!("SET key:{n} value EX 600"));
    }
    a_lock_lasts(&mut connection, "during", Duration::from_secs(1));
    assert!(is_there(&mut connection, "held"));
    // Local reads use the same time, even on the node with the wrong clock.
    for index in 0..3 {
        let mut reader = cluster.connect(index);
        wait_for("the node has applied it", || {
            ask::<Option<String>>(&mut reader, "RAFT.READ eventual GET held").unwrap().is_some()
        });
        let left: i64 = ask(&mut reader, "RAFT.READ eventual TTL key:199").unwrap();
        assert!((590..=600).contains(&left), "node {index}: {left}");
    }
    clocks[leader].set_ahead(0);
    a_lock_lasts(&mut connection, "after", Duration::from_secs(1));
    let at = unix_now() + Duration::from_millis(1500);
    do_ok(&mut connection, &format!("SET at value PXAT {}", at.as_millis()));
    sleep(Duration::from_millis(1000));
    assert!(is_there(&mut connection, "at") || unix_now() > at);
    wait_for("a deadline by the wall clock passes", || !is_there(&mut connection, "at"));
    assert!(unix_now() < at + LATE);
    assert_eq!(cluster.leader(), leader);
}

#[test]
#[ignore = "make test-all: slow"]
fn a_new_leader_whose_clock_is_an_hour_off_continues_the_old_leaders_time() {
    for ahead in [-HOUR, HOUR] {
        let (cluster, clocks) = three();
        let (old, new) = (cluster.leader(), (cluster.leader() + 1) % 3);
        let mut connection = cluster.connect(old);
        do_ok(&mut connection, "SET held owner EX 600");
        clocks[new].set_ahead(ahead);
        let taken = Instant::now();
        do_ok(&mut connection, "SET lock owner PX 2500");
        do_ok(&mut connection, &format!("RAFT.TRANSFER_LEADER {}", new + 1));
        assert_eq!(cluster.leader(), new);
        let mut connection = cluster.connect(new);
        a_lock_lasts(&mut connection, "another", Duration::from_secs(1));
        assert!(is_there(&mut connection, "held"), "ahead by {ahead} ms");
        assert!(is_there(&mut connection, "lock") || taken.elapsed() > Duration::from_millis(2500));
        wait_for("the lock of before ends", || !is_there(&mut connection, "lock"));
        let lasted = taken.elapsed();
        assert!(lasted < Duration::from_millis(2500) + LATE, "ahead by {ahead} ms: {lasted:?}");
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn a_restarted_node_that_reaches_only_the_leader_returns_no_expired_key() {
    const TTL: Duration = Duration::from_secs(2);
    let settings = [("raft.election_timeout_min", "4s"), ("raft.election_timeout_max", "5s")];
    let mut cluster = Cluster::start_linked(&[Engine::Embedded; 5], &settings);
    let leader = cluster.leader();
    let [restarted, hung, first, second] = [1, 2, 3, 4].map(|step| (leader + step) % 5);
    let mut connection = cluster.connect(leader);
    // No later entry tells the node the time.
    do_ok(&mut connection, "DEBUG SET-ACTIVE-EXPIRE 0");
    do_ok(&mut connection, &format!("SET lock owner PX {}", TTL.as_millis()));
    cluster.kill(restarted);
    sleep(TTL + LATE);
    cluster.signal(hung, Signal::SIGSTOP);
    for other in [first, second] {
        cluster.link(other).cut_from(cluster.nodes[restarted].id);
        cluster.link(restarted).cut_from(cluster.nodes[other].id);
    }
    cluster.launch(restarted);
    let mut connection = cluster.connect(restarted);
    wait_for("a read", || {
        ask(&mut connection, "EXISTS lock").inspect(|count: &i64| assert_eq!(*count, 0)).is_ok()
    });
    cluster.signal(hung, Signal::SIGCONT);
}

#[test]
#[ignore = "make test-all: slow"]
fn a_cluster_started_with_one_wrong_clock_uses_the_majority_time_and_reports_the_skew() {
    let (mut cluster, clocks) = three();
    let mut connection = cluster.connect(cluster.leader());
    do_ok(&mut connection, "SET held owner EX 600");
    for index in 0..3 {
        cluster.stop(index);
    }
    clocks[1].set_ahead(HOUR);
    cluster.launch_all();
    wait_for("every node says whose clock is wrong", || {
        (0..3).all(|index| skew_ms(&cluster, index, 1).is_some_and(|skew| (skew - HOUR).abs() < 1000))
    });
    do_ok(&mut cluster.connect(cluster.leader()), &format!("RAFT.TRANSFER_LEADER {}", 2));
    let mut connection = cluster.connect(1);
    a_lock_lasts(&mut connection, "lock", Duration::from_secs(1));
    assert!(is_there(&mut connection, "held"));
    let info: redis::InfoDict = ask(&mut connection, "INFO raft").unwrap();
    let said = |name| info.get::<i64>(name).expect(name);
    assert!((said("raft_clock_skew_ms") - HOUR).abs() < 1000, "{info:?}");
    assert!(said("raft_log_time_skew_ms").abs() < 1000, "{info:?}");
    let skew = cluster.metric(0, "clock_skew_seconds{member=\"2\"}");
    assert!((skew - 3600.0).abs() < 1.0, "{skew}");
    cluster.wait_for_log(0, "a member's wall clock differs from the others'");
}

#[test]
fn a_standalone_nodes_clock_jumps_expire_nothing_early_and_nothing_late() {
    let dir = tempfile::tempdir().unwrap();
    let shim = ClockShim::build(dir.path());
    let clock = shim.clock(dir.path().join("wall-clock"));
    let mut node =
        shim.environment(&clock).iter().fold(Solo::prepare(&[]), |node, (name, value)| node.env(name, value));
    node.launch();
    let mut connection = ask::connect(node.port);
    do_ok(&mut connection, "SET held owner EX 600");
    for ahead in [HOUR, -HOUR, 0] {
        clock.set_ahead(ahead);
        a_lock_lasts(&mut connection, "lock", Duration::from_secs(1));
        assert!(is_there(&mut connection, "held"), "{ahead} ms ahead");
    }
}

/// Steps the clocks, and uses absolute times at once.
fn absolute_times_follow(clocks: &[WallClock], first: &mut Connection, second: &mut Connection) {
    const TTL: i64 = 3000;
    let began = Instant::now();
    do_ok(first, "SET relative v PX 600000");
    for (round, ahead) in [-4000, 0, -300, 2000].into_iter().enumerate() {
        clocks.iter().for_each(|clock| clock.set_ahead(ahead));
        let now = || i64::try_from(unix_now().as_millis()).unwrap() + ahead;
        let (before, at) = (now(), now() + TTL);
        let lock = format!("SET lock{round} v NX PXAT {at}");
        do_ok(first, &lock);
        let taken: Option<String> = ask(second, &lock).unwrap();
        assert!(taken.is_none() || now() >= at, "both have the lock at {ahead}");
        // The log time may be this far from the clocks without an offset.
        let is_now = |time: i64| (before - 200..now() + 200).contains(&time);
        let mut number =
            |line: &str| ask::<i64>(first, line).unwrap_or_else(|error| panic!("{line}: {error}"));
        assert!(is_now(at - number(&format!("PTTL lock{round}"))), "{ahead}");
        assert_eq!(number(&format!("PEXPIRETIME lock{round}")), at);
        assert_eq!(number(&format!("EXPIREAT lock{round} {}", at / 1000 + 1)), 1);
        assert!(is_now((at / 1000 + 1) * 1000 - number(&format!("PTTL lock{round}"))), "{ahead}");
        assert_eq!(number(&format!("HSETEX h PXAT {at} FIELDS 1 f v")), 1);
        assert!(is_now(at - number("EVAL return(redis.call('HPTTL','h','FIELDS',1,'f')[1]) 0")), "{ahead}");
        let (seconds, micros): (i64, i64) = ask(first, "EVAL return(redis.call('TIME')) 0").unwrap();
        assert!(is_now(seconds * 1000 + micros / 1000), "{ahead}");
        let id: String = ask(first, &format!("XADD stream{round} * f v")).unwrap();
        assert!(is_now(id.split('-').next().unwrap().parse().unwrap()), "{ahead}: {id}");
        let passed = 600_000 - ask::<u64>(first, "PTTL relative").unwrap();
        assert!(u128::from(passed) < began.elapsed().as_millis() + 100, "{ahead}: {passed}");
    }
}

#[test]
fn absolute_times_follow_a_step_of_all_clocks_at_once() {
    // No periodic report arrives in time to help.
    let engines = [Engine::Embedded, Engine::StandIn, Engine::Embedded];
    let mut cluster = Cluster::prepare(&engines, &[("raft.health_interval", "60s")]);
    let clocks = ClockShim::give_all(&mut cluster);
    cluster.form();
    let leader = cluster.leader();
    let (mut leading, mut following) = (cluster.connect(leader), cluster.connect((leader + 1) % 3));
    absolute_times_follow(&clocks, &mut leading, &mut following);
    cluster.run(leader, "FLUSHALL");
    absolute_times_follow(&clocks, &mut following, &mut leading);
    cluster.assert_equal_when_settled();
}

#[test]
fn absolute_times_follow_a_standalone_nodes_clock_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let shim = ClockShim::build(dir.path());
    let clock = shim.clock(dir.path().join("wall-clock"));
    let mut node =
        shim.environment(&clock).iter().fold(Solo::prepare(&[]), |node, (name, value)| node.env(name, value));
    node.launch();
    absolute_times_follow(&[clock], &mut ask::connect(node.port), &mut ask::connect(node.port));
}
