//! Zones: the place of the leader, and of the majority.

use std::time::Duration;

use tests::ask::wait_for;
use tests::cli::{succeeded, text};
use tests::cluster::Cluster;
use tests::engine::Engine::Embedded;

fn in_zones(zones: [&str; 3]) -> Cluster {
    let mut cluster = Cluster::prepare(&[Embedded; 3], &[]).with_short_timers(10);
    cluster.nodes.iter_mut().zip(zones).for_each(|(node, zone)| node.set("node.zone", zone));
    cluster.form();
    wait_for("the zones", || cluster.members(0).unwrap().iter().map(|member| &*member.zone).eq(zones));
    cluster
}

#[test]
fn leadership_returns_to_its_zone_and_stays_there() {
    let mut cluster = in_zones(["x", "y", "z"]);
    succeeded(cluster.ctl(0, "health"));
    cluster.leader_other_than(2);
    succeeded(cluster.ctl(0, "config set cluster.leader_zone z"));
    wait_for("the zone's node to lead", || cluster.leader() == 2);
    cluster.kill(2);
    assert_ne!(cluster.leader(), 2);
    cluster.launch(2);
    wait_for("the zone's node to lead again", || cluster.leader() == 2);
    let term = cluster.status(2).unwrap().term;
    std::thread::sleep(Duration::from_secs(3));
    assert_eq!(cluster.status(2).unwrap().term, term);
}

#[test]
fn health_warns_of_a_zone_with_the_majority() {
    let health = in_zones(["x", "y", "x"]).ctl(0, "health");
    assert!(
        health.status.code() == Some(2) && text(&health).contains("zone x has 2 of the 3 voters"),
        "{health:?}"
    );
}
