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
fn one_seed_gives_one_trace() {
    let runs = [1, 2, 3].map(|seed| {
        let [first, second] = [(); 2].map(|()| simulate(&format!("--seed={seed}")));
        assert_eq!(first, second);
        first.1
    });
    assert!(trace(&runs[0]) != trace(&runs[1]) && trace(&runs[1]) != trace(&runs[2]));
}

#[test]
fn a_range_of_seeds_passes() {
    let (passed, printed) = simulate("--seeds=160 --jobs=1");
    assert!(passed && printed == "160 seeds passed, 0 failed\n", "{printed}");
}

#[test]
fn a_majority_makes_progress_beside_a_node_with_slow_links() {
    let (passed, printed) = simulate("--seeds=40 --jobs=1 --kinds=slow");
    assert!(passed, "{printed}");
}

#[test]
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
fn the_snapshot_fault_purges_past_every_acknowledged_entry() {
    let (passed, printed) = simulate("--seed=15817");
    assert!(passed, "{printed}");
}

/// The node crashes while its vote waits behind a snapshot installation.
#[test]
fn a_reported_term_survives_a_crash() {
    let (passed, printed) = simulate("--seed=12426");
    assert!(passed, "{printed}");
}

#[test]
fn a_pipeline_that_counts_unacknowledged_entries_is_found() {
    let (found, printed) = simulate("--planted --seeds=40 --jobs=1 --bug=pipeline-counts-sent");
    assert!(found, "{printed}");
}
