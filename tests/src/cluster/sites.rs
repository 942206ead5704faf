//! A cluster in two sites. The first half of its nodes is in site `a`, and the second joins from site `b`.

use std::time::Duration;

use super::Cluster;
use crate::ask::wait_for;
use crate::engine::Engine;
use crate::link::Link;

impl Cluster {
    /// Configures two sites of `size` nodes, with this round-trip time between them, and starts the first.
    pub fn start_first_site(engine: Engine, size: usize, round_trip: Duration) -> Self {
        let mut cluster = Self::prepare_beside_others(&vec![engine; size], &[]).with_http();
        // A node that rejoins gets a higher id, and counts as one of the first site.
        let second = (size + 1..=2 * size).fold(0, |bits, id| bits | 1 << id);
        for node in &mut cluster.nodes {
            node.link = Some(Link::with_latency_from(node.raft_port, round_trip, !second));
            node.set("node.site", "a");
        }
        cluster.form();
        let seeds = Vec::from_iter(cluster.nodes.iter().map(|node| node.raft_address())).join(",");
        for _ in 0..size {
            let index = cluster.add(engine);
            let node = &mut cluster.nodes[index];
            node.link = Some(Link::with_latency_from(node.raft_port, round_trip, second));
            node.set("advertise.raft", &node.raft_address());
            node.set("cluster.join", &seeds);
            node.set("node.site", "b");
        }
        cluster
    }

    /// Starts the second site, and waits until every node knows every site.
    pub fn with_second_site(mut self) -> Self {
        let count = self.nodes.len();
        for index in count / 2..count {
            self.nodes[index].launch_kiwi();
            self.launch(index);
        }
        let knows_all = |index| {
            self.members(index)
                .is_some_and(|all| all.iter().filter(|it| !it.site.is_empty()).count() == count)
        };
        wait_for("the second site", || (0..count).all(knows_all));
        self
    }

    /// Cuts all links between the sites.
    pub fn separate_sites(&self) {
        let (first, second) = self.nodes.split_at(self.nodes.len() / 2);
        for (one, other) in first.iter().flat_map(|one| second.iter().map(move |other| (one, other))) {
            for (to, from) in [(one, other), (other, one)] {
                to.link.as_ref().unwrap().cut_from(from.id);
            }
        }
    }
}
