//! Wall clocks that are wrong when the log's time is chosen.

use std::time::{SystemTime, UNIX_EPOCH};

use tests::ask::{ask, wait_for};
use tests::clock_shim::ClockShim;
use tests::cluster::Cluster;
use tests::engine::Engine;

use super::{health, wait_for_alarm};

const HOUR: i64 = 3_600_000;

#[test]
#[ignore = "make test-all: fault injection"]
fn a_new_leader_with_a_wrong_clock_expires_nothing_before_the_first_health_round() {
    let settings = [("raft.health_interval", "60s")];
    let mut cluster = Cluster::prepare(&[Engine::Embedded; 3], &settings).with_shipped_config("");
    let clocks = ClockShim::give_all(&mut cluster);
    cluster.launch_all();
    let leader = cluster.leader();
    let wrong = (leader + 1) % 3;
    cluster.run(leader, "SET k v EX 100");
    clocks[wrong].set_ahead(20_000 * HOUR);
    cluster.elect(wrong);
    cluster.run(wrong, "SET other v");
    for index in 0..3 {
        assert_eq!(cluster.get(index, "k").as_deref(), Some("v"));
    }
    wait_for_alarm(&cluster, wrong, wrong, "clock-skew");
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_follower_keeps_the_log_time_through_a_step_of_all_clocks_before_the_first_health_round() {
    let settings = [("raft.health_interval", "60s")];
    let mut cluster = Cluster::prepare(&[Engine::Embedded; 3], &settings).with_shipped_config("");
    let clocks = ClockShim::give_all(&mut cluster);
    cluster.form();
    // After a restart of all nodes, none knows the log time until a leader has chosen it.
    (0..3).for_each(|index| cluster.kill(index));
    cluster.launch_all();
    let leader = cluster.leader();
    let (reader, restarted) = ((leader + 1) % 3, (leader + 2) % 3);
    wait_for("the reader to hear the wall clocks", || {
        health(&cluster, reader).members.iter().filter(|member| member.clock_skew_ms.is_some()).count() > 1
    });
    cluster.run(leader, "SET k v EX 600");
    wait_for("the reader to know the log time", || health(&cluster, reader).log_time_skew_ms.is_some());
    cluster.kill(leader);
    cluster.kill(restarted);
    clocks.iter().for_each(|clock| clock.set_ahead(8 * HOUR));
    cluster.launch(restarted);
    cluster.run(cluster.leader_other_than(leader), "SET other v");
    for index in [reader, restarted] {
        let ttl: i64 = ask(&mut cluster.connect(index), "TTL k").unwrap();
        assert!((500..=600).contains(&ttl), "{ttl}");
    }
}

fn unix_seconds() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs().cast_signed()
}

fn absolute_times_are_right(cluster: &Cluster) {
    let mut connection = cluster.connect(1);
    let mut number =
        |line: &str| ask::<i64>(&mut connection, line).unwrap_or_else(|error| panic!("{line}: {error}"));
    let at = unix_seconds() + 3600;
    let is_an_hour = |ttl: i64| (3500..=3605).contains(&ttl);
    wait_for("the right time", || {
        cluster.run(0, &format!("SET s v EXAT {at}"));
        is_an_hour(number("TTL s"))
    });
    assert_eq!(number("EXPIRETIME s"), at);
    assert_eq!(number(&format!("PEXPIREAT s {}", at * 1000 + 7)), 1);
    assert_eq!(number("PEXPIRETIME s"), at * 1000 + 7);
    assert_eq!(number(&format!("HSETEX h EXAT {at} FIELDS 1 f v")), 1);
    assert!(is_an_hour(number("EVAL return(redis.call('HTTL','h','FIELDS',1,'f')[1]) 0")));
    assert_eq!(number("EVAL return(redis.call('HEXPIRETIME','h','FIELDS',1,'f')[1]) 0"), at);
    assert!(is_an_hour(at - number("EVAL return(redis.call('TIME')[1]) 0")));
    assert!((500..=600).contains(&number("TTL relative")));
    assert_eq!(number(&format!("EXPIREAT s {}", unix_seconds() - 60)), 1);
    assert_eq!(number("EXISTS s"), 0);
    let id: String = ask(&mut connection, &format!("XADD stream{at} * f v")).unwrap();
    assert!(is_an_hour(at - id.split('-').next().unwrap().parse::<i64>().unwrap() / 1000), "{id}");
}

#[test]
#[ignore = "make test-all: fault injection"]
fn absolute_times_recover_after_a_start_with_all_clocks_wrong() {
    for (wrong, restarts) in [(8 * HOUR, true), (-8 * HOUR, false)] {
        let mut cluster = Cluster::prepare(&[Engine::Embedded; 3], &[]).with_shipped_config("");
        let clocks = ClockShim::give_all(&mut cluster);
        clocks.iter().for_each(|clock| clock.set_ahead(wrong));
        cluster.form();
        cluster.run(0, "SET relative v EX 600");
        cluster.run(0, "EVAL return(redis.call('TIME')) 0");
        if restarts {
            (0..3).for_each(|index| cluster.kill(index));
        }
        clocks.iter().for_each(|clock| clock.set_ahead(0));
        if restarts {
            cluster.launch_all();
        }
        absolute_times_are_right(&cluster);
        cluster.assert_equal_digests();
    }
}
