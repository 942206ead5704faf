//! One `raft-proxy` process of a [`Cluster`](crate::cluster::Cluster), and what it is started with.

use std::path::{Path, PathBuf};
use std::process::Child;

use crate::engine::Engine;
use crate::kiwi::Kiwi;
use crate::link::Link;
use crate::ports;

/// How long a node waits before resending writes that its Kiwi may still execute. A live Kiwi needs longer to drop
/// queued writes, but in the tests it only exits, which leaves none to wait for.
const SETTLE_TIME: &str = "1s";

/// One node's process.
pub struct Node {
    /// Its id.
    pub id: u64,
    /// The id in its configuration, if it has rejoined under another.
    pub configured_id: Option<u64>,
    /// Its address.
    pub host: String,
    /// The network namespace that it runs in, if that is not the tests' own.
    pub namespace: Option<String>,
    /// Its client port.
    pub port: u16,
    /// Its Raft port.
    pub raft_port: u16,
    /// Its storage engine.
    pub engine: Engine,
    /// Its Kiwi, if it has one.
    pub kiwi: Option<Kiwi>,
    /// The relay through which peers reach its Raft port, if any.
    pub link: Option<Link>,
    /// Its settings in addition to the cluster's.
    pub settings: Vec<(String, String)>,
    /// Whether it is an initial member in `cluster.members`. Other nodes wait to join.
    pub founder: bool,
    /// Its program, if that is not the [binary](crate::cluster::binary).
    pub program: Option<PathBuf>,
    /// The failpoint at which it stops, effective from its next start. See `adapter::failpoint`.
    pub stop_at: Option<String>,
    /// Environment variables of its process.
    pub environment: Vec<(String, String)>,
    /// Caps the cluster version that it supports, effective from its next start. See `raft::version`.
    pub speaks: Option<u16>,
    /// Its directory.
    pub dir: PathBuf,
    pub(crate) child: Option<Child>,
}

impl Node {
    pub(crate) fn prepare(engine: Engine, id: u64, dir: &Path) -> Self {
        let dir = dir.join(format!("node{id}"));
        let kiwi = engine.is_kiwi().then(|| Kiwi::prepare(engine, &dir.join("kiwi")));
        let settings = kiwi.as_ref().map_or_else(Vec::new, |kiwi| {
            let setting = |name: &str, value: &str| (name.to_owned(), value.to_owned());
            vec![
                setting("storage.kind", "kiwi"),
                setting("storage.address", &kiwi.address()),
                setting("storage.settle_time", SETTLE_TIME),
            ]
        });
        let (port, raft_port) = (ports::free(), ports::free());
        let host = "127.0.0.1".to_owned();
        Self {
            id,
            configured_id: None,
            host,
            namespace: None,
            port,
            raft_port,
            engine,
            kiwi,
            link: None,
            settings,
            founder: true,
            program: None,
            stop_at: None,
            environment: Vec::new(),
            speaks: None,
            dir,
            child: None,
        }
    }

    /// Adds or replaces a node-specific setting.
    pub fn set(&mut self, name: &str, value: &str) {
        self.settings.retain(|(other, _)| other != name);
        self.settings.push((name.to_owned(), value.to_owned()));
    }
}
