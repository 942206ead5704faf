//! The fault schedule generated from a seed: each round's faults, their targets and their duration.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

/// While one fault spares a majority, writes must never pause for this long.
pub const PROGRESS: Duration = Duration::from_secs(5);
/// Every node must serve clients within this time after the last fault.
pub const RECOVERY: Duration = Duration::from_secs(10);

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    /// `kill -9` of one node.
    Kill,
    /// `kill -9` of all nodes at once.
    KillAll,
    /// SIGSTOP, and SIGCONT later.
    Pause,
    /// A node's links to all others lose every packet, in both directions.
    Isolate,
    /// A node's links to all others lose every packet in one direction.
    OneWay,
    /// One link between two nodes loses every packet, in both directions.
    CutLink,
    /// A node's outgoing peer traffic is slowed down.
    Slow,
    /// A wall clock jumps.
    Clock,
    /// A node's disk is full.
    FullDisk,
    /// Leadership is transferred.
    Transfer,
    /// One node joins and another is removed.
    Membership,
    /// A node that was down catches up by snapshot.
    Snapshot,
    /// `kill -9` of a node's Kiwi process.
    KillStorage,
    /// A member's directory is removed, while the others run.
    Wipe,
    /// A member's directory is removed, and it restarts while the others are starting and one of them lacks the last
    /// writes.
    WipeAmidRestart,
    /// A member restarts on an older copy of its directory.
    RollBack,
    /// A member restarts without its Raft log.
    LoseLog,
    /// A member restarts with the newest file of its Raft log truncated to two thirds.
    CutLog,
    /// Every write of a node's log takes 450 ms.
    SlowDisk,
    /// All reads and writes of a node's data directory block.
    StalledDisk,
    /// Writing a snapshot fails on every node for lack of space.
    NoSnapshotSpace,
    /// The leader reaches one follower, and so no majority if there are five nodes.
    OneFollower,
    /// A member's directory is removed, and it rejoins by itself.
    LostVolume,
    /// A bit flips in a member's Raft log while it is down, and it is rebuilt from its peers.
    BitFlip,
    /// Random links lose every packet, in one direction or both, but a majority stays fully connected.
    LinkMatrix,
    /// `kill -9` of a node when the log holds 100 MiB that no snapshot has.
    LargeLog,
    /// All reads and writes of a node's storage block, while its log works.
    StalledApply,
    /// SIGSTOP of a node's Kiwi process.
    HungStorage,
    /// A node's storage is rebuilt from a peer while the node runs.
    Rebuild,
}

use Kind::{
    BitFlip, Clock, CutLink, CutLog, FullDisk, HungStorage, Isolate, Kill, KillAll, KillStorage, LargeLog,
    LinkMatrix, LoseLog, LostVolume, Membership, NoSnapshotSpace, OneFollower, OneWay, Pause, Rebuild,
    RollBack, Slow, SlowDisk, Snapshot, StalledApply, StalledDisk, Transfer, Wipe, WipeAmidRestart,
};

/// Every kind, with the name that it has on a command line.
pub const KINDS: [(Kind, &str); 29] = [
    (Kill, "kill"),
    (KillAll, "kill-all"),
    (Pause, "pause"),
    (Isolate, "isolate"),
    (OneWay, "one-way"),
    (CutLink, "cut-link"),
    (Slow, "slow"),
    (Clock, "clock"),
    (FullDisk, "full-disk"),
    (Transfer, "transfer"),
    (Membership, "membership"),
    (Snapshot, "snapshot"),
    (KillStorage, "kill-storage"),
    (Wipe, "wipe"),
    (WipeAmidRestart, "wipe-amid-restart"),
    (RollBack, "roll-back"),
    (LoseLog, "lose-log"),
    (CutLog, "cut-log"),
    (SlowDisk, "slow-disk"),
    (StalledDisk, "stalled-disk"),
    (NoSnapshotSpace, "no-snapshot-space"),
    (OneFollower, "one-follower"),
    (LostVolume, "lost-volume"),
    (BitFlip, "bit-flip"),
    (LinkMatrix, "link-matrix"),
    (LargeLog, "large-log"),
    (StalledApply, "stalled-apply"),
    (HungStorage, "hung-storage"),
    (Rebuild, "rebuild"),
];

impl Kind {
    /// The fault's name on the command line.
    pub fn name(self) -> &'static str {
        KINDS.iter().find(|(kind, _)| *kind == self).map_or("", |(_, name)| name)
    }

    /// Whether the fault can overlap with another. One that removes the majority or restarts nodes in a specific order
    /// cannot.
    fn pairs(self) -> bool {
        !matches!(self, KillAll | Wipe | WipeAmidRestart | RollBack | LoseLog | CutLog)
            && !self.is_self_healing()
    }

    /// Whether the cluster must detect the fault and react automatically, which requires a healthy majority.
    pub fn is_self_healing(self) -> bool {
        matches!(self, SlowDisk | StalledDisk | NoSnapshotSpace | OneFollower | LostVolume | BitFlip)
            || matches!(self, LinkMatrix | LargeLog | StalledApply | HungStorage)
    }

    /// Whether this fault alone leaves a connected majority healthy.
    pub fn spares_a_majority(self) -> bool {
        !matches!(self, KillAll | WipeAmidRestart | RollBack | LoseLog | CutLog)
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Kind {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let found = KINDS.iter().find(|(_, known)| *known == name).map(|(kind, _)| *kind);
        found.ok_or_else(|| {
            let names: Vec<&str> = KINDS.iter().map(|(_, name)| *name).collect();
            format!("there is no fault {name}; there are {}", names.join(", "))
        })
    }
}

/// The role that a fault targets. It is resolved to a node when the fault starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The current leader.
    Leader,
    /// A follower, selected by this number modulo the number of followers.
    Follower(usize),
}

/// A scheduled fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Planned {
    /// The kind of fault.
    pub kind: Kind,
    /// The node to inject it into.
    pub target: Target,
    /// A random value for the fault's remaining choices.
    pub lot: u64,
}

impl fmt::Display for Planned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.target {
            Target::Leader => write!(f, "{} of the leader", self.kind),
            Target::Follower(which) => write!(f, "{} of follower {which}", self.kind),
        }
    }
}

/// The schedule of one round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Round {
    /// The zero-based round number.
    pub number: usize,
    /// The random seed for the round's clients.
    pub seed: u64,
    /// One fault, or two at the same time.
    pub faults: Vec<Planned>,
    /// The delay between the starts of two faults.
    pub gap: Duration,
    /// How long the faults last.
    pub hold: Duration,
}

impl fmt::Display for Round {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let faults: Vec<String> = self.faults.iter().map(Planned::to_string).collect();
        write!(f, "round {}: {} for {:?}", self.number, faults.join(", and "), self.hold)
    }
}

/// The unbounded sequence of rounds for a seed. Rounds are independent, so any one can be generated alone.
#[derive(Clone, Debug)]
pub struct Plan {
    seed: u64,
    /// The kinds, in the order of the initial single-fault rounds.
    kinds: Vec<Kind>,
}

impl Plan {
    /// The plan of a seed with these kinds of faults.
    pub fn new(seed: u64, kinds: &[Kind]) -> Self {
        let mut kinds = kinds.to_vec();
        kinds.shuffle(&mut StdRng::seed_from_u64(seed));
        Self { seed, kinds }
    }

    /// The number of rounds needed to inject each kind once.
    pub fn once(&self) -> usize {
        self.kinds.len()
    }

    /// Generates a round. Each kind first runs alone. Later rounds pair faults where possible, except every third.
    pub fn round(&self, number: usize) -> Round {
        let seed = self.seed ^ (number as u64 + 1).wrapping_mul(0xD1B5_4A32_D192_ED03);
        let mut lots = StdRng::seed_from_u64(seed);
        let first = if number < self.kinds.len() {
            self.kinds[number]
        } else {
            self.kinds[lots.random_range(0..self.kinds.len())]
        };
        let mut kinds = vec![first];
        if number >= self.kinds.len() && !number.is_multiple_of(3) && first.pairs() {
            let others: Vec<Kind> =
                self.kinds.iter().copied().filter(|kind| *kind != first && kind.pairs()).collect();
            if !others.is_empty() {
                kinds.push(others[lots.random_range(0..others.len())]);
            }
        }
        let mut draw = |kind| {
            let target = match lots.random_range(0..4) {
                0 | 1 => Target::Leader,
                which => Target::Follower(which - 2),
            };
            Planned { kind, target, lot: lots.random() }
        };
        let faults = kinds.into_iter().map(&mut draw).collect();
        let gap = Duration::from_millis(lots.random_range(0..800));
        let hold = Duration::from_millis(lots.random_range(1800..3600));
        Round { number, seed, faults, gap, hold }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    fn all() -> Vec<Kind> {
        KINDS.iter().map(|(kind, _)| *kind).collect()
    }

    #[test]
    fn the_plan_is_determined_by_its_seed() {
        let rounds = |seed| (0..100).map(|n| Plan::new(seed, &all()).round(n)).collect::<Vec<_>>();
        assert_eq!(rounds(7), rounds(7));
        assert_ne!(rounds(7), rounds(8));
    }

    #[test]
    fn every_kind_runs_alone_once_before_any_pair() {
        let plan = Plan::new(7, &all());
        let first: Vec<Round> = (0..plan.once()).map(|number| plan.round(number)).collect();
        assert!(first.iter().all(|round| round.faults.len() == 1));
        let kinds: HashSet<Kind> = first.iter().map(|round| round.faults[0].kind).collect();
        assert_eq!(kinds.len(), KINDS.len());
        let later: Vec<Round> = (plan.once()..300).map(|number| plan.round(number)).collect();
        let pairs = later.iter().filter(|round| round.faults.len() == 2).count();
        assert!(pairs > 60, "{pairs}");
        let in_pairs: HashSet<Kind> = later
            .iter()
            .filter(|round| round.faults.len() == 2)
            .flat_map(|r| r.faults.iter().map(|f| f.kind))
            .collect();
        assert_eq!(in_pairs, all().into_iter().filter(|kind| kind.pairs()).collect());
    }

    #[test]
    fn fault_names_round_trip() {
        for (kind, name) in KINDS {
            assert_eq!(name.parse(), Ok(kind));
            assert_eq!(kind.to_string(), name);
        }
        assert!("no-such".parse::<Kind>().is_err());
    }
}
