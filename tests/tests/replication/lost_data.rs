//! A member that has lost durable state must not vote, whether its directory was wiped, truncated, rolled back,
//! assembled from several copies, or mistaken for new. The tests use the embedded engine, because these checks do not
//! depend on the storage.

use std::fs;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

use raft::status::Role;
use tests::ask::{wait_for, wait_for_some};
use tests::cli::succeeded;
use tests::cluster::{Cluster, WAIT_TIMEOUT};
use tests::engine::Engine;
use tests::process::Process;

use crate::{copy_dir, roll_back_disk};

const THREE: [Engine; 3] = [Engine::Embedded; 3];
/// For tests of the refusal that a wiped member gets if it may not rejoin under a new id.
const NO_REJOIN: [(&str, &str); 1] = [("cluster.rejoin", "false")];

/// Starts a node that must be rejected, waits for it to exit, and returns its output.
fn refused(cluster: &Cluster, index: usize) -> String {
    let said = cluster.dir().join(format!("refused-{index}"));
    let _ = fs::remove_file(&said);
    let node = Process::start(&mut cluster.command(index), &said).unwrap();
    let so_far = || format!("node {} was not refused:\n{}", index + 1, fs::read_to_string(&said).unwrap());
    let status = node.wait_for_end(WAIT_TIMEOUT, so_far);
    let text = fs::read_to_string(&said).unwrap();
    assert_eq!(status.code(), Some(1), "{text}");
    text
}

/// Starts node 1 while node 2 runs. Whichever queries the other first exits with its reason, and neither serves
/// clients.
fn one_of_two_is_refused(cluster: &mut Cluster, reasons: [&str; 2]) {
    let before = [0, 1].map(|index| cluster.log(index).len());
    cluster.launch(0);
    let says = |index: usize, text: &str| cluster.log(index)[before[index]..].contains(text);
    let refused = wait_for_some("a refusal", || (0..2).find(|index| says(*index, reasons[*index])));
    assert!(!says(0, "ready for clients") && !says(1, "ready for clients"));
    assert_eq!(cluster.wait_for_end(refused), Some(1));
    cluster.kill_unless_refused(1 - refused, reasons[1 - refused]);
}

/// Commits a write on the first two nodes only, and leaves all nodes stopped.
fn write_without_the_third(cluster: &mut Cluster) {
    wait_for_data_ids(cluster);
    cluster.kill(2);
    let leader = cluster.leader();
    cluster.run(leader, "SET acknowledged yes");
    cluster.settle();
    // Stop gracefully, so that the storage is flushed to disk.
    cluster.stop(0);
    cluster.kill(1);
}

/// Waits until every member's data directory id is recorded, which happens together with its addresses.
fn wait_for_data_ids(cluster: &Cluster) {
    let known = |index: usize| {
        let members = cluster.members(index).unwrap_or_default();
        members.len() == cluster.nodes.len() && members.iter().all(|member| !member.resp.is_empty())
    };
    wait_for("the members' addresses", || (0..cluster.nodes.len()).all(known));
    cluster.settle();
}

#[test]
fn a_wiped_member_and_one_that_is_starting_do_not_make_a_new_cluster() {
    let mut cluster = Cluster::start_with(&THREE, &NO_REJOIN);
    write_without_the_third(&mut cluster);
    fs::remove_dir_all(cluster.data_dir(0)).unwrap();
    // The second node is still opening its data when the wiped node queries it.
    cluster.launch(1);
    let said = refused(&cluster, 0);
    assert!(said.contains("has recorded a different data directory for it: its data is lost"), "{said}");
    assert!(said.contains("RAFT.NODE REMOVE 1"), "{said}");
    cluster.launch(2);
    cluster.leader();
    for index in [1, 2] {
        assert_eq!(cluster.get(index, "acknowledged").as_deref(), Some("yes"));
    }
    cluster.assert_equal_digests();
    // The remedy in the error message works.
    fs::remove_dir_all(cluster.data_dir(0)).unwrap();
    let () = redis::cmd("RAFT.NODE").arg("REMOVE").arg(1).query(&mut cluster.connect(1)).unwrap();
    let said = refused(&cluster, 0);
    assert!(said.contains("was removed from its cluster"), "{said}");
    let seed = format!("127.0.0.1:{}", cluster.nodes[1].raft_port);
    fs::remove_dir_all(cluster.data_dir(0)).unwrap();
    let node = &mut cluster.nodes[0];
    (node.id, node.founder) = (4, false);
    cluster.launch(0);
    let () = redis::cmd("RAFT.CLUSTER").arg("JOIN").arg(seed).query(&mut cluster.connect(0)).unwrap();
    assert_eq!(cluster.get(0, "acknowledged").as_deref(), Some("yes"));
}

#[test]
fn a_wiped_member_is_rejected_when_all_nodes_start_at_once() {
    let mut cluster = Cluster::start_with(&THREE, &NO_REJOIN);
    write_without_the_third(&mut cluster);
    fs::remove_dir_all(cluster.data_dir(0)).unwrap();
    cluster.launch(1);
    cluster.launch(2);
    let said = refused(&cluster, 0);
    assert!(said.contains("its data is lost"), "{said}");
    cluster.leader();
    assert_eq!(cluster.get(2, "acknowledged").as_deref(), Some("yes"));
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: slow"]
fn bootstrap_waits_until_every_member_reports_that_it_is_empty() {
    for last in [0, 2] {
        let mut cluster = Cluster::prepare(&THREE, &[]);
        let first: Vec<usize> = (0..3).filter(|index| *index != last).collect();
        for index in &first {
            cluster.launch(*index);
        }
        for index in &first {
            cluster.wait_for_log(
                *index,
                "this node is empty: waiting for a leader, or for every member to report",
            );
        }
        // Longer than it takes to form a cluster and elect a leader.
        let quiet = Instant::now() + Duration::from_millis(1500);
        while Instant::now() < quiet {
            assert!(first.iter().all(|index| !cluster.log(*index).contains("ready for clients")));
            sleep(Duration::from_millis(50));
        }
        cluster.launch(last);
        let leader = cluster.leader();
        cluster.run(leader, "SET k v");
        assert_eq!(cluster.get(last, "k").as_deref(), Some("v"));
        cluster.assert_equal_digests();
    }
}

/// A description, a function that corrupts a data directory, and the expected error message.
type Damage = (&'static str, fn(&Path), &'static str);

/// Ways to lose or corrupt a node's Raft log and identity.
fn damages() -> [Damage; 10] {
    [
        (
            "its newest segment is cut after the header",
            |data| {
                let file = fs::OpenOptions::new().write(true).open(segments(data).pop().unwrap()).unwrap();
                file.set_len(4096).unwrap();
            },
            "was truncated, or is an older copy",
        ),
        (
            "its directory is removed",
            |data| fs::remove_dir_all(data.join("log")).unwrap(),
            "is missing or was emptied",
        ),
        (
            "its files are removed",
            |data| {
                fs::remove_dir_all(data.join("log")).unwrap();
                fs::create_dir(data.join("log")).unwrap();
            },
            "is missing or was emptied",
        ),
        (
            "its newest file is cut to two thirds",
            |data| {
                let newest = newest_log_file(data);
                let file = fs::OpenOptions::new().write(true).open(newest).unwrap();
                file.set_len(file.metadata().unwrap().len() * 2 / 3).unwrap();
            },
            "is damaged",
        ),
        ("its newest file is removed", |data| fs::remove_file(newest_log_file(data)).unwrap(), "is damaged"),
        (
            "its segments are removed",
            |data| segments(data).iter().for_each(|segment| fs::remove_file(segment).unwrap()),
            "its segments are missing",
        ),
        (
            "what says how far it was is removed",
            |data| fs::remove_file(data.join("log-extent")).unwrap(),
            "log-extent is missing",
        ),
        (
            "everything but the identity is removed",
            |data| {
                let identity = fs::read(data.join("identity")).unwrap();
                fs::remove_dir_all(data).unwrap();
                fs::create_dir(data).unwrap();
                fs::write(data.join("identity"), identity).unwrap();
            },
            "is missing or was emptied",
        ),
        (
            "the identity is removed",
            |data| fs::remove_file(data.join("identity")).unwrap(),
            "holds a Raft log and no identity file",
        ),
        (
            "everything but the storage is removed",
            |data| {
                for file in ["identity", "log-extent"] {
                    fs::remove_file(data.join(file)).unwrap();
                }
                fs::remove_dir_all(data.join("log")).unwrap();
            },
            "its Raft log is empty: the log is lost",
        ),
    ]
}

/// The log's segment files. None has been reused here, so they are in order.
fn segments(data: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(data.join("log")).unwrap().map(|file| file.unwrap().path());
    let mut segments: Vec<_> = files.filter(|path| path.to_string_lossy().contains("/segment-")).collect();
    segments.sort();
    segments
}

fn newest_log_file(data: &Path) -> PathBuf {
    let files = fs::read_dir(data.join("log")).unwrap().map(|file| file.unwrap().path());
    files.filter(|path| path.extension().is_some_and(|extension| extension == "sst")).max().unwrap()
}

#[test]
#[ignore = "make test-all: slow"]
fn a_member_with_an_intact_storage_but_a_lost_or_truncated_log_does_not_vote() {
    let mut cluster = Cluster::start(&THREE);
    write_without_the_third(&mut cluster);
    let (dir, whole) = (cluster.data_dir(0), cluster.dir().join("whole"));
    copy_dir(&dir, &whole);
    for (what, damage, sentence) in damages() {
        damage(&dir);
        let said = refused(&cluster, 0);
        assert!(said.contains(sentence), "{what}: {said}");
        roll_back_disk(&whole, &dir);
    }
    // With its directory restored, the node rejoins, and the acknowledged write is present.
    cluster.launch(0);
    cluster.launch(2);
    cluster.run(0, "SET after 1");
    assert_eq!(cluster.get(2, "acknowledged").as_deref(), Some("yes"));
    cluster.launch(1);
    cluster.leader();
    cluster.assert_equal_when_settled();
}

#[test]
#[ignore = "make test-all: slow"]
fn a_lost_or_stale_storage_is_rebuilt_if_the_log_is_intact() {
    let settings = [("raft.snapshot_log_bytes", "1MiB"), ("raft.keep_entries", "10")];
    let mut cluster = Cluster::start_with(&THREE, &settings);
    let victim = (cluster.leader() + 1) % 3;
    let (dir, older) = (cluster.data_dir(victim), cluster.dir().join("older"));
    cluster.stop(victim);
    copy_dir(&dir.join("data"), &older);
    cluster.launch(victim);
    let leader = cluster.leader();
    let mut connection = cluster.connect(leader);
    for key in 0..600 {
        let noise = tests::seed::noise(4096);
        let () = redis::cmd("SET").arg(key).arg(noise).query(&mut connection).unwrap();
    }
    cluster.wait_for_status(victim, "the purge", |status| status.purged >= 100);
    for old in [false, true] {
        cluster.kill(victim);
        fs::remove_dir_all(dir.join("data")).unwrap();
        if old {
            copy_dir(&older, &dir.join("data"));
        }
        cluster.launch(victim);
        cluster.leader();
        cluster.assert_equal_when_settled();
    }
    // Neither snapshot nor storage: a peer supplies what the log no longer has.
    cluster.kill(victim);
    for lost in ["data", "snapshots"] {
        fs::remove_dir_all(dir.join(lost)).unwrap();
    }
    cluster.launch(victim);
    cluster.leader();
    cluster.assert_equal_when_settled();
}

#[test]
fn a_rolled_back_member_is_rejected_because_the_leader_saw_a_longer_log() {
    let mut cluster = Cluster::start(&THREE);
    wait_for_data_ids(&cluster);
    let leader = cluster.leader();
    let victim = (leader + 1) % 3;
    let (dir, older, newer) =
        (cluster.data_dir(victim), cluster.dir().join("older"), cluster.dir().join("newer"));
    cluster.stop(victim);
    copy_dir(&dir, &older);
    cluster.launch(victim);
    cluster.leader();
    for value in 0..20 {
        cluster.run(leader, &format!("SET k {value}"));
    }
    cluster.settle();
    cluster.kill(victim);
    copy_dir(&dir, &newer);
    // Roll back everything. Log, storage and identity agree, so only a peer can detect it.
    copy_dir(&older, &dir);
    let said = refused(&cluster, victim);
    assert!(said.contains("is an older copy") && said.contains(", has seen its log up to index"), "{said}");
    // Roll back only the log.
    copy_dir(&newer, &dir);
    copy_dir(&older.join("log"), &dir.join("log"));
    let said = refused(&cluster, victim);
    assert!(said.contains("was truncated, or is an older copy"), "{said}");
    // Another member's log.
    copy_dir(&newer, &dir);
    let other = (leader + 2) % 3;
    cluster.stop(other);
    copy_dir(&cluster.data_dir(other).join("log"), &dir.join("log"));
    let said = refused(&cluster, victim);
    assert!(said.contains("they come from different copies"), "{said}");
    copy_dir(&newer, &dir);
    cluster.launch(victim);
    cluster.launch(other);
    cluster.leader();
    cluster.assert_equal_when_settled();
}

#[test]
fn a_rolled_back_member_that_cannot_reach_the_leader_exits_on_contact_and_the_leader_survives() {
    let mut cluster = Cluster::start_linked(&THREE, &[]);
    wait_for_data_ids(&cluster);
    let leader = cluster.leader();
    let victim = (leader + 1) % 3;
    let (dir, older) = (cluster.data_dir(victim), cluster.dir().join("older"));
    cluster.stop(victim);
    copy_dir(&dir, &older);
    cluster.launch(victim);
    for value in 0..20 {
        cluster.run(leader, &format!("SET k {value}"));
    }
    cluster.settle();
    assert_eq!(cluster.leader(), leader);
    let term = cluster.status(leader).unwrap().term;
    cluster.kill(victim);
    copy_dir(&older, &dir);
    // The node cannot reach the leader, but the leader can reach it.
    cluster.link(leader).cut_from(cluster.nodes[victim].id);
    let said = refused(&cluster, victim);
    assert!(said.contains("is an older copy") && said.contains(", has seen its log up to index"), "{said}");
    // The leader must survive: openraft stops a leader whose follower reverts acknowledged entries.
    cluster.run(leader, "SET k after");
    let status = cluster.status(leader).unwrap();
    assert_eq!((status.role, status.term), (Role::Leader, term));
}

fn restore(cluster: &Cluster, index: usize, file: &Path) {
    succeeded(cluster.offline_command(index, "restore").arg(file).output().unwrap());
}

#[test]
#[ignore = "make test-all: slow"]
fn members_that_were_restored_from_different_backups_or_not_at_all_form_no_cluster() {
    let files = tempfile::tempdir().unwrap();
    let (first, second) = (files.path().join("first"), files.path().join("second"));
    let source = Cluster::start(&[Engine::Embedded]);
    source.run(0, "SET k 1");
    source.backup(0, &first);
    source.run(0, "SET k 2");
    source.backup(0, &second);
    drop(source);
    // With an explicit cluster id, the id does not distinguish the backups.
    let mut cluster = Cluster::prepare(&THREE, &[("cluster.id", "restored")]);
    restore(&cluster, 0, &first);
    restore(&cluster, 1, &first);
    restore(&cluster, 2, &second);
    (0..3).for_each(|index| cluster.launch(index));
    // The first node to detect the mismatch exits, and the others keep waiting for it.
    let says = |text: &str| (0..3).any(|index| cluster.log(index).contains(text));
    let refusal = "has a different initial state than this node";
    wait_for("one of them is refused", || says(refusal));
    assert!(!says("ready for clients"));
    (0..3).for_each(|index| cluster.kill_unless_refused(index, refusal));
    // One node was not restored.
    for index in 0..3 {
        fs::remove_dir_all(cluster.data_dir(index)).unwrap();
    }
    restore(&cluster, 0, &second);
    fs::remove_file(cluster.log_path(1)).unwrap();
    cluster.launch(1);
    cluster.wait_for_log(1, "or for every member to report");
    let reasons = [
        "this node was restored from a backup, and it was not",
        "it was restored from a backup, and this node was not",
    ];
    one_of_two_is_refused(&mut cluster, reasons);
    // All nodes are restored from the same backup.
    for index in 0..3 {
        let _ = fs::remove_dir_all(cluster.data_dir(index));
        restore(&cluster, index, &second);
    }
    cluster.launch_all();
    assert_eq!(cluster.get(2, "k").as_deref(), Some("2"));
    cluster.run(0, "SET k 3");
    wait_for_data_ids(&cluster);
    // A member that has already run cannot be restored again.
    let victim = (cluster.leader() + 1) % 3;
    let other = (victim + 1) % 3;
    cluster.kill(victim);
    cluster.kill(other);
    fs::remove_dir_all(cluster.data_dir(victim)).unwrap();
    restore(&cluster, victim, &second);
    let said = refused(&cluster, victim);
    assert!(said.contains("its data is lost"), "{said}");
}

#[test]
fn members_with_one_cluster_id_and_different_lists_of_members_form_no_cluster() {
    let mut cluster = Cluster::prepare(&THREE, &[("cluster.id", "ours")]);
    // Node 2 is configured with two members, and node 1 with three.
    cluster.nodes[2].founder = false;
    cluster.launch(1);
    cluster.nodes[2].founder = true;
    cluster.wait_for_log(1, "or for every member to report");
    let reasons = [
        "its cluster.members are {1, 2}, and this node's are {1, 2, 3}",
        "its cluster.members are {1, 2, 3}, and this node's are {1, 2}",
    ];
    one_of_two_is_refused(&mut cluster, reasons);
}

#[test]
fn nodes_killed_during_bootstrap_still_form_their_cluster() {
    let mut cluster = Cluster::prepare(&THREE, &[]);
    for round in 0..3 {
        cluster.launch_each();
        sleep(Duration::from_millis(40 * round));
        cluster.kill_all();
    }
    cluster.launch_each();
    cluster.wait_for_log(0, "ready for clients");
    let leader = cluster.leader();
    assert_eq!(cluster.status(leader).unwrap().role, Role::Leader);
    cluster.run(leader, "SET k v");
    cluster.assert_equal_when_settled();
}
