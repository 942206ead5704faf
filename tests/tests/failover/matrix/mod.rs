//! Job queues and client libraries, in every connection mode, through every kind of fault. `make failover` prints the
//! table of `docs/clients.md`. `ONLY_FAULTS=Kill,Pause` selects columns.

mod application;
pub(crate) mod site;

use std::collections::BTreeSet;

use application::{Application, Seen};
use site::{LONGEST_FAULT, Site};

const PASSWORD: &str = "a-password-of-the-tests";
const ALL_MODES: &[&str] = &["URL", "HAProxy", "Sentinel", "Cluster"];
const NO_CLUSTER: &[&str] = &["URL", "HAProxy", "Sentinel"];
const LIBRARIES: [(&str, &[&str]); 7] = [
    ("Celery", NO_CLUSTER),
    ("RQ", NO_CLUSTER),
    ("BullMQ", ALL_MODES),
    ("Sidekiq", NO_CLUSTER),
    ("redis-py", ALL_MODES),
    ("ioredis", ALL_MODES),
    ("node-redis", ALL_MODES),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Kill,
    Pause,
    Partition,
    LostMajority,
    RollingRestart,
}

const FAULTS: [Fault; 5] =
    [Fault::Kill, Fault::Pause, Fault::Partition, Fault::LostMajority, Fault::RollingRestart];

/// Whether an application saw only what `docs/clients.md` allows.
fn is_allowed(application: &Application, fault: Fault, seen: &Seen) -> bool {
    let is_exact = seen.lost == 0 && seen.doubled == 0;
    let fails_over = u128::from(seen.pause_ms) < LONGEST_FAULT.as_millis();
    match (fault, application.mode) {
        (Fault::Kill | Fault::Pause | Fault::Partition, "URL") => {
            fails_over && is_exact && seen.errors.is_empty() && seen.exits == 0
        }
        (Fault::Kill | Fault::Partition, _) => fails_over,
        // node-redis destroys its connection to a former master, dropping unread replies, and reports each affected
        // call.
        (Fault::RollingRestart, "Cluster") if application.library == "node-redis" => {
            let abandoned = seen.errors.iter().filter(|text| text.contains("Disconnects client")).count();
            seen.doubled == 0 && seen.lost <= abandoned
        }
        (Fault::RollingRestart, _) => seen.doubled <= seen.resent_pushes && seen.lost <= seen.resent_pops,
        // Every application must work again after the repair, which `Site` checks.
        (Fault::Pause | Fault::LostMajority, _) => true,
    }
}

/// The median and the longest pause, and the totals of everything else that is not zero.
fn cell(rounds: &[Seen]) -> String {
    let mut pauses: Vec<f64> = rounds.iter().map(|seen| seen.pause_ms as f64 / 1000.0).collect();
    pauses.sort_by(f64::total_cmp);
    let total = |count: fn(&Seen) -> usize| rounds.iter().map(count).sum::<usize>();
    let counts = [
        ("errors", total(|seen| seen.errors.len())),
        ("exits", total(|seen| seen.exits)),
        ("lost", total(|seen| seen.lost)),
        ("doubled", total(|seen| seen.doubled)),
    ];
    let counts =
        counts.iter().filter(|(_, count)| *count > 0).map(|(name, count)| format!(", {name} {count}"));
    format!(
        "{:.1} / {:.1} s{}",
        pauses[pauses.len() / 2],
        pauses[pauses.len() - 1],
        counts.collect::<String>()
    )
}

/// The faults that `ONLY_FAULTS` names, or all.
fn selected(faults: &[Fault]) -> Vec<Fault> {
    let Ok(only) = std::env::var("ONLY_FAULTS") else { return faults.to_vec() };
    let find = |name: &str| faults.iter().copied().find(|fault| format!("{fault:?}") == name);
    only.split(',').map(|name| find(name).unwrap_or_else(|| panic!("{name} is not in {faults:?}"))).collect()
}

fn run(modes: &[&str], faults: &[Fault], rounds: usize) {
    let faults = selected(faults);
    let mut site = Site::start(modes);
    let periods: Vec<Vec<_>> =
        faults.iter().map(|fault| (0..rounds).map(|_| site.go_through(*fault)).collect()).collect();
    site.finish();
    let titles: Vec<String> = faults.iter().map(|fault| format!("{fault:?}")).collect();
    println!("| Library | Mode | {} |\n|---|---|{}", titles.join(" | "), "---|".repeat(faults.len()));
    let (mut violations, mut errors, mut jobs) = (Vec::new(), BTreeSet::new(), 0);
    for application @ Application { library, mode, .. } in &site.applications {
        let mut cells = Vec::new();
        for (fault, periods) in faults.iter().zip(&periods) {
            let rounds: Vec<Seen> = periods.iter().map(|period| application.seen(period)).collect();
            cells.push(cell(&rounds));
            for seen in rounds {
                jobs += seen.sent;
                errors.extend(
                    seen.errors.iter().map(|text| format!("{library}, {mode}, {fault:?}: {text:.150}")),
                );
                if !is_allowed(application, *fault, &seen) {
                    let last = seen.errors.last().cloned().unwrap_or_default();
                    violations.push(format!("{library}, {mode}, {fault:?}: {} {last:.150}", cell(&[seen])));
                }
            }
        }
        println!("| {library} | {mode} | {} |", cells.join(" | "));
    }
    println!("{jobs} jobs, {rounds} rounds of each fault");
    errors.iter().for_each(|error| eprintln!("{error}"));
    assert!(violations.is_empty(), "{violations:?}");
}

#[test]
#[ignore = "make test-all: needs root"]
fn applications_with_one_url_survive_every_fault() {
    run(&["URL"], &FAULTS, tests::env::number("ROUNDS", 1));
}

#[test]
#[ignore = "make test-all: needs root"]
fn applications_that_find_a_node_survive_every_fault() {
    run(&["HAProxy", "Sentinel", "Cluster"], &FAULTS, tests::env::number("ROUNDS", 1));
}

#[test]
#[ignore = "make failover: takes minutes"]
fn applications_on_a_surviving_node_see_no_error_in_many_leader_kills() {
    run(&["URL"], &[Fault::Kill], tests::env::number("FAULTS", 200));
}

#[test]
#[ignore = "make failover: takes minutes"]
fn sentinel_clients_follow_many_leader_kills() {
    run(&["Sentinel"], &[Fault::Kill], tests::env::number("FAULTS", 200));
}
