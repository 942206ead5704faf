//! Power cuts drop or tear everything that was not synced. Nodes must restart without a repair, with every
//! acknowledged write.

mod kiwi_markers;
mod phases;
mod site;
mod slow_disks;
mod workload;

use std::panic::{AssertUnwindSafe, catch_unwind};

use rand::RngExt;
use tests::engine::{self, Engine};
use tests::history::Writers;
use tests::power::Loss;
use tests::{long_form, seed};

use self::site::{Scope, Site};
use self::workload::Workload;

/// The tests that have a long form.
const LONG_TESTS: u32 = 4;

/// Runs rounds on every engine, each with its own seed.
fn rounds(round: impl Fn(Engine, u64)) {
    let mut rng = seed::rng();
    long_form::repeat(long_form::share(LONG_TESTS), || engine::on_each(|engine| round(engine, rng.random())));
}

/// The short form saves time by mixing the engines in one cluster.
fn cluster_rounds(scope: Scope) {
    if long_form::share(LONG_TESTS).is_zero() {
        let engines: Vec<Engine> = engine::all().into_iter().cycle().take(3).collect();
        cut_in_every_phase(&engines, scope, seed::seed().wrapping_add(scope as u64));
    } else {
        rounds(|engine, seed| cut_in_every_phase(&[engine; 3], scope, seed));
    }
}

fn cut_in_every_phase(engines: &[Engine], scope: Scope, seed: u64) {
    let mut site = Site::prepare(engines, scope, seed);
    let workload = Workload::start(&site.cluster);
    phases::formation(&mut site);
    for phase in [phases::snapshot, phases::writes, phases::rotation, phases::install] {
        workload.wait_for_progress();
        phase(&mut site);
    }
    workload.check(&site.cluster);
}

#[test]
#[ignore = "make test-upgrade: needs the previous release"]
fn older_data_survives_cuts_during_its_conversion() {
    let mut rng = seed::rng();
    for scope in [Scope::OneNode, Scope::AllNodes] {
        let mut site =
            Site::prepare(&[Engine::Embedded, Engine::StandIn, Engine::Embedded], scope, rng.random());
        let workload = Workload::start(&site.cluster);
        phases::start_with_old_formats(&mut site);
        for phase in [phases::conversion, phases::snapshot] {
            workload.wait_for_progress();
            phase(&mut site);
        }
        workload.check(&site.cluster);
        phases::check_converted(&site);
    }
}

#[test]
#[ignore = "make test-all: fault injection"]
fn one_node_survives_a_cut_in_every_phase() {
    cluster_rounds(Scope::OneNode);
}

#[test]
#[ignore = "make test-all: fault injection"]
fn all_nodes_survive_a_simultaneous_cut_in_every_phase() {
    cluster_rounds(Scope::AllNodes);
}

/// No peer can hide a loss here.
#[test]
#[ignore = "make test-all: fault injection"]
fn a_single_member_survives_cuts_from_its_first_start_on() {
    rounds(|engine, seed| {
        let mut site = Site::prepare(&[engine], Scope::AllNodes, seed);
        let workload = Workload::start(&site.cluster);
        phases::formation(&mut site);
        for phase in [phases::writes, phases::rotation, phases::snapshot, phases::recovery] {
            workload.wait_for_progress();
            phase(&mut site);
        }
        workload.check(&site.cluster);
    });
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_standalone_node_survives_cuts_from_its_first_start_on() {
    rounds(|engine, seed| {
        let mut site = Site::prepare(&[engine], Scope::AllNodes, seed);
        site.cluster.nodes[0].set("cluster.enabled", "false");
        let workload = Workload::start(&site.cluster);
        for phase in [phases::startup, phases::writes, phases::recovery] {
            phase(&mut site);
            workload.wait_for_progress();
        }
        workload.check(&site.cluster);
    });
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_new_data_directory_is_durable_before_the_first_reply() {
    for is_member in ["false", "true"] {
        let mut site = Site::prepare(&[Engine::Embedded], Scope::AllNodes, 0);
        site.cluster.nodes[0].set("cluster.enabled", is_member);
        site.restart();
        site.cluster.run(0, "SET key value");
        site.power.cut(&mut site.cluster, &[0], Loss::Everything);
        site.restart();
        assert_eq!(site.cluster.get(0, "key").unwrap(), "value");
    }
}

#[test]
#[ignore = "make test-all: fault injection"]
fn the_check_fails_if_syncs_are_no_ops() {
    let mut site = Site::prepare(&[Engine::Embedded; 3], Scope::AllNodes, seed::seed());
    (0..3).for_each(|node| site.power.ignore_syncs(node));
    site.restart();
    let writers = Writers::start(4, site.cluster.ports());
    writers.wait_for(100);
    let history = writers.finish();
    history.check(&mut site.cluster.connect(0));
    site.power.cut(&mut site.cluster, &[0, 1, 2], Loss::Everything);
    site.restart();
    let failure = catch_unwind(AssertUnwindSafe(|| history.check(&mut site.cluster.connect(0)))).unwrap_err();
    let message = failure.downcast_ref::<String>().unwrap();
    assert!(message.contains("was acknowledged and is gone"), "{message}");
}
