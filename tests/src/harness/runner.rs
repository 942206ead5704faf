//! A run: nodes, and rounds of faults, clients and checks.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, RwLock};
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::checker::collections::Held;
use super::checker::{
    Verdict, collections, expiry, levels, once, pipelines, queues, register, revisions, transactions,
    transfers,
};
use super::client::{Client, Shared};
use super::deployment::{Deployment, WAIT_TIMEOUT, ask};
use super::failure::{Failure, Result};
use super::ground::HostCapabilities;
use super::history::{Operation, Outcome};
use super::moves;
use super::plan::{Kind, Plan, Round};
use super::record::Record;
use super::symptom::Symptom;
use super::workload::{Clients, Histories, Load, collections as collection_clients};
use super::{ballast, nemesis, progress};
use crate::differential::resp::Frame;
use crate::engine::Engine;

/// The number of replies to wait for before a round's first fault and after its last.
const WARM: u64 = 600;
/// The timeout of a single probe request.
const PROBE: Duration = Duration::from_secs(2);
/// The maximum number of states that the linearizability search visits per register.
const BUDGET: usize = 1_000_000;
/// The TTL tolerance for clock error and rounding.
const SLACK: Duration = Duration::from_millis(250);
/// The minimum number of replies per workload for a round to be conclusive.
const MIN_REPLIES: usize = 30;
/// The number of the client that makes the final reads.
const LAST_READER: u32 = 900;

/// The configuration of a run.
#[derive(Clone, Debug)]
pub struct Options {
    /// The nodes' storage engine.
    pub engine: Engine,
    /// How many nodes.
    pub nodes: usize,
    /// Whether there are two shards of that size, between which the clients' keys keep moving.
    pub has_moves: bool,
    /// The seed for the faults and the clients' calls.
    pub seed: u64,
    /// The kinds of faults; those that are not possible here are left out.
    pub kinds: Vec<Kind>,
    /// Whether all rounds run on cold disks.
    pub is_cold: bool,
    /// The clients.
    pub clients: Clients,
    /// Every node must serve writes and reads within this time after the last fault heals.
    pub recovery: Duration,
    /// The longest allowed write outage during a single fault that spares a majority. Health must also name the fault.
    /// `None` disables both checks.
    pub progress: Option<Duration>,
    /// The directory for the journal, histories and logs.
    pub dir: PathBuf,
}

/// The result of a round that passed.
#[derive(Clone, Debug)]
pub struct Summary {
    /// The round's plan.
    pub round: Round,
    /// Evidence that the faults happened.
    pub evidence: Vec<String>,
    /// How long after the last fault every node answered.
    pub recovered: Duration,
    /// The numbers of calls that were answered, were rejected, and had an unknown outcome.
    pub counts: [usize; 3],
    /// The duration of the round.
    pub took: Duration,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [answered, refused, unknown] = self.counts;
        write!(f, "{}\n    {}\n    ", self.round, self.evidence.join("\n    "))?;
        write!(
            f,
            "recovered in {:.1} s; {answered} answered, {refused} refused, {unknown} unknown; {:.1} s",
            self.recovered.as_secs_f64(),
            self.took.as_secs_f64()
        )
    }
}

/// A run in progress.
pub struct Run {
    options: Options,
    plan: Plan,
    start: Instant,
    record: Record,
    deployment: Deployment,
    /// The fault injection facilities that this machine lacks.
    pub missing: Vec<String>,
}

impl Run {
    /// Starts the nodes.
    pub fn begin(mut options: Options) -> Result<Self> {
        let mut record = Record::new(&options.dir)?;
        let dir = options.dir.join("nodes");
        std::fs::create_dir_all(&dir)?;
        let ground = HostCapabilities { is_cold: options.is_cold, ..HostCapabilities::explore(&dir)? };
        options.kinds.retain(|kind| ground.allows(*kind, options.engine));
        if options.kinds.is_empty() {
            return Err(Failure::Machine("none of the faults is possible here".to_owned()));
        }
        record.say(&format!("{options:#?}\nmissing here: {:?}", ground.missing))?;
        let groups = if options.has_moves { 2 } else { 1 };
        let mut deployment = Deployment::start(options.engine, groups, options.nodes, &ground, &dir)?;
        if options.has_moves {
            moves::join(&mut deployment)?;
            // A session stays with its shard.
            options.clients.once = 0;
        }
        let plan = Plan::new(options.seed, &options.kinds);
        Ok(Self { options, plan, start: Instant::now(), record, deployment, missing: ground.missing })
    }

    /// The plan.
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// Runs and checks one round.
    pub fn round(&mut self, number: usize) -> Result<Summary> {
        let began = Instant::now();
        let round = self.plan.round(number);
        self.record.say(&round.to_string())?;
        let result = self.run(&round);
        let said = match &result {
            Ok(_) => format!("round {number}: passed"),
            Err(failure) => format!("round {number}: {failure}"),
        };
        self.record.say(&said)?;
        let (evidence, recovered, counts) = result?;
        Ok(Summary { round, evidence, recovered, counts, took: began.elapsed() })
    }

    fn run(&mut self, round: &Round) -> Result<(Vec<String>, Duration, [usize; 3])> {
        let (has_moves, struck_shard) = (self.options.has_moves, round.number % 2);
        if has_moves {
            moves::gather(&mut self.deployment, struck_shard)?;
        }
        let shared = Arc::new(Shared {
            start: self.start,
            seed: round.seed,
            round: round.number,
            greeting: self.options.clients.greeting,
            members: RwLock::default(),
            has_moves,
            stop: AtomicBool::new(false),
            answered: AtomicU64::new(0),
        });
        self.deployment.clients = Some(Arc::clone(&shared));
        self.deployment.tell_clients();
        let load = Load::start(&shared, self.options.clients);
        let mover = has_moves.then(|| moves::keep_moving(&shared));
        let mut struck = if self.options.is_cold { self.strike_cold(round) } else { self.strike(round) };
        let mut histories = load.finish()?;
        self.deployment.clients = None;
        if let (Some(mover), Ok((evidence, _))) = (mover, &mut struck) {
            let moves = mover.join().map_err(|_| Failure::Machine("the mover panicked".to_owned()))??;
            evidence.push(format!("the keys moved {moves} times"));
            moves::gather(&mut self.deployment, struck_shard)?;
        }
        // Save the histories before propagating any error, because failures are when they are needed.
        let held = struck.is_ok().then(|| self.read_all(&shared, &mut histories));
        self.record.histories(round.number, &histories)?;
        let (evidence, recovered) = struck?;
        let held = held.unwrap_or_else(|| Ok(Vec::new()))?;
        let counts = counts(&histories, has_moves)?;
        for shard in [1 - struck_shard, struck_shard].into_iter().filter(|shard| has_moves || *shard == 0) {
            self.deployment.focus_on(shard);
            self.compare_digests()?;
        }
        check(&histories, &held)?;
        self.deployment.operate("FLUSHALL", None)?;
        Ok((evidence, recovered, counts))
    }

    /// Like `strike`, beside writes that displace the cached data.
    fn strike_cold(&mut self, round: &Round) -> Result<(Vec<String>, Duration)> {
        let nodes = self.deployment.members().into_iter().map(|slot| self.deployment.slots[slot].address());
        let (mut evidence, recovered) = ballast::beside(&Vec::from_iter(nodes), || self.strike(round))?;
        let disks =
            self.deployment.slots.iter().map(|slot| Some(slot.disk_faults.as_ref()?.take_cold_reads().count));
        let reads =
            disks.sum::<Option<u64>>().ok_or_else(|| Failure::Machine("there is no disk shim".to_owned()))?;
        evidence.push(format!("{reads} reads waited for a cold disk"));
        Ok((evidence, recovered))
    }

    /// Injects, holds and heals the round's faults, then waits for recovery.
    fn strike(&mut self, round: &Round) -> Result<(Vec<String>, Duration)> {
        let deployment = &mut self.deployment;
        deployment.until_answered(WARM)?;
        let mut struck = Vec::new();
        let mut faults = Vec::new();
        for planned in &round.faults {
            faults.push(nemesis::of(planned, deployment, &mut struck)?);
        }
        for (place, fault) in faults.iter_mut().enumerate() {
            if place > 0 {
                sleep(round.gap);
            }
            fault.begin(deployment)?;
            self.record.say(&format!("{:.3} begun", self.start.elapsed().as_secs_f64()))?;
        }
        let mut evidence = Vec::new();
        match (self.options.progress, &round.faults[..]) {
            (Some(bound), [fault]) if fault.kind.spares_a_majority() => {
                let pause = progress::watch(deployment, &struck, round.hold, bound)?;
                evidence.push(format!("meanwhile, writes paused for {:.1} s at most", pause.as_secs_f64()));
                let symptom = Symptom::of(fault.kind).map(|symptom| symptom.wait(deployment, &struck));
                evidence.extend(symptom.transpose()?);
            }
            _ => sleep(round.hold),
        }
        faults.iter_mut().try_for_each(|fault| fault.look(deployment))?;
        faults.sort_by_key(|fault| fault.ends_last());
        for mut fault in faults {
            let seen = fault.end(deployment)?;
            self.record.say(&format!("{:.3} ended: {seen}", self.start.elapsed().as_secs_f64()))?;
            evidence.push(seen);
        }
        let recovered = self.recover(round)?;
        self.check_blocked_clients(round.number)?;
        self.deployment.until_answered(WARM)?;
        Ok((evidence, recovered))
    }

    /// Waits until every node serves a write and a read, and reports a majority. Returns the time that this took.
    fn recover(&mut self, round: &Round) -> Result<Duration> {
        let began = Instant::now();
        let mut left = self.deployment.members();
        let mut said = String::new();
        while !left.is_empty() {
            if began.elapsed() > self.options.recovery {
                let slots: Vec<usize> = left.iter().map(|slot| slot + 1).collect();
                let tails: Vec<String> = left.iter().map(|slot| self.deployment.tail(*slot)).collect();
                return Err(Failure::Broken(format!(
                    "{:?} after the last fault the nodes in slots {slots:?} do not answer: {said}\n{}",
                    self.options.recovery,
                    tails.join("\n---\n")
                )));
            }
            for slot in left.clone() {
                self.check_process(slot)?;
                match self.probe(slot, round.number) {
                    Ok(()) => left.retain(|other| *other != slot),
                    Err(error) => said = format!("slot {}: {error}", slot + 1),
                }
            }
            sleep(Duration::from_millis(20));
        }
        Ok(began.elapsed())
    }

    fn probe(&self, slot: usize, round: usize) -> std::result::Result<(), String> {
        self.deployment.ask_within(slot, &format!("SET probe{round}:{slot} done"), PROBE)?;
        let frame = self.deployment.ask_within(slot, &format!("GET probe{round}:{slot}"), PROBE)?;
        if frame.bytes() != Some(b"done") {
            return Err(format!("{frame:?}"));
        }
        // A node serves commands a moment before it notices the majority, and disconnects blocked clients until then.
        let frame = self.deployment.ask_within(slot, "INFO replication", PROBE)?;
        match frame.bytes().map(String::from_utf8_lossy) {
            Some(info) if !info.contains("master_link_status:down") => Ok(()),
            info => Err(format!("it reports no majority: {info:?}")),
        }
    }

    /// Blocks a client on every node at once, and checks that a push through another node wakes each.
    fn check_blocked_clients(&self, round: usize) -> Result<()> {
        let members = self.deployment.members();
        let waits = |slot: usize| {
            self.deployment.ask_within(slot, &format!("BLPOP waits{round}:{slot} 0"), self.options.recovery)
        };
        std::thread::scope(|scope| {
            let waiting: Vec<_> =
                members.iter().map(|slot| (*slot, scope.spawn(move || waits(*slot)))).collect();
            sleep(Duration::from_millis(50));
            for (place, slot) in members.iter().enumerate() {
                let other = members[(place + 1) % members.len()];
                self.deployment
                    .ask(other, &format!("RPUSH waits{round}:{slot} done"))
                    .map_err(Failure::Broken)?;
            }
            for (slot, client) in waiting {
                let answer = client.join().map_err(|_| Failure::Machine("a client panicked".to_owned()))?;
                let is_served = answer.as_ref().is_ok_and(|frame| matches!(frame, Frame::Array(_)));
                if !is_served {
                    let tail = self.deployment.tail(slot);
                    let why = format!("a client of slot {} waits in vain: {answer:?}\n{tail}", slot + 1);
                    return Err(Failure::Broken(why));
                }
            }
            Ok(())
        })
    }

    /// Fails if a process has exited by itself.
    fn check_process(&mut self, slot: usize) -> Result<()> {
        if self.deployment.runs(slot) {
            return Ok(());
        }

        let ended = self.deployment.sidecar(slot)?.ended();
        let tail = self.deployment.tail(slot);
        Err(Failure::Broken(format!("node {} ended by itself: {ended:?}\n{tail}", self.deployment.id(slot))))
    }

    /// Reads every register once more, and everything else on every node.
    fn read_all(
        &mut self,
        shared: &Arc<Shared>,
        histories: &mut Histories,
    ) -> Result<Vec<BTreeMap<String, Held>>> {
        let members = self.deployment.members();
        let mut keys: Vec<String> =
            histories.register.iter().map(|operation| operation.key.clone()).collect();
        keys.sort_unstable();
        keys.dedup();
        for (place, key) in keys.into_iter().enumerate() {
            let node = members[place % members.len()];
            let invoked = shared.now();
            let frame = self.read(node, &format!("GET {key}"))?;
            let value = frame.bytes().and_then(|bytes| std::str::from_utf8(bytes).ok()?.parse().ok());
            histories.register.push(Operation {
                client: LAST_READER,
                node,
                key,
                call: register::Call::Get,
                invoked,
                completed: shared.now(),
                outcome: Outcome::Ok(register::Reply::Value(value)),
            });
        }
        let reads = collection_clients::reads(&histories.collections);
        let mut held = Vec::new();
        for node in members {
            let mut of_node = BTreeMap::new();
            for (key, command) in &reads {
                let words = [&command[..1], &[key.as_str()], &command[1..]].concat().join(" ");
                let frame = self.read(node, &words)?;
                let value = collection_clients::held(command[0], &frame);
                let value = value.ok_or_else(|| Failure::Broken(format!("{words}: {frame:?}")))?;
                of_node.insert(key.clone(), value);
            }
            held.push(of_node);
            if let Ok(mut told) = shared.members.write() {
                *told = vec![(node, self.deployment.slots[node].address())];
            }
            histories.look_again(&mut Client::new(shared, LAST_READER, None))?;
        }
        Ok(held)
    }

    /// Retries a read until it succeeds.
    fn read(&mut self, slot: usize, words: &str) -> Result<Frame> {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        let address = self.deployment.slots[slot].address();
        loop {
            match ask(address, words, PROBE) {
                Ok(frame) => return Ok(frame),
                Err(error) if Instant::now() >= deadline => {
                    return Err(Failure::Broken(format!("slot {}: {words}: {error}", slot + 1)));
                }
                Err(_) => sleep(Duration::from_millis(50)),
            }
        }
    }

    /// Waits until all nodes have the same applied index, and compares their digests.
    fn compare_digests(&mut self) -> Result<()> {
        // A repair would hide the difference from the digests.
        let mut logs = self.deployment.members().into_iter().map(|slot| self.deployment.log(slot));
        if let Some(line) = logs.find_map(|log| crate::cluster::divergence_in(&log)) {
            return Err(Failure::Broken(format!("replicas differ: {line}")));
        }
        let mut digests: Vec<(usize, Option<(i64, String)>)> = Vec::new();
        self.deployment.until("all nodes to be at one position", |deployment| {
            let members = deployment.members();
            digests = members.into_iter().map(|slot| (slot, digest(deployment, slot))).collect();
            let index = |place: usize| digests[place].1.as_ref().map(|(index, _)| *index);
            (0..digests.len()).all(|place| index(place).is_some() && index(place) == index(0))
        })?;
        if digests.iter().all(|(_, digest)| *digest == digests[0].1) {
            return Ok(());
        }
        Err(Failure::Broken(format!("replicas differ: {digests:?}")))
    }
}

fn digest(deployment: &Deployment, slot: usize) -> Option<(i64, String)> {
    let frame = deployment.ask(slot, "RAFT.DIGEST").ok()?;
    let items = frame.items();
    Some((items.first()?.integer()?, String::from_utf8_lossy(items.get(1)?.bytes()?).into_owned()))
}

/// Counts the calls by outcome. A round is inconclusive if any workload got too few replies.
fn counts(histories: &Histories, has_moves: bool) -> Result<[usize; 3]> {
    let mut all = [0; 3];
    for (name, history) in histories.all().into_iter().filter(|(name, _)| !has_moves || *name != "once") {
        let counts = history.count();
        if counts[0] < MIN_REPLIES {
            return Err(Failure::Undecided(format!("of {name} hardly anything was answered: {counts:?}")));
        }
        all.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
    }
    Ok(all)
}

/// Runs all checkers. Reports every violation or, if there is none, the first undecided check.
fn check(histories: &Histories, held: &[BTreeMap<String, Held>]) -> Result<()> {
    let mut verdicts: Vec<Verdict> =
        held.iter().map(|of_node| collections::check(&histories.collections, of_node)).collect();
    verdicts.extend([
        levels::check(&histories.levels),
        expiry::check(&histories.expiry, SLACK),
        transactions::check(&histories.transactions),
        transfers::check(&histories.transfers),
        revisions::check(&histories.revisions),
        queues::check(&histories.queues),
        pipelines::check(&histories.pipelines),
        once::check(&histories.once),
        register::check(&histories.register, BUDGET),
    ]);
    let broken = verdicts.iter().filter_map(|verdict| match verdict {
        Verdict::Broken(why) => Some(why.clone()),
        Verdict::Holds | Verdict::Unknown(_) => None,
    });
    let broken: Vec<String> = broken.collect();
    if !broken.is_empty() {
        return Err(Failure::Broken(broken.join("\n")));
    }
    verdicts.into_iter().try_for_each(Verdict::into_result)
}
