//! One DNS name for all nodes. Each node has a network namespace, and a hosts file in place of a name server.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use tests::engine::Engine::Embedded;
use tests::netns::Network;

use super::{assert_value, assert_waits, file, prepare, wait_for_members, write};

/// The hosts files, which `ip netns exec` mounts. They are removed when this is dropped.
struct Answers<'a>(&'a Network, usize);

impl Answers<'_> {
    fn directory(&self, asker: usize) -> PathBuf {
        Path::new("/etc/netns").join(self.0.name(asker))
    }

    /// Makes the name resolve to these nodes for `asker`.
    fn set(&self, asker: usize, nodes: &[usize]) {
        let lines: String = nodes.iter().map(|node| format!("{} nodes.test\n", self.0.host(*node))).collect();
        if !self.directory(asker).exists() {
            fs::create_dir_all(self.directory(asker)).unwrap();
            fs::write(self.directory(asker).join("nsswitch.conf"), "hosts: files\n").unwrap();
        }
        // The content is padded to a fixed length, so that overwriting it in place never exposes a partial list.
        let mut file = fs::File::options();
        let mut file =
            file.create(true).write(true).truncate(false).open(self.directory(asker).join("hosts")).unwrap();
        file.write_all(format!("{lines:<511}\n").as_bytes()).unwrap();
    }
}

impl Drop for Answers<'_> {
    fn drop(&mut self) {
        for asker in 0..self.1 {
            let _ = fs::remove_dir_all(self.directory(asker));
        }
    }
}

#[test]
#[ignore = "make test-all: needs root"]
fn surplus_nodes_and_partial_answers_only_delay_the_cluster() {
    let network = Network::require(4);
    let answers = Answers(&network, 4);
    let mut cluster = prepare(&[Embedded; 4]);
    fs::write(file(&cluster), "[cluster]\njoin = [\"nodes.test:16400\"]\nsize = 3\n").unwrap();
    for (index, node) in cluster.nodes.iter_mut().enumerate() {
        (node.host, node.namespace, node.raft_port) = (network.host(index), Some(network.name(index)), 16400);
        node.environment.push(("RESOLV_MULTI".to_owned(), "on".to_owned()));
        answers.set(index, &[0, 1, 2, 3]);
    }
    // Three of the four reach each other, which must not be enough.
    network.unplug(3);
    (0..3).for_each(|index| cluster.launch(index));
    assert_waits(&cluster, 0, "resolves to 4 nodes, but cluster.size is 3");
    answers.set(0, &[0, 1]);
    assert_waits(&cluster, 0, "resolves to 2 nodes, but cluster.size is 3");

    // Each sees three nodes, but not the same three.
    network.plug(3);
    cluster.launch(3);
    answers.set(1, &[0, 1, 3]);
    answers.set(2, &[2, 1, 0]);
    answers.set(3, &[1, 2, 3]);
    answers.set(0, &[0, 1, 2]);
    assert_waits(&cluster, 0, "does not see the same nodes");
    assert_waits(&cluster, 3, "does not see the same nodes");

    answers.set(3, &[0, 1, 2]);
    assert_waits(&cluster, 3, "is not among those of cluster.join");
    answers.set(1, &[1, 2, 0]);
    assert_eq!(wait_for_members(&cluster, &[0, 1, 2]), [1, 2, 3]);
    write(&cluster, 0, "SET k v");
    assert_value(&cluster, 2, "k", Some("v"));
    assert_waits(&cluster, 3, "is not among those of cluster.join");
}
