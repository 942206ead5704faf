//! The short form of `make prove`: client histories under single and paired faults. Also checks that the harness
//! detects violations.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use tests::engine::Engine;
use tests::harness::deployment::Deployment;
use tests::harness::failure::Failure;
use tests::harness::ground::HostCapabilities;
use tests::harness::nemesis;
use tests::harness::plan::{KINDS, Kind, Planned, Target};
use tests::harness::runner::{Options, Run};
use tests::harness::workload::Clients;

/// The default seed, which `PROVE_SEED` overrides.
const SEED: u64 = 12;

/// Serializes the tests, whose time limits assume an otherwise idle machine.
static MACHINE: Mutex<()> = Mutex::new(());

fn options(engine: Engine, kinds: Vec<Kind>, dir: &Path) -> Options {
    let seed = tests::env::number("PROVE_SEED", SEED);
    Options {
        engine,
        nodes: 3,
        seed,
        kinds,
        clients: Clients::default(),
        recovery: Duration::from_secs(10),
        is_cold: false,
        has_moves: false,
        progress: None,
        dir: dir.to_owned(),
    }
}

/// A directory that stays if the test fails.
fn directory() -> PathBuf {
    tempfile::Builder::new().prefix("raft-proxy-histories-").tempdir().unwrap().keep()
}

/// Runs each kind of fault once, then pairs of faults until `time` has passed.
fn run(engine: Engine, kinds: Vec<Kind>, time: Duration) {
    let dir = directory();
    let options = options(engine, kinds, &dir);
    let seed = options.seed;
    let start = Instant::now();
    let mut run = Run::begin(options).unwrap_or_else(|failure| panic!("{failure}"));
    assert!(run.missing.is_empty(), "this test needs {:?}", run.missing);
    for number in 0.. {
        if number >= run.plan().once() && start.elapsed() > time {
            break;
        }
        match run.round(number) {
            Ok(summary) => println!("{summary}"),
            Err(failure) => {
                let (round, dir) = (run.plan().round(number), dir.display());
                panic!("on {engine}, seed {seed}, {round}: {failure}\neverything is in {dir}");
            }
        }
    }
    drop(run);
    std::fs::remove_dir_all(&dir).unwrap();
}

#[test]
#[ignore = "make test-all: needs root"]
fn what_clients_are_told_under_single_and_paired_faults_is_consistent() {
    let _machine = MACHINE.lock().unwrap_or_else(PoisonError::into_inner);
    // `partial_faults` has the others.
    let kinds = KINDS.iter().map(|(kind, _)| *kind).filter(|kind| !kind.is_self_healing()).collect();
    run(Engine::Embedded, kinds, Duration::from_secs(90));
}

#[test]
#[ignore = "make test-all: needs root"]
fn what_clients_are_told_while_kiwis_are_killed_is_consistent() {
    let _machine = MACHINE.lock().unwrap_or_else(PoisonError::into_inner);
    run(Engine::StandIn, vec![Kind::KillStorage, Kind::Kill], Duration::from_secs(15));
}

#[test]
#[ignore = "make test-all: fault injection"]
fn the_checkers_detect_stale_reads_and_transactions() {
    let _machine = MACHINE.lock().unwrap_or_else(PoisonError::into_inner);
    let dir = directory();
    let mut options = options(Engine::Embedded, vec![Kind::Transfer], &dir);
    options.clients.greeting = Some("RAFT.CONSISTENCY eventual");
    let mut run = Run::begin(options).unwrap_or_else(|failure| panic!("{failure}"));
    match run.round(0) {
        Err(Failure::Broken(why)) => {
            // The checker reports a stale read under WATCH before it checks serializability.
            let transactions = ["not serialisable", "nobody has changed what it has watched"];
            let found = transactions.iter().any(|found| why.contains(found));
            assert!(why.contains("is not linearizable") && found, "{why}");
        }
        other => panic!("it was not found: {other:?}"),
    }
    drop(run);
    std::fs::remove_dir_all(&dir).unwrap();
}

/// Injects a fault, undoes it externally, and asserts that the fault's own verification fails.
fn undo(deployment: &mut Deployment, kind: Kind, undo: impl FnOnce(&mut Deployment, usize)) {
    let planned = Planned { kind, target: Target::Follower(0), lot: 0 };
    let mut struck = Vec::new();
    let mut fault = nemesis::of(&planned, deployment, &mut struck).unwrap();
    fault.begin(deployment).unwrap();
    undo(deployment, struck[0]);
    let looked = fault.look(deployment);
    assert!(matches!(looked, Err(Failure::NoFault(_))), "{kind}: {looked:?}");
}

#[test]
#[ignore = "make test-all: needs root"]
fn a_fault_that_does_not_last_fails_verification() {
    let _machine = MACHINE.lock().unwrap_or_else(PoisonError::into_inner);
    let dir = tempfile::tempdir().unwrap();
    let ground = HostCapabilities::explore(dir.path()).unwrap();
    assert!(ground.missing.is_empty(), "this test needs {:?}", ground.missing);
    let mut deployment = Deployment::start(Engine::Embedded, 1, 3, &ground, dir.path()).unwrap();
    undo(&mut deployment, Kind::Pause, |deployment, slot| {
        deployment.signal(slot, Signal::SIGCONT).unwrap();
        deployment
            .until("it to go on", |d| d.sidecar(slot).is_ok_and(|process| !process.is_stopped()))
            .unwrap();
    });
    undo(&mut deployment, Kind::Isolate, |deployment, slot| {
        let other = deployment.members().into_iter().find(|other| *other != slot).unwrap();
        deployment.network.as_ref().unwrap().mend(slot, other);
    });
    undo(&mut deployment, Kind::Clock, |deployment, slot| {
        deployment.slots[slot].clock.as_ref().unwrap().set_ahead(0);
    });
}
