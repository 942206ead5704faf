//! Leaders whose disk is slow or hangs.

use std::time::Duration;

use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::engine::Engine;
use tests::history::Writers;
use tests::power::{Loss, Power};

/// The leader and one follower have slow disks, so the other follower syncs each entry first. If the leader counted its
/// own unsynced copy toward the quorum, a power cut would lose the entry once the two slow nodes elect a leader.
const DELAYS: [Duration; 3] = [Duration::from_millis(40), Duration::from_millis(40), Duration::ZERO];
const LEADER: usize = 0;

#[test]
#[ignore = "make test-all: fault injection"]
fn no_acknowledged_write_is_lost_or_duplicated_when_the_power_is_cut() {
    let mut cluster = Cluster::prepare(&[Engine::Embedded; 3], &[]);
    let mut power = Power::prepare(&mut cluster, &DELAYS);
    cluster.launch_all();
    cluster.leader();
    let writers = Writers::start(24, cluster.ports());
    for _ in 0..4 {
        wait_for("the leader with the slow disk", || {
            let leader = cluster.leader();
            if leader != LEADER {
                // Leadership may have moved already; the next iteration retries.
                let transfer = format!("RAFT.TRANSFER_LEADER {}", LEADER + 1);
                let _ = ask::<String>(&mut cluster.connect(leader), &transfer);
            }
            leader == LEADER
        });
        writers.wait_for(100);
        power.cut(&mut cluster, &[0, 1, 2], Loss::Everything);
        // Restart the fast node only after the slow ones have elected a leader.
        (0..2).for_each(|index| cluster.launch(index));
        cluster.leader();
        cluster.launch(2);
    }
    writers.wait_for(100);
    let history = writers.finish();
    history.check(&mut cluster.connect(0));
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_leader_whose_disk_hangs_is_replaced_and_catches_up_when_it_recovers() {
    let mut cluster = Cluster::prepare(&[Engine::Embedded; 3], &[]);
    let power = Power::prepare(&mut cluster, &[Duration::ZERO; 3]);
    cluster.launch_all();
    let leader = cluster.leader();
    let writers = Writers::start(12, cluster.ports());
    writers.wait_for(200);
    power.hang(leader, true);
    // Wait for more writes than were in flight.
    let gap = writers.wait_for(100);
    println!("writes again after {gap:?}");
    assert!(gap < Duration::from_secs(5), "the cluster took {gap:?} to answer writes again");
    power.hang(leader, false);
    writers.wait_for(200);
    let history = writers.finish();
    history.check(&mut cluster.connect(leader));
    cluster.assert_equal_digests();
}
