//! The activities that a cut interrupts. Each phase fails unless a node stops at one of its file operations.

use rand::RngExt;
use redis::Value;
use tests::ask::{ask, wait_for};
use tests::cluster::previous_release;
use tests::power::{Power, Trigger};

use super::site::Site;

/// Everything but the steady writes to the log.
const STORAGE: &str = "* data/@(snapshots|data|index)*";
const LOG: &str = "* data/log[/ ]*";

const STARTUP: Trigger = Trigger { first: "*", counted: "*", count: 250 };
const WRITES: Trigger = Trigger { first: "write *", counted: "*", count: 40 };
const ROTATION: Trigger = Trigger { first: "write data/log/segment-* 0", counted: LOG, count: 8 };
const SNAPSHOT: Trigger = Trigger { first: "@(create|mkdir) data/snapshots/*", counted: STORAGE, count: 60 };
const INSTALL: Trigger = Trigger { first: "create data/snapshots/incoming-*", counted: STORAGE, count: 200 };
const CONVERSION: Trigger = Trigger { first: "mkdir data/log/converting*", counted: LOG, count: 100 };

/// The last cluster version without segments, checkpoints and trees.
const OLD_VERSION: u16 = 4;
/// Enough for several steps of the conversion to a tree.
const MEMBERS: u32 = 3000;

fn cut_during(site: &mut Site, operations: Trigger) {
    let node = site.random_node();
    site.arm(node, operations);
    site.cut_at_trigger(node);
}

pub(super) fn writes(site: &mut Site) {
    cut_during(site, WRITES);
}

pub(super) fn rotation(site: &mut Site) {
    cut_during(site, ROTATION);
}

pub(super) fn snapshot(site: &mut Site) {
    cut_during(site, SNAPSHOT);
}

/// The first node must not be running.
pub(super) fn startup(site: &mut Site) {
    site.arm(0, STARTUP);
    site.launch();
    site.cut_at_trigger(0);
}

/// A cut while the cluster forms. It must still reach the newest version by itself.
pub(super) fn formation(site: &mut Site) {
    startup(site);

    site.cluster.wait_for_newest_version();
}

/// A cut while a node recovers from a cut, or from a crash, after which it reads data that is not durable yet.
pub(super) fn recovery(site: &mut Site) {
    site.arm(0, WRITES);
    Power::wait_for_trigger(&site.cluster, 0);
    if site.rng.random() {
        site.cluster.kill(0)
    } else {
        site.cut(&[0])
    }
    startup(site);
}

pub(super) fn install(site: &mut Site) {
    let node = site.random_node();
    site.cut(&[node]);
    let cluster = &site.cluster;
    let missed = cluster.status(cluster.leader()).unwrap().last_log + 1;
    for other in site.nodes().into_iter().filter(|other| *other != node) {
        wait_for("a purge", || cluster.status(other).is_some_and(|status| status.purged > missed));
    }
    site.arm(node, INSTALL);
    site.launch();
    site.cut_at_trigger(node);
}

pub(super) fn start_with_old_formats(site: &mut Site) {
    site.cluster
        .nodes
        .iter_mut()
        .for_each(|node| (node.program, node.speaks) = (Some(previous_release()), Some(OLD_VERSION)));
    site.restart();
    site.cluster.wait_for_newest_version();
    let members: Vec<(u32, u32)> = (0..MEMBERS).map(|member| (member, member)).collect();
    let add = || redis::cmd("ZADD").arg("converted").arg(&members).exec(&mut site.cluster.connect(0)).is_ok();
    wait_for("the sorted set", add);
}

/// Cuts the power under the old formats, and again while the log is converted. Then starts the conversion of
/// a sorted set, which the next phase interrupts before or while it is flushed.
pub(super) fn conversion(site: &mut Site) {
    site.cut(&site.nodes());
    site.cluster.nodes.iter_mut().for_each(|node| (node.program, node.speaks) = (None, None));
    let node = site.random_node();
    site.arm(node, CONVERSION);
    site.launch();
    site.cut_at_trigger(node);
    site.cluster.wait_for_newest_version();
    wait_for("a write", || ask::<Value>(&mut site.cluster.connect(0), "ZADD converted -1 0").is_ok());
}

pub(super) fn check_converted(site: &Site) {
    for node in site.nodes() {
        let members: Vec<u32> = ask(&mut site.cluster.connect(node), "ZRANGE converted 0 -1").unwrap();
        assert!(members.into_iter().eq(0..MEMBERS));
    }
}
