//! Partitions a cluster whose nodes reach each other through relays.

use std::time::Duration;

use super::Cluster;
use crate::engine::Engine;
use crate::link::Link;

impl Cluster {
    /// Starts nodes that reach each other through links, and waits for a leader.
    pub fn start_linked(engines: &[Engine], settings: &[(&str, &str)]) -> Self {
        Self::start_distant(engines, settings, Duration::ZERO)
    }

    /// Like [`Self::start_linked`], with this round-trip time between any two nodes.
    pub fn start_distant(engines: &[Engine], settings: &[(&str, &str)], round_trip: Duration) -> Self {
        let mut cluster = Self::prepare(engines, settings);
        for node in &mut cluster.nodes {
            node.link = Some(Link::with_latency(node.raft_port, round_trip));
        }
        cluster.formed()
    }

    /// The link to a node of [`Self::start_linked`].
    pub fn link(&self, index: usize) -> &Link {
        self.nodes[index].link.as_ref().expect("the nodes are linked")
    }

    /// Cuts a node of [`Self::start_linked`] off from all others, in both directions.
    pub fn isolate(&self, index: usize) {
        for other in (0..self.nodes.len()).filter(|other| *other != index) {
            self.link(other).cut_from(self.nodes[index].id);
        }
        self.link(index).cut();
    }

    /// Heals all links.
    pub fn mend_all(&self) {
        (0..self.nodes.len()).for_each(|index| self.link(index).mend());
    }
}
