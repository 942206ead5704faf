//! Commands that write more than the disks can take.

use std::thread;

use adapter::usage::DISK_EXCEEDED;
use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::engine::{self, Engine};
use tests::harness::ground::Disk;
use tests::seed::noise;

use super::{MIB, assert_has, call, connect};

#[test]
#[ignore = "make test-all: needs root"]
fn copies_beyond_the_free_space_are_refused_and_the_cluster_serves() {
    check_copies(Engine::Embedded);
}

#[test]
#[ignore = "make stress: takes minutes"]
fn copies_beyond_the_free_space_are_refused_beside_kiwi() {
    engine::on_each_kiwi(check_copies);
}

fn check_copies(engine: Engine) {
    let mut cluster = Cluster::prepare(&[engine; 3], &[]).with_shipped_config("");
    let dirs = [0, 1, 2].map(|index| cluster.data_dir(index));
    let _disks = dirs.each_ref().map(|dir| Disk::mount(dir, "2g").unwrap());
    cluster.form();
    let (leader, element) = (cluster.leader(), noise(40_000));
    let mut client = connect(&cluster, leader);
    for key in ["large"; 8].into_iter().chain(["small"]) {
        let push = [&[b"RPUSH", key.as_bytes()], &[&element[..]; 20][..]].concat();
        (0..25).for_each(|_| drop(client.call(&push)));
        // In steps, because the flush of one key shows no progress.
        cluster.settle();
    }
    // The client's node keeps its space, so it must learn of the others'. A compaction needs 128 MiB of theirs.
    for index in (0..3).filter(|index| *index != leader) {
        wait_for("a snapshot", || connect(&cluster, index).ask("SAVE") == "+OK");
        let disk = nix::sys::statvfs::statvfs(&dirs[index]).unwrap();
        let filler = std::fs::File::create(dirs[index].join("filler")).unwrap();
        let free = disk.blocks_available() * disk.fragment_size();
        nix::fcntl::posix_fallocate(&filler, 0, (free - 260 * MIB as u64).cast_signed()).unwrap();
    }
    // Health probes carry the free space once a second.
    thread::sleep(std::time::Duration::from_secs(3));
    assert_has(&client.ask("COPY large copy"), DISK_EXCEEDED);
    let script = "redis.call('SET','first',1) redis.pcall('COPY','large','copy')";
    assert_has(&call(&mut client, &["EVAL", script, "0"]), DISK_EXCEEDED);
    client.check(&[("DBSIZE", ":2")]);

    // Each of these fits, but not all of them.
    let mut clients: Vec<_> = (0..30).map(|number| connect(&cluster, number % 3)).collect();
    clients.iter_mut().zip(0..).for_each(|(client, number)| client.say(&format!("COPY small {number}")));
    let replies = clients.iter_mut().map(|client| format!("{:?}", client.receive()));
    let (copied, refused): (Vec<_>, Vec<_>) = replies.partition(|reply| reply == ":1");
    refused.iter().for_each(|reply| assert_has(reply, "OOM"));
    assert!(!copied.is_empty() && !refused.is_empty(), "{} copies", copied.len());
    client.check(&[("LLEN large", ":4000"), ("DEL large", ":1")]);
    for index in 0..3 {
        assert_eq!(connect(&cluster, index).ask("DBSIZE"), format!(":{}", 1 + copied.len()));
    }
}
