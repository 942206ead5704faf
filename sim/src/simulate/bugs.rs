//! The planted bugs, and how many seeds it takes to find each.

use std::ops::ControlFlow;

use adapter::shard;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use raft::host::Bug;

use crate::batch::{Batch, Outcome};

#[derive(Clone, Copy)]
pub(crate) struct Planted {
    pub(crate) bug: Bug,
    pub(crate) name: &'static str,
}

const PLANTED: [Planted; 17] = [
    Planted { bug: Bug::VoteNotSynced, name: "vote-not-synced" },
    Planted { bug: Bug::AckBeforeSync, name: "ack-before-sync" },
    Planted { bug: Bug::LeaderCountsUnsynced, name: "leader-counts-unsynced" },
    Planted { bug: Bug::ReusedReadIndex, name: "reused-read-index" },
    Planted { bug: Bug::ReadWithoutQuorum, name: "read-without-quorum" },
    Planted { bug: Bug::ReadBeforeApply, name: "read-before-apply" },
    Planted { bug: Bug::LeaseKeptOverPause, name: "lease-kept-over-pause" },
    Planted { bug: Bug::DedupLostInSnapshot, name: "dedup-lost-in-snapshot" },
    Planted { bug: Bug::RetryAppliedTwice, name: "retry-applied-twice" },
    Planted { bug: Bug::HeartbeatsWithoutQuorum, name: "heartbeats-without-quorum" },
    Planted { bug: Bug::WipedNodeVotes, name: "wiped-node-votes" },
    Planted { bug: Bug::ExpiryByWallClock, name: "expiry-by-wall-clock" },
    Planted { bug: Bug::PipelineCountsSent, name: "pipeline-counts-sent" },
    Planted { bug: Bug::OfShards(shard::Bug::GateOnlyAtProposal), name: "gate-only-at-proposal" },
    Planted { bug: Bug::OfShards(shard::Bug::ActivationWithoutRelease), name: "activation-without-release" },
    Planted { bug: Bug::OfShards(shard::Bug::TailMissesPrimitive), name: "tail-misses-primitive" },
    Planted { bug: Bug::OfShards(shard::Bug::SnapshotWithoutRecord), name: "snapshot-without-record" },
];

pub(crate) fn parser() -> impl TypedValueParser<Value = Planted> {
    let find = |name: String| PLANTED.into_iter().find(|planted| planted.name == name).ok_or("no such bug");
    PossibleValuesParser::new(PLANTED.map(|planted| planted.name)).try_map(find)
}

/// Prints a line for each bug. Returns whether all were found.
pub(crate) fn find_all(mut batch: Batch) -> bool {
    let (bugs, mut found_all) = (batch.bug.map_or(PLANTED.to_vec(), |planted| vec![planted]), true);
    println!("{:<26} {:>5}  first violation", "bug", "seeds");
    let script = batch.script;
    for planted in bugs {
        batch.bug = Some(planted);
        batch.script = script.or(matches!(planted.bug, Bug::OfShards(_)).then_some(sim::Script::Moves));
        match first_violation(&batch) {
            Some((seed, why)) => println!("{:<26} {:>5}  {why}", planted.name, seed - batch.seeds.start + 1),
            None => {
                found_all = false;
                println!("{:<26} {:>5}  not found", planted.name, "-");
            }
        }
    }
    found_all
}

/// The lowest seed that violates a guarantee, and the first line of the reason. An undecided run does not count.
fn first_violation(batch: &Batch) -> Option<(u64, String)> {
    let mut found = Vec::new();
    batch.run(|Outcome { seed, verdict, .. }| {
        let Some((_, why)) = verdict.split_once("PROMISE BROKEN: ") else { return ControlFlow::Continue(()) };
        found.push((seed, why.lines().next().unwrap_or_default().chars().take(90).collect()));
        ControlFlow::Break(())
    });
    found.into_iter().min()
}
