//! Three real processes, killed and paused under load.

use std::thread::sleep;
use std::time::Duration;

use nix::sys::signal::Signal;
use raft::status::Role;
use tests::ask::{ask, retry, wait_for};
use tests::cluster::{Cluster, WAIT_TIMEOUT};
use tests::engine::{self, ALL_ON_KIWI, Engine};
use tests::history::Writers;
use tests::process;
use tests::raw::Client;
use tests::solo::is_closed;

use crate::fill_with_noise;

#[test]
fn no_acknowledged_write_is_lost_or_duplicated_when_leaders_are_killed() {
    engine::on_each(|engine| {
        let mut cluster = Cluster::start_with(&[engine; 3], &ALL_ON_KIWI);
        let writers = Writers::start(24, cluster.ports());
        writers.wait_for(500);
        for round in 0..3 {
            let leader = cluster.leader();
            cluster.kill(leader);
            let gap = writers.wait_for(20);
            println!("round {round}: writes again after {gap:?}");
            assert!(gap < Duration::from_secs(3), "the cluster took {gap:?} to answer writes again");
            writers.wait_for(500);
            cluster.launch(leader);
            cluster.leader();
            writers.wait_for(500);
        }
        let history = writers.finish();
        history.check_all(&cluster);
        cluster.assert_equal_digests();
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn no_acknowledged_write_is_lost_or_duplicated_when_all_nodes_are_killed() {
    engine::on_each(|engine| {
        let mut cluster = Cluster::start_with(&[engine; 3], &ALL_ON_KIWI);
        let writers = Writers::start(24, cluster.ports());
        for _ in 0..2 {
            writers.wait_for(1000);
            cluster.kill_all();
            cluster.launch_all();
        }
        writers.wait_for(500);
        let history = writers.finish();
        history.check(&mut cluster.connect(0));
        cluster.assert_equal_digests();
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn a_follower_that_was_down_during_a_log_purge_catches_up_by_snapshot() {
    engine::on_each(|engine| {
        let settings = [("raft.snapshot_log_bytes", "1MiB"), ("raft.keep_entries", "10")];
        let mut cluster = Cluster::start_with(&[engine; 3], &[&settings[..], &ALL_ON_KIWI].concat());
        let leader = cluster.leader();
        let away = (leader + 1) % 3;
        cluster.kill(away);
        let before = cluster.status(leader).unwrap().last_log;
        fill(&mut cluster.connect(leader), 400, 16 * 1024);
        cluster.wait_for_status(leader, "the purge", |status| status.purged > before);
        cluster.launch(away);
        cluster.leader();
        cluster.assert_equal_digests();
        // The status reports the snapshot shortly after the storage has installed it.
        cluster.wait_for_status(away, "a snapshot on the follower", |status| status.snapshot > before);
        let value: String = redis::cmd("GET").arg("key:399").query(&mut cluster.connect(away)).unwrap();
        assert_eq!(value.len(), 16 * 1024);
    });
}

fn fill(connection: &mut redis::Connection, count: usize, size: usize) {
    let value = "v".repeat(size);
    for key in 0..count {
        let () = redis::cmd("SET").arg(format!("key:{key}")).arg(&value).query(connection).unwrap();
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn writes_during_a_snapshot_installation_need_no_second_snapshot() {
    let settings = [("raft.snapshot_log_bytes", "1MiB"), ("raft.keep_entries", "10")];
    let mut cluster = Cluster::start_with(&[Engine::Embedded; 3], &settings);
    let leader = cluster.leader();
    let away = (leader + 1) % 3;
    let status = |cluster: &Cluster| cluster.status(leader).unwrap();
    cluster.kill(away);
    let before = status(&cluster).last_log;
    fill(&mut cluster.connect(leader), 40, 64 * 1024);
    wait_for("the log is given up", || status(&cluster).purged > before);

    cluster.launch_with_failpoint(away, "install-filled");
    wait_for("a snapshot is being installed", || process::hangs(cluster.pid(away)));
    let snapshot = status(&cluster).snapshot;
    fill(&mut cluster.connect(leader), 40, 64 * 1024);
    wait_for("a newer snapshot", || status(&cluster).snapshot > snapshot);
    // The leader checks once a second whether to purge the log.
    sleep(Duration::from_secs(2));
    cluster.signal(away, Signal::SIGCONT);
    cluster.assert_equal_digests();
    let sent = cluster.log(leader).matches("\"snapshot_sent\"").count();
    assert_eq!(sent, 1, "{}", cluster.log(leader));
    wait_for("the log is given up again", || status(&cluster).purged > snapshot);
}

#[test]
fn a_leader_that_was_paused_serves_no_stale_read_when_it_wakes() {
    engine::on_each(|engine| {
        let cluster = Cluster::start_with(&[engine; 3], &ALL_ON_KIWI);
        let old = cluster.leader();
        let mut at_old = cluster.connect(old);
        let () = redis::cmd("SET").arg("k").arg("before").query(&mut at_old).unwrap();
        cluster.signal(old, Signal::SIGSTOP);
        let other = (old + 1) % 3;
        let mut at_other = cluster.connect(other);
        retry("a new leader", || ask::<()>(&mut at_other, "SET k after"));
        cluster.signal(old, Signal::SIGCONT);
        let deadline = std::time::Instant::now() + WAIT_TIMEOUT;
        let value: String = loop {
            // The old leader may reject reads while it steps down, but must not return stale data.
            match redis::cmd("GET").arg("k").query(&mut at_old) {
                Ok(value) => break value,
                Err(error) => assert!(std::time::Instant::now() < deadline, "{error}"),
            }
        };
        assert_eq!(value, "after");
        cluster.leader();
        cluster.assert_equal_digests();
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn a_stopped_leader_transfers_leadership_and_exits_with_zero() {
    engine::on_each(|engine| {
        let mut cluster = Cluster::start_with(&[engine; 3], &ALL_ON_KIWI);
        let writers = Writers::start(8, cluster.ports());
        writers.wait_for(200);
        let leader = cluster.leader();
        cluster.stop(leader);
        writers.wait_for(200);
        cluster.launch(leader);
        cluster.leader();
        let history = writers.finish();
        // The node can read values only after it has reconnected to its Kiwi.
        cluster.settle();
        history.check(&mut cluster.connect(leader));
        cluster.assert_equal_digests();
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn a_candidate_that_lacks_entries_does_not_hold_up_the_election() {
    engine::on_each(|engine| {
        // A follower campaigns 6 to 6.4 s after its last contact with the leader, and grants votes after 3.2 s.
        let settings = [("raft.election_timeout_min", "3s"), ("raft.election_timeout_max", "3200ms")];
        for lacks_higher in [true, false] {
            let mut cluster = Cluster::start_linked(&[engine; 3], &settings);
            let leader = cluster.leader();
            let followers: Vec<usize> = (0..3).filter(|index| *index != leader).collect();
            let (lacks, has) = (followers[usize::from(lacks_higher)], followers[usize::from(!lacks_higher)]);
            cluster.link(lacks).cut();
            let cut = std::time::Instant::now();
            cluster.run(leader, "SET k v");
            sleep(Duration::from_millis(2200).saturating_sub(cut.elapsed()));
            cluster.kill(leader);
            cluster.link(lacks).mend();
            cluster.wait_for_status(has, "a leader", |status| status.role == Role::Leader);
            let took = cut.elapsed();
            // On its own timer, the up-to-date follower would campaign no earlier than 8.2 s after the cut.
            println!("a leader {took:?} after the cut");
            assert!(took < Duration::from_secs(8), "the election took {took:?}\n{}", cluster.log(has));
            cluster.leader();
            assert_eq!(cluster.get(lacks, "k").unwrap(), "v");
        }
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn an_interrupted_snapshot_stream_resumes() {
    // No election while the link is cut.
    let settings = [
        ("raft.election_timeout_min", "4s"),
        ("raft.election_timeout_max", "5s"),
        ("raft.keep_entries", "2"),
    ];
    let mut cluster =
        Cluster::start_linked(&[Engine::Embedded, Engine::Embedded, Engine::StandIn], &settings);
    let away = 2;
    let leader = cluster.leader_other_than(away);
    cluster.kill(away);
    let before = cluster.status(leader).unwrap().last_log;
    fill_with_noise(&mut cluster.connect(leader), 24);
    // The leader's only snapshot: a newer one would be sent from its start.
    redis::cmd("SAVE").exec(&mut cluster.connect(leader)).unwrap();
    cluster.wait_for_status(leader, "the purge", |status| status.purged > before);
    // The delay applies per 64 KiB, so the snapshot takes about three seconds.
    cluster.link(away).delay(Duration::from_millis(8));
    cluster.launch(away);
    let snapshots = cluster.nodes[away].dir.join("data/snapshots");
    let arriving = || {
        let files = std::fs::read_dir(&snapshots).into_iter().flatten().flatten();
        files
            .filter(|file| file.file_name().to_string_lossy().starts_with("incoming-"))
            .filter_map(|file| file.metadata().ok())
            .map(|file| file.len())
            .max()
    };
    wait_for("a part of the snapshot", || arriving() >= Some(4 << 20));
    cluster.link(away).cut();
    sleep(Duration::from_millis(500));
    cluster.link(away).mend();
    cluster.link(away).delay(Duration::ZERO);
    cluster.wait_for_status(away, "the snapshot", |status| status.snapshot > before);
    let log = cluster.log(away);
    let line = log.lines().find(|line| line.contains("resuming a snapshot transfer"));
    let line = line.unwrap_or_else(|| panic!("it began anew\n{log}"));
    let from = line.split("from=").nth(1).and_then(|rest| rest.split_whitespace().next());
    let from: u64 = from.unwrap().parse().unwrap();
    println!("went on from byte {from}");
    // What was being written when the link was cut may not have been counted.
    assert!(from >= 3 << 20, "it went on from byte {from}");
    cluster.leader();
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: slow"]
fn close_on_failure_disconnects_a_client_when_the_quorum_is_lost() {
    let mut cluster = Cluster::start_with(&[Engine::Embedded; 3], &[("listen.close_on_failure", "true")]);
    let mut client = Client::connect(cluster.ports()[0]);
    client.check(&[("SET k v", "+OK"), ("INCR k", "-ERR value is not an integer or out of range")]);
    cluster.kill(1);
    cluster.kill(2);
    client.say("PING");
    client.say("SET k w");
    assert_eq!(format!("{:?}", client.receive()), "+PONG");
    assert!(is_closed(&client, WAIT_TIMEOUT));
}
