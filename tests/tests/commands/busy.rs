//! A node reports when it is busy applying a long command.

use std::process::Command;
use std::time::Duration;

use tests::ask::wait_for;
use tests::cluster::{Cluster, binary};
use tests::engine::Engine;
use tests::http;

const BUSY: &str = "busy applying a long command";

#[test]
#[ignore = "make test-all: slow"]
fn reads_probes_status_and_health_name_a_long_command() {
    let settings = [("limits.script_instructions", "1000000000"), ("raft.request_timeout", "1s")];
    let cluster = Cluster::prepare(&[Engine::Embedded; 3], &settings).with_http().formed();
    let leader = cluster.leader();
    let follower = (leader + 1) % 3;
    let mut readers = [leader, follower].map(|node| cluster.client(node));
    let mut caller = cluster.client(leader);
    // The script runs for tens of seconds; the test does not wait for it.
    caller.send(&[b"EVAL", b"local sin = math.sin while true do sin(1e308) end", b"0"]);
    wait_for("one node to report that all are busy", || {
        let members = cluster.members(follower).unwrap_or_default();
        let busy = members.iter().filter_map(|member| member.node.as_ref()?.busy.duration());
        busy.filter(|busy| *busy >= Duration::from_secs(1)).count() == 3
    });
    for reader in &mut readers {
        assert_eq!(reader.ask("GET k"), format!("-TIMEOUT this node is {BUSY}"));
    }
    let ready = http::get(cluster.http(leader), "/readyz").body;
    assert!(ready.contains(&format!("[-]linearizable_read failed: TIMEOUT this node is {BUSY}")), "{ready}");
    let address = cluster.address(follower);
    for (command, is_success) in [("status", true), ("health", false)] {
        let output = Command::new(binary()).args(["ctl", "--addr", &address, command]).output().unwrap();
        let table = String::from_utf8_lossy(&output.stdout);
        let (conditions, rows): (Vec<_>, Vec<_>) =
            table.lines().filter(|line| line.contains(BUSY)).partition(|line| line.starts_with("busy ("));
        assert_eq!((rows.len(), conditions.len(), output.status.success()), (3, 3, is_success), "{table}");
    }
}
