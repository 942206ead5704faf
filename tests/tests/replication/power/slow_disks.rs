//! Leaders whose disk is slow or hangs.

use std::time::Duration;

use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::engine::Engine;
use tests::history::Writers;
use tests::power::{Loss, Power};

/// The leader's disk is slow, and that of one follower; the other one has each entry first. If that and the leader were
/// taken for a majority, the entry would be gone with the power: the slow ones elect one of them.
const DELAYS: [Duration; 3] = [Duration::from_millis(40), Duration::from_millis(40), Duration::ZERO];
const LEADER: usize = 0;

#[test]
fn no_acknowledged_write_is_lost_or_doubled_when_the_power_is_cut() {
    let mut cluster = Cluster::prepare(&[Engine::Embedded; 3], &[]);
    let mut power = Power::prepare(&mut cluster, &DELAYS);
    cluster.launch_all();
    cluster.leader();
    let writers = Writers::start(24, cluster.ports());
    for _ in 0..4 {
        wait_for("the leader with the slow disk", || {
            let leader = cluster.leader();
            if leader != LEADER {
                // Another one may lead by now; then it is asked in the next round.
                let transfer = format!("RAFT.TRANSFER_LEADER {}", LEADER + 1);
                let _ = ask::<String>(&mut cluster.connect(leader), &transfer);
            }
            leader == LEADER
        });
        writers.wait_for(100);
        power.cut(&mut cluster, &[0, 1, 2], Loss::Everything);
        // The quick one comes back when the others have elected a leader.
        (0..2).for_each(|index| cluster.launch(index));
        cluster.leader();
        cluster.launch(2);
    }
    writers.wait_for(100);
    let history = writers.finish();
    println!("{} acknowledged, {} unknown", history.acknowledged(), history.unknown());
    history.check(&mut cluster.connect(0));
    cluster.assert_equal_digests();
}

#[test]
fn a_leader_whose_disk_hangs_is_replaced_and_takes_part_again_when_it_goes_on() {
    let mut cluster = Cluster::prepare(&[Engine::Embedded; 3], &[]);
    let power = Power::prepare(&mut cluster, &[Duration::ZERO; 3]);
    cluster.launch_all();
    let leader = cluster.leader();
    let writers = Writers::start(12, cluster.ports());
    writers.wait_for(200);
    power.hang(leader, true);
    // More than were under way.
    let gap = writers.wait_for(100);
    println!("writes again after {gap:?}");
    assert!(gap < Duration::from_secs(5), "the cluster took {gap:?} to answer writes again");
    power.hang(leader, false);
    writers.wait_for(200);
    let history = writers.finish();
    history.check(&mut cluster.connect(leader));
    cluster.assert_equal_digests();
}
