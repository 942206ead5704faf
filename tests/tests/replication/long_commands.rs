//! Long commands, which every node prepares in the background.

use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::engine::Engine;

const MEMBERS: u64 = 70_000;
const PREPARED: &str = "applied a long command that was prepared in the background";

#[test]
#[ignore = "make test-all: slow"]
fn a_large_write_and_a_copy_are_prepared_in_the_background_and_survive_a_crash() {
    let mut cluster = Cluster::start_with(&[Engine::Embedded; 3], &[]);
    let leader = cluster.leader();
    let mut connection = cluster.connect((leader + 1) % 3);
    ask::<()>(&mut connection, "SET first 1").unwrap();
    let members: Vec<u64> = (0..MEMBERS).collect();
    assert_eq!(redis::cmd("SADD").arg("large").arg(members).query::<u64>(&mut connection).unwrap(), MEMBERS);
    assert_eq!(ask::<u64>(&mut connection, "COPY large copy").unwrap(), 1);
    // A node that lags may find an upload's first and last entry in one run. The leader never does.
    wait_for("both were prepared", || (0..3).any(|node| cluster.log(node).matches(PREPARED).count() == 2));
    cluster.assert_equal_digests();

    cluster.crash_and_restart(leader);
    cluster.leader();
    cluster.assert_equal_digests();
    assert_eq!(ask::<u64>(&mut cluster.connect(leader), "SCARD copy").unwrap(), MEMBERS);
}
