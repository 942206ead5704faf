//! The disk space of deleted data is returned.

use redis::Commands;
use tests::ask::wait_for;
use tests::cli::succeeded;
use tests::cluster::Cluster;
use tests::disk_use::size_of_all;
use tests::engine::Engine;

use super::fill;

const VALUE_BYTES: usize = 64 << 10;

/// The MiB of the storage and the snapshots.
fn stored_mib(cluster: &Cluster) -> u64 {
    let dir = cluster.data_dir(0);
    size_of_all(&dir).saturating_sub(size_of_all(&dir.join("log"))) >> 20
}

/// A node with this many MiB in its files and its checkpoint. Returns all keys but one.
fn filled(mib: usize, timer_divisor: u32) -> (Cluster, Vec<usize>) {
    let mut cluster = Cluster::prepare(&[Engine::Embedded], &[]).with_short_timers(timer_divisor);
    cluster.launch_all();
    let keys = (mib << 20) / VALUE_BYTES;
    fill(&mut cluster.connect(0), 0..keys, VALUE_BYTES);
    cluster.run(0, "SAVE");
    assert!(stored_mib(&cluster) >= mib as u64);
    (cluster, (1..keys).collect())
}

#[test]
#[ignore = "make test-all: slow"]
fn deleted_and_expired_data_is_freed_unasked() {
    let (cluster, keys) = filled(200, 15);
    let (mut connection, (deleted, expiring)) = (cluster.connect(0), keys.split_at(keys.len() / 2));
    let mut pipeline = redis::pipe();
    expiring.iter().for_each(|key| _ = pipeline.pexpire(key, 100));
    pipeline.del(deleted).exec(&mut connection).unwrap();
    wait_for("the space", || stored_mib(&cluster) < 10);
    assert_eq!(connection.strlen(0), Ok(VALUE_BYTES));
}

#[test]
#[ignore = "make test-all: slow"]
fn a_small_deletion_is_freed_on_request() {
    let (cluster, keys) = filled(32, 1);
    let () = cluster.connect(0).del(keys).unwrap();
    succeeded(tests::cli::run(&["ctl", "compact", "--addr", &cluster.address(0)]));
    wait_for("the space", || stored_mib(&cluster) < 10);
    assert_eq!(cluster.connect(0).strlen(0), Ok(VALUE_BYTES));
}
