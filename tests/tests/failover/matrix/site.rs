//! Three nodes in network namespaces, HAProxy and the applications, and the faults that they go through.

use std::ops::Range;
use std::process::Command;
use std::time::{Duration, Instant};

use adapter::clock::unix_ms;
use nix::sys::signal::Signal;
use tests::cluster::Cluster;
use tests::engine::Engine;
use tests::netns::Network;
use tests::ports;
use tests::process::Parent;

use super::application::Application;
use super::{Fault, LIBRARIES, PASSWORD};

/// The node of the clients with a single URL. It is never the leader that fails.
const SURVIVOR: usize = 0;
/// A fault of the leader lasts until all applications work again, and at most this long.
pub(super) const LONGEST_FAULT: Duration = Duration::from_secs(20);
/// How long the majority is down: longer than `raft.request_timeout`.
const OUTAGE: Duration = Duration::from_secs(6);
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(90);

pub(super) struct Site {
    pub(super) applications: Vec<Application>,
    _haproxy: Parent,
    cluster: Cluster,
    network: Network,
}

impl Site {
    /// Starts every library in those of the modes that it supports. `URL` needs a site of its own: its transfers of
    /// leadership would leave the other clients on a follower, where no fault reaches them.
    pub(super) fn start(modes: &[&str]) -> Self {
        let network = Network::require(3);
        let cluster = Cluster::prepare(&[Engine::Embedded; 3], &[]).in_network(&network);
        let cluster = cluster.with_shipped_config(PASSWORD).formed();
        let nodes: Vec<String> = (0..3).map(|index| cluster.address(index)).collect();
        let balancer = [format!("127.0.0.1:{}", ports::free())];
        let mut site = Self {
            applications: Vec::new(),
            _haproxy: haproxy(&cluster, &nodes, &balancer[0]),
            cluster,
            network,
        };
        for (library, supported) in LIBRARIES {
            for mode in supported.iter().filter(|mode| modes.contains(mode)) {
                let addresses = match *mode {
                    "URL" => &nodes[SURVIVOR..=SURVIVOR],
                    "HAProxy" => &balancer,
                    _ => &nodes,
                };
                site.applications.push(Application::start(library, mode, addresses));
            }
            site.expect_work();
        }
        site
    }

    /// Injects a fault and repairs it. Returns the period until every application works again.
    pub(super) fn go_through(&mut self, fault: Fault) -> Range<u64> {
        let start = unix_ms();
        eprintln!("{fault:?} begins at {start}");
        let leader = match self.applications[0].mode {
            "URL" => self.cluster.leader_other_than(SURVIVOR),
            _ => self.cluster.leader(),
        };
        if fault == Fault::Kill {
            // Otherwise each restart replays the log of all rounds so far.
            self.cluster.run(leader, "RAFT.SNAPSHOT CREATE");
        }
        self.expect_work();
        let links =
            [1, 2].map(|step| (leader + step) % 3).map(|peer| [(leader, peer), (peer, leader)]).concat();
        match fault {
            Fault::Kill => {
                self.cluster.kill(leader);
                self.await_work(LONGEST_FAULT);
                self.cluster.launch(leader);
            }
            Fault::Pause => {
                self.cluster.signal(leader, Signal::SIGSTOP);
                self.await_work(LONGEST_FAULT);
                self.cluster.signal(leader, Signal::SIGCONT);
            }
            Fault::Partition => {
                links.iter().for_each(|(from, to)| self.network.lose(*from, *to));
                self.await_work(LONGEST_FAULT);
                links.iter().for_each(|(from, to)| self.network.mend(*from, *to));
            }
            Fault::LostMajority => {
                (1..3).for_each(|node| self.cluster.kill(node));
                self.supervise_until(OUTAGE, |_| false);
                (1..3).for_each(|node| self.cluster.launch(node));
            }
            Fault::RollingRestart => {
                for node in 0..3 {
                    self.cluster.restart(node);
                    self.cluster.leader();
                    self.expect_work();
                }
            }
        }
        self.cluster.leader();
        self.expect_work();
        start..unix_ms()
    }

    /// Gives the queues time to redeliver, and compares the replicas.
    pub(super) fn finish(&mut self) {
        let period = 0..unix_ms();
        // A job that still waits in its queue is not lost. The queues are FIFO, so this drains the period's jobs.
        self.expect_work();
        self.supervise_until(LONGEST_FAULT, |application| application.seen(&period).lost == 0);
        self.applications.iter_mut().for_each(Application::stop);
        self.cluster.assert_equal_digests();
    }

    fn await_work(&mut self, patience: Duration) -> u64 {
        let start = unix_ms();
        self.supervise_until(patience, |application| application.works_since(start));
        start
    }

    fn expect_work(&mut self) {
        let start = self.await_work(RECOVERY_TIMEOUT);
        for each in self.applications.iter().filter(|application| !application.works_since(start)) {
            let mut seen = each.seen(&(start..unix_ms()));
            seen.errors.dedup();
            assert!(
                seen.sent > seen.lost,
                "{} over {} is stuck on a healthy cluster: {seen:?}",
                each.library,
                each.mode
            );
        }
    }

    fn supervise_until(&mut self, patience: Duration, is_done: impl Fn(&Application) -> bool) {
        let start = Instant::now();
        while start.elapsed() < patience && !self.applications.iter().all(&is_done) {
            self.applications.iter_mut().for_each(Application::supervise);
            std::thread::sleep(Duration::from_millis(50));
        }
    }
}

/// Starts HAProxy with the example configuration and the cluster's addresses.
pub(crate) fn haproxy(cluster: &Cluster, nodes: &[String], address: &str) -> Parent {
    let mut config = include_str!("../../../../examples/three-nodes/haproxy.cfg").to_owned();
    let mut replace = |example: &str, actual: &str| {
        assert!(config.contains(example), "the example has no {example}");
        config = config.replace(example, actual);
    };
    replace("127.0.0.1:6379", address);
    for (index, node) in nodes.iter().enumerate() {
        let (_, http) = cluster.http(index).split_once(':').unwrap();
        replace(&format!("10.0.0.{}:6400 port 9640", index + 1), &format!("{node} port {http}"));
    }
    let file = cluster.dir().join("haproxy.cfg");
    std::fs::write(&file, config).unwrap();
    Parent(Command::new("/usr/sbin/haproxy").args(["-db", "-n", "1000", "-f"]).arg(file).spawn().unwrap())
}
