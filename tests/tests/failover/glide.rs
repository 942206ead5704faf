//! Valkey GLIDE's standalone client, with the settings of `docs/clients.md`.

use std::process::Command;

use tests::cli::succeeded;
use tests::cluster::Cluster;
use tests::engine::Engine::Embedded;

#[test]
#[ignore = "make test-all: needs Node.js"]
fn it_writes_through_one_follower_or_a_list_of_nodes() {
    let (cluster, mut count) = (Cluster::start(&[Embedded; 3]), 0);
    let mut ports = Vec::from_iter(cluster.ports().iter().map(u16::to_string));
    ports.rotate_left((cluster.leader() + 1) % 3);
    for (as_replicas, mode, nodes) in [
        (true, "Static", 1),
        (true, "Static", 3),
        (true, "DiscoverAll", 1),
        (true, "Standard", 3),
        (false, "Static", 1),
        (false, "Static", 3),
        (false, "Standard", 1),
    ] {
        succeeded(cluster.ctl(0, &format!("config set listen.followers_as_replicas {as_replicas}")));
        let mut glide = Command::new("node");
        glide.args([concat!(env!("CARGO_MANIFEST_DIR"), "/apps/glide.cjs"), mode]).args(&ports[..nodes]);
        count += 1;
        assert_eq!(
            succeeded(glide.output().unwrap()).trim(),
            count.to_string(),
            "{as_replicas} {mode} {nodes}"
        );
    }
}
