//! `ctl shard`, health, and Valkey's commands.

use serde_json::{Value, json};
use tests::ask::wait_for;
use tests::cli::{self, assert_exits, succeeded, text};
use tests::cluster::Cluster;
use tests::engine::Engine::{Embedded, StandIn};

use crate::shards::{
    LOWER, UPPER, cluster_client, ctl, group, id, join, move_to, moved, pair, resume, slots, stop_move_at,
    wait_until_idle,
};

const LIBRARY: &str = "#!lua name=lib\nredis.register_function('one', function() return 1 end)";

fn conditions(cluster: &Cluster) -> Vec<String> {
    let health: Value = serde_json::from_slice(&ctl(cluster, "health --json").stdout).unwrap();
    health["conditions"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| it["name"].as_str().unwrap().to_owned())
        .collect()
}

fn keys(cluster: &Cluster) -> i64 {
    cluster.client(0).call(&[b"DBSIZE"]).integer().unwrap()
}

#[test]
fn shards_are_balanced_by_their_data_and_removed() {
    let (first, second) = pair(&[Embedded], &[StandIn]);
    // All data is in the lowest quarter of the slots.
    let names = (0..)
        .map(|number| format!("key{number}"))
        .filter(|key| adapter::command::slot::of(key.as_bytes()) < 4096);
    let names = Vec::from_iter(names.take(400));
    first.client(0).pipeline(&Vec::from_iter(names.iter().map(|key| format!("SETRANGE {key} 20000 x"))));

    let planned = cli::json(ctl(&first, "shard rebalance --dry-run --json"));
    assert_eq!((&planned["moves"][0]["target"], slots(&second)), (&json!(id(&second)), String::new()));
    assert_eq!(cli::json(ctl(&second, "shard rebalance --json"))["moves"], planned["moves"]);
    assert_eq!(json!(keys(&second)), planned["moves"][0]["keys"]);
    assert!((170..200).contains(&keys(&second)) && keys(&first) + keys(&second) == 400, "{planned}");
    assert_eq!(cli::json(ctl(&first, "shard rebalance --json"))["moves"], json!([]));
    let shown = succeeded(ctl(&first, "shard status"));
    assert!(shown.contains(&id(&second)) && shown.contains(&format!(" {} ", keys(&second))), "{shown}");

    assert_exits(&ctl(&second, "shard disable"), 1, "remove them first");
    for _ in 0..2 {
        succeeded(ctl(&second, &format!("shard remove {}", first.address(0))));
    }
    first.client(0).check(&[("DBSIZE", ":0"), ("GET a", &moved(15495, &second))]);
    assert_exits(&ctl(&second, &format!("shard remove {}", id(&second))), 1, "the only shard");
    assert_eq!(conditions(&second), [""; 0]);

    // A removed shard can come back.
    succeeded(ctl(&second, &format!("shard add {}", first.address(0))));
    move_to(&first, LOWER);
    let mut client = cluster_client(&second);
    assert!(names.iter().all(|key| redis::cmd("STRLEN").arg(key).query(&mut client) == Ok(20001)));
}

#[test]
fn bad_input_is_refused_and_changes_nothing() {
    let (first, second) = (group(&[Embedded], &[]), group(&[Embedded], &[]));
    let add = format!("shard add {}", second.address(0));
    assert_exits(&ctl(&first, &add), 1, "sharding is not enabled");
    succeeded(ctl(&first, "shard enable"));
    second.run(0, "SET k v");
    assert_exits(&ctl(&first, &add), 1, "the new shard is not empty");
    second.client(0).check(&[("MSET a 1 b 1", "+OK"), ("FLUSHALL", "+OK")]);
    let stranger = group(&[Embedded], &[("cluster.secret", "another-secret-of-the-tests")]);
    assert_exits(&ctl(&first, &format!("shard add {}", stranger.address(0))), 1, "secret");
    assert_exits(&ctl(&first, &format!("shard add {}", first.address(0))), 1, "is a member of this shard");
    (0..2).for_each(|_| drop(succeeded(ctl(&first, &add))));

    let to = id(&second);
    first.run(0, "SETRANGE a 3000000 x");
    second.run(0, "CONFIG SET maxmemory 2mb");
    for (line, code, reason) in [
        (format!("shard move --slots 0-9,9 --to {to}"), 64, "slot 9 is given twice"),
        (format!("shard move --slots 16384 --to {to}"), 64, "not a slot"),
        (format!("shard move --slots 1 --to {}", stranger.address(0)), 1, "is not a shard of this cluster"),
        (format!("shard move --slots {UPPER} --to {to}"), 1, "have room for only"),
        ("shard cancel".to_owned(), 1, "no slots are moving"),
    ] {
        assert_exits(&ctl(&first, &line), code, reason);
    }
    assert_eq!(slots(&first), "0-16383");
    move_to(&second, LOWER);
}

#[test]
fn a_move_is_cancelled_or_awaited_after_an_interruption() {
    let (source, mut target) = pair(&[Embedded], &[Embedded]);
    source.run(0, "SET a 1");
    stop_move_at("shard-parcel", &source, &mut target);
    assert!(succeeded(ctl(&source, "shard status")).ends_with(": copying\n"));
    assert!(succeeded(ctl(&source, "shard cancel")).contains(UPPER));
    source.client(0).check(&[("INCR a", ":2")]);
    assert_eq!(conditions(&source), ["shard-degraded"]);
    resume(&target);
    move_to(&target, UPPER);
    move_to(&target, UPPER);
    target.client(0).check(&[("INCR a", ":3")]);
    target.kill(0);
    assert_eq!(conditions(&source), ["shard-down"]);
}

#[test]
fn users_functions_and_settings_reach_all_shards_or_health_says_so() {
    let (first, mut second) = (group(&[Embedded], &[]), group(&[StandIn], &[]));
    first.client(0).call_ok(&[b"FUNCTION", b"LOAD", LIBRARY.as_bytes()]);
    first.client(0).check(&[
        ("ACL SETUSER old on >pw +@all ~*", "+OK"),
        ("CONFIG SET notify-keyspace-events Ex", "+OK"),
    ]);
    second.run(0, "ACL SETUSER stray on nopass +@all");
    join(&first, &second);
    let users = |cluster: &Cluster| cluster.client(0).ask("ACL USERS");
    second.client(0).check(&[("FCALL one 0", ":1"), ("AUTH old pw", "+OK")]);
    wait_for("the setting", || second.client(0).ask("CONFIG GET notify-keyspace-events").contains("xE"));
    succeeded(ctl(&second, "user add new"));
    assert_eq!([users(&first), users(&second)], ["[\"default\", \"new\", \"old\"]"; 2]);
    assert_eq!(conditions(&first), [""; 0]);

    let other = id(&second);
    second.kill(0);
    assert_exits(&ctl(&first, "user remove old --timeout 1"), 1, &format!("shard {other}: cannot connect"));
    second.launch_all();
    second.run(0, "FUNCTION FLUSH");
    let health = text(&ctl(&first, "health"));
    assert!(health.contains(&format!("shard {other} has other users and functions")), "{health}");
    succeeded(ctl(&first, "shard sync"));
    assert_eq!((users(&second), conditions(&second)), ("[\"default\", \"new\"]".to_owned(), Vec::new()));
}

#[test]
fn valkeys_commands_move_slots() {
    let (source, mut target) = pair(&[Embedded], &[Embedded]);
    let name = |cluster: &Cluster| cluster.client(0).ask("CLUSTER MYID").replace('"', "");
    let (client, own, other) = (&mut source.client(0), name(&source), name(&target));
    for (line, reply) in [
        (
            format!("SLOTSRANGE 5 1 NODE {other}"),
            "-ERR Start slot number 5 is greater than end slot number 1.",
        ),
        (format!("SLOTSRANGE 1 5 3 7 NODE {other}"), "-ERR Slot range 3-7 overlaps with previous range 1-5."),
        (format!("SLOTSRANGE 1 5 7 NODE {other}"), "-ERR Invalid or out of range slot"),
        ("SLOTSRANGE 1 5 NODE abc".to_owned(), "-ERR Invalid node name: abc"),
        (format!("SLOTSRANGE 1 5 NODE {own}"), "-ERR Target node can not be this node."),
        (format!("SLOTSRANGE 1 5 9 9 NODE {other}"), "+OK"),
    ] {
        assert_eq!(client.ask(&format!("CLUSTER MIGRATESLOTS {line}")), reply);
    }
    wait_until_idle(&source);
    let listed = client.ask("CLUSTER GETSLOTMIGRATIONS");
    for field in
        ["\"slot_ranges\", \"1-5 9-9\"", "\"state\", \"success\"", &format!("\"target_node\", \"{other}\"")]
    {
        assert!(listed.contains(field), "{listed}");
    }
    client.check(&[
        (
            &format!("CLUSTER MIGRATESLOTS SLOTSRANGE 1 1 NODE {other}"),
            "-ERR Slots are not served by this node.",
        ),
        ("CLUSTER CANCELSLOTMIGRATIONS", "-ERR No migrations ongoing"),
    ]);
    source.run(0, "SET a 1");
    stop_move_at("shard-parcel", &source, &mut target);
    client.check(&[("CLUSTER CANCELSLOTMIGRATIONS", "+OK")]);
    assert!(client.ask("CLUSTER GETSLOTMIGRATIONS").contains("\"state\", \"cancelled\""));
    resume(&target);
}

#[test]
fn the_metrics_follow_a_move() {
    let source = Cluster::prepare_beside_others(&[Embedded], &[]).with_http().formed();
    let mut target = group(&[Embedded], &[]);
    let read = || ["shards", "shard_slots", "shard_moving_slots"].map(|name| source.metric(0, name));
    join(&source, &target);
    stop_move_at("shard-seal", &source, &mut target);
    assert_eq!(read(), [2.0, 16384.0, 8192.0]);
    resume(&target);
    wait_until_idle(&source);
    assert_eq!(read(), [2.0, 8192.0, 0.0]);
}
