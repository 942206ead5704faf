//! Wall clocks that are wrong when the log's time is chosen.

use tests::clock_shim::ClockShim;
use tests::cluster::Cluster;
use tests::engine::Engine;

use super::{elect, get, run, wait_for_alarm};

const HOUR: i64 = 3_600_000;

#[test]
fn a_new_leader_with_a_wrong_clock_expires_nothing_before_the_first_health_round() {
    let settings = [("raft.health_interval", "60s")];
    let mut cluster = Cluster::prepare(&[Engine::Embedded; 3], &settings).with_shipped_config("");
    let clocks = ClockShim::give_all(&mut cluster);
    cluster.launch_all();
    let leader = cluster.leader();
    let wrong = (leader + 1) % 3;
    run(&cluster, leader, "SET k v EX 100");
    clocks[wrong].set_ahead(20_000 * HOUR);
    elect(&cluster, wrong);
    run(&cluster, wrong, "SET other v");
    for index in 0..3 {
        assert_eq!(get(&cluster, index, "k").as_deref(), Some("v"));
    }
    wait_for_alarm(&cluster, wrong, wrong, "clock-skew");
}
