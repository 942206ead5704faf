//! The machines, their processes, the network and the clients, advanced together one tick at a time.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use checker::failure::{Failure, Result};
use conf::ClusterConfig;
use raft::host::Bug;
use raft::status::{NodeStatus, Role};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::runtime::Runtime;
use tokio::sync::oneshot;

use crate::machine::Machine;
use crate::machine::disk::{Condition, Disk};
use crate::machine::storage::Ledger;
use crate::network::{Network, address};
use crate::node::{self, Pause, Process};
use crate::scheduler;
use crate::trace::Trace;
use crate::workload::client::Cluster;

/// The size of the cluster.
pub(crate) const VOTERS: usize = 5;
/// One machine is spare, for membership changes.
pub(crate) const MACHINES: usize = VOTERS + 1;
/// The machines of the two shards or sites, in a run that has them.
pub(crate) const HALVES: [Range<usize>; 2] = [0..MACHINES / 2, MACHINES / 2..MACHINES];
/// The `node.site` of each half.
pub(crate) const SITES: [&str; 2] = ["a", "b"];
/// The default timeout for waits, in simulated time.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
/// How often a condition is checked.
const POLL: Duration = Duration::from_millis(20);
/// How often the alarms are checked.
const ALARM_POLL: Duration = Duration::from_millis(100);

/// What the machines form.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Layout {
    /// One group, and a spare machine.
    Single,
    Shards,
    /// One group, whose second half joins as a standby site.
    Sites,
}

/// A machine and its node.
pub(crate) struct Slot {
    pub(crate) machine: Arc<Machine>,
    pub(crate) config: ClusterConfig,
    process: Option<Process>,
    /// Whether a fault allows the process to exit.
    pub(crate) may_exit: bool,
    /// Whether a fault makes its replica differ.
    pub(crate) may_diverge: bool,
    /// Why the last process exited, if it did so by itself.
    pub(crate) exit: Option<String>,
}

pub(crate) struct World {
    pub(crate) trace: Arc<Trace>,
    pub(crate) random: StdRng,
    pub(crate) network: Network,
    pub(crate) slots: Vec<Slot>,
    /// The slot that holds no member. Shards and sites have no such machine.
    pub(crate) spare: usize,
    /// The slots whose members should vote.
    pub(crate) voters: Range<usize>,
    /// The options that all nodes share.
    pub(crate) config: ClusterConfig,
    pub(crate) cluster: Arc<Cluster>,
    clients: Runtime,
}

impl World {
    /// Generates the machines from the seed, without starting any.
    pub(crate) fn new(
        seed: u64,
        bug: Option<Bug>,
        layout: Layout,
        trace: Arc<Trace>,
        directory: &Path,
    ) -> Result<Self> {
        let mut random = StdRng::seed_from_u64(seed);
        let (config, owners) = (node::draw_config(&mut random), Arc::default());
        let ledger = |founders| Arc::new(Ledger::new(founders, Arc::clone(&owners)));
        let voters = if layout == Layout::Sites { HALVES[0].clone() } else { 0..MACHINES };
        let ledgers = match layout {
            Layout::Single => vec![ledger(0..VOTERS)],
            Layout::Shards => HALVES.map(ledger).into(),
            Layout::Sites => vec![ledger(voters.clone())],
        };
        let max_latency = Duration::from_millis(random.random_range(1..30));
        let mut network = Network::new(random.random(), max_latency);
        let slot = |slot: usize| {
            let latency = Duration::from_millis(random.random_range(1..12));
            let ledger = &ledgers[slot * ledgers.len() / MACHINES];
            let machine = Arc::new(Machine {
                slot,
                trace: Arc::clone(&trace),
                ledger: Arc::clone(ledger),
                kernel: network.attach(),
                disk: Arc::new(Disk::new(directory.join((slot + 1).to_string()), latency, random.random())),
                uptime: Duration::from_secs(random.random_range(10..1_000_000)),
                clock_ahead_ms: AtomicI64::new(0),
                is_vulnerable: false.into(),
                bug,
            });
            ledger.add(&machine.disk);
            let mut config = if voters.contains(&slot) {
                node::founder(&config, &machine)
            } else {
                node::joiner(&config, &machine)
            };
            if layout == Layout::Sites {
                SITES[slot * SITES.len() / MACHINES].clone_into(&mut config.node.site);
            }
            Slot { machine, config, process: None, may_exit: false, may_diverge: false, exit: None }
        };
        let slots = (0..MACHINES).map(slot).collect();
        let (cluster, clients) =
            (Arc::new(Cluster::new(Arc::clone(&trace), layout == Layout::Shards)), scheduler::runtime(seed)?);
        let spare = if layout == Layout::Single { VOTERS } else { MACHINES };
        Ok(Self { trace, random, network, slots, spare, voters, config, cluster, clients })
    }

    pub(crate) fn tick(&mut self) -> Result<()> {
        scheduler::tick(&self.clients);
        for slot in 0..MACHINES {
            let Some(process) = &self.slots[slot].process else { continue };
            process.tick();
            if let Some(reason) = process.exit().cloned() {
                self.exited(slot, reason)?;
            }
        }
        if self.trace.now().as_millis().is_multiple_of(ALARM_POLL.as_millis()) {
            self.check_alarms()?;
        }
        self.network.tick()?;
        self.trace.tick()
    }

    /// A repair must not hide that replicas differ, and only a deadly command may park a node.
    fn check_alarms(&self) -> Result<()> {
        let unexpected = |slot: usize| {
            let Slot { may_exit, may_diverge, .. } = self.slots[slot];
            let mut alarms = self.status(slot)?.alarms.into_iter();
            alarms.find(|alarm| alarm.name == "diverged" && !may_diverge || alarm.is_parked() && !may_exit)
        };
        (0..MACHINES).find_map(unexpected).map_or(Ok(()), |alarm| Err(Failure::Broken(alarm.to_string())))
    }

    fn exited(&mut self, slot: usize, reason: String) -> Result<()> {
        // The journal must not depend on the name of the temporary directory.
        let directory = self.slots[slot].machine.disk.directory.to_string_lossy();
        let what = format!("machine {} exits: {}", slot + 1, reason.replace(&*directory, "DATA"));
        if !self.slots[slot].may_exit {
            return Err(Failure::Broken(what));
        }
        self.trace.say(what);
        self.crash(slot);
        self.slots[slot].exit = Some(reason);
        Ok(())
    }

    pub(crate) fn sleep(&mut self, duration: Duration) -> Result<()> {
        let end = self.trace.now() + duration;
        while self.trace.now() < end {
            self.tick()?;
        }
        Ok(())
    }

    /// Advances the simulation until `look` returns a value.
    pub(crate) fn until<T>(
        &mut self,
        what: &str,
        mut look: impl FnMut(&mut Self) -> Result<Option<T>>,
    ) -> Result<T> {
        let deadline = self.trace.now() + WAIT_TIMEOUT;
        while self.trace.now() < deadline {
            if let Some(found) = look(self)? {
                return Ok(found);
            }
            self.sleep(POLL)?;
        }
        Err(Failure::Broken(format!("waited {WAIT_TIMEOUT:?} for {what}")))
    }

    /// Starts a task among the clients.
    pub(crate) fn spawn<T: Send + 'static>(&self, task: impl Future<Output = T> + Send + 'static) -> Task<T> {
        let (done, result) = oneshot::channel();
        self.clients.spawn(async { drop(done.send(task.await)) });
        Task(result)
    }

    /// Advances the simulation until a task finishes.
    pub(crate) fn join<T>(&mut self, what: &str, mut task: Task<T>) -> Result<T> {
        self.until(what, |_| Ok(task.0.try_recv().ok()))
    }

    /// Starts a slot's node, unless it is already running.
    pub(crate) fn start(&mut self, slot: usize) -> Result<()> {
        let Slot { machine, config, process: process @ None, exit, .. } = &mut self.slots[slot] else {
            return Ok(());
        };
        self.trace.say(format_args!("machine {} starts", slot + 1));
        let (started, requests) = Process::start(machine, config.clone(), self.random.random())?;
        (*process, *exit) = (Some(started), None);
        self.cluster.connect(slot, requests);
        Ok(())
    }

    /// Cuts the power of a slot, and checks that its node has not acted on a vote that is lost.
    pub(crate) fn crash(&mut self, slot: usize) {
        let (status, disk) = (self.status(slot), Arc::clone(self.disk(slot)));
        let Some(process) = self.slots[slot].process.take() else { return };
        self.trace.say(format_args!("machine {} crashes", slot + 1));
        let promised = status.map_or(0, |status| status.term).min(disk.with_log(|log| log.term()));
        process.kill();
        disk.lose_power();
        let kept = disk.with_log(|log| log.term());
        if kept < promised {
            let why = format!("machine {} took part in term {promised}, and restarts in {kept}", slot + 1);
            self.trace.fail(Failure::Broken(why));
        }
    }

    pub(crate) fn pause(&mut self, slot: usize, how: Pause) {
        self.trace.say(format_args!("machine {} is paused: {how:?}", slot + 1));
        self.slots[slot].process.iter_mut().for_each(|process| process.pause(how));
    }

    pub(crate) fn resume(&mut self, slot: usize) {
        if let Some(process) = self.slots[slot].process.as_mut().filter(|process| process.is_paused()) {
            self.trace.say(format_args!("machine {} resumes", slot + 1));
            process.resume();
        }
    }

    pub(crate) fn disk(&self, slot: usize) -> &Arc<Disk> {
        &self.slots[slot].machine.disk
    }

    /// The last index of the log on a slot's disk, synced or not.
    pub(crate) fn last_written(&self, slot: usize) -> u64 {
        self.disk(slot).with_log(|log| log.last()).map_or(0, |last| last.index)
    }

    pub(crate) fn impair(&self, slot: usize, condition: Condition) {
        self.disk(slot).condition.send_replace(condition);
    }

    pub(crate) fn set_clock(&self, slot: usize, ahead_ms: i64) {
        self.slots[slot].machine.clock_ahead_ms.store(ahead_ms, Ordering::Relaxed);
    }

    /// Heals all link, disk and clock faults, and resumes paused processes.
    pub(crate) fn heal(&mut self) {
        self.trace.say("links, disks and clocks are healed");
        self.network.mend_all();
        for slot in 0..MACHINES {
            self.impair(slot, Condition::default());
            self.set_clock(slot, 0);
            self.resume(slot);
        }
    }

    /// The slots of the members.
    pub(crate) fn members(&self) -> Vec<usize> {
        (0..MACHINES).filter(|slot| *slot != self.spare).collect()
    }

    /// The slots of the members of each Raft group.
    pub(crate) fn groups(&self) -> Vec<Vec<usize>> {
        if self.cluster.has_shards { HALVES.map(Vec::from_iter).into() } else { vec![self.members()] }
    }

    pub(crate) fn inspect<T>(&self, slot: usize, look: impl FnOnce(&raft::Handle) -> T) -> Option<T> {
        self.slots[slot].process.as_ref()?.inspect(look)
    }

    pub(crate) fn status(&self, slot: usize) -> Option<NodeStatus> {
        self.inspect(slot, |node| node.status())
    }

    /// The node that leads in the highest term.
    pub(crate) fn leader(&self) -> Option<usize> {
        self.leader_among(0..MACHINES)
    }

    pub(crate) fn leader_among(&self, slots: Range<usize>) -> Option<usize> {
        let statuses = slots.filter_map(|slot| Some((slot, self.status(slot)?)));
        let leaders = statuses.filter(|(_, status)| status.role == Role::Leader);
        leaders.max_by_key(|(_, status)| (status.term, status.id)).map(|(slot, _)| slot)
    }

    pub(crate) fn wait_for_leader(&mut self) -> Result<usize> {
        self.until("a leader", |world| Ok(world.leader()))
    }

    /// Whether every member is running and lists exactly the members, with the right ones as voters.
    pub(crate) fn is_settled(&self) -> bool {
        self.groups().iter().all(|members| self.are_settled(members))
    }

    fn are_settled(&self, members: &[usize]) -> bool {
        let member = |slot: &usize| {
            Some((self.status(*slot)?.id, address(*slot).to_string(), self.voters.contains(slot)))
        };
        let Some(mut wanted) = members.iter().map(member).collect::<Option<Vec<_>>>() else {
            return false;
        };
        wanted.sort_unstable();
        members.iter().all(|&slot| {
            let roster = self.inspect(slot, |node| node.roster()).unwrap_or_default();
            roster.into_iter().map(|member| (member.id, member.raft, member.voter)).eq(wanted.iter().cloned())
        })
    }

    /// Adds the state of each node to the journal.
    pub(crate) fn describe(&self) {
        for (slot, status) in (0..MACHINES).filter_map(|slot| Some((slot, self.status(slot)?))) {
            let NodeStatus { id, role, term, leader, last_log, applied, snapshot, purged, .. } = status;
            self.trace.say(format_args!(
                "machine {}: node {id}, {role:?} in term {term}, leader {leader:?}, log {purged}..={last_log}, \
                 applied {applied}, snapshot {snapshot}",
                slot + 1
            ));
        }
    }
}

impl Drop for World {
    fn drop(&mut self) {
        self.slots.iter_mut().filter_map(|slot| slot.process.take()).for_each(Process::kill);
    }
}

/// The result of [`World::spawn`].
pub(crate) struct Task<T>(oneshot::Receiver<T>);
