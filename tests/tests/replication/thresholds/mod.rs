//! Sizes and counts at which the code takes another path, each tried one below, at and one above its value.
//!
//! A case is a list of thresholds and a [template](tests::differential::template), in which `{n}` is the size. `|` ends
//! a pipeline, so that the next call finds committed data. Replies and content must equal those of Redis 8, and unequal
//! nodes must end with equal digests.

mod cases;
mod counts;
mod limits;

use tests::contents;
use tests::differential::mirror::Mirror;
use tests::differential::resp::Frame;
use tests::stock::{Flavor, Stock};

use crate::unequal::nodes::{self, KIWI, SHIPPED};

type Case = (&'static [usize], &'static str);

fn around(thresholds: &[usize]) -> impl Iterator<Item = usize> {
    thresholds.iter().flat_map(|threshold| threshold - 1..=threshold + 1)
}

/// Runs the cases through a node. Keys that contain `{n}` are compared together, after all sizes of their case.
fn check(cases: &[Case], node: usize) {
    let (cluster, redis) = (nodes::start(), Stock::start(Flavor::Redis8, &[]));
    let port = cluster.nodes[node].port;
    let mut mirror = Mirror::connect(port, redis.port);
    for (thresholds, template) in cases {
        println!("{template}");
        for pipeline in template.split('|') {
            for size in around(thresholds) {
                let replies = mirror.check(&pipeline.replace("{n}", &size.to_string()));
                let error = replies.iter().find(|reply| matches!(reply, Frame::Error(_)));
                assert_eq!(error, None, "{size} in {pipeline}");
            }
            if node == KIWI {
                cluster.settle();
            }
        }
        nodes::assert_equal(&cluster);
        contents::assert_equal(port, redis.port);
        mirror.check("FLUSHALL");
    }
}

#[test]
#[ignore = "make test-all: needs Redis 8"]
fn requests_and_replies_around_each_threshold_are_served() {
    check(cases::CONNECTION, nodes::SMALL);
}

#[test]
#[ignore = "make test-all: needs Redis 8"]
fn values_around_each_threshold_of_the_engine_equal_those_of_redis() {
    check(cases::ENGINE, SHIPPED);
}

#[test]
#[ignore = "make test-all: needs Redis 8"]
fn long_commands_around_each_threshold_equal_those_of_redis() {
    check(cases::LONG, SHIPPED);
}

#[test]
#[ignore = "make test-all: needs Redis 8"]
fn values_around_each_threshold_of_the_kiwi_adapter_equal_those_of_redis() {
    check(cases::ON_KIWI, KIWI);
}
