//! The clients that write across power cuts.

use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use tests::cluster::Cluster;
use tests::history::Writers;
use tests::seed;

pub(super) struct Workload {
    writers: Writers,
    stop: Sender<()>,
    filler: JoinHandle<()>,
}

impl Workload {
    pub(super) fn start(cluster: &Cluster) -> Self {
        let ((stop, stopped), ports) = (mpsc::channel(), cluster.ports());
        let writers = Writers::start(4, cluster.ports());
        Self { writers, stop, filler: thread::spawn(move || fill_log(&ports, &stopped)) }
    }

    pub(super) fn wait_for_progress(&self) {
        self.writers.wait_for(50);
    }

    /// Checks that every node has every acknowledged write exactly once.
    pub(super) fn check(self, cluster: &Cluster) {
        self.wait_for_progress();
        drop(self.stop);
        self.filler.join().unwrap();
        let history = self.writers.finish();
        cluster.settle();
        (0..cluster.nodes.len()).for_each(|node| history.check(&mut cluster.connect(node)));
        cluster.assert_equal_digests();
    }
}

/// Writes records of many sectors, so that segments rotate and snapshots are due.
fn fill_log(ports: &[u16], stopped: &Receiver<()>) {
    let value = seed::noise(40_000);
    for (step, port) in ports.iter().cycle().enumerate() {
        if stopped.recv_timeout(Duration::from_millis(15)) != Err(RecvTimeoutError::Timeout) {
            return;
        }
        if let Ok(mut connection) = redis::Client::open(("127.0.0.1", *port)).unwrap().get_connection() {
            // The node may lose power at any time.
            let _ = redis::cmd("SET").arg(step % 16).arg(&value[step % 4096..]).exec(&mut connection);
        }
    }
}
