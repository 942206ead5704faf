//! An upgrade of replicas that already differ.
//!
//! In release 80ee39d, `COPY` of a large stream can miss a concurrent `XREADGROUP` on some nodes.

use std::thread;

use tests::ask::{ask, wait_for};
use tests::cluster::{Cluster, divergence_in, release};
use tests::differential::mirror::pipeline;
use tests::differential::template::expand;
use tests::engine::Engine;
use tests::raw::Client;

use super::{finalize, replace_program};

const MAX_ATTEMPTS: usize = 30;

/// The digest of each node at one log index.
fn digests(cluster: &Cluster) -> [String; 3] {
    let mut replies: [(u64, String); 3] = Default::default();
    wait_for("digests at one index", || {
        cluster.settle();
        replies = [0, 1, 2].map(|node| ask(&mut cluster.connect(node), "RAFT.DIGEST").unwrap());
        replies.iter().all(|(index, _)| *index == replies[0].0)
    });
    replies.map(|(_, digest)| digest)
}

/// Makes the nodes differ in the key `copy`.
fn diverge(cluster: &Cluster) {
    let leader = cluster.leader();
    let mut client = Client::connect(cluster.nodes[leader].port);
    pipeline(&mut client, &expand("70000@XADD stream %-1 f v"));
    client.check(&[("XLEN stream", ":70000"), ("XGROUP CREATE stream g 0", "+OK")]);
    let mut consumer = cluster.connect(leader);
    let mut read =
        || ask::<()>(&mut consumer, "XREADGROUP GROUP g c COUNT 1 NOACK STREAMS stream >").unwrap();
    read();
    for attempt in 1..=MAX_ATTEMPTS {
        thread::scope(|scope| {
            let copy = scope.spawn(|| client.check(&[("COPY stream copy REPLACE", ":1")]));
            while !copy.is_finished() {
                read();
            }
        });
        let digests = digests(cluster);
        if digests.iter().any(|digest| *digest != digests[0]) {
            println!("diverged in attempt {attempt}: {digests:?}");
            return;
        }
    }
    panic!("the replicas are still equal after {MAX_ATTEMPTS} attempts");
}

fn assert_key_reported(cluster: &Cluster, node: usize) {
    wait_for("a report of the difference", || divergence_in(&cluster.log(node)).is_some());
    let report = divergence_in(&cluster.log(node)).unwrap();
    assert!(report.contains("differing keys (1): 'copy' (db 0)"), "{report}");
}

/// Whether a node has saved its own content before a rebuild.
fn has_saved_content(cluster: &Cluster, node: usize) -> bool {
    let mut files = std::fs::read_dir(cluster.nodes[node].dir.join("data")).unwrap();
    files.any(|file| file.unwrap().file_name().to_string_lossy().starts_with("diverged-"))
}

#[test]
#[ignore = "make test-upgrade: needs an earlier release"]
fn replicas_that_diverged_in_release_80ee39d_converge_after_the_upgrade() {
    let mut cluster = Cluster::prepare(&[Engine::Embedded; 3], &[("raft.request_timeout", "30s")]);
    cluster.may_diverge = true;
    for node in &mut cluster.nodes {
        node.program = Some(release("80ee39d"));
    }
    cluster.launch_all();
    cluster.wait_for_newest_version();
    diverge(&cluster);
    for node in 0..3 {
        cluster.nodes[node].program = None;
        replace_program(&mut cluster, node, None);
    }
    let before = digests(&cluster);
    let majority = (0..3).find(|node| before[*node] == before[(node + 1) % 3]);
    let source = majority.unwrap_or(0);
    let differing: Vec<usize> = (0..3).filter(|node| before[*node] != before[source]).collect();
    assert!(!differing.is_empty(), "the difference did not survive the restarts");
    println!("after the upgrade, a majority agrees: {}", majority.is_some());

    // The first pass would otherwise start after five minutes.
    ask::<()>(&mut cluster.connect(source), "CONFIG SET raft.compare_interval 1s").unwrap();
    let has_alarm = |node| cluster.status(node).unwrap().alarms.iter().any(|alarm| alarm.name == "diverged");
    if majority.is_none() {
        assert_key_reported(&cluster, source);
        wait_for("the alarm on all nodes", || (0..3).all(has_alarm));
        assert_eq!(digests(&cluster), before, "content was replaced without a majority");
        finalize(&cluster, source).unwrap();
        cluster.wait_for_newest_version();
        let rebuild = format!("RAFT.NODE REBUILD {}", cluster.nodes[source].id);
        ask::<()>(&mut cluster.connect(differing[0]), &rebuild).unwrap();
    }
    for node in differing {
        assert_key_reported(&cluster, node);
        wait_for("the rebuild", || has_saved_content(&cluster, node) && !has_alarm(node));
    }
    wait_for("the alarms to clear", || !(0..3).any(has_alarm));
    assert_eq!(digests(&cluster).each_ref(), [&before[source]; 3]);
    assert!(!has_saved_content(&cluster, source));
}
