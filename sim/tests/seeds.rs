//! The simulator as `make simulate` runs it.

#![cfg(test)]

use std::process::Command;

/// Runs the simulator and returns whether it passed, with its output.
fn simulate(arguments: &str) -> (bool, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_simulate")).args(arguments.split(' ')).output().unwrap();
    (output.status.success(), String::from_utf8(output.stdout).unwrap())
}

fn trace(printed: &str) -> &str {
    &printed.split_once(", trace ").unwrap().1[..16]
}

#[test]
#[ignore = "make test-all: simulation"]
fn one_seed_gives_one_trace() {
    let runs = [1, 2, 3].map(|seed| {
        let [first, second] = [(); 2].map(|()| simulate(&format!("--seed={seed}")));
        assert_eq!(first, second);
        first.1
    });
    assert!(trace(&runs[0]) != trace(&runs[1]) && trace(&runs[1]) != trace(&runs[2]));
}

/// Defines tests that each run twenty seeds, from the given one, with the same further arguments.
macro_rules! twenty_seeds_each {
    ($arguments:literal; $($name:ident: $first:literal,)+) => {$(
        #[test]
        #[ignore = "make test-all: simulation"]
        fn $name() {
            let (passed, printed) = crate::simulate(&format!("--first={} --seeds=20 {}", $first, $arguments));
            assert!(passed && printed == "20 seeds passed, 0 failed\n", "{printed}");
        }
    )+};
}

mod a_range_of_seeds_passes {
    twenty_seeds_each! {
        "--jobs=1";
        seeds_1_to_20: 1,
        seeds_21_to_40: 21,
        seeds_41_to_60: 41,
        seeds_61_to_80: 61,
        seeds_81_to_100: 81,
        seeds_101_to_120: 101,
        seeds_121_to_140: 121,
        seeds_141_to_160: 141,
    }
}

mod a_majority_makes_progress_beside_a_node_with_slow_links {
    twenty_seeds_each! {
        "--jobs=1 --kinds=slow";
        seeds_1_to_20: 1,
        seeds_21_to_40: 21,
    }
}

mod slots_move_under_faults {
    twenty_seeds_each! {
        "--jobs=1 --script=moves";
        seeds_1_to_20: 1,
    }
}

mod sites_take_over_and_switch_under_faults {
    twenty_seeds_each! {
        "--jobs=1 --script=sites";
        seeds_1_to_20: 1,
    }
}

#[test]
#[ignore = "make test-all: simulation"]
fn the_planted_bugs_of_moves_are_found() {
    for bug in [
        "gate-only-at-proposal",
        "activation-without-release",
        "tail-misses-primitive",
        "snapshot-without-record",
    ] {
        let (found, printed) = simulate(&format!("--planted --seeds=100 --jobs=1 --bug={bug}"));
        assert!(found, "{printed}");
    }
}

#[test]
#[ignore = "make test-all: simulation"]
fn a_planted_bug_fails_and_the_printed_command_replays_it() {
    let (passed, printed) = simulate("--seeds=10 --jobs=1 --bug=read-before-apply");
    assert!(!passed && printed.contains("PROMISE BROKEN"), "{printed}");
    let arguments =
        printed.split_once("Replay: make simulate SIMULATE='").unwrap().1.split_once('\'').unwrap().0;
    let (passed, replayed) = simulate(arguments);
    assert!(!passed && trace(&replayed) == trace(&printed), "{replayed}");
}

/// The node crashes after it has acknowledged entries that its status does not show yet.
#[test]
#[ignore = "make test-all: simulation"]
fn the_snapshot_fault_purges_past_every_acknowledged_entry() {
    let (passed, printed) = simulate("--seed=1 --script=lagging-status");
    assert!(passed && printed.contains("reached: the status lacks an acknowledged entry"), "{printed}");
}

/// The node crashes while its vote waits behind a snapshot installation.
#[test]
#[ignore = "make test-all: simulation"]
fn a_reported_term_survives_a_crash() {
    let (passed, printed) = simulate("--seed=1 --script=unsaved-vote");
    assert!(
        passed && printed.contains("reached: the follower accepts a leader whose term it has not saved"),
        "{printed}"
    );
}

#[test]
#[ignore = "make test-all: simulation"]
fn a_pipeline_that_counts_unacknowledged_entries_is_found() {
    let (found, printed) = simulate("--planted --seeds=40 --jobs=1 --bug=pipeline-counts-sent");
    assert!(found, "{printed}");
}

#[test]
#[ignore = "make test-all: simulation"]
fn a_cluster_outlives_a_command_that_kills_its_members() {
    for (script, seeds) in [("voided", 6), ("overruled", 4), ("survived", 2), ("mistaken", 1)] {
        let (passed, printed) = simulate(&format!("--seeds={seeds} --jobs=1 --script=poison-{script}"));
        assert!(passed && printed == format!("{seeds} seeds passed, 0 failed\n"), "{printed}");
    }
}
