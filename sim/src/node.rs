//! A node's configuration, and its process: the start of `raft-proxy` without the client protocol.

use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use checker::failure::Result;
use conf::{ClusterConfig, Live, Member};
use raft::boxed::Boxed;
use raft::host::{self, Host};
use raft::log_store::simulated;
use raft::{Handle, Node};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use tokio::runtime::Runtime;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::Instant;

use crate::machine::storage::Storage;
use crate::machine::{Machine, ProcessHost};
use crate::network::address;
use crate::scheduler;
use crate::world::MACHINES;

/// A client request, run inside a node's process.
pub(crate) type Request = Box<dyn FnOnce(Handle) -> Boxed<'static, ()> + Send>;

/// Draws the options that all nodes share. Timeouts are the defaults. Sizes are also drawn far below their allowed
/// ranges, so that a short run evicts, splits, snapshots and purges.
pub(crate) fn draw_config(random: &mut StdRng) -> ClusterConfig {
    let mut pick = |values: &[usize]| values.choose(random).copied().unwrap_or_default();
    let mut config = ClusterConfig::default();
    (config.cluster.enabled, config.cluster.secret) = (true, "the secret of a simulated cluster".to_owned());
    let raft = &mut config.raft;
    raft.max_inflight_entries = pick(&[1, 2, 2, 4]);
    raft.max_batch_commands = pick(&[2, raft.max_batch_commands]);
    raft.max_append_bytes = pick(&[2 << 10, raft.max_append_bytes]);
    raft.entry_cache_bytes = pick(&[2 << 10, raft.entry_cache_bytes]);
    raft.snapshot_log_bytes = pick(&[8 << 10, 64 << 10, 512 << 20]) as u64;
    raft.keep_entries = pick(&[0, 10, 50]) as u64;
    raft.compare_interval = Duration::from_secs(pick(&[2, 3600]) as u64);
    raft.pipeline_threshold = Duration::from_secs(pick(&[0, 60]) as u64);
    config
}

/// The configuration of one of the nodes that form the cluster.
pub(crate) fn founder(common: &ClusterConfig, machine: &Machine) -> ClusterConfig {
    let mut config = placed(common, machine);
    let member = |slot| Member { id: slot as u64 + 1, address: address(slot).to_string() };
    (config.node.id, config.cluster.members) =
        (machine.slot as u64 + 1, machine.ledger.founders.clone().map(member).collect());
    config
}

/// The configuration of a node that joins later.
pub(crate) fn joiner(common: &ClusterConfig, machine: &Machine) -> ClusterConfig {
    let mut config = placed(common, machine);
    let others = (0..MACHINES).filter(|slot| *slot != machine.slot);
    (config.node.id, config.cluster.join) = (0, others.map(|slot| address(slot).to_string()).collect());
    config
}

fn placed(common: &ClusterConfig, machine: &Machine) -> ClusterConfig {
    let mut config = common.clone();
    (config.node.data_dir, config.listen.raft) = (machine.disk.directory.clone(), address(machine.slot));
    // Nodes without lease reads make shorter vote promises.
    config.raft.lease_reads = machine.slot % 3 != 2;
    config.listen.resp.set_ip(config.listen.raft.ip());
    config
}

/// How a process is paused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pause {
    /// By `SIGSTOP`: all clocks keep running.
    Stop,
    /// By suspending the machine: the monotonic clock stops, while the boot and wall clocks keep running.
    Suspend,
}

/// A running node.
pub(crate) struct Process {
    runtime: Runtime,
    host: Arc<ProcessHost>,
    handle: Arc<OnceLock<Handle>>,
    /// How and since when it is paused.
    paused: Option<(Pause, Duration)>,
}

impl Process {
    pub(crate) fn start(
        machine: &Arc<Machine>,
        config: ClusterConfig,
        seed: u64,
    ) -> Result<(Self, UnboundedSender<Request>)> {
        let (runtime, mut random) = (scheduler::runtime(seed)?, StdRng::seed_from_u64(seed));
        let process =
            host::Process { id: random.random(), began: runtime.block_on(async { Instant::now() }) };
        let (machine, random, exit) = (Arc::clone(machine), Mutex::new(random), OnceLock::new());
        let host = Arc::new(ProcessHost { machine, process, random, exit });
        let (handle, (sender, requests)) = (Arc::<OnceLock<Handle>>::default(), unbounded_channel());
        let this = Self { runtime, host: Arc::clone(&host), handle: Arc::clone(&handle), paused: None };
        this.runtime.spawn(async move {
            if let Err(error) = main(&host.machine, Live::new(config), &handle, requests).await {
                host.fail(error.to_string());
            }
        });
        Ok((this, sender))
    }

    pub(crate) fn tick(&self) {
        if self.paused.is_none() {
            self.enter(|| scheduler::tick(&self.runtime));
        }
    }

    pub(crate) fn pause(&mut self, how: Pause) {
        self.paused.get_or_insert((how, self.host.machine.trace.now()));
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.paused.is_some()
    }

    pub(crate) fn resume(&mut self) {
        if let Some((Pause::Stop, since)) = self.paused.take() {
            let missed = self.host.machine.trace.now() - since;
            self.enter(|| self.runtime.block_on(tokio::time::advance(missed)));
        }
    }

    /// Why it has exited, if it has.
    pub(crate) fn exit(&self) -> Option<&String> {
        self.host.exit.get()
    }

    /// Inspects the node without running its tasks.
    pub(crate) fn inspect<T>(&self, look: impl FnOnce(&Handle) -> T) -> Option<T> {
        let _runtime = self.runtime.enter();
        self.enter(|| self.handle.get().map(look))
    }

    /// Drops all tasks without a shutdown.
    pub(crate) fn kill(self) {
        let Self { runtime, host, handle, .. } = self;
        host::enter(host, || drop((handle, runtime)));
    }

    fn enter<T>(&self, work: impl FnOnce() -> T) -> T {
        let _span = tracing::info_span!("", machine = self.host.machine.slot + 1).entered();
        let host = &self.host;
        host::enter(Arc::clone(host) as Arc<dyn Host>, || simulated::enter(Arc::clone(host) as _, work))
    }
}

async fn main(
    machine: &Arc<Machine>,
    live: Live,
    published: &OnceLock<Handle>,
    mut requests: UnboundedReceiver<Request>,
) -> std::result::Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let listener = machine.kernel.listen();
    raft::node::repair(&live, || Ok(listener.clone())).await?;
    raft::node::claim_data_dir(&live.load())?;
    let (handle, arrival) = Node::begin(live, Arc::new(Storage::open(machine)?), listener, None)?;
    published.get_or_init(|| handle.clone());
    tokio::spawn(async move {
        while let Some(request) = requests.recv().await {
            tokio::spawn(request(handle.clone()));
        }
    });
    Ok(arrival.await?)
}
