//! Restored shards, and `ctl shard claim`.

use std::path::PathBuf;

use nix::sys::signal::Signal;
use tests::ask::wait_for;
use tests::cli::{assert_exits, succeeded};
use tests::cluster::Cluster;
use tests::engine::Engine::{Embedded, StandIn};

use crate::shards::{
    LOWER, UPPER, ctl, id, move_to, moved, pair, restored, slots, stop_move_at, wait_until_idle,
};

fn backup(cluster: &Cluster, name: &str) -> PathBuf {
    let file = cluster.dir().join(name);
    cluster.backup(0, &file);
    file
}

fn is_unclaimed(cluster: &Cluster) -> bool {
    ["GET b", "SET b 9", "FLUSHALL"]
        .iter()
        .all(|line| cluster.client(0).ask(line).contains("ctl shard claim"))
}

#[test]
fn a_restored_shard_gives_up_what_it_has_released_since() {
    let (first, second) = pair(&[Embedded], &[Embedded]);
    first.client(0).pipeline(&["SET a 1", "SET b 1"]);
    let file = backup(&first, "before");
    move_to(&second, UPPER);
    second.run(0, "SET a 2");

    let copy = restored(&[StandIn], &file);
    assert!(is_unclaimed(&copy));
    assert_exits(&ctl(&copy, "health"), 2, "serves no slots");
    assert_exits(&ctl(&copy, "shard claim"), 1, "still serves this shard");
    first.signal(0, Signal::SIGSTOP);
    succeeded(ctl(&copy, "shard claim"));
    wait_until_idle(&copy);
    copy.client(0).check(&[("GET b", "\"1\""), ("GET a", &moved(15495, &second)), ("DBSIZE", ":1")]);
    wait_for("the new address", || second.client(0).ask("GET b") == moved(3300, &copy));

    // The original learns that it was replaced.
    first.signal(0, Signal::SIGCONT);
    wait_for("the original to stop serving", || first.client(0).ask("GET b").contains("ctl shard claim"));
    move_to(&second, LOWER);
    second.client(0).check(&[("GET a", "\"2\""), ("GET b", "\"1\"")]);
}

#[test]
fn slots_that_moved_between_two_backups_go_to_the_newer_owner_or_are_named() {
    let (mut first, mut second) = pair(&[Embedded], &[Embedded]);
    first.client(0).pipeline(&["SET a 1", "SET b 1"]);
    let before = [backup(&first, "before"), backup(&second, "before")];
    move_to(&second, UPPER);
    second.run(0, "SET a 2");
    let after = [backup(&first, "after"), backup(&second, "after")];
    first.kill(0);
    second.kill(0);

    let (source, target) = (restored(&[Embedded], &before[0]), restored(&[Embedded], &after[1]));
    assert_exits(&ctl(&source, "shard claim"), 1, &format!("shard {} does not answer", id(&target)));
    succeeded(ctl(&source, &format!("shard claim {}", target.address(0))));
    assert_eq!([slots(&source), slots(&target)], [LOWER, UPPER]);
    target.client(0).check(&[("GET a", "\"2\"")]);
    drop((source, target));

    let (source, target) = (restored(&[Embedded], &after[0]), restored(&[Embedded], &before[1]));
    let claim = format!("shard claim {}", target.address(0));
    assert_exits(&ctl(&source, &claim), 1, &format!("no shard has the data of slots {UPPER}"));
    assert!(is_unclaimed(&target));
    succeeded(ctl(&source, &format!("{claim} --accept-loss")));
    assert_eq!([slots(&source), slots(&target)], [LOWER, UPPER]);
    target.client(0).check(&[("INCR a", ":1")]);
    source.client(0).check(&[("GET b", "\"1\"")]);
}

#[test]
fn a_source_takes_back_what_its_lost_target_never_served() {
    let (source, mut target) = pair(&[Embedded], &[Embedded]);
    source.run(0, "SET a 1");
    let file = backup(&target, "before");
    stop_move_at("shard-activate", &source, &mut target);
    target.kill(0);
    let copy = restored(&[Embedded], &file);
    succeeded(ctl(&copy, "shard claim"));
    source.client(0).check(&[("INCR a", ":2"), ("DBSIZE", ":1")]);
    wait_for("the new address", || ctl(&source, "health").status.success());
    move_to(&copy, UPPER);
    copy.client(0).check(&[("INCR a", ":3")]);
}

#[test]
fn a_shard_that_is_lost_for_good_is_given_up() {
    let (first, mut second) = pair(&[Embedded], &[Embedded]);
    first.run(0, "SET b 1");
    move_to(&second, UPPER);
    let claim = format!("shard claim --without {}", id(&second));
    second.kill(0);
    assert_exits(&ctl(&first, &claim), 1, &format!("no shard has the data of slots {UPPER}"));
    succeeded(ctl(&first, &format!("{claim} --accept-loss")));
    first.client(0).check(&[("INCR a", ":1"), ("GET b", "\"1\"")]);
    second.launch_all();
    wait_for("the shard to learn it", || second.client(0).ask("GET a").contains("ctl shard claim"));
    succeeded(ctl(&first, "shard disable"));
}
